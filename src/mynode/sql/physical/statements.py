"""The physical plans of statements that run queries. What a change writes is described by its logical plan."""

from __future__ import annotations

from collections.abc import Mapping

from mynode.base.frozen import Frozen
from mynode.sql import plan
from mynode.sql.physical.nodes import RowNode

type PerRowQueries = Mapping[int, tuple[str, RowNode]]
"""By the `id()` of each `plan.PerRow` that has a query: its label in EXPLAIN, and its physical plan."""


class Select(Frozen, eq=False):
    """A query whose rows go to the client."""

    input: RowNode
    is_paced: bool = False


class ModifyTable(Frozen, eq=False):
    """INSERT, UPDATE, DELETE or MERGE.

    Attributes:
        runs_routines: triggers or functions can read and write the table between two rows, so rows take turns.
        is_interleaved: each row is computed only after the one before is written. Otherwise, if it `runs_routines`,
            all rows are found before the first is written.
        looks_back: a part of it reads the tables as they were before the statement.
    """

    origin: plan.ChangePlan | plan.Merge
    input: RowNode
    queries: PerRowQueries
    runs_routines: bool
    is_interleaved: bool
    looks_back: bool


class WithChanges(Frozen, eq=False):
    """A statement with changes in its WITH."""

    origin: plan.WithChanges
    changes: tuple[Select | ModifyTable, ...]
    statement: Select | ModifyTable


class CreateTableAs(Frozen, eq=False):
    """Creates a table with the rows of a query. If its WITH has changes, the query is a whole statement."""

    origin: plan.CreateTableAs
    input: RowNode | WithChanges


type DataStatement = Select | ModifyTable | WithChanges
