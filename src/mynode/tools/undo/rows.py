"""`mynode undo`: puts back the rows that one version has deleted, truncated or overwritten.

Invariants:

- The rows that are put back are those that the user has confirmed, all of them or none.
- No later change is overwritten: the transaction that writes the rows locks them, and checks that they are as the
  version left them. It is not serializable, because any write to a busy table would then make it fail.
- Until the user has confirmed, no code of the database runs, except for what `--where` names. Then a table's triggers
  and checks run as its owner, if the user could take that role. For others they run as in the user's own INSERT.
"""

from __future__ import annotations

import sys
from collections.abc import Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, contextmanager, suppress
from graphlib import CycleError, TopologicalSorter
from itertools import groupby
from typing import Final, NamedTuple

from mynode.base.errors import OperationRefusedError
from mynode.base.process.exit_codes import EXIT_DONE
from mynode.sql.syntax.keywords import string_literal
from mynode.tools.importer.servers import Connection, column, for_code_of, say, value, with_path
from mynode.tools.undo.connections import connected
from mynode.tools.undo.lost_rows import Condition, LostRows

_ROOT: Final = "coalesce(pg_partition_root({0})::oid, {0})"
_CHANGES: Final = f"""SELECT {_ROOT.format("relid")}, bool_or(updated > 0)
    FROM pg_catalog.mynode_changes WHERE version = %s::bigint GROUP BY 1"""
_KEY_COLUMNS: Final = """ARRAY(SELECT attname::text FROM unnest({1}) WITH ORDINALITY AS k (number, place)
    JOIN pg_attribute ON attrelid = {0} AND attnum = number ORDER BY place)"""
_FOREIGN_KEYS: Final = f"""SELECT {_ROOT.format("conrelid")}, {_KEY_COLUMNS.format("conrelid", "conkey")},
        {_ROOT.format("confrelid")}, {_KEY_COLUMNS.format("confrelid", "confkey")}, confupdtype NOT IN ('a', 'r')
    FROM pg_constraint WHERE contype = 'f' AND conparentid = 0 ORDER BY oid"""
_UNREADABLE: Final = f"""SELECT DISTINCT conrelid::regclass::text FROM pg_constraint
    WHERE contype = 'f' AND {_ROOT.format("confrelid")} = ANY (%s::oid[])
        AND (row_security_active(conrelid) OR NOT has_table_privilege(conrelid, 'SELECT')) ORDER BY 1"""
_TRIGGERS: Final = f"""SELECT tgrelid::regclass::text, quote_ident(tgname), tgenabled = 'A' FROM pg_trigger
    WHERE NOT tgisinternal AND tgenabled IN ('O', 'A') AND {_ROOT.format("tgrelid")} = ANY (%s::oid[])"""
_OTHER_OWNER: Final = """SELECT relowner FROM pg_class
    WHERE oid = %s AND pg_get_userbyid(relowner) <> current_user AND pg_has_role(relowner, 'SET')"""
_SAFE_PATH: Final = """SELECT concat_ws(', ', 'pg_catalog', string_agg(quote_ident(name), ', ' ORDER BY at), 'pg_temp')
    FROM unnest(%s::text[]) WITH ORDINALITY AS path (name, at) JOIN pg_namespace n ON nspname = name
    WHERE name !~ '^pg_' AND NOT EXISTS (
        SELECT FROM pg_roles r WHERE rolname !~ '^pg_' AND NOT pg_has_role(r.oid, current_user, 'SET') AND (
            has_schema_privilege(r.oid, n.oid, 'CREATE') OR r.oid IN (
                SELECT n.nspowner UNION SELECT proowner FROM pg_proc WHERE pronamespace = n.oid
                UNION SELECT oprowner FROM pg_operator WHERE oprnamespace = n.oid
                UNION SELECT typowner FROM pg_type WHERE typnamespace = n.oid)))"""
"""Those of the schemas in which only roles that could become the user have objects, or can create any."""
_ONE_AT_A_TIME: Final = "SELECT pg_advisory_xact_lock(hashtext('mynode undo'), 0)"
"""Without a primary key, nothing else would keep two commands from inserting the same rows."""
_CAVEATS: Final = (
    "A version can hold the transactions of several clients. Narrow the rows with --where if some are not yours.\n"
    "Rows that it has inserted stay. A row whose key has changed looks deleted, and would then exist under both keys."
)


class Undo(NamedTuple):
    """The options of the command. `where` is a condition on the old rows of the named tables."""

    version: int
    tables: Sequence[str]
    where: str | None
    skips_triggers: bool
    is_confirmed: bool


class _ForeignKey(NamedTuple):
    child: int
    columns: list[str]
    parent: int
    referenced: list[str]
    acts_on_update: bool


def undo(addresses: str, database: str, options: Undo) -> int:
    """Returns the exit code. Raises `MyNodeError`."""
    with connected(addresses, database, "undo") as connection:
        connection.execute("RESET timezone; RESET datestyle; RESET intervalstyle")  # For --where and for triggers.
        if options.skips_triggers and value(connection, "SHOW is_superuser") != "on":
            raise OperationRefusedError("only a superuser can skip triggers")
        keys = list(map(_ForeignKey._make, connection.execute(_FOREIGN_KEYS)))
        found = _lost_rows(connection, options, keys)
        tables = {oid: rows for oid, rows in found.items() if rows.count()}
        if not tables:
            raise OperationRefusedError("there are no rows to put back")
        with connection.transaction():
            for rows in tables.values():
                rows.hold()
            _check(tables, keys)
        say("\n".join([*(line for rows in tables.values() for line in rows.lines()), "", _CAVEATS]))
        if others := [f"{count:,} in {rows.name}" for rows in found.values() if (count := rows.count_others())]:
            say(f"Warning: this version has lost more rows, which do not come back: {', '.join(others)}.")
            say("After TRUNCATE … CASCADE, name each table with --table.")
        if unreadable := column(connection, _UNREADABLE, list(tables)):
            say(f"Warning: no cascade is undone in {', '.join(unreadable)}, because you cannot read all rows there.")
        total = sum(rows.count() for rows in tables.values())
        if not (options.is_confirmed or _confirms(f"Put {total:,} rows back?")):
            raise OperationRefusedError("nothing was put back", hint="Answer yes, or add --yes.")
        with connection.transaction():
            connection.execute(_ONE_AT_A_TIME)
            for rows in tables.values():
                rows.hold()
            with _without_triggers(connection, list(tables) * options.skips_triggers):
                for rows in tables.values():
                    rows.lock()
                _check(tables, keys)
                _put_back(connection, tables, keys, total)
    say(f"Rows put back: {total:,}.")
    return EXIT_DONE


def _lost_rows(connection: Connection, options: Undo, keys: Sequence[_ForeignKey]) -> dict[int, LostRows]:
    """Those of the named tables, and then of the tables that cascades have reached, by oid."""
    changes: dict[int, bool] = dict(connection.execute(_CHANGES, (options.version,)).fetchall())
    found: dict[int, LostRows] = {}
    with connection.transaction(), with_path(connection, None):
        path = value(connection, "SELECT pg_catalog.current_schemas(false)")
        oids = [value(connection, "SELECT %s::pg_catalog.regclass::pg_catalog.oid", name) for name in options.tables]
    chosen = Condition(options.where, value(connection, _SAFE_PATH, path)) if options.where else Condition("true")
    for name, oid in zip(options.tables, oids, strict=True):
        if value(connection, "SELECT relispartition FROM pg_class WHERE oid = %s", oid):
            raise OperationRefusedError(f"{name} is a partition", hint="Name its table, and narrow it with --where.")
        if oid not in changes:
            raise OperationRefusedError(
                f"version {options.version} has no changes of {name} that are still kept and that you may read",
                hint="The view mynode_changes lists the versions.",
            )
        if oid not in found:
            found[oid] = LostRows(connection, oid, options.version, chosen, has_updates=changes[oid])
    waiting = list(found)
    for parent in waiting:  # The list grows during the loop.
        for key in (key for key in keys if key.parent == parent and key.child in changes):
            if key.child not in found:
                found[key.child] = LostRows(
                    connection, key.child, options.version, Condition("false"), has_updates=changes[key.child]
                )
            if found[key.child].choose_cascade(key.columns, found[parent], key.referenced):
                waiting.append(key.child)
    return found


def _check(tables: Mapping[int, LostRows], keys: Sequence[_ForeignKey]) -> None:
    for rows in tables.values():
        rows.check()
    for key in keys:
        if key.acts_on_update and key.child in tables and key.parent in tables:
            tables[key.child].check_action(key.columns, tables[key.parent], key.referenced)


def _confirms(question: str) -> bool:
    say(f"{question} [y/N]")
    return sys.stdin.readline().strip().lower() in ("y", "yes")


@contextmanager
def _without_triggers(connection: Connection, tables: list[int]) -> Iterator[None]:
    """Only the transaction sees this. `session_replication_role` would turn the foreign keys off too."""
    triggers = connection.execute(_TRIGGERS, (tables,)).fetchall()
    for table, name, _ in triggers:
        connection.execute(f"ALTER TABLE ONLY {table} DISABLE TRIGGER {name}")
    yield
    for table, name, is_always in triggers:
        connection.execute(f"ALTER TABLE ONLY {table} ENABLE {'ALWAYS ' * is_always}TRIGGER {name}")


def _put_back(connection: Connection, tables: Mapping[int, LostRows], keys: Sequence[_ForeignKey], total: int) -> None:
    """One statement changes all tables of an owner. Foreign keys are checked at its end, so they can form cycles."""
    owners = {oid: value(connection, _OTHER_OWNER, oid) for oid in tables}
    order, written = list(tables), 0
    if len(set(owners.values())) > 1:
        parents = {oid: {key.parent for key in keys if key.child == oid} & tables.keys() - {oid} for oid in tables}
        with suppress(CycleError):  # The order of the cascades may still work.
            order = list(TopologicalSorter(parents).static_order())
    for owner, oids in groupby(order, owners.get):
        written += _write(connection, [tables[oid] for oid in oids], as_owner=owner is not None)
    with _for_triggers(connection, tables[order[0]], as_owner=owners[order[0]] is not None):
        connection.execute("SET CONSTRAINTS ALL IMMEDIATE")
    if written != total:
        raise OperationRefusedError(
            f"triggers have skipped {total - written:,} of the rows, so nothing was put back",
            hint="A superuser can add --skip-triggers.",
        )
    for rows in tables.values():
        rows.advance_sequences()


def _write(connection: Connection, tables: Sequence[LostRows], *, as_owner: bool) -> int:
    """Returns the number of written rows."""
    changes = [statement for rows in tables for statement in rows.statements()]
    parts = ", ".join(f"part_{at} AS ({change} RETURNING 1)" for at, change in enumerate(changes))
    statement = f"WITH {parts} {' UNION ALL '.join(f'TABLE part_{at}' for at in range(len(changes)))}"
    if as_owner:
        statement = f"DO FOR OWNER OF {tables[0].name} {string_literal(statement)}"
    with _for_triggers(connection, tables[0], as_owner=as_owner):
        return connection.execute(statement).rowcount


def _for_triggers(connection: Connection, table: LostRows, *, as_owner: bool) -> AbstractContextManager[None]:
    """The search path of the role that they run as."""
    return for_code_of(connection, table.name) if as_owner else with_path(connection, None)
