"""Builds the function that executes a plan of any kind, from the parts in `execution` and `ddl`."""

from __future__ import annotations

from typing import override

from mynode.relation.catalog import relation_keys
from mynode.relation.names import INTERNAL, RelationKey, name_of, schema_of, search_path
from mynode.sql import plan
from mynode.sql.ddl import build as ddl
from mynode.sql.ddl.schema_changes import create_table_as, when_settled
from mynode.sql.execution import analyze, carried, operators
from mynode.sql.execution.build import Builder
from mynode.sql.execution.context import Execute, ExecutionContext
from mynode.sql.execution.output import select
from mynode.sql.optimizer.costs import estimates_of
from mynode.sql.plan import explain
from mynode.sql.plan.parts import nodes_read_whole
from mynode.values.types import Row


class StatementBuilder(Builder):
    """Adds the statements that are neither queries nor changes of rows."""

    __slots__ = ()

    @override
    def statement(self, node: plan.Plan) -> Execute:
        if isinstance(node, plan.DataPlan):
            return super().statement(node)
        match node:
            case plan.CreateTableAs():
                self._stored_whole.update(map(id, nodes_read_whole(node.input)))
                self._carried = carried.carried_in(node.input, set())
                return self._finished(when_settled(create_table_as(node, self.query(node.input))))
            case plan.Notify(channel, payload):
                return operators.notifying(channel, payload)
            case plan.Compiled(execute):
                self.uses_routines = True
                return execute
            case plan.ShowTables():
                return select(operators.value_rows(_shown_tables), [0], tag="SHOW")
            case plan.Explain(options=options) if options.analyze:
                self._measures = True
                return analyze.analyzed(self.statement(node.plan), node, estimates_of(node))
            case plan.Explain():
                lines = explain.explain(node, explain.Measures(estimates_of(node)))
                return select(operators.value_rows(lambda _: lines), [0], tag="EXPLAIN")
        self.uses_routines |= ddl.fires_triggers(node)
        return ddl.build(node)


def _shown_tables(context: ExecutionContext) -> list[Row]:
    return [_shown(key) for key in relation_keys(context.transaction) if schema_of(key) != INTERNAL]


def _shown(key: RelationKey) -> Row:
    """The name of a relation for SHOW TABLES, qualified unless its schema is on the search path."""
    schema, name = schema_of(key), name_of(key)
    return (name if schema in search_path() else f"{schema}.{name}",)
