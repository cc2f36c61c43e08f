"""Values of the type REAL: 32-bit floats.

Python's floats have 64 bits. So a REAL is kept as the float with the fewest digits that has the same 32 bits: 0.1,
although these 32 bits mean exactly 0.10000000149011612. It therefore prints as 0.1 everywhere, and REALs can be
compared and sorted like other floats. But calculations need the exact number (`exact`).
"""

from __future__ import annotations

import math
from struct import Struct
from typing import Final

from mynode.base.sql_errors import NumericOutOfRangeError

_REAL: Final = Struct("!f")
_FEWEST_DIGITS: Final = 6
"""Different decimal numbers with this many digits are always different as REALs."""
_MOST_DIGITS: Final = 9


def exact(value: float) -> float:
    """The number that the 32 bits of a REAL mean."""
    return float(_REAL.unpack(_REAL.pack(value))[0])


def to_real(value: float) -> float:
    """The nearest REAL. Raises `NumericOutOfRangeError` if the value overflows or underflows."""
    try:
        nearest = exact(value)
    except OverflowError:
        raise NumericOutOfRangeError("value out of range: overflow") from None
    if nearest == 0 and value != 0:
        raise NumericOutOfRangeError("value out of range: underflow")
    return shortest(nearest)


def shortest(number: float) -> float:
    """The float with the fewest digits and the same 32 bits as `number`."""
    if not math.isfinite(number):
        return number
    for digits in range(_FEWEST_DIGITS, _MOST_DIGITS):
        found = float(f"{number:.{digits}g}")
        try:
            if exact(found) == number:
                return found
        except OverflowError:  # rounded up beyond the greatest REAL
            continue
    return float(f"{number:.{_MOST_DIGITS}g}")
