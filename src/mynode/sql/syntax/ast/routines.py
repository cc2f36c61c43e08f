"""DO, and the statements that define routines, triggers, operators, casts and range types."""

from __future__ import annotations

from typing import Any, TypeAlias

from mynode.base.frozen import Frozen
from mynode.sql.syntax.ast.expressions import CollationName, Identifier, TableName, TypeName
from mynode.sql.syntax.ast.objects import ObjectName, Tagged, WrittenType
from mynode.sql.syntax.ast.roles import AlterDefaults


class RoutineOptions(Frozen):
    """The clauses of CREATE and ALTER.

    Attributes:
        fields: new values for fields of `relation.routines.Routine`.
        settings: SET and RESET, which have the same forms as in ALTER ROLE.
    """

    fields: dict[str, Any]
    settings: list[AlterDefaults]


class AggregateOptions(Frozen):
    """The options of CREATE AGGREGATE that have an effect. See `relation.routines.Aggregation`."""

    transition: TableName
    state: WrittenType
    initial: str | None
    final: TableName | None
    final_takes_arguments: bool
    inverse: TableName | None = None
    moving: AggregateOptions | None = None


class BodyPart(Frozen):
    """A statement of BEGIN ATOMIC, or the expression after RETURN."""

    text: str
    is_returned: bool = False


class CreateRoutine(Tagged):
    """CREATE FUNCTION, PROCEDURE or AGGREGATE. The columns of RETURNS TABLE are among the parameters."""

    or_replace: bool
    routine: ObjectName
    result: WrittenType | None
    returns_set: bool
    options: RoutineOptions
    aggregate: AggregateOptions | None = None
    standard_body: BodyPart | tuple[BodyPart, ...] | None = None


class Do(Frozen):
    """`DO body [LANGUAGE language]`, or `DO FOR OWNER OF table body`, whose body is one statement."""

    language: str
    body: str
    owner_of: TableName | None = None


class CreateTrigger(Tagged):
    """CREATE TRIGGER. `fields` are those of `relation.routines.Trigger` that need no look-up."""

    or_replace: bool
    table: TableName
    function: TableName
    columns: tuple[Identifier, ...]
    fields: dict[str, Any]


class CreateRange(Tagged):
    """`CREATE TYPE name AS RANGE (SUBTYPE = type, ...)`."""

    name: TableName
    subtype: TypeName
    multirange: TableName | None
    collation: CollationName | None


class AlterRoutine(Tagged):
    """`ALTER {FUNCTION | PROCEDURE | ROUTINE} routine options`."""

    routine: ObjectName
    options: RoutineOptions


class EnableTriggers(Tagged):
    """`ALTER TABLE [IF EXISTS] table {ENABLE | DISABLE} TRIGGER ..., ...`.

    Attributes:
        changes: the name of a trigger, or None for all of the table, and its new `relation.routines.Trigger.enabled`.
        ignores_references: after ENABLE or DISABLE TRIGGER ALL, whether foreign keys are off.
    """

    table: TableName
    changes: tuple[tuple[str | None, str], ...]
    if_exists: bool
    ignores_references: bool | None


class CreateOperator(Tagged):
    """CREATE OPERATOR or CREATE CAST.

    Attributes:
        function: None for a cast WITH INOUT or WITHOUT FUNCTION.
        level: where a cast applies, as in `pg_cast`.
    """

    operator: ObjectName
    function: TableName | None
    is_binary: bool = False
    level: str = "e"


RoutineStatement: TypeAlias = (
    CreateRoutine | AlterRoutine | CreateTrigger | EnableTriggers | CreateOperator | CreateRange
)
