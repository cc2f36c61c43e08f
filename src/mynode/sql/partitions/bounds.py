"""The bound of a partition: reads FOR VALUES, checks it against the other partitions, and prints it."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from mynode.base.pausing import with_pauses
from mynode.base.sql_errors import (
    DatatypeMismatchError,
    FeatureNotSupportedError,
    InvalidObjectDefinitionError,
    InvalidTableDefinitionError,
)
from mynode.relation.records import encode_record
from mynode.relation.schema import Partition
from mynode.sql.binding.binder import Binder
from mynode.sql.binding.index_expressions import shown_expression, shown_keys
from mynode.sql.binding.names import built_in_prefix
from mynode.sql.binding.parameters import ParameterTypes
from mynode.sql.binding.scope import ColumnIds, Scope
from mynode.sql.execution.compiler import Compiler
from mynode.sql.execution.context import ExecutionContext
from mynode.sql.partitions.tree import Node
from mynode.sql.syntax import ast
from mynode.sql.syntax.keywords import string_literal
from mynode.values.text import format_text
from mynode.values.types import BPCHAR, INTEGER, NUMERIC, Row, SqlType, Value


def evaluated(written: ast.PartitionBound, parent: Node, context: ExecutionContext) -> Partition:
    """The bound for a new partition of this table. Its expressions are computed once, here."""
    strategy, position, key = parent.partitioning.strategy, written.position, parent.table.key
    if written.strategy is None:
        if strategy == "hash":
            raise InvalidTableDefinitionError("a hash-partitioned table may not have a default partition")
        return Partition(key, "", encode_record(()))
    if written.strategy != strategy:
        raise InvalidTableDefinitionError(f"invalid bound specification for a {strategy} partition", position=position)
    if strategy == "range":
        (low_kinds, low), (high_kinds, high) = (
            _end(values, word, parent, context) for values, word in ((written.values, "FROM"), (written.upper, "TO"))
        )
        return Partition(key, low_kinds + high_kinds, encode_record(low + high))
    if strategy == "list":
        given = (_value(node, parent, 0, context) for node in with_pauses(written.values))
        values = tuple({parent.encoded((value,)): value for value in given}.values())
        return Partition(key, Partition.VALUE * len(values), encode_record(values))
    if written.modulus <= 0:
        raise InvalidTableDefinitionError("modulus for hash partition must be an integer value greater than zero")
    if written.remainder >= written.modulus:
        raise InvalidTableDefinitionError("remainder for hash partition must be less than modulus")
    return Partition(key, Partition.VALUE * 2, encode_record((written.modulus, written.remainder)))


def _end(nodes: Sequence[ast.Expression], word: str, parent: Node, context: ExecutionContext) -> tuple[str, Row]:
    if len(nodes) != len(parent.key_types):
        raise InvalidTableDefinitionError(f"{word} must specify exactly one value per partitioning column")
    kinds, values = "", list[Value]()
    for ordinal, node in enumerate(nodes):
        name = node.column if isinstance(node, ast.ColumnReference) and node.table is None else ""
        kind = _KINDS.get(name, Partition.VALUE)
        if kinds[-1:] not in ("", Partition.VALUE, kind):
            last = _WORDS[kinds[-1]]
            raise DatatypeMismatchError(f"every bound following {last} must also be {last}", position=node.position)
        kinds += kind
        values.append(_value(node, parent, ordinal, context) if kind == Partition.VALUE else None)
        if kind == Partition.VALUE and values[-1] is None:
            raise InvalidObjectDefinitionError("cannot specify NULL in range bound")
    return kinds, tuple(values)


_KINDS: Final = {"minvalue": Partition.MINVALUE, "maxvalue": Partition.MAXVALUE}
_WORDS: Final = {kind: word.upper() for word, kind in _KINDS.items()}


def _value(node: ast.Expression, parent: Node, ordinal: int, context: ExecutionContext) -> Value:
    for part in ast.walk(node):
        if isinstance(part, ast.ColumnReference):
            raise FeatureNotSupportedError(
                "cannot use column reference in partition bound expression", position=part.position
            )
    binder = Binder(Scope(), ParameterTypes({}), ColumnIds(), "partition bound")
    bound = binder.assigned(node, parent.key_types[ordinal], _key_name(parent, ordinal))
    return Compiler().values((bound,))(context)[0]


def check_free(new: Node, parent: Node, position: int) -> None:
    """Raises `InvalidObjectDefinitionError` unless the bound fits among those of `parent`, which lacks it so far."""
    name, other = new.table.name, None
    if new.is_default:
        if parent.default is not None:
            message = f'partition "{name}" conflicts with existing default partition "{parent.default.table.name}"'
            raise InvalidObjectDefinitionError(message, position=position)
    elif parent.partitioning.strategy == "hash":
        modulus, remainder = new.hashed
        if any(max(modulus, child.hashed[0]) % min(modulus, child.hashed[0]) for child in parent.children):
            raise InvalidObjectDefinitionError(
                "every hash partition modulus must be a factor of the next larger modulus"
            )
        same = (child for child in parent.children if not (remainder - child.hashed[1]) % min(modulus, child.hashed[0]))
        other = next(same, None)
    elif new.spans[0][0] >= new.spans[0][1]:
        raise InvalidObjectDefinitionError(f'empty range bound specified for partition "{name}"', position=position)
    else:
        other = next((child for span in with_pauses(new.spans) for _, _, child in parent.overlapping(span)), None)
    if other is not None:
        message = f'partition "{name}" would overlap partition "{other.table.name}"'
        raise InvalidObjectDefinitionError(message, position=position)


def bound_text(node: Node) -> str | None:
    """The bound as PostgreSQL prints it; None if the table is not a partition."""
    if node.parent is None or node.table.partition is None:
        return None
    strategy, types = node.parent.partitioning.strategy, node.parent.key_types
    if node.is_default:
        return "DEFAULT"
    if strategy == "hash":
        return "FOR VALUES WITH (modulus {}, remainder {})".format(*node.hashed)
    texts = [
        _WORDS.get(kind) or _literal(value, types[ordinal % len(types)])
        for ordinal, (kind, value) in enumerate(zip(node.table.partition.kinds, node.bound, strict=True))
    ]
    if strategy == "list":
        return f"FOR VALUES IN ({', '.join(texts)})"
    return f"FOR VALUES FROM ({', '.join(texts[: len(types)])}) TO ({', '.join(texts[len(types) :])})"


def _literal(value: Value, type_: SqlType) -> str:
    if value is None or isinstance(value, bool):
        return "NULL" if value is None else str(value).lower()
    text = format_text(value)
    is_plain = text[:1].isdigit() and (type_.base is INTEGER or (type_.base is NUMERIC and "." in text))
    if type_.base is BPCHAR and type_.modifiers:
        text = text.ljust(type_.modifiers[0])
    return text if is_plain else string_literal(text)


def constraint_text(node: Node) -> str | None:
    """A condition that the rows of a partition pass, and no others; None if there is no restriction."""
    levels = [part for each in reversed(list(node.ancestors())) for part in _conditions(each)]
    return _joined("AND", levels) if levels else None


def _joined(word: str, parts: Sequence[str]) -> str:
    return parts[0] if len(parts) == 1 else "(" + f" {word} ".join(parts) + ")"


def _conditions(node: Node) -> list[str]:
    parent, partition = node.parent, node.table.partition
    if parent is None or partition is None:
        return []
    if node.is_default:
        others = [_joined("AND", _conditions(child)) for child in parent.children if child is not node]
        return [f"(NOT {_joined('OR', others)})"] if others else []
    keys, types = [shown_expression(parent.table, key) for key in parent.partitioning.keys], parent.key_types

    def constant(value: Value, ordinal: int) -> str:
        text = _literal(value, types[ordinal])
        return f"{text}::{built_in_prefix(types[ordinal])}{types[ordinal].name}" if text.startswith("'") else text

    if parent.partitioning.strategy == "hash":
        numbers = ", ".join(map(str, node.hashed))
        return [f"satisfies_hash_partition('{parent.table.oid}'::oid, {numbers}, {', '.join(keys)})"]
    if parent.partitioning.strategy == "list":
        values = [constant(value, 0) for value in node.bound if value is not None]
        one_of = values[0] if len(values) == 1 else f"ANY (ARRAY[{', '.join(values)}])"
        among = [f"({keys[0]} = {one_of})"] if values else []
        return (
            [_joined("OR", [f"({keys[0]} IS NULL)", *among])]
            if None in node.bound
            else [f"({keys[0]} IS NOT NULL)", *among]
        )
    found = [f"({key} IS NOT NULL)" for key in keys]
    for start, sign, excluding in ((0, ">", Partition.MAXVALUE), (len(keys), "<", Partition.MINVALUE)):
        kinds = partition.kinds[start : start + len(keys)]
        given = [constant(node.bound[start + at], at) for at in range(kinds.count(Partition.VALUE))]
        takes_equal = excluding not in kinds and (sign == ">" or Partition.MAXVALUE in kinds)
        cases = [
            _joined(
                "AND",
                [
                    *(f"({key} = {before})" for key, before in zip(keys, given[:at], strict=False)),
                    f"({keys[at]} {sign}{'=' * (takes_equal and at == len(given) - 1)} {value})",
                ],
            )
            for at, value in enumerate(given)
        ]
        found += [_joined("OR", cases)] if cases else []
    return found


def _key_name(parent: Node, ordinal: int) -> str:
    return shown_keys(parent.table, parent.key_index.columns[ordinal : ordinal + 1], pretty=True)[0]
