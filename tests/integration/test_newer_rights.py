"""Each statement of an open transaction has the newest privileges and policies, on every node."""

import pytest
import trio

from mynode.actors.rpc_front.logins import Caller, Login, Logins
from mynode.base.errors import NoQuorumError
from tests.support.waiting import users

SCHEMA = (
    "CREATE ROLE ann",
    "CREATE ROLE staff ROLE ann",
    "CREATE SCHEMA s",
    "CREATE TABLE s.t (id int PRIMARY KEY, who text)",
    "INSERT INTO s.t VALUES (1, 'ann'), (2, 'bob')",
    "CREATE TABLE allowed AS SELECT 2 AS id",
    "CREATE VIEW v AS SELECT id FROM s.t",
    "CREATE FUNCTION ids() RETURNS SETOF int STABLE LANGUAGE sql AS 'SELECT id FROM s.t'",
    "GRANT USAGE ON SCHEMA s TO staff",
    "GRANT ALL ON s.t, v, allowed TO staff",
)
ROWS = "SELECT id FROM s.t"
PROTECT = "ALTER TABLE s.t ENABLE ROW LEVEL SECURITY"
OWN = "CREATE POLICY p ON s.t USING (who = current_user)"
LISTED = "CREATE POLICY p ON s.t USING (id IN (TABLE allowed))"
OUTER = "CREATE VIEW outer_v AS TABLE v", "GRANT SELECT ON outer_v TO ann"
CHANGES = [
    # The set-up, the change, a statement, and its answer after the change
    ([], ["REVOKE SELECT ON s.t FROM staff"], ROWS, "42501"),
    ([], ["REVOKE staff FROM ann"], ROWS, "42501"),
    ([], ["REVOKE USAGE ON SCHEMA s FROM staff"], ROWS, "42501"),
    ([], ["REVOKE SELECT ON v FROM staff"], "TABLE v", "42501"),
    ([], ["REVOKE SELECT ON s.t FROM staff"], "SELECT ids()", "42501"),
    ([], ["REVOKE ALL ON FUNCTION ids FROM PUBLIC"], "SELECT ids()", "42501"),
    ([], ["BEGIN", "REVOKE ALL ON s.t FROM staff", "GRANT SELECT (id) ON s.t TO ann", "COMMIT"], ROWS, [1, 2]),
    ([], ["REVOKE SELECT ON allowed FROM staff", "DELETE FROM s.t"], ROWS, [1, 2]),
    ([], [PROTECT, OWN], ROWS, [1]),
    ([], [PROTECT, OWN], "SELECT ids()", [1]),
    ([PROTECT, OWN], ["DROP POLICY p ON s.t"], ROWS, []),
    ([PROTECT, OWN], ["DROP POLICY p ON s.t", LISTED], ROWS, [2]),
    ([PROTECT, LISTED], ["REVOKE SELECT ON v FROM staff"], ROWS, [2]),
    ([PROTECT, OWN], ["CREATE TABLE new (id int)", "ALTER POLICY p ON s.t USING (id IN (TABLE new))"], ROWS, "40001"),
    ([PROTECT, OWN], ["ALTER TABLE s.t ADD new bool", "ALTER POLICY p ON s.t USING (new)"], ROWS, "40001"),
    ([], ["ALTER VIEW v SET (security_invoker)", "REVOKE ALL ON s.t FROM staff"], "TABLE v", "42501"),
    (["CREATE ROLE bob"], ["ALTER VIEW v OWNER TO bob"], "TABLE v", "42501"),
    (["CREATE ROLE bob IN ROLE staff"], ["ALTER VIEW v OWNER TO bob"], "TABLE v", [1, 2]),
    (["CREATE ROLE bob", *OUTER], ["ALTER VIEW v OWNER TO bob"], "TABLE outer_v", "42501"),
    (
        [PROTECT, "ALTER FUNCTION ids SECURITY DEFINER"],
        ["ALTER FUNCTION ids SECURITY INVOKER"],
        "SELECT ids()",
        "42501",
    ),
    ([PROTECT, "ALTER ROLE ann BYPASSRLS"], ["ALTER ROLE ann NOBYPASSRLS"], ROWS, []),
]


@pytest.mark.parametrize(("set_up", "change", "statement", "answer"), CHANGES)
async def test_a_query_notices_the_change(nursery, autojump_clock, set_up, change, statement, answer):
    async with users(nursery, *SCHEMA, *set_up, level="serializable") as (_, (admin, *others)):
        for ann, modes in zip(others, ("", "ISOLATION LEVEL REPEATABLE READ, READ ONLY"), strict=True):
            await ann("SET ROLE ann", statement, statement)  # Now it has a shared plan.
            assert await ann(f"BEGIN {modes}", "SELECT 1") == [1]
        await trio.sleep(3)  # Nodes without clients get entries late.
        assert await admin(*change) == []
        assert [await ann(statement) for ann in others] == [answer] * 2


async def test_writes_and_own_tables_beside_newer_rights(nursery, autojump_clock):
    async with users(nursery, *SCHEMA, level="serializable") as (_, (admin, ann, _)):
        await ann("SET ROLE ann", "BEGIN", "CREATE TEMP TABLE own AS TABLE v")
        await admin(PROTECT, OWN, "ALTER TABLE s.t RENAME TO other")
        assert await ann("SELECT id FROM own") == [1, 2]
        assert await ann("UPDATE s.t SET id = id RETURNING id") in ([1], "40001")
        assert await ann("ROLLBACK", "SELECT id FROM s.other") == [1]


async def test_an_imported_snapshot(nursery, autojump_clock):
    async with users(nursery, *SCHEMA, PROTECT, LISTED, level="repeatable read") as (_, (admin, ann, _)):
        (name,) = await ann("SET ROLE ann", "SELECT pg_export_snapshot()")
        begin = "BEGIN READ ONLY", f"SET TRANSACTION SNAPSHOT '{name}'"
        await admin("DELETE FROM allowed")
        assert await ann(*begin, ROWS) == "42501"  # The policy would see the old list.
        assert await ann("ROLLBACK", *begin, "TABLE allowed") == [2]
        await admin("REVOKE SELECT ON allowed FROM staff")
        assert await ann("TABLE allowed") == "42501"


async def test_a_silent_node_delays_only_the_first_change(nursery, autojump_clock):
    async with users(nursery, *SCHEMA) as (cluster, (admin, _, silent)):
        cluster.network.pause(silent.node)
        assert await admin("REVOKE SELECT ON v FROM staff", within_s=2) == []
        began = trio.current_time()
        assert await admin("REVOKE SELECT ON s.t FROM staff") == []
        assert trio.current_time() - began < 0.5  # Virtual time


@pytest.mark.parametrize("is_known_to_lag", [False, True])
async def test_a_node_that_is_cut_off_uses_no_revoked_right(nursery, autojump_clock, is_known_to_lag):
    async with users(nursery, *SCHEMA, level="repeatable read") as (cluster, (admin, other, ann)):
        if is_known_to_lag:  # Then the next change does not ask it.
            cluster.network.partition([admin.node, other.node], [ann.node])
            await admin("REVOKE SELECT ON v FROM staff")
            cluster.network.heal()
        assert await ann("SET ROLE ann", "BEGIN", ROWS, ROWS) == [1, 2]
        cluster.network.partition([admin.node, other.node], [ann.node])
        assert await admin("REVOKE SELECT ON s.t FROM staff") == []
        waiting = await ann.waits(ROWS)
        cluster.network.heal()
        assert await waiting.result(within_s=10) == "42501"


async def test_a_quick_transaction_asks_for_one_view(nursery, autojump_clock):
    async with users(nursery, *SCHEMA, level="serializable") as (cluster, (admin, other, ann)):
        await ann("SET ROLE ann", "BEGIN", ROWS)
        cluster.network.partition([admin.node, other.node], [ann.node])
        assert await ann(ROWS, ROWS, within_s=0.1) == [1, 2]


async def test_a_node_that_is_cut_off_takes_no_old_password(nursery, autojump_clock):
    async with users(nursery, "CREATE USER ann PASSWORD 'old'") as (cluster, (admin, other, behind)):
        logins, caller = Logins(cluster.nodes[behind.node].front), Caller("10.0.0.1", is_here=False)
        assert await Login(logins, caller, "ann").needs_password()
        cluster.network.partition([admin.node, other.node], [behind.node])
        await admin("ALTER ROLE ann PASSWORD 'new'")
        with pytest.raises(NoQuorumError):
            await Login(logins, caller, "ann").needs_password()
