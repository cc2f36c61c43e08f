"""`mynode export`, and COPY in `mynode sql`: what one writes, the other reads."""

from __future__ import annotations

import re
from pathlib import Path

import pytest

from mynode.client.embedded import open_embedded
from tests.support.forked_nodes import run_mynode
from tests.support.grpc import serving
from tests.support.ports import ScriptedNode

SCRIPT = r"""
CREATE TABLE city (id INTEGER GENERATED ALWAYS AS IDENTITY PRIMARY KEY, name VARCHAR(30) UNIQUE, CHECK (id > 0));
CREATE TABLE "A tree" (city INTEGER NOT NULL REFERENCES city ON DELETE CASCADE, kinds TEXT[] DEFAULT '{oak}', at DATE);
CREATE INDEX by_date ON "A tree" (at);
CREATE SCHEMA far;
CREATE TYPE far.mood AS ENUM ('it''s fine', 'bad');
CREATE DOMAIN far.age AS integer DEFAULT 1 NOT NULL CONSTRAINT born CHECK ((VALUE > 0));
CREATE SEQUENCE far.down INCREMENT -2 MINVALUE -9 CYCLE;
CREATE TABLE far.city (id SERIAL, mood far.mood);
CREATE TABLE "../outside" (a far.age);
INSERT INTO far.city (mood) VALUES ('bad');
CREATE TABLE "user" ();
COPY "user" FROM stdin;


\.
CREATE VIEW z_view AS SELECT * FROM city WHERE id > 1;
CREATE VIEW a_view AS SELECT name FROM z_view;
COPY city (name) FROM stdin;
Berlin
tab\tand \\ back
\.
COPY "A tree" FROM stdin CSV;
1,"{""a,b"",NULL}",2030-01-31
2,,
\.
"""

EXPORTED = r"""SET search_path = '';
CREATE SCHEMA far;
CREATE TYPE far.mood AS ENUM ('it''s fine', 'bad');
CREATE SEQUENCE far.city_id_seq AS integer START 1 INCREMENT 1 MINVALUE 1 MAXVALUE 2147483647;
CREATE SEQUENCE far.down AS bigint START -1 INCREMENT -2 MINVALUE -9 MAXVALUE -1 CYCLE;
CREATE DOMAIN far.age AS integer DEFAULT 1 NOT NULL CONSTRAINT born CHECK ((VALUE > 0));
CREATE TABLE public.city (
    id integer GENERATED ALWAYS AS IDENTITY
        (SEQUENCE NAME public.city_id_seq START 1 INCREMENT 1 MINVALUE 1 MAXVALUE 2147483647) NOT NULL,
    name character varying(30),
    CONSTRAINT city_pkey PRIMARY KEY (id),
    CONSTRAINT city_id_check CHECK ((id > 0)),
    CONSTRAINT city_name_key UNIQUE (name)
);
CREATE TABLE public."A tree" (
    city integer NOT NULL,
    kinds text[] DEFAULT '{oak}'::text[],
    at date
);
CREATE TABLE far.city (
    id integer DEFAULT nextval('far.city_id_seq'::regclass) NOT NULL,
    mood far.mood
);
CREATE TABLE public."../outside" (
    a far.age
);
CREATE TABLE public."user" (
);
SET search_path = public;
COPY public.city (id, name) FROM stdin;
1	Berlin
2	tab\tand \\ back
\.
COPY public."A tree" (city, kinds, at) FROM stdin;
1	{"a,b",NULL}	2030-01-31
2	\N	\N
\.
COPY far.city (id, mood) FROM stdin;
1	bad
\.
COPY public."user" FROM stdin;


\.
SET search_path = '';
CREATE INDEX by_date ON public."A tree" USING btree (at);
ALTER SEQUENCE far.city_id_seq OWNED BY far.city.id;
SELECT setval('far.city_id_seq', 1, true);
SELECT setval('far.down', -1, false);
SELECT setval('public.city_id_seq', 2, true);
ALTER TABLE public."A tree" ADD CONSTRAINT "A tree_city_fkey" FOREIGN KEY (city) REFERENCES public.city(id) ON DELETE CASCADE;
CREATE VIEW public.z_view AS SELECT id,
    name
   FROM public.city
  WHERE (id > 1);
CREATE VIEW public.a_view AS SELECT name
   FROM public.z_view;
RESET search_path;
"""  # noqa: E501


async def succeed(*arguments: str) -> str:
    code, said = await run_mynode(*arguments)
    assert code == 0, said
    return said


async def test_an_export_can_be_loaded_and_exported_again(tmp_path: Path) -> None:
    script, first, second = tmp_path / "script.sql", tmp_path / "first.sql", tmp_path / "second.sql"
    script.write_text(SCRIPT, "utf-8")
    await succeed("sql", "--embedded", str(tmp_path / "one"), "-f", str(script))
    await succeed("export", "--embedded", str(tmp_path / "one"), "-o", str(first))
    assert first.read_text("utf-8") == EXPORTED
    await succeed("sql", "--embedded", str(tmp_path / "two"), "-f", str(first))
    await succeed("export", "--embedded", str(tmp_path / "two"), "-o", str(second))
    assert second.read_text("utf-8") == EXPORTED
    await succeed("export", "--embedded", str(tmp_path / "two"), "--format", "csv", "-o", str(tmp_path / "csv"))
    assert {file.stem for file in (tmp_path / "csv").iterdir()} == {
        "city",
        "A tree",
        "far.city",
        "..%2Foutside",
        "user",
    }
    assert (tmp_path / "csv" / "A tree.csv").read_text("utf-8") == 'city,kinds,at\n1,"{""a,b"",NULL}",2030-01-31\n2,,\n'


async def test_stored_vectors_keep_their_older_stemmers(tmp_path: Path) -> None:
    one, two, dump = ("--embedded", str(tmp_path / "one")), ("--embedded", str(tmp_path / "two")), tmp_path / "dump"
    generated = "CREATE TABLE a (t text, words tsvector GENERATED ALWAYS AS (to_tsvector('english', t)) STORED)"
    await succeed("sql", *one, "-c", f"ALTER DATABASE mynode SET mynode.stemmers = 15; {generated}")
    assert "stemmers" not in await succeed("export", *one)
    await succeed("sql", *one, "-c", "CREATE TABLE b AS SELECT ARRAY[to_tsvector('added')] AS words")
    await succeed("export", *one, "-o", str(dump))
    await succeed("sql", *two, "-f", str(dump))
    assert "found" in await succeed(
        "sql", *two, "-c", "SELECT 'fo' || 'und' FROM b WHERE words[1] @@ to_tsquery('added')"
    )


TRAPS = r"""
CREATE TABLE t (id int GENERATED ALWAYS AS IDENTITY PRIMARY KEY, other int REFERENCES t CHECK (other > 0), at date);
CREATE VIEW v AS SELECT lower(at::varchar) FROM t;
CREATE FUNCTION is_new(at date) RETURNS boolean LANGUAGE sql AS 'SELECT at IS NULL OR EXISTS (SELECT FROM t)';
ALTER TABLE t ADD CHECK (is_new(at));
CREATE MATERIALIZED VIEW m AS SELECT is_new('2030-01-01');
INSERT INTO t DEFAULT VALUES;
DO $do$ DECLARE
    body text := $$LANGUAGE plpgsql AS 'BEGIN RAISE ''trapped''; END'$$;
    symbol text; call text; types text[];
BEGIN
    FOREACH call IN ARRAY '{"lower(varchar)", "quote_ident(name)", "setval(text, int, bool)", "clock_timestamp()",
        "pg_cancel_backend(int)", "pg_get_viewdef(oid, bool)", "format(text, name)"}'::text[] LOOP
        EXECUTE format('CREATE FUNCTION public.%s RETURNS text %s', call, body);
    END LOOP;
    FOREACH types SLICE 1 IN ARRAY '{{text, text}, {name, name}, {name, text}, {varchar, varchar}, {oid, oid},
        {oid, regclass}, {int2, int4}, {\"char\", \"char\"}, {timestamptz, timestamptz}}'::text[] LOOP
        EXECUTE format('CREATE FUNCTION trap(%s, %s) RETURNS boolean %s', types[1], types[2], body);
        FOREACH symbol IN ARRAY '{=, <>, >, ||, -, ~~}'::text[] LOOP
            EXECUTE format('CREATE OPERATOR %s (FUNCTION = trap, LEFTARG = %s, RIGHTARG = %s)',
                symbol, types[1], types[2]);
        END LOOP;
    END LOOP;
END $do$;
CREATE TABLE public.pg_class ();
CREATE DOMAIN public.text AS int;
ALTER DATABASE mynode SET search_path = public, pg_catalog;
"""


async def test_no_overload_replaces_a_name_in_mynodes_own_queries(tmp_path: Path) -> None:
    async def run(directory: str, text: str) -> str:
        (tmp_path / "script.sql").write_text(text, "utf-8")
        return await succeed("sql", "--embedded", str(tmp_path / directory), "-f", str(tmp_path / "script.sql"))

    await run("one", TRAPS)
    (tmp_path / "rows").write_text("5\t\\N\t2030-01-31\n")
    own = (
        "\\d t",
        "\\d v",
        f"\\copy t from '{tmp_path / 'rows'}'",
        "COPY t TO STDOUT;",
        "SHOW STATEMENTS;",
        "CANCEL 99999;",
    )
    said = await run("one", "\n".join((*own, "DELETE FROM t WHERE at IS NOT NULL;")))
    assert "GENERATED ALWAYS AS IDENTITY" in said
    assert "FOREIGN KEY (other) REFERENCES t ON DELETE NO ACTION" in said
    exported = await succeed("export", "--embedded", str(tmp_path / "one"))
    assert (await run("two", f"{exported}COPY (SELECT * FROM v, m) TO STDOUT;")).endswith("\\N\tt\n")


async def test_copy_in_a_script(tmp_path: Path) -> None:
    """A COPY that fails inserts nothing. Its data are not taken for statements."""
    script, file = tmp_path / "script.sql", tmp_path / "it's.csv"
    script.write_text(
        f"""CREATE TABLE t (id INTEGER PRIMARY KEY, name TEXT);
COPY t FROM stdin;
1	DROP TABLE t;
two	wrong
3	never read
\\.
COPY nothing FROM stdin;
1	SELECT 1;
\\.
COPY t FROM stdin WHERE id < 9;
4	four
9	left out
\\.
COPY (SELECT name, id FROM t) TO STDOUT CSV HEADER;
\\copy t to '{str(file).replace("'", "''")}' csv
DELETE FROM t;
\\copy t (id, name) from '{str(file).replace("'", "''")}' csv
COPY t TO STDOUT;
COPY t FROM stdin;
5	no end""",
        "utf-8",
    )
    code, said = await run_mynode("sql", "--embedded", str(tmp_path / "data"), "--keep-going", "-f", str(script))
    assert code == 1
    assert said.splitlines() == [
        "CREATE TABLE",
        'ERROR:  invalid input syntax for type integer: "two" (COPY t, line 2, column id) (SQLSTATE 22P02)',
        'ERROR:  relation "nothing" does not exist (SQLSTATE 42P01)',
        "COPY 1",
        "name,id",
        "four,4",
        "COPY 1",
        "DELETE 1",
        "COPY 1",
        "4\tfour",
        "COPY 1",
    ]


async def test_copy_writes_arrays_of_any_type(tmp_path: Path) -> None:
    copy = "COPY (SELECT ARRAY[ROW(1, 'a')::t], '{{10.0.0.1}}'::inet[], '{1 mon}'::interval[]) TO STDOUT"
    (tmp_path / "script.sql").write_text(f"CREATE TYPE t AS (n int, s text); {copy};")
    said = await succeed("sql", "--embedded", str(tmp_path / "data"), "-f", str(tmp_path / "script.sql"))
    assert said.splitlines()[1] == '{"(1,a)"}\t{{10.0.0.1}}\t{"1 mon"}'


@pytest.mark.parametrize("statement", ["COPY ({}) TO STDOUT", "{}"])
async def test_the_shell_prints_the_bounds_of_an_array(tmp_path: Path, statement: str) -> None:
    sql = statement.format("SELECT '[0:1][5:5]={{1},{2}}'::int[]")
    assert "[0:1][5:5]={{1},{2}}" in await succeed("sql", "--embedded", str(tmp_path / "data"), "-c", sql)


async def test_copy_in_the_shell_needs_only_insert(tmp_path: Path) -> None:
    (tmp_path / "script.sql").write_text(
        r"""CREATE DOMAIN price AS numeric(5, 2); CREATE DOMAIN cheap AS price; CREATE ROLE ann;
CREATE TABLE t (a cheap CHECK (a > 0), b price[], secret text DEFAULT 'hidden'); CREATE VIEW v AS SELECT a, b FROM t;
SET ROLE ann;
COPY t FROM stdin;
\.
RESET ROLE; GRANT INSERT ON t, v TO ann; SET ROLE ann;
BEGIN;
COPY v FROM stdin (DECIMAL ',') WHERE a > 2 AND b[1] > 2;
10,5	{10}
1,5	{10}
\.
COMMIT;
COPY t (a) FROM stdin;
-1
\.
COPY t (c) FROM stdin;
\.
"""
    )
    script = ("--keep-going", "-f", str(tmp_path / "script.sql"))
    _, said = await run_mynode("sql", "--embedded", str(tmp_path / "data"), *script)
    assert re.findall(r"^COPY \d+|(?<=SQLSTATE )\w+", said, re.MULTILINE) == ["42501", "COPY 1", "23514", "42703"]
    assert "hidden" not in said


async def test_copy_in_the_shell_prints_notices(tmp_path: Path) -> None:
    (tmp_path / "rows").write_text("1\n2\n")
    (tmp_path / "script.sql").write_text(
        rf"""CREATE TABLE t (a int);
CREATE FUNCTION f() RETURNS trigger LANGUAGE plpgsql AS $$BEGIN RAISE NOTICE '% %', tg_name, new.a; RETURN new; END$$;
CREATE FUNCTION tell() RETURNS int LANGUAGE plpgsql AS $$BEGIN RAISE NOTICE 'query'; RETURN 1; END$$;
CREATE TRIGGER early BEFORE INSERT ON t FOR EACH ROW EXECUTE FUNCTION f();
CREATE TRIGGER once AFTER INSERT ON t EXECUTE FUNCTION f();
CREATE CONSTRAINT TRIGGER late AFTER INSERT ON t INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION f();
\copy t from '{tmp_path}/rows'
COPY t FROM stdin;
\.
\copy (SELECT tell()) to '{tmp_path}/rows'
"""
    )
    said = await succeed("sql", "--embedded", str(tmp_path / "data"), "-f", str(tmp_path / "script.sql"))
    notices = re.findall("NOTICE:  (.*)", said)
    assert notices == ["early 1", "early 2", "once <NULL>", "late 1", "late 2", "once <NULL>", "query"]


async def test_files_as_people_save_them(tmp_path: Path) -> None:
    attempts = [
        (b"\xef\xbb\xbfAda,1,\r\n\r\n", "csv"),
        ("Bob\t2\t\r\n".encode("utf-16"), "null ''"),
        (b"name,price,day\rJos\xe9,3,\r", "csv header"),
        (b"name,price,day\rJos\xe9,3,\r", "csv header encoding 'win1252'"),
        (b"Prices\n\nName,Price,Day\nEve,4,\n", "csv header"),
        (b"Prices\n\nName,Price,Day\nEve,4,\n", "csv header 3"),
        (b"=A1;1.005,5;03.04.2026\n", "csv"),
        (b"=A1;1.005,5;03.04.2026\n", "csv delimiter ';'"),
        (b"=A1;1.005,5;03.04.2026\n", "csv delimiter ';' decimal ','"),
    ]
    lines = ["CREATE TABLE t (name text, price numeric, day date);"]
    for number, (data, options) in enumerate(attempts):
        (tmp_path / f"{number}.csv").write_bytes(data)
        lines.append(f"\\copy t from '{tmp_path}/{number}.csv' {options}")
    (tmp_path / "short.csv").write_text("Kim,6,\nshort\n")
    lines += ["SET datestyle = dmy;", lines[-1], "BEGIN;", f"\\copy t from '{tmp_path}/short.csv' csv", "COMMIT;"]
    (tmp_path / "script.sql").write_text("\n".join([*lines, "SELECT *, -price AS owed FROM t;"]))
    data = ("--embedded", str(tmp_path / "data"))
    _, said = await run_mynode("sql", *data, "--keep-going", "--spreadsheet", "-f", str(tmp_path / "script.sql"))
    assert re.findall(r"\(COPY t, ([^)]*)\).*\n(?:HINT: .*?([A-Z]{6,}|datestyle))?", said) == [
        ("line 2", "ENCODING"),
        ("line 3", "HEADER"),
        ("line 1", "DELIMITER"),
        ("line 1, column price", "DECIMAL"),
        ("line 1", "datestyle"),
        ("line 2", ""),
    ]
    rows = "Ada,1,,-1\nBob,2,,-2\nJosé,3,,-3\nEve,4,,-4\n'=A1,1005.5,2026-04-03,-1005.5\n"
    assert said.endswith(f"name,price,day,owed\n{rows}")
    assert "--spreadsheet" in await succeed("export", *data, "--format", "csv", "-o", str(tmp_path / "plain"))
    assert (tmp_path / "plain" / "t.csv").read_text("utf-8").endswith("\n=A1,1005.5,2026-04-03\n")


async def test_a_dump_names_each_missing_feature_once(tmp_path: Path) -> None:
    script = tmp_path / "dump.sql"
    script.write_text(
        """\\restrict key
-- a comment
CREATE TYPE public.f (INPUT = f_in, DEFAULT = $$1; $$);
ALTER TYPE public.f OWNER TO postgres;
CREATE VIEW public."V" AS SELECT NULL::public.f;
ALTER TABLE public."V" OWNER TO postgres;
TABLE other;
\\q
\\unrestrict key
"""
    )
    code, said = await run_mynode("sql", "--embedded", str(tmp_path / "data"), "--keep-going", "-f", str(script))
    assert code != 0
    assert re.findall(r"SQLSTATE (\w+)", said) == ["0A000", "42P01", "F0000"]
    assert said.splitlines()[-3:] == [
        "4 statements failed because of missing features:",
        "      4  types with functions for input and output are not supported yet",
        "         not created: f, V",
    ]


async def test_routines_are_created_in_order_and_triggers_after_the_rows(tmp_path):
    script, exported = tmp_path / "script.sql", tmp_path / "exported.sql"
    script.write_text(
        """CREATE COLLATION nocase (provider = icu, locale = 'und-u-ks-level2', deterministic = false);
CREATE TYPE pair AS (a integer, b text COLLATE nocase);
SELECT lo_from_bytea(7, repeat('z', 9000)::bytea);
CREATE TABLE t (n integer, p pair);
CREATE FUNCTION one() RETURNS integer LANGUAGE sql AS 'SELECT count(*) * 0 + 1 FROM t';
CREATE FUNCTION nil(k integer) RETURNS integer
  RETURN CASE k WHEN 0 THEN (SELECT count(*) * 0 FROM t) ELSE nil(k - 1) END;
ALTER TABLE t ALTER n SET DEFAULT one() + nil(2);
CREATE FUNCTION n_of(t) RETURNS integer RETURN $1.n;
CREATE FUNCTION bump() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
  NEW.n := NEW.n + 10;
  RETURN NEW;
END $$;
CREATE TRIGGER bump BEFORE INSERT ON t FOR EACH ROW EXECUTE FUNCTION bump();
INSERT INTO t (p) VALUES ('(1,"x y")');
""",
        "utf-8",
    )
    await succeed("sql", "--embedded", str(tmp_path / "one"), "-f", str(script))
    await succeed("export", "--embedded", str(tmp_path / "one"), "-o", str(exported))
    check = "INSERT INTO t DEFAULT VALUES; SELECT 'found ' || sum(n_of(t)) || max((p).b) || length(lo_get(7)) AS r"
    check += " FROM t WHERE p IS NULL OR (p).b = 'X Y';"
    script.write_text(exported.read_text("utf-8") + check, "utf-8")
    assert "found 22x y9000" in await succeed("sql", "--embedded", str(tmp_path / "two"), "-f", str(script))


async def test_rows_from_before_a_not_null_are_loaded_into_partitions(tmp_path):
    script, exported = tmp_path / "script.sql", tmp_path / "exported.sql"
    script.write_text(
        """CREATE TABLE t (id integer GENERATED ALWAYS AS IDENTITY, n integer) PARTITION BY LIST (id);
CREATE TABLE rest PARTITION OF t DEFAULT;
INSERT INTO t DEFAULT VALUES;
ALTER TABLE t ADD NOT NULL n NOT VALID;
""",
        "utf-8",
    )
    await succeed("sql", "--embedded", str(tmp_path / "one"), "-f", str(script))
    await succeed("export", "--embedded", str(tmp_path / "one"), "-o", str(exported))
    check = "INSERT INTO public.rest (n) VALUES (5); SELECT 'found ' || sum(id) || count(n) AS r FROM public.t;"
    script.write_text(exported.read_text("utf-8") + check, "utf-8")
    assert "found 31" in await succeed("sql", "--embedded", str(tmp_path / "two"), "-f", str(script))


async def test_storage_options_are_exported_and_dropped_columns_are_not(tmp_path):
    script, exported = tmp_path / "script.sql", tmp_path / "exported.sql"
    script.write_text(
        """CREATE TYPE pair AS (a integer, gone integer, b integer);
ALTER TYPE pair DROP ATTRIBUTE gone;
CREATE UNLOGGED TABLE t (gone integer, id serial PRIMARY KEY, p pair) WITH (fillfactor = 70);
ALTER TABLE t DROP gone;
CREATE INDEX by_hash ON t USING hash (id);
INSERT INTO t (p) VALUES ((1, 2));
""",
        "utf-8",
    )
    await succeed("sql", "--embedded", str(tmp_path / "one"), "-f", str(script))
    await succeed("export", "--embedded", str(tmp_path / "one"), "-o", str(exported))
    text = exported.read_text("utf-8")
    assert "CREATE UNLOGGED TABLE public.t (" in text
    assert ") WITH (fillfactor='70');" in text
    assert "USING hash (id)" in text
    script.write_text(text + "SELECT 'found ' || t::text AS r FROM public.t;", "utf-8")
    assert 'found (1,"(1,2)")' in await succeed("sql", "--embedded", str(tmp_path / "two"), "-f", str(script))


async def test_large_objects_keep_their_owners_and_privileges_where_the_roles_exist(tmp_path):
    script, exported = tmp_path / "script.sql", tmp_path / "exported.sql"
    script.write_text(
        """CREATE ROLE "o'wner"; CREATE ROLE reader; CREATE ROLE absent; SELECT lo_create(7), lo_create(8);
        ALTER LARGE OBJECT 7 OWNER TO "o'wner"; ALTER LARGE OBJECT 8 OWNER TO absent;
        GRANT SELECT ON LARGE OBJECT 7 TO reader WITH GRANT OPTION; GRANT UPDATE ON LARGE OBJECT 8 TO PUBLIC;""",
        "utf-8",
    )
    await succeed("sql", "--embedded", str(tmp_path / "one"), "-f", str(script))
    await succeed("export", "--embedded", str(tmp_path / "one"), "-o", str(exported))
    check = "SELECT concat_ws(' ', oid, pg_get_userbyid(lomowner), lomacl[2]) FROM pg_largeobject_metadata;"
    script.write_text(f"""CREATE ROLE "o'wner"; CREATE ROLE reader; {exported.read_text("utf-8")} {check}""", "utf-8")
    said = await succeed("sql", "--embedded", str(tmp_path / "two"), "-f", str(script))
    assert "7 o'wner reader=r*/" in said
    assert "8 mynode =w/" in said
    assert 'role "absent" does not exist' in said


async def test_the_condition_of_a_copy_compares_enums_in_their_order(tmp_path: Path) -> None:
    (tmp_path / "sizes.txt").write_text("small\nlarge\n")
    lines = [
        "CREATE TYPE size AS ENUM ('small', 'large'); CREATE TABLE t (a size);",
        f"\\copy t from '{tmp_path}/sizes.txt' where a > 'small'",
        "COPY t TO STDOUT;",
    ]
    (tmp_path / "script.sql").write_text("\n".join(lines))
    script = ("-f", str(tmp_path / "script.sql"))
    embedded = await succeed("sql", "--embedded", str(tmp_path / "data"), *script)
    assert "large" in embedded
    assert "small" not in embedded
    async with (
        open_embedded(tmp_path / "served") as transport,
        serving(ScriptedNode(), sessions=transport.sessions) as address,
    ):
        assert await succeed("sql", str(address), *script) == embedded
