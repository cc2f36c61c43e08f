"""A node takes the outcome of an entry with its proposal's id for its own. So no two processes may share an id."""

from random import Random

from mynode.actors.state_machine.state_access import ProposalIds
from mynode.base.ids import TRACED
from mynode.tools.verification.simulation import in_process
from tests.support.waiting import users


def test_each_process_has_its_own_ids():
    ids = [ProposalIds(Random(seed)).next() for seed in range(5_000)]
    assert len(set(ids)) == len(ids)
    assert max(ids) < TRACED


class FirstDrawLooksTraced(Random):
    has_drawn = False

    def randbytes(self, n):
        drawn = super().randbytes(n)
        if n != 8 or self.has_drawn:
            return drawn
        self.has_drawn = True
        return TRACED + drawn[1:]


async def test_no_write_is_lost_if_all_nodes_first_draw_an_id_that_looks_traced(nursery, autojump_clock, monkeypatch):
    monkeypatch.setattr(in_process, "Random", FirstDrawLooksTraced)
    async with users(nursery, "CREATE TABLE t (node INTEGER)", level="serializable") as (_, (leader, *followers)):
        insert = "INSERT INTO t VALUES ({}) RETURNING pg_notify('alone', '')"  # A batch would have the leader's id.
        for _ in range(5):
            for writing in [user.begins(insert.format(user.node)) for user in followers]:
                assert await writing.result(60) == [""]
        assert await leader("SELECT count(*) FROM t GROUP BY node") == [5, 5]
