"""The bound of a partition: reads FOR VALUES, and checks it against the other partitions."""

from __future__ import annotations

from collections.abc import Sequence

from mynode.base.pausing import with_pauses
from mynode.base.sql_errors import (
    DatatypeMismatchError,
    FeatureNotSupportedError,
    InvalidObjectDefinitionError,
    InvalidTableDefinitionError,
)
from mynode.relation.records import encode_record
from mynode.relation.schema import Partition
from mynode.sql.analysis.binding.binder import Binder
from mynode.sql.analysis.binding.parameters import ParameterTypes
from mynode.sql.analysis.binding.scope import ColumnIds, Scope
from mynode.sql.analysis.partitions.tree import Node
from mynode.sql.plan.compiler import Compiler
from mynode.sql.runtime.context import ExecutionContext
from mynode.sql.syntax import ast
from mynode.sql.system.deparse.key_text import shown_keys
from mynode.sql.system.deparse.partition_text import BOUND_KINDS, BOUND_WORDS
from mynode.values.arrays import dimensions
from mynode.values.types import Row, Value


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
        kind = BOUND_KINDS.get(name, Partition.VALUE)
        if kinds[-1:] not in ("", Partition.VALUE, kind):
            last = BOUND_WORDS[kinds[-1]]
            raise DatatypeMismatchError(f"every bound following {last} must also be {last}", position=node.position)
        kinds += kind
        values.append(_value(node, parent, ordinal, context) if kind == Partition.VALUE else None)
        if kind == Partition.VALUE and values[-1] is None:
            raise InvalidObjectDefinitionError("cannot specify NULL in range bound")
        if isinstance(array := values[-1], tuple) and len(dimensions(array)) > 1:
            raise FeatureNotSupportedError("a range bound cannot have several dimensions", position=node.position)
    return kinds, tuple(values)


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


def _key_name(parent: Node, ordinal: int) -> str:
    return shown_keys(parent.table, parent.key_index.columns[ordinal : ordinal + 1], pretty=True)[0]
