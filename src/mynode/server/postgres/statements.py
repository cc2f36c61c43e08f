"""The prepared statements of PostgreSQL's protocol, and how their parameters are read."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from itertools import chain, repeat
from typing import Final, TypeAlias

from msgspec import Struct

from mynode.base.caches import cached
from mynode.base.errors import ProtocolViolationError
from mynode.server.postgres.formats import bound_types, decoder, early_decoder, spread, type_name_of
from mynode.server.postgres.kept_memory import ENTRY_BYTES
from mynode.server.postgres.requests import Bind
from mynode.session.api import ColumnInfo, TypeNames, Value
from mynode.sql.syntax.outline import Kind, kind_of, may_lack_parameter, may_return_rows
from mynode.values.types import TEXT, UNKNOWN, SqlType, type_of_oid

Description: TypeAlias = tuple[tuple[int, ...], tuple[ColumnInfo, ...]]

DECODERS_KEPT: Final = 128
"""A statement with more parameters does not remember how to read them."""
_WITH_ROWS: Final = Kind.QUERY, Kind.CHANGE

Decoders: TypeAlias = Sequence[Callable[[bytes], Value]]


class Statement(Struct, eq=False):
    """A statement that `Parse` or PREPARE has prepared, or one of a `Query`.

    Attributes:
        declared: the oids of the types that the client has declared for the parameters; 0 where the server decides.
        parameter_types: the types that the client knows for the parameters. The statement runs with them, so that the
            results have the described types.
        description: the type oids of all parameters, and the columns, after the session was asked for them.
        used: how many of these parameters the statement has. A client can declare more, and then sends values for them.
        inferred: the types of these, as the session has described them.
        known_columns: the columns of its description, or of its first result. It fails if they change.
        prepare: the whole PREPARE, if SQL has made it.
        decoders: for the parameters of the last `Bind`, and of any other with the same `layout`.
    """

    sql: str
    kind: Kind
    declared: tuple[int, ...] = ()
    parameter_types: TypeNames = ()
    description: Description | None = None
    used: int | None = None
    inferred: tuple[SqlType, ...] = ()
    known_columns: tuple[ColumnInfo, ...] = ()
    prepare: str = ""
    layout: object = None
    decoders: Decoders = ()
    _is_only_write: bool | None = None

    @classmethod
    def of(cls, sql: str, declared: tuple[int, ...] = ()) -> Statement:
        """A new statement. Raises `FeatureNotSupportedError` for an unknown type."""
        # Connection pools send an empty statement, `;` or a comment to test a connection.
        kind = kind_of(sql)
        return cls(sql, kind, declared, _bound_types(declared), ((), ()) if kind is Kind.EMPTY else None)

    def describe(self, types: Sequence[SqlType], columns: tuple[ColumnInfo, ...]) -> Description:
        """Take the session's description."""
        declared = self.declared
        self.inferred = tuple(TEXT if type_ is UNKNOWN else type_ for type_ in types)
        oids = [oid or type_.oid for oid, type_ in zip(chain(declared, repeat(0)), self.inferred, strict=False)]
        self.used, self.layout, self.known_columns = len(oids), None, self.known_columns or columns
        self.description = (*oids, *declared[len(oids) :]), columns
        self.parameter_types = bound_types(self.description[0])
        return self.description

    @property
    def declared_types(self) -> TypeNames:
        """The names of the `declared` types."""
        return tuple(map(type_name_of, self.declared))

    @property
    def can_run_ahead(self) -> bool:
        """Whether the statement has no effect on later requests, except by settings; see `choose_decoders`."""
        return self.kind in _WITH_ROWS

    @property
    def is_only_write(self) -> bool:
        """Whether it changes rows and returns none, so that a limit for the rows means nothing."""
        if self._is_only_write is None:
            self._is_only_write = self.kind is Kind.CHANGE and not may_return_rows(self.sql)
        return self._is_only_write

    @property
    def kept_bytes(self) -> int:
        """Its approximate size in memory."""
        return ENTRY_BYTES + len(self.sql) + len(self.prepare)

    @property
    def parameter_oids(self) -> tuple[int, ...]:
        """The types of the parameters, as far as they are known."""
        return self.declared if self.description is None else self.description[0]

    def needs_description(self, bind: Bind) -> bool:
        """Whether `choose_decoders` needs a description that the statement does not have yet."""
        if self.description is not None:
            return False
        return self._has_unused() or (any(bind.formats) and _lacks_types(self.declared, bind.formats, len(bind.values)))

    def _has_unused(self) -> bool:
        return bool(self.declared) and may_lack_parameter(self.sql, len(self.declared))

    def choose_decoders(self, bind: Bind, *, is_early: bool) -> Decoders:
        """What reads each of these parameters. Raises `ProtocolViolationError`.

        Args:
            is_early: earlier statements have yet to run, and they can change the time zone or a style.
        """
        oids, count = self.declared, len(bind.values)
        if self.description is not None:
            if len(bind.result_formats) > 1 and self.description[1]:
                spread(bind.result_formats, len(self.description[1]), "result")
            if self._has_unused() or _lacks_types(oids, bind.formats, count):
                oids = self.description[0]
        inferred = self.inferred if any(bind.formats) else ()
        if count + len(bind.result_formats) > DECODERS_KEPT:
            return _decoders((oids, inferred, bind.formats, count, is_early))
        self.decoders = _kept_decoders((oids, inferred, bind.formats, count, is_early))
        self.layout = bind.formats, count, bind.result_formats, is_early
        return self.decoders


@cached(100, len)
def _bound_types(declared: tuple[int, ...]) -> TypeNames:
    for oid in declared:
        type_name_of(oid)
    return bound_types(declared)


def _lacks_types(oids: Sequence[int], given: Sequence[int], count: int) -> bool:
    """Whether the declared types are not enough to read binary parameters."""
    formats = spread(given, count, "parameter")
    pairs = zip(oids, formats, strict=False)
    return any(formats) and (len(oids) < count or any(not type_of_oid(oid) and (oid or form) for oid, form in pairs))


def _decoders(layout: tuple[tuple[int, ...], tuple[SqlType, ...], tuple[int, ...], int, bool]) -> Decoders:
    oids, inferred, given, count, is_early = layout
    formats, decoder_of = spread(given, count, "parameter"), early_decoder if is_early else decoder
    if any(formats) and len(oids) != count:
        raise ProtocolViolationError(
            f"bind message supplies {count} parameters, but the statement requires {len(oids)}"
        )
    return [
        decoder_of(type_of_oid(oid) or (type_ if format_ else UNKNOWN), format_)
        for oid, type_, format_ in zip(chain(oids, repeat(0)), chain(inferred, repeat(UNKNOWN)), formats, strict=False)
    ]


_kept_decoders: Final = cached(100, lambda layout: layout[3])(_decoders)
