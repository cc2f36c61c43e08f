"""What the binder finds out about a statement besides its plan.

The binder records a fact where it resolves a name. So the fact holds wherever the name stands: in the statement, or in
a view, a policy, a default, a check or an inlined function. `TableNames` records the tables and the privileges.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from typing import Final

from msgspec import Struct

from mynode.relation.names import RelationKey
from mynode.relation.routines import Routine
from mynode.sql.syntax import ast
from mynode.sql.syntax.mentions import WRITING_FUNCTIONS


class Facts(Struct, eq=False):
    """The facts about one statement or expression.

    Attributes:
        calls: the calls of routines.
        volatile: the names of the VOLATILE built-in functions that it calls.
        searched: the keys under which the names of relations and types were looked up, with or without success.
        reads_row_versions: whether it reads `ctid` or `xmin`.
        has_folded_stable: whether a STABLE call of constants was replaced by its value.
        keeps_stable: whether such calls must stay, because the time zone or a style can change while it runs.
    """

    calls: list[tuple[Routine, ast.FunctionCall]] = []
    volatile: set[str] = set()
    searched: set[RelationKey] = set()
    reads_row_versions: bool = False
    has_folded_stable: bool = False
    keeps_stable: bool = False

    @property
    def calls_writer(self) -> bool:
        """Whether it calls a VOLATILE routine."""
        return any(routine.volatility == "v" for routine, _ in self.calls)

    @property
    def calls_writing_function(self) -> bool:
        """Whether it calls a built-in function such as `nextval`."""
        return not self.volatile.isdisjoint(WRITING_FUNCTIONS)

    @property
    def changes_settings(self) -> bool:
        """Whether it calls `set_config`, which can change the role and the search path."""
        return "set_config" in self.volatile

    @property
    def may_change_settings(self) -> bool:
        """Whether it calls `set_config`, or a routine that could."""
        return self.changes_settings or self.calls_writer

    def include(self, part: Facts) -> None:
        """Add the facts about something that has become a part of the statement."""
        self.calls += part.calls
        self.volatile |= part.volatile
        self.reads_row_versions |= part.reads_row_versions
        self.keeps_stable |= part.keeps_stable


_FACTS: Final[ContextVar[Facts]] = ContextVar("facts about the statement that is being bound")


def current_facts() -> Facts:
    """Where the binder records. Outside of `recording`, the facts are discarded."""
    return _FACTS.get(None) or Facts()


@contextmanager
def recording() -> Iterator[Facts]:
    """A block with facts of its own. An enclosing block gets only `searched`, since its result depends on these."""
    outer, facts = _FACTS.get(None), Facts()
    token = _FACTS.set(facts)
    try:
        yield facts
    finally:
        _FACTS.reset(token)
        if outer is not None:
            outer.searched |= facts.searched
