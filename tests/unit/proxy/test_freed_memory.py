import trio

from mynode.base.limits import MIB
from mynode.client.proxy.freed_memory import return_freed_memory


class Memory:
    def __init__(self):
        self.used = self.freed = self.other = self.tidied = 0

    def taken_bytes(self):
        return (100 + self.used + self.freed + self.other) * MIB

    def tidy(self):
        self.freed, self.tidied = 0, self.tidied + 1


async def test_it_tidies_once_for_each_growth_that_no_client_explains(nursery, autojump_clock):
    memory = Memory()
    nursery.start_soon(return_freed_memory, memory, lambda: memory.used * MIB)
    await trio.sleep(1)
    for change, tidied in (
        ({"used": 200, "freed": 10}, 0),
        ({"used": 100, "freed": 110}, 1),
        ({"other": 50}, 2),
        ({"other": 0}, 2),
        ({"freed": 30}, 3),
    ):
        vars(memory).update(change)
        await trio.sleep(10)
        assert memory.tidied == tidied, change
