"""Changes how modules are imported, so that they take less memory. For the start of a process."""

from __future__ import annotations

import re
import sys
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import contextmanager
from importlib.machinery import ModuleSpec, PathFinder, SourceFileLoader
from opcode import hasconst
from threading import RLock
from types import CodeType, FunctionType, ModuleType
from typing import Any, Final

_RUNNING_A_MODULE: Final = RLock()
_IS_FUNCTION: Final = 0x1
_HAS_DOCSTRING: Final = 0x400_0000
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


class _Finder:
    """Gives some modules another loader."""

    def __init__(self, loader: type[SourceFileLoader], applies: Callable[[str], bool]) -> None:
        self._loader = loader
        self._applies = applies

    def find_spec(self, name: str, path: Sequence[str] | None, target: object = None) -> ModuleSpec | None:
        spec = PathFinder.find_spec(name, path) if self._applies(name) else None
        if spec is not None and isinstance(spec.loader, SourceFileLoader):
            spec.loader = self._loader(name, spec.loader.path)
        return spec


@contextmanager
def postponed(*modules: str) -> Iterator[None]:
    """If this block imports one of these modules, its code runs only when one of its names is first used.

    That use can raise `LoadError`; afterwards the module is like any other. `from module import name` is a use.
    `lazy import` will not do: it would raise a bare `OSError` in the middle of an actor.
    """
    finder = _Finder(_PostponingLoader, frozenset(modules).__contains__)
    sys.meta_path.insert(0, finder)
    try:
        yield
    finally:
        sys.meta_path.remove(finder)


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
                    _StrippingLoader(self.__name__, str(self.__file__)).exec_module(self)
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


def strip_imports(*packages: str) -> None:
    """From now on, import the modules of these packages without docstrings, and their functions without annotations.

    `python -OO` frees docstrings too, but it also removes assertions, and installers do not compile for it.
    The annotations of a function are a second function with its own code. Those of a class stay: they are its fields.
    """
    finder = _Finder(_StrippingLoader, lambda name: name.partition(".")[0] in packages)
    sys.meta_path.insert(sys.meta_path.index(PathFinder), finder)


class _StrippingLoader(SourceFileLoader):
    def get_code(self, fullname: str) -> CodeType | None:
        code = super().get_code(fullname)
        return code and _stripped(code)

    def exec_module(self, module: ModuleType) -> None:
        super().exec_module(module)
        module.__doc__ = None
        vars(module).pop("__annotations__", None)
        self._strip_all(vars(module).values())

    def _strip_all(self, objects: Iterable[object]) -> None:
        """`isinstance` will not do here: it asks a stand-in for its class, which can load a module."""
        for each in objects:
            if type(each) is FunctionType:
                if each.__module__ == self.name:
                    each.__annotate__ = None
                    self._strip_all([getattr(each, "__wrapped__", None)])
            elif type(each) is property:
                self._strip_all([each.fget, each.fset])
            elif type(each) is classmethod or type(each) is staticmethod:
                self._strip_all([each.__func__])
            elif issubclass(type(each), type) and each.__module__ == self.name and "__firstlineno__" in vars(each):
                each.__doc__ = ""  # A class that is written in C has no first line, and cannot be changed.
                self._strip_all(member for member in vars(each).values() if not issubclass(type(member), type))


def _stripped(code: CodeType) -> CodeType:
    """The code with empty docstrings in its functions. Replacing a finished function's code would slow down calls."""
    constants = code.co_consts
    if not code.co_flags & _IS_FUNCTION:
        return code.replace(
            co_consts=tuple([_stripped(each) if type(each) is CodeType else each for each in constants])
        )
    if code.co_flags & _HAS_DOCSTRING and not _uses_docstring(code.co_code):
        return code.replace(co_consts=("", *constants[1:]))
    return code
