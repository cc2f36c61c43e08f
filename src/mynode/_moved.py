"""Keeps the import paths of earlier releases working: an old path gives the module that has moved."""

from __future__ import annotations

import sys
from importlib import import_module
from importlib.machinery import ModuleSpec
from types import ModuleType
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from importlib.abc import Loader
else:
    Loader = object  # importlib.abc takes longer to import than this package.

_MOVED = {
    "commands": "cli.subcommands",
    "servers": "cli.servers",
    "base.access": "base.security.access",
    "base.certificates": "base.security.certificates",
    "base.disk_memory": "base.disk.memory",
    "base.disk_real": "base.disk.real",
    "base.exit_codes": "base.process.exit_codes",
    "testing.callers": "verification.simulation.callers",
    "testing.in_process": "verification.simulation.in_process",
    "testing.linearizable": "verification.checkers.linearizable",
    "testing.nemesis": "verification.simulation.nemesis",
    "testing.recording": "verification.simulation.recording",
    "testing.registers": "verification.simulation.registers",
    "testing.simulation": "verification.simulation.main",
    "torture.checkers": "verification.checkers.basic",
    "torture.dependencies": "verification.checkers.dependencies",
    "torture.history": "verification.checkers.history",
    "torture.main": "verification.torture.main",
}


class MovedModules(Loader):
    """A finder and loader for `sys.meta_path`. It comes last, so it sees only the imports that would fail."""

    def find_spec(self, name: str, path: object = None, target: object = None) -> ModuleSpec | None:
        """The spec of an old path."""
        package, _, rest = name.partition(".")
        is_package = rest == "torture"
        is_moved = package == "mynode" and (is_package or rest in _MOVED)
        return ModuleSpec(name, self, is_package=is_package) if is_moved else None

    def create_module(self, spec: ModuleSpec) -> None:
        """Leave that to the import system."""

    def exec_module(self, module: ModuleType) -> None:
        """Replace the empty module by the real one."""
        if moved := _MOVED.get(module.__name__.partition(".")[2]):
            sys.modules[module.__name__] = import_module(f"mynode.{moved}")
