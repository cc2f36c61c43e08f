"""Parses the statements about routines and triggers, which the core parser passes on as text."""

from __future__ import annotations

import re
from collections.abc import Callable
from typing import Any, Final, TypeAlias

from mynode.base.frozen import Frozen
from mynode.base.sql_errors import (
    FeatureNotSupportedError,
    InvalidFunctionDefinitionError,
    InvalidParameterValueError,
    SqlSyntaxError,
)
from mynode.sql.routines.data_types import TypeOf, WrittenType
from mynode.sql.syntax import ast
from mynode.sql.syntax.parser.cursor import Cursor
from mynode.sql.syntax.parser.expressions import parse_expression
from mynode.sql.syntax.parser.names import (
    parse_cascade,
    parse_column,
    parse_relation,
    parse_table,
    parse_type,
)
from mynode.sql.syntax.parser.queries import parse_query
from mynode.sql.syntax.parser.roles import parse_role
from mynode.sql.syntax.parser.settings import parse_defaults
from mynode.sql.syntax.tokens import DECIMAL, END, INTEGER, STRING

KINDS: Final = ("function", "procedure", "aggregate", "routine")
EVENTS: Final = ("INSERT", "DELETE", "UPDATE", "TRUNCATE")


class WrittenParameter(Frozen):
    """`[mode] [name] type [DEFAULT expression]`. `mode` is as in `relation.routines.Parameter`."""

    name: str
    type: WrittenType
    mode: str
    default: str | None = None


class Signature(Frozen):
    """`name [(parameters)]`."""

    name: ast.TableName
    parameters: tuple[WrittenParameter, ...] | None


class Options(Frozen):
    """The clauses of CREATE and ALTER.

    Attributes:
        fields: new values for fields of `relation.routines.Routine`.
        settings: SET and RESET. A setting has the values `FROM_CURRENT` for SET ... FROM CURRENT.
    """

    fields: dict[str, Any]
    settings: list[ast.SetVariable]


FROM_CURRENT: Final = ("\0",)


class AggregateOptions(Frozen):
    """The options of CREATE AGGREGATE that have an effect. See `relation.routines.Aggregation`."""

    transition: ast.TableName
    state: WrittenType
    initial: str | None
    final: ast.TableName | None
    final_takes_arguments: bool


class BodyPart(Frozen):
    """A statement of BEGIN ATOMIC, or the expression after RETURN."""

    text: str
    is_returned: bool = False


class CreateRoutine(Frozen):
    """CREATE FUNCTION, PROCEDURE or AGGREGATE. The columns of RETURNS TABLE are among the parameters."""

    kind: str
    or_replace: bool
    signature: Signature
    result: WrittenType | None
    returns_set: bool
    options: Options
    aggregate: AggregateOptions | None = None
    standard_body: BodyPart | tuple[BodyPart, ...] | None = None


class AlterRoutine(Frozen):
    """ALTER with options, with RENAME TO (the field `name`), with SET SCHEMA (`schema`), or with OWNER TO."""

    kind: str
    signature: Signature
    options: Options
    owner: ast.Identifier | None = None


class DropRoutine(Frozen):
    """`DROP kind [IF EXISTS] signature, ... [CASCADE]`. `kind` is one of `KINDS`."""

    kind: str
    signatures: tuple[Signature, ...]
    if_exists: bool
    cascade: bool


class CommentOnRoutine(Frozen):
    """`COMMENT ON kind signature IS text`."""

    kind: str
    signature: Signature
    text: str | None


class Do(Frozen):
    """`DO body [LANGUAGE language]`."""

    language: str
    body: str


class CreateTrigger(Frozen):
    """CREATE TRIGGER. `fields` are those of `relation.routines.Trigger` that need no look-up."""

    or_replace: bool
    table: ast.TableName
    function: ast.TableName
    columns: tuple[ast.Identifier, ...]
    fields: dict[str, Any]


class ChangeTriggers(Frozen):
    """ALTER TRIGGER, COMMENT ON TRIGGER, or ENABLE and DISABLE in ALTER TABLE.

    Attributes:
        changes: the name of a trigger, or None for all of the table, and new values for its fields.
        ignores_references: after ENABLE or DISABLE TRIGGER ALL, whether foreign keys are off.
    """

    tag: str
    table: ast.TableName
    changes: tuple[tuple[str | None, dict[str, Any]], ...]
    if_exists: bool = False
    ignores_references: bool | None = None


class DropTrigger(Frozen):
    """`DROP TRIGGER [IF EXISTS] name ON table`."""

    name: str
    table: ast.TableName
    if_exists: bool


RoutineChange: TypeAlias = CreateRoutine | AlterRoutine | DropRoutine | CommentOnRoutine
TriggerChange: TypeAlias = CreateTrigger | ChangeTriggers | DropTrigger
Statement: TypeAlias = RoutineChange | TriggerChange | Do


def whole[T](text: str, parse: Callable[[Cursor], T]) -> T:
    """The text as `parse` reads it. Raises `SqlError`."""
    cursor = Cursor(text, parse_query, parse_expression)
    found = parse(cursor)
    while cursor.accept(";"):
        pass
    cursor.expect(END)
    return found


def parse_type_text(text: str) -> WrittenType:
    """The type of a variable."""
    return whole(text, lambda cursor: _type(cursor, of_variable=True))


def parse_signature_text(text: str) -> Signature:
    """A routine as `regprocedure` names it."""
    return whole(text, _signature)


def parse_granted(text: str) -> tuple[str, tuple[Signature, ...]]:
    """`{FUNCTION | PROCEDURE | ROUTINE} signature, ...`."""
    return whole(text, lambda cursor: (_expect(cursor, *KINDS), _listed(cursor, _signature)))


# --- words ------------------------------------------------------------------------------------------------------------


def _accept(cursor: Cursor, *words: str) -> str:
    """Take the current token if it is one of these words, which need not be keywords. Returns it."""
    if cursor.token.text.lower() in words:
        return cursor.advance().value
    cursor.hint(*(word.upper() for word in words))
    return ""


def _expect(cursor: Cursor, *words: str) -> str:
    found = _accept(cursor, *words)
    if not found:
        raise cursor.error()
    return found


def _phrase(cursor: Cursor, phrase: str) -> None:
    for word in phrase.split():
        _expect(cursor, word)


def _listed[T](cursor: Cursor, parse: Callable[[Cursor], T]) -> tuple[T, ...]:
    found = [parse(cursor)]
    while cursor.accept(","):
        found.append(parse(cursor))
    return tuple(found)


def _in_parentheses[T](cursor: Cursor, parse: Callable[[Cursor], T]) -> tuple[T, ...]:
    cursor.expect("(")
    found = () if cursor.symbol == ")" else _listed(cursor, parse)
    cursor.expect(")")
    return found


def _expression_text(cursor: Cursor) -> str:
    start = cursor.token.position
    parse_expression(cursor)
    return cursor.text_since(start)


def parse_statement(cursor: Cursor) -> Statement:
    """A statement about routines or triggers."""
    word = _expect(cursor, "do", "create", "alter", "drop", "comment")
    if word == "do":
        return _do(cursor)
    or_replace = word == "create" and cursor.accept_words("OR", "REPLACE")
    if word == "comment":
        cursor.expect("ON")
    kinds = {"create": (*KINDS[:3], "constraint"), "alter": (*KINDS, "table")}.get(word, KINDS)
    kind = _expect(cursor, *kinds, "trigger")
    if kind == "table":
        return _enable_triggers(cursor)
    if (word, kind) == ("create", "aggregate"):
        return _create_aggregate(cursor, or_replace)
    if word == "create":
        return _create_routine(cursor, kind, or_replace) if kind in KINDS else _create_trigger(cursor, kind, or_replace)
    if_exists = word == "drop" and cursor.accept_words("IF", "EXISTS")
    if kind == "trigger":
        return _change_trigger(cursor, word, if_exists)
    if word == "drop":
        return DropRoutine(kind, _listed(cursor, _signature), if_exists, parse_cascade(cursor))
    signature = _signature(cursor)
    return (
        _alter_routine(cursor, kind, signature) if word == "alter" else CommentOnRoutine(kind, signature, _is(cursor))
    )


def _is(cursor: Cursor) -> str | None:
    """`IS {'text' | NULL}`."""
    cursor.expect("IS")
    return None if cursor.accept("NULL") else cursor.expect(STRING).value or None


# --- routines ---------------------------------------------------------------------------------------------------------


def _do(cursor: Cursor) -> Do:
    """`[LANGUAGE name] 'body' [LANGUAGE name]`."""
    language = _language(cursor) if _accept(cursor, "language") else None
    body = cursor.expect(STRING).value
    if language is None and _accept(cursor, "language"):
        language = _language(cursor)
    return Do(language or "plpgsql", body)


def _language(cursor: Cursor) -> str:
    return (cursor.advance() if cursor.symbol == STRING else cursor.word("a language")).value.lower()


def _type(cursor: Cursor, *, of_variable: bool = False) -> WrittenType:
    """A type, `[table.]name%TYPE` or `table%ROWTYPE`. For a variable, `ARRAY` or brackets can follow those."""
    if cursor.following.symbol == "%":
        names = [cursor.word("a name").value]
    else:
        name = parse_type(cursor)
        if cursor.symbol not in ("%", "."):
            return name
        names = [*filter(None, [name.schema]), name.name]
        if cursor.accept("."):
            names.append(cursor.word("a column name").value)
    cursor.expect("%")
    is_row, is_array = _expect(cursor, "type", "rowtype") == "rowtype", of_variable and cursor.accept("ARRAY")
    while of_variable and cursor.accept("["):
        cursor.accept(INTEGER)
        is_array = bool(cursor.expect("]"))
    return TypeOf(tuple(names), is_row, is_array)


_MODES: Final = {"in": "i", "out": "o", "inout": "b", "variadic": "v"}
_AFTER_TYPE: Final = (",", ")", "(", "[", ".", "%", "=", "DEFAULT", "ARRAY", "WITH", "WITHOUT", "PRECISION", "VARYING")


def _mode(cursor: Cursor) -> str:
    mode = _MODES.get(_accept(cursor, *_MODES), "")
    return "b" if mode == "i" and _accept(cursor, "out") else mode


def _parameter(cursor: Cursor) -> WrittenParameter:
    mode, name = _mode(cursor), ""
    if cursor.following.symbol not in _AFTER_TYPE:
        name = cursor.word("a parameter name").value
        mode = mode or _mode(cursor)
    type_ = _type(cursor)
    with cursor.without_parameters():
        default = _expression_text(cursor) if cursor.accept("DEFAULT") or cursor.accept("=") else None
    return WrittenParameter(name, type_, mode or "i", default)


def _routine_name(cursor: Cursor) -> ast.TableName:
    if cursor.following.symbol == "(" and not cursor.at_name():  # such as `left`
        token = cursor.word("a function name")
        return ast.TableName(None, token.value, token.position)
    return parse_table(cursor)


def _signature(cursor: Cursor) -> Signature:
    name = _routine_name(cursor)
    if cursor.symbol == "(" and cursor.following.symbol == "*":  # an aggregate without arguments
        _phrase(cursor, "( * )")
        return Signature(name, ())
    return Signature(name, _in_parentheses(cursor, _parameter) if cursor.symbol == "(" else None)


def _create_routine(cursor: Cursor, kind: str, or_replace: bool) -> CreateRoutine:
    """`name (parameters) [RETURNS {[SETOF] type | TABLE (column type, ...)}] options`."""
    signature = _signature(cursor)
    if signature.parameters is None:
        raise cursor.error("(")
    result, returns_set = None, False
    if kind == "function" and cursor.following.symbol != "NULL" and _accept(cursor, "returns"):
        if cursor.accept("TABLE"):
            if any(parameter.mode in "ob" for parameter in signature.parameters):
                raise SqlSyntaxError("OUT and INOUT arguments aren't allowed in TABLE functions")
            columns = _in_parentheses(
                cursor, lambda _: WrittenParameter(cursor.word("a name").value, _type(cursor), "t")
            )
            signature, returns_set = Signature(signature.name, signature.parameters + columns), True
        else:
            returns_set, result = cursor.accept("SETOF"), _type(cursor)
    options = _options(cursor, is_new=True)
    body = _standard_body(cursor)
    if body is not None:
        if "body" in options.fields or options.fields.setdefault("language", "sql") != "sql":
            raise InvalidFunctionDefinitionError("an inline body needs LANGUAGE SQL, and excludes AS")
        options.fields["body"] = ""
    return CreateRoutine(kind, or_replace, signature, result, returns_set, options, standard_body=body)


def _standard_body(cursor: Cursor) -> BodyPart | tuple[BodyPart, ...] | None:
    """`RETURN expression` or `BEGIN ATOMIC statement; ... END`."""
    if _accept(cursor, "return"):
        return BodyPart(_expression_text(cursor), is_returned=True)
    if not cursor.accept("BEGIN"):
        return None
    _expect(cursor, "atomic")
    statements: list[BodyPart] = []
    while not cursor.accept("END"):
        if _accept(cursor, "return"):
            statements.append(BodyPart(_expression_text(cursor), is_returned=True))
        elif cursor.symbol != ";":
            start = cursor.token.position
            while cursor.symbol not in (";", END):
                cursor.advance()
            statements.append(BodyPart(cursor.text_since(start)))
        cursor.expect(";")
    return tuple(statements)


def _options(cursor: Cursor, *, is_new: bool) -> Options:
    options = Options({}, [])
    while True:
        position = cursor.token.position
        if cursor.symbol in ("SET", "RESET"):
            options.settings.append(_setting(cursor))
            continue
        option = _option(cursor, is_new=is_new)
        if option is None:
            return options
        if option[0] in options.fields:
            raise SqlSyntaxError("conflicting or redundant options", position=position)
        options.fields[option[0]] = option[1]


def _setting(cursor: Cursor) -> ast.SetVariable:
    """SET or RESET, which have the same forms as in ALTER ROLE."""
    found = parse_defaults(cursor, "", None, None, cursor.token.position)
    return ast.SetVariable(found.name, FROM_CURRENT if found.from_current else found.values, False, found.position)


def _option(cursor: Cursor, *, is_new: bool) -> tuple[str, Any] | None:
    """One clause: the name of a field, and its value."""
    if is_new and cursor.accept("AS"):
        body = cursor.expect(STRING).value
        if cursor.accept(","):  # the name of a function in a library; its language is refused later
            cursor.expect(STRING)
        return "body", body
    if is_new and _accept(cursor, "language"):
        return "language", _language(cursor)
    if word := _accept(cursor, "immutable", "stable", "volatile"):
        return "volatility", word[0]
    if word := _accept(cursor, "strict", "called", "returns"):
        _phrase(cursor, {"strict": "", "called": "on null input", "returns": "null on null input"}[word])
        return "is_strict", word != "called"
    if word := _accept(cursor, "external", "security"):
        _phrase(cursor, "security" if word == "external" else "")
        return "is_definer", _expect(cursor, "definer", "invoker") == "definer"
    if word := _accept(cursor, "not", "leakproof"):
        _phrase(cursor, "leakproof" if word == "not" else "")
        return "is_leakproof", word != "not"
    if _accept(cursor, "parallel"):
        return "parallel", _expect(cursor, "safe", "restricted", "unsafe")[0]
    if word := _accept(cursor, "cost", "rows"):
        number = float((cursor.advance() if cursor.symbol == DECIMAL else cursor.expect(INTEGER)).value)
        if not 0 < number < float("inf"):
            raise InvalidParameterValueError(f"{word.upper()} must be positive")
        return word, number
    if cursor.token.value in ("window", "support", "transform"):
        raise FeatureNotSupportedError(
            f"{cursor.token.value.upper()} is not supported for routines", position=cursor.token.position
        )
    return None


def _alter_routine(cursor: Cursor, kind: str, signature: Signature) -> AlterRoutine:
    if cursor.accept_words("RENAME", "TO"):
        return AlterRoutine(kind, signature, Options({"name": cursor.name("a name").value}, []))
    if _accept(cursor, "owner"):
        cursor.expect("TO")
        return AlterRoutine(kind, signature, Options({}, []), parse_role(cursor))
    if cursor.symbol == "SET" and cursor.following.value == "schema":
        _phrase(cursor, "set schema")
        return AlterRoutine(kind, signature, Options({"schema": cursor.name("a schema name").value}, []))
    options = _options(cursor, is_new=False)
    if not (options.fields or options.settings):
        raise cursor.error()
    cursor.accept("RESTRICT")
    return AlterRoutine(kind, signature, options)


# --- aggregates -------------------------------------------------------------------------------------------------------

_OLD_FORM: Final = re.compile(r'[^(]*\(\s*"?\w+"?\s*=')
_ORDERED_SET: Final = re.compile(r"[^)]*\bORDER\s+BY\b", re.IGNORECASE)
_TYPE_OPTIONS: Final = ("stype", "basetype", "mstype")
_FUNCTION_OPTIONS: Final = ("sfunc", "finalfunc", "combinefunc", "msfunc", "minvfunc", "mfinalfunc")
_OTHER_OPTIONS: Final = ("initcond", "minitcond", "parallel", "sspace", "msspace", "finalfunc_modify")


def _create_aggregate(cursor: Cursor, or_replace: bool) -> CreateRoutine:
    """`name (parameters) (option = value, ...)`. In the old form, the option BASETYPE replaces the parameters.

    The options for parallel and moving aggregation only make PostgreSQL faster, and are ignored.
    """
    if cursor.continues_with(_ORDERED_SET):
        raise cursor.unsupported("user-defined ordered-set aggregates are")
    signature = Signature(_routine_name(cursor), None) if cursor.continues_with(_OLD_FORM) else _signature(cursor)
    given = dict(_in_parentheses(cursor, _aggregate_option))
    for needed in ("stype", "sfunc", *(("basetype",) if signature.parameters is None else ())):
        if needed not in given:
            raise InvalidFunctionDefinitionError(f"aggregate {needed} must be specified")
    if signature.parameters is None:
        base = given["basetype"]
        is_any = isinstance(base, ast.TypeName) and base.name.lower() == "any"
        signature = Signature(signature.name, () if is_any else (WrittenParameter("", base, "i"),))
    if given.setdefault("parallel", "unsafe").lower() not in ("safe", "restricted", "unsafe"):
        raise SqlSyntaxError('parameter "parallel" must be SAFE, RESTRICTED, or UNSAFE')
    fields = {"language": "internal", "body": "aggregate_dummy", "volatility": "i"}
    options = Options(fields | {"parallel": given["parallel"][0].lower()}, [])
    extra = given.get("finalfunc_extra", False)
    parts = AggregateOptions(given["sfunc"], given["stype"], given.get("initcond"), given.get("finalfunc"), extra)
    return CreateRoutine("aggregate", or_replace, signature, None, False, options, parts)


def _aggregate_option(cursor: Cursor) -> tuple[str, Any]:
    token = cursor.word("an option")
    name = token.value.removesuffix("1")  # sfunc1, stype1 and initcond1 are old spellings
    if name in ("finalfunc_extra", "mfinalfunc_extra"):
        return name, not cursor.accept("=") or _expect(cursor, "true", "false") == "true"
    if name not in (*_TYPE_OPTIONS, *_FUNCTION_OPTIONS, *_OTHER_OPTIONS, "mfinalfunc_modify", "sortop"):
        raise FeatureNotSupportedError(f'aggregate attribute "{name}" is not supported', position=token.position)
    cursor.expect("=")
    if name == "sortop":
        if _accept(cursor, "operator"):
            while cursor.advance().symbol not in (")", END):
                pass
            return name, None
    elif name in _FUNCTION_OPTIONS:
        function = parse_table(cursor)
        if cursor.symbol == "(":  # As in PostgreSQL, these types do not help to choose the function.
            _in_parentheses(cursor, _type)
        return name, function
    elif name in _TYPE_OPTIONS:
        return name, ast.TypeName(cursor.advance().value, (), 0) if cursor.symbol == STRING else _type(cursor)
    return name, "-" * cursor.accept("-") + cursor.advance().value


# --- triggers ---------------------------------------------------------------------------------------------------------


def _create_trigger(cursor: Cursor, kind: str, or_replace: bool) -> CreateTrigger:
    """`name timing event OR ... ON table [deferral] [REFERENCING ...] [FOR EACH ...] [WHEN (...)] EXECUTE ...`."""
    is_constraint = kind == "constraint"
    _phrase(cursor, "trigger" if is_constraint else "")
    fields: dict[str, Any] = {"name": cursor.name("a trigger name").value, "is_constraint": is_constraint}
    timing = _expect(cursor, *("after",) if is_constraint else ("before", "after", "instead"))
    fields["timing"] = "INSTEAD OF" if timing == "instead" and _expect(cursor, "of") else timing.upper()
    events: list[str] = []
    columns: tuple[ast.Identifier, ...] = ()
    while not events or cursor.accept("OR"):
        events.append(_expect(cursor, *map(str.lower, EVENTS)).upper())
        if events[-1] == "UPDATE" and _accept(cursor, "of"):
            columns = _listed(cursor, parse_column)
    if len(set(events)) < len(events):
        raise cursor.error(hint="An event can be named only once.")
    fields["events"] = tuple(event for event in EVENTS if event in events)
    cursor.expect("ON")
    table = parse_table(cursor)
    if is_constraint:
        _deferral(cursor, fields)
    elif _accept(cursor, "referencing"):
        while word := _accept(cursor, "old", "new"):
            cursor.expect("TABLE")
            cursor.accept("AS")
            fields[f"{word}_table"] = cursor.name("a table name").value
    fields["for_each_row"] = False
    if cursor.accept("FOR") or (is_constraint and cursor.expect("FOR")):
        _accept(cursor, "each")
        fields["for_each_row"] = _expect(cursor, *("row",) if is_constraint else ("row", "statement")) == "row"
    if cursor.accept("WHEN"):
        cursor.expect("(")
        with cursor.without_parameters():
            fields["condition"] = _expression_text(cursor)
        cursor.expect(")")
    cursor.expect("EXECUTE")
    _expect(cursor, "function", "procedure")
    function = parse_table(cursor)
    cursor.expect("(")
    has_more = cursor.accept(",")  # PostgreSQL allows a comma before the first argument.
    fields["arguments"] = _listed(cursor, _trigger_argument) if has_more or cursor.symbol != ")" else ()
    cursor.expect(")")
    return CreateTrigger(or_replace, table, function, columns, fields)


def _deferral(cursor: Cursor, fields: dict[str, Any]) -> None:
    """`[FROM table] [[NOT] DEFERRABLE] [INITIALLY {DEFERRED | IMMEDIATE}]`. FROM has no effect."""
    if cursor.accept("FROM"):
        parse_table(cursor)
    while word := _accept(cursor, "not", "deferrable", "initially"):
        if word == "initially":
            fields["deferred"] = _expect(cursor, "deferred", "immediate") == "deferred"
        else:
            _phrase(cursor, "deferrable" if word == "not" else "")
            fields["deferrable"] = word != "not"
    if fields.get("deferred") and not fields.setdefault("deferrable", True):
        raise SqlSyntaxError("constraint declared INITIALLY DEFERRED must be DEFERRABLE")


def _trigger_argument(cursor: Cursor) -> str:
    return (cursor.advance() if cursor.symbol in (STRING, INTEGER, DECIMAL) else cursor.word("an argument")).value


def _change_trigger(cursor: Cursor, word: str, if_exists: bool) -> ChangeTriggers | DropTrigger:
    """`name ON table`, and the rest of DROP, ALTER or COMMENT."""
    name = cursor.name("a trigger name").value
    cursor.expect("ON")
    table = parse_table(cursor)
    if word == "drop":
        parse_cascade(cursor)
        return DropTrigger(name, table, if_exists)
    if word == "comment":
        return ChangeTriggers("COMMENT", table, ((name, {"comment": _is(cursor)}),))
    _phrase(cursor, "rename to")
    return ChangeTriggers("ALTER TRIGGER", table, ((name, {"name": cursor.name("a trigger name").value}),))


def _enable_triggers(cursor: Cursor) -> ChangeTriggers:
    """`[IF EXISTS] table {DISABLE | ENABLE [ALWAYS | REPLICA]} TRIGGER {name | ALL | USER}, ...` after ALTER TABLE."""
    if_exists = cursor.accept_words("IF", "EXISTS")
    table = parse_relation(cursor)

    are_off: list[bool] = []

    def change(_: Cursor) -> tuple[str | None, dict[str, Any]]:
        is_on = _expect(cursor, "enable", "disable") == "enable"
        enabled = (_accept(cursor, "always", "replica")[:1].upper() or "O") if is_on else "D"
        _expect(cursor, "trigger")
        if cursor.symbol == "ALL":
            are_off.append(enabled == "D")
        return None if _accept(cursor, "all", "user") else cursor.name("a trigger name").value, {"enabled": enabled}

    return ChangeTriggers("ALTER TABLE", table, _listed(cursor, change), if_exists, are_off[-1] if are_off else None)
