"""A node's configuration: a TOML file, and environment variables `MYNODE_<KEY>`, which take precedence.

| key | environment variable | meaning | default |
|---|---|---|---|
| `node_id` | `MYNODE_NODE_ID` | this node's id in the cluster, from 1 | required |
| `cluster_id` | `MYNODE_CLUSTER_ID` | the cluster's name; nodes refuse peers of other clusters | required |
| `listen` | `MYNODE_LISTEN` | `host:port` on which the node accepts all connections | required |
| `members` | `MYNODE_MEMBERS` | the address of every node by its id; as text `1=host:port,2=…` | this node alone |
| `join` | `MYNODE_JOIN` | addresses of the running cluster that this node joins; not with `members` | |
| `advertise` | `MYNODE_ADVERTISE` | where other nodes reach this one | its address in `members`, or `listen` |
| `cluster_token_file` | `MYNODE_CLUSTER_TOKEN_FILE` | the secret that all nodes share; see docs/operations.md | |
| `ca_file` | `MYNODE_CA_FILE` | the CA's certificate, for TLS; see docs/operations.md | |
| `cert_file` | `MYNODE_CERT_FILE` | this node's certificate | |
| `key_file` | `MYNODE_KEY_FILE` | its private key | in `cert_file` |
| `insecure` | `MYNODE_INSECURE` | accept unencrypted connections from other machines | false |
| `authentication` | `MYNODE_AUTHENTICATION` | `auto`, `required` or `trust`; see docs/operations.md | `auto` |
| `data_dir` | `MYNODE_DATA_DIR` | data directory; in the file, relative to the file's directory | required |
| `tick_ms` | `MYNODE_TICK_MS` | Raft's unit of time, in ms | 50 |
| `heartbeat_ticks` | `MYNODE_HEARTBEAT_TICKS` | ticks between a leader's heartbeats | 2 |
| `election_ticks` | `MYNODE_ELECTION_TICKS` | ticks without a leader before an election | 20 |
| `lease_reads` | `MYNODE_LEASE_READS` | faster reads by leader leases; see docs/operations.md | false |
| `idle_in_transaction_timeout_s` | `MYNODE_IDLE_IN_TRANSACTION_TIMEOUT_S` | limit for idle, writing transactions | 60 |
| `checkpoint_entries` | `MYNODE_CHECKPOINT_ENTRIES` | log entries between checkpoints, and kept behind them | 50000 |
| `log_segment_bytes` | `MYNODE_LOG_SEGMENT_BYTES` | maximum length of a segment of the raft log | 67108864 |
| `statement_timeout_s` | `MYNODE_STATEMENT_TIMEOUT_S` | limit for each statement; 0 for none | 0 |
| `view_timeout_s` | `MYNODE_VIEW_TIMEOUT_S` | how long a transaction or query can read old versions | 300 |
| `max_memory` | `MYNODE_MAX_MEMORY` | for the node's process: `2GiB`, or `50%` of the machine's memory | `75%` |
| `log_min_duration_ms` | `MYNODE_LOG_MIN_DURATION_MS` | log statements that take at least this long; -1 for none | -1 |
| `otlp_traces_url` | `MYNODE_OTLP_TRACES_URL` | where to send traces for OpenTelemetry; see docs/console.md | |
| `log_level` | `MYNODE_LOG_LEVEL` | `debug`, `info`, `warning` or `error` | `info` |
| `log_format` | `MYNODE_LOG_FORMAT` | `console`, `logfmt`, `json`, or `auto`: `console` on a terminal | `auto` |
"""

from __future__ import annotations

import sys
import tomllib
from collections.abc import Mapping
from pathlib import Path
from typing import Annotated, ClassVar, Literal, TypeAlias

from pydantic import (
    BaseModel,
    BeforeValidator,
    ByteSize,
    ConfigDict,
    Field,
    PlainSerializer,
    ValidationError,
    field_validator,
    model_validator,
)
from pydantic_settings import BaseSettings, NoDecode, PydanticBaseSettingsSource, SettingsConfigDict

from mynode.base import limits
from mynode.base.address import Address
from mynode.base.errors import ConfigError
from mynode.base.ids import NodeId
from mynode.base.process_memory import available_bytes

LogLevel: TypeAlias = Literal["debug", "info", "warning", "error"]
LogFormat: TypeAlias = Literal["auto", "console", "logfmt", "json"]


def _address(value: object) -> object:
    if not isinstance(value, str):
        return value
    try:
        return Address.parse(value)
    except ConfigError as error:
        raise ValueError(error.message) from error


def _members(value: object) -> object:
    """Convert `1=host:port,2=host:port` to a table; leave a table unchanged."""
    if not isinstance(value, str):
        return value
    members: dict[str, str] = {}
    for part in filter(None, (part.strip() for part in value.split(","))):
        number, equals, address = part.partition("=")
        if not equals:
            raise ValueError(f'"{part}" is not ID=HOST:PORT')
        if number.strip() in members:
            raise ValueError(f"node {number.strip()} is listed twice")
        members[number.strip()] = address.strip()
    return members


def _addresses(value: object) -> object:
    """Convert `host:port,host:port` to a list; leave a list unchanged."""
    return [part.strip() for part in value.split(",") if part.strip()] if isinstance(value, str) else value


def _memory(value: object) -> object:
    """Convert `50%` to bytes, at least as many as a node needs; leave anything else unchanged."""
    if not isinstance(value, str) or not value.strip().endswith("%"):
        return value
    try:
        share = float(value.strip()[:-1])
    except ValueError as error:
        raise ValueError(f'"{value}" is neither a size, such as 2GiB, nor a percentage, such as 50%') from error
    if not 0 < share <= 100:
        raise ValueError(f"{value} of the memory is not between 0% and 100%")
    available = available_bytes()
    return sys.maxsize if available is None else max(limits.MIN_MEMORY_BYTES, int(available * share / 100))


_Address: TypeAlias = Annotated[Address, NoDecode, BeforeValidator(_address), PlainSerializer(str)]
_NodeNumber: TypeAlias = Annotated[NodeId, Field(ge=1, le=limits.MAX_NODE_ID)]


class NodeConfig(BaseModel):
    """A node's settings; immutable. The table above explains each key."""

    model_config: ClassVar[ConfigDict] = ConfigDict(frozen=True, extra="forbid", arbitrary_types_allowed=True)

    node_id: _NodeNumber
    cluster_id: str = Field(pattern=r"^[A-Za-z0-9_.-]{1,64}$")
    listen: _Address
    members: Annotated[dict[_NodeNumber, _Address], NoDecode, BeforeValidator(_members)] = Field(
        default_factory=dict, validate_default=True
    )
    join: Annotated[tuple[_Address, ...], NoDecode, BeforeValidator(_addresses)] = ()
    advertise: _Address | None = None
    cluster_token_file: Path | None = None
    ca_file: Path | None = None
    cert_file: Path | None = None
    key_file: Path | None = None
    insecure: bool = False
    authentication: Literal["auto", "required", "trust"] = "auto"
    data_dir: Path
    tick_ms: int = Field(default=limits.TICK_MS, ge=1, le=10_000)
    heartbeat_ticks: int = Field(default=limits.HEARTBEAT_TICKS, ge=1, le=1_000)
    election_ticks: int = Field(default=limits.ELECTION_TICKS, ge=3, le=10_000)
    lease_reads: bool = False
    idle_in_transaction_timeout_s: float = Field(default=limits.IDLE_IN_TRANSACTION_TIMEOUT_S, gt=0, le=86_400)
    checkpoint_entries: int = Field(default=limits.CHECKPOINT_ENTRIES, ge=1)
    log_segment_bytes: int = Field(default=limits.SEGMENT_BYTES, ge=4 * limits.KIB, lt=limits.MAX_LOG_BYTES)
    statement_timeout_s: float = Field(default=0, ge=0, le=86_400)
    view_timeout_s: float = Field(default=limits.VIEW_TIMEOUT_S, gt=0, le=86_400)
    max_memory: Annotated[ByteSize, BeforeValidator(_memory), Field(ge=limits.MIN_MEMORY_BYTES)] = Field(
        default="75%", validate_default=True
    )
    log_min_duration_ms: int = Field(default=-1, ge=-1)
    otlp_traces_url: str | None = Field(default=None, pattern=r"^https?://\S+$")
    log_level: LogLevel = "info"
    log_format: LogFormat = "auto"

    @field_validator("members")
    @classmethod
    def _bounded(cls, members: dict[NodeId, Address]) -> dict[NodeId, Address]:
        if len(members) > limits.MAX_PEERS + 1:
            raise ValueError(f"a cluster has at most {limits.MAX_PEERS + 1} nodes, not {len(members)}")
        if len(set(members.values())) < len(members):
            raise ValueError("two nodes have the same address")
        return members

    @model_validator(mode="after")
    def _consistent(self) -> NodeConfig:
        if self.members and self.node_id not in self.members:
            raise ValueError(f"members does not list this node, {self.node_id}")
        if self.members and self.join:
            raise ValueError("members and join cannot be combined: one starts a new cluster, the other joins one")
        if (self.ca_file is None) != (self.cert_file is None) or (self.key_file and not self.cert_file):
            raise ValueError("TLS needs both ca_file and cert_file")
        if 2 * self.heartbeat_ticks >= self.election_ticks:
            raise ValueError(
                "election_ticks must be more than twice heartbeat_ticks, or one lost heartbeat starts an election"
            )
        return self

    @property
    def peers(self) -> Mapping[NodeId, Address]:
        """The other nodes' addresses."""
        return {number: address for number, address in self.members.items() if number != self.node_id}


class _NodeSettings(NodeConfig, BaseSettings):
    """A `NodeConfig` from the environment and, for keys missing there, from the TOML file."""

    model_config: ClassVar[SettingsConfigDict] = SettingsConfigDict(
        env_prefix="MYNODE_", frozen=True, extra="forbid", arbitrary_types_allowed=True
    )

    @classmethod
    def settings_customise_sources(
        cls,
        settings_cls: type[BaseSettings],
        init_settings: PydanticBaseSettingsSource,
        env_settings: PydanticBaseSettingsSource,
        dotenv_settings: PydanticBaseSettingsSource,
        file_secret_settings: PydanticBaseSettingsSource,
    ) -> tuple[PydanticBaseSettingsSource, ...]:
        return env_settings, init_settings


def load_config(path: Path | None) -> NodeConfig:
    """The configuration from the environment and the file `path`, if given. Raises a one-line `ConfigError`."""
    values = _read_toml(path) if path is not None else {}
    for key in ("data_dir", "cluster_token_file", "ca_file", "cert_file", "key_file"):
        if path is not None and isinstance(values.get(key), str):
            values[key] = path.parent / str(values[key])
    try:
        return _NodeSettings.model_validate(values)
    except ValidationError as error:
        if path is None and all(problem["type"] == "missing" for problem in error.errors()):
            raise ConfigError(_nothing_given(error)) from error
        raise ConfigError(_one_line(error, path)) from error


def _read_toml(path: Path) -> dict[str, object]:
    try:
        return dict(tomllib.loads(path.read_text("utf-8-sig")))  # Windows editors begin files with a byte order mark
    except OSError as error:
        raise ConfigError(f"cannot read the configuration {path}: {error.strerror}") from error
    except (tomllib.TOMLDecodeError, UnicodeDecodeError) as error:
        raise ConfigError(f"{path} is not valid TOML: {error}") from error


def _nothing_given(error: ValidationError) -> str:
    keys = ", ".join(f"MYNODE_{problem['loc'][0]}".upper() for problem in error.errors())
    return f"a node needs --config FILE, or {keys} in the environment. `mynode cluster` starts five nodes without them"


def _one_line(error: ValidationError, path: Path | None) -> str:
    problems = []
    for problem in error.errors():
        key = ".".join(str(part) for part in problem["loc"])
        message = problem["msg"].removeprefix("Value error, ")
        problems.append(f"{key}: {message}" if key else message)
    where = f"{path} and the environment" if path is not None else "the environment"
    return f"configuration in {where}: " + "; ".join(problems)
