"""Hints for SQL written for MySQL, SQLite, SQL Server or Oracle: what to write instead.

For example:

    SELECT ifnull(name, '-') FROM t         Use coalesce(value, ...).
    CREATE TABLE t (a TINYINT)              Use INTEGER.
    SELECT a FROM t LIMIT 3 WHERE a > 1     Write a single WHERE, before GROUP BY, HAVING, ORDER BY and LIMIT. ...
"""

from __future__ import annotations

from collections.abc import Collection
from typing import Final

_FUNCTIONS: Final = {
    "charindex": "strpos(text, part)",
    "curdate": "current_date",
    "curtime": "now()",
    "date_format": "to_char(time, template)",
    "date_sub": "date - days",
    "dateadd": "date + days",
    "datediff": "date - date, which is a number of days",
    "datetime": "now(), or a cast to TIMESTAMP",
    "day": "extract(day FROM time)",
    "getdate": "now()",
    "group_concat": "string_agg(text, separator)",
    "hex": "encode(bytes, 'hex') or to_hex(number)",
    "if": "CASE WHEN condition THEN value ELSE value END",
    "ifnull": "coalesce(value, ...)",
    "iif": "CASE WHEN condition THEN value ELSE value END",
    "instr": "strpos(text, part)",
    "isnull": "coalesce(value, ...), or the test IS NULL",
    "julianday": "date - date, which is a number of days",
    "last_insert_id": "INSERT ... RETURNING",
    "last_insert_rowid": "INSERT ... RETURNING",
    "lcase": "lower(text)",
    "len": "length(text)",
    "listagg": "string_agg(text, separator)",
    "locate": "strpos(text, part)",
    "mid": "substr(text, from, count)",
    "month": "extract(month FROM time)",
    "newid": "gen_random_uuid()",
    "nvl": "coalesce(value, ...)",
    "printf": "format(template, value, ...)",
    "rand": "random()",
    "str_to_date": "to_date(text, template)",
    "strftime": "to_char(time, template)",
    "sysdate": "now()",
    "total": "sum(value)",
    "typeof": "pg_typeof(value)",
    "ucase": "upper(text)",
    "unix_timestamp": "extract(epoch FROM time)",
    "uuid": "gen_random_uuid()",
    "uuid_generate_v4": "gen_random_uuid()",
    "year": "extract(year FROM time)",
}

_TYPES: Final = {
    **dict.fromkeys(("tinyint", "mediumint", "int1", "int3", "year"), "INTEGER"),
    **dict.fromkeys(("blob", "binary", "varbinary", "longblob", "mediumblob", "tinyblob", "raw", "bytes"), "BYTEA"),
    **dict.fromkeys(("clob", "longtext", "mediumtext", "tinytext", "nvarchar", "nchar", "varchar2", "citext"), "TEXT"),
    **dict.fromkeys(("datetime", "datetime2", "smalldatetime", "datetimeoffset"), "TIMESTAMP"),
    **dict.fromkeys(("number", "money", "smallmoney", "fixed"), "NUMERIC"),
    **dict.fromkeys(("json", "jsonb", "xml"), "TEXT"),
    **dict.fromkeys(("enum", "set"), "TEXT, with CHECK (column IN ('a', 'b'))"),
    **dict.fromkeys(("uniqueidentifier", "guid"), "UUID"),
    "logical": "BOOLEAN",
    **dict.fromkeys(("autoincrement", "auto_increment", "identity"), "SERIAL"),
}

_WORDS: Final = {
    **dict.fromkeys(
        ("AUTO_INCREMENT", "AUTOINCREMENT", "IDENTITY"),
        "Use SERIAL or GENERATED ALWAYS AS IDENTITY.",
    ),
    "UNSIGNED": "All integers are signed. Use CHECK (column >= 0) to reject negative values.",
    "ZEROFILL": "Columns have no display format.",
    "ENGINE": "Tables have no options.",
    "CHARSET": "All text is Unicode.",
    "DUPLICATE": "Use ON CONFLICT (column) DO UPDATE SET column = excluded.column.",
    "MODIFY": "Use ALTER COLUMN.",
    "CHANGE": "Use RENAME COLUMN or ALTER COLUMN.",
    **dict.fromkeys(("DESCRIBE", "DESC"), "Use SHOW COLUMNS FROM table."),
    "USE": "Use SET database = name.",
    "PRAGMA": "Use SHOW COLUMNS FROM table, or query information_schema. SHOW ALL lists the settings.",
    "REPLACE": "Use INSERT ... ON CONFLICT (column) DO UPDATE SET column = excluded.column.",
    "[": 'Write names as "name".',
    "MINUS": "Use EXCEPT.",
    **dict.fromkeys(("REGEXP", "RLIKE"), "Use ~ for regular expressions, or ~* to ignore case."),
    "GLOB": "Use LIKE, whose wildcards are % and _.",
}
"""Hints by the word or symbol at the error position. Quoted names do not count."""

_WORDS_AFTER: Final = {
    ("INSERT", "OR"): "Use INSERT INTO ... ON CONFLICT DO NOTHING, or DO UPDATE.",
    ("INSERT", "IGNORE"): "Use INSERT INTO ... ON CONFLICT DO NOTHING.",
    ("EXPLAIN", "QUERY"): "Use EXPLAIN statement.",
    ("INDEX", "("): "Use a separate CREATE INDEX statement.",
    ("KEY", "("): "Use a separate CREATE INDEX statement.",
    ("=", "="): 'Use "=" instead of "==".',
    ("&", "&"): "Use AND.",
}

_CLAUSES: Final = {
    "WHERE": "Write a single WHERE, before GROUP BY, HAVING, ORDER BY and LIMIT. Combine conditions with AND.",
    "FROM": "FROM comes after the select list, before WHERE.",
    "JOIN": "Joins come before WHERE.",
    "GROUP": "GROUP BY comes before HAVING, ORDER BY and LIMIT.",
    "HAVING": "HAVING comes before ORDER BY and LIMIT.",
    "ORDER": "ORDER BY comes before LIMIT and OFFSET.",
}
"""Hints for a clause that comes too late in the statement, by its first word."""

_AFTER_A_COMMA: Final = frozenset(("an expression", "a column name", "a table name"))


def hint_for_function(name: str) -> str | None:
    """A hint that names MyNode's equivalent function. `name` is in lower case."""
    same = _FUNCTIONS.get(name)
    return same and f"Use {same}."


def hint_for_type(name: str) -> str | None:
    """A hint that names MyNode's equivalent type. `name` is in lower case."""
    same = _TYPES.get(name)
    return same and f"Use {same}."


def hint_for_syntax(previous: str, current: str, following: str, expected: Collection[str]) -> str | None:
    """A hint on what to write instead of the token at a syntax error.

    Args:
        previous: the symbol or word before it. Words are in upper case. Quoted names and strings are empty texts.
        current: the symbol or word at the error.
        following: the next one.
        expected: what the parser would accept instead of `current`.
    """
    if current == "SET" and "VALUES" in expected:
        return "Use INSERT INTO table (column, ...) VALUES (value, ...)."
    if (current, following) == ("NOT", "NULL"):
        return "Use IS NOT NULL."
    if current == "%" and following in ("S", "(") and "an expression" in expected:
        return "Write parameters as ? or $1."
    if previous == "TOP" and current.isdigit():
        return "Use LIMIT count at the end."
    if previous == "," and not _AFTER_A_COMMA.isdisjoint(expected) and (current == ")" or current in _CLAUSES):
        return f"Remove the comma before {current}."
    if "end of statement" in expected and current in _CLAUSES and (current == "WHERE" or "OFFSET" in expected):
        return _CLAUSES[current]
    return _WORDS_AFTER.get((previous, current)) or _WORDS.get(current)
