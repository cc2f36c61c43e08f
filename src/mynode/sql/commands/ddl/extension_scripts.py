"""Creates and drops the members of an extension that has a script; see `catalog.extension_members`."""

from __future__ import annotations

from collections import deque
from collections.abc import Iterable
from importlib.resources import files

from mynode.base.own_settings import OWN_PATH
from mynode.base.sql_errors import FeatureNotSupportedError, InsufficientPrivilegeError, SqlError
from mynode.relation.extensions import Extension
from mynode.relation.routines import Routine
from mynode.relation.schema import Sequence, Table
from mynode.sql.builtins import extensions
from mynode.sql.builtins.additions import BUILT_IN
from mynode.sql.catalog.extension_members import SCRIPTS, script_members
from mynode.sql.catalog.privileges import current_role
from mynode.sql.catalog.usable_path import use_usable_path
from mynode.sql.commands.objects import Command
from mynode.sql.execution.nested import engine_of, plan_nested, run_nested
from mynode.sql.routines import settings
from mynode.sql.runtime.context import ExecutionContext
from mynode.sql.syntax.tokens import split_statements
from mynode.sql.system.deparse.routine_text import signature_text


def install(name: str, schema: str | None, context: ExecutionContext) -> None:
    """Run the script. Its functions have the rights of their owner, who must be a superuser. Raises `SqlError`."""
    if not current_role(context.unrecorded_catalog()).is_superuser:
        raise InsufficientPrivilegeError(f'permission denied to create extension "{name}"', hint="Ask a superuser.")
    if schema not in (None, BUILT_IN):
        raise FeatureNotSupportedError(f'extension "{name}" must be installed in schema "{BUILT_IN}"')
    _run(split_statements(files(extensions).joinpath(f"{name}.sql").read_text("utf-8")), context)


def uninstall(extension: Extension, command: Command) -> None:
    """Drop the members, after the extension's record. Without CASCADE, raises an error if anything depends on them."""
    catalog, schema = command.context.unrecorded_catalog(), SCRIPTS[extension.name].schema
    members = list(script_members(extension, catalog))
    names = {
        "TABLE": [f"{schema}.{each.name}" for each in members if isinstance(each, Table)],
        "SEQUENCE": [f"{schema}.{each.name}" for each in members if isinstance(each, Sequence)],
        "FUNCTION": [f"{schema}.{signature_text(each, catalog)}" for each in members if isinstance(each, Routine)],
        "SCHEMA": [schema] if members else [],
    }
    how = "CASCADE" if command.cascade else "RESTRICT"
    _run((f"DROP {kind} {', '.join(listed)} {how}" for kind, listed in names.items() if listed), command.context)


def _run(statements: Iterable[str], context: ExecutionContext) -> None:
    with settings.applied((("search_path", OWN_PATH),), context):
        try:
            for text in statements:
                use_usable_path(context.unrecorded_catalog())
                deque(run_nested(plan_nested(engine_of(context).parse(text), context), context), maxlen=0)
        except SqlError as error:
            error.position = None  # It is not a position in the client's text.
            raise
