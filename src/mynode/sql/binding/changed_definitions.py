"""Copies of the catalog's records in which the definitions (see `dependencies`) have other texts."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from typing import TypeAlias

from mynode.relation.routines import Routine, Trigger
from mynode.relation.schema import Check, Column, Index, Policy, Schema, Table, UserType, View
from mynode.sql.binding.dependencies import Definition

Change: TypeAlias = Callable[[Definition], str | None]
"""Returns the new text of a definition; None removes the default, the constraint, the index or the trigger."""


def changed_view(view: View, change: Change) -> View:
    """The view with changed definitions."""
    columns = tuple(
        replace(own, default=each.default and change(Definition(view, each, each.default)))
        for own, each in zip(view.columns, view.as_table.columns, strict=True)
    )
    query = change(Definition(view, None, view.query)) or view.query
    return replace(view, columns=columns, query=query, triggers=_changed_triggers(view, change))


def changed_routine(routine: Routine, change: Change) -> Routine:
    """The routine with changed defaults."""
    parameters = tuple(
        replace(each, default=each.default and change(Definition(routine, each, each.default)))
        for each in routine.parameters
    )
    return replace(routine, parameters=parameters)


def _changed_triggers(owner: Table | View, change: Change) -> tuple[Trigger, ...]:
    texts = [(each, each.condition and change(Definition(owner, each, each.condition))) for each in owner.triggers]
    return tuple(replace(each, condition=text) for each, text in texts if text or not each.condition)


def _changed_queries(table: Table, change: Change) -> Table:
    """The table with changed `held_queries`. A policy that loses a condition is removed."""
    texts = {(policy, query): change(Definition(table, policy, query.query)) for policy, query in table.held_queries()}

    def changed(policy: Policy | None, query: View | None) -> View | None:
        return query and replace(query, query=texts[policy, query] or query.query)

    policies = tuple(
        replace(each, using=changed(each, each.using), check=changed(each, each.check))
        for each in table.policies
        if all(texts[each, condition] for condition in each.conditions)
    )
    return replace(table, query=changed(None, table.query), policies=policies)


def changed_table(table: Table, change: Change) -> Table:
    """The table with changed definitions, including those in its copies of domains."""

    def column(old: Column) -> Column:
        return replace(
            old,
            default=old.default and change(Definition(table, old, old.default)),
            generated=old.generated and change(Definition(table, old, old.generated)),
            domain=old.domain and _changed_domain(old.domain, change),
        )

    def index(old: Index) -> Index | None:
        texts = {text: change(Definition(table, old, text)) for text in old.expressions}
        keys = tuple(replace(key, expression=key.expression and texts[key.expression]) for key in old.columns)
        new = replace(old, columns=keys, condition=old.condition and texts[old.condition])
        return None if None in texts.values() else new

    if (by := table.partitioning) is not None:
        keys = tuple(change(Definition(table, by, text)) or text for text in by.keys)
        table = replace(table, partitioning=replace(by, keys=keys))
    return replace(
        _changed_queries(table, change),
        columns=tuple(map(column, table.columns)),
        checks=_changed_checks(table, change),
        indexes=tuple(filter(None, map(index, table.indexes))),
        triggers=_changed_triggers(table, change),
    )


def changed_schema(schema: Schema, change: Change) -> Schema:
    """The schema with changed definitions in its domains."""
    return replace(schema, types=tuple(_changed_domain(type_, change) for type_ in schema.types))


def _changed_domain(domain: UserType, change: Change) -> UserType:
    return replace(
        domain,
        default=domain.default and change(Definition(domain, None, domain.default)),
        checks=_changed_checks(domain, change),
        base=domain.base and _changed_domain(domain.base, change),
        attributes=tuple(
            replace(each, domain=each.domain and _changed_domain(each.domain, change)) for each in domain.attributes
        ),
    )


def _changed_checks(owner: Table | UserType, change: Change) -> tuple[Check, ...]:
    texts = [(check, change(Definition(owner, check, check.condition))) for check in owner.checks]
    return tuple(replace(check, condition=text) for check, text in texts if text is not None)
