"""FOR UPDATE and its weaker forms, and LOCK TABLE.

A query with a locking clause gets a filter on top, which notes the lock of each row that it returns. With SKIP LOCKED,
another filter at the bottom leaves out the rows that are known to be locked:

    Filter: lock_row(key, 'job', 'UPDATE SKIP LOCKED')
      Limit
        Filter: row_is_free(key)
          Scan on job

Asking for a lock is how a busy row becomes known, and the query then runs again. So nothing may reject a row between a
limit and its locks. An OFFSET gets such a filter below it, too, for the rows that it skips.

A view or a sub-query in FROM is planned with the clause of its query. Its locks then move to the top of that query,
unless it has a limit or a clause of its own.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from itertools import chain
from typing import Final

from mynode.base.frozen import Frozen
from mynode.base.sql_errors import FeatureNotSupportedError, UndefinedTableError, WrongObjectTypeError
from mynode.mvcc.locks import ACCESS_SHARE, NOWAIT, ROW_EXCLUSIVE, ROW_MODES, ROW_SHARE, TABLE_MODES
from mynode.relation.acl import ANY_COLUMN
from mynode.relation.dependencies import relations_below
from mynode.relation.roles import DELETE, INSERT, MAINTAIN, SELECT, TRUNCATE, UPDATE
from mynode.relation.schema import Table
from mynode.sql import plan
from mynode.sql.analysis.binding.scope import Scope, Source
from mynode.sql.analysis.binding.table_names import TableNames
from mynode.sql.analysis.planning.select_list import Output
from mynode.sql.builtins.row_locks import IS_FREE, LOCK_FOR_OUTER, LOCK_PAGE, LOCK_ROW
from mynode.sql.builtins.row_versions import CURSOR_ROWS
from mynode.sql.plan.expressions import Call, ColumnValue, Constant, PlanColumn, columns_of
from mynode.sql.runtime.result import ROW_KEY
from mynode.sql.syntax import ast
from mynode.values.types import TEXT
lazy from mynode.sql.analysis.partitions import tree as partition_tree

_WITHOUT_ROWS: Final = "FOR UPDATE is not allowed with"


def check_locks_rows(query: ast.Query) -> None:
    """Check that the result consists of rows of tables.

    Raises `FeatureNotSupportedError` for UNION, GROUP BY and the like.
    """
    if not query.locking:
        return
    match query.body:
        case ast.SetOperation():
            what = "UNION/INTERSECT/EXCEPT"
        case ast.Values():
            what = "VALUES"
        case ast.Select(distinct=True):
            what = "DISTINCT clause"
        case ast.Select(group_by=group_by) if group_by:
            what = "GROUP BY clause"
        case ast.Select(having=having) if having is not None:
            what = "HAVING clause"
        case _:
            return
    raise FeatureNotSupportedError(f"{_WITHOUT_ROWS} {what}", position=query.locking[0].position)


def refuse_functions(query: ast.Query, kind: str) -> None:
    """Reject a locking clause in a query with functions of this kind: "aggregate" or "window"."""
    if query.locking:
        raise FeatureNotSupportedError(f"{_WITHOUT_ROWS} {kind} functions", position=query.locking[0].position)


class LockedRows(Frozen):
    """A table in FROM whose rows are locked. `key` is the column with their keys."""

    key: PlanColumn
    table: str
    mode: str
    wait: ast.LockWait

    def lock(self) -> Call:
        """The condition that notes the lock of a row."""
        clause = Constant(f"{self.mode} {self.wait.value}".rstrip(), TEXT)
        return Call(LOCK_ROW, (ColumnValue(self.key), Constant(self.table, TEXT), clause))


def clauses_for(locking: Sequence[ast.Locking], name: str) -> tuple[ast.Locking, ...]:
    """The clauses that a view or sub-query with this name in FROM passes on to all its own tables."""
    return tuple(
        replace(clause, tables=())
        for clause in locking
        if not clause.tables or any(table.name == name for table in clause.tables)
    )


def with_clauses(query: ast.Query, clauses: Sequence[ast.Locking]) -> ast.Query:
    """The query with more locking clauses. VALUES has no rows to lock."""
    if not clauses or isinstance(query.body, ast.Values):
        return query
    return replace(query, locking=(*query.locking, *(replace(clause, is_passed=True) for clause in clauses)))


def locked_rows(query: ast.Query, scope: Scope, tables: TableNames) -> list[LockedRows]:
    """The tables to lock. Of several clauses for one table, the strongest mode counts, and NOWAIT before SKIP LOCKED.

    Raises `UndefinedTableError` or `FeatureNotSupportedError`.
    """
    for name in (name for clause in query.locking for name in clause.tables):
        source = next((source for source in scope.sources if source.name == name.name), None)
        if source is None:
            raise UndefinedTableError(
                f'relation "{name.name}" in FOR UPDATE clause not found in FROM clause', position=name.position
            )
        if source.optional:
            raise FeatureNotSupportedError(
                "FOR UPDATE cannot be applied to the nullable side of an outer join", position=name.position
            )
    found: list[LockedRows] = []
    for name_in_from, source in ((each.name, source) for each in scope.sources for source in _with_hidden(each)):
        clauses = clauses_for(query.locking, name_in_from)
        if clauses and source.row_key is not None:
            table = next(table for table in tables.used.values() if table.oid == source.oid)
            if table.query is not None:
                raise WrongObjectTypeError(f'cannot lock rows in materialized view "{table.name}"')
            tables.intend(ROW_SHARE, table)
            tables.need(UPDATE, table, ANY_COLUMN)  # Otherwise a reader could keep writers waiting.
            mode = max((clause.mode for clause in clauses), key=ROW_MODES.__getitem__)
            wait = max((clause.wait for clause in clauses), key=list(ast.LockWait).index)
            if wait is ast.LockWait.SKIP:
                tables.skipping.add(table.key)
            found.append(LockedRows(source.row_key, table.name, mode, wait))
    return found


def _with_hidden(source: Source) -> list[Source]:
    """The source and those that it hides. On the optional side of an outer join, their keys can be NULL."""
    hidden = list(chain.from_iterable(map(_with_hidden, source.joined)))
    if source.optional:
        hidden = [replace(each, row_key=each.row_key and replace(each.row_key, nullable=True)) for each in hidden]
    return [source, *hidden]


def free_rows(node: plan.QueryNode, locked: Sequence[LockedRows]) -> plan.QueryNode:
    """The node without the rows that SKIP LOCKED skips."""
    for rows in locked:
        if rows.wait is ast.LockWait.SKIP:
            node = plan.Filter(node, Call(IS_FREE[rows.mode], (ColumnValue(rows.key),)))
    return node


def without_passed_locks(node: plan.QueryNode) -> tuple[plan.QueryNode, list[Call]]:
    """FROM without the locks that its views and sub-queries hand over but with their keys, and these locks."""
    match node:
        case plan.Filter(rows, Call() as lock) if lock.function is LOCK_FOR_OUTER:
            rows, locks = without_passed_locks(rows)
            return rows, [*locks, lock]
        case plan.Filter() | plan.Apply():
            rows, locks = without_passed_locks(node.input)
            return replace(node, input=rows) if locks else node, locks
        case plan.Project():
            rows, locks = without_passed_locks(node.input)
            keys = sorted(columns_of(locks), key=lambda key: key.id)
            wider = (
                plan.Project(rows, (*node.values, *map(ColumnValue, keys)), (*node.columns, *keys)) if locks else node
            )
            return wider, locks
        case plan.Join() | plan.LookupJoin() if node.kind is not plan.JoinKind.FULL:
            left, locks = without_passed_locks(node.left)
            right, more = without_passed_locks(node.right) if node.kind is plan.JoinKind.INNER else (node.right, [])
            return replace(node, left=left, right=right) if locks or more else node, locks + more
    return node, []


def key_outputs(locks: Sequence[Call]) -> list[Output]:
    """The keys as the last columns of the select list."""
    return [Output(ROW_KEY, lock.arguments[0]) for lock in locks]


def keys_for_cursor(scope: Scope, locks: Sequence[Call]) -> Output:
    """The column for `ast.Query.with_keys`: the keys of the locks, and of all tables in the scope."""
    keys = [lock.arguments[0] for lock in locks]
    keys += [ColumnValue(each.row_key) for each in scope.sources if each.row_key and not each.optional]
    return Output(ROW_KEY, Call(CURSOR_ROWS, tuple(keys)) if keys else Constant((), CURSOR_ROWS.result))


def page_locks(locks: Sequence[Call]) -> list[Call]:
    """These locks, for all rows up to the end of a page."""
    return [Call(LOCK_PAGE, lock.arguments) for lock in locks]


def with_locks(node: plan.QueryNode, locks: Sequence[Call], query: ast.Query) -> plan.QueryNode:
    """The node, whose last columns are those of `key_outputs`, with its rows locked and without these columns."""
    if not locks:
        return node
    shown, keys = node.columns[: -len(locks)], node.columns[-len(locks) :]
    if query.limit is not None or query.offset is not None:
        function = LOCK_PAGE
    else:
        function = LOCK_FOR_OUTER if all(clause.is_passed for clause in query.locking) else LOCK_ROW
    for lock, key in zip(locks, keys, strict=True):
        node = plan.Filter(node, Call(function, (ColumnValue(key), *lock.arguments[1:])))
    return plan.Project(node, tuple(map(ColumnValue, shown)), shown)


def lock_tables(statement: ast.LockTable, tables: TableNames) -> plan.LockTables:
    """LOCK TABLE. A view stands for the tables that it uses."""
    modes = TABLE_MODES[statement.mode]
    is_weak = modes in (ACCESS_SHARE, ROW_SHARE, ROW_EXCLUSIVE)
    privilege = SELECT * (modes == ACCESS_SHARE) + INSERT * is_weak + UPDATE + DELETE + TRUNCATE + MAINTAIN
    found: list[Table] = []
    for name in statement.tables:
        view = tables.view(name)
        if view is None:
            found.append(tables.find(name))
        else:
            found += [each for each in relations_below(view, tables.catalog).values() if isinstance(each, Table)]
        tables.need(privilege, view or found[-1])
        if view is None and found[-1].partitioning is not None and not name.only:
            found += partition_tree.with_partitions(found.pop(), tables)
    return plan.LockTables(tuple(found), modes | (NOWAIT if statement.is_nowait else 0))
