"""The clauses after a constraint, in any order: DEFERRABLE, INITIALLY, NOT VALID, NO INHERIT and ENFORCED."""

from __future__ import annotations

from collections.abc import Container
from typing import Final

from mynode.base.sql_errors import FeatureNotSupportedError, SqlSyntaxError
from mynode.sql.syntax import ast
from mynode.sql.syntax.parser.cursor import Cursor

_CLAUSES: Final = {
    "DEFERRABLE": ("deferrable", True),
    "NOT DEFERRABLE": ("deferrable", False),
    "INITIALLY DEFERRED": ("deferred", True),
    "INITIALLY IMMEDIATE": ("deferred", False),
    "ENFORCED": ("is_enforced", True),
    "NOT ENFORCED": ("is_enforced", False),
    "NO INHERIT": ("no_inherit", True),
    "NOT VALID": ("not_valid", True),
}
_ALWAYS_ALLOWED: Final = ("NOT DEFERRABLE", "INITIALLY IMMEDIATE")
OF_KEY: Final = ("deferrable", "deferred")
OF_CHECK: Final = ("is_enforced", "no_inherit", "not_valid")
OF_NOT_NULL: Final = ("no_inherit", "not_valid")
OF_FOREIGN_KEY: Final = (*OF_KEY, "is_enforced", "not_valid")


def parse_modes(cursor: Cursor, kind: str, allowed: Container[str], *, of_column: bool = False) -> ast.Modes:
    """The clauses that are written here.

    Args:
        kind: the constraint's keywords, for errors.
        allowed: the fields of `ast.Modes` that such a constraint has.
        of_column: the constraint is a part of a column's definition.
    """
    given: dict[str, bool] = {}
    start = cursor.token.position
    while (clause := _clause_at(cursor)) and not (of_column and clause == "NOT VALID"):
        (field, value), position = _CLAUSES[clause], cursor.token.position
        if field not in allowed and clause not in _ALWAYS_ALLOWED:
            if of_column:
                raise SqlSyntaxError(f"misplaced {clause} clause", position=position)
            raise FeatureNotSupportedError(f"{kind} constraints cannot be marked {clause}", position=position)
        if given.get(field, value) != value or (of_column and field in given):
            raise SqlSyntaxError("conflicting constraint properties", position=position)
        given[field] = value
        for _ in clause.split():
            cursor.advance()
    if cursor.symbol == "INITIALLY":
        cursor.advance()
        raise cursor.error("DEFERRED", "IMMEDIATE")
    if given.get("deferred") and not given.setdefault("deferrable", True):
        raise SqlSyntaxError("constraint declared INITIALLY DEFERRED must be DEFERRABLE", position=start)
    return ast.Modes(**given)


def _clause_at(cursor: Cursor) -> str | None:
    first = cursor.token.text.upper()
    return next((each for each in (first, f"{first} {cursor.following.text.upper()}") if each in _CLAUSES), None)
