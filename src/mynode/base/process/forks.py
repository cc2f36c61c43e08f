"""Protects forked child processes from objects and files that only work in the parent.

A child has copies of all objects and open descriptors of its parent, but only the thread that forked. Therefore:

- An object that depends on another thread or an event loop does not work in the child. It has an `Owner`, and raises an
  error there instead of waiting forever.
- A descriptor that stays open in the child would keep a data directory locked, or a connection alive, after the parent
  has closed it. So a child redirects the descriptors of `keep_from_children` to /dev/null. It does not close them,
  since the child's copies of the objects will do so later, when the number might belong to another file.
"""

from __future__ import annotations

import os
from typing import Protocol
from weakref import WeakSet

from mynode.base.errors import ClientClosedError


class Owner:
    """The process that created an object.

    Attributes:
        is_here: whether this is still that process, not a forked child.
    """

    __slots__ = ("__weakref__", "_process", "is_here")

    def __init__(self) -> None:
        self.is_here = True
        self._process = os.getpid()
        _owners.add(self)

    def check(self, what: str) -> None:
        """Raise `ClientClosedError` in a forked child. `what` names the object, for example "connection"."""
        if not self.is_here:
            raise ClientClosedError(
                f"this {what} was opened by process {self._process}; its forked child {os.getpid()} cannot use it",
                hint=f"Open a new {what} in each process, after the fork.",
            )


class Descriptor(Protocol):
    """An object with an open file or socket."""

    def fileno(self) -> int:
        """The descriptor; -1 once it is closed."""
        ...


_owners: WeakSet[Owner] = WeakSet()
_kept: WeakSet[Descriptor] = WeakSet()


def keep_from_children(descriptor: Descriptor) -> None:
    """Children that this process forks from now on do not get this file or socket."""
    _kept.add(descriptor)


def _let_go_in_child() -> None:
    for owner in _owners:
        owner.is_here = False
    _owners.clear()
    null = os.open(os.devnull, os.O_RDWR | os.O_CLOEXEC)
    try:
        for descriptor in _kept:
            number = descriptor.fileno()
            if number >= 0:
                os.dup2(null, number, inheritable=False)
    finally:
        os.close(null)
    _kept.clear()


if hasattr(os, "register_at_fork"):  # Windows cannot fork.
    os.register_at_fork(after_in_child=_let_go_in_child)
