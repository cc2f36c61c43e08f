"""The definitions in a catalog, and the objects that they name.

A definition is SQL text that the catalog stores: a default, a generated column, a CHECK, the expressions of an index,
the rules of a domain, the WHEN of a trigger, or the query of a view. Its names have their schemas (`schema.defining`):

    'INV-' || nextval('public.counter'::regclass)        depends on the relation public.counter
    state <> 'lost'::shop.state                          depends on the type shop.state

So the text is the only record of its dependencies. A second list beside it could disagree with it, and older versions
of the program could not read it. Only the tables in a view's FROM are listed (`View.uses`), because of their columns.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterator, Set
from enum import Enum
from functools import lru_cache
from itertools import chain
from typing import NamedTuple, TypeAlias

from mynode.base.frozen import Frozen
from mynode.base.limits import KEPT_RELATIONS
from mynode.base.pausing import pause_if_due
from mynode.relation.catalog import Catalog
from mynode.relation.names import RelationKey, name_of, relation_key, schema_of
from mynode.relation.routines import Parameter, Routine, Trigger
from mynode.relation.schema import Check, Column, Index, Partitioning, Policy, Schema, Sequence, Table, UserType, View
from mynode.sql.binding.late import routines
from mynode.sql.binding.names import shown
from mynode.sql.functions.object_names import read_name
from mynode.sql.syntax import ast
from mynode.sql.syntax.editing import edited, parse_stored
from mynode.sql.syntax.keywords import quoted, string_literal


class Kind(Enum):
    """The namespaces of a schema."""

    RELATION = "relation"
    TYPE = "type"
    FUNCTION = "function"


class Name(NamedTuple):
    """An object that a definition can depend on. A table is also the type of its rows."""

    kind: Kind
    schema: str
    name: str

    @classmethod
    def of(cls, key: RelationKey, kind: Kind = Kind.RELATION) -> Name:
        """The name of the relation with this key."""
        return cls(kind, schema_of(key), name_of(key))

    @property
    def key(self) -> RelationKey:
        """The key of a relation with this name."""
        return relation_key(self.schema, self.name)

    def __str__(self) -> str:
        return self.stored(None)

    def stored(self, routine: int | None) -> str:
        """The name in a stored text; see `ast.FunctionCall.routine`."""
        return f"{quoted(self.schema)}.{f'/*{routine}*/' if routine else ''}{quoted(self.name)}"


def exists(name: Name, catalog: Catalog) -> bool:
    """Whether the catalog has the object."""
    if name.kind is Kind.RELATION:
        return catalog.has_relation(name.key)
    if name.kind is Kind.FUNCTION:
        return bool(catalog.overloads(name.schema, name.name))
    schema = catalog.schemas.get(name.schema)
    return name.key in catalog.tables or (schema is not None and any(each.name == name.name for each in schema.types))


def described(name: Name, catalog: Catalog) -> str:
    """An existing object as messages name it: `sequence counter`."""
    kind = name.kind.value
    if name.kind is Kind.RELATION:
        table, kinds = catalog.tables.get(name.key), (("view", catalog.views), ("sequence", catalog.sequences))
        kind = table.kind if table else next((kind for kind, relations in kinds if name.key in relations), "index")
    return f"{kind} {shown(name.key)}"


# --- the names in a text ----------------------------------------------------------------------------------------------


@lru_cache(KEPT_RELATIONS)
def _mentions(text: str) -> tuple[tuple[int, Name, int | None], ...]:
    """The names with schemas in a stored text, each with the position of its last token and any routine's id."""
    found: list[tuple[int, Name, int | None]] = []
    for node in ast.walk(parse_stored(text)):
        match node:
            case ast.TypeName(name=name, schema=str() as schema, position=position):
                found.append((position, Name(Kind.TYPE, schema, name), None))
            case ast.FunctionCall(name=name, schema=str() as schema, position=position):
                found.append((position, Name(Kind.FUNCTION, schema, name), node.routine))
            case ast.Cast(ast.StringLiteral(value, position), ast.TypeName("regclass", is_array=False)):
                schema_name, relation = read_name(value) or (None, "")
                if schema_name is not None:
                    found.append((position, Name(Kind.RELATION, schema_name, relation), None))
    return tuple(found)


def names_in(text: str) -> list[Name]:
    """The objects that a stored text names with their schemas."""
    return list(dict.fromkeys(name for _, name, _ in _mentions(text))) if "." in text else []


def renamed(text: str, new_name: Callable[[Name], Name | None]) -> str:
    """The stored text with other names. `new_name` returns None to keep a name."""
    edits = {
        position: string_literal(str(new)) if name.kind is Kind.RELATION else new.stored(routine)
        for position, name, routine in (_mentions(text) if "." in text else ())
        if (new := new_name(name)) is not None
    }
    return routines.with_column_names(edited(text, edits), text) if edits else text


# --- the definitions in a catalog -------------------------------------------------------------------------------------


class Definition(Frozen):
    """A stored text, and where it is.

    Attributes:
        part: None for the query of a view or a materialized view, and for the default of a domain.
    """

    owner: Table | View | UserType | Routine
    part: Column | Check | Index | Partitioning | Policy | Trigger | Parameter | None
    text: str

    def __str__(self) -> str:
        """The object that has the text, as messages name it."""
        owner = self.owner
        if isinstance(owner, Routine):
            return f"{owner.kind} {shown(relation_key(owner.schema, owner.name))}"
        if isinstance(owner, UserType):
            of = f"type {quoted(owner.name)}"
        else:
            of = f"{owner.kind if isinstance(owner, Table) else 'view'} {shown(owner.key)}"
        match self.part:
            case None if self.is_query:
                return of
            case Policy(name=name):
                return f"policy {name} on {of}"
            case Trigger(name=name):
                return f"trigger {name} on {of}"
            case Column(name=name, generated=generated):
                return f"{'' if generated else 'default value for '}column {name} of {of}"
            case Check(name=name):
                return f"constraint {name} on {of}"
            case Index(name=name):
                return f"index {name}"
            case Partitioning():
                return f"partition key of {of}"
        return f"default value for {of}"

    @property
    def identity(self) -> Hashable:
        """Identifies the object that has the text, in any version of the catalog that has not renamed it."""
        owner = self.owner
        if isinstance(owner, Routine):
            return owner.id
        key = owner.oid if isinstance(owner, UserType) else owner.key
        return key, type(self.part).__name__, getattr(self.part, "name", "")

    @property
    def is_query(self) -> bool:
        """Whether it is the query of a view or a materialized view, which cannot exist without it."""
        return self.part is None and not isinstance(self.owner, UserType)

    def names(self, catalog: Catalog) -> list[Name]:
        """The objects that it depends on, apart from the tables and views in a view's FROM."""
        uses = self.owner.uses if isinstance(self.owner, View) and self.is_query else ()
        return [*names_in(self.text), *(Name.of(use.table) for use in uses if use.table in catalog.sequences)]


_Record: TypeAlias = Schema | Table | View | Sequence | Routine


def definitions(catalog: Catalog) -> list[Definition]:
    """All definitions. Those of a domain appear once, although its columns have copies."""
    found: list[Definition] | None = catalog.derived.get(Definition)
    if found is None:
        owners: list[_Record] = [*catalog.records().values(), *catalog.routines.values()]
        found = catalog.derived[Definition] = list(chain.from_iterable(map(definitions_in, owners)))
    return found


def definitions_naming(names: Set[Name], catalog: Catalog) -> list[Definition]:
    """Those of the `definitions` whose text has one of the names."""
    records, routines = catalog.records(), catalog.routines
    of_records = catalog.memory.by_term(records, _named_by)
    of_routines = catalog.memory.by_term(routines, _named_by_routine)
    naming = {id(owner) for name in names for owner in (*of_records.get(name, ()), *of_routines.get(name, ()))}
    owners = [each for each in (*records.values(), *routines.values()) if id(each) in naming] if naming else []
    found = chain.from_iterable(map(definitions_in, owners))
    return [each for each in found if not names.isdisjoint(names_in(each.text))]


def named_objects(catalog: Catalog) -> set[Name]:
    """The `Definition.names` of all definitions."""
    sequences = map(Name.of, catalog.used_by_views() & catalog.sequences.keys())
    by_routines = catalog.memory.by_term(catalog.routines, _named_by_routine)
    return {*catalog.memory.by_term(catalog.records(), _named_by), *by_routines, *sequences}


def definitions_in(owner: _Record) -> Iterator[Definition]:
    """The definitions in one record of the catalog."""
    pause_if_due()
    if isinstance(owner, Schema):
        for domain in owner.types:
            yield from (Definition(domain, None, text) for text in (domain.default,) if text)
            yield from (Definition(domain, check, check.condition) for check in domain.checks)
    elif isinstance(owner, View):
        yield Definition(owner, None, owner.query)
        yield from (Definition(owner, each, each.default) for each in owner.as_table.columns if each.default)
    elif isinstance(owner, Table):
        yield from (Definition(owner, each, text) for each in owner.columns if (text := each.default or each.generated))
        yield from (Definition(owner, check, check.condition) for check in owner.checks)
        yield from (Definition(owner, index, text) for index in owner.indexes for text in index.expressions)
        if owner.partitioning is not None:
            yield from (Definition(owner, owner.partitioning, text) for text in owner.partitioning.keys)
        yield from (Definition(owner, policy, query.query) for policy, query in owner.held_queries())
    elif isinstance(owner, Routine):
        yield from (Definition(owner, each, each.default) for each in owner.parameters if each.default)
    if isinstance(owner, (Table, View)):
        yield from (Definition(owner, each, each.condition) for each in owner.triggers if each.condition)


def _named_by_routine(routine: Routine) -> list[Name]:
    return _named_by(routine)  # `by_term` remembers one mapping for each function.


def _named_by(owner: _Record) -> list[Name]:
    return [name for each in definitions_in(owner) for name in names_in(each.text)]
