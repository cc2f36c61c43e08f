"""Gives a partition the indexes, checks, foreign keys and row triggers of its parent; see `system.partition_links`."""

from __future__ import annotations

from collections.abc import Container, Iterable, Iterator, Sequence
from dataclasses import replace
from typing import Final

from msgspec import structs

from mynode.base.invariant import unreachable
from mynode.base.sql_errors import (
    DependentObjectsError,
    DuplicateObjectError,
    FeatureNotSupportedError,
    InvalidTableDefinitionError,
)
from mynode.relation.catalog import new_id, put_table
from mynode.relation.constraint_names import default_names
from mynode.relation.index_build import unfinished
from mynode.relation.names import name_of, relation_key, schema_of
from mynode.relation.routines import Trigger
from mynode.relation.schema import NO_ID, Check, ForeignKey, Index, Table
from mynode.sql import plan
from mynode.sql.analysis.binding.defining import copied_expression, for_table
from mynode.sql.analysis.binding.index_expressions import column_names
from mynode.sql.analysis.partitions.tree import Node, ordinals_in
from mynode.sql.analysis.partitions.tree import node_of as node_of
from mynode.sql.commands.ddl.schema_changes import create_index
from mynode.sql.commands.schema.alter_table import OrderedAlterTable
from mynode.sql.commands.schema.like import not_nulls_of
from mynode.sql.execution.nested import plan_nested
from mynode.sql.runtime.context import ExecutionContext
from mynode.sql.syntax import ast
from mynode.sql.syntax.parsed import parsed_from
from mynode.sql.system.partition_links import indexes_of, inherited_trigger, links

INHERITING: Final = object()
"""A key in `ExecutionContext.kept`: the statement is run for a partition, on behalf of one about its parent."""


# --- giving parts to a partition --------------------------------------------------------------------------------------


def name_of_table(table: Table) -> ast.TableName:
    """The table's name in a statement."""
    return ast.TableName(table.schema, table.name, 0)


def current(table: Table, context: ExecutionContext) -> Node:
    """The table's node as the statement has left it so far."""
    catalog = context.unrecorded_catalog()
    return node_of(catalog.tables[table.key], catalog)


def run_inherited(statement: ast.Statement, context: ExecutionContext, text: str = "") -> None:
    """Run a statement about a partition. It needs no privileges. Positions in the statement refer to `text`."""
    prepared = plan_nested(parsed_from(text, statement), context)
    next(prepared.run_again(structs.replace(context, parameters=(), kept={INHERITING: True})), None)


def alter(table: Table, actions: Sequence[ast.TableAlteration], context: ExecutionContext, text: str = "") -> None:
    """Run an ALTER TABLE on a partition."""
    if actions:
        run_inherited(OrderedAlterTable(name_of_table(table), False, tuple(actions), 0), context, text)


def inherit(table: Table, names: Container[str] | None, context: ExecutionContext) -> None:
    """Give a partition, and those below it, the parent's parts with these names that it lacks. None means all."""
    node = current(table, context)
    parent, has = (node.parent or unreachable("it is a partition")).table, links(node)

    def is_missing(part: Index | Check | ForeignKey | ast.NotNull) -> bool:
        return part.name not in has and (names is None or part.name in names)

    def named(ordinals: Iterable[int]) -> tuple[ast.Identifier, ...]:
        return tuple(ast.Identifier(parent.columns[ordinal].name, 0) for ordinal in ordinals)

    taken = set(node.table.constraint_names())
    not_nulls = (
        replace(each, name=None) if each.name in taken else each for each in filter(is_missing, not_nulls_of(parent, 0))
    )
    alter(table, [ast.AddConstraint(each, 0) for each in not_nulls], context)
    for index in filter(is_missing, indexes_of(parent)):
        columns = named(column.ordinal for column in index.columns if column.expression is None)
        if index.is_primary and index.is_unique:
            name = _free_name(node.table, (), "pkey", context)
            primary = ast.PrimaryKey(next(name), columns, 0, named(index.included))
            alter(table, [ast.AddConstraint(primary, 0)], context)
        else:
            _add_index(current(table, context), index, parent, context)
    constraints: list[ast.TableConstraint] = []
    for check in filter(is_missing, parent.checks):
        condition = copied_expression(check.condition, parent)
        constraints.append(ast.Check(check.name, condition, 0, check.not_valid, check.is_enforced))
    for key in filter(is_missing, parent.foreign_keys):
        own_name = None if key.name in node.table.constraint_names() else key.name
        referenced = tuple(ast.Identifier(column, 0) for column in key.referenced)
        target = ast.TableName(schema_of(key.table), name_of(key.table), 0)
        rules = key.on_delete, key.on_update, key.match_full, 0, key.deferrable, key.deferred
        more = key.not_valid, named(key.columns[at] for at in key.set_on_delete), key.is_enforced, key.has_period
        constraints.append(ast.ForeignKey(own_name, named(key.columns), target, referenced, *rules, *more))
    actions: list[ast.TableAlteration] = [ast.AddConstraint(constraint, 0) for constraint in constraints]
    for above, own in has.items():
        wanted, found = parent.row_constraint(above), node.table.row_constraint(own)
        if wanted and found and found.not_valid > wanted.not_valid:
            actions.append(ast.ValidateConstraint(ast.Identifier(own, 0), 0))
    alter(table, actions, context)


def _free_name(table: Table, columns: Sequence[str], ending: str, context: ExecutionContext) -> Iterator[str]:
    """The default names that are free, or that belong to an index which is being built."""
    catalog = context.unrecorded_catalog()
    for name in default_names(table.name, columns, ending):
        index = table.index(name)
        if not catalog.has_relation(relation_key(table.schema, name)) or (index is not None and not index.is_ready):
            yield name


def _add_index(node: Node, index: Index, parent: Table, context: ExecutionContext) -> None:
    table, ordinals = node.table, ordinals_in(node.table, parent)
    if index.is_primary and any(each.is_primary for each in indexes_of(table)):
        raise InvalidTableDefinitionError(f'multiple primary keys for table "{table.name}" are not allowed')
    own = index.with_expressions(lambda text: for_table(text, parent, table))
    draft = replace(
        own,
        id=NO_ID,
        first_id=NO_ID,
        columns=tuple(key if key.expression else replace(key, ordinal=ordinals[key.ordinal]) for key in own.columns),
        included=tuple(ordinals[ordinal] for ordinal in index.included),
        comment=None,
        constraint_comment=None,
        unattached=(),
    )
    ending = "pkey" if index.is_primary else "key" if index.is_constraint else "idx"
    ending = "excl" if index.is_exclusion and not index.has_period else ending
    names = _free_name(table, () if index.is_primary else column_names(parent, index), ending, context)
    drafts = (replace(draft, name=name) for name in names)
    draft = next(each for each in drafts if table.index(each.name) is None or unfinished(table, each))
    next(create_index(plan.CreateIndex(table, draft))(context), None)
    check_unique_keys(current(table, context))
    for child in node.children:
        inherit(child.table, [draft.name], context)


def check_unique_keys(node: Node) -> None:
    """Only a key that includes the partition key can be enforced by each partition alone."""
    for index in indexes_of(node.table) if not node.is_leaf else ():
        if not index.is_unique and not index.is_constraint:
            continue
        kind, table = "PRIMARY KEY" if index.is_primary else "EXCLUDE" if index.operators else "UNIQUE", node.table
        operators = index.operators or ("=",) * len(index.columns)
        equal = {column.ordinal for column, operator in zip(index.columns, operators, strict=True) if operator == "="}
        for key in node.key_index.columns:
            if key.expression is not None:
                raise FeatureNotSupportedError(
                    f"unsupported {kind} constraint with partition key definition",
                    detail=f"{kind} constraints cannot be used when partition keys include expressions.",
                )
            if key.ordinal not in equal:
                raise FeatureNotSupportedError(
                    "unique constraint on partitioned table must include all partitioning columns",
                    detail=f'{kind} constraint on table "{table.name}" lacks column '
                    f'"{table.columns[key.ordinal].name}" which is part of the partition key.',
                )


# --- triggers ---------------------------------------------------------------------------------------------------------


def copy_triggers(before: Sequence[Trigger], parent: Table, below: Iterable[Node], context: ExecutionContext) -> None:
    """Make the copies of a table's row triggers follow a change. `before` are its triggers until now."""
    old = {trigger.id: trigger for trigger in before if trigger.for_each_row}
    new = {trigger.id: trigger for trigger in parent.triggers if trigger.for_each_row}
    changed = [number for number in old | new if old.get(number) != new.get(number)]
    for node in below if changed else ():
        table = current(node.table, context).table
        own = {trigger.name: trigger for trigger in table.triggers}
        slots = {
            each.slot: table.columns[at].slot
            for each, at in zip(parent.columns, ordinals_in(table, parent), strict=True)
        }
        copies = {number: own.pop(old[number].name, None) for number in changed if number in old}
        for trigger in (new[number] for number in changed if number in new):
            if trigger.name in own:
                raise DuplicateObjectError(f'trigger "{trigger.name}" for relation "{table.name}" already exists')
            copy = copies.get(trigger.id)
            own[trigger.name] = replace(
                trigger,
                id=copy.id if copy else new_id(context.transaction),
                columns=tuple(slots[slot] for slot in trigger.columns),
                condition=trigger.condition and for_table(trigger.condition, parent, table),
                enabled=copy.enabled if copy and old[trigger.id].enabled == trigger.enabled else trigger.enabled,
                comment=copy.comment if copy else None,
            )
        put_table(context.transaction, replace(table, triggers=tuple(own[name] for name in sorted(own))))


def follow_triggers(before: Table, context: ExecutionContext) -> None:
    """Check a change of a table's triggers, which is stored already, and pass it on to its partitions."""
    node = current(before, context)
    after = node.table
    kept = {trigger.id: trigger for trigger in after.triggers}
    for trigger in before.triggers:
        now = kept.get(trigger.id)
        is_same = now is not None and replace(now, enabled=trigger.enabled, comment=trigger.comment) == trigger
        if not is_same and node.parent is not None and inherited_trigger(trigger.name, node):
            raise DependentObjectsError(
                f"cannot drop or change trigger {trigger.name} on table {after.name} because trigger {trigger.name} "
                f"on table {node.parent.table.name} requires it",
            )
    if any(each.for_each_row and (each.old_table or each.new_table) for each in after.triggers):
        raise FeatureNotSupportedError("ROW triggers with transition tables are not supported on partitions")
    copy_triggers(before.triggers, after, node.descendants()[1:], context)
    for below in node.descendants()[1:] if before.ignores_references != after.ignores_references else ():
        table = current(below.table, context).table
        put_table(context.transaction, replace(table, ignores_references=after.ignores_references))
