"""The syntax tree of a PL/pgSQL body. Variables are slots: first the parameters, then FOUND, then all others."""

from __future__ import annotations

from typing import Final, TypeAlias

from mynode.base.frozen import Frozen
from mynode.sql.analysis.routines.data_types import DataType
from mynode.sql.analysis.routines.embedded_sql import Sql
from mynode.sql.syntax import ast
from mynode.sql.syntax.ast import WrittenType

TRIGGER_VARIABLES: Final = (
    "new", "old", "tg_name", "tg_when", "tg_level", "tg_op", "tg_relid", "tg_relname",
    "tg_table_name", "tg_table_schema", "tg_nargs", "tg_argv",
)  # fmt: skip
"""What a trigger function has instead of parameters."""


type TypeOfVariable = tuple[int, tuple[str, ...], bool]
"""`other.field%TYPE`: the slot of the other variable, the fields, and whether `[]` follows."""


class Variable(Frozen):
    """A variable. Without a declaration, its `type` is a `DataType`, or None if it depends on the call."""

    name: str
    type: DataType | WrittenType | TypeOfVariable | None = None
    default: Sql | None = None
    is_constant: bool = False
    not_null: bool = False
    line: int = 0
    collation: ast.CollationName | None = None


class Slice(Frozen):
    """`[low:high]`. Either bound can be left out."""

    low: Sql | None
    high: Sql | None


class Target(Frozen):
    """A variable, or a part of it: each step is the name of a field, a subscript or a slice."""

    slot: int
    steps: tuple[str | Sql | Slice, ...] = ()


class Dynamic(Frozen):
    """`EXECUTE text [USING arguments]`."""

    text: Sql
    arguments: tuple[Sql, ...]


Query: TypeAlias = Sql | Dynamic


class Statement(Frozen, kw_only=True):
    """A statement. `line` counts from the start of the body."""

    line: int


Statements: TypeAlias = tuple[Statement, ...]


class Handler(Frozen):
    """`WHEN conditions THEN body`. A condition is a SQLSTATE or `conditions.OTHERS`."""

    conditions: tuple[str, ...]
    body: Statements


class Block(Statement):
    """`[DECLARE ...] BEGIN ... [EXCEPTION ...] END`.

    Attributes:
        error_slot: that of SQLSTATE, which SQLERRM follows.
        catches_waits: whether a handler takes an error that ends the wait for a lock.
    """

    label: str | None
    declared: tuple[int, ...]
    body: Statements
    handlers: tuple[Handler, ...]
    error_slot: int
    catches_waits: bool


class Declare(Statement):
    """The declaration of a variable, which runs whenever its block begins."""

    slot: int


class Assign(Statement):
    """`target := value`."""

    target: Target
    value: Sql


class If(Statement):
    """IF or CASE. CASE with an operand first assigns it to a slot; `otherwise` is None for CASE without ELSE."""

    branches: tuple[tuple[Sql, Statements], ...]
    otherwise: Statements | None
    operand: tuple[int, Sql] | None = None


class Loop(Statement):
    """LOOP, or WHILE if it has a condition."""

    label: str | None
    condition: Sql | None
    body: Statements


class ForNumbers(Statement):
    """`FOR slot IN [REVERSE] first..last [BY step] LOOP body END LOOP`."""

    label: str | None
    slot: int
    first: Sql
    last: Sql
    step: Sql | None
    is_reverse: bool
    body: Statements


class ForRows(Statement):
    """FOR over the rows of a query, or of a cursor that the loop opens and closes."""

    label: str | None
    targets: tuple[Target, ...]
    query: Query | Open
    body: Statements


class ForEach(Statement):
    """`FOREACH targets [SLICE slice] IN ARRAY array LOOP body END LOOP`."""

    label: str | None
    targets: tuple[Target, ...]
    slice: int
    array: Sql
    body: Statements


class Exit(Statement):
    """EXIT or CONTINUE."""

    continues: bool
    label: str | None
    condition: Sql | None


class Return(Statement):
    """`RETURN [value]`."""

    value: Sql | None


class ReturnNext(Statement):
    """`RETURN NEXT [value]`. Without a value, it returns the output parameters."""

    value: Sql | None


class ReturnQuery(Statement):
    """`RETURN QUERY query`."""

    query: Query


class Raise(Statement):
    """RAISE. Without a condition, a message and options, it raises the handled error again.

    Attributes:
        condition: as it is written, and its SQLSTATE.
        message: the texts around the values of `arguments`.
    """

    level: str
    condition: tuple[str, str] | None
    message: tuple[str, ...]
    arguments: tuple[Sql, ...]
    options: tuple[tuple[str, Sql], ...]


class Assert(Statement):
    """`ASSERT condition [, message]`."""

    condition: Sql
    message: Sql | None


class Perform(Statement):
    """PERFORM. `query` has SELECT in its place."""

    query: Sql


class Run(Statement):
    """A statement of SQL, or EXECUTE, with its `INTO [STRICT] targets`."""

    query: Query
    targets: tuple[Target, ...]
    is_strict: bool


class Call(Statement):
    """CALL. `targets` has the variable that each argument is, if it is one."""

    query: Sql
    targets: tuple[Target | None, ...]


class Diagnostics(Statement):
    """`GET [STACKED] DIAGNOSTICS target = item, ...`."""

    is_stacked: bool
    items: tuple[tuple[Target, str], ...]


class Open(Statement):
    """OPEN. `arguments` are the slots and values of the parameters of a declared cursor."""

    cursor: int
    query: Query
    arguments: tuple[tuple[int, Sql], ...] = ()


class Fetch(Statement):
    """FETCH, or MOVE if it has no targets. `direction` is absolute, relative, forward or backward; no count is ALL."""

    cursor: int
    direction: str
    count: Sql | int | None
    targets: tuple[Target, ...]


class Close(Statement):
    """`CLOSE cursor`."""

    cursor: int


class End(Statement):
    """`COMMIT` or `ROLLBACK`."""

    rolls_back: bool


AnyLoop: TypeAlias = Loop | ForNumbers | ForRows | ForEach
LOOPS: Final = (Loop, ForNumbers, ForRows, ForEach)


class RestOfLoop(Statement):
    """A loop that was suspended (see `segments`): the rest of its round, then its other rounds."""

    loop: AnyLoop
    round: Statements


class RestOfCall(Statement):
    """A CALL whose procedure was suspended."""

    call: Call


def bodies_of(node: Statement) -> list[Statements]:
    """The lists of statements directly inside a statement."""
    if isinstance(node, Block):
        return [node.body, *(handler.body for handler in node.handlers)]
    if isinstance(node, If):
        return [*(body for _, body in node.branches), node.otherwise or ()]
    return [node.body] if isinstance(node, LOOPS) else []


class Program(Frozen):
    """A body. `found` is the slot of FOUND, and so the number of parameters."""

    variables: tuple[Variable, ...]
    found: int
    block: Block
    shadowing: tuple[str, ...]
    """The names of the declared variables that hide an outer one."""
