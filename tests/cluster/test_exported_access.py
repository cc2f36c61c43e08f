"""A loaded export gives nobody more than the original did."""

import shutil

import psycopg
import pytest
import trio

from tests.support.forked_nodes import run_mynode, running_node
from tests.support.source_server import run, source_server

pytestmark = pytest.mark.cluster
ROLES = """CREATE USER "o'wner"; CREATE USER reader; CREATE USER clerk; CREATE USER stranger"""
SHOP = """
REVOKE CONNECT ON DATABASE shop FROM PUBLIC; GRANT CONNECT ON DATABASE shop TO reader, "o'wner";
CREATE TABLE secret AS SELECT 'pin' AS word; GRANT CREATE ON SCHEMA public TO "o'wner";
CREATE TABLE note (author text, body text); INSERT INTO note VALUES ('o''wner', 'mine'), ('boss', 'hidden');
ALTER TABLE note ENABLE ROW LEVEL SECURITY; GRANT SELECT ON note TO PUBLIC; GRANT UPDATE (body) ON note TO reader;
CREATE POLICY own ON note USING (author = current_user); CREATE POLICY no ON note AS RESTRICTIVE TO clerk USING (false);
COMMENT ON POLICY own ON note IS 'it''s'; COMMENT ON COLUMN note.body IS 'a\\b'; COMMENT ON TABLE note IS 'notes';
CREATE SCHEMA far AUTHORIZATION "o'wner"; COMMENT ON SCHEMA far IS 'far'; REVOKE USAGE ON SCHEMA public FROM PUBLIC;
GRANT USAGE ON SCHEMA public TO reader, "o'wner"; SET ROLE "o'wner";
CREATE FUNCTION peek() RETURNS text LANGUAGE sql SECURITY DEFINER AS 'SELECT word FROM public.secret';
CREATE PROCEDURE far.closed() LANGUAGE sql AS ''; REVOKE ALL ON PROCEDURE far.closed FROM PUBLIC;
GRANT EXECUTE ON PROCEDURE far.closed TO reader WITH GRANT OPTION; COMMENT ON FUNCTION peek IS 'f';
CREATE AGGREGATE far.total(int) (sfunc = int4pl, stype = int); CREATE TYPE far.pair AS (a int, b int);
CREATE DOMAIN far.age AS int CONSTRAINT "a on b" CHECK (VALUE > 0); CREATE TYPE far.mood AS ENUM ('ok');
COMMENT ON CONSTRAINT "a on b" ON DOMAIN far.age IS 'born'; COMMENT ON TYPE far.pair IS 't';
COMMENT ON DOMAIN far.age IS 'd'; COMMENT ON COLUMN far.pair.a IS 'a'; CREATE TYPE far.span AS RANGE (SUBTYPE = int8);
CREATE OPERATOR far.## (FUNCTION = int4pl, LEFTARG = int, RIGHTARG = int); CREATE COLLATION far.plain FROM "C";
CREATE TEXT SEARCH CONFIGURATION far.words (COPY = simple); CREATE SEQUENCE far.free;
CREATE TABLE far.log (id serial PRIMARY KEY, n int GENERATED ALWAYS AS IDENTITY) PARTITION BY LIST (id);
CREATE TABLE far.rest PARTITION OF far.log DEFAULT; REVOKE DELETE ON far.log FROM "o'wner";
COMMENT ON CONSTRAINT log_pkey ON far.log IS 'key'; COMMENT ON INDEX far.log_pkey IS 'index';
GRANT USAGE ON far.log_id_seq TO reader; CREATE VIEW notes AS TABLE note; CREATE MATERIALIZED VIEW kept AS TABLE note;
GRANT SELECT ON notes, kept TO reader; ALTER DEFAULT PRIVILEGES REVOKE EXECUTE ON FUNCTIONS FROM PUBLIC;
ALTER DEFAULT PRIVILEGES IN SCHEMA far GRANT SELECT ON TABLES TO reader; CREATE TEMP TABLE gone (n int);
COMMENT ON TABLE gone IS 'temporary'"""
ACCESS = """
SELECT name, owner::regrole::text, ARRAY(
    SELECT concat_ws(' ', grantee::regrole, privilege_type, is_grantable) FROM aclexplode(acl)
    WHERE grantee <> 10 ORDER BY 1)
FROM (SELECT relname, relowner, relacl, relnamespace FROM pg_class
    UNION ALL SELECT attname, 0, attacl, 2200 FROM pg_attribute WHERE attrelid = 'note'::regclass AND attnum > 0
    UNION ALL SELECT proname, proowner, coalesce(proacl, acldefault('f', proowner)), pronamespace FROM pg_proc
        WHERE proname !~ '^span'
    UNION ALL SELECT typname, typowner, NULL, typnamespace FROM pg_type WHERE typtype IN ('e', 'd', 'r', 'c')
    UNION ALL SELECT oprname, oprowner, NULL, oprnamespace FROM pg_operator
    UNION ALL SELECT collname, collowner, NULL, collnamespace FROM pg_collation
    UNION ALL SELECT cfgname, cfgowner, NULL, cfgnamespace FROM pg_ts_config
    UNION ALL SELECT nspname, nspowner, nspacl, oid FROM pg_namespace
    UNION ALL SELECT defaclobjtype::text, defaclrole, defaclacl, 2200 FROM pg_default_acl
    UNION ALL SELECT '', 0, datacl, 2200 FROM pg_database WHERE datname = current_database()
) AS objects (name, owner, acl, home) WHERE home::regnamespace::text IN ('public', 'far')"""
COMMENTS = "SELECT description FROM pg_description WHERE objoid >= 16384 AND description <> 'temporary' ORDER BY 1"


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    with running_node(tmp_path_factory.mktemp("node")) as address:
        yield address


@pytest.fixture(scope="module")
def exported(node, tmp_path_factory):
    path = tmp_path_factory.mktemp("export") / "shop.sql"
    run(url(node, "mynode"), ROLES, "CREATE DATABASE shop")
    with psycopg.connect(url(node, "shop"), autocommit=True) as with_temporary_table:
        with_temporary_table.execute(SHOP)
        succeed("export", node, "--database=shop", "-o", str(path))
    return path


def url(node, database, user="mynode"):
    return f"postgresql://{user}@{node}/{database}"


def succeed(*arguments):
    code, said = trio.run(run_mynode, *arguments)
    assert code == 0, said
    return said


def state(database):
    access = [(name, owner.replace("postgres", "mynode"), acl) for name, owner, acl in run(database, ACCESS)]
    return sorted(access), run(database, COMMENTS), run(database, "TABLE kept")


def test_owners_privileges_and_comments_come_back(node, exported):
    run(url(node, "mynode"), "CREATE DATABASE copy")
    assert "WARNING" not in succeed("sql", node, "--database=copy", "-f", str(exported))
    assert state(url(node, "copy")) == state(url(node, "shop"))
    assert run(url(node, "copy", "reader"), "TABLE notes UNION TABLE kept") == [("o'wner", "mine")]
    with pytest.raises(psycopg.errors.InsufficientPrivilege, match="table secret"):
        run(url(node, "copy", "reader"), "SELECT peek()")


@pytest.mark.skipif(not shutil.which("postgres"), reason="needs PostgreSQL")
def test_they_come_back_in_postgresql(node, exported):
    with source_server() as server:
        run(server.url(), ROLES)
        trio.run(trio.run_process, ["psql", "-q", "-v", "ON_ERROR_STOP=1", "-f", str(exported), server.url()])
        assert state(server.url()) == state(url(node, "shop"))


@pytest.mark.parametrize("missing", ['"o\'wner"', "clerk"], ids=["an owner", "the role of a policy"])
def test_without_a_role_nobody_gets_a_privilege(exported, tmp_path, missing):
    with running_node(tmp_path) as other:
        run(url(other, "mynode"), ROLES, f"DROP ROLE {missing}")
        _, said = trio.run(run_mynode, "sql", other, "--keep-going", "-f", str(exported))
        assert "no owner or privilege is restored" in said
        for query in ("SELECT peek()", "TABLE note", "TABLE notes", "TABLE kept"):
            with pytest.raises(psycopg.errors.InsufficientPrivilege):
                run(url(other, "mynode", "reader"), query)
