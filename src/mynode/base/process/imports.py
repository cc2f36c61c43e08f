"""Keeps libraries from importing what MyNode does not use."""

from __future__ import annotations

import sys
from collections.abc import Iterator
from contextlib import contextmanager
from importlib import import_module


@contextmanager
def without_package(name: str) -> Iterator[None]:
    """In this block, the package seems not to be installed, unless it is imported already."""
    modules = vars(sys)["modules"]
    modules.setdefault(name, None)
    try:
        yield
    finally:
        if modules[name] is None:
            del modules[name]


def import_lazily(package: str) -> None:
    """Import a package, but what its `__init__` imports only if that is used. No other thread may run yet."""
    sys.set_lazy_imports_filter(lambda importer, *_: importer == package)
    sys.set_lazy_imports("all")
    try:
        import_module(package)
    finally:
        sys.set_lazy_imports("normal")
        sys.set_lazy_imports_filter(None)
