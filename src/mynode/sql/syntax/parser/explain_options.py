"""The options of EXPLAIN."""

from __future__ import annotations

from dataclasses import replace
from typing import Final

from mynode.base.sql_errors import InvalidParameterValueError, SqlSyntaxError
from mynode.sql.syntax import ast
from mynode.sql.syntax.parser.cursor import Cursor

_WITHOUT_EFFECT: Final = frozenset({"settings", "buffers", "wal", "memory", "generic_plan"})
"""These options have no effect here."""
_NEEDS_ANALYZE: Final = ("wal", "timing", "trace", "serialize")
_ON: Final = frozenset({"true", "on", "1"})
_OFF: Final = frozenset({"false", "off", "0"})


def parse_explain_options(cursor: Cursor) -> ast.ExplainOptions:
    """`[ANALYZE] [VERBOSE]`, or `(option [TRUE | FALSE | ON | OFF | 1 | 0], ...)`. If repeated, the last one wins."""
    if not cursor.accept("("):
        analyze = cursor.symbol == "ANALYSE" or cursor.accept("ANALYZE")
        if cursor.symbol == "ANALYSE":
            cursor.advance()
        return ast.ExplainOptions(analyze, verbose=cursor.accept("VERBOSE"))
    options, given = ast.ExplainOptions(), dict[str, bool]()
    start = cursor.token.position
    while True:
        option = cursor.advance()
        match option.value:
            case "format":
                options = replace(options, format=_parse_format(cursor))
            case "analyze" | "analyse":
                options = replace(options, analyze=_parse_switch(cursor))
            case "trace":
                given["trace"] = _parse_switch(cursor)
                options = replace(options, trace=given["trace"])
            case "timing":
                given["timing"] = _parse_switch(cursor)
                options = replace(options, without_timing=not given["timing"])
            case "verbose":
                options = replace(options, verbose=_parse_switch(cursor))
            case "costs":
                options = replace(options, without_costs=not _parse_switch(cursor))
            case "summary":
                options = replace(options, without_summary=not _parse_switch(cursor))
            case "serialize":
                word = cursor.advance().value if cursor.token.value in ("none", "text", "binary") else None
                given["serialize"] = _parse_switch(cursor) if word is None else word != "none"
            case name if name in _WITHOUT_EFFECT:
                given[name] = _parse_switch(cursor)
            case name:
                raise SqlSyntaxError(f'unrecognized EXPLAIN option "{name}"', position=option.position)
        if not cursor.accept(","):
            break
    cursor.expect(")")
    if given.get("generic_plan"):
        if options.analyze:
            raise InvalidParameterValueError("EXPLAIN options ANALYZE and GENERIC_PLAN cannot be used together")
        raise cursor.unsupported("GENERIC_PLAN is", "Use PREPARE, and EXPLAIN EXECUTE with values.")
    for name in _NEEDS_ANALYZE:
        if given.get(name) and not options.analyze:
            raise InvalidParameterValueError(f"EXPLAIN option {name.upper()} requires ANALYZE", position=start)
    return options


def _parse_switch(cursor: Cursor) -> bool:
    """`[TRUE | FALSE | ON | OFF | 1 | 0]`. Returns whether the option is on."""
    value = cursor.token.value
    if value in _OFF | _ON:
        cursor.advance()
    return value not in _OFF


def _parse_format(cursor: Cursor) -> ast.ExplainFormat | None:
    """`TEXT | JSON | XML | YAML`. None means TEXT."""
    token = cursor.advance()
    try:
        return None if token.value.lower() == "text" else ast.ExplainFormat(token.value.upper())
    except ValueError:
        raise InvalidParameterValueError(
            f'unrecognized value for EXPLAIN option "format": "{token.value}"', position=token.position
        ) from None
