"""The workloads, by name. Each public function of these modules is one, and each module is a group.

A workload runs once in each round, on every system. It prepares what it needs, and counts the time of its `timed`
blocks. It must work whichever others have run before it, and take MyNode about half a second.
"""

from __future__ import annotations

from importlib import import_module
from inspect import isfunction
from typing import Final

_GROUPS: Final = "short proxy grpc dbapi trio shell embedded orm plpgsql json search long schema bulk reports"

WORKLOADS: Final = {
    f"{group}.{name}": value
    for group in _GROUPS.split()
    for name, value in vars(import_module(f"{__name__}.{group}")).items()
    if isfunction(value) and value.__module__ == f"{__name__}.{group}" and not name.startswith("_")
}
