"""Keeps libraries out of a node's memory until it needs them. Code is most of what an idle node has in memory."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager, suppress
from importlib import import_module
from threading import Thread
from types import ModuleType
from typing import Any

from mynode.base.errors import LoadError
from mynode.base.pausing import join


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


class LateModule:
    """Stands for a module, which is imported when one of its names is first used. That can raise `LoadError`."""

    def __init__(self, module: str, purpose: str) -> None:
        self._module = module
        self._purpose = purpose
        self._loaded: ModuleType | None = None

    def __getattr__(self, name: str) -> Any:
        if self._loaded is None:
            self._loaded = self._load()
        return getattr(self._loaded, name)

    def _load(self) -> ModuleType:
        with late_import(self._purpose):
            return import_module(self._module)


class LargeLateModule(LateModule):
    """A module whose import would hold up the node. So a thread imports it, and the statements that need it pause."""

    _thread: Thread | None = None

    def _load(self) -> ModuleType:
        if self._thread is None:
            self._thread = Thread(target=self._try_import, name="import", daemon=True)
            with suppress(RuntimeError):  # No more threads can be started.
                self._thread.start()
        join(self._thread)
        return super()._load()

    def _try_import(self) -> None:
        with suppress(ImportError, OSError):  # The statement tries again, and reports the error.
            import_module(self._module)
