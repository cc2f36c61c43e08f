"""The kernels for floats (see `kernels`).

Only operations whose result IEEE 754 fixes are here. numpy's `exp` or `power` can differ from Python's in the last bit.
"""

from __future__ import annotations

from dataclasses import replace
from typing import Final

import numpy as np

from mynode.base.pausing import pause_if_due
from mynode.sql.execution.vectors.columns import LIMIT, MOST_DIGITS, Numbers, nulls_of
from mynode.sql.physical.kinds import Kind
from mynode.values.reals import DIGITS

_EXACT: Final = 2**53
"""All smaller integers are floats."""
_POWERS: Final = np.array([float(10**exponent) for exponent in range(23)])
"""The powers of ten that a float holds exactly."""
_EXACT_PLACES: Final = 12
"""Up to this power of ten, the product with a REAL fits into the 53 bits of a float."""
_LEAST_EXPONENT: Final = -14
_DECADES: Final = np.array([float(f"1e{exponent}") for exponent in range(_LEAST_EXPONENT, 16)])

OF_TWO: Final[dict[str, np.ufunc]] = {"+": np.add, "-": np.subtract, "*": np.multiply, "/": np.divide}
OF_ONE: Final[dict[str, np.ufunc]] = {
    "-": np.negative,
    "abs": np.abs,
    "sqrt": np.sqrt,
    "floor": np.floor,
    "ceil": np.ceil,
    "ceiling": np.ceil,
    "trunc": np.trunc,
    "round": np.rint,
}


def computed(operate: np.ufunc, *operands: Numbers) -> Numbers | None:
    """The results, unless one is not finite or has become 0 by an underflow."""
    nulls = nulls_of(operands[0], operands[-1])
    with np.errstate(all="ignore"):
        data = operate(*(each.data for each in operands))
    are_wrong = ~np.isfinite(data)
    if operate in (np.multiply, np.divide):
        are_wrong |= (data == 0) & (operands[0].data != 0) & (operands[1].data != 0)
    if nulls is not None:
        data[nulls], are_wrong = 0, are_wrong & ~nulls
    return None if are_wrong.any() else Numbers(Kind.FLOAT, data, nulls)


def nearest(number: Numbers) -> Numbers:
    """Integers or NUMERICs as floats. Dividing exact floats gives the nearest one, and so does dividing integers."""
    are_exact = number.most < _EXACT and number.scale <= MOST_DIGITS
    data = (number.wide if are_exact else number.up_to(LIMIT)) / 10**number.scale
    return Numbers(Kind.FLOAT, data.astype(np.float64, copy=False), number.nulls)


def of_reals(number: Numbers) -> Numbers:
    """Like `values.reals.exact`."""
    return replace(number, data=number.data.astype(np.float32).astype(np.float64))


def as_reals(number: Numbers) -> Numbers | None:
    """Like `values.reals.to_real`. Its decimal rounding can be done with floats, as long as the powers are exact."""
    data = np.where(number.are_null(), 0.0, number.data)
    rows = np.flatnonzero(data)
    if not ((abs(data[rows]) > _DECADES[1]) & (abs(data[rows]) < _DECADES[-1])).all():
        return None
    wanted = data[rows].astype(np.float32).astype(np.float64)
    before_point = np.searchsorted(_DECADES, abs(wanted), "right") + _LEAST_EXPONENT
    for digits in DIGITS:
        pause_if_due()
        places = digits - before_point
        up, down = _POWERS.take(places, mode="clip"), _POWERS.take(-places, mode="clip")
        whole = np.rint(scaled := wanted * up / down)
        if ((places > _EXACT_PLACES) & (abs(scaled - whole) == 0.5)).any():  # Rounding may have made this tie.
            return None
        data[rows] = found = whole / up * down
        left = np.flatnonzero(found.astype(np.float32) != wanted)
        rows, wanted, before_point = rows.take(left), wanted.take(left), before_point.take(left)
    return Numbers(Kind.FLOAT, data, number.nulls)


def has_tie_of_reals(number: Numbers) -> bool:
    """Whether a float lies halfway between two REALs, which have 29 bits fewer; see `values.reals.nearest_real`."""
    return bool((number.data.view(np.uint64) % 2**29 == 2**28).any())


def as_integers(number: Numbers) -> Numbers | None:
    """The nearest integers, with ties rounded to even."""
    data = np.rint(number.data)
    return Numbers.of(Kind.INTEGER, data.astype(np.int64), number.nulls) if (abs(data) < LIMIT).all() else None
