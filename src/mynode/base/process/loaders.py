"""Changes how a block imports modules, so that they take less memory. For the start of a process."""

from __future__ import annotations

import re
import sys
from collections.abc import Callable, Iterator, Sequence
from contextlib import AbstractContextManager, contextmanager
from importlib.machinery import ModuleSpec, PathFinder, SourceFileLoader
from opcode import hasconst
from threading import RLock
from types import CodeType, ModuleType
from typing import Any, Final

_RUNNING_A_MODULE: Final = RLock()
_IS_FUNCTION: Final = 0x1
_MAY_HAVE_DOCSTRING: Final = 0x400_0000 if sys.version_info >= (3, 14) else _IS_FUNCTION
"""The flags `CO_OPTIMIZED` and `CO_HAS_DOCSTRING`. A docstring is its function's first constant."""
_uses_docstring: Final = re.compile(b"[%s]\0" % re.escape(bytes(each for each in hasconst if each < 256))).search
"""Finds an instruction that uses the first constant, as in a function whose body repeats the text of its docstring."""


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


@contextmanager
def _loaded_by(loader: type[SourceFileLoader], applies: Callable[[str], bool]) -> Iterator[None]:
    class Finder:
        @staticmethod
        def find_spec(name: str, path: Sequence[str] | None, target: object = None) -> ModuleSpec | None:
            spec = PathFinder.find_spec(name, path) if applies(name) else None
            if spec is not None and isinstance(spec.loader, SourceFileLoader):
                spec.loader = loader(name, spec.loader.path)
            return spec

    sys.meta_path.insert(0, Finder)
    try:
        yield
    finally:
        sys.meta_path.remove(Finder)


def postponed(*modules: str) -> AbstractContextManager[None]:
    """If this block imports one of these modules, its code runs only when one of its names is first used.

    That use can raise `LoadError`; afterwards the module is like any other. `from module import name` is a use.
    `importlib.util.LazyLoader` will not do: in Python 3.11 a second `import` runs the module, and a failure is final.
    """
    return _loaded_by(_PostponingLoader, frozenset(modules).__contains__)


class _PostponingLoader(SourceFileLoader):
    def exec_module(self, module: ModuleType) -> None:
        module.__class__ = _Postponed


class _Postponed(ModuleType):
    """A module whose code has not run yet."""

    def __getattr__(self, name: str) -> object:
        if name == "__path__":  # The import system asks whether this is a package, which would have one already.
            raise AttributeError(name)
        from mynode.base.process.imports import late_import  # only now, so that its imports can be postponed too

        with _RUNNING_A_MODULE, late_import(self.__name__):
            if type(self) is _Postponed:
                module: ModuleType = self
                module.__class__ = _Running
                try:
                    SourceFileLoader(self.__name__, str(self.__file__)).exec_module(self)
                except BaseException:
                    module.__class__ = _Postponed
                    raise
                module.__class__ = ModuleType
        return getattr(self, name)


class _Running(ModuleType):
    """A module whose code is running. Another thread that misses a name waits for the end."""

    def __getattr__(self, name: str) -> object:
        with _RUNNING_A_MODULE:
            if type(self) is _Running:
                raise AttributeError(f"partially initialized module {self.__name__!r} has no attribute {name!r}")
        return getattr(self, name)


@contextmanager
def borrowed(*packages: str) -> Iterator[None]:
    """Free those of these packages and their modules that the block imports. Nothing may use them afterwards.

    A later `import` loads them anew.
    """
    before = set(sys.modules)
    yield
    prefixes = tuple(f"{package}." for package in packages)
    for name in sys.modules.keys() - before:
        if f"{name}.".startswith(prefixes):
            parent, _, child = name.rpartition(".")
            if parent in sys.modules:
                vars(sys.modules[parent]).pop(child, None)
            vars(sys.modules.pop(name)).clear()


def without_docstrings(*packages: str) -> AbstractContextManager[None]:
    """Free the docstrings of the modules that the block imports from these packages.

    `python -OO` does the same, but it also removes assertions, and installers do not compile for it.
    """
    return _loaded_by(_StrippingLoader, lambda name: name.partition(".")[0] in packages)


class _StrippingLoader(SourceFileLoader):
    def get_code(self, fullname: str) -> CodeType | None:
        code = super().get_code(fullname)
        return code and _stripped(code)

    def exec_module(self, module: ModuleType) -> None:
        super().exec_module(module)
        module.__doc__ = None
        for each in vars(module).values():
            if isinstance(each, type) and each.__module__ == self.name:
                each.__doc__ = None


def _stripped(code: CodeType) -> CodeType:
    """The code with empty docstrings in its functions. Replacing a finished function's code would slow down calls."""
    constants = code.co_consts
    if not code.co_flags & _IS_FUNCTION:
        return code.replace(
            co_consts=tuple([_stripped(each) if type(each) is CodeType else each for each in constants])
        )
    may_have_one = code.co_flags & _MAY_HAVE_DOCSTRING and code.co_name[0] != "<"
    if may_have_one and constants and type(constants[0]) is str and not _uses_docstring(code.co_code):
        return code.replace(co_consts=("", *constants[1:]))
    return code
