"""The clauses of SQL/JSON. Each construct is a `FunctionCall` with `JsonClauses`, named by its keyword."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from mynode.base.frozen import Frozen
from mynode.sql.syntax.ast.node import Located

if TYPE_CHECKING:
    from mynode.sql.syntax.ast.expressions import Expression, TypeName

IS_JSON: Final = "is json"
"""The name of the call for `operand IS JSON`."""


class JsonBehavior(Located):
    """What is before ON EMPTY or ON ERROR: words such as `EMPTY ARRAY`, or `DEFAULT` with its value."""

    words: str
    position: int
    default: Expression | None = None


class JsonClauses(Frozen):
    """What a construct has besides its arguments. A *format* is an encoding, or empty for a plain FORMAT JSON.

    Attributes:
        formats: for each argument, its format or None.
        kind: OBJECT, ARRAY or SCALAR after IS JSON; QUERY for `JSON_ARRAY(SELECT …)`.
        variables: the names of the last arguments, which come after PASSING.
        wrapper: CONDITIONAL, UNCONDITIONAL or WITHOUT.
        quotes: KEEP or OMIT.
    """

    formats: tuple[str | None, ...] = ()
    returning: TypeName | None = None
    result_format: str | None = None
    absent_on_null: bool = False
    unique_keys: bool = False
    kind: str = ""
    variables: tuple[str, ...] = ()
    wrapper: str = ""
    quotes: str = ""
    on_empty: JsonBehavior | None = None
    on_error: JsonBehavior | None = None
    rows: JsonRows | None = None


class JsonColumn(Located):
    """A column of JSON_TABLE. Its type is `clauses.returning`; FOR ORDINALITY has none."""

    name: str
    path: str
    clauses: JsonClauses
    position: int
    is_exists: bool = False


class JsonRows(Located):
    """`path [AS name] COLUMNS (…)` of JSON_TABLE, or after NESTED."""

    path: str
    name: str | None
    columns: tuple[JsonColumn, ...]
    nested: tuple[JsonRows, ...]
    position: int
