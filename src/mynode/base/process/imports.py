"""Keeps libraries out of a node's memory until it needs them. Code is most of what an idle node has in memory."""

from __future__ import annotations

import sys
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

from mynode.base.errors import LoadError


@contextmanager
def late_import(purpose: str) -> Iterator[None]:
    """For imports in a running node. If one fails, its request fails with `LoadError`; the next one tries again."""
    try:
        yield
    except (ImportError, OSError) as error:
        raise LoadError(
            f"the node cannot load its code for {purpose}: {error}",
            hint="Check the node's installation and its limit for open files.",
        ) from error


@contextmanager
def hidden(*libraries: str) -> Iterator[None]:
    """Make these libraries look as if they were not installed, unless they are already imported."""
    modules: dict[str, Any] = sys.modules
    absent = [name for name in libraries if name not in modules]
    modules.update(dict.fromkeys(absent))
    try:
        yield
    finally:
        for name in absent:
            del modules[name]
