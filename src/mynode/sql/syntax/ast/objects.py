"""The names of objects of all kinds, and the statements that are the same for all: COMMENT, RENAME, DROP and so on."""

from __future__ import annotations

from enum import StrEnum
from typing import TypeAlias

from mynode.base.frozen import Frozen
from mynode.sql.syntax.ast.expressions import Identifier, TableName, TypeName
from mynode.sql.syntax.ast.node import Located


class ObjectKind(StrEnum):
    """The words with which a statement names a kind of object. `sql.commands.kinds` gives them their meaning."""

    AGGREGATE = "aggregate"
    CAST = "cast"
    COLLATION = "collation"
    COLUMN = "column"
    CONFIGURATION = "text search configuration"
    CONSTRAINT = "constraint"
    DATABASE = "database"
    DICTIONARY = "text search dictionary"
    DOMAIN = "domain"
    DOMAIN_CONSTRAINT = "domain constraint"
    EXTENSION = "extension"
    FUNCTION = "function"
    INDEX = "index"
    LARGE_OBJECT = "large object"
    MATERIALIZED_VIEW = "materialized view"
    OPERATOR = "operator"
    POLICY = "policy"
    PROCEDURE = "procedure"
    PUBLICATION = "publication"
    ROLE = "role"
    ROUTINE = "routine"
    SCHEMA = "schema"
    SEQUENCE = "sequence"
    STATISTICS = "statistics"
    SUBSCRIPTION = "subscription"
    TABLE = "table"
    TRIGGER = "trigger"
    TYPE = "type"
    VIEW = "view"


class TypeOf(Frozen):
    """`table.column%TYPE` or `table%ROWTYPE`. With `[]` after it, it `is_array`."""

    names: tuple[str, ...]
    is_row: bool
    is_array: bool = False


WrittenType: TypeAlias = TypeName | TypeOf


class WrittenParameter(Frozen):
    """`[mode] [name] type [DEFAULT expression]`. `mode` is as in `relation.routines.Parameter`."""

    name: str
    type: WrittenType
    mode: str
    default: str | None = None


class ObjectName(Frozen):
    """An object as a statement names it.

    Attributes:
        name: for a column, constraint, trigger or policy, the name of what it is a part of. Empty for a cast.
        part: the name of such a part.
        parameters: those of a routine, if they are written; the operands of an operator; the types of a cast.
    """

    kind: ObjectKind
    name: TableName
    part: Identifier | None = None
    parameters: tuple[WrittenParameter, ...] | None = None


class Tagged(Located):
    """A statement whose command tag does not follow from the name of its class.

    Attributes:
        tag: such as `DROP VIEW`.
    """

    tag: str


class CommentOn(Tagged):
    """`COMMENT ON object IS text`. None removes the comment."""

    object: ObjectName
    text: str | None


class RenameObject(Tagged):
    """`ALTER object RENAME TO new_name`."""

    object: ObjectName
    new_name: Identifier
    if_exists: bool = False


class SetSchema(Tagged):
    """`ALTER object SET SCHEMA schema`."""

    object: ObjectName
    schema: Identifier
    if_exists: bool = False


class ChangeOwner(Tagged):
    """`ALTER object OWNER TO owner`."""

    object: ObjectName
    owner: Identifier
    if_exists: bool = False


class DropObjects(Tagged):
    """`DROP kind [IF EXISTS] name, ... [CASCADE | RESTRICT]`. All objects are of one kind."""

    objects: tuple[ObjectName, ...]
    if_exists: bool
    cascade: bool


class DropOwned(Tagged):
    """`DROP OWNED BY roles [CASCADE | RESTRICT]`."""

    roles: tuple[Identifier, ...]
    cascade: bool


class DropTemporary(Tagged):
    """What DISCARD TEMP and DISCARD ALL do to the catalog. No text is parsed as this."""

    cascade: bool = True


class ReassignOwned(Tagged):
    """`REASSIGN OWNED BY roles TO owner`."""

    roles: tuple[Identifier, ...]
    owner: Identifier


ObjectChange: TypeAlias = (
    CommentOn | RenameObject | SetSchema | ChangeOwner | DropObjects | DropOwned | DropTemporary | ReassignOwned
)
