"""CREATE, ALTER, COMMENT ON and DROP of operators and casts, and their rows in the catalog."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace

from mynode.base.frozen import Frozen
from mynode.base.sql_errors import (
    DuplicateFunctionError,
    DuplicateObjectError,
    FeatureNotSupportedError,
    InsufficientPrivilegeError,
    InvalidFunctionDefinitionError,
    InvalidObjectDefinitionError,
    InvalidSchemaNameError,
    UndefinedFunctionError,
    UndefinedObjectError,
    UndefinedTypeError,
)
from mynode.relation.catalog import Catalog, new_id, put_object
from mynode.relation.names import PUBLIC, is_temporary
from mynode.relation.roles import EXECUTE, OWNERSHIP
from mynode.relation.routines import Parameter, Routine, TypeReference
from mynode.sql.binding.names import TableNames
from mynode.sql.binding.privileges import current_role, has_privilege
from mynode.sql.catalog.fixed_tables import built_in_oid
from mynode.sql.catalog.objects import FIRST_ID, CatalogObjects
from mynode.sql.execution.context import ExecutionContext
from mynode.sql.functions.registry import resolve_function
from mynode.sql.plan.result import Notice
from mynode.sql.routines import texts
from mynode.sql.routines.built_ins import searched
from mynode.sql.routines.data_types import POLYMORPHIC, reference_to, referenced_type, user_type
from mynode.sql.routines.definitions import check_needs, with_new_owner
from mynode.sql.routines.dependents import drop_routines
from mynode.sql.routines.resolution import cast_types, named
from mynode.sql.syntax import ast
from mynode.sql.syntax.parser.cursor import Cursor
from mynode.sql.syntax.parser.names import parse_cascade, parse_table, parse_type
from mynode.sql.syntax.parser.roles import parse_role
from mynode.sql.syntax.tokens import END, IDENTIFIER, OTHER_OPERATOR, STRING
from mynode.values.casts import CastLevel, find_cast
from mynode.values.types import CITEXT, TEXTS, ObjectId, Row, holds_the_same

_INFIXES = {each.value for each in ast.BinaryOperator if not each.value.startswith("?")}
_PREFIXES = {each.value for each in ast.UnaryOperator} - {"NOT"}


class OperatorChange(Frozen):
    """A statement about an operator or a cast.

    Attributes:
        name: the symbol of an operator; empty for a cast.
        types: those of the operands, or the source and the target.
        function: None for a cast WITH INOUT or WITHOUT FUNCTION.
        level: a key of `operators.LEVELS`.
    """

    verb: str
    kind: str
    name: ast.TableName
    types: Sequence[ast.TypeName] = ()
    function: ast.TableName | None = None
    is_binary: bool = False
    level: str = "e"
    if_exists: bool = False
    cascade: bool = False
    owner: ast.Identifier | None = None
    comment: str | None = None


# --- syntax -----------------------------------------------------------------------------------------------------------


def parse_operator_change(cursor: Cursor, verb: str, kind: str) -> OperatorChange:
    """What follows `verb OPERATOR` or `verb CAST`."""
    if_exists = verb == "drop" and cursor.accept_words("IF", "EXISTS")
    name = _symbol(cursor) if kind == "operator" else ast.TableName(None, "", 0)
    found = OperatorChange(verb, kind, name, if_exists=if_exists)
    if (verb, kind) == ("create", "operator"):
        return _operator_options(cursor, found)
    cursor.expect("(")
    first = None if cursor.token.value == "none" and cursor.advance() else parse_type(cursor)
    cursor.expect("," if kind == "operator" else "AS")
    found = replace(found, types=(*filter(None, [first]), parse_type(cursor)))
    cursor.expect(")")
    if verb == "create":
        return _cast_options(cursor, found)
    if verb == "drop":
        return replace(found, cascade=parse_cascade(cursor))
    if verb == "comment":
        cursor.expect("IS")
        return replace(found, comment=None if cursor.accept("NULL") else cursor.expect(STRING).value or None)
    if kind == "cast" or cursor.token.value != "owner":
        raise cursor.unsupported(f"this form of ALTER {kind.upper()} is")
    cursor.advance()
    cursor.expect("TO")
    return replace(found, owner=parse_role(cursor))


def _symbol(cursor: Cursor) -> ast.TableName:
    """`[schema.]symbol`."""
    schema = None
    if cursor.token.value in ("class", "family") and cursor.following.symbol != ".":
        raise cursor.unsupported("user-defined operator classes are")
    if cursor.following.symbol == ".":
        schema = cursor.word("a schema").value
        cursor.advance()
    if cursor.symbol in (END, IDENTIFIER, "("):
        raise cursor.error()
    token = cursor.advance()
    if cursor.symbol != "(" or (token.symbol != OTHER_OPERATOR and token.value not in _INFIXES | _PREFIXES):
        raise FeatureNotSupportedError(
            "this name of an operator is not supported",
            position=token.position,
            hint="A new name cannot contain ? or `, and must end in one of * < > = ^ & |.",
        )
    return ast.TableName(schema, token.value, token.position)


def _operator_options(cursor: Cursor, found: OperatorChange) -> OperatorChange:
    """`(option [= value], ...)`. The options for PostgreSQL's planner are ignored."""
    types: dict[str, ast.TypeName] = {}
    separator = "("
    while cursor.accept(separator):
        option, separator = cursor.word("an option").value, ","
        if option in ("leftarg", "rightarg", "function", "procedure"):
            cursor.expect("=")
            if option.endswith("arg"):
                types[option] = parse_type(cursor)
            else:
                found = replace(found, function=parse_table(cursor))
        _skip_value(cursor)
    cursor.expect(")")
    if found.function is None or "rightarg" not in types:
        raise InvalidFunctionDefinitionError("an operator needs a function and the type of its right argument")
    if "leftarg" not in types and found.name.name not in _PREFIXES:
        raise FeatureNotSupportedError("prefix operators with new names are not supported")
    return replace(found, types=tuple(types[side] for side in sorted(types)))


def _skip_value(cursor: Cursor) -> None:
    depth = 0
    while cursor.token.text and (depth or cursor.symbol not in (",", ")")):
        depth += (cursor.symbol == "(") - (cursor.symbol == ")")
        cursor.advance()


def _cast_options(cursor: Cursor, found: OperatorChange) -> OperatorChange:
    """`{WITH FUNCTION name [(type)] | WITH INOUT | WITHOUT FUNCTION} [AS {ASSIGNMENT | IMPLICIT}]`."""
    words = cursor.expect_word("WITH", "WITHOUT"), cursor.expect_word("FUNCTION", "INOUT")
    found = replace(found, is_binary=words[0] == "WITHOUT")
    if words == ("WITH", "FUNCTION"):
        found = replace(found, function=parse_table(cursor))
        if cursor.accept("("):
            parse_type(cursor)
            if cursor.symbol == ",":
                raise cursor.unsupported("cast functions with several arguments are")
            cursor.expect(")")
    level = cursor.expect_word("ASSIGNMENT", "IMPLICIT")[0].lower() if cursor.accept("AS") else "e"
    return replace(found, level=level)


# --- changes ----------------------------------------------------------------------------------------------------------


def change_operator(statement: OperatorChange, tables: TableNames, context: ExecutionContext) -> str:
    """Carry out the statement. Returns its command tag; raises `SqlError`."""
    tag = "COMMENT" if statement.verb == "comment" else f"{statement.verb} {statement.kind}".upper()
    if statement.verb == "create":
        new = replace(_created(statement, tables), id=new_id(context.transaction))
        put_object(context.transaction, new)
        return tag
    try:
        found = _owned(statement, tables)
    except (UndefinedFunctionError, UndefinedObjectError, UndefinedTypeError) as error:
        if not statement.if_exists:
            raise
        tables.skip(error.message)
        return tag
    if statement.verb == "drop":
        drop_routines([found], tables, context, cascade=statement.cascade)
    elif statement.owner is not None:
        put_object(context.transaction, with_new_owner(found, statement.owner, tables.catalog))
    else:
        put_object(context.transaction, replace(found, comment=statement.comment))
    return tag


def _draft(statement: OperatorChange, catalog: Catalog) -> Routine:
    types = [reference_to(each, catalog) for each in statement.types]
    inputs = types if statement.kind == "operator" else types[:1]
    parameters = tuple(Parameter("", each) for each in inputs)
    schema, name = statement.name.schema or "", statement.name.name
    return Routine(0, schema, name, statement.kind, parameters, types[-1], language="internal", body=statement.level)


def _existing(draft: Routine, catalog: Catalog) -> Routine | None:
    alike = [
        each for each in catalog.of_kind(draft.kind) if (each.name, each.signature) == (draft.name, draft.signature)
    ]
    if draft.kind == "cast":
        return next((each for each in alike if each.result == draft.result), None)
    return next((each for schema in searched(draft.schema or None) for each in alike if each.schema == schema), None)


def _owned(statement: OperatorChange, tables: TableNames) -> Routine:
    draft = _draft(statement, tables.catalog)
    found = _existing(draft, tables.catalog)
    if found is None:
        error = UndefinedFunctionError if draft.kind == "operator" else UndefinedObjectError
        raise error(f"{texts.routine_named(draft, tables.catalog)} does not exist")
    if found.kind == "cast":
        _check_owns_type(found, tables.catalog)
    else:
        tables.need(OWNERSHIP, found)
        check_needs(tables)
    return found


def _check_owns_type(cast: Routine, catalog: Catalog) -> None:
    role = current_role(catalog)
    own = (user_type(each, catalog) for each in (cast.signature[0], cast.result) if isinstance(each, int))
    if not role.is_superuser and not any(each and has_privilege(catalog, role, each[1], OWNERSHIP) for each in own):
        raise InsufficientPrivilegeError(f"must be owner of a type of the {texts.routine_named(cast, catalog)}")


def _created(statement: OperatorChange, tables: TableNames) -> Routine:
    catalog, draft = tables.catalog, _draft(statement, tables.catalog)
    if draft.kind == "operator":
        draft = replace(draft, schema=tables.schema_for(statement.name), owner=current_role(catalog).id)
    else:
        _check_owns_type(draft, catalog)
        _check_cast(draft, tables)
        if statement.is_binary and not {CITEXT, *TEXTS}.issuperset(cast_types(draft, catalog)):
            raise FeatureNotSupportedError(
                "casts WITHOUT FUNCTION are supported only between texts", hint="Use WITH INOUT or WITH FUNCTION."
            )
    if _existing(draft, catalog) is not None:
        error = DuplicateFunctionError if draft.kind == "operator" else DuplicateObjectError
        raise error(f"{texts.routine_named(draft, catalog)} already exists")
    if statement.function is not None:
        draft = _with_function(draft, statement.function, tables)
    check_needs(tables)
    homes = (user_type(each, catalog) for each in (*draft.signature, draft.result) if isinstance(each, int))
    function = catalog.routines.get(draft.function) if isinstance(draft.function, int) else None
    home = next((each[0] for each in homes if each), function.schema if function else _any_schema(catalog))
    return replace(draft, schema=draft.schema or home)


def _any_schema(catalog: Catalog) -> str:
    """A home for a cast that uses nothing but built-in objects."""
    lasting = [name for name in catalog.schemas if not is_temporary(name)]
    if not lasting:
        raise InvalidSchemaNameError("no schema has been selected to create in")
    return PUBLIC if PUBLIC in lasting else min(lasting)


def _check_cast(cast: Routine, tables: TableNames) -> None:
    catalog = tables.catalog
    source, target = (referenced_type(each, catalog) for each in (cast.signature[0], cast.result))
    if not {cast.signature[0], cast.result}.isdisjoint(POLYMORPHIC):
        raise FeatureNotSupportedError("casts of pseudo-types are not supported")
    if (source.domain or target.domain) and cast.signature[0] != cast.result:
        side = "source" if source.domain else "target"
        tables.notices.append(
            Notice(f"cast will be ignored because the {side} data type is a domain", "42809", "WARNING")
        )
        return
    if source.type is target.type:
        raise InvalidObjectDefinitionError("source data type and target data type are the same")
    is_through_text = (source.type in TEXTS) != (target.type in TEXTS)
    if find_cast(source.type, target.type, CastLevel.EXPLICIT) and not is_through_text:
        raise DuplicateObjectError(f"{texts.routine_named(cast, catalog)} already exists")


def _with_function(draft: Routine, name: ast.TableName, tables: TableNames) -> Routine:
    catalog = tables.catalog
    types = [referenced_type(each, catalog).type for each in draft.signature]

    def fits(own: TypeReference, given: TypeReference) -> bool:
        pair = referenced_type(own, catalog).type, referenced_type(given, catalog).type
        return own == given or (pair[0] in TEXTS and holds_the_same(*pair))

    result: TypeReference
    for each in named(name.schema, name.name, catalog):
        is_plain = each.kind == "function" and not each.returns_set and len(each.signature) == len(types)
        if is_plain and all(map(fits, each.signature, draft.signature)):
            tables.need(EXECUTE, each)
            draft, result = replace(draft, function=each.id), each.result
            break
    else:
        draft, result = replace(draft, function=name.name), resolve_function(name.name, types, name.position).result.oid
    if draft.kind == "cast" and not fits(result, draft.result):
        raise InvalidObjectDefinitionError("return data type of cast function must match target data type")
    return draft if draft.kind == "cast" else replace(draft, result=result)


# --- the catalog ------------------------------------------------------------------------------------------------------


def _function_of(routine: Routine, objects: CatalogObjects) -> ObjectId:
    if isinstance(routine.function, int):
        return ObjectId(
            FIRST_ID + routine.function, texts.name_text(objects.catalog.routines[routine.function], objects.catalog)
        )
    return ObjectId(built_in_oid(routine.function, objects), routine.function) if routine.function else ObjectId(0, "-")


def operator_rows(objects: CatalogObjects, oid_of: Callable[[TypeReference], int]) -> Iterator[Row]:
    """The rows of `pg_operator`."""
    for each in objects.catalog.of_kind("operator"):
        types = (0, *map(oid_of, each.signature))[-2:]
        home = objects.schemas[each.schema], each.owner
        kind = "b" if types[0] else "l"
        yield FIRST_ID + each.id, each.name, *home, kind, *types, oid_of(each.result), _function_of(each, objects)


def cast_rows(objects: CatalogObjects, oid_of: Callable[[TypeReference], int]) -> Iterator[Row]:
    """The rows of `pg_cast`."""
    for each in objects.catalog.of_kind("cast"):
        function, method = _function_of(each, objects).oid, "f" if each.function else "i"
        yield FIRST_ID + each.id, oid_of(each.signature[0]), oid_of(each.result), function, each.body, method
