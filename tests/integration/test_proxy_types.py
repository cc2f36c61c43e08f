"""A client gets the same bytes through the proxy as directly, for values of every type."""

import psycopg
import pytest
import trio

from mynode.client.embedded import open_embedded
from mynode.client.proxy.process import ProxyConfig, run_proxy
from mynode.relation.records import StoredRows, decode_records
from mynode.testing.cluster import free_addresses
from mynode.values.packing import pack
from mynode.values.types import BPCHAR, EXTENDED_TYPES, RANGES, REGISTERED, STORED_TYPES, VECTORS, type_of_oid
from tests.support.examples import IS_SOAK
from tests.support.grpc import serving
from tests.support.ports import ScriptedNode
from tests.support.postgres_clients import in_thread

SET_UP = """
    ALTER USER mynode PASSWORD 'secret';
    CREATE EXTENSION citext; CREATE EXTENSION hstore; CREATE EXTENSION ltree; CREATE EXTENSION vector;
    CREATE TYPE mood AS ENUM ('sad', 'glad'); CREATE DOMAIN code AS char(4);
    CREATE TYPE pair AS (c char(3), r real, m mood)
"""
STORED = {
    "boolean": "t", "smallint": "-7", "integer": "70000", "bigint": "-9223372036854775808", "numeric": "1.500",
    "real": "0.1", "double precision": "-0", "text": "ä  ", "varchar(5)": "a  ", "bpchar": "a  ", "char(4)": "a ",
    "bytea": r"\x00ff", "date": "infinity", "timestamp": "2026-02-03 04:05:06.7", "timestamptz": "2026-02-03 04:05+01",
    "time": "04:05", "timetz": "04:05:06-03:30", "interval": "1 mon -2 days 00:00:03.5", "oid": "4294967295",
    "uuid": "a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11", "name": "a ", '"char"': "a", "json": '{"a":  1}',
    "jsonb": '{"a":  1.0}', "jsonpath": "$.a[1]", "inet": "::1/64", "cidr": "10.0.0.1/32", "bit(3)": "010",
    "macaddr": "08:00:2b:01:02:03", "varbit": "00", "tid": "(1,2)", "refcursor": "a ", "tsvector": "a:1A b",
    "tsquery": "a & !b", "regconfig": "english", "regdictionary": "simple", "macaddr8": "08:00:2b:01:02:03:04:05",
    "pg_lsn": "16/B374D848", "xid8": "77", "pg_snapshot": "10:20:14", "txid_snapshot": "10:20:14", "citext": "Ab ",
    "hstore": "a=>NULL", "ltree": "a.b", "lquery": "a.*", "ltxtquery": "a & b", "vector": "[0.1,2]",
    "halfvec": "[0.1,2]", "sparsevec": "{1:0.1}/3", "int4range": "[1,3]", "int8range": "empty", "numrange": "(1.50,)",
    "daterange": "[2026-01-01,infinity)", "tsrange": "(,2026-01-01]", "tstzrange": "[2026-01-01 00:00+01,)",
    "int4multirange": "{[1,3],[7,8]}", "int8multirange": "{}", "nummultirange": "{(1.50,)}", "datemultirange": "{(,)}",
    "tsmultirange": "{(,2026-01-01]}", "tstzmultirange": "{[2026-01-01 00:00+01,)}", "mood": "glad", "code": "a ",
    "pair": '("a ",0.1,sad)', "int[]": "[0:1][5:5]={{1},{2}}", "bpchar[]": '[2:2]={"a "}',
    "pg_catalog.date": "12026-01-01", "pg_catalog.timestamptz": "0044-03-15 12:00+00 BC", "point": "(0.1,-0)",
    "box": "1,2,3,4",
}  # fmt: skip
UNSTORED = {
    "regclass": "pg_class", "regtype": "int4", "regproc": "now", "regprocedure": "abs(int4)", "regoper": "||/",
    "regoperator": "+(int4,int4)", "regrole": "mynode", "regnamespace": "public", "regcollation": '"C"',
    "int2vector": "1 2", "oidvector": "1 2",
}  # fmt: skip


def constants(samples):
    """An expression for each type, and for its array type."""
    single = [f"'{text}'::{name}" for name, text in samples.items()]
    return single + [f"ARRAY[{each}, NULL]" for each in single if not each.endswith(("2vector", "dvector", "]"))]


def answer(connection, sql, format_, values=None, oids=None):
    """The oids of the result's types, and its rows."""
    found = connection.pgconn.exec_params(sql.encode(), values, oids, values and [format_] * len(values), format_)
    assert not found.error_message
    columns = range(found.nfields)
    rows = [[found.get_value(row, column) for column in columns] for row in range(found.ntuples)]
    return list(map(found.ftype, columns)), rows


def copied(connection, sql):
    with connection.cursor().copy(sql) as copy:
        return b"".join(copy)


def compare(direct, proxied):
    def both(*arguments):
        found = answer(direct, *arguments)
        assert answer(proxied, *arguments) == found, arguments[:2]
        return found

    stored, every = constants(STORED), constants(STORED) + constants(UNSTORED)
    parameters = [f"${number}" for number in range(1, len(every) + 1)]
    direct.execute(f"CREATE TABLE t AS SELECT {', '.join(f'{each} AS c{at}' for at, each in enumerate(stored))}")
    for format_ in (0, 1):
        oids, [row] = both(f"SELECT {', '.join(every)}", format_)
        assert set(map(type_of_oid, oids)) >= {*STORED_TYPES, *EXTENDED_TYPES, *RANGES, *REGISTERED, *VECTORS}
        [echoed] = both(f"SELECT {', '.join(parameters)}", format_, row, oids)[1]
        row = row[: len(stored)]
        assert row == echoed[: len(stored)]
        insert = f"INSERT INTO t VALUES ({', '.join(parameters[: len(stored)])}) RETURNING *"
        assert both(insert, format_, row, oids[: len(stored)])[1] == [row]
    columns = [f"c{at}" for at in range(len(stored) if IS_SOAK else 15)]
    direct.execute(f"CREATE TABLE long AS SELECT {', '.join(columns)} FROM t, generate_series(1, 110)")
    direct.execute("INSERT INTO long DEFAULT VALUES; INSERT INTO long (c7) VALUES (repeat('ä', 5000))")
    for picked in ("*", "c7, c1", "c4", "c4, c7, c14, 1", "c9, c6, ROW(c6), 1"):  # records, parts of them, and computed
        for format_ in (0, 1) if IS_SOAK or picked == "*" else (0,):
            assert len(both(f"SELECT {picked} FROM long", format_)[1]) == 552
    assert len(both("SELECT c4, c7 FROM long LIMIT 70", 0)[1]) == 70
    for format_ in ("text", "binary"):
        data = copied(direct, f"COPY t TO STDOUT (FORMAT {format_})")
        assert copied(proxied, f"COPY t TO STDOUT (FORMAT {format_})") == data
        with proxied.transaction(force_rollback=True):
            proxied.execute("DELETE FROM t")
            with proxied.cursor().copy(f"COPY t FROM STDIN (FORMAT {format_})") as copy:
                copy.write(data)
            assert copied(proxied, f"COPY t TO STDOUT (FORMAT {format_})") == data
    assert both("SELECT length($1), $1::text || '.'", 0, [b"a  "], [BPCHAR.oid])[1] == [[b"1", b"a."]]


@pytest.mark.parametrize(("slots", "kept"), [([0], (1,)), ([0, 1], (1, "a")), ([2, 0], ("secret", 1)), ([3], None)])
def test_a_proxy_gets_no_other_values_of_a_record_than_those_of_the_result(slots, kept):
    rows = StoredRows([pack((1, "a", "secret"))], slots, decode_records)
    assert rows.packed() == (kept and [pack(kept)])


async def test_values_of_all_types_pass_unchanged(tmp_path):
    def run():
        with psycopg.connect(f"postgresql://mynode@{node}/mynode", autocommit=True) as direct:
            direct.execute(SET_UP)
            with psycopg.connect(f"postgresql://mynode:secret@{proxy}/mynode", autocommit=True) as proxied:
                compare(direct, proxied)

    async with (
        open_embedded(tmp_path) as embedded,
        serving(ScriptedNode(), sessions=embedded.sessions) as node,
        trio.open_nursery() as nursery,
    ):
        config = ProxyConfig.of(str(*free_addresses(1)), [str(node)], (), "any", 5, None, None, None, insecure=False)
        proxy = await nursery.start(run_proxy, config)
        await in_thread(run)
        nursery.cancel_scope.cancel()
