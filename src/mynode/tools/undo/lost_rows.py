"""The rows that one version has deleted or overwritten in one table. They are collected in a temporary table:

| column        | content                                                                                         |
|---------------|-------------------------------------------------------------------------------------------------|
| `c0`, `c1`, … | the values before the version                                                                   |
| `is_chosen`   | whether the row is to be put back                                                               |
| `image`       | these values as an array of texts, which compares exactly whatever their types and collations   |
| `n`           | without a primary key, the number of the row among those with its image; the two stand for a key |
| `after`       | the image after the version; NULL if the row was gone                                           |
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final, NamedTuple

from mynode.base.errors import OperationRefusedError
from mynode.base.own_settings import EQUALS, OWN_SETTINGS
from mynode.sql.syntax.keywords import always_quoted
from mynode.tools.importer.servers import Connection, hold_table, value, with_path

_SHOWN_ROWS: Final = 20
_SHOWN_CHARS: Final = 60
_CITEXT: Final = "citext/b"
_NAME: Final = "SELECT format('%%s.%%I', relnamespace::regnamespace, relname) FROM pg_class WHERE oid = %s"
_COLUMNS: Final = """SELECT attname, attgenerated <> '',
        CASE WHEN (SELECT typcategory FROM pg_type WHERE oid = atttypid) = 'N'
            THEN pg_get_serial_sequence(attrelid::regclass::text, attname) END,
        EXISTS (SELECT FROM pg_constraint WHERE conrelid = attrelid AND contype = 'p' AND attnum = ANY (conkey)),
        (WITH RECURSIVE chain (id) AS (SELECT atttypid UNION SELECT typbasetype FROM pg_type JOIN chain ON oid = id)
            SELECT CASE WHEN typnamespace <> 'pg_catalog'::regnamespace THEN typname::text || '/' || typtype::text END
            FROM pg_type JOIN chain ON oid = id WHERE typtype <> 'd')
    FROM pg_attribute WHERE attrelid = %s AND attnum > 0 AND NOT attisdropped ORDER BY attnum"""
_RUNS_CODE: Final = """SELECT attname FROM pg_attribute JOIN pg_class c ON c.oid = attrelid
    JOIN pg_attrdef d ON adrelid = attrelid AND adnum = attnum
    JOIN pg_depend ON classid = 'pg_attrdef'::regclass AND objid = d.oid AND refclassid = 'pg_type'::regclass
    JOIN pg_type t ON t.oid = refobjid {}
    WHERE attrelid = %s AND attgenerated = 'v' AND typtype = 'd' AND pg_get_userbyid(relowner) <> current_user"""
"""Another role's virtual columns that cast to a domain, whose checks run as the reader. Release 0.5.0 accepted them."""

type _Image = Sequence[str | None]


class Condition(NamedTuple):
    """A condition on the old rows, and the search path for its names."""

    text: str
    path: str = OWN_SETTINGS["search_path"]


class _Column(NamedTuple):
    """`user_type` is the name and the `typtype` of its type, without domains; None if that is built in."""

    name: str
    is_generated: bool
    sequence: str | None
    is_key: bool
    user_type: str | None

    def as_text(self, value: str) -> str:
        """The owner of a type can define its casts, but not its output."""
        if self.user_type is None:
            return f"{value}::pg_catalog.text"
        return f"CASE WHEN pg_catalog.num_nonnulls({value})::boolean THEN pg_catalog.concat({value}) END"

    def equality(self, value: str, other: _Column, other_value: str) -> str:
        """The condition that a value of this column equals one of the other, without a user's operators and casts."""
        if self.user_type is None and other.user_type is None:
            return f"{value} {EQUALS} {other_value}"
        texts = self.as_text(value), other.as_text(other_value)
        return f" {EQUALS} ".join(f"pg_catalog.lower({each})" if other.user_type == _CITEXT else each for each in texts)


class LostRows:
    """Collects the rows, and chooses those for which `condition` held. Raises `OperationRefusedError`.

    Args:
        has_updates: whether the version has updated any row of the table.
    """

    def __init__(
        self, connection: Connection, oid: int, version: int, condition: Condition, *, has_updates: bool
    ) -> None:
        self._connection, self._has_updates, self._stash = connection, has_updates, f"pg_temp.mynode_undo_{oid}"
        self._oid = oid
        self.name: str = value(connection, _NAME, oid)
        self._columns = list(map(_Column._make, connection.execute(_COLUMNS, (oid,))))
        self._key = [at for at, column in enumerate(self._columns) if column.is_key]
        for then in (version - 1, version):
            self._check_definition(oid, then)
        with connection.transaction(), with_path(connection, condition.path):
            connection.execute(
                f"CREATE TABLE {self._stash} AS SELECT s.*, t.image AS after "
                f"FROM {self._rows(version - 1, condition.text)} s LEFT JOIN {self._rows(version)} t "
                f"ON {self._is_same_row()} WHERE (t.image {EQUALS} s.image) IS NOT TRUE"
            )

    def hold(self) -> None:
        """Keep the table under its name until the transaction ends. Raises `OperationRefusedError`."""
        if hold_table(self._connection, self.name) != self._oid:
            raise OperationRefusedError(f"{self.name} has been replaced by another table")

    def _check_definition(self, oid: int, version: int) -> None:
        def columns(clause: str) -> list[tuple[bytes | None, int, int]]:
            """With their modifiers, because a column with a smaller scale would round the old values."""
            result = self._connection.execute(f"SELECT * FROM {self.name} {clause} LIMIT 0").pgresult
            assert result is not None
            return [(result.fname(at), result.ftype(at), result.fmod(at)) for at in range(result.nfields)]

        then = f"AS OF SYSTEM TIME {version}"
        found = value(self._connection, f"SELECT to_regclass(%s)::oid FROM (SELECT) AS one {then}", self.name)
        with self._connection.transaction():
            self.hold()
            today = columns("")
        if found != oid or columns(then) != today:
            raise OperationRefusedError(
                f"the name or the columns of {self.name} have changed since version {version}",
                hint="Repair it with FOR SYSTEM_TIME in SQL, or use `mynode restore-database`.",
            )
        for clause in (then, ""):
            if (name := value(self._connection, _RUNS_CODE.format(clause), oid)) is not None:
                raise OperationRefusedError(
                    f'the virtual column "{name}" of {self.name} could run its owner\'s code with your rights',
                    hint="Run the command as the table's owner.",
                )

    def _rows(self, version: int | None, condition: str = "false") -> str:
        """The table at a version or now, with all columns of the temporary table but `after`."""
        names = [f"c{at}" for at in range(len(self._columns))]
        texts = (f'{column.as_text(f"c{at}")} COLLATE pg_catalog."C"' for at, column in enumerate(self._columns))
        image = f"ARRAY[{', '.join(texts)}]"
        number = "0" if self._key else f"pg_catalog.row_number() OVER (PARTITION BY {image})"
        table = self.name if version is None else f"{self.name} FOR SYSTEM_TIME AS OF {version}"
        return (
            f"(SELECT *, {image} AS image, {number} AS n "
            f"FROM (SELECT *, ({condition}\n) IS TRUE FROM {table}) AS plain ({', '.join(names)}, is_chosen))"
        )

    def _is_same_row(self) -> str:
        if not self._key:
            return f"s.image {EQUALS} t.image AND s.n {EQUALS} t.n"
        return self._refers("s", self._key, self, "t", self._key)

    def _refers(self, row: str, own: Sequence[int], parent: LostRows, other_row: str, others: Sequence[int]) -> str:
        """The condition that these columns of a row have the values of those of a row of the parent."""
        return " AND ".join(
            self._columns[mine].equality(f"{row}.c{mine}", parent._columns[other], f"{other_row}.c{other}")
            for mine, other in zip(own, others, strict=True)
        )

    def _count(self, condition: str = "true") -> int:
        return int(value(self._connection, f"SELECT count(*) FROM {self._stash} WHERE is_chosen AND {condition}"))

    def count(self) -> int:
        """The number of chosen rows."""
        return self._count()

    def count_others(self) -> int:
        """The number of rows that the version has lost too, but that are not chosen."""
        return int(value(self._connection, f"SELECT count(*) FROM {self._stash} WHERE NOT is_chosen"))

    def choose_cascade(self, columns: Sequence[str], parent: LostRows, referenced: Sequence[str]) -> int:
        """Choose the rows whose foreign key pointed to a value that a chosen row has lost. Returns how many are new."""
        own, others = self._ordinals(columns), parent._ordinals(referenced)
        refers = self._refers("s", own, parent, "p", others)
        is_lost = " OR ".join(_differs(at, "p.") for at in others)
        return self._connection.execute(
            f"UPDATE {self._stash} s SET is_chosen = true WHERE NOT s.is_chosen "
            f"AND EXISTS (SELECT FROM {parent._stash} p WHERE p.is_chosen AND {refers} AND ({is_lost}))"
        ).rowcount

    def check_action(self, columns: Sequence[str], parent: LostRows, referenced: Sequence[str]) -> None:
        """Raises `OperationRefusedError` if this foreign key's ON UPDATE would change a row that was just put back.

        That happens if the row returns to a value that another row of the parent gives up in the same statement.
        """
        if not parent._key:
            return
        own, others = self._ordinals(columns), parent._ordinals(referenced)
        had, has = (self._refers("r", own, parent, row, others) for row in "st")
        image = value(
            self._connection,
            f"SELECT r.image FROM {parent._stash} s JOIN {parent._rows(None)} t ON {parent._is_same_row()} "
            f"JOIN {self._stash} r ON {has} WHERE s.is_chosen AND r.is_chosen AND ({had}) IS NOT TRUE LIMIT 1",
        )
        if image is not None:
            raise OperationRefusedError(
                f"rows of {self.name} would follow the wrong row of {parent.name}, which has their old value now: "
                + self._shown(image, self._ordinals(columns)),
                hint="Nothing was put back. Undo that row first, by choosing it with --where.",
            )

    def _ordinals(self, names: Sequence[str]) -> list[int]:
        return list(map([column.name for column in self._columns].index, names))

    def lock(self) -> None:
        """Lock the chosen rows that still exist. For those that are gone, the primary key notices a new row."""
        if self._count("after IS NOT NULL"):
            self._connection.execute(
                f"SELECT count(*) FROM (SELECT FROM {self.name} t, {self._stash} s "
                f"WHERE {self._is_to_update()} FOR NO KEY UPDATE OF t) AS locked"
            )

    def _is_to_update(self) -> str:
        columns = {at: self._columns[at] for at in self._key}
        key = " AND ".join(
            each.equality(f"t.{always_quoted(each.name)}", each, f"s.c{at}") for at, each in columns.items()
        )
        return f"s.is_chosen AND s.after IS NOT NULL AND {key}"

    def check(self) -> None:
        """Raises `OperationRefusedError` unless each chosen row is still as the version has left it."""
        if self._has_updates and not self._key:
            raise OperationRefusedError(
                f"{self.name} has no primary key, so its updated rows cannot be told from deleted ones",
                hint="Repair it with FOR SYSTEM_TIME in SQL.",
            )
        changed = self._connection.execute(
            f"SELECT s.image, count(*) OVER () FROM {self._stash} s LEFT JOIN {self._rows(None)} t "
            f"ON {self._is_same_row()} WHERE s.is_chosen AND t.image IS DISTINCT FROM s.after LIMIT 1"
        ).fetchone()
        if changed is not None:
            example = self._shown(changed[0], self._key or range(len(self._columns)))
            raise OperationRefusedError(
                f"rows of {self.name} have changed since: {changed[1]:,}, such as {example}",
                hint="Nothing was put back. Undo the later versions first, or leave these rows out with --where.",
            )

    def lines(self) -> Iterator[str]:
        """The chosen rows, for the user."""
        total, gone = self.count(), self._count("after IS NULL")
        yield f"{self.name}: {gone:,} to insert, {total - gone:,} to update"
        order = ", ".join(f"c{at}" for at in self._key) or "image"
        query = f"SELECT image, after FROM {self._stash} WHERE is_chosen ORDER BY {order} LIMIT {_SHOWN_ROWS}"
        for image, after in self._connection.execute(query):
            if after is None:
                yield f"  insert {self._shown(image, range(len(image)))}"
            else:
                changed = [at for at, text in enumerate(image) if text != after[at]]
                old, new = self._shown(after, changed), self._shown(image, changed)
                yield f"  update {self._shown(image, self._key)}: from {old} to {new}"
        if total > _SHOWN_ROWS:
            yield f"  and {total - _SHOWN_ROWS:,} more"

    def _shown(self, image: _Image, ordinals: Sequence[int]) -> str:
        def shown(text: str | None) -> str:
            return "NULL" if text is None else repr(text[:_SHOWN_CHARS]) + "…" * (len(text) > _SHOWN_CHARS)

        return ", ".join(f"{self._columns[at].name} = {shown(image[at])}" for at in ordinals)

    def statements(self) -> Iterator[str]:
        """The changes that put the chosen rows back. Updates come first, because they may free unique values."""
        names = {at: always_quoted(each.name) for at, each in enumerate(self._columns) if not each.is_generated}
        differ = ", ".join(f"bool_or({_differs(at)})" for at in names)
        flags = value(self._connection, f"SELECT ARRAY[{differ}] FROM {self._stash} WHERE is_chosen AND after NOTNULL")
        if assignments := [f"{names[at]} = s.c{at}" for at, differs in zip(names, flags, strict=True) if differs]:
            yield f"UPDATE {self.name} t SET {', '.join(assignments)} FROM {self._stash} s WHERE {self._is_to_update()}"
        if self._count("after IS NULL"):
            yield (
                f"INSERT INTO {self.name} ({', '.join(names.values())}) OVERRIDING SYSTEM VALUE "
                f"SELECT {', '.join(f'c{at}' for at in names)} FROM {self._stash} WHERE is_chosen AND after IS NULL"
            )

    def advance_sequences(self) -> None:
        """After TRUNCATE … RESTART IDENTITY, a sequence would hand out the numbers of the returning rows again."""
        for at, column in enumerate(self._columns):
            if column.sequence is not None:
                self._connection.execute(
                    f"SELECT setval(seqrelid, last) FROM pg_sequence, (SELECT max(c{at})::bigint FROM {self._stash} "
                    "WHERE is_chosen AND after IS NULL) AS used (last) WHERE CASE WHEN seqrelid = %s::regclass "
                    "AND seqincrement > 0 AND has_sequence_privilege(seqrelid, 'SELECT, USAGE') "
                    "THEN last > coalesce(pg_sequence_last_value(seqrelid), seqstart - 1) END",
                    (column.sequence,),
                )


def _differs(ordinal: int, table: str = "") -> str:
    return f"{table}image[{ordinal + 1}] IS DISTINCT FROM {table}after[{ordinal + 1}]"
