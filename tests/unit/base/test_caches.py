"""The budget of derived objects, and the pool in which it competes with the caches of data."""

from dataclasses import dataclass

from hypothesis import given, strategies

from mynode.base.caches import SWEEP_STEPS, Cache, Charge, cached
from mynode.base.limits import MIB
from mynode.base.memory_shares import CachePool


def test_an_object_counts_once_and_until_its_last_cache_lets_go(small_budget) -> None:
    first, second = Cache(), Cache()
    first.put("a", 0, Charge(MIB))
    second.put("b", 0, first.get("a"))
    first.discard("a")
    assert MIB < small_budget.kept_bytes < 1.01 * MIB
    del second
    assert small_budget.kept_bytes == 0


def test_a_stream_of_new_keys_displaces_no_entry_that_is_in_use(small_budget) -> None:
    stream, other = Cache(), Cache()
    other.put("used", 0, "entry")
    for number in range(1_000):
        stream.put(number, 10_000, number)
        assert other.get("used") == "entry"
        assert small_budget.kept_bytes <= small_budget.limit_bytes
    assert len(stream) > 150


def test_only_unused_entries_expire(small_budget) -> None:
    cache = Cache()
    for key in ("used", "unused"):
        cache.put(key, 0, key)
    for _ in range(2 * SWEEP_STEPS):
        small_budget.sweep()
        assert cache.get("used") == "used"
    assert cache.get("unused") is None


def test_keys_that_come_once_can_be_left_out(small_budget) -> None:
    split = cached(1, len, is_one_off=bool)(str.split)
    assert [split(f"a {number}") for number in range(2)] == [["a", "0"], ["a", "1"]]
    assert small_budget.kept_bytes == 0
    assert split("a 0") is split("a 0")


@dataclass
class Greedy:
    """Grows as far as it may, up to `wanted_bytes`."""

    wanted_bytes: int
    kept_bytes: int = 0
    limit_bytes: int = 0

    def trim(self) -> None:
        self.kept_bytes = min(self.wanted_bytes, self.limit_bytes)


@given(strategies.lists(strategies.tuples(*[strategies.integers(0, 2_000)] * 3), min_size=1, max_size=3))
def test_each_cache_gets_its_proportion_and_what_the_others_leave(phases) -> None:
    caches = [(Greedy(0), weight) for weight in (5, 3, 2)]
    pool = CachePool(1_000 * MIB, lambda: caches)
    for wishes in phases:
        for (cache, _), wish in zip(caches, wishes, strict=True):
            cache.wanted_bytes = wish * MIB
        for _ in range(20):
            pool.balance()
            assert sum(cache.limit_bytes for cache, _ in caches) <= 1_000 * MIB
        assert all(cache.kept_bytes >= min(cache.wanted_bytes, weight * 100 * MIB) for cache, weight in caches)
        assert sum(cache.kept_bytes for cache, _ in caches) >= min(sum(wishes), 750) * MIB


def test_large_caches_give_way_in_steps() -> None:
    large, small = Greedy(600 * MIB), Greedy(MIB)
    pool = CachePool(2_000 * MIB, lambda: [(large, 1), (small, 1)])
    pool.balance()
    assert [pool.give_way() for _ in range(3)] == [True, True, False]
    assert large.kept_bytes == small.kept_bytes == 0 < large.limit_bytes
