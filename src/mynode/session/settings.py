"""The settings of a session, for SET, RESET and SHOW. Each kind of setting checks its values.

Names and values are those of PostgreSQL. A value is kept as the text that SHOW returns. Values that MyNode does not
support are rejected:

    SET statement_timeout = 60000        SHOW statement_timeout    ─►  1min
    SET datestyle = 'SQL, DMY'           ERROR: parameter "datestyle" can only be "ISO, MDY" here, not "SQL, DMY"
"""

from __future__ import annotations

import re
from collections.abc import Callable, Container, Mapping
from dataclasses import dataclass, field, replace
from datetime import UTC, tzinfo
from difflib import get_close_matches
from functools import cached_property
from typing import Final
from zoneinfo import ZoneInfo

from mynode.base.frozen import Frozen
from mynode.base.limits import MAX_IDENTIFIER_BYTES, MAX_SESSION_SETTINGS, MAX_SETTING_BYTES, RETENTION_ENTRIES
from mynode.base.sql_errors import (
    CannotChangeSettingError,
    FeatureNotSupportedError,
    InvalidParameterValueError,
    ProgramLimitExceededError,
    UndefinedSettingError,
)
from mynode.base.versions import POSTGRESQL_VERSION_NUMBER, SERVER_VERSION
from mynode.relation.catalog import FIRST_NAME
from mynode.relation.names import DEFAULT_PATH, SearchPath, read_path
from mynode.relation.roles import FIRST_IDENTITY, SUPERUSER, Identity
from mynode.session.api import ColumnInfo, Notice, Row
from mynode.session.tracing import COLUMNS as TRACE_COLUMNS
from mynode.sql.syntax import ast
from mynode.sql.syntax.keywords import quoted
from mynode.values.interval_texts import STYLES, USUAL_STYLE
from mynode.values.time_zones import zone_named

DATABASE: Final = "database"
"""The setting that contains the session's database; see `relation.databases`."""
ROLE: Final = "role"
"""The setting of SET ROLE."""
AUTHORIZATION: Final = "session_authorization"
"""The setting of SET SESSION AUTHORIZATION."""
SEARCH_PATH: Final = "search_path"
"""The setting that `relation.names` describes."""
NO_ROLE: Final = "none"
REPORTED: Final = ("timezone", "application_name", "intervalstyle")
"""The settings that PostgreSQL reports to its clients after each change."""
TRACING: Final = "tracing"
"""The setting that turns traces on; see `session.tracing`."""
TRACE: Final = "trace"
"""Not a setting: `SHOW TRACE` shows the last trace."""
HISTORY_RETENTION: Final = "history_retention"
ISOLATION_LEVELS: Final = "isolation_levels"
"""The two settings that only ALTER SYSTEM can change; see `session.system_settings`."""
ISOLATION: Final = "transaction_isolation"
READ_ONLY: Final = "transaction_read_only"
"""The two settings that belong to a transaction; see `session.transaction_block`."""
DEFAULT_ISOLATION: Final = "default_transaction_isolation"
DEFAULT_READ_ONLY: Final = "default_transaction_read_only"
SERIALIZABLE: Final = "serializable"
LEVELS: Final = (SERIALIZABLE, "repeatable read", "read committed", "read uncommitted")
"""The isolation levels, the strongest first."""
WITHOUT_LIMITS: Final = {DEFAULT_READ_ONLY: "off", ROLE: NO_ROLE, "statement_timeout": "0"}
"""What the node's own sessions set, so that no stored default stops their work."""
_MAX_DURATION_MS: Final = 24 * 3_600_000
_UNITS_MS: Final = {"ms": 1, "s": 1_000, "min": 60_000, "h": 3_600_000, "d": 86_400_000}
_HOURS: Final = re.compile(r"-?[0-9]{1,2}(?:\.[0-9]{1,4})?", re.ASCII)
_DURATION: Final = re.compile(r"\s*([0-9]{1,12})\s*([a-z]*)\s*")


class Setting(Frozen):
    """The definition of a setting: its default and the values that it accepts.

    Attributes:
        default: the value before any SET, and after RESET.
        read: takes the name and the value of a SET, and returns the text to keep. Raises `InvalidParameterValueError`
            or `FeatureNotSupportedError`. None means that SET cannot change the setting.
    """

    default: str
    description: str
    read: Callable[[str, str], str] | None = None


@dataclass(frozen=True)
class Settings:
    """The values that a session has set. It is immutable.

    Attributes:
        session: the values of SET.
        local: the values of SET LOCAL. They hide those of SET until the transaction ends.
        initial: the values from the client's start-up, to which RESET returns.
        defaults: the stored defaults (`relation.defaults`), which all other values hide.
    """

    session: Mapping[str, str] = field(default_factory=dict)
    local: Mapping[str, str] = field(default_factory=dict)
    initial: Mapping[str, str] = field(default_factory=dict)
    defaults: Mapping[str, str] = field(default_factory=dict)

    def set(self, name: str, text: str | None, *, local: bool = False, position: int | None = None) -> Settings:
        """A copy with one setting changed. If `text` is None, the setting returns to its default.

        Raises the errors of `read_value`, or `ProgramLimitExceededError` if there are too many settings.
        """
        text = read_value(name, self.initial.get(name) if text is None else text, position)
        if local:
            text = self.defaults.get(name, find_setting(name, position).default) if text is None else text
            return self._bounded(replace(self, local={**self.local, name: text}))
        others = {key: value for key, value in self.session.items() if key != name}
        hidden = {key: value for key, value in self.local.items() if key != name}
        return self._bounded(replace(self, session=others if text is None else {**others, name: text}, local=hidden))

    def reset(self, kept: Container[str] = (DATABASE, ROLE, AUTHORIZATION)) -> Settings:
        """The settings after RESET ALL.

        The session stays in its database, because connection pools send RESET ALL between two users of a connection.
        """
        remaining = {name: value for name, value in self.session.items() if name in kept}
        return replace(self, session={**self.initial, **remaining}, local={})

    @cached_property
    def changed(self) -> Mapping[str, str]:
        """The current values of the settings that were set in any way."""
        return {**self.defaults, **self.session, **self.local}

    def get(self, name: str, position: int | None = None) -> str:
        """The current value. Raises `UndefinedSettingError`."""
        found = self.changed.get(name)
        return find_setting(name, position).default if found is None else found

    def without_local(self) -> Settings:
        """The settings after the end of a transaction."""
        return replace(self, local={}) if self.local else self

    def milliseconds(self, name: str) -> int:
        """The value of a setting that is a duration. 0 means no limit."""
        found = self.changed.get(name, SETTINGS[name].default)
        return 0 if found == "0" else _milliseconds(name, found)

    @cached_property
    def isolation(self) -> str:
        """The level that new transactions ask for: one of `LEVELS`."""
        return self.get(DEFAULT_ISOLATION)

    @cached_property
    def has_levels(self) -> bool:
        """Whether levels below SERIALIZABLE take effect."""
        return self.get(ISOLATION_LEVELS) == "on"

    @cached_property
    def is_read_only(self) -> bool:
        """Whether new transactions are READ ONLY."""
        return self.get(DEFAULT_READ_ONLY) == "on"

    @cached_property
    def lock_timeout_ms(self) -> int:
        """How long a statement waits for a lock. 0 means no limit."""
        return self.milliseconds("lock_timeout")

    @cached_property
    def deadlock_timeout_ms(self) -> int:
        """How long a statement waits for a lock before it is checked for a deadlock."""
        return self.milliseconds("deadlock_timeout")

    @cached_property
    def reported(self) -> Mapping[str, str]:
        """The values of the `REPORTED` settings."""
        return {name: self.get(name) for name in REPORTED}

    @cached_property
    def time_zone(self) -> tzinfo:
        """The time zone of the session's statements."""
        found = self.changed.get("timezone")
        return UTC if found is None else zone_named(found)

    @cached_property
    def interval_style(self) -> str:
        """The style in which the session's statements write intervals."""
        return self.changed.get("intervalstyle", USUAL_STYLE)

    def search_path(self, role: str) -> SearchPath:
        """The schemas in which the session's statements look up names, given the current role."""
        return read_path(self.changed.get(SEARCH_PATH, DEFAULT_PATH), role)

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
        least = _MESSAGE_LEVELS.index(self.get("client_min_messages"))
        return tuple(notice for notice in notices if _MESSAGE_LEVELS.index(notice.severity.lower()) >= least)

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

    def _bounded(self, settings: Settings) -> Settings:
        if len(settings.session) + len(settings.local) > MAX_SESSION_SETTINGS:
            raise ProgramLimitExceededError(f"a session can have at most {MAX_SESSION_SETTINGS} settings")
        return settings


def find_setting(name: str, position: int | None) -> Setting:
    """The setting with this name.

    An application can use any name with a dot, such as `my.value`. Raises `UndefinedSettingError`.
    """
    found = SETTINGS.get(name)
    if found is not None:
        return found
    if "." in name and len(name.encode()) <= 2 * MAX_IDENTIFIER_BYTES:
        return _OF_APPLICATIONS
    near = get_close_matches(name, SETTINGS, 1)
    raise UndefinedSettingError(
        f'unrecognized configuration parameter "{name}"',
        position=position,
        hint=f'Perhaps you meant "{near[0]}".' if near else "SHOW ALL lists all parameters.",
    )


def read_value(name: str, text: str | None, position: int | None = None) -> str | None:
    """The text that SHOW returns after a SET to this text. None, for the default, stays None.

    Raises:
        UndefinedSettingError, CannotChangeSettingError: there is no such setting, or SET cannot change it.
        InvalidParameterValueError, FeatureNotSupportedError: the setting does not accept the value.
        ProgramLimitExceededError: the value is too long.
    """
    setting = find_setting(name, position)
    if setting.read is None:
        hint = "Use ALTER SYSTEM." if name in (HISTORY_RETENTION, ISOLATION_LEVELS) else None
        raise CannotChangeSettingError(f'parameter "{name}" cannot be changed', position=position, hint=hint)
    if text is None:
        return None
    if len(text) > MAX_SETTING_BYTES or len(text.encode()) > MAX_SETTING_BYTES:
        raise ProgramLimitExceededError(f'the value of "{name}" has more than {MAX_SETTING_BYTES:,} bytes')
    return setting.read(name, text)


def text_of(name: str, values: tuple[str, ...] | None) -> str | None:
    """The values of a SET as one text, as `set_config` takes it. None stands for DEFAULT."""
    return None if values is None else ", ".join(map(quoted, values) if name == SEARCH_PATH else values)


def shows_system(show: ast.Show) -> bool:
    """Whether this SHOW needs the settings of the whole cluster."""
    return show.name in (None, HISTORY_RETENTION)


def shown_columns(show: ast.Show) -> tuple[ColumnInfo, ...]:
    """The columns that SHOW returns."""
    if show.name == TRACE:
        return TRACE_COLUMNS
    names = ("name", "setting", "description") if show.name is None else (show.name,)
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
    return columns, [(name, value(name), find_setting(name, None).description) for name in names]


# --- kinds of values -------------------------------------------------------------------------------------------------


def _any_text(_: str, text: str) -> str:
    return text


def _duration(name: str, text: str) -> str:
    """Reads `250`, `250ms`, `5s` or `1min`.

    Returns a whole number of the largest possible unit: `60000` becomes `1min`.
    """
    milliseconds = _milliseconds(name, text)
    for unit in ("d", "h", "min", "s", "ms"):
        if milliseconds and milliseconds % _UNITS_MS[unit] == 0:
            return f"{milliseconds // _UNITS_MS[unit]}{unit}"
    return "0"


def _milliseconds(name: str, text: str) -> int:
    match = _DURATION.fullmatch(text)
    unit = _UNITS_MS.get(match[2] or "ms") if match else None
    if match is None or unit is None:
        raise InvalidParameterValueError(
            f'invalid value for parameter "{name}": "{text}"',
            hint='Valid units for this parameter are "ms", "s", "min", "h", and "d".',
        )
    milliseconds = int(match[1]) * unit
    if milliseconds > _MAX_DURATION_MS:
        raise InvalidParameterValueError(f'{text} is outside the valid range for parameter "{name}" (0 to 24h)')
    return milliseconds


def _one_of(*known: str, shown: str | None = None) -> Callable[[str, str], str]:
    """Reads one of these words, in upper or lower case.

    If all of them mean the same here, `shown` is what SHOW returns.
    """

    def read(name: str, text: str) -> str:
        word = " ".join(text.lower().split())
        if word not in known:
            raise InvalidParameterValueError(
                f'invalid value for parameter "{name}": "{text}"', hint=f"Available values: {', '.join(known)}."
            )
        return word if shown is None else shown

    return read


def _search_path(_: str, text: str) -> str:
    """Accepts any schemas, even if they do not exist yet."""
    read_path(text)
    return text


def read_boolean(name: str, text: str) -> str:
    """Reads a Boolean value as `on` or `off`. Raises `InvalidParameterValueError`."""
    word = text.strip().lower()
    if word in ("on", "true", "yes", "1"):
        return "on"
    if word in ("off", "false", "no", "0"):
        return "off"
    raise InvalidParameterValueError(f'parameter "{name}" requires a Boolean value')


def _time_zone(name: str, text: str) -> str:
    """Reads the name of a zone, or hours east of UTC. (In POSIX names, hours count to the west.)"""
    if _HOURS.fullmatch(text):
        minutes = round(60 * float(text))
        sign, other = ("+", "-") if minutes >= 0 else ("-", "+")
        hours = f"{abs(minutes) // 60:02d}" + (f":{abs(minutes) % 60:02d}" if minutes % 60 else "")
        text = f"<{sign}{hours}>{other}{hours}"
    try:
        zone = zone_named(text)
    except InvalidParameterValueError:
        raise InvalidParameterValueError(f'invalid value for parameter "{name}": "{text}"') from None
    return str(zone) if isinstance(zone, ZoneInfo) else "UTC" if zone is UTC else text


def _encoding(name: str, text: str) -> str:
    """Ignores everything but letters and digits, as PostgreSQL does: asyncpg sends `'utf-8'` with the quotes."""
    plain = "".join(filter(str.isalnum, text)).lower()
    return _only("UTF8")(name, "UTF8" if plain in ("utf8", "unicode") else text)


def _only(shown: str, *known: str) -> Callable[[str, str], str]:
    """Accepts only `shown` and its synonyms. MyNode does not support PostgreSQL's other values."""
    accepted = {"".join(text.lower().split()) for text in (shown, *known)}

    def read(name: str, text: str) -> str:
        if "".join(text.lower().split()) not in accepted:
            raise FeatureNotSupportedError(f'parameter "{name}" can only be "{shown}" here, not "{text}"')
        return shown

    return read


_MESSAGE_LEVELS: Final = ("debug5", "debug4", "debug3", "debug2", "debug1", "log", "notice", "warning", "error")
_OF_APPLICATIONS: Final = Setting("", "Defined by the application.", _any_text)

SETTINGS: Final[Mapping[str, Setting]] = {
    "application_name": Setting("", "The application's name.", _any_text),
    "bytea_output": Setting("hex", "How BYTEA is shown as text.", _only("hex")),
    "check_function_bodies": Setting("on", "Has no effect: there are no functions to define.", read_boolean),
    "client_encoding": Setting("UTF8", "The client's character set.", _encoding),
    "client_min_messages": Setting(
        "notice",
        "The lowest severity of notices that are sent to the client.",
        _one_of(*_MESSAGE_LEVELS),
    ),
    "copy_from_atomic_enabled": Setting(
        "on", "Whether COPY FROM is one transaction. If off, it commits in parts and has no size limit.", read_boolean
    ),
    DATABASE: Setting(FIRST_NAME, "The database in which statements run.", _any_text),
    "datestyle": Setting("ISO, MDY", "How dates are shown.", _only("ISO, MDY", "ISO", "ISO, YMD", "ISO, DMY")),
    "deadlock_timeout": Setting(
        "1s", "How long a wait for a lock lasts before it is checked for a deadlock.", _duration
    ),
    "default_table_access_method": Setting("heap", "How tables are stored; always heap.", _only("heap")),
    "default_tablespace": Setting("", "Where tables are stored; always the default.", _only("", "pg_default")),
    DEFAULT_ISOLATION: Setting(SERIALIZABLE, "The isolation level of new transactions.", _one_of(*LEVELS)),
    DEFAULT_READ_ONLY: Setting("off", "Whether new transactions are READ ONLY.", read_boolean),
    "escape_string_warning": Setting("on", "Has no effect: there are no such warnings.", read_boolean),
    "extra_float_digits": Setting(
        "1", "Floats are shown exactly, with the fewest digits.", _one_of("0", "1", "2", "3", shown="1")
    ),
    HISTORY_RETENTION: Setting(
        str(RETENTION_ENTRIES), "How long old versions are kept, in log entries; set by ALTER SYSTEM."
    ),
    "idle_in_transaction_session_timeout": Setting(
        "0",
        "Rolls back a transaction that is idle this long. With 0, the node's limit for writers applies.",
        _duration,
    ),
    "intervalstyle": Setting("postgres", "How intervals are shown.", _one_of(*STYLES)),
    ISOLATION_LEVELS: Setting("on", "Whether levels below SERIALIZABLE take effect; set by ALTER SYSTEM."),
    "jit": Setting("off", "Has no effect: SQL is always compiled.", read_boolean),
    "lock_timeout": Setting("0", "How long a statement waits for a lock; 0: no limit.", _duration),
    "max_index_keys": Setting("32", "The limit of index columns that is reported to clients."),
    "max_identifier_length": Setting(str(MAX_IDENTIFIER_BYTES), "The maximum length of a name, in bytes."),
    "row_security": Setting("on", "Has no effect: there are no policies.", read_boolean),
    ROLE: Setting(NO_ROLE, "The role whose privileges apply instead of the user's; see SET ROLE.", _any_text),
    SEARCH_PATH: Setting(
        DEFAULT_PATH,
        "Schemas in which names without a schema are looked up, in this order.",
        _search_path,
    ),
    "server_encoding": Setting("UTF8", "The database's character set."),
    "server_version": Setting(SERVER_VERSION, "The compatible PostgreSQL version, and MyNode's version."),
    "server_version_num": Setting(str(POSTGRESQL_VERSION_NUMBER), "The PostgreSQL version as a number."),
    AUTHORIZATION: Setting(SUPERUSER, "The user of the session; a superuser can change it.", _any_text),
    "standard_conforming_strings": Setting("on", "Backslashes in '...' are literal.", _only("on", "true", "1", "yes")),
    "statement_timeout": Setting(
        "0", "A statement that takes longer is cancelled; 0: no limit. Until it is set, the client decides.", _duration
    ),
    "synchronize_seqscans": Setting("on", "Has no effect: a scan always begins at the first row.", read_boolean),
    "synchronous_commit": Setting("on", "Commits always wait for a majority of the disks.", _only("on")),
    "timezone": Setting("UTC", "The time zone in which dates and times are read and shown.", _time_zone),
    TRACING: Setting("off", "Trace statements, for SHOW TRACE.", read_boolean),
    ISOLATION: Setting(SERIALIZABLE, "The isolation level of this transaction.", _one_of(*LEVELS)),
    "transaction_timeout": Setting("0", "Not supported: only 0.", _only("0")),
    READ_ONLY: Setting("off", "Whether this transaction is READ ONLY.", read_boolean),
    "xmloption": Setting("content", "Has no effect: there is no XML.", _only("content", "document")),
}
