"""The settings of a session, for SET, RESET and SHOW. Each kind of setting checks its values.

Names and values are those of PostgreSQL. A value is kept as the text that SHOW returns. Values that MyNode does not
support are rejected:

    SET statement_timeout = 60000        SHOW statement_timeout    ─►  1min
    SET client_encoding = 'LATIN1'       ERROR: parameter "client_encoding" can only be "UTF8" here
"""

from __future__ import annotations

import difflib
from collections.abc import Collection, Container, Mapping
from dataclasses import dataclass, field, replace
from datetime import UTC, tzinfo
from functools import cached_property
from typing import Final

from mynode.base.caches import cached
from mynode.base.frozen import Frozen
from mynode.base.limits import (
    BACKUP_RETENTION_S,
    KIB,
    MAX_CHANNELS,
    MAX_CONNECTIONS,
    MAX_IDENTIFIER_BYTES,
    MAX_SESSION_SETTINGS,
    MAX_SESSION_SETTINGS_BYTES,
    MAX_SETTING_BYTES,
    MAX_SLOTS,
    MIB,
    RETENTION_ENTRIES,
    SLOT_BYTES,
    TEMPORARY_FILE_BYTES,
    UPGRADE_TRIAL_S,
    WORK_BYTES,
)
from mynode.base.security.scram import ITERATIONS, MAX_ITERATIONS
from mynode.base.sql_errors import (
    CannotChangeSettingError,
    InvalidParameterValueError,
    ProgramLimitExceededError,
    UndefinedSettingError,
)
from mynode.base.versions import POSTGRESQL_VERSION_NUMBER, SERVER_VERSION
from mynode.relation.database_names import FIRST_NAME
from mynode.relation.extensions import NEW_STEMMERS, STEMMERS_SETTING
from mynode.relation.names import DEFAULT_PATH, SearchPath, read_path
from mynode.relation.notifications import Channel
from mynode.relation.roles import FIRST_IDENTITY, FOR_SUPERUSERS, SUPERUSER, Identity
from mynode.session.api import ColumnInfo, Notice, Row
from mynode.session.setting_values import (
    DURATION,
    Integer,
    OneOf,
    Reader,
    SomeOf,
    any_text,
    only,
    read_backup_url,
    read_boolean,
    read_cost_limit,
    read_date_style,
    read_encoding,
    read_fraction,
    read_label,
    read_real,
    read_search_path,
    read_time_zone,
)
from mynode.session.statistics import STATEMENTS_KEPT
from mynode.session.tracing import COLUMNS as TRACE_COLUMNS
from mynode.sql.syntax import ast
from mynode.sql.syntax.keywords import quoted
from mynode.storage.pages.format import PAGE_BYTES
from mynode.values.interval_texts import STYLES, USUAL_STYLE
from mynode.values.styles import Styles
from mynode.values.time_zones import setting_zone

DATABASE: Final = "database"
"""The setting that contains the session's database; see `relation.databases`."""
ROLE: Final = "role"
"""The setting of SET ROLE."""
AUTHORIZATION: Final = "session_authorization"
"""The setting of SET SESSION AUTHORIZATION."""
SEARCH_PATH: Final = "search_path"
"""The setting that `relation.names` describes."""
REPLICATION_ROLE: Final = "session_replication_role"
NO_ROLE: Final = "none"
REPORTED: Final = (
    "application_name",
    "datestyle",
    "default_transaction_read_only",
    "intervalstyle",
    "scram_iterations",
    SEARCH_PATH,
    "timezone",
)
"""The settings that PostgreSQL reports to its clients after each change. Poolers restore them for each client."""
FOR_FORMATTING: Final = ("bytea_output", "extra_float_digits")
"""The other settings that the connection of a PostgreSQL client must know, because it writes values as text."""
TRACING: Final = "tracing"
"""The setting that turns traces on; see `session.tracing`."""
TRACE: Final = "trace"
"""Not a setting: `SHOW TRACE` shows the last trace."""
HISTORY_RETENTION: Final = "history_retention"
AUTOMATIC_RETENTION: Final = "auto"
"""Its value for a day of history, unless the disks are full."""
"""The two settings that only ALTER SYSTEM can change; see `session.system_settings`."""
SLOT_LIMIT: Final = "max_slot_wal_keep_size"
SLOW_STATEMENTS: Final = "log_min_duration_statement"
BACKUP_URL: Final = "backup_url"
BACKUP_RETENTION: Final = "backup_retention"
CRON_ZONE: Final = "cron.timezone"
UPGRADE_TRIAL: Final = "mynode.upgrade_trial"
"""With the dot, 0.5.0 takes it for an application's setting, and so can store it and carry it in tickets."""
OF_CLUSTER: Final = frozenset((SLOT_LIMIT, BACKUP_URL, BACKUP_RETENTION, CRON_ZONE, UPGRADE_TRIAL))
"""Settings that the cluster's jobs read from the defaults of ALTER SYSTEM. Nothing else can set them."""
ISOLATION: Final = "transaction_isolation"
READ_ONLY: Final = "transaction_read_only"
DEFERRABLE: Final = "transaction_deferrable"
"""The three settings that belong to a transaction; see `session.transaction_block`."""
FOLLOWERS_AS_STANDBYS: Final = "followers_as_standbys"
IN_HOT_STANDBY: Final = "in_hot_standby"
"""The first setting lets the second say whether the node follows, so that PostgreSQL's drivers can find the leader."""
DEFAULT_ISOLATION: Final = "default_transaction_isolation"
DEFAULT_READ_ONLY: Final = "default_transaction_read_only"
SERIALIZABLE: Final = "serializable"
READ_COMMITTED: Final = "read committed"
LEVELS: Final = (SERIALIZABLE, "repeatable read", READ_COMMITTED, "read uncommitted")
"""The isolation levels, the strongest first."""
SPELLINGS: Final = {"timezone": "TimeZone", "datestyle": "DateStyle", "intervalstyle": "IntervalStyle"}
"""The names that PostgreSQL does not show in lower case."""


class Setting(Frozen):
    """The definition of a setting: its default and the values that it accepts.

    Attributes:
        default: the value before any SET, and after RESET.
        read: see `session.setting_values`. None means that SET cannot change the setting.
    """

    default: str
    description: str
    read: Reader | None = None


@dataclass(slots=True)
class Settings:
    """The values that a session has set. It is immutable.

    Attributes:
        session: the values of SET.
        local: the values of SET LOCAL. They hide those of SET until the transaction ends.
        initial: the values from the client's start-up, to which RESET returns.
        defaults: the stored defaults (`relation.defaults`), which all values above hide.
        channels: those of LISTEN, which a rollback undoes like SET. They stay on this node.
        clauses: the settings that return to an earlier value when the routine whose SET clause names them ends.
        built_in: the values that this kind of client has instead of `Setting.default`; see `built_in_defaults`.
        changed: the current values of the settings that were set in any way.
    """

    session: Mapping[str, str] = field(default_factory=dict)
    local: Mapping[str, str] = field(default_factory=dict)
    initial: Mapping[str, str] = field(default_factory=dict)
    defaults: Mapping[str, str] = field(default_factory=dict)
    channels: frozenset[Channel] = frozenset()
    clauses: frozenset[str] = frozenset()
    built_in: Mapping[str, str] = field(default_factory=dict)
    changed: Mapping[str, str] = field(init=False, compare=False)
    effective: Effective = field(init=False, compare=False)

    def __post_init__(self) -> None:
        self.changed = {**self.built_in, **self.defaults, **self.session, **self.local}
        self.effective = _effective(tuple([item for item in self.changed.items() if "." not in item[0]]))

    def listening(self, channel: Channel) -> Settings:
        """A copy with one more channel. Raises `ProgramLimitExceededError`."""
        if channel not in self.channels and len(self.channels) >= MAX_CHANNELS:
            raise ProgramLimitExceededError(
                f"a session can listen on at most {MAX_CHANNELS:,} channels",
                hint="UNLISTEN those that it does not need.",
            )
        return replace(self, channels=self.channels | {channel})

    def set(self, name: str, text: str | None, *, local: bool = False, position: int | None = None) -> Settings:
        """A copy with one setting changed. If `text` is None, the setting returns to its default.

        Raises the errors of `read_value`, or `ProgramLimitExceededError` if the settings are too many or too long.
        """
        check_not_of_cluster(name)
        if name == "datestyle" and text is not None:
            text = read_date_style(name, text, self.get(name))
        most_bytes = MAX_SETTING_BYTES if name in SETTINGS else MAX_SESSION_SETTINGS_BYTES
        text = read_value(name, self.initial.get(name) if text is None else text, position, most_bytes)
        if local:
            text = self.defaults.get(name, self.boot_value(name, position)) if text is None else text
            return self._with(self.session, {**self.local, name: text}, self.clauses)
        others = {key: value for key, value in self.session.items() if key != name}
        hidden = {key: value for key, value in self.local.items() if key != name}
        return self._with(others if text is None else {**others, name: text}, hidden, self.clauses - {name})

    def in_clause(self, names: Collection[str]) -> Settings:
        """A copy in which the local values of these settings are those of a routine's SET clause."""
        return self._with(self.session, self.local, self.clauses.union(names))

    def after_clause(self, names: Collection[str], before: Settings) -> Settings:
        """The settings when the routine ends. As in PostgreSQL, its SET outlasts the clause, but not its SET LOCAL."""
        ended = self.clauses.intersection(names)
        local = {name: value for name, value in self.local.items() if name not in ended}
        local |= {name: before.local[name] for name in ended if name in before.local}
        return self._with(self.session, local, self.clauses - (ended - before.clauses))

    def reset(self, kept: Container[str] = (DATABASE, ROLE, AUTHORIZATION)) -> Settings:
        """The settings after RESET ALL.

        The session stays in its database, because connection pools send RESET ALL between two users of a connection.
        """
        session = {**self.initial, **{name: value for name, value in self.session.items() if name in kept}}
        return self._with(session, {}, frozenset()) if self.local or session != self.session else self

    def get(self, name: str, position: int | None = None) -> str:
        """The current value. Raises `UndefinedSettingError`."""
        found = self.changed.get(name)
        return find_setting(name, position).default if found is None else found

    def boot_value(self, name: str, position: int | None = None) -> str:
        """The value if nothing is set or stored. Raises `UndefinedSettingError`."""
        return self.built_in.get(name, find_setting(name, position).default)

    def without_local(self) -> Settings:
        """The settings after the end of a transaction."""
        return self._with(self.session, {}, frozenset()) if self.local else self

    def _with(self, session: Mapping[str, str], local: Mapping[str, str], clauses: frozenset[str]) -> Settings:
        if len(session) + len(local) > MAX_SESSION_SETTINGS:
            raise ProgramLimitExceededError(f"a session can have at most {MAX_SESSION_SETTINGS} settings")
        if len("".join((*session.values(), *local.values())).encode()) > MAX_SESSION_SETTINGS_BYTES:
            raise ProgramLimitExceededError(f"the settings have more than {MAX_SESSION_SETTINGS_BYTES:,} bytes")
        return Settings(session, local, self.initial, self.defaults, self.channels, clauses, self.built_in)


class Effective:
    """What follows from the values of the built-in settings. Sessions with the same values share it.

    Applications change their own settings with each transaction, for example to name a tenant. Nothing here depends on
    those.
    """

    def __init__(self, changed: tuple[tuple[str, str], ...]) -> None:
        self.changed = dict(changed)

    def get(self, name: str) -> str:
        """The value of a built-in setting."""
        return self.changed.get(name, SETTINGS[name].default)

    def milliseconds(self, name: str) -> int:
        """The value of a setting that is a duration. 0 means no limit."""
        found = self.get(name)
        return 0 if found == "0" else DURATION.number(name, found)

    @cached_property
    def isolation(self) -> str:
        """The level that new transactions ask for: one of `LEVELS`."""
        return self.get(DEFAULT_ISOLATION)

    @cached_property
    def is_read_only(self) -> bool:
        """Whether new transactions are READ ONLY."""
        return self.get(DEFAULT_READ_ONLY) == "on"

    @cached_property
    def lock_timeout_ms(self) -> int:
        """How long a statement waits for a lock. 0 means no limit."""
        return self.milliseconds("lock_timeout")

    @cached_property
    def idle_timeout_ms(self) -> int:
        """How long a transaction may be idle. 0 means that the node decides."""
        return self.milliseconds("idle_in_transaction_session_timeout")

    @cached_property
    def database(self) -> str:
        """The database in which the session's statements run."""
        return self.get(DATABASE)

    @cached_property
    def reported(self) -> Mapping[str, str]:
        """The values of the settings in `REPORTED` and `FOR_FORMATTING`, and of the user and role if they are set."""
        who = {name: self.changed[name] for name in (AUTHORIZATION, ROLE) if name in self.changed}
        return {name: self.get(name) for name in (*REPORTED, *FOR_FORMATTING)} | who

    @cached_property
    def time_zone(self) -> tzinfo:
        """The time zone of the session's statements."""
        found = self.changed.get("timezone")
        return UTC if found is None else setting_zone(found).zone

    @cached_property
    def interval_style(self) -> str:
        """The style in which the session's statements write intervals."""
        return self.changed.get("intervalstyle", USUAL_STYLE)

    @cached_property
    def styles(self) -> Styles:
        """How the session's statements read dates, and write floats and binary data."""
        return Styles.of(self.changed)

    @cached_property
    def work_limits(self) -> tuple[int, int | None] | None:
        """`work_mem` and `temp_file_limit` in bytes; None if neither is set."""
        if "work_mem" not in self.changed and "temp_file_limit" not in self.changed:
            return None
        work_kib = _WORK_SIZE.number("work_mem", self.get("work_mem"))
        file_kib = _FILE_SIZE.number("temp_file_limit", self.get("temp_file_limit"))
        return work_kib * KIB, None if file_kib < 0 else file_kib * KIB

    def search_path(self, role: str) -> SearchPath:
        """The schemas in which the session's statements look up names, given the current role."""
        return read_path(self.written_path, role)

    @cached_property
    def written_path(self) -> str:
        """The setting `search_path`."""
        return self.changed.get(SEARCH_PATH, DEFAULT_PATH)

    @cached_property
    def role(self) -> str | None:
        """The current role, unless it is the user who has logged in."""
        role = self.changed.get(ROLE, NO_ROLE)
        return self.changed.get(AUTHORIZATION) if role == NO_ROLE else role

    def identity(self, login: Identity) -> Identity:
        """The identity under which statements run: `login`, as changed by SET ROLE and SET SESSION AUTHORIZATION."""
        user = self.changed.get(AUTHORIZATION)
        role = self.changed.get(ROLE, NO_ROLE)
        if user is None and role == NO_ROLE:
            return login
        user = login.user if user is None else user
        changed = Identity(login.login, user, user if role == NO_ROLE else role, login.login_id)
        return FIRST_IDENTITY if changed == FIRST_IDENTITY else changed

    def wanted(self, notices: tuple[Notice, ...]) -> tuple[Notice, ...]:
        """The notices that are severe enough for the session's `client_min_messages`."""
        hidden = _MESSAGE_LEVELS[: _MESSAGE_LEVELS.index(self.get("client_min_messages"))]
        severities = [notice.severity.lower().replace("debug", "debug1") for notice in notices]
        return tuple(
            notice for notice, level in zip(notices, severities, strict=True) if level == "info" or level not in hidden
        )

    @cached_property
    def is_replica(self) -> bool:
        """See `relation.references.IS_REPLICA`."""
        return self.changed.get(REPLICATION_ROLE) == "replica"

    @cached_property
    def has_row_security(self) -> bool:
        """See `relation.roles.ROW_SECURITY`."""
        return self.changed.get("row_security") != "off"

    @cached_property
    def is_tracing(self) -> bool:
        """Whether the session traces its statements."""
        return self.changed.get(TRACING) == "on"

    @cached_property
    def statement_timeout_ms(self) -> int | None:
        """The time limit of a statement. 0 means no limit.

        None means that the session has not set it, so the client decides.
        """
        name = "statement_timeout"
        return self.milliseconds(name) if name in self.changed else None


_effective: Final = cached(50)(Effective)


def find_setting(name: str, position: int | None) -> Setting:
    """The setting with this name.

    An application can use any name with a dot, such as `my.value`. Raises `UndefinedSettingError`.
    """
    found = SETTINGS.get(name)
    if found is not None:
        return found
    if "." in name and len(name.encode()) <= 2 * MAX_IDENTIFIER_BYTES:
        return _OF_APPLICATIONS
    near = difflib.get_close_matches(name, SETTINGS, 1)
    raise UndefinedSettingError(
        f'unrecognized configuration parameter "{name}"',
        position=position,
        hint=f'Perhaps you meant "{near[0]}".' if near else "SHOW ALL lists all parameters.",
    )


def check_not_of_cluster(name: str) -> None:
    """Raise `CannotChangeSettingError` for the settings `OF_CLUSTER`."""
    if name in OF_CLUSTER:
        raise CannotChangeSettingError(f'parameter "{name}" cannot be changed now', hint="Use ALTER SYSTEM.")


def read_value(
    name: str, text: str | None, position: int | None = None, most_bytes: int = MAX_SETTING_BYTES
) -> str | None:
    """The text that SHOW returns after a SET to this text. None, for the default, stays None.

    Raises:
        UndefinedSettingError, CannotChangeSettingError: there is no such setting, or SET cannot change it.
        InvalidParameterValueError, FeatureNotSupportedError: the setting does not accept the value.
        ProgramLimitExceededError: the value is too long.
    """
    setting = find_setting(name, position)
    if setting.read is None:
        hint = "Use ALTER SYSTEM." if name == HISTORY_RETENTION else None
        raise CannotChangeSettingError(f'parameter "{name}" cannot be changed', position=position, hint=hint)
    if text is None:
        return None
    if len(text) > most_bytes or len(text.encode()) > most_bytes:
        raise ProgramLimitExceededError(f'the value of "{name}" has more than {most_bytes:,} bytes')
    return setting.read(name, text)


def text_of(name: str, values: tuple[str, ...] | None) -> str | None:
    """The values of a SET as one text, as `set_config` takes it. None stands for DEFAULT.

    Raises `InvalidParameterValueError` for several values, unless the setting takes a list.
    """
    if values is None:
        return None
    if len(values) > 1 and name not in (SEARCH_PATH, "datestyle"):
        raise InvalidParameterValueError(f"SET {name} takes only one argument")
    return ", ".join(map(quoted, values) if name == SEARCH_PATH else values)


def described(name: str, text: str, settings: Settings) -> Row:
    """The `DESCRIBED` columns of `pg_settings` for a built-in setting, given its value."""
    setting, boot_value = SETTINGS[name], settings.boot_value(name)
    read, values = setting.read, [text, boot_value, settings.initial.get(name, settings.defaults.get(name, boot_value))]
    is_integer = setting.default.removeprefix("-").isdecimal()
    kind = "bool" if setting.default in ("on", "off") else "integer" if is_integer else "string"
    kind = "real" if kind == "string" and name.endswith(("_factor", "_target")) else kind
    more: Row = (None, None, None, None)
    if isinstance(size := _SIZES_OF_POSTGRESQL[name][1] if name in _SIZES_OF_POSTGRESQL else read, Integer):
        values = [str(size.number(name, value)) for value in values]
        kind, more = "integer", (size.unit or None, str(size.least), str(size.most), None)
    elif isinstance(read, OneOf):
        kind, more = "enum", (None, None, None, read.words)
    elif read in (read_real, read_fraction, read_cost_limit):
        kind = "real"
    context = "user" if read is not None else "sighup" if name == HISTORY_RETENTION else "internal"
    context = "sighup" if name in OF_CLUSTER else context
    context = "superuser" if name in FOR_SUPERUSERS else context
    is_set = name in settings.session or name in settings.local
    source = "session" if is_set else "override" if name in settings.defaults else "default"
    return SPELLINGS.get(name, name), *values, setting.description, context, source, kind, *more, False


DESCRIBED: Final = (
    "name setting boot_val reset_val short_desc context source vartype unit min_val max_val enumvals pending_restart"
)


def shows_system(show: ast.Show) -> bool:
    """Whether this SHOW needs the settings of the whole cluster."""
    return show.name in (None, HISTORY_RETENTION)


def shown_columns(show: ast.Show) -> tuple[ColumnInfo, ...]:
    """The columns that SHOW returns."""
    if show.name == TRACE:
        return TRACE_COLUMNS
    names = ("name", "setting", "description") if show.name is None else (SPELLINGS.get(show.name, show.name),)
    return tuple(ColumnInfo(name, "text") for name in names)


def shown(show: ast.Show, settings: Settings, others: Mapping[str, str]) -> tuple[tuple[ColumnInfo, ...], list[Row]]:
    """The columns and the rows that SHOW returns. Raises `UndefinedSettingError`.

    `others` has the values that `settings` does not know: those of the transaction, and of the cluster if
    `shows_system`.
    """

    def value(name: str) -> str:
        return others[name] if name in others else settings.get(name, show.position)

    columns = shown_columns(show)
    if show.name is not None:
        return columns, [(value(show.name),)]
    own = {name for name in settings.changed if name not in SETTINGS}
    names = sorted({*SETTINGS, *own})
    return columns, [(SPELLINGS.get(name, name), value(name), find_setting(name, None).description) for name in names]


_MESSAGE_LEVELS: Final = ("debug5", "debug4", "debug3", "debug2", "debug1", "log", "info", "notice", "warning", "error")
_WORK_SIZE: Final = Integer("kB", 64)
_FILE_SIZE: Final = Integer("kB", -1)
SLOT_SIZE: Final = Integer("MB", -1)
SLOW_DURATION: Final = Integer("ms", -1)
BACKUP_AGE: Final = Integer("s", 1)
TRIAL_LENGTH: Final = Integer("s")
_OF_APPLICATIONS: Final = Setting("", "Defined by the application.", any_text)

_FACTS: Final = {
    "archive_mode": "off",
    "autovacuum": "on",
    "block_size": str(PAGE_BYTES),
    "cluster_name": "",
    "data_checksums": "on",
    "data_directory_mode": "0700",
    "fsync": "on",
    "hot_standby": "off",
    "integer_datetimes": "on",
    "lc_collate": "C",
    "lc_ctype": "C.UTF-8",
    "log_timezone": "UTC",
    "logging_collector": "off",
    "max_connections": str(MAX_CONNECTIONS),
    "max_prepared_transactions": "0",
    "max_replication_slots": str(MAX_SLOTS),
    "max_wal_senders": str(MAX_SLOTS),
    "max_worker_processes": "0",
    STEMMERS_SETTING: str(NEW_STEMMERS),
    "pg_stat_statements.max": str(STATEMENTS_KEPT),
    "reserved_connections": "0",
    "shared_preload_libraries": "pg_stat_statements",
    "superuser_reserved_connections": "0",
    "synchronous_standby_names": "",
    "track_activity_query_size": "1024",
    "track_commit_timestamp": "off",
    "wal_level": "logical",
}
_OF_POSTGRESQL: Final = {
    "autovacuum_analyze_scale_factor": "0.1",
    "autovacuum_analyze_threshold": "50",
    "autovacuum_freeze_max_age": "200000000",
    "autovacuum_max_workers": "3",
    "autovacuum_multixact_freeze_max_age": "400000000",
    "autovacuum_vacuum_cost_delay": "2",
    "autovacuum_vacuum_cost_limit": "-1",
    "autovacuum_vacuum_insert_scale_factor": "0.2",
    "autovacuum_vacuum_insert_threshold": "1000",
    "autovacuum_vacuum_scale_factor": "0.2",
    "autovacuum_vacuum_threshold": "50",
    "checkpoint_completion_target": "0.9",
    "full_page_writes": "on",
    "max_function_args": "100",
    "max_locks_per_transaction": "64",
}
"""Tools show these as the defaults of a table's storage parameters, or compute limits from them."""
_SIZES_OF_POSTGRESQL: Final = {
    "checkpoint_timeout": ("5min", Integer("s")),
    "max_wal_size": ("1GB", Integer("MB")),
    "min_wal_size": ("80MB", Integer("MB")),
    "shared_buffers": ("128MB", Integer("8kB")),
    "wal_buffers": ("4MB", Integer("8kB")),
}
"""Monitors fail if these are missing."""
_ONLY_SHOWN: Final = "PostgreSQL's default; has no effect."
_VACUUM_AGES: Final = {
    "freeze_min": 50_000_000,
    "freeze_table": 150_000_000,
    "multixact_freeze_min": 5_000_000,
    "multixact_freeze_table": 150_000_000,
}
_PLAIN_LOCALE: Final = ("C", "POSIX", "C.UTF-8", "C.utf8", "")
_FIXED: Final[Mapping[str, tuple[Reader, str, *tuple[str, ...]]]] = {
    "array_nulls": (read_boolean, "on"),
    "default_table_access_method": (any_text, "heap"),
    "default_tablespace": (any_text, "", "pg_default"),
    "default_with_oids": (read_boolean, "off"),
    "idle_session_timeout": (DURATION, "0"),
    "lo_compat_privileges": (read_boolean, "off"),
    "lc_monetary": (any_text, *_PLAIN_LOCALE),
    "lc_numeric": (any_text, *_PLAIN_LOCALE),
    "lc_time": (any_text, *_PLAIN_LOCALE),
    "password_encryption": (any_text, "scram-sha-256"),
    "quote_all_identifiers": (read_boolean, "off"),
    "standard_conforming_strings": (read_boolean, "on"),
    "transaction_timeout": (DURATION, "0"),
    "transform_null_equals": (read_boolean, "off"),
}
"""Settings whose other values would change results: the reader, the supported value, and what means the same."""
_PLANNER_SWITCHES: Final = """async_append bitmapscan gathermerge hashagg hashjoin incremental_sort indexonlyscan
    indexscan material memoize mergejoin nestloop parallel_append parallel_hash partition_pruning seqscan sort
    tidscan distinct_reordering group_by_reordering presorted_aggregate self_join_elimination"""
_WITHOUT_EFFECT: Final[Mapping[str, tuple[str, Reader]]] = {
    # Advice for PostgreSQL's planner, and limits of its executor.
    **{f"enable_{name}": ("on", read_boolean) for name in _PLANNER_SWITCHES.split()},
    "enable_partitionwise_aggregate": ("off", read_boolean),
    "enable_partitionwise_join": ("off", read_boolean),
    "constraint_exclusion": ("partition", OneOf(("partition", "on", "off"))),
    "cpu_index_tuple_cost": ("0.005", read_real),
    "cpu_operator_cost": ("0.0025", read_real),
    "cpu_tuple_cost": ("0.01", read_real),
    "cursor_tuple_fraction": ("0.1", read_real),
    "default_statistics_target": ("100", Integer("", 1, 10_000)),
    "effective_cache_size": ("4GB", Integer("8kB", 1)),
    "effective_io_concurrency": ("1", Integer("", 0, 1_000)),
    "from_collapse_limit": ("8", Integer("", 1)),
    "geqo": ("on", read_boolean),
    "jit": ("off", read_boolean),
    **{f"jit_{name}_cost": ("100000", read_cost_limit) for name in ("above", "inline_above", "optimize_above")},
    "force_parallel_mode": ("off", OneOf(("off", "on", "regress"))),
    "debug_parallel_query": ("off", OneOf(("off", "on", "regress"))),
    **{f"jit_{name}": ("on", read_boolean) for name in ("expressions", "tuple_deforming")},
    "recursive_worktable_factor": ("10", read_real),
    "maintenance_io_concurrency": ("16", Integer("", 0, 1_000)),
    "io_combine_limit": ("128kB", Integer("8kB", 1, 128)),
    "geqo_threshold": ("12", Integer("", 2)),
    "hash_mem_multiplier": ("2", read_real),
    "max_stack_depth": ("2MB", Integer("kB", 100)),
    "min_parallel_index_scan_size": ("512kB", Integer("8kB", 0)),
    "min_parallel_table_scan_size": ("8MB", Integer("8kB", 0)),
    "parallel_leader_participation": ("on", read_boolean),
    "parallel_setup_cost": ("1000", read_real),
    "parallel_tuple_cost": ("0.1", read_real),
    # PostgreSQL's log and its sockets.
    **{f"log_{name}": ("off", read_boolean) for name in ("duration", "lock_waits")},
    **{f"log_min_{name}": ("warning", any_text) for name in ("error_statement", "messages")},
    "log_error_verbosity": ("default", OneOf(("terse", "default", "verbose"))),
    "log_temp_files": ("-1", Integer("kB", -1)),
    **{f"track_{name}": ("on", read_boolean) for name in ("activities", "counts")},
    "track_io_timing": ("off", read_boolean),
    "track_functions": ("none", OneOf(("none", "pl", "all"))),
    "pg_stat_statements.track": ("top", OneOf(("none", "top", "all"))),
    "compute_query_id": ("auto", OneOf(("auto", "regress", "on", "off"))),
    "stats_fetch_consistency": ("none", OneOf(("none", "cache", "snapshot"))),
    "log_parameter_max_length": ("-1", Integer("", -1)),
    "log_parameter_max_length_on_error": ("0", Integer("", -1)),
    "client_connection_check_interval": ("0", DURATION),
    "tcp_user_timeout": ("0", Integer("ms", 0)),
    "log_statement": ("none", OneOf(("none", "ddl", "mod", "all"))),
    **{f"tcp_keepalives_{name}": ("0", Integer("s" * (name != "count"), 0)) for name in ("idle", "interval", "count")},
    "join_collapse_limit": ("8", Integer("", 1)),
    "maintenance_work_mem": ("64MB", Integer("kB", 1_024)),
    "max_parallel_maintenance_workers": ("0", Integer("", 0, 1_024)),
    "max_parallel_workers": ("0", Integer("", 0, 1_024)),
    "max_parallel_workers_per_gather": ("0", Integer("", 0, 1_024)),
    "plan_cache_mode": ("auto", OneOf(("auto", "force_generic_plan", "force_custom_plan"))),
    "random_page_cost": ("4", read_real),
    "seq_page_cost": ("1", read_real),
    "synchronize_seqscans": ("on", read_boolean),
    "temp_buffers": ("8MB", Integer("8kB", 100)),
    # MyNode's search for the nearest vectors is always exact.
    "hnsw.ef_search": ("40", Integer("", 1, 1_000)),
    "hnsw.iterative_scan": ("off", OneOf(("off", "relaxed_order", "strict_order"))),
    "hnsw.max_scan_tuples": ("20000", Integer("", 1)),
    "hnsw.scan_mem_multiplier": ("1", read_real),
    "ivfflat.iterative_scan": ("off", OneOf(("off", "relaxed_order"))),
    "ivfflat.max_probes": ("32768", Integer("", 1, 32_768)),
    "ivfflat.probes": ("1", Integer("", 1, 32_768)),
    # MyNode promises more: every commit is durable, and a transaction that only reads never conflicts.
    "synchronous_commit": ("on", OneOf(("local", "remote_write", "remote_apply", "on", "off"))),
    "default_transaction_deferrable": ("off", read_boolean),
    "transaction_deferrable": ("off", read_boolean),
    # For features that MyNode does not have.
    "default_toast_compression": ("pglz", OneOf(("pglz", "lz4"))),
    "escape_string_warning": ("on", read_boolean),
    "lc_messages": ("C", any_text),
    "gin_pending_list_limit": ("4MB", Integer("kB", 64)),
    "temp_tablespaces": ("", any_text),
    "vacuum_cost_delay": ("0", any_text),
    "vacuum_buffer_usage_limit": ("2MB", Integer("kB")),
    "vacuum_truncate": ("on", read_boolean),
    **{f"vacuum_{name}_age": (str(age), Integer()) for name, age in _VACUUM_AGES.items()},
    "icu_validation_level": ("warning", OneOf(("disabled", *_MESSAGE_LEVELS))),
    "md5_password_warnings": ("on", read_boolean),
    "vacuum_cost_limit": ("200", Integer("", 1, 10_000)),
    "xmlbinary": ("base64", OneOf(("base64", "hex"))),
    "xmloption": ("content", OneOf(("content", "document"))),
}
"""Settings that programs send and that cannot change a result: the default and the reader."""

_EXTRA_CHECKS: Final = SomeOf(("shadowed_variables", "strict_multi_assignment", "too_many_rows"))
SETTINGS: Final[Mapping[str, Setting]] = {
    "application_name": Setting("", "The application's name.", read_label),
    "bytea_output": Setting("hex", "How BYTEA is written as text.", OneOf(("escape", "hex"))),
    "check_function_bodies": Setting("on", "Whether CREATE FUNCTION checks the function's body.", read_boolean),
    "client_encoding": Setting("UTF8", "The client's character set.", read_encoding),
    "client_min_messages": Setting(
        "notice", "The lowest severity of notices that are sent to the client.", OneOf(_MESSAGE_LEVELS)
    ),
    "createrole_self_grant": Setting(
        "",
        "What the creator of a role grants itself besides ADMIN.",
        OneOf(("", "inherit", "set", "inherit, set", "inherit,set", "set, inherit", "set,inherit")),
    ),
    "copy_from_atomic_enabled": Setting(
        "on", "Whether COPY FROM is one transaction. If off, it commits in parts and has no size limit.", read_boolean
    ),
    DATABASE: Setting(FIRST_NAME, "The database in which statements run.", any_text),
    "datestyle": Setting("ISO, MDY", "The format of dates, and the order of the fields in 01/02/03.", read_date_style),
    "deadlock_timeout": Setting("1s", "No effect: a deadlock is found as soon as it arises.", Integer("ms", least=1)),
    DEFAULT_ISOLATION: Setting(SERIALIZABLE, "The isolation level of new transactions.", OneOf(LEVELS)),
    DEFAULT_READ_ONLY: Setting("off", "Whether new transactions are READ ONLY.", read_boolean),
    "default_text_search_config": Setting("pg_catalog.english", "For text search functions that name none.", any_text),
    "extra_float_digits": Setting(
        "1", "Above 0, floats are written exactly; otherwise with 15 or 6 digits plus this.", Integer("", -15, 3)
    ),
    FOLLOWERS_AS_STANDBYS: Setting("off", "Whether followers tell drivers that they are standbys.", read_boolean),
    HISTORY_RETENTION: Setting(
        str(RETENTION_ENTRIES), "How long old versions are kept, as a duration or in log entries; set by ALTER SYSTEM."
    ),
    "idle_in_transaction_session_timeout": Setting(
        "0",
        "Rolls back a transaction that is idle this long. With 0, the node's limit for writers applies.",
        DURATION,
    ),
    IN_HOT_STANDBY: Setting("off", f"Whether this node is a follower, and {FOLLOWERS_AS_STANDBYS} is on."),
    "intervalstyle": Setting("postgres", "How intervals are shown.", OneOf(STYLES)),
    "lock_timeout": Setting("0", "How long a statement waits for a lock; 0: no limit.", DURATION),
    "max_index_keys": Setting("32", "The limit of index columns that is reported to clients."),
    "max_identifier_length": Setting(str(MAX_IDENTIFIER_BYTES), "The maximum length of a name, in bytes."),
    **{
        f"pg_trgm.{kind}similarity_threshold": Setting(value, f"The least similarity for {symbol}.", read_fraction)
        for kind, value, symbol in (("", "0.3", "%"), ("word_", "0.6", "<%"), ("strict_word_", "0.5", "<<%"))
    },
    "plpgsql.check_asserts": Setting("on", "Whether ASSERT checks its condition.", read_boolean),
    **{
        f"plpgsql.extra_{kind}": Setting("none", f"The additional checks that give {kind}.", _EXTRA_CHECKS)
        for kind in ("errors", "warnings")
    },
    ROLE: Setting(NO_ROLE, "The role whose privileges apply instead of the user's; see SET ROLE.", any_text),
    "row_security": Setting("on", "With off, a statement fails if policies would apply to it.", read_boolean),
    REPLICATION_ROLE: Setting(
        "origin", "With replica, foreign keys and ordinary triggers are off.", OneOf(("origin", "replica", "local"))
    ),
    "scram_iterations": Setting(
        str(ITERATIONS), "How many iterations of SCRAM protect a new password.", Integer("", 1, MAX_ITERATIONS)
    ),
    SEARCH_PATH: Setting(
        DEFAULT_PATH,
        "Schemas in which names without a schema are looked up, in this order.",
        read_search_path,
    ),
    "server_encoding": Setting("UTF8", "The database's character set."),
    "server_version": Setting(SERVER_VERSION, "The compatible PostgreSQL version, and MyNode's version."),
    "server_version_num": Setting(str(POSTGRESQL_VERSION_NUMBER), "The PostgreSQL version as a number."),
    BACKUP_URL: Setting("", "Where the continuous backup goes, in place of the nodes' own setting.", read_backup_url),
    BACKUP_RETENTION: Setting(BACKUP_AGE("", str(BACKUP_RETENTION_S)), "How far that backup goes back.", BACKUP_AGE),
    UPGRADE_TRIAL: Setting(
        TRIAL_LENGTH("", str(UPGRADE_TRIAL_S)), "How long nodes can go back after an upgrade.", TRIAL_LENGTH
    ),
    CRON_ZONE: Setting("GMT", "The time zone of the schedules of pg_cron.", read_time_zone),
    SLOW_STATEMENTS: Setting("-1", "Statements that take at least this long are logged; -1: none.", SLOW_DURATION),
    SLOT_LIMIT: Setting(
        SLOT_SIZE("", str(SLOT_BYTES // MIB)), "A replication slot that is further behind is lost.", SLOT_SIZE
    ),
    AUTHORIZATION: Setting(SUPERUSER, "The user of the session; a superuser can change it.", any_text),
    "statement_timeout": Setting(
        "0", "A statement that takes longer is cancelled; 0: no limit. Until it is set, the client decides.", DURATION
    ),
    "temp_file_limit": Setting(
        _FILE_SIZE("", str(TEMPORARY_FILE_BYTES // KIB)), "The temporary file of a statement; -1: no limit.", _FILE_SIZE
    ),
    "timezone": Setting("UTC", "The time zone in which dates and times are read and shown.", read_time_zone),
    TRACING: Setting("off", "Trace statements, for SHOW TRACE.", read_boolean),
    "wal_sender_timeout": Setting("1min", "A consumer of changes that is silent for this long is sent away.", DURATION),
    "work_mem": Setting(
        _WORK_SIZE("", str(WORK_BYTES // KIB)), "The memory of a sort or hash table before it spills.", _WORK_SIZE
    ),
    ISOLATION: Setting(SERIALIZABLE, "The isolation level of this transaction.", OneOf(LEVELS)),
    READ_ONLY: Setting("off", "Whether this transaction is READ ONLY.", read_boolean),
    **{name: Setting(value, _ONLY_SHOWN) for name, value in _OF_POSTGRESQL.items()},
    **{name: Setting(value, _ONLY_SHOWN) for name, (value, _) in _SIZES_OF_POSTGRESQL.items()},
    **{name: Setting(value, "Cannot be changed.") for name, value in _FACTS.items()},
    **{
        name: Setting(value, "Other values are not supported.", only(value, *synonyms, read=read))
        for name, (read, value, *synonyms) in _FIXED.items()
    },
    **{name: Setting(value, "Has no effect.", read) for name, (value, read) in _WITHOUT_EFFECT.items()},
}
