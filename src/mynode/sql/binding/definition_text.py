"""Bound expressions as PostgreSQL shows them in definitions, such as those of `pg_indexes`.

For example, `b IN ('x', 'y')` becomes `(b = ANY (ARRAY['x'::text, 'y'::text]))`.
"""

from __future__ import annotations

import re
from typing import Final

from mynode.sql.binding.names import full_type_name
from mynode.sql.functions.conversions import CAST_SYMBOL
from mynode.sql.plan.expression_text import describe, literal
from mynode.sql.plan.expressions import (
    And,
    Call,
    Chain,
    Coalesce,
    ColumnValue,
    Constant,
    Expression,
    InList,
    IsNull,
    Not,
    PlanColumn,
    PreviousValue,
    children,
    conjuncts,
    with_children,
)
from mynode.sql.syntax.keywords import quoted
from mynode.values.types import INTEGERS, NUMERIC, TEXT, VARCHAR

_LIKE: Final = {"like": "~~", "ilike": "~~*"}
_CAST_NAME: Final = re.compile(r'\(("[^"]*"|\w+)\)::')


def definition_text(expression: Expression) -> str:
    """The expression with parentheses around every operator, and the types of its constants."""
    match expression:
        case ColumnValue(column):
            return quoted(column.name)
        case Constant():
            return _constant(expression)
        case Not(IsNull(operand)):
            return f"({definition_text(operand)} IS NOT NULL)"
        case InList(operand, items):
            return f"({_operand(operand)} = ANY (ARRAY[{', '.join(map(definition_text, items))}]))"
        case Call(function, (text, pattern, _)) if function.name in _LIKE:
            return f"({_operand(text)} {_LIKE[function.name]} {definition_text(pattern)})"
        case Call(function, (Constant(value=str() as field), time)) if function.name == "extract":
            return f"EXTRACT({field} FROM {definition_text(time)})"
        case Call(function, (operand, *_)) | Chain(_, (operand, Call(function, (PreviousValue(), *_)))) if (
            function.name.startswith(CAST_SYMBOL)
        ):
            return f"({definition_text(operand)}){function.name}"
    parts = [_as_written(part, expression) for part in children(expression)]
    return describe(with_children(expression, parts))


def pretty_text(expression: Expression) -> str:
    """Like `definition_text`, but with fewer parentheses, as for `pg_get_indexdef(oid, 0, true)`."""
    if isinstance(expression, And):
        return " AND ".join(map(pretty_text, conjuncts(expression)))
    text = _CAST_NAME.sub(r"\1::", definition_text(expression))
    return text[1:-1] if _is_enclosed(text) else text


def key_text(expression: Expression, *, pretty: bool = False) -> str:
    """The expression as a column of an index: everything except a call is in parentheses."""
    text = pretty_text(expression) if pretty else definition_text(expression)
    is_call = isinstance(expression, Coalesce) or (
        isinstance(expression, Call)
        and not expression.function.is_operator
        and not expression.function.name.startswith(CAST_SYMBOL)
    )
    return text if is_call else f"({text})"


def _as_written(part: Expression, parent: Expression) -> Expression:
    """A column that `describe` prints as the text of this part."""
    text = _operand(part) if isinstance(parent, Call) else definition_text(part)
    return ColumnValue(PlanColumn(0, text, part.type, nullable=True))


def _operand(expression: Expression) -> str:
    """An operand or argument. PostgreSQL has no operators for VARCHAR, so it casts such columns to TEXT."""
    text = definition_text(expression)
    is_varchar = isinstance(expression, ColumnValue) and expression.type is VARCHAR
    return f"({text})::text" if is_varchar else text


def _constant(constant: Constant) -> str:
    value, type_ = constant.value, TEXT if constant.type is VARCHAR else constant.type
    text, single = literal(value), type_.element or type_
    if single.labels:
        return f"{text}::{full_type_name(single.oid, single.name)}{'' if type_ is single else '[]'}"
    if isinstance(value, bool) or (type_ in (*INTEGERS, NUMERIC) and value is not None and not text.startswith("-")):
        return text
    return f"{text}::{type_}" if value is None or text.startswith("'") else f"'{text}'::{type_}"


def _is_enclosed(text: str) -> bool:
    """Whether the first parenthesis is closed by the last one."""
    depth = 0
    for offset, character in enumerate(text):
        depth += (character == "(") - (character == ")")
        if depth == 0:
            return character == ")" and offset == len(text) - 1
    return False
