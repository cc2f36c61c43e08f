"""The first step of an import: the database, its roles, its settings and its schema. It happens whole or not at all."""

from __future__ import annotations

import secrets
from contextlib import ExitStack
from typing import Final

import psycopg

from mynode.base.errors import OperationRefusedError
from mynode.base.frozen import replace
from mynode.relation.extensions import NEW_STEMMERS, OLDER_STEMMERS, STEMMERS_SETTING
from mynode.sql.syntax.keywords import always_quoted
from mynode.tools.importer import following
from mynode.tools.importer.access import Roles, server_settings
from mynode.tools.importer.dump import Dump, PgDump
from mynode.tools.importer.options import ImportOptions
from mynode.tools.importer.record import SCHEMA, Record, create_record
from mynode.tools.importer.servers import Connection, column, connect, is_passing, say, value
from mynode.tools.importer.tables import common_tables, tables_of
from mynode.tools.importer.trial import Trial, describe

_LOCALE: Final = {
    "datcollate": "LC_COLLATE",
    "datctype": "LC_CTYPE",
    "datlocale": "LOCALE",
    "daticulocale": "LOCALE",
    "daticurules": "ICU_RULES",
}
"""The columns of `pg_database` in any version."""


def identity_of(source: Connection) -> str:
    """See `Record.source`."""
    return str(value(source, "SELECT datname || ' ' || oid FROM pg_database WHERE datname = current_database()"))


def begin(options: ImportOptions, database: str, source: Connection, cluster: Connection, *, exists: bool) -> None:
    """Raises `OperationRefusedError` after it has listed what is refused. Then nothing has changed.

    Args:
        cluster: a connection to another database of the target.
    """
    if not value(cluster, "SELECT rolsuper FROM pg_roles WHERE rolname = current_user"):
        raise OperationRefusedError("only a superuser of the cluster can import a database", hint="Use --user.")
    dump = PgDump(options.source, source).schema(database)
    with ExitStack() as unless_loaded:
        refusals = [] if exists else create_database(cluster, dump, database)
        if not exists:
            unless_loaded.callback(_drop_if_empty, options, cluster, database)
        with connect(options.conninfo(database)) as target:
            if not _is_empty(target):
                raise OperationRefusedError(f'the database "{database}" is not empty', hint="Use --database.")
            if exists and (there := _locale(source)) != (here := _locale(target)):
                refusals.append(f"{there}\n      the database exists with {here} (Name a new one with --database.)")
            _load(options, dump, source, target, refusals)
        unless_loaded.pop_all()


def create_database(cluster: Connection, dump: Dump, database: str) -> list[str]:
    """Returns the refusal of its locale, if there is one. Then it has the default, so that the schema can be tried."""
    try:
        cluster.execute(dump.create)
    except psycopg.Error as error:
        if is_passing(error):
            raise
        cluster.execute(f"CREATE DATABASE {always_quoted(database)} TEMPLATE template0")
        return [describe(dump.create, error)]
    return []


def _drop_if_empty(options: ImportOptions, cluster: Connection, database: str) -> None:
    """It is not empty if only the answer to the commit was lost."""
    with connect(options.conninfo(database)) as target:
        is_empty = _is_empty(target)
    if is_empty:
        cluster.execute(f"DROP DATABASE {always_quoted(database)}")


def _is_empty(target: Connection) -> bool:
    own = "(SELECT oid FROM pg_namespace WHERE nspname !~ '^pg_' AND nspname <> 'information_schema')"
    return not column(target, f"SELECT 1 FROM pg_class WHERE relnamespace IN {own} LIMIT 1")


def _locale(connection: Connection) -> str:
    row = value(connection, "SELECT to_json(d) FROM pg_database d WHERE datname = current_database()")
    return ", ".join(f"{word} {row[name].replace('UTF-8', 'utf8')}" for name, word in _LOCALE.items() if row.get(name))


def _load(options: ImportOptions, dump: Dump, source: Connection, target: Connection, refusals: list[str]) -> None:
    database, name = value(target, "SELECT current_database()"), f"{SCHEMA}_{secrets.token_hex(4)}"
    settings = server_settings(options, source, database)
    roles = Roles(source, target, dump, with_rights=options.copies_rights)
    tables, trial = tables_of(source), Trial(target)
    if obstacles := roles.obstacles():
        _refuse("The cluster's roles are in the way:", obstacles)
    with target.transaction():
        if options.follows:
            trial.check(following.probe(options, source, name), "--follow")
            trial.refusals += following.obstacles(source, tables)
        if trial.refusals:
            _refuse("The cluster cannot follow the source:", trial.refusals)
        trial.run((_stemmers(source, database), *roles.statements(), *dump.objects))
        trial.run_if_possible((*settings, *roles.settings(database)))
        trial.run(dump.of_database)
        trial.check_bodies(dump.objects)
        if refusals := refusals + trial.refusals:
            more = [f"and {trial.consequences:,} more statements that need these"] * bool(trial.consequences)
            _list("MyNode refuses:", refusals + more)
            if not options.skips_refused:
                raise OperationRefusedError(
                    "nothing was imported", hint="Change the source, or go on without these with --skip-refused."
                )
        kept = tuple(common_tables(source, target))
        if options.follows:
            following.prepare_way_back(target, kept)
        subscription = name if options.follows else None
        record = Record(identity_of(source), subscription, kept, dump.digest, tuple(trial.postponed))
        create_record(target, replace(record, left_out=tuple(trial.left_out)))
    say(f'created the schema in the database "{database}": {len(kept):,} tables')
    if roles.new_names:
        say(f"created the roles {', '.join(roles.new_names)}")


def _stemmers(source: Connection, database: str) -> str:
    """The statement after which searches find the source's stored vectors. MyNode's version does not tell its set."""
    is_new = value(source, "SELECT ts_lexize('english_stem', 'added') = '{add}'")
    stemmers = NEW_STEMMERS if is_new else OLDER_STEMMERS
    return f"ALTER DATABASE {always_quoted(database)} SET {STEMMERS_SETTING} = {stemmers}"


def _refuse(title: str, obstacles: list[str]) -> None:
    _list(title, obstacles)
    raise OperationRefusedError("nothing was imported")


def _list(title: str, lines: list[str]) -> None:
    say("\n  ".join((title, *lines)))
