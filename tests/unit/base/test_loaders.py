"""Modules that are postponed, borrowed, or loaded without their docstrings and annotations."""

from __future__ import annotations

import sys
from importlib import import_module

import pytest

from mynode.base.errors import LoadError
from mynode.base.process.loaders import borrowed, postponed, strip_imports


@pytest.fixture
def write(tmp_path, monkeypatch):
    monkeypatch.syspath_prepend(tmp_path)
    monkeypatch.setattr(sys, "meta_path", sys.meta_path.copy())
    yield lambda name, source: (tmp_path / f"{name}.py").write_text(source)
    for path in tmp_path.glob("*.py"):
        sys.modules.pop(path.stem, None)


def test_a_postponed_module_runs_at_its_first_use_and_again_after_a_failure(write):
    write("sample_runs", "count = 0")
    write("sample", "import sample_runs as r\nr.count += 1\nif r.count == 1: raise OSError('no files')\nanswer = 42")
    with postponed("sample"):
        module = import_module("sample")
    runs = import_module("sample_runs")
    assert (import_module("sample"), runs.count) == (module, 0)
    with pytest.raises(LoadError, match="sample: no files"):
        _ = module.answer
    assert (module.answer, module.answer, runs.count) == (42, 42, 2)
    assert type(module) is type(sys)
    assert not hasattr(module, "question")


def test_a_borrowed_module_is_emptied_and_can_be_imported_again(write):
    write("sample", "answer = 42")
    with borrowed("sample", "sys"):
        first = import_module("sample")
    assert not vars(first)
    assert import_module("sample").answer == 42


def test_only_docstrings_are_stripped(write):
    write(
        "sample",
        '''"""A module."""
class Shape:
    """A class."""
    def area(self):
        """A method."""
        return ["kept" for _ in range(1)], (lambda: "also")()
def plain():
    return "a text"
def echo():
    """The same."""
    return "The same."
''',
    )
    strip_imports("sample")
    module = import_module("sample")
    assert not any((module.__doc__, module.Shape.__doc__, module.Shape.area.__doc__))
    assert (module.Shape().area(), module.plain(), module.echo()) == ((["kept"], "also"), "a text", "The same.")


def test_functions_lose_their_annotations_but_classes_and_other_modules_keep_theirs(write):
    write("sample_other", "def kept(x: int) -> None: ...")
    write(
        "sample",
        """
from contextlib import contextmanager
from dataclasses import dataclass
from sample_other import kept
lazy import sample_missing
@dataclass
class Shape:
    sides: int
    @property
    def area(self) -> int: ...
    @classmethod
    def of(cls, sides: int) -> Shape: ...
@contextmanager
def wrapped(x: int):
    yield x
""",
    )
    strip_imports("sample")
    module = import_module("sample")
    functions = module.Shape.area.fget, module.Shape.of, module.wrapped, module.wrapped.__wrapped__
    assert [each.__annotations__ for each in functions] == [{}] * 4
    assert (module.Shape.__annotations__, module.kept.__annotations__) == ({"sides": int}, {"x": int, "return": None})
