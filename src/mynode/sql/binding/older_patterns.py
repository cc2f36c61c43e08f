"""Keeps the meaning of the expressions in an index of d7b95e6, whose entries would otherwise become wrong.

That release read `[a\\-z]` as `[a-z]`. In SIMILAR TO, it read `\\d` and `\\"` as `d` and `"`, and `[[:alpha:]_]` as
`[[:alpha:].]`. It wrote the REAL 1e+06 as `1000000`. See `Index.reads_escapes`.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from typing import Final

from mynode.sql.binding.coercion import CASTS
from mynode.sql.functions.conversions import cast_function
from mynode.sql.functions.function import Function
from mynode.sql.functions.standard_patterns import SYMBOLS, standard_characters
from mynode.sql.plan.expressions import Call, Constant, Expression, rewrite
from mynode.values.arrays import change_elements
from mynode.values.casts import Cast
from mynode.values.text import format_text
from mynode.values.types import REAL, TEXT, VARCHAR

_OPERATORS: Final = ("~", "~*", "!~", "!~*")


def _without_escapes(before: str, escape: str, pattern: str) -> str:
    """The pattern without its escapes before the characters of a class."""
    if len(escape) != 1:
        return pattern
    pairs = re.compile(f"{re.escape(escape)}(?:(?!{re.escape(escape)})({before})|.)", re.DOTALL)
    return pairs.sub(lambda found: found[1] or found[0], pattern)


_REGULAR: Final = Function("older_pattern", (TEXT,), TEXT, lambda pattern: _without_escapes("-", "\\", pattern))


def _with_older_brackets(pattern: str, escape: str) -> str:
    """That release took any `]` for the end of the brackets, and translated the symbols that follow."""
    output: list[str] = []
    was_closed = False
    for character, is_escaped, in_brackets in standard_characters(pattern, escape):
        if is_escaped:
            output.append(escape + character)
        elif was_closed and in_brackets and character in SYMBOLS:
            output += [escape + each if each == escape else each for each in SYMBOLS[character]]
        else:
            output.append(character)
            was_closed = character == "]" or (was_closed and character != "[")
    return "".join(output)


def _standard(before: str) -> Function:
    def older(pattern: str, escape: str) -> str:
        return _with_older_brackets(_without_escapes(before, escape, pattern), escape)

    return Function("older_pattern", (TEXT, TEXT), TEXT, older)


_STANDARD: Final = {"similar to": _standard('["0-9A-Za-z-]'), "substring": _standard("[0-9A-Za-z-]")}


def as_released(expression: Expression) -> Expression:
    """The expression with its patterns as that release read them."""
    return rewrite(expression, _with_older_pattern)


@contextmanager
def older_reals() -> Iterator[None]:
    """Casts that are bound in this block write a REAL as that release did.

    Rewriting the bound expression would be too late, because the binder computes the cast of a constant.
    """
    token = CASTS.set(_older_cast)
    try:
        yield
    finally:
        CASTS.reset(token)


def _older_cast(conversion: Cast) -> Function:
    source, target = conversion.source, conversion.target
    if REAL not in (source, source.element) or (target.element or target) not in (TEXT, VARCHAR):
        return cast_function(conversion)
    write = format_text if target.element is None else partial(change_elements, change=format_text)
    return Function("older_text", (source,), target, write)


def _with_older_pattern(part: Expression) -> Expression | None:
    if not isinstance(part, Call) or part.function.routine is not None:
        return None
    name, types, arguments = part.function.name, part.function.parameters, part.arguments
    if name in _STANDARD and types == (TEXT, TEXT, TEXT):
        pattern = Call(_STANDARD[name], arguments[1:])
    elif name.startswith("regexp_") or (name in (*_OPERATORS, "substring") and types == (TEXT, TEXT)):
        pattern = Call(_REGULAR, arguments[1:2])
    else:
        return None
    values = [each.value for each in pattern.arguments if isinstance(each, Constant) and each.value is not None]
    if len(values) == len(pattern.arguments) and pattern.function.implementation(*values) == values[0]:
        return None  # Queries can still use the index.
    return Call(part.function, (arguments[0], pattern, *arguments[2:]))
