"""DO, and CREATE and ALTER of functions, procedures, aggregates and triggers."""

from __future__ import annotations

from dataclasses import replace
from itertools import takewhile
from typing import Any, Final

from mynode.base.pausing import with_pauses
from mynode.base.sql_errors import (
    FeatureNotSupportedError,
    InvalidFunctionDefinitionError,
    InvalidParameterValueError,
    SqlSyntaxError,
)
from mynode.sql.syntax import ast
from mynode.sql.syntax.parser.cursor import Cursor
from mynode.sql.syntax.parser.names import (
    parse_column,
    parse_enclosed,
    parse_separated,
    parse_table,
)
from mynode.sql.syntax.parser.settings import parse_defaults
from mynode.sql.syntax.parser.signatures import (
    parse_expression_text,
    parse_routine_name,
    parse_signature,
    parse_written_type,
)
from mynode.sql.syntax.tokens import DECIMAL, END, INTEGER, STRING

EVENTS: Final = ("INSERT", "DELETE", "UPDATE", "TRUNCATE")


def _phrase(cursor: Cursor, phrase: str) -> None:
    for word in phrase.split():
        cursor.expect_word(word.upper())


# --- routines ---------------------------------------------------------------------------------------------------------


def parse_do(cursor: Cursor) -> ast.Do:
    """`DO [LANGUAGE name] 'body' [LANGUAGE name]`, or `DO FOR OWNER OF table 'statement'`."""
    cursor.advance()
    if cursor.symbol == "FOR":
        _phrase(cursor, "for owner of")
        table = parse_table(cursor)
        return ast.Do("sql", cursor.expect(STRING).value, table)
    language = _language(cursor) if cursor.accept_word("LANGUAGE") else None
    body = cursor.expect(STRING).value
    if language is None and cursor.accept_word("LANGUAGE"):
        language = _language(cursor)
    return ast.Do(language or "plpgsql", body)


def _language(cursor: Cursor) -> str:
    return (cursor.advance() if cursor.symbol == STRING else cursor.word("a language")).value.lower()


def parse_create_routine(cursor: Cursor, kind: ast.ObjectKind, *, or_replace: bool) -> ast.CreateRoutine:
    """`name (parameters) [RETURNS {[SETOF] type | TABLE (column type, ...)}] options`."""
    signature = parse_signature(cursor, kind)
    if signature.parameters is None:
        raise cursor.error("(")
    result, returns_set = None, False
    if kind == "function" and cursor.following.symbol != "NULL" and cursor.accept_word("RETURNS"):
        if cursor.accept("TABLE"):
            if any(parameter.mode in "ob" for parameter in signature.parameters):
                raise SqlSyntaxError("OUT and INOUT arguments aren't allowed in TABLE functions")
            columns = parse_enclosed(
                cursor, lambda _: ast.WrittenParameter(cursor.word("a name").value, parse_written_type(cursor), "t")
            )
            signature, returns_set = replace(signature, parameters=signature.parameters + columns), True
        else:
            returns_set, result = cursor.accept("SETOF"), parse_written_type(cursor)
    options = _options(cursor, is_new=True)
    body = _standard_body(cursor)
    if body is not None:
        if "body" in options.fields or options.fields.setdefault("language", "sql") != "sql":
            raise InvalidFunctionDefinitionError("an inline body needs LANGUAGE SQL, and excludes AS")
        options.fields["body"] = ""
    return ast.CreateRoutine(
        f"CREATE {kind.upper()}", or_replace, signature, result, returns_set, options, standard_body=body
    )


def _standard_body(cursor: Cursor) -> ast.BodyPart | tuple[ast.BodyPart, ...] | None:
    """`RETURN expression` or `BEGIN ATOMIC statement; ... END`."""
    if cursor.accept_word("RETURN"):
        return ast.BodyPart(parse_expression_text(cursor), is_returned=True)
    if not cursor.accept("BEGIN"):
        return None
    cursor.expect_word("ATOMIC")
    statements: list[ast.BodyPart] = []
    while not cursor.accept("END"):
        if cursor.accept_word("RETURN"):
            statements.append(ast.BodyPart(parse_expression_text(cursor), is_returned=True))
        elif cursor.symbol != ";":
            start = cursor.token.position
            while cursor.symbol not in (";", END):
                cursor.advance()
            statements.append(ast.BodyPart(cursor.text_since(start)))
        cursor.expect(";")
    return tuple(statements)


def _options(cursor: Cursor, *, is_new: bool) -> ast.RoutineOptions:
    options = ast.RoutineOptions({}, [])
    while True:
        position = cursor.token.position
        if cursor.symbol in ("SET", "RESET"):
            options.settings.append(parse_defaults(cursor, "", None, None, position))
            continue
        option = _option(cursor, is_new=is_new)
        if option is None:
            return options
        if option[0] in options.fields:
            raise SqlSyntaxError("conflicting or redundant options", position=position)
        options.fields[option[0]] = option[1]


def _option(cursor: Cursor, *, is_new: bool) -> tuple[str, Any] | None:
    """One clause: the name of a field, and its value."""
    if is_new and cursor.accept("AS"):
        body = cursor.expect(STRING).value
        if cursor.accept(","):  # the name of a function in a library; its language is refused later
            cursor.expect(STRING)
        return "body", body
    if is_new and cursor.accept_word("LANGUAGE"):
        return "language", _language(cursor)
    if word := cursor.accept_word("IMMUTABLE", "STABLE", "VOLATILE"):
        return "volatility", word[0].lower()
    if word := cursor.accept_word("STRICT", "CALLED", "RETURNS"):
        _phrase(cursor, {"STRICT": "", "CALLED": "on null input", "RETURNS": "null on null input"}[word])
        return "is_strict", word != "CALLED"
    if word := cursor.accept_word("EXTERNAL", "SECURITY"):
        _phrase(cursor, "security" if word == "EXTERNAL" else "")
        return "is_definer", cursor.expect_word("DEFINER", "INVOKER") == "DEFINER"
    if word := cursor.accept_word("NOT", "LEAKPROOF"):
        _phrase(cursor, "leakproof" if word == "NOT" else "")
        return "is_leakproof", word != "NOT"
    if cursor.accept_word("PARALLEL"):
        return "parallel", cursor.expect_word("SAFE", "RESTRICTED", "UNSAFE")[0].lower()
    if word := cursor.accept_word("COST", "ROWS"):
        number = float((cursor.advance() if cursor.symbol == DECIMAL else cursor.expect(INTEGER)).value)
        if not 0 < number < float("inf"):
            raise InvalidParameterValueError(f"{word} must be positive")
        return word.lower(), number
    if cursor.token.value in ("window", "support", "transform"):
        raise FeatureNotSupportedError(
            f"{cursor.token.value.upper()} is not supported for routines", position=cursor.token.position
        )
    return None


def parse_alter_routine(cursor: Cursor, name: ast.ObjectName) -> ast.AlterRoutine:
    """`options [RESTRICT]` after ALTER and the routine."""
    options = _options(cursor, is_new=False)
    if not (options.fields or options.settings):
        raise cursor.error()
    cursor.accept("RESTRICT")
    return ast.AlterRoutine(f"ALTER {name.kind.upper()}", name, options)


# --- aggregates -------------------------------------------------------------------------------------------------------

_TYPE_OPTIONS: Final = ("stype", "basetype", "mstype")
_FUNCTION_OPTIONS: Final = ("sfunc", "finalfunc", "combinefunc", "msfunc", "minvfunc", "mfinalfunc")
_OTHER_OPTIONS: Final = ("initcond", "minitcond", "parallel", "sspace", "msspace", "finalfunc_modify")


def parse_create_aggregate(cursor: Cursor, *, or_replace: bool) -> ast.CreateRoutine:
    """`name (parameters) (option = value, ...)`. In the old form, the option BASETYPE replaces the parameters.

    The options for parallel aggregation only make PostgreSQL faster, and are ignored.
    """
    head = [token.symbol for token in with_pauses(takewhile(lambda token: token.symbol != ")", cursor.ahead()))]
    if "ORDER" in head:
        raise cursor.unsupported("user-defined ordered-set aggregates are")
    kind, is_old = ast.ObjectKind.AGGREGATE, "(" in head and head[head.index("(") + 2 :][:1] == ["="]
    signature = ast.ObjectName(kind, parse_routine_name(cursor)) if is_old else parse_signature(cursor, kind)
    given = dict(parse_enclosed(cursor, _aggregate_option))
    for needed in ("stype", "sfunc", *(("basetype",) if signature.parameters is None else ())):
        if needed not in given:
            raise InvalidFunctionDefinitionError(f"aggregate {needed} must be specified")
    if signature.parameters is None:
        base = given["basetype"]
        is_any = isinstance(base, ast.TypeName) and base.name.lower() == "any"
        signature = replace(signature, parameters=() if is_any else (ast.WrittenParameter("", base, "i"),))
    if given.setdefault("parallel", "unsafe").lower() not in ("safe", "restricted", "unsafe"):
        raise SqlSyntaxError('parameter "parallel" must be SAFE, RESTRICTED, or UNSAFE')
    fields = {"language": "internal", "body": "aggregate_dummy", "volatility": "i"}
    options = ast.RoutineOptions(fields | {"parallel": given["parallel"][0].lower()}, [])
    parts = _aggregate_mode(given, "", _moving_mode(given))
    return ast.CreateRoutine("CREATE AGGREGATE", or_replace, signature, None, False, options, parts)


def _aggregate_mode(
    given: dict[str, Any], prefix: str, moving: ast.AggregateOptions | None = None
) -> ast.AggregateOptions:
    own = {name.removeprefix(prefix): value for name, value in given.items() if name.startswith(prefix)}
    extra = own.get("finalfunc_extra", False)
    return ast.AggregateOptions(
        own["sfunc"], own["stype"], own.get("initcond"), own.get("finalfunc"), extra, own.get("invfunc"), moving
    )


def _moving_mode(given: dict[str, Any]) -> ast.AggregateOptions | None:
    if "mstype" not in given:
        for name in sorted(given.keys() & {"msfunc", "minvfunc", "mfinalfunc", "minitcond"}):
            raise InvalidFunctionDefinitionError(f"aggregate {name} must not be specified without mstype")
        return None
    for name in sorted({"msfunc", "minvfunc"} - given.keys()):
        raise InvalidFunctionDefinitionError(f"aggregate {name} must be specified when mstype is specified")
    return _aggregate_mode(given, "m")


def _aggregate_option(cursor: Cursor) -> tuple[str, Any]:
    token = cursor.word("an option")
    name = token.value.removesuffix("1")  # sfunc1, stype1 and initcond1 are old spellings
    if name in ("finalfunc_extra", "mfinalfunc_extra"):
        return name, not cursor.accept("=") or cursor.expect_word("TRUE", "FALSE") == "TRUE"
    if name not in (*_TYPE_OPTIONS, *_FUNCTION_OPTIONS, *_OTHER_OPTIONS, "mfinalfunc_modify", "sortop"):
        raise FeatureNotSupportedError(f'aggregate attribute "{name}" is not supported', position=token.position)
    cursor.expect("=")
    if name == "sortop":
        if cursor.accept_word("OPERATOR"):
            while cursor.advance().symbol not in (")", END):
                pass
            return name, None
    elif name in _FUNCTION_OPTIONS:
        function = parse_table(cursor)
        if cursor.symbol == "(":  # As in PostgreSQL, these types do not help to choose the function.
            parse_enclosed(cursor, parse_written_type)
        return name, function
    elif name in _TYPE_OPTIONS:
        return name, ast.TypeName(cursor.advance().value, (), 0) if cursor.symbol == STRING else parse_written_type(
            cursor
        )
    return name, "-" * cursor.accept("-") + cursor.advance().value


# --- triggers ---------------------------------------------------------------------------------------------------------


def parse_create_trigger(cursor: Cursor, *, is_constraint: bool, or_replace: bool) -> ast.CreateTrigger:
    """`name timing event OR ... ON table [deferral] [REFERENCING ...] [FOR EACH ...] [WHEN (...)] EXECUTE ...`."""
    fields: dict[str, Any] = {"name": cursor.name("a trigger name").value, "is_constraint": is_constraint}
    timing = cursor.expect_word(*("AFTER",) if is_constraint else ("BEFORE", "AFTER", "INSTEAD"))
    fields["timing"] = "INSTEAD OF" if timing == "INSTEAD" and cursor.expect_word("OF") else timing
    events: list[str] = []
    columns: tuple[ast.Identifier, ...] = ()
    while not events or cursor.accept("OR"):
        events.append(cursor.expect_word(*EVENTS))
        if events[-1] == "UPDATE" and cursor.accept_word("OF"):
            columns = parse_separated(cursor, parse_column)
    if len(set(events)) < len(events):
        raise cursor.error(hint="An event can be named only once.")
    fields["events"] = tuple(event for event in EVENTS if event in events)
    cursor.expect("ON")
    table = parse_table(cursor)
    if is_constraint:
        _deferral(cursor, fields)
    elif cursor.accept_word("REFERENCING"):
        while word := cursor.accept_word("OLD", "NEW"):
            cursor.expect("TABLE")
            cursor.accept("AS")
            fields[f"{word.lower()}_table"] = cursor.name("a table name").value
    fields["for_each_row"] = False
    if cursor.accept("FOR") or (is_constraint and cursor.expect("FOR")):
        cursor.accept_word("EACH")
        fields["for_each_row"] = cursor.expect_word(*("ROW",) if is_constraint else ("ROW", "STATEMENT")) == "ROW"
    if cursor.accept("WHEN"):
        cursor.expect("(")
        with cursor.without_parameters():
            fields["condition"] = parse_expression_text(cursor)
        cursor.expect(")")
    cursor.expect("EXECUTE")
    cursor.expect_word("FUNCTION", "PROCEDURE")
    function = parse_table(cursor)
    cursor.expect("(")
    has_more = cursor.accept(",")  # PostgreSQL allows a comma before the first argument.
    fields["arguments"] = parse_separated(cursor, _trigger_argument) if has_more or cursor.symbol != ")" else ()
    cursor.expect(")")
    return ast.CreateTrigger("CREATE TRIGGER", or_replace, table, function, columns, fields)


def _deferral(cursor: Cursor, fields: dict[str, Any]) -> None:
    """`[FROM table] [[NOT] DEFERRABLE] [INITIALLY {DEFERRED | IMMEDIATE}]`. FROM has no effect."""
    if cursor.accept("FROM"):
        parse_table(cursor)
    while word := cursor.accept_word("NOT", "DEFERRABLE", "INITIALLY"):
        if word == "INITIALLY":
            fields["deferred"] = cursor.expect_word("DEFERRED", "IMMEDIATE") == "DEFERRED"
        else:
            _phrase(cursor, "deferrable" if word == "NOT" else "")
            fields["deferrable"] = word != "NOT"
    if fields.get("deferred") and not fields.setdefault("deferrable", True):
        raise SqlSyntaxError("constraint declared INITIALLY DEFERRED must be DEFERRABLE")


def _trigger_argument(cursor: Cursor) -> str:
    return (cursor.advance() if cursor.symbol in (STRING, INTEGER, DECIMAL) else cursor.word("an argument")).value


def parse_enable_triggers(cursor: Cursor, table: ast.TableName, *, if_exists: bool) -> ast.EnableTriggers:
    """`{DISABLE | ENABLE [ALWAYS | REPLICA]} TRIGGER {name | ALL | USER}, ...` after ALTER TABLE and the table."""
    are_off: list[bool] = []

    def change(_: Cursor) -> tuple[str | None, str]:
        is_on = cursor.expect_word("ENABLE", "DISABLE") == "ENABLE"
        enabled = (cursor.accept_word("ALWAYS", "REPLICA")[:1] or "O") if is_on else "D"
        cursor.expect_word("TRIGGER")
        if cursor.symbol == "ALL":
            are_off.append(enabled == "D")
        return None if cursor.accept_word("ALL", "USER") else cursor.name("a trigger name").value, enabled

    changes = parse_separated(cursor, change)
    return ast.EnableTriggers("ALTER TABLE", table, changes, if_exists, are_off[-1] if are_off else None)
