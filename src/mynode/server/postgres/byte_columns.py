"""Columns of values as bytes, and how numpy copies them. See `server.postgres.stored_rows`."""

from __future__ import annotations

from typing import NamedTuple

import numpy as np

from mynode.sql.execution.vectors.columns import Array


class Column(NamedTuple):
    """For each row, where its value is in `data`. A NULL has the length 0."""

    data: bytes
    starts: Array
    lengths: Array
    nulls: Array


def joined(column: Column) -> bytes:
    """All values, one after another."""
    ends = np.cumsum(column.lengths)
    copy(column, out := bytearray(ends[-1]), ends - column.lengths, ends)
    return bytes(out)


def copy(column: Column, out: bytearray, places: Array, limits: Array) -> None:
    """Copy each value to its place. The bytes between its end and its limit may be overwritten too.

    numpy copies only items of equal size. So all values are copied as if they were the longest, if there is room.
    Otherwise a value of 11 bytes, say, is copied as its first 8 and its last 8.
    """
    width = column.lengths.max()
    if 0 < width <= min((limits - places).min(), len(column.data) - column.starts.max()):
        windows(out, width)[places] = windows(column.data, width)[column.starts]
        return
    bits = np.frexp(column.lengths)[1]
    for count in np.flatnonzero(np.bincount(bits)[1:]).tolist():
        rows, width = np.flatnonzero(bits == count + 1), 2**count
        source, target = windows(column.data, width), windows(out, width)
        starts, begins, rests = column.starts[rows], places[rows], column.lengths[rows] - width
        target[begins] = source[starts]
        if rests.any():
            target[begins + rests] = source[starts + rests]


def put(out: bytearray | memoryview, places: Array, items: Array) -> None:
    """Write an item at each place, or the same one at all."""
    windows(out, items.itemsize)[places] = items.view(f"V{items.itemsize}")


def windows(data: bytes | bytearray | memoryview, width: int) -> Array:
    """The `width` bytes at each offset."""
    return np.ndarray(max(0, len(data) - width + 1), f"V{width}", data, strides=(1,))
