"""The sort keys of collations.

*Rules* are a text that says everything about a collation, so that values and indexes need no catalog:

| rules            | provider | order and equality                                     | case                         |
|------------------|----------|--------------------------------------------------------|------------------------------|
| `i:LOCALE`       | ICU      | ICU's order, then code points                          | ICU's                        |
| `n:LOCALE`       | ICU      | nondeterministic: texts with the same key are equal    | ICU's                        |
| `c:C:CTYPE`      | libc     | code points                                            | by `CTYPE`; ASCII for `C`    |
| `c:LOCALE:CTYPE` | libc     | as in glibc: letters, then punctuation, then code points | the same                   |
| without a colon  |          | see `older_collations`                                 |                              |

No node asks its C library. A locale of libc has ICU's order of the letters of its language.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from string import punctuation
from typing import Final
from unicodedata import combining, normalize

from mynode.base.caches import cached
from mynode.base.interned import interned
from mynode.base.pausing import with_pauses
from mynode.values.citext import Collated
from mynode.values.extended import icu, older_collations
from mynode.values.portions import portions
from mynode.values.types import Collating

_AT_ONCE: Final = 65_536
"""ICU gets no longer text in this thread, because it cannot pause."""
_LONG_RUN: Final = 64
_IGNORED: Final = "\N{COMBINING GRAPHEME JOINER}"
_SIGNS: Final = bytes(
    max(code, 2) if code < ord(" ") or chr(code) in f" {punctuation}".replace("$", "") else 0x7F for code in range(256)
)
"""The last level of glibc: signs in the order of ASCII, before all other characters."""
_CONTINUATIONS: Final = bytes(range(0x80, 0xC0))


def _is_mark(character: str) -> bool:
    return bool(combining(normalize("NFD", character)[0]))


def _with_short_runs(text: str) -> str:
    """ICU's time grows with the square of a run of combining marks. An ignored character ends a run, as in UAX 15."""
    parts = (text[at : at + _LONG_RUN] for at in with_pauses(range(0, len(text), _LONG_RUN)))
    return "".join(part + _IGNORED if len(part) == _LONG_RUN and all(map(_is_mark, part)) else part for part in parts)


def _by_icu(order: icu.Order, text: str, *, in_portions: bool = False) -> str:
    """The keys of nondeterministic collations are `in_portions`, and must stay so: hash partitions depend on them."""
    text = text if len(text) <= _LONG_RUN or text.isascii() else _with_short_runs(text)
    if len(text) <= _AT_ONCE:
        key = order.key(text)
    else:
        key = b"\1".join(map(order.key, portions(text, _AT_ONCE))) if in_portions else order.long_key(text)
    return key.decode("latin-1")


def _with_ties_broken(order: icu.Order, text: str) -> str:
    return f"{_by_icu(order, text)}\0{text}"


def _as_in_glibc(order: icu.Order, text: str) -> str:
    return f"{_by_icu(order, text)}\0{text.encode().translate(_SIGNS, _CONTINUATIONS).decode()}\1{text}"


def _key_function(rules: str) -> Callable[[str], str]:
    match rules.split(":", 1):
        case "c", locales:
            locale = locales.partition(":")[0]
            return str if locale == "C" else partial(_as_in_glibc, icu.Order(locale, only_letters=True))
        case "i", locale:
            return partial(_with_ties_broken, icu.Order(locale))
        case "n", locale:
            return partial(_by_icu, icu.Order(locale), in_portions=True)
    return older_collations.Order(rules).key


class Collator:
    """Gives a text its collation. Get one from `collator`.

    Attributes:
        key: returns the sort key of a text.
    """

    def __init__(self, rules: str) -> None:
        self.rules, self.is_deterministic = rules, Collating(0, rules).is_deterministic
        self.key = _key_function(rules)

    def __call__(self, text: str) -> Collated:
        """The text with this collation."""
        return Collated(text, self)

    def __reduce__(self) -> tuple[Callable[[str], Collator], tuple[str]]:
        return collator, (self.rules,)


@cached(2_000)
@interned
def collator(rules: str) -> Collator:
    """Raises `ValueError` for unknown rules, and `InvalidParameterValueError` for an invalid option of a locale."""
    return Collator(rules)
