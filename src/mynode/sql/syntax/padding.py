"""Makes lists after IN longer, so that those of about the same length have the same shape (`syntax.similar`).

The last item is repeated until the length is one of 4, 6, 8, 12, 16, 24 and so on:

    IN (7, 8, 9, 10, 11)                      IN (7, 8, 9, 10, 11, 11)
    IN ($1, $2, $3, $4, $5) LIMIT $6          IN ($1, $2, $3, $4, $5, $6) LIMIT $7, with the fifth value twice
"""

from __future__ import annotations

import re
from itertools import count
from typing import Final

from mynode.base.limits import SIMILAR_LITERALS

SHORT_LIST: Final = 4
_LIST: Final = re.compile(r"[\s)\"]in ?\(\Z", re.IGNORECASE)
_POSITION: Final = re.compile(r"\bposition\s*\(", re.IGNORECASE)
"""In this function, a row can follow IN."""
_COMMA: Final = re.compile(r"((?:::\w+)?), ?")
_PARAMETER: Final = re.compile(r"\$(?<=[\n\t (\[,=<>+*/|-].)([0-9]++)(?!\w)")
_VALUE: Final = r"\$(?:::\w++)?"
_PARAMETER_LIST: Final = re.compile(rf"[\s)](?ai:in) ?\(({_VALUE}|\({_VALUE}(?:, ?{_VALUE})+\))(, ?\1)(\2*)(?=\))")
"""Without their numbers: the first item, the second with its comma, and the others."""


def may_have_list(lowered: str) -> bool:
    """A quick test of a text in lower case."""
    return "in (" in lowered or "in(" in lowered


def _missing(length: int) -> int:
    return -length % (1 << (length - 1).bit_length() - 2) if length > SHORT_LIST else 0


def pad_literals(pieces: list[str], text: str) -> None:
    """Pad the lists of literals in the pieces of this text."""
    first = 1
    while first + 2 * SHORT_LIST < len(pieces):
        last, between = first, pieces[first + 1]
        if "," in between and (comma := _COMMA.fullmatch(between)) and _LIST.search(pieces[first - 1][-8:]):
            while last + 2 < len(pieces) and pieces[last + 1] == between and pieces[last + 2][0] != '"':
                last += 2
            missing = _missing((last - first) // 2 + 1) if pieces[last + 1].startswith(f"{comma[1]})") else 0
            if missing and len(pieces) // 2 + missing <= SIMILAR_LITERALS and not _POSITION.search(text):
                pieces[last:last] = [pieces[last], between] * missing
        first = last + 2


def pad_parameters(pieces: list[str], text: str) -> list[int]:
    """Pad the lists of parameters or of their rows, if the text uses each parameter once and in order.

    Returns the index of the client's value for each parameter that the pieces now have; nothing if they are unchanged.
    """
    parts = _PARAMETER.split("\0".join(pieces[::2]))
    rest, numbers = "$".join(parts[::2]), parts[1::2]
    sources = list(range(rest.count("$")))
    for found in reversed(list(_PARAMETER_LIST.finditer(rest))):
        missing, end = _missing(2 + len(found[3]) // len(found[2])), rest.count("$", 0, found.end())
        sources[end:end] = sources[end - found[1].count("$") : end] * missing
        rest = rest[: found.end()] + found[2] * missing + rest[found.end() :]
    if len(sources) == len(numbers) or numbers != list(map(str, range(1, sources[-1] + 2))) or _POSITION.search(text):
        return []
    first, *others = rest.split("$")
    pieces[::2] = (first + "".join(map("${}{}".format, count(1), others))).split("\0")
    return sources
