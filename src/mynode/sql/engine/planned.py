"""The middle steps of `sql.engine`: binds a parsed statement, optimizes its plan, and builds a function for it."""

from __future__ import annotations

from collections.abc import Callable
from functools import cache, partial
from typing import NamedTuple

from mynode.base.caches import Charge
from mynode.base.limits import SHORT_QUERY_CHARS
from mynode.base.once import once
from mynode.base.sql_errors import StatementTooComplexError, UndefinedColumnError
from mynode.mvcc.transaction import Transaction
from mynode.mvcc.view import ReadView
from mynode.relation.catalog import Catalog
from mynode.relation.rows import rows_in
from mynode.sql import plan
from mynode.sql.analysis.binding.parameters import ParameterTypes
from mynode.sql.analysis.binding.reliance import reliance_of
from mynode.sql.analysis.binding.table_names import TableNames
from mynode.sql.analysis.planning.cursors import cursor_parts
from mynode.sql.catalog.names import use_types
from mynode.sql.catalog.session_context import SessionContext, in_session, session_context
from mynode.sql.catalog.statement_facts import Facts, recording
from mynode.sql.engine.bound import BoundStatement, bind
from mynode.sql.engine.build import StatementBuilder
from mynode.sql.engine.executor import Executor, executor_for
from mynode.sql.engine.result_columns import ResultColumns, columns_of_plan
from mynode.sql.engine.variants.dispatch import Variants
from mynode.sql.execution import copied, literal_casts
from mynode.sql.execution.prepared import Planned
from mynode.sql.optimizer.assumptions import Assumptions, knowledge_of
from mynode.sql.optimizer.optimizer import optimize
from mynode.sql.optimizer.paths.usable_paths import depends_on_literals
from mynode.sql.plan.effects import writes_by_key
from mynode.sql.plan.knowledge import Knowledge
from mynode.sql.plan.rewriting import Rule
from mynode.sql.runtime.context import Execute
from mynode.sql.syntax import ast
from mynode.sql.syntax.parsed import ParsedStatement
lazy from mynode.sql.analysis.partitions import tree as partition_tree
lazy from mynode.sql.commands.ddl.schema_statement import SchemaStatement
lazy from mynode.sql.execution import partition_scan, suspended


def plan_statement(
    parsed: ParsedStatement,
    catalog: Catalog,
    parameters: ParameterTypes,
    source: ReadView | Transaction,
    without_rule: Rule | None = None,
    *,
    counts_rows: bool = True,
) -> Planned:
    """Raises an `SqlError` if the statement is invalid. The last two arguments are those of `SqlEngine`."""
    try:
        with recording():
            bound = bind(parsed, catalog, parameters)
            knowledge = knowledge_of(bound.tables.used.values(), source, counts_rows=counts_rows)
            node = _optimized(bound.node, bound.tables, knowledge, without_rule)
            built = _built(bound, node, knowledge, without_rule, has_parameters=bool(parameters.count))
    except RecursionError:
        raise StatementTooComplexError("the statement is nested too deeply") from None
    except UndefinedColumnError as error:
        if error.hint is None and error.position and parsed.text[error.position - 1] == '"':
            error.hint = "Double quotes are for names. Write text in single quotes."
        raise
    return _planned(bound, node, built, parameters, Assumptions(knowledge.rows if knowledge.is_used else (), source))


def _optimized(bound: plan.Plan, tables: TableNames, knowledge: Knowledge, without_rule: Rule | None) -> plan.Plan:
    if not any(table.partitioning for table in tables.used.values()):
        return optimize(bound, knowledge, without_rule)
    knowledge.leaves = lambda table: partition_tree.node_of(table, tables.catalog).leaf_count
    return partition_scan.with_partition_scans(optimize(bound, knowledge, without_rule), tables)


class _Built(NamedTuple):
    """The functions of a plan. `operators` chooses among its variants, and lacks what the `Executor` does."""

    operators: Execute
    builder: StatementBuilder
    runs_in_portions: bool
    size_bytes: int


def _built(
    bound: BoundStatement, node: plan.Plan, knowledge: Knowledge, without_rule: Rule | None, *, has_parameters: bool
) -> _Built:
    """`node` is the optimized plan. Those for particular values, and for a cursor, are made when they are needed."""
    tables, catalog = bound.tables, bound.tables.catalog
    new_builder = partial(
        StatementBuilder,
        [rows_in(catalog, table) for table in tables.used.values()],
        bound.called,
        catalog if catalog.has_partitions else None,
        _schema_statement(bound),
    )
    builder = new_builder()
    general = builder.statement(node)
    size_bytes = _size_bytes(bound, builder)
    compile_again = partial(_variant, without_rule, new_builder, tables, bound.facts, session_context())
    variants = Variants(compile_again, size_bytes, has_parameters=has_parameters)
    operators = variants.around(general, bound.node, knowledge)
    if parts := cursor_parts(bound.node.input) if isinstance(bound.node, plan.Select) else None:
        build_source = partial(variants.compiled, knowledge=knowledge)
        operators = suspended.in_portions(operators, parts, columns_of_plan(node), build_source)
    return _Built(operators, builder, parts is not None, size_bytes)


def _schema_statement(bound: BoundStatement) -> SchemaStatement | None:
    if not isinstance(bound.executed, (plan.SchemaPlan, plan.Compiled)):
        return None
    tree = bound.parsed.ast
    return SchemaStatement(tree.statement if isinstance(tree, ast.Explain) else tree, bound.parsed.text, bound.tables)


def _variant(
    without_rule: Rule | None,
    new_builder: Callable[[], StatementBuilder],
    tables: TableNames,
    known: Facts,
    session: SessionContext,
    bound: plan.Plan,
    knowledge: Knowledge,
) -> Execute:
    """The statement, optimized once more while it runs."""
    use_types(tables.catalog)
    try:
        with recording() as facts, in_session(session):
            facts.include(known)
            return new_builder().statement(_optimized(bound, tables, knowledge, without_rule))
    except RecursionError:
        raise StatementTooComplexError("the statement is nested too deeply") from None


def _size_bytes(bound: BoundStatement, builder: StatementBuilder) -> int:
    """About how much memory a plan takes. The factors were fitted to ORMs' statements and to reports."""
    tables, chars = bound.tables, len(bound.parsed.text) + sum([len(routine.code) for routine in bound.inlined])
    columns = sum([len(table.columns) for table in tables.used.values()])
    chars = min(chars, SHORT_QUERY_CHARS) + sum([len(view.query) // 8 for view in tables.used_views.values()])
    return 9_000 * (1 + len(tables.locked)) + 3_000 * builder.operators + 300 * columns + 15 * chars


def _planned(
    bound: BoundStatement, node: plan.Plan, built: _Built, parameters: ParameterTypes, assumptions: Assumptions
) -> Planned:
    """Keeps what later runs need. Its functions must not refer to `bound`, which would keep the catalog alive."""
    tables, builder, columns = bound.tables, built.builder, ResultColumns(node)
    uses_routines = builder.uses_routines or bool(bound.facts.calls)
    executor = executor_for(bound, columns, uses_routines=uses_routines)
    copies_at_end = uses_routines or copied.has_subqueries(node)
    is_plain = not uses_routines and executor.as_owner_of is None and not bound.facts.changes_settings
    return Planned(
        columns=columns.described,
        parameter_types=parameters.types(),
        tables=tuple(builder.tables.values()),
        expanded=bound.expanded(),
        assumptions=assumptions,
        needs_literals=parameters.needs_literals or (bound.has_index_expressions and depends_on_literals(node)),
        reads_much=builder.reads_much or any(table.partitioning for table in tables.used.values()),
        needs=bound.needs(),
        execute=executor.running(built.operators),
        export=once(partial(builder.export, node)),
        insert_all=once(lambda: builder.insert_all(node) if is_plain else None),
        copy_all=once(partial(_copy_all, builder, node, executor, names_rows=copies_at_end)),
        copies_at_end=copies_at_end,
        uses_routines=uses_routines,
        is_pure=not uses_routines and bound.is_pure,
        is_read_only=bound.is_read_only,
        may_only_read=bound.may_only_read,
        intents=bound.intents(),
        uses=bound.uses(),
        reliance=reliance_of(bound.parsed.ast, tables, bound.facts.searched, uses_routines=uses_routines),
        column_types=columns.types_in_routines,
        as_values=columns.as_values,
        literal_checks=cache(partial(literal_casts.checks, parameters.casts, node)) if parameters.casts else _no_checks,
        needs_types=bound.needs_types,
        runs_in_portions=built.runs_in_portions,
        writes_by_key=is_plain and writes_by_key(node),
        charge=Charge(built.size_bytes),
    )


def _copy_all(builder: StatementBuilder, node: plan.Plan, executor: Executor, *, names_rows: bool) -> Execute | None:
    if (operators := builder.copy_all(node)) is None:
        return None
    return copied.naming_rows(executor.running(operators)) if names_rows else executor.running(operators)


def _no_checks(_has_written: bool | None) -> tuple[literal_casts.Check, ...]:
    return ()
