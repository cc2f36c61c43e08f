"""The rows of large objects.

| table                   | key          | other columns                                           |
|-------------------------|--------------|---------------------------------------------------------|
| pg_largeobject_metadata | oid          | the owner's id; the grantees' ids, and their privileges |
| pg_largeobject          | loid, pageno | up to `PAGE_BYTES` of data                              |
| pg_largeobject_comment  | oid          | the comment                                             |

An object ends with its last page. Pages before that can be short or missing; such holes are read as zeros.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from typing import Any, Final

from mynode.base.frozen import Frozen
from mynode.base.ids import Version
from mynode.base.pausing import pause_if_due, with_pauses
from mynode.base.sql_errors import UndefinedObjectError
from mynode.mvcc.history import historic_view
from mynode.mvcc.locks import FOR_NO_KEY_UPDATE, FOR_SHARE
from mynode.mvcc.transaction import Transaction
from mynode.mvcc.view import ReadView
from mynode.relation.catalog import Catalog, new_id, put_table
from mynode.relation.fates import last_version
from mynode.relation.keys import ABOVE, table_record_key
from mynode.relation.names import INTERNAL
from mynode.relation.roles import OWNER, Grant
from mynode.relation.rows import TableRows
from mynode.relation.schema import Column, PrimaryKey, Table, new_table
from mynode.values.types import BIGINT, BYTEA, INTEGER, MAX_INTEGER, OID, TEXT, TEXT_ARRAY, SqlType, array_of

PAGE_BYTES: Final = 2_048
"""As in PostgreSQL, because clients can see the pages."""
MAX_OBJECT_BYTES: Final = MAX_INTEGER * PAGE_BYTES


def _draft(name: str, key: tuple[int, ...], **types: SqlType) -> Table:
    columns = tuple(Column(column, type_, True, slot) for slot, (column, type_) in enumerate(types.items()))
    return new_table(name, columns, PrimaryKey(f"{name}_index", key), INTERNAL)


_DRAFTS: Final = (
    _draft("pg_largeobject_metadata", (0,), oid=OID, owner=BIGINT, roles=array_of(BIGINT) or BIGINT, acl=TEXT_ARRAY),
    _draft("pg_largeobject", (0, 1), loid=OID, pageno=INTEGER, data=BYTEA),
    _draft("pg_largeobject_comment", (0,), oid=OID, comment=TEXT),
)


class LargeObject(Frozen):
    """Who may use a large object."""

    oid: int
    owner: int
    grants: tuple[Grant, ...] = ()


def _encoded(grant: Grant) -> str:
    """The privileges, and after a slash their grantor unless that is the owner."""
    return grant.privileges if grant.grantor == OWNER else f"{grant.privileges}/{grant.grantor}"


def _decoded(role: int, text: str) -> Grant:
    privileges, _, grantor = text.partition("/")
    return Grant(role, privileges, int(grantor or OWNER))


def missing(oid: int) -> UndefinedObjectError:
    """The error for an unknown oid."""
    return UndefinedObjectError(f"large object {oid} does not exist")


def create_tables(transaction: Transaction) -> None:
    """Create the tables, for the database's first large object."""
    for draft in _DRAFTS:
        transaction.get(table_record_key(draft.key, transaction.database))
        put_table(transaction, replace(draft, id=new_id(transaction)))


class Store:
    """The large objects of one database. Each method reads or writes through the transaction that it is given."""

    __slots__ = ("_comments", "_objects", "_pages")

    def __init__(self, catalog: Catalog) -> None:
        self._objects, self._pages, self._comments = (TableRows(catalog.internal_tables[t.name]) for t in _DRAFTS)

    @staticmethod
    def of(catalog: Catalog, transaction: Transaction) -> Store | None:
        """None if the database has never had a large object."""
        transaction.get(table_record_key(_DRAFTS[0].key, catalog.database))
        if catalog.internal_tables and Store not in catalog.derived:
            catalog.derived[Store] = Store(catalog)
        found: Store | None = catalog.derived.get(Store)
        return found

    # --- objects ------------------------------------------------------------------------------------------------------

    def objects(self, transaction: Transaction, oid: int | None = None) -> Iterator[LargeObject]:
        """All objects, or the one with this oid."""
        for number, owner, roles, privileges in _rows(transaction, self._objects, oid):
            yield LargeObject(number, owner, tuple(map(_decoded, roles, privileges)))

    def find(self, transaction: Transaction, oid: int) -> LargeObject | None:
        """The object with this oid, if there is one."""
        return next(self.objects(transaction, oid), None)

    def last(self, newest: ReadView, old: LargeObject, since: Version) -> LargeObject:
        """What has become of an object of that version. If it was removed, only its last owner has privileges.

        Another object may have taken its oid, so this follows the whole history of its row.
        """

        def at(version: Version) -> LargeObject | None:
            return self.find(Transaction(historic_view(newest, version), record_reads=False), old.oid)

        key, version = self._objects.encode_key((old.oid,)), newest.version
        last = self.find(Transaction(newest, record_reads=False), old.oid) or old
        while version > since:
            if at(version) is None:
                version = last_version(since, version, lambda each: at(each) is not None)
                last = replace(at(version) or old, grants=())
            version = historic_view(newest, version).newest_in(key, key + b"\0") - 1
        return last

    def put(self, transaction: Transaction, changed: LargeObject) -> None:
        """Store a new object, or a new owner and privileges."""
        roles, privileges = tuple(grant.role for grant in changed.grants), tuple(map(_encoded, changed.grants))
        _put(transaction, self._objects, changed.oid, changed.owner, roles, privileges)

    def remove(self, transaction: Transaction, oid: int) -> None:
        """Delete an object with its data and its comment."""
        _delete(transaction, self._objects.encode_key((oid,)))
        self._remove_pages(transaction, oid, 0)
        self.set_comment(transaction, oid, None)

    def comments(self, transaction: Transaction, oid: int | None = None) -> Iterator[tuple[Any, ...]]:
        """The oid and the text of all comments, or of one object's."""
        return _rows(transaction, self._comments, oid)

    def set_comment(self, transaction: Transaction, oid: int, text: str | None) -> None:
        """Store a comment, or delete it."""
        key = self._comments.encode_key((oid,))
        if text is not None:
            _put(transaction, self._comments, oid, text)
        elif transaction.get(key) is not None:
            _delete(transaction, key)

    # --- data ---------------------------------------------------------------------------------------------------------

    def pages(self, transaction: Transaction, oid: int | None = None) -> Iterator[tuple[Any, ...]]:
        """The rows of `pg_largeobject`: all, or those of one object."""
        return _rows(transaction, self._pages, oid)

    def range_of(self, oid: int, first_page: int = 0) -> tuple[bytes, bytes]:
        """The half-open key range of an object's pages."""
        return self._pages.encode_key((oid, first_page)), self._pages.encode_key((oid,)) + ABOVE

    def size_bytes(self, transaction: Transaction, oid: int) -> int:
        """The length of an object."""
        for _, record in transaction.scan(*self.range_of(oid), reverse=True):
            number, data = self._page(record)
            return number * PAGE_BYTES + len(data)
        return 0

    def read(self, transaction: Transaction, oid: int, offset: int, length: int) -> bytes:
        """These bytes of an object, which must not end before them."""
        if length <= 0:
            return b""
        low, high = (self._pages.encode_key((oid, each // PAGE_BYTES)) for each in (offset, offset + length - 1))
        start, found = offset - offset % PAGE_BYTES, bytearray(offset % PAGE_BYTES + length)
        for _, record in with_pauses(transaction.scan(low, high + b"\0")):
            number, data = self._page(record)
            at = number * PAGE_BYTES - start
            found[at : at + len(data)] = data
        return bytes(memoryview(found)[offset - start : offset - start + length])

    def write(self, transaction: Transaction, oid: int, offset: int, data: bytes) -> None:
        """Overwrite or append bytes."""
        transaction.notes.ask(self._objects.encode_key((oid,)), FOR_SHARE)  # The gate knows only of the pages.
        done = 0
        while done < len(data):
            pause_if_due()
            number, at = divmod(offset + done, PAGE_BYTES)
            piece = data[done : done + PAGE_BYTES - at]
            old = self._data_of(transaction, oid, number)
            _put(transaction, self._pages, oid, number, old[:at].ljust(at, b"\0") + piece + old[at + len(piece) :])
            done += len(piece)

    def truncate(self, transaction: Transaction, oid: int, length: int) -> None:
        """Shorten an object, or lengthen it by a hole."""
        transaction.notes.ask(self._objects.encode_key((oid,)), FOR_NO_KEY_UPDATE)  # No page may appear meanwhile.
        number, kept = divmod(length, PAGE_BYTES)
        data = self._data_of(transaction, oid, number)
        self._remove_pages(transaction, oid, number)
        _put(transaction, self._pages, oid, number, data[:kept].ljust(kept, b"\0"))

    def _data_of(self, transaction: Transaction, oid: int, number: int) -> bytes:
        record = transaction.get(self._pages.encode_key((oid, number)))
        return b"" if record is None else self._page(record)[1]

    def _page(self, record: bytes) -> tuple[int, bytes]:
        row: tuple[Any, ...] = self._pages.decode(record)
        return row[1], row[2]

    def _remove_pages(self, transaction: Transaction, oid: int, first_page: int) -> None:
        for key, _ in with_pauses(transaction.scan(*self.range_of(oid, first_page))):
            _delete(transaction, key)


def _rows(transaction: Transaction, rows: TableRows, oid: int | None) -> Iterator[tuple[Any, ...]]:
    low = rows.low if oid is None else rows.encode_key((oid,))
    if oid is not None and len(rows.table.primary_key.columns if rows.table.primary_key else ()) == 1:
        return map(rows.decode, filter(None, [transaction.get(low)]))
    return (rows.decode(record) for _, record in with_pauses(transaction.scan(low, low + ABOVE)))


def _put(transaction: Transaction, rows: TableRows, *row: Any) -> None:
    transaction.recorded_events()  # Large objects are not published, but a commit must say that it lacks no event.
    transaction.put(rows.key_of(row), rows.encode(row))


def _delete(transaction: Transaction, key: bytes) -> None:
    transaction.recorded_events()
    transaction.delete(key)
