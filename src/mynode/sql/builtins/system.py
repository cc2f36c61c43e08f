"""Functions whose result depends on the server, the session, the time or chance."""

from __future__ import annotations

from collections.abc import Callable
from datetime import date, datetime
from random import Random
from typing import Any, Final, Protocol

from mynode.base.identifiers import fold
from mynode.base.limits import MAX_IDENTIFIER_BYTES
from mynode.base.sql_errors import (
    FeatureNotSupportedError,
    InsufficientPrivilegeError,
    NullValueNotAllowedError,
    UndefinedSettingError,
)
from mynode.base.versions import SERVER_VERSION
from mynode.mvcc.transaction import Transaction
from mynode.relation.catalog import Catalog
from mynode.relation.database_names import FIRST_NAME
from mynode.relation.names import for_role, search_path, use_search_path
from mynode.relation.roles import DEFINER, GUARDED_SETTINGS, OPERATOR, Identity, identity, use_identity
from mynode.sql.builtins.catalog import CatalogContext
from mynode.sql.builtins.function import Failure, Function
from mynode.sql.runtime.session import SessionSettings
from mynode.values.time_zones import session_zone, to_local
from mynode.values.types import BOOLEAN, DATE, FLOAT, INTEGER, TEXT, TIMESTAMP, TIMESTAMPTZ

_READ_ONLY: Final = "transaction_read_only"


class SystemContext(CatalogContext, Protocol):
    """The part of the execution context that these functions need."""

    settings: SessionSettings | None
    random: Random
    now: datetime
    clock: Callable[[], datetime] | None
    kept: dict[object, Any]
    routines: Any
    deferral: Any
    transaction: Transaction

    def catalog(self) -> Catalog:
        """The catalog, as a read that is validated."""

    def unrecorded_catalog(self) -> Catalog:
        """Like `catalog`, but nothing enters the read set."""

    def forget_results(self) -> None:
        """Something has changed that functions can read."""

    def must_stay_undoable(self) -> None:
        """See `ExecutionContext.must_stay_undoable`."""


def _trigger_depth(context: SystemContext) -> int:
    return 0 if context.routines is None else int(context.routines.activation.trigger_depth)


def _random(context: SystemContext) -> float:
    return context.random.random()


def _now(context: SystemContext) -> datetime:
    return context.now


def _today(context: SystemContext) -> date:
    return to_local(context.now).date()


def _local_now(context: SystemContext) -> datetime:
    return to_local(context.now)


def _clock(context: SystemContext) -> datetime:
    return context.now if context.clock is None else context.clock()


def _statement_time(context: SystemContext) -> datetime:
    """The time at which the client's statement, or one of its routines, first calls this function."""
    kept, deferral = context.kept if context.routines is None else context.routines.activation.kept, context.deferral
    if deferral is not None and deferral.is_copying:
        kept = deferral.of_copy
    moment: datetime = kept.get(_statement_time) or _clock(context)
    kept[_statement_time] = moment
    return moment


def _export_snapshot(context: SystemContext) -> str:
    """The name of a snapshot is its version, so that every node knows it."""
    return str(context.transaction.view.version)


def _time_of_day(context: SystemContext) -> str:
    return _clock(context).astimezone(session_zone()).strftime("%a %b %d %H:%M:%S.%f %Y %Z")


def settings_of(context: SystemContext) -> SessionSettings:
    """The settings of the statement's session. Raises `FeatureNotSupportedError` if it runs without one."""
    if context.settings is None:
        raise FeatureNotSupportedError("settings are available only in a session")
    return context.settings


def _known_length(name: str) -> str:
    """The name in lower case. It is first cut to just over the longest setting name, so that this is always fast."""
    return fold(name[: 2 * MAX_IDENTIFIER_BYTES + 1])


def _database(context: SystemContext) -> str:
    return FIRST_NAME if context.settings is None else context.settings.get("database")


def _current_setting(context: SystemContext, name: str) -> str:
    if _known_length(name) == "is_superuser":
        return "on" if context.facts().is_superuser() else "off"
    return settings_of(context).get(_known_length(name))


def _is_in_recovery(context: SystemContext) -> bool:
    return context.settings is not None and context.settings.get("in_hot_standby") == "on"


def _setting_if_known(context: SystemContext, name: str, missing_ok: bool) -> str | None:
    try:
        return _current_setting(context, name)
    except UndefinedSettingError:
        if missing_ok:
            return None
        raise


HAS_SET: Final = "has set"
"""A key in `ExecutionContext.kept` once the statement has called `set_config`."""

IS_PENDING: Final = "settings are pending"
"""A key in `ExecutionContext.kept` while the engine does not see a built-in setting that `set_config` has changed."""

OF_VALUES: Final = ("timezone", "datestyle", "intervalstyle", "extra_float_digits", "bytea_output")
"""The settings that any function may read, so that they cannot stay pending."""


def refresh(context: SystemContext) -> None:
    """Let the engine see the changed settings. A SECURITY DEFINER routine keeps its role."""
    if context.settings is not None:
        who = identity()
        context.settings.set_variables()
        follow_read_only(context)
        if who.login_id == DEFINER:
            use_identity(who)
            use_search_path(for_role(search_path(), who.role))


def apply_pending(context: SystemContext) -> None:
    """Let the rest of the statement run with the role and the search path that its `set_config` has chosen."""
    context.must_stay_undoable()
    del context.kept[IS_PENDING]
    refresh(context)
    context.forget_results()


def _identity(context: SystemContext) -> Identity:
    if IS_PENDING in context.kept:
        apply_pending(context)
    return identity()


def follow_read_only(context: SystemContext) -> None:
    """Let READ ONLY hold at once for a statement that has set it. A plain query cannot write anyway."""
    notes = context.transaction.notes
    if context.transaction.record_reads and not notes.are_ignored:
        notes.is_read_only = settings_of(context).get(_READ_ONLY) == "on"


def _set_config(context: SystemContext, name: str | None, text: str | None, is_local: bool | None) -> str:
    """A NULL value means RESET."""
    if name is None:
        raise NullValueNotAllowedError("SET requires parameter name")
    name = _known_length(name)
    catalog = context.catalog() if name in GUARDED_SETTINGS else None
    context.forget_results()
    context.kept[HAS_SET] = True
    value = settings_of(context).set(name, text, local=bool(is_local), catalog=catalog)
    if "." not in name:
        context.kept[IS_PENDING] = True
    if name == _READ_ONLY:
        follow_read_only(context)
    elif name in OF_VALUES:
        apply_pending(context)
    return value


def _reload(context: SystemContext) -> bool:
    if not is_operator(context):
        raise InsufficientPrivilegeError("permission denied for function pg_reload_conf")
    settings_of(context).reload()
    return True


def is_operator(context: CatalogContext) -> bool:
    """Whether the current role may see and cancel the statements of all users."""
    return bool(context.facts().has_privilege("role", None, OPERATOR, "USAGE"))


SYSTEM: Final = (
    Function("version", (), TEXT, lambda: f"PostgreSQL {SERVER_VERSION}", stable=True),
    *(Function(name, (), TEXT, _database, takes_context=True) for name in ("current_database", "current_catalog")),
    *(
        Function(name, (), TEXT, lambda context: _identity(context).role, takes_context=True)
        for name in ("current_user", "current_role")
    ),
    Function("session_user", (), TEXT, lambda context: _identity(context).user, takes_context=True),
    Function("current_setting", (TEXT,), TEXT, _current_setting, takes_context=True),
    Function("current_setting", (TEXT, BOOLEAN), TEXT, _setting_if_known, nullable=True, takes_context=True),
    Function("set_config", (TEXT, TEXT, BOOLEAN), TEXT, _set_config, strict=False, takes_context=True, volatile=True),
    Function("pg_export_snapshot", (), TEXT, _export_snapshot, takes_context=True, volatile=True),
    Function("pg_is_in_recovery", (), BOOLEAN, _is_in_recovery, takes_context=True),
    Function("pg_reload_conf", (), BOOLEAN, _reload, takes_context=True, volatile=True),
    Function("pg_trigger_depth", (), INTEGER, _trigger_depth, takes_context=True),
    Function("timeofday", (), TEXT, _time_of_day, takes_context=True, volatile=True),
    Function("random", (), FLOAT, _random, takes_context=True, volatile=True),
    *(
        Function(name, (), TIMESTAMPTZ, _now, takes_context=True, failure=Failure.NEVER)
        for name in ("now", "current_timestamp", "transaction_timestamp")
    ),
    Function("statement_timestamp", (), TIMESTAMPTZ, _statement_time, takes_context=True, failure=Failure.NEVER),
    Function("clock_timestamp", (), TIMESTAMPTZ, _clock, takes_context=True, volatile=True),
    Function("current_date", (), DATE, _today, takes_context=True),
    Function("localtimestamp", (), TIMESTAMP, _local_now, takes_context=True),
)
