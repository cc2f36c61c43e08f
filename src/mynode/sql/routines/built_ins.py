"""PostgreSQL's signatures of the built-in functions and operators, as candidates beside those of users.

MyNode's own differ: it has `int8 = int8` where PostgreSQL has an operator for each pair of integer types, `unnest` for
each array type instead of `anyarray`, and functions that PostgreSQL lacks. None of this may hide a user's function.

`signatures.txt` has a line for each name and owner, which is `pg_catalog` or an extension. `=` marks a default, and `*`
VARIADIC. Signatures with types that MyNode lacks are left out, but not the names of the functions that users call.
`tests.postgresql.signatures` writes the file.
"""

from __future__ import annotations

from collections.abc import Iterator
from functools import cache
from itertools import filterfalse
from pathlib import Path
from typing import Final

from mynode.relation.catalog import Catalog
from mynode.relation.names import INTERNAL, full_path, is_temporary, real_schema
from mynode.relation.routines import Parameter, Routine
from mynode.relation.schema import NO_ID
from mynode.sql.functions.additions import current_additions
from mynode.sql.routines.data_types import PSEUDO_TYPES
from mynode.values.types import ANY, CHAR_BYTE, VOID, type_from_text

SIGNATURES: Final = Path(__file__).with_name("signatures.txt")
_OIDS: Final = {name: oid for oid, name in PSEUDO_TYPES.items()} | {"any": ANY.oid, "char": CHAR_BYTE.oid}


def oid_of(name: str) -> int:
    """The oid of the type with this name in `pg_type`; 0 if MyNode lacks it."""
    single = name.removeprefix("_")
    found = type_from_text(single + "[]" * (single != name)) if name != "xid" else None
    return _OIDS.get(name) or (0 if found is None else found.oid)


@cache
def _lines() -> dict[str, list[list[str]]]:
    lines: dict[str, list[list[str]]] = {}
    for name, *rest in map(str.split, SIGNATURES.read_text("utf-8").splitlines()):
        lines.setdefault(name, []).append(rest)
    return lines


def built_ins(name: str, schema: str) -> Iterator[Routine]:
    """The functions or operators of this name that `pg_catalog` or an extension has in the schema. They have no id."""
    for owner, *signatures in _lines().get(name, ()):
        extension = current_additions().extension(owner)
        if schema == (INTERNAL if owner == INTERNAL else extension and extension.schema):
            yield from (Routine(NO_ID, schema, name, "function", _parameters(each), VOID.oid) for each in signatures)


def is_in_postgresql(name: str) -> bool:
    """Whether PostgreSQL or one of the installed extensions has a function of this name."""
    return any(owner == INTERNAL or current_additions().extension(owner) for owner, *_ in _lines().get(name, ()))


def parameter_names(name: str) -> list[tuple[str, ...]]:
    """The names of the parameters, for each function of this name that has any."""
    signatures = (each for _, *signatures in _lines().get(name, ()) for each in signatures if ":" in each)
    return [tuple(parameter.name for parameter in _parameters(each)) for each in signatures]


def searched(schema: str | None) -> list[str]:
    """The schemas in which a function or an operator is looked up."""
    return list(dict.fromkeys(filterfalse(is_temporary, full_path()))) if schema is None else [real_schema(schema)]


def is_visible(routine: Routine, catalog: Catalog) -> bool:
    """Whether the search path finds the routine, before any other with its name and types."""
    for schema in searched(None):
        for each in (*built_ins(routine.name, schema), *catalog.overloads(schema, routine.name)):
            if each.signature == routine.signature:
                return each.id == routine.id
    return False


@cache
def _parameters(signature: str) -> tuple[Parameter, ...]:
    written = (each.rpartition(":") for each in signature.strip("()").split(",") if each)
    return tuple(
        Parameter(name, oid_of(type_.rstrip("=*")), "v" if "*" in type_ else "i", "NULL" if "=" in type_ else None)
        for name, _, type_ in written
    )
