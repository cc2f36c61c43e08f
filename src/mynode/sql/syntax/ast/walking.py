"""Functions that visit all nodes of a syntax tree, whatever their kinds."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from typing import Any, Final

from msgspec.structs import astuple

from mynode.base.frozen import Frozen
from mynode.base.pausing import pause_if_due

_SIMPLE: Final = frozenset((int, str, bool, type(None)))


def parts(node: object) -> Sequence[object]:
    """The attributes of a node, or the items of a tuple; nothing for other values, such as texts."""
    pause_if_due()  # here because every walk through a long statement calls this function
    if isinstance(node, tuple):
        return node
    return [getattr(node, name) for name in getattr(type(node), "__match_args__", ())]


def rebuilt(tree: Any, change: Callable[[Any], object]) -> Any:
    """The tree with `change` applied to each node, after its parts."""
    if type(tree) is tuple:
        return tuple([rebuilt(each, change) for each in tree])
    return change(type(tree)(*[rebuilt(each, change) for each in parts(tree)])) if isinstance(tree, Frozen) else tree


def walk(tree: object) -> Iterator[object]:
    """The node and everything below it, in no particular order."""
    waiting = [tree]
    while waiting:
        node = waiting.pop()
        yield node
        if type(node) not in _SIMPLE:
            waiting += parts(node)


def nodes_in(tree: object) -> list[object]:
    """Like `walk`, but without texts, numbers and None, and several times as fast."""
    found = [tree]
    for node in found:  # The list grows during the loop.
        pause_if_due()
        if isinstance(node, tuple):
            found += [each for each in node if type(each) not in _SIMPLE]
        elif isinstance(node, Frozen):
            found += [each for each in astuple(node) if each and type(each) not in _SIMPLE]
        else:
            found += [each for each in parts(node) if type(each) not in _SIMPLE]
    return found
