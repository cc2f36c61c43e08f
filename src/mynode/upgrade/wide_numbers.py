"""Rewrites SQL text from the time when every integer and every float had 64 bits, so that it keeps its meaning.

| stored text         | would mean today       | becomes                     |
|---------------------|------------------------|-----------------------------|
| `a::INTEGER`        | 32 bits                | `a::bigint`                 |
| `a::REAL`           | 32 bits                | `a::float8`                 |
| `86400 * 1000000`   | an overflow            | `86400::bigint * 1000000`   |
| `length(t) << 40`   | a shift by 8           | `length(t)::bigint << 40`   |
| `sum(a) / 2`        | a NUMERIC division     | `same_type_sum(a) / 2`      |

The result depends on the text alone, not on the catalog, so that every node arrives at the same text. Rewriting a
result again changes nothing. Text whose width cannot matter, such as the 0 of `a > 0`, stays as it is.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from mynode.sql.syntax import ast
from mynode.sql.syntax.parser import parse_stored_expression, parse_stored_query
from mynode.upgrade.text_edits import Edits, with_parents
from mynode.values.types import MAX_INTEGER

_TO_BIGINT: Final = "::bigint"
_WIDE_TYPES: Final = {
    **dict.fromkeys(("smallint", "int2", "int", "integer", "int4"), "bigint"),
    **dict.fromkeys(("real", "float4"), "float8"),
}
_WIDE_CASTS: Final = {"int2": "int8", "int4": "int8", "float4": "float8"}
"""Casts that are written as calls."""
_NARROW_RESULTS: Final = frozenset(
    (
        "ascii", "bit_length", "char_length", "character_length", "get_bit", "get_byte", "length", "min_scale",
        "num_nonnulls", "num_nulls", "octet_length", "position", "scale", "strpos", "width_bucket",
    )
)  # fmt: skip
_FOLLOW_ARGUMENTS: Final = frozenset(
    (
        "abs", "bit_and", "bit_or", "bit_xor", "coalesce", "gcd", "greatest", "lcm", "least", "max", "min", "mod",
        "nullif", "to_hex",
    )
)  # fmt: skip
"""The functions whose result depends on the width of their arguments."""
_COMPARISONS: Final = frozenset(("=", "<>", "<", "<=", ">", ">="))
_ARITHMETIC: Final = frozenset(("+", "-", "*", "/", "%", "&", "|", "#"))
_SHIFTS: Final = frozenset(("<<", ">>"))


def with_wide_numbers(text: str, view_types: Sequence[str] | None = None) -> str:
    """The text of an expression, or of a view's query if `view_types` has the stored types of the view's columns."""
    tree = parse_stored_expression(text) if view_types is None else parse_stored_query(text)
    edits = Edits(text)
    column_types = _types_of_items(tree, view_types or ())
    is_distinct = any(isinstance(node, ast.Select) and (node.distinct or node.distinct_on) for node in ast.walk(tree))
    for parent, node in with_parents(tree):
        match node:
            case ast.TypeName(name) if name.lower() in _WIDE_TYPES:
                edits.replace(node.position, _WIDE_TYPES[name.lower()])
            case ast.TypeName(name, (_,)) if name.lower() == "float":
                edits.replace(node.position, "float8", with_parentheses=True)
            case ast.IntegerLiteral(value) if abs(value) <= MAX_INTEGER + 1 and _width_matters(node, parent):
                edits.append_to_number(node.position, _TO_BIGINT)
            case ast.FunctionCall(name) if name in _WIDE_CASTS:
                edits.replace(node.position, _WIDE_CASTS[name])
            case ast.FunctionCall(name) if name in _NARROW_RESULTS and not _is_cast_to_bigint(parent):
                # In a query, equal expressions must stay equal wherever they stand, or GROUP BY would miss them.
                if view_types is not None or not (parent is None or _compares(parent)):
                    edits.append_to_call(node.position, _TO_BIGINT)
            case ast.FunctionCall("sum") if not isinstance(parent, ast.Cast):
                _keep_type_of_sum(edits, node, parent, column_types, is_distinct=is_distinct)
    return edits.result()


def _keep_type_of_sum(
    edits: Edits, call: ast.FunctionCall, parent: object, column_types: dict[int, str], *, is_distinct: bool
) -> None:
    """The sum of integers was an integer. Where possible, this is said in SQL that PostgreSQL understands too.

    With DISTINCT, a sum in ORDER BY must stay equal to the one in the select list, so all are rewritten alike.
    """
    if not is_distinct and id(parent) in column_types:
        if column_types[id(parent)] == "INTEGER":
            edits.append_to_call(call.position, _TO_BIGINT)
    elif is_distinct or not (_compares(parent) or isinstance(parent, ast.OrderItem)):
        edits.replace(call.position, "same_type_sum")
        if isinstance(parent, ast.SelectExpression) and parent.alias is None:
            edits.append_to_call(call.position, " AS sum")


def _types_of_items(tree: object, view_types: Sequence[str]) -> dict[int, str]:
    """The types of the items of the outermost select list, by the `id` of each item."""
    if isinstance(tree, ast.Query) and isinstance(tree.body, ast.Select) and len(tree.body.items) == len(view_types):
        return dict(zip(map(id, tree.body.items), view_types, strict=True))
    return {}


def _width_matters(literal: ast.IntegerLiteral, parent: object) -> bool:
    """Whether the literal decides the width of a result. Columns, casts and calls have 64 bits after the rewriting."""
    match parent:
        case ast.Binary(operator, left) if operator.value in _SHIFTS:
            return literal is left
        case ast.Binary(operator, left, right) if operator.value in _ARITHMETIC:
            other = right if literal is left else left
            may_be_days = isinstance(other, ast.Binary) and other.operator is ast.BinaryOperator.SUBTRACT
            return may_be_days or (literal is left and isinstance(other, (ast.IntegerLiteral, ast.StringLiteral)))
        case ast.FunctionCall(name):
            return name in _FOLLOW_ARGUMENTS
        case ast.CaseBranch(result=result) | ast.Case(otherwise=result):
            return literal is result
    return isinstance(parent, (ast.Unary, ast.Chain, ast.SelectExpression, ast.Values))


def _compares(node: object) -> bool:
    if isinstance(node, ast.Binary):
        return node.operator.value in _COMPARISONS
    return isinstance(node, (ast.Between, ast.InList, ast.IsNull, ast.IsDistinct))


def _is_cast_to_bigint(node: object) -> bool:
    return isinstance(node, ast.Cast) and _WIDE_TYPES.get(node.type.name.lower(), node.type.name.lower()) == "bigint"
