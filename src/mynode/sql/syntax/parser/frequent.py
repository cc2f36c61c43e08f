"""Recognizes the small statements that applications send with a new name or value each time, without tokens.

    SAVEPOINT "s140_x7"        RELEASE SAVEPOINT sa_savepoint_3        SET LOCAL app.tenant = '42'

They cannot share a tree as queries do (`sql.syntax.similar`), and parsing takes several times longer than they run.
"""

from __future__ import annotations

import re
from collections.abc import Callable
from typing import Final

from mynode.base.sql_errors import SqlError
from mynode.sql.syntax import ast

_SAVEPOINT: Final = re.compile(
    r'(SAVEPOINT|RELEASE SAVEPOINT|ROLLBACK TO SAVEPOINT) (?:"([\w-]{1,63})"|(?=[a-z_]+\d)(\w{1,63}));?', re.I | re.A
)
"""A name with a digit is not a reserved word."""
_KINDS: Final[dict[str, type[ast.Savepoint | ast.Release | ast.RollbackTo]]] = {
    "sa": ast.Savepoint,
    "re": ast.Release,
    "ro": ast.RollbackTo,
}
_SET: Final = re.compile(r"(SET [\w. ]{1,140}?(?:= ?| TO ))'([^'\0]{1,4000})';?", re.I | re.A)


def parse_frequent(text: str, parse: Callable[[str], ast.Statement]) -> ast.Statement | None:
    """The tree of the text, if it is one of these statements. `parse` should remember its results."""
    if (found := _SAVEPOINT.fullmatch(text)) is not None:
        return _KINDS[text[:2].lower()](found[2] or found[3].lower(), 1)
    if (found := _SET.fullmatch(text)) is None:
        return None
    try:
        empty = parse(f"{found[1]}''")
    except SqlError:
        return None
    if not isinstance(empty, ast.SetVariable) or empty.values != ("",):
        return None
    return ast.SetVariable(empty.name, (found[2],), empty.local, empty.position)
