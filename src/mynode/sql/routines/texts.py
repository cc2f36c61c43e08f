"""Routines and triggers as PostgreSQL writes them, for `pg_get_functiondef`, dumps and messages."""

from __future__ import annotations

from collections.abc import Iterable
from itertools import count
from typing import Final

from mynode.relation.catalog import Catalog
from mynode.relation.names import search_path
from mynode.relation.routines import BUILT_IN_TRIGGERS, Aggregation, Parameter, Routine, Trigger
from mynode.relation.schema import Table, View
from mynode.sql.binding.definition_text import ExpressionPrinter, expression_text, laid_out
from mynode.sql.binding.names import shown, user_type_with_schema
from mynode.sql.binding.notes import taking_notes
from mynode.sql.binding.session_context import as_stored
from mynode.sql.binding.stored_expressions import default_binder
from mynode.sql.plan.expressions import ColumnValue
from mynode.sql.routines.built_ins import is_visible
from mynode.sql.routines.conditions import bind_condition
from mynode.sql.routines.data_types import type_text
from mynode.sql.syntax import ast
from mynode.sql.syntax.editing import edited
from mynode.sql.syntax.keywords import quoted, string_literal
from mynode.sql.syntax.parser import parse_stored_expression

_MODES: Final = {"i": "IN ", "o": "OUT ", "b": "INOUT ", "v": "VARIADIC ", "t": ""}


def name_text(routine: Routine, catalog: Catalog) -> str:
    """The name, with its schema unless the search path finds the routine."""
    is_found = is_visible(routine, catalog) if routine.is_called else routine.schema in search_path()
    return quoted(routine.name) if is_found else f"{quoted(routine.schema)}.{quoted(routine.name)}"


def signature_text(routine: Routine, catalog: Catalog) -> str:
    """`name(type,type)`."""
    return f"{name_text(routine, catalog)}({','.join(type_text(each, catalog) for each in routine.signature)})"


def parameters_text(routine: Routine, catalog: Catalog, *, with_defaults: bool) -> str:
    """What stands between the parentheses after the name."""
    parameters = (each for each in routine.parameters if each.mode != "t")
    return _parameters(parameters, catalog, shows_in=routine.kind == "procedure", with_defaults=with_defaults)


def _parameters(parameters: Iterable[Parameter], catalog: Catalog, *, shows_in: bool, with_defaults: bool) -> str:
    return ", ".join(
        (_MODES[each.mode] if shows_in or each.mode != "i" else "")
        + (f"{quoted(each.name)} " if each.name else "")
        + type_text(each.type, catalog)
        + (f" DEFAULT {default_text(each)}" if with_defaults and each.default is not None else "")
        for each in parameters
    )


def default_text(parameter: Parameter) -> str | None:
    """The parameter's default. Built-in types have their schema only if they are hidden."""
    if (text := parameter.default) is None:
        return None
    nodes = list(ast.walk(parse_stored_expression(text)))
    if any(isinstance(node, ast.FunctionCall) and node.routine for node in nodes):
        return expression_text(text, default_binder().bind)  # Casts take the place of the routine's id.
    names = [node for node in nodes if isinstance(node, ast.TypeName)]
    plain = {
        name.position: name.name
        for name in names
        if text.endswith("pg_catalog.", 0, name.position - 1)
        and not user_type_with_schema(ast.TypeName(name.name, (), 0))
        and " " not in name.name
    }
    return edited(text, plain)


def result_text(routine: Routine, catalog: Catalog) -> str | None:
    """What follows RETURNS; None for a procedure."""
    if columns := [each for each in routine.parameters if each.mode == "t"]:
        return f"TABLE({_parameters(columns, catalog, shows_in=False, with_defaults=False)})"
    return None if routine.kind == "procedure" else "SETOF " * routine.returns_set + type_text(routine.result, catalog)


def routine_definition(routine: Routine, catalog: Catalog) -> str:
    """The statement that creates the routine."""
    name, result = f"{quoted(routine.schema)}.{quoted(routine.name)}", result_text(routine, catalog)
    if routine.aggregation is not None:
        return _aggregate_definition(name, routine, routine.aggregation, catalog)
    options = [
        {"i": "IMMUTABLE", "s": "STABLE"}.get(routine.volatility),
        {"s": "PARALLEL SAFE", "r": "PARALLEL RESTRICTED"}.get(routine.parallel),
        routine.is_strict and "STRICT",
        routine.is_definer and "SECURITY DEFINER",
        routine.is_leakproof and "LEAKPROOF",
        routine.cost not in (None, 100) and f"COST {routine.cost:g}",
        routine.rows not in (None, 1000) and f"ROWS {routine.rows:g}",
    ]
    tag = next(tag for number in count() if (tag := f"${routine.kind}{'x' * number}") not in routine.body) + "$"
    lines = [
        f"CREATE OR REPLACE {routine.kind.upper()} {name}({parameters_text(routine, catalog, with_defaults=True)})",
        result and f" RETURNS {result}",
        f" LANGUAGE {routine.language}",
        "".join(f" {option}" for option in options if option),
        *(f" SET {setting} TO {', '.join(map(string_literal, values))}" for setting, values in routine.settings),
        f"AS {tag}{routine.body}{tag}",
    ]
    return "".join(f"{line}\n" for line in lines if line)


def _aggregate_definition(name: str, routine: Routine, parts: Aggregation, catalog: Catalog) -> str:
    def function(each: int | str) -> str:
        return quoted(each) if isinstance(each, str) else name_text(catalog.routines[each], catalog)

    options = [f"SFUNC = {function(parts.transition)}", f"STYPE = {type_text(parts.state, catalog)}"]
    options += [] if parts.initial is None else [f"INITCOND = {string_literal(parts.initial)}"]
    options += [] if parts.final is None else [f"FINALFUNC = {function(parts.final)}"]
    options += ["FINALFUNC_EXTRA"] * parts.final_takes_arguments
    parameters = parameters_text(routine, catalog, with_defaults=False) or "*"
    return f"CREATE OR REPLACE AGGREGATE {name}({parameters}) ({', '.join(options)})\n"


def trigger_definition(trigger: Trigger, relation: Table | View, catalog: Catalog, *, pretty: bool) -> str:
    """The statement that creates the trigger."""
    columns = ", ".join(quoted(_column_names(relation)[slot]) for slot in trigger.columns)
    events = [f"UPDATE OF {columns}" if event == "UPDATE" and columns else event for event in trigger.events]
    tables = [(word, name) for word, name in (("OLD", trigger.old_table), ("NEW", trigger.new_table)) if name]
    parts = [
        f"CREATE {'CONSTRAINT ' * trigger.is_constraint}TRIGGER {quoted(trigger.name)} {trigger.timing}",
        f"{' OR '.join(events)} ON {shown(relation.key, None if pretty else ())}",
        trigger.is_constraint and f"{'NOT ' * (not trigger.deferrable)}DEFERRABLE",
        trigger.is_constraint and f"INITIALLY {'DEFERRED' if trigger.deferred else 'IMMEDIATE'}",
        bool(tables) and "REFERENCING",
        *(f"{word} TABLE AS {quoted(name)}" for word, name in tables),
        f"FOR EACH {'ROW' if trigger.for_each_row else 'STATEMENT'}",
        trigger.condition and f"WHEN ({condition_text(trigger, relation, pretty=pretty)})",
        action_text(trigger, catalog),
    ]
    return " ".join(part for part in parts if isinstance(part, str))


def action_text(trigger: Trigger, catalog: Catalog) -> str:
    """The end of a trigger's definition."""
    arguments = ", ".join(map(string_literal, trigger.arguments))
    name = BUILT_IN_TRIGGERS.get(trigger.function) or name_text(catalog.routines[trigger.function], catalog)
    return f"EXECUTE FUNCTION {name}({arguments})"


def condition_text(trigger: Trigger, relation: Table | View, *, pretty: bool = False) -> str | None:
    """The condition of WHEN with the current names of its columns."""
    if trigger.condition is None:
        return None
    tree = parse_stored_expression(trigger.condition)
    with taking_notes() as notes, as_stored():
        bind_condition(trigger, relation, tree)
    names = {name: _column_names(relation)[slot] for name, slot in trigger.condition_columns}

    class Printer(ExpressionPrinter):
        def column(self, node: ast.ColumnReference | ast.WholeRow | ast.Field) -> str:
            if isinstance(node, ast.ColumnReference) and node.table is not None:
                return f"{node.table}.{quoted(names.get(node.column, node.column))}"
            if isinstance(node, ast.Field) and isinstance(value := notes.bound(node), ColumnValue):
                return f"{value.column.source}.{quoted(names.get(value.column.name, value.column.name))}"
            return super().column(node)

    return laid_out(Printer(trigger.condition, notes, pretty=pretty).piece(tree).text)


def _column_names(relation: Table | View) -> dict[int, str]:
    return {column.slot: column.name for column in relation.columns} if isinstance(relation, Table) else {}


def described(routine: Routine, catalog: Catalog) -> str:
    """The routine as messages name it."""
    types = [type_text(each, catalog) for each in routine.signature]
    if routine.kind == "cast":
        return f"cast from {types[0]} to {type_text(routine.result, catalog)}"
    if routine.kind == "operator":
        return f"operator {routine.name}({','.join(['NONE', *types][-2:])})"
    return f"function {signature_text(routine, catalog)}"
