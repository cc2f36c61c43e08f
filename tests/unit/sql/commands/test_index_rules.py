"""Indexes and partition keys that were computed by other rules than this node's."""

import zoneinfo
from contextlib import contextmanager
from dataclasses import replace
from datetime import UTC
from importlib.metadata import version
from unittest.mock import patch

import pytest

from mynode.base.errors import IndexNotRebuiltError, NoQuorumError
from mynode.base.sql_errors import SqlError
from mynode.base.versions import OLDER_MEMBERS
from mynode.mvcc.transaction import Transaction
from mynode.relation.catalog import Catalog, mark_changed, put_table
from mynode.relation.defaults import EVERY_DATABASE, Scope, change_default
from mynode.relation.index_check import check_indexes
from mynode.relation.roles import SUPERUSER_ID
from mynode.upgrade.indexes import outdated_indexes, outdated_partitions
from mynode.values import rules, time_zones
from tests.support.caches import evict_results
from tests.support.sql_database import SqlDatabase

DAY = "(at AT TIME ZONE 'Europe/Oslo')::date"
NIGHT = "'2026-01-01 23:30+00'"
"""In Oslo, this is on the next day."""


@contextmanager
def oslo_in_london():
    """In this block, the node has another version of the time zones. It needs a database object of its own."""
    real = time_zones._file

    def forget() -> None:
        evict_results(lambda key: key == "Europe/Oslo")
        time_zones.database_zone.cache_clear()
        time_zones.checksum_of_zones.cache_clear()

    with patch.object(time_zones, "_file", lambda name: real(name.replace("Oslo", "London"))):
        forget()
        yield
    forget()


@contextmanager
def beside_another_node():
    token = OLDER_MEMBERS.set(lambda subjects: [2])
    try:
        yield
    finally:
        OLDER_MEMBERS.reset(token)


def built_by_other_rules(*statements):
    with oslo_in_london():
        other = SqlDatabase.after(statements)
    database = SqlDatabase(counts_rows=False)
    database.view = other.view
    return database


def without_rules(database):
    """Make the catalog look as if an older release had written it."""
    transaction = Transaction(database.view)
    for table in Catalog.load(database.view).tables.values():
        indexes = tuple(replace(index, rules=()) for index in table.indexes)
        partitioning = table.partitioning and replace(table.partitioning, rules=())
        put_table(transaction, replace(table, indexes=indexes, partitioning=partitioning))
    assert database.commit(transaction)


def tasks(database):
    catalog = Catalog.load(database.view)
    return [task.sql for step in (outdated_indexes, outdated_partitions) for task in step(catalog)]


def migrate(database):
    for sql in tasks(database):
        database.execute(sql)
    assert tasks(database) == []
    assert check_indexes(database.view) == []


def uses_index(database, query):
    return "Index" in str(database.rows(f"EXPLAIN {query}"))


def test_the_machines_time_zones_are_never_read(tmp_path):
    (tmp_path / "Mars").write_bytes(time_zones._file("zoneinfo/UTC"))
    zoneinfo.reset_tzpath([str(tmp_path)])
    try:
        with pytest.raises(SqlError, match="not recognized"):
            time_zones.zone_named("Mars")
    finally:
        zoneinfo.reset_tzpath()


def test_the_version_of_the_stemmers_is_that_of_the_library():
    assert rules.version_of(rules.STEMMERS) == version("snowballstemmer")


@pytest.mark.parametrize(
    ("definition", "subjects"),
    [
        ("(lower(a)) WHERE c = 'x' AND substring(a, 2) > '' AND r * 2 > 1", ""),
        ("((at AT TIME ZONE 'UTC'), (at AT TIME ZONE INTERVAL '1 hour'), (n * 2))", ""),
        ("((n ^ 2))", rules.CORRECTIONS),
        ("((at AT TIME ZONE 'europe/oslo'))", "time zones: Europe/Oslo"),
        ("((at AT TIME ZONE a))", "corrections,time zones"),
        ("(a) WHERE a SIMILAR TO 'x'", "Unicode,regular expressions"),
        ("(substring(a FROM 'x'))", "Unicode,regular expressions"),
        ("""(a) WHERE a::jsonb @? '$ ? (@ like_regex "x")'""", "Unicode,regular expressions"),
        ("USING gin (to_tsvector('english', a))", "Unicode,stemmers"),
        ("USING gin (a gin_trgm_ops)", "Unicode,trigrams"),
        ("(initcap(a), ln(r))", "Unicode,mathematics"),
        ("((r::text))", "texts of types"),
        ("(digits(a))", "Unicode,regular expressions"),
        ("(hour_of(at))", "time zones"),
    ],
)
def test_an_index_records_the_rules_that_it_needs(definition, subjects):
    database = SqlDatabase.after(
        [
            "CREATE EXTENSION pg_trgm",
            r"CREATE FUNCTION digits(text) RETURNS text IMMUTABLE RETURN regexp_replace($1, '\D', '', 'g')",
            "CREATE FUNCTION hour_of(timestamptz) RETURNS numeric IMMUTABLE RETURN extract(hour FROM $1)",
            "CREATE TABLE t (a text, at timestamptz, c char(2), r real, n numeric)",
            f"CREATE INDEX ON t {definition}",
        ]
    )
    (index,) = Catalog.load(database.view).tables["t"].indexes
    assert ",".join(subject for subject, _ in index.rules if subject != rules.FUNCTIONS) == subjects


def test_an_index_of_other_rules_is_neither_read_nor_damaged_until_it_is_rebuilt():
    database = built_by_other_rules(
        "CREATE TABLE t (at timestamptz, note text)",
        f"CREATE UNIQUE INDEX daily ON t (({DAY}))",
        "CREATE INDEX elsewhere ON t ((at AT TIME ZONE 'Asia/Tokyo'))",
        f"INSERT INTO t VALUES ({NIGHT})",
    )
    query = f"SELECT note FROM t WHERE {DAY} = '2026-01-02'"
    with beside_another_node():
        database.execute("UPDATE t SET note = 'seen'")
        for change in (f"INSERT INTO t VALUES ({NIGHT})", "DELETE FROM t", "UPDATE t SET at = now()"):
            with pytest.raises(NoQuorumError, match='"daily" of table "t" was built with other rules'):
                database.execute(change)
    assert (database.rows(query), uses_index(database, query)) == ([("seen",)], False)
    assert tasks(database) == ["REINDEX INDEX CONCURRENTLY public.daily"]
    migrate(database)
    assert (database.rows(query), uses_index(database, query)) == ([("seen",)], True)


def test_a_unique_index_stays_while_the_new_rules_find_duplicates():
    database = built_by_other_rules(
        "CREATE TABLE t (at timestamptz)",
        f"CREATE UNIQUE INDEX daily ON t (({DAY}))",
        f"INSERT INTO t VALUES ({NIGHT}), ('2026-01-02 12:00+00')",
    )
    with pytest.raises(SqlError, match="could not create unique index"):
        migrate(database)
    assert database.rows(f"SELECT count(*) FROM t WHERE {DAY} = '2026-01-02'") == [(2,)]
    assert (
        database.rows(f"INSERT INTO t VALUES ('2026-01-02 13:00+00') ON CONFLICT (({DAY})) DO NOTHING RETURNING 1")
        == []
    )
    database.execute(f"DELETE FROM t WHERE at = {NIGHT}")
    migrate(database)


def test_an_index_of_an_older_release_stays_in_use_unless_its_rules_are_unknown():
    database = SqlDatabase(counts_rows=False)
    for table, key in (("same", "lower(a)"), ("other", "substring(a FROM 'x+')")):
        database.execute(f"CREATE TABLE {table} (a text UNIQUE)")
        database.execute(f"CREATE INDEX ON {table} ({key})")
    without_rules(database)
    with beside_another_node():
        database.execute("INSERT INTO same VALUES ('x')")
        database.execute("INSERT INTO other VALUES ('x')")
    assert uses_index(database, "SELECT FROM same WHERE lower(a) = 'x'")
    assert not uses_index(database, "SELECT FROM other WHERE substring(a FROM 'x+') = 'x'")
    assert len(tasks(database)) == 2
    migrate(database)
    assert uses_index(database, "SELECT FROM other WHERE substring(a FROM 'x+') = 'x'")


def older(*indexes):
    database = SqlDatabase(counts_rows=False)
    for sql in (
        "CREATE EXTENSION pg_trgm",
        "CREATE EXTENSION unaccent",
        "CREATE FUNCTION plain(text) RETURNS text IMMUTABLE LANGUAGE sql AS 'SELECT unaccent($1)'",
        "CREATE FUNCTION shown(real) RETURNS text IMMUTABLE LANGUAGE sql AS 'SELECT concat($1)'",
        """CREATE FUNCTION day(at timestamptz) RETURNS date IMMUTABLE LANGUAGE plpgsql SET timezone = 'Europe/Oslo'
        AS 'BEGIN RETURN at::date; EXCEPTION WHEN OTHERS THEN RETURN NULL; END'""",
        "CREATE TABLE t (a text, at timestamptz, r real)",
        *indexes,
    ):
        database.execute(sql)
    without_rules(database)
    return database


@pytest.mark.parametrize(
    "definition",
    [
        r"(regexp_replace(a, '\s+', ' '))",
        r"(a) WHERE a ~ '\d'",
        "USING gin (a gin_trgm_ops)",
        "(plain(a))",
        "(day(at))",
    ],
)
def test_an_older_index_that_excludes_nothing_takes_every_row(definition):
    database = older(f"CREATE INDEX ON t {definition}")
    with beside_another_node():
        database.execute(f"INSERT INTO t VALUES ('ǣ ٣', {NIGHT}), ('a 1', NULL)")
        database.execute("DELETE FROM t WHERE at IS NULL")
    migrate(database)
    assert database.rows("SELECT a FROM t") == [("ǣ ٣",)]


@pytest.mark.parametrize("key", [r"regexp_replace(a, '\s', '')", "plain(a)", "shown(r)", f"({DAY})"])
@pytest.mark.parametrize("constraint", ["CREATE UNIQUE INDEX ON t ({})", "ALTER TABLE t ADD EXCLUDE ({} WITH =)"])
def test_an_older_constraint_whose_results_may_have_changed_takes_no_row_until_it_is_rebuilt(constraint, key):
    database = older(constraint.format(key), f"INSERT INTO t VALUES ('a b', {NIGHT}, 1), ('c', NULL, 2)")
    for sql in ("INSERT INTO t VALUES ('d')", "INSERT INTO t VALUES ('d') ON CONFLICT DO NOTHING"):
        with pytest.raises(IndexNotRebuiltError):
            database.execute(sql)
    database.execute("DELETE FROM t WHERE a = 'c'")
    migrate(database)
    database.execute("INSERT INTO t VALUES ('d')")
    assert database.rows("INSERT INTO t SELECT * FROM t WHERE r = 1 ON CONFLICT DO NOTHING RETURNING a") == []


def test_an_older_unique_index_whose_results_are_the_same_works_at_once():
    database = older("CREATE UNIQUE INDEX ON t (lower(a))", "INSERT INTO t VALUES ('a')")
    assert database.rows("INSERT INTO t VALUES ('A'), ('b') ON CONFLICT DO NOTHING RETURNING a") == [("b",)]


def test_an_older_index_that_needs_the_sessions_zone_is_computed_in_utc_and_never_read():
    database = SqlDatabase(counts_rows=False)
    database.execute("CREATE TABLE t (times timestamptz[])")
    with patch.multiple(
        "mynode.sql.commands.schema.indexes", may_be_stored=lambda *_: True, is_immutable=lambda _: True
    ):
        database.execute("CREATE UNIQUE INDEX ON t ((times::text))")
    database.execute(f"INSERT INTO t VALUES (ARRAY[{NIGHT}::timestamptz])")
    time_zones.use_session_zone(time_zones.zone_named("Asia/Tokyo"))
    try:
        with pytest.raises(SqlError, match="duplicate key"):
            database.execute("INSERT INTO t SELECT * FROM t")
        assert not uses_index(database, "SELECT FROM t WHERE times::text = ''")
    finally:
        time_zones.use_session_zone(UTC)


DAYS = (
    f"CREATE TABLE t (at timestamptz, n int) PARTITION BY LIST (({DAY}))",
    "CREATE INDEX ON t (n)",
    "CREATE TABLE first PARTITION OF t FOR VALUES IN ('2026-01-01')",
    f"INSERT INTO t VALUES ({NIGHT}, 1), ('2026-01-01 12:00+00', 2)",
)


def test_rows_are_found_before_and_after_they_move_to_their_partitions():
    database = built_by_other_rules(*DAYS)
    query = f"SELECT tableoid::regclass::text, n FROM t WHERE {DAY} = '2026-01-02'"
    assert database.rows(query) == [("first", 1)]
    with beside_another_node(), pytest.raises(NoQuorumError, match="partition key of table"):
        database.execute(f"INSERT INTO first VALUES ({NIGHT})")
    with pytest.raises(SqlError, match="no partition"):
        migrate(database)
    database.execute("CREATE TABLE rest PARTITION OF t (CHECK (n > 1)) DEFAULT")
    with pytest.raises(SqlError, match="violates check constraint"):
        migrate(database)
    database.execute("ALTER TABLE rest DROP CONSTRAINT rest_n_check")
    migrate(database)
    assert database.rows(query) == [("rest", 1)]
    assert database.rows("SELECT n FROM first") == [(2,)]


def test_rows_that_move_are_checked_as_the_owner_of_their_table():
    database = built_by_other_rules(*DAYS, "CREATE ROLE ann", "ALTER TABLE t OWNER TO ann")
    database.execute("CREATE TABLE rest PARTITION OF t (CHECK (current_user = 'ann')) DEFAULT")
    migrate(database)
    assert database.rows("SELECT n FROM rest") == [(1,)]


def test_rows_that_move_are_checked_with_the_path_of_their_owner():
    database = built_by_other_rules(*DAYS)
    transaction = Transaction(database.view)
    change_default(transaction, Scope(SUPERUSER_ID, EVERY_DATABASE), "search_path", "far")
    mark_changed(transaction)
    assert database.commit(transaction)
    assert [task.path for task in outdated_partitions(Catalog.load(database.view))] == ["far"]


def test_a_table_keeps_the_hashes_of_an_older_release_until_its_rows_move():
    database = SqlDatabase.after(["CREATE TABLE t (host inet PRIMARY KEY) PARTITION BY HASH (host)"])
    for number in range(3):
        database.execute(f"CREATE TABLE t{number} PARTITION OF t FOR VALUES WITH (MODULUS 3, REMAINDER {number})")
    database.execute("CREATE TABLE child (host inet REFERENCES t)")
    insert = "INSERT INTO t SELECT '10.0.0.0'::inet + n FROM generate_series(1, 12) n"
    places = "SELECT string_agg(tableoid::regclass::text, '' ORDER BY host) FROM t"
    found = "SELECT count(*) FROM t WHERE host = $1::inet"
    fresh = database.copy()
    fresh.execute(insert)
    without_rules(database)
    database.execute(insert)
    database.execute("INSERT INTO child TABLE t")
    assert database.rows(places) != fresh.rows(places)
    assert {database.rows(found, (f"10.0.0.{n}",))[0] for n in range(1, 13)} == {(1,)}
    migrate(database)
    assert database.rows(places) == fresh.rows(places)
    assert {database.rows(found, (f"10.0.0.{n}",))[0] for n in range(1, 13)} == {(1,)}


PLACES_IN_POSTGRESQL = [
    ("citext[]", "{Éa,NULL}", 586),
    ("timetz", "12:00:01.5-08:30", 549),
    ("inet", "fe80::1/64", 640),
    ("cidr", "10.1.0.0/16", 779),
    ("macaddr", "08:00:2b:01:02:03", 191),
    ("jsonb", '[1.50, {"b": false, "a": [null, "é"]}]', 716),
    ("jsonb", "true", 158),
    ("hstore", "bb=>NULL, a=>é", 705),
    ("numrange", "(1.5,)", 528),
    ("int4multirange", "{[1,3),[7,9)}", 834),
    ("real", "0.1", 347),
    ("char(4)", "ab", 574),
    ('text COLLATE "en-x-icu"', "é", 154),
]


@pytest.mark.parametrize(("type_", "value", "remainder"), PLACES_IN_POSTGRESQL)
def test_hash_partitions_have_postgresqls_rows(type_, value, remainder):
    database = SqlDatabase.after(
        [
            "CREATE EXTENSION citext",
            "CREATE EXTENSION hstore",
            f"CREATE TABLE t (k {type_}) PARTITION BY HASH (k)",
            f"CREATE TABLE part PARTITION OF t FOR VALUES WITH (MODULUS 1009, REMAINDER {remainder})",
        ]
    )
    assert database.rows(f"INSERT INTO t VALUES ('{value}') RETURNING 1") == [(1,)]


@pytest.mark.parametrize("type_", ["e", "e[]"])
def test_pg_dump_learns_that_it_must_load_enums_through_the_partitioned_table(type_):
    database = SqlDatabase.after(["CREATE TYPE e AS ENUM ('a')", f"CREATE TABLE t (k {type_}) PARTITION BY HASH (k)"])
    assert database.rows(
        """SELECT opcname, amname FROM pg_partitioned_table
        JOIN pg_opclass c ON c.oid = ANY (partclass) JOIN pg_am a ON a.oid = opcmethod"""
    ) == [("enum_ops", "hash")]
