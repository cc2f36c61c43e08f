"""The prepared statements of PostgreSQL's protocol, and how their parameters are read."""

from __future__ import annotations

import re
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import cached_property
from itertools import chain, repeat
from typing import Final, TypeAlias

from mynode.base.errors import ProtocolViolationError
from mynode.base.limits import MAX_STATEMENT_BYTES
from mynode.postgres.codec import Codec
from mynode.postgres.formats import bound_types, decoder, early_decoder, spread, type_name_of
from mynode.postgres.kept_memory import ENTRY_BYTES
from mynode.postgres.requests import Bind
from mynode.postgres.session import first_word
from mynode.session.api import ColumnInfo, TypeNames, Value
from mynode.values.types import TEXT, UNKNOWN, SqlType, type_of_oid

Description: TypeAlias = tuple[tuple[int, ...], tuple[ColumnInfo, ...]]

DECODERS_KEPT: Final = 128
"""A statement with more parameters does not remember how to read them."""
_IS_COPY: Final = re.compile(r"(?>(?:\s++|--[^\n]*+(?:\n|$)|/\*(?s:.)*?\*/)*)copy\b", re.IGNORECASE)
_WRITES: Final = frozenset(("INSERT", "UPDATE", "DELETE"))
_RUN_AHEAD: Final = _WRITES | {"SELECT", "VALUES", "WITH"}
_QUERIES: Final = frozenset(("SELECT", "VALUES", "WITH", "TABLE", "("))
_RETURNING: Final = re.compile("returning", re.IGNORECASE)


def is_copy(sql: str) -> bool:
    """Whether the statement is a COPY. Other statements are ruled out quickly."""
    return len(sql) <= MAX_STATEMENT_BYTES and _IS_COPY.match(sql) is not None


def is_ordinary(sql: str) -> bool:
    """Whether the statement concerns only the session, and not the protocol."""
    return bool(sql.strip()) and not is_copy(sql)


@dataclass
class Statement:
    """A statement that `Parse` or PREPARE has prepared.

    Attributes:
        declared: the oids of the types that the client has declared for the parameters; 0 where the server decides.
        description: the type oids of all parameters, and the columns, after the session was asked for them.
        used: how many of these parameters the statement has. A client can declare more, and then sends values for them.
        inferred: the types of these, as the session has described them.
        known_columns: the columns of its description, or of its first result. It fails if they change.
        codec: that of its last round. It depends on `description`.
        prepare: the whole PREPARE, if SQL has made it.
        shared: an equal statement of all clients, which keeps the codec instead.
    """

    sql: str
    declared: tuple[int, ...] = ()
    description: Description | None = None
    used: int | None = None
    inferred: tuple[SqlType, ...] = ()
    known_columns: tuple[ColumnInfo, ...] = ()
    codec: Codec | None = None
    shared: Statement | None = None
    prepare: str = ""
    layout: object = None
    decoders: Sequence[Callable[[bytes], Value]] = ()
    """For the parameters of the last `Bind`, and of any other with the same `layout`."""

    @classmethod
    def prepared(cls, sql: str, declared: tuple[int, ...]) -> Statement:
        """A new statement. Raises `FeatureNotSupportedError` for an unknown type."""
        for oid in declared:
            type_name_of(oid)
        # Connection pools send an empty statement, `;` or a comment to test a connection.
        return cls(sql, declared, None if sql.strip() else ((), ()))

    def describe(self, types: Sequence[SqlType], columns: tuple[ColumnInfo, ...]) -> Description:
        """Take the session's description."""
        declared = self.declared
        self.inferred = tuple(TEXT if type_ is UNKNOWN else type_ for type_ in types)
        oids = [oid or type_.oid for oid, type_ in zip(chain(declared, repeat(0)), self.inferred, strict=False)]
        self.used, self.codec, self.known_columns = len(oids), None, self.known_columns or columns
        self.description = (*oids, *declared[len(oids) :]), columns
        return self.description

    @cached_property
    def declared_types(self) -> TypeNames:
        """The names of the `declared` types."""
        return tuple(map(type_name_of, self.declared))

    @cached_property
    def can_run_ahead(self) -> bool:
        """Whether the statement has no effect on later requests, except by settings; see `decoders_for`."""
        return first_word(self.sql) in _RUN_AHEAD

    @cached_property
    def may_be_query(self) -> bool:
        """Whether its portals may have a snapshot."""
        return first_word(self.sql) in _QUERIES

    @cached_property
    def is_only_write(self) -> bool:
        """Whether it changes rows and returns none, so that a limit for the rows means nothing."""
        return first_word(self.sql) in _WRITES and _RETURNING.search(self.sql) is None

    @property
    def kept_bytes(self) -> int:
        """Its approximate size in memory."""
        return ENTRY_BYTES + len(self.sql) + len(self.prepare)

    @property
    def parameter_oids(self) -> tuple[int, ...]:
        """The types of the parameters, as far as they are known."""
        return self.declared if self.description is None else self.description[0]

    @property
    def parameter_types(self) -> TypeNames:
        """The types that the client knows for the parameters.

        The statement runs with them, so that the results have the described types.
        """
        return bound_types(self.parameter_oids)

    def needs_description(self, bind: Bind) -> bool:
        """Whether `decoders_for` needs a description that the statement does not have yet."""
        return self.description is None and self._lacks_types(spread(bind.formats, len(bind.values), "parameter"))

    def _lacks_types(self, formats: Sequence[int]) -> bool:
        oids = self.declared
        has_more = bool(oids) and f"${len(oids)}" not in self.sql
        if has_more or not any(formats):
            return has_more
        return len(oids) < len(formats) or any(
            not type_of_oid(oid) and (oid or format_) for oid, format_ in zip(oids, formats, strict=False)
        )

    def decoders_for(self, bind: Bind, *, is_early: bool = False) -> Sequence[Callable[[bytes], Value]]:
        """What reads each of these parameters. Raises `ProtocolViolationError`.

        Args:
            is_early: earlier statements have yet to run, and they can change the time zone or a style.
        """
        layout = (bind.formats, len(bind.values), bind.result_formats, self.description, is_early)
        if self.layout == layout:
            return self.decoders
        formats, oids = spread(bind.formats, len(bind.values), "parameter"), self.declared
        if self.description is not None:
            if len(bind.result_formats) > 1 and self.description[1]:
                spread(bind.result_formats, len(self.description[1]), "result")
            if self._lacks_types(formats):
                oids = self.description[0]
        if any(formats) and len(oids) != len(formats):
            raise ProtocolViolationError(
                f"bind message supplies {len(formats)} parameters, but the statement requires {len(oids)}"
            )
        decoder_of = early_decoder if is_early else decoder
        decoders = [
            decoder_of(type_of_oid(oid) or (inferred if format_ else UNKNOWN), format_)
            for oid, inferred, format_ in zip(
                chain(oids, repeat(0)), chain(self.inferred, repeat(UNKNOWN)), formats, strict=False
            )
        ]
        if len(bind.values) + len(bind.result_formats) <= DECODERS_KEPT:
            self.layout, self.decoders = layout, decoders
        return decoders
