"""`parse_ident`, which splits a qualified name such as `public."City"` into its parts."""

from __future__ import annotations

import re
from typing import Final

from mynode.base.identifiers import fold
from mynode.base.pausing import pause_if_due
from mynode.base.sql_errors import InvalidParameterValueError
from mynode.sql.builtins.function import Function
from mynode.values.text import shortened
from mynode.values.types import BOOLEAN, TEXT, TEXT_ARRAY

_PART: Final = re.compile(
    r'\s*+(?:"((?>(?:[^"]|""){1,10000}))"|([A-Za-z_\x80-\U0010ffff][\w$\x80-\U0010ffff]{0,10000}+))\s*+', re.ASCII
)


def parse_identifier(text: str, is_strict: bool = True) -> tuple[str, ...]:
    """The parts. Unless `is_strict`, anything may follow the name. Raises `InvalidParameterValueError`."""
    parts: list[str] = []
    offset = 0
    while part := _PART.match(text, offset):
        pause_if_due()
        parts.append(fold(part[2]) if part[2] else part[1].replace('""', '"'))
        offset = part.end() + 1
        if text[part.end() : offset] != ".":
            if offset > len(text) or not is_strict:
                return tuple(parts)
            break
    raise InvalidParameterValueError(f'string is not a valid identifier: "{shortened(text)}"')


FUNCTIONS: Final = tuple(
    Function("parse_ident", parameters, TEXT_ARRAY, parse_identifier) for parameters in ((TEXT,), (TEXT, BOOLEAN))
)
