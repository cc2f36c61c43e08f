"""The keywords, and where each of them can still be a name.

The classes are PostgreSQL's (appendix C of its manual). All words that PostgreSQL reserves are reserved here, even
those without a use yet, so that later features break no schema. The only exception is `user`, which is an ordinary
name. Words that are not listed here, such as `type` or `count`, are ordinary names.
"""

from __future__ import annotations

from typing import Final


def words(text: str) -> frozenset[str]:
    """The words of a text."""
    return frozenset(text.split())


RESERVED: Final = words(
    """
    ALL ANALYSE ANALYZE AND ANY ARRAY AS ASC ASYMMETRIC BOTH CASE CAST CHECK COLLATE COLUMN CONSTRAINT CREATE
    CURRENT_CATALOG CURRENT_DATE CURRENT_ROLE CURRENT_TIME CURRENT_TIMESTAMP CURRENT_USER DEFAULT DEFERRABLE DESC
    DISTINCT DO ELSE END EXCEPT FALSE FETCH FOR FOREIGN FROM GRANT GROUP HAVING IN INITIALLY INTERSECT INTO LATERAL
    LEADING LIMIT LOCALTIME LOCALTIMESTAMP NOT NULL OFFSET ON ONLY OR ORDER PLACING PRIMARY REFERENCES RETURNING
    SELECT SESSION_USER SOME SYMMETRIC TABLE THEN TO TRAILING TRUE UNION UNIQUE USING VARIADIC WHEN
    WHERE WINDOW WITH
    """
)
"""Never a name, except in double quotes or after AS in a select list."""

FUNCTION_ONLY: Final = words(
    """
    AUTHORIZATION BINARY COLLATION CONCURRENTLY CROSS CURRENT_SCHEMA FREEZE FULL ILIKE INNER IS ISNULL JOIN LEFT LIKE
    NATURAL NOTNULL OUTER OVERLAPS RIGHT SIMILAR TABLESAMPLE VERBOSE
    """
)
"""Can name a function or a type, as in `left('abc', 1)`, but not a table, a column or an alias of a table."""

COLUMN_ONLY: Final = words("BETWEEN EXISTS INTERVAL PRECISION ROW SETOF VALUES")
"""Can name a table or a column, but not a function."""

UNRESERVED: Final = words(
    """
    ABORT ACTION ADD ALTER ALWAYS AT BEGIN BY CASCADE COMMIT COMMITTED CONFLICT CONTINUE DEALLOCATE DELETE DROP
    ESCAPE EXECUTE EXPLAIN FILTER FIRST GENERATED IDENTITY IF INDEX INSERT ISOLATION KEY LAST LEVEL LOCAL MATCH
    MATERIALIZED NEXT NO NOTHING NULLS OPERATOR OVER OVERRIDING PREPARE READ RECURSIVE RELEASE RENAME
    REPEATABLE REPLACE RESET RESTART RESTRICT ROLLBACK ROWS SAVEPOINT SERIALIZABLE SESSION SET SHOW START TEMP
    TEMPORARY TIME TRANSACTION TRUNCATE UNCOMMITTED UNKNOWN UNLOGGED UPDATE VARYING VIEW WITHOUT WORK WRITE ZONE
    """
)
"""Can name anything. They are keywords only where the grammar does not allow a name."""

JSON_CONSTRUCTS: Final = words(
    """
    JSON JSON_ARRAY JSON_ARRAYAGG JSON_EXISTS JSON_OBJECT JSON_OBJECTAGG JSON_QUERY JSON_SCALAR JSON_SERIALIZE
    JSON_TABLE JSON_VALUE
    """
)
"""Ordinary names, but a function of such a name needs quotes or its schema."""

TABLE_OR_COLUMN_NAMES: Final = UNRESERVED | COLUMN_ONLY
"""The keywords that can name a table or column: ColId in PostgreSQL's grammar."""

BARE_ALIASES: Final = (UNRESERVED | COLUMN_ONLY | FUNCTION_ONLY) - {"FILTER", "ISNULL", "NOTNULL", "OVER", "OVERLAPS"}
"""The keywords that can name a column of the result without AS."""

_WORDS: Final = RESERVED | FUNCTION_ONLY | COLUMN_ONLY | UNRESERVED

SYMBOLS: Final[dict[str, str]] = {word.lower(): word for word in _WORDS}
"""The symbol of each keyword, by the word in lower case. The symbol is the word in upper case."""

KEYWORDS: Final[tuple[str, ...]] = tuple(
    sorted(
        words(
            """
        ADD ALL ALTER AND AS ASC BEGIN BETWEEN BOOLEAN BY CASCADE CASE CAST CHECK COALESCE COLUMN
        COMMIT CONFLICT CONSTRAINT CREATE CROSS DATE DEALLOCATE DEFAULT DELETE DESC DISTINCT DO DROP ELSE END
        ESCAPE EXCEPT EXECUTE EXISTS EXPLAIN FALSE FETCH FILTER FIRST FLOAT FOREIGN FROM FULL GREATEST GROUP
        HAVING IF ILIKE IN INDEX INNER INSERT INTEGER INTERSECT INTO IS JOIN KEY LAST LEAST LEFT LIKE LIMIT
        NATURAL NOT NOTHING NULL NULLIF NULLS NUMERIC OFFSET ON ONLY OR ORDER OUTER OVER PREPARE PRIMARY READ
        REFERENCES RELEASE RENAME RESET RETURNING RIGHT ROLLBACK SAVEPOINT SELECT SET SHOW SYMMETRIC TABLE
        TEXT THEN TIMESTAMP TO TRANSACTION TRUE TRUNCATE UNION UNIQUE UNKNOWN UPDATE USING VALUES VIEW
        WHEN WHERE WINDOW WITH
            """
        )
    )
)
"""The keywords of supported statements, in upper case, for completion in a shell."""


def quoted(name: str) -> str:
    """The name as SQL: in double quotes, if it needs them here or in PostgreSQL."""
    is_plain = name.isascii() and name.isidentifier() and name == name.lower()
    if is_plain and name.upper() not in RESERVED and name.upper() not in FUNCTION_ONLY and name != "user":
        return name
    return always_quoted(name)


def always_quoted(name: str) -> str:
    """The name in double quotes."""
    return '"' + name.replace('"', '""') + '"'


def string_literal(text: str) -> str:
    """The text in single quotes."""
    return "'" + text.replace("'", "''") + "'"
