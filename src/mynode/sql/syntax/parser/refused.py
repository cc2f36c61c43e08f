"""Statements that PostgreSQL has and this database does not, and what to use instead.

docs/differences.md has the same table.
"""

from __future__ import annotations

from typing import Final

from mynode.sql.syntax.parser.cursor import Cursor
from mynode.sql.syntax.tokens import tokenize

REFUSED: Final = {
    "CREATE EVENT": ("event triggers are", "Run the statements in your migrations."),
    "CREATE RULE": ("rules are", "Use a view for queries, and change its underlying tables."),
    "CREATE FOREIGN": ("foreign tables are", "Copy the data with COPY."),
    "CREATE TABLESPACE": ("tablespaces are", "Each node keeps all its data in one directory."),
    "INHERITS": (
        "table inheritance is",
        "Use PARTITION BY, or give each table all its columns.",
    ),
    "CHECKPOINT": ("CHECKPOINT is", "Nodes write checkpoints automatically."),
    "CLUSTER": ("CLUSTER is", "Rows are always stored in the order of the primary key."),
    "IMPORT": ("IMPORT is", "Copy the data with COPY."),
    "LOAD": ("LOAD is", None),
    "SECURITY": ("SECURITY is", None),
}
"""For each statement: the missing feature (ending in "is" or "are"), and an alternative if there is one.

After CREATE, ALTER and DROP, the second word counts, and CREATE stands for all three.
"""


_OF_ROUTINES: Final = frozenset(
    (
        "DO",
        *(f"CREATE {word}" for word in ("FUNCTION", "PROCEDURE", "AGGREGATE", "ROUTINE", "TRIGGER", "CONSTRAINT")),
        "CREATE OPERATOR",
        "CREATE CAST",
    )
)


class AboutRoutines(Exception):
    """Ends the parsing of a statement that has turned out to be an `ast.RoutineStatement`."""


class AboutExtensions(Exception):
    """The same for an `ast.ExtensionStatement`."""


class AboutMaterialized(Exception):
    """The same for an `ast.MaterializedStatement`."""


class AboutPolicies(Exception):
    """The same for an `ast.PolicyStatement`."""


class WithoutEffect(Exception):
    """Ends the parsing of a statement that has nothing to do here. Its argument is the command tag."""


def refuse(cursor: Cursor, before: str = "") -> None:
    """Raise `FeatureNotSupportedError` if the words in `before` and the current word begin a refused statement.

    Raises `AboutRoutines` or the like if they begin a statement that another package parses.
    """
    words = f"{before} {cursor.token.value.upper()}".lstrip()
    if words in _OF_ROUTINES:
        raise AboutRoutines
    if words in ("CREATE EXTENSION", "CREATE COLLATION", "CREATE TEXT"):
        raise AboutExtensions
    if words in ("CREATE MATERIALIZED", "REFRESH"):
        raise AboutMaterialized
    if words == "CREATE POLICY":
        raise AboutPolicies
    if words == "CREATE STATISTICS":  # They would only tune PostgreSQL's planner.
        raise WithoutEffect(f"{next(tokenize(cursor.text)).value.upper()} STATISTICS")
    what, instead = REFUSED.get(words, (None, None))
    if what is not None:
        raise cursor.unsupported(what, instead)
