"""How long portals, cursors and prepared statements last. The expected replies are those of PostgreSQL 15."""

from struct import pack

from tests.integration.test_postgres_pipelines import SYNC, execute, go_on, message, parse, query, run
from tests.integration.test_postgres_pipelines import client as client
from tests.integration.test_postgres_pipelines import sessions as sessions

ROWS = "SELECT * FROM generate_series(1, 3)"


def bind(portal="", statement=""):
    return message(b"B", f"{portal}\0{statement}\0".encode(), pack("!hhh", 0, 0, 0))


def close(kind, name):
    return message(b"C", f"{kind}{name}\0".encode())


async def after(client, *steps):
    """The replies to the last step, without the final status. A text is a `Query`; other requests end with `Sync`."""
    for step in steps:
        await client.send(query(step) if isinstance(step, str) else step + SYNC)
        replies = await client.replies()
    return [each for each in replies[:-1] if each != "T"]


async def test_the_unnamed_statement_is_that_of_the_last_parse_that_was_reached(client):
    insert = parse("INSERT INTO t VALUES (1)")
    assert await after(client, insert, parse("SELEC"), execute()) == ["26000"]
    assert await after(client, insert, parse("SELECT 1; SELECT 2"), execute()) == ["26000"]
    assert await after(client, parse("SELEC") + bind()) == ["42601"]
    skipped = run("SELECT 1 / count(*)::int FROM t", "INSERT INTO t VALUES (1)")
    assert await after(client, skipped, execute()) == ["22012"]
    assert await after(
        client, parse("SELECT 5") + parse("DEALLOCATE ALL", "s") + execute(statement="s"), execute()
    ) == [
        "5",
        "SELECT 1",
    ]


async def test_a_portal_ends_with_its_transaction_or_savepoint(client):
    bound = parse("INSERT INTO t VALUES (1)") + bind("p")
    for end in "ROLLBACK; BEGIN", "COMMIT AND CHAIN", "ROLLBACK TO s", "CLOSE p", "CLOSE ALL":
        assert await after(client, "ROLLBACK", "BEGIN; SAVEPOINT s", bound, end, go_on("p")) == ["34000"], end
    assert await after(client, "ROLLBACK", "BEGIN", bound, "SAVEPOINT s; ROLLBACK TO s", go_on("p")) == ["INSERT 0 1"]
    assert await after(client, run("COMMIT") + parse("SELECT 2") + execute(portal="p")) == ["COMMIT", "2", "SELECT 1"]


async def test_a_query_has_the_snapshot_of_its_bind(client):
    count = parse("SELECT count(*) FROM t") + bind("p")
    assert await after(client, "BEGIN", count, "INSERT INTO t VALUES (1)", go_on("p")) == ["0", "SELECT 1"]
    assert await after(client, "COMMIT", count + run("DELETE FROM t") + go_on("p")) == ["DELETE 1", "1", "SELECT 1"]


async def test_portals_and_cursors_share_their_names(client):
    assert await after(client, f"DECLARE h CURSOR WITH HOLD FOR {ROWS}", go_on("h", 1)) == ["1", "s"]
    assert await after(client, parse(ROWS) + bind("h")) == ["42P03"]
    assert await after(client, close("P", "h"), "FETCH h") == ["34000"]
    assert await after(client, "BEGIN", parse(ROWS) + bind("p"), "MOVE 2 p", go_on("p")) == ["3", "SELECT 1"]
    assert await after(client, "SELECT name FROM pg_cursors") == ["p", "SELECT 1"]
    assert await after(client, "SAVEPOINT s", f"DECLARE p CURSOR FOR {ROWS}") == ["42P03"]
    assert await after(client, close("P", "p"), "ROLLBACK TO s", f"DECLARE p CURSOR FOR {ROWS}") == ["DECLARE CURSOR"]


async def test_parse_and_prepare_share_their_names(client):
    assert await after(client, parse("SELECT $1::int + 1", "s"), "EXECUTE s(1)") == ["2", "SELECT 1"]
    assert await after(client, "PREPARE s AS SELECT 1") == ["42P05"]
    assert await after(client, "PREPARE u(int) AS SELECT $1 * 2", execute("4", statement="u")) == ["8", "SELECT 1"]
    assert await after(client, parse("SELECT 1", "u")) == ["42P05"]
    assert await after(client, close("S", "u"), "EXECUTE u(1)") == ["26000"]


async def test_a_refused_statement_forgets_nothing(client):
    await after(client, parse("SELECT 1", "s1"))
    for steps in ("BEGIN", "DISCARD ALL"), ("BEGIN", "SELEC", "DEALLOCATE s1"), ("BEGIN", "SELEC", "DEALLOCATE ALL"):
        assert await after(client, *steps, "ROLLBACK", execute(statement="s1")) == ["1", "SELECT 1"]
    assert await after(client, run("DISCARD ALL", "VACUUM") + execute(statement="s1")) == [
        "DISCARD ALL",
        "VACUUM",
        "26000",
    ]


async def test_a_statement_fails_if_its_result_type_has_changed(client):
    await after(client, parse("TABLE t", "s"), "PREPARE u AS TABLE t", "ALTER TABLE t ADD more text")
    for step in execute(statement="s"), execute(statement="s", describes=True), "EXECUTE s", "EXECUTE u":
        assert await after(client, step) == ["0A000"]
    assert await after(client, "ALTER TABLE t DROP more", "EXECUTE u") == ["SELECT 0"]


async def test_a_cursor_cannot_read_the_past(client):
    past = "SELECT * FROM t AS OF SYSTEM TIME '-1s'"
    assert await after(client, f"DECLARE c CURSOR WITH HOLD FOR {past}") == ["0A000"]
    assert await after(client, "BEGIN", parse(past) + execute(max_rows=1, portal="p")) == ["0A000"]


async def test_a_portal_has_effects_only_for_the_rows_that_were_asked_for(client):
    numbered = parse("SELECT nextval('s') FROM generate_series(1, 9)") + bind("p")
    assert await after(client, "CREATE SEQUENCE s", "BEGIN", numbered + go_on("p", 2)) == ["1", "2", "s"]
    assert await after(client, "SELECT nextval('s')", go_on("p", 1)) == ["4", "s"]
