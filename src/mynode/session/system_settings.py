"""ALTER SYSTEM, and the stored defaults with which a session begins.

Most of what ALTER SYSTEM sets are defaults for sessions, like those of ALTER ROLE and ALTER DATABASE
(`relation.defaults`). `history_retention` differs: the state machine itself uses it (`mvcc.retention`), so it has a
command of its own in the log.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from contextlib import suppress
from math import inf
from typing import Final

from mynode.base.limits import (
    MAX_RETENTION_ENTRIES,
    MAX_RETENTION_S,
    MIB,
    MIN_RETENTION_ENTRIES,
    RETENTION_ENTRIES,
    UNCOUNTED_ENTRIES,
)
from mynode.base.sql_errors import (
    CannotChangeSettingError,
    InvalidParameterValueError,
    SqlError,
)
from mynode.machine.commands import RetainCommand
from mynode.machine.outcomes import Committed, Conflicted, Refused
from mynode.mvcc.retention import retention_of
from mynode.mvcc.transaction import Transaction
from mynode.mvcc.view import ReadView
from mynode.relation.catalog import Catalog, mark_changed
from mynode.relation.database_names import id_of_database
from mynode.relation.defaults import EVERY_DATABASE, SYSTEM, change_default, decode_defaults, defaults_for
from mynode.relation.extensions import NEW_STEMMERS, STEMMERS_SETTING
from mynode.relation.keys import DEFAULTS, DEFAULTS_END
from mynode.relation.roles import SUPERUSER_ID, Identity, id_of, identity
from mynode.relation.schema import Locale
from mynode.session.api import ClientState, Completion
from mynode.session.host import Host
from mynode.session.setting_values import Integer
from mynode.session.settings import (
    AUTHORIZATION,
    AUTOMATIC_RETENTION,
    BACKUP_RETENTION,
    BACKUP_URL,
    DATABASE,
    DEFAULT_ISOLATION,
    HISTORY_RETENTION,
    ISOLATION,
    NO_ROLE,
    OF_CLUSTER,
    READ_COMMITTED,
    READ_ONLY,
    REPLICATION_ROLE,
    ROLE,
    SETTINGS,
    SLOT_LIMIT,
    SLOT_SIZE,
    check_not_of_cluster,
    read_value,
    text_of,
)
from mynode.session.steps import Steps, WriteResult, encode_result, propose_command
from mynode.sql.catalog.privileges import check_may_set, current_role, database_named
from mynode.sql.syntax import ast
from mynode.transactions.coordinator import Submission
from mynode.upgrade.isolation_levels import confirm_levels

_DONE: Final = WriteResult(Completion("ALTER SYSTEM", -1))
_NUMBER: Final = re.compile(r"\s*[+-]?[0-9]{1,18}\s*")
_DURATION: Final = re.compile(r"\s*[+-]?[0-9.]+\s*[a-zA-Z]+\s*")
_AGE: Final = Integer("s", 1, MAX_RETENTION_S)
_READ_COMMITTED_SINCE: Final = 5
"""A format; see `base.versions`."""


def session_defaults(view: ReadView, catalog: Catalog, login: Identity, database: str) -> dict[str, str]:
    """The stored defaults for a user in a database, as SHOW returns them.

    A default that cannot apply is left out, as in PostgreSQL, so that it locks nobody out: a role that the user may not
    assume, or a value that only a newer node knows. A database that was dropped has no defaults.
    """
    stored: dict[str, str] = {}
    with suppress(SqlError):
        stored = defaults_for(catalog.defaults, id_of(catalog.roles, login.login), database_named(catalog, database).id)
    found: dict[str, str] = {}
    if (retention := _shown_retention(view)) != str(RETENTION_ENTRIES):
        found[HISTORY_RETENTION] = retention
    if (here := catalog.database_named(database)) is not None and here.locale != Locale():
        found |= {"lc_collate": here.locale.collate, "lc_ctype": here.locale.ctype}
    if here is not None and here.stemmers != NEW_STEMMERS:
        found[STEMMERS_SETTING] = str(here.stemmers)
    for name, text in stored.items():
        with suppress(SqlError):
            if name == ROLE and text != NO_ROLE:
                current_role(catalog, login._replace(role=text))
            found[name] = read_value(name, text) or ""
    return found


def built_in_defaults(view: ReadView, host: Host, client: ClientState) -> Mapping[str, str]:
    """See `Settings.built_in`. Programs for PostgreSQL expect its isolation level, and most never retry a transaction.

    Those of an older cluster may rely on SERIALIZABLE. Its origin never changes, and its backups have it too.
    """
    is_weaker = client.is_postgres and host.origin(view) >= _READ_COMMITTED_SINCE
    return {DEFAULT_ISOLATION: READ_COMMITTED} if is_weaker else {}


def check_default(name: str, text: str | None, catalog: Catalog) -> None:
    """Check a value that is to be stored as a default; None for RESET. Raises the errors of SET."""
    check_not_of_cluster(name)
    if name in (DATABASE, AUTHORIZATION, ISOLATION, READ_ONLY):
        hint = f'Set "default_{name}" instead.' if name in (ISOLATION, READ_ONLY) else None
        raise CannotChangeSettingError(f'parameter "{name}" cannot have a stored default', hint=hint)
    read_value(name, text)
    if name == ROLE and text is not None and text != NO_ROLE:
        current_role(catalog, identity()._replace(role=text))


def alter_system(transaction: Transaction, change: ast.AlterSystem, catalog: Catalog) -> WriteResult:
    """Store or remove defaults for the whole cluster. Raises the errors of `check_default`."""
    name, text = change.name, None
    if name is not None:
        text = text_of(name, change.values)
        if name in OF_CLUSTER:
            read_value(name, text)
        else:
            check_default(name, text, catalog)
    if name == REPLICATION_ROLE:  # Operators may change the others.
        check_may_set(catalog, name)
    if name in (None, DEFAULT_ISOLATION):
        confirm_levels(transaction)
    change_default(transaction, SYSTEM, name, text)
    if name is None:  # RESET ALL must not end the backup.
        for kept in sorted(catalog.defaults.get(SYSTEM, {}).keys() & {BACKUP_URL, BACKUP_RETENTION}):
            change_default(transaction, SYSTEM, kept, catalog.defaults[SYSTEM][kept])
    mark_changed(transaction)
    return _DONE


def alter_retention(submission: Submission, change: ast.AlterSystem) -> Steps[Committed | Refused]:
    """Propose a change of `history_retention`. It reads nothing, so it cannot conflict.

    Raises `InvalidParameterValueError`.
    """
    text = ", ".join(change.values or ())
    age_s = _AGE.number(HISTORY_RETENTION, text) if _DURATION.fullmatch(text) else 0
    entries, result = RETENTION_ENTRIES if age_s else _retention_entries(change), encode_result(_DONE)
    command = RetainCommand(submission.session, submission.sequence, submission.floor, entries, result, age_s)
    outcome = yield from propose_command(command)
    if isinstance(outcome, Conflicted):
        raise AssertionError(f"{command} reads nothing, so it cannot conflict")
    return outcome


def _retention_entries(change: ast.AlterSystem) -> int:
    name = HISTORY_RETENTION
    if change.values is None:
        return RETENTION_ENTRIES
    text = ", ".join(change.values)
    if text == AUTOMATIC_RETENTION:
        return UNCOUNTED_ENTRIES
    if not _NUMBER.fullmatch(text):
        raise InvalidParameterValueError(f'invalid value for parameter "{name}": "{text}"', position=change.position)
    entries = int(text)
    if not MIN_RETENTION_ENTRIES <= entries <= MAX_RETENTION_ENTRIES:
        raise InvalidParameterValueError(
            f'{entries} is outside the valid range for parameter "{name}" '
            f"({MIN_RETENTION_ENTRIES} to {MAX_RETENTION_ENTRIES})",
            position=change.position,
        )
    return entries


def system_settings(source: ReadView | Transaction) -> dict[str, str]:
    """The settings that the state machine keeps, as of a view."""
    view = source if isinstance(source, ReadView) else source.view
    return {HISTORY_RETENTION: _shown_retention(view)}


def cluster_setting(view: ReadView, name: str) -> str:
    """The value of one of the settings `OF_CLUSTER`."""
    return stored_settings(view).get(name, SETTINGS[name].default)


def stored_settings(view: ReadView) -> Mapping[str, str]:
    """What ALTER SYSTEM has set, as it was written."""
    return decode_defaults(view.records(DEFAULTS, DEFAULTS_END)).get(SYSTEM, {})


def stored_default(view: ReadView, user_id: int | None, database: str, name: str) -> str | None:
    """What a new session of this user would begin with, if that is stored."""
    defaults = decode_defaults(view.records(DEFAULTS, DEFAULTS_END))
    if not any(name in values for values in defaults.values()):
        return None
    database_id = id_of_database(view, database)
    role = SUPERUSER_ID if user_id is None else user_id
    return defaults_for(defaults, role, EVERY_DATABASE if database_id is None else database_id).get(name)


def slot_limit_bytes(view: ReadView) -> float:
    """How far a replication slot may be behind."""
    size_mib = SLOT_SIZE.number(SLOT_LIMIT, cluster_setting(view, SLOT_LIMIT))
    return inf if size_mib < 0 else size_mib * MIB


def _shown_retention(view: ReadView) -> str:
    retention = retention_of(view.tree)
    if retention.entries == UNCOUNTED_ENTRIES:
        return AUTOMATIC_RETENTION
    return _AGE(HISTORY_RETENTION, str(retention.age_s)) if retention.age_s else str(retention.entries)
