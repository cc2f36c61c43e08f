"""Computes the entries of an index of f7b6e3a as that release did, until the migration has rebuilt it.

| what has changed                               | how an entry stays the same                                 |
|------------------------------------------------|-------------------------------------------------------------|
| CHAR(n), the text of a REAL, names             | its definition is bound by the `older_rules`                |
| a collated result had the older sort key       | `as_in_release` gives it that key, which columns still have |
| cases did not follow the collation             | `as_in_release` calls the plain function                    |
| zones, regular expressions, trigrams, accents  | each row is tested while it is computed (`values.doubts`)   |

No test exists for the order of collated texts, for user-defined functions that get collations or show a CHAR(n) or a
REAL, and for partition keys with collations. All rows of such an index are in doubt.
"""

from __future__ import annotations

from dataclasses import replace
from typing import Final

from mynode.relation.schema import Index
from mynode.sql.binding.collating import SORT_KEY, without_order, without_variant
from mynode.sql.binding.index_expressions import BoundIndex
from mynode.sql.binding.whole_types import collation_of, whole_type
from mynode.sql.functions.function import Function
from mynode.sql.functions.registry import resolve_function, resolve_operator
from mynode.sql.plan.expressions import Call, ColumnValue, Expression, rewrite, walk
from mynode.values import rules
from mynode.values.doubts import Doubt
from mynode.values.extended.collations import collator
from mynode.values.types import FIXED_COLLATIONS, TEXT, VARCHAR, Collating, keyed
lazy from mynode.sql.collations import api as collations
lazy from mynode.sql.routines import api as routines

_FIXED: Final = frozenset(each.oid for each in FIXED_COLLATIONS.values())
_SHOWN_OTHERWISE: Final = frozenset(("real", "float4", "char", "bpchar"))
_SHOWING: Final = ("concat", "format", "array", "row", "json", "to_json", "quote", "like", "ilike", "octet", "~")
"""How the words begin with which a body can see the padding of a CHAR(n) or the digits of a REAL."""


def as_in_release(index: Index, bound: BoundIndex) -> BoundIndex:
    """The expressions that give the same entries. Raises `Doubt` if there are none."""
    words = routines.words_of_copies(index) if index.routine_copies else set()
    if "collate" in words:
        raise Doubt(rules.COLLATIONS)
    if words & _SHOWN_OTHERWISE and any(word.startswith(_SHOWING) for word in words):
        raise Doubt(rules.TEXTS_OF_TYPES)
    keys = [
        key if column.expression is None else _with_older_key(without_order(key), index)
        for key, column in zip(bound.keys, index.columns, strict=True)
    ]
    return BoundIndex(tuple(keys), bound.condition and rewrite(bound.condition, _without_collation))


def _without_collation(node: Expression) -> Expression | None:
    if not isinstance(node, Call):
        return None
    function, name = node.function, without_variant(node.function.name)
    if function.routine is not None:
        if collation_of(node.arguments) is not None:
            raise Doubt(rules.COLLATIONS)
        return None
    if function.name == SORT_KEY or function.name.endswith("_sorted"):
        raise Doubt(rules.COLLATIONS)
    if name == function.name:
        return None
    if name == "pattern":
        return node.arguments[0]
    resolve = resolve_operator if function.is_operator else resolve_function
    return replace(node, function=resolve(name, function.parameters, 0))


def _with_older_key(key: Expression, index: Index) -> Expression:
    plain, collation = rewrite(key, _without_collation), whole_type(key).collation
    if collation is None or collation.oid in _FIXED or index.is_inverted:
        return plain
    if not (collation.oid and index.name) or any(map(_had_no_collation, walk(key))):
        raise Doubt(rules.COLLATIONS)
    older = _older(collation.oid, key, index)
    collate = collator(older.rules)
    return Call(Function("older_key", (plain.type,), keyed(TEXT, older), lambda text: collate(str(text))), (plain,))


def _had_no_collation(node: Expression) -> bool:
    """Whether it has one only now. Then the collation of the whole key may have come by another way."""
    is_text = node.type.base in (TEXT, VARCHAR) or (node.type.is_keyed and node.type.element is None)
    return bool(node.type.fields) or (not is_text and whole_type(node).collation is not None)


def _older(oid: int, key: Expression, index: Index) -> Collating:
    """The collation with the rules that it had."""
    of_columns = (node.type.collation for node in walk(key) if isinstance(node, ColumnValue))
    found = next((each for each in of_columns if each and each.oid == oid and each.is_older), None)
    found = found or collations.older_collation(oid, index.searched_with)
    if found is None:
        raise Doubt(rules.COLLATIONS)
    return found
