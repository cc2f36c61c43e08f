"""Guards: the reads that must still hold at COMMIT, below SERIALIZABLE.

A weaker level does not validate what a query has searched for. It still validates every other read: the rows that a
statement has changed or locked, the checks of unique and foreign keys, and the definitions of its tables. So
constraints hold and no update is lost at any level, even if a lock was lost. Each guard has the version of its
statement's view. At COMMIT all are checked against the newest view, and the entry is validated from there on.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence

from mynode.base.frozen import Frozen
from mynode.base.ids import Version
from mynode.base.pausing import pause_if_due, with_pauses
from mynode.mvcc.locks import Among, Predicate
from mynode.mvcc.readset import ReadSet
from mynode.mvcc.retention import watermark
from mynode.mvcc.validation import conflict
from mynode.mvcc.view import ReadView


class Guard(Frozen):
    """What was read at one version."""

    version: Version
    reads: ReadSet
    predicates: Sequence[Predicate] = ()

    def holds(self, view: ReadView) -> bool:
        """Whether a newer view gives the same answers. False if that is not known, since the history is gone."""
        if view.version == self.version or not (self.reads or self.predicates):
            return True
        if self.version < watermark(view) or self.changed_key(view) is not None:
            return False
        return not (self.predicates and any(any(self._changes(view, predicate)) for predicate in self.predicates))

    def changed_key(self, view: ReadView) -> bytes | None:
        """A key, or the start of a range, that explains why the guard does not hold; None if none is found."""
        for part in self.reads.in_parts():
            pause_if_due()
            if (key := conflict(view.tree, self.version, part)) is not None:
                return key
        return None

    def is_implied_by(self, earlier: Sequence[Guard]) -> bool:
        """Whether it holds whenever one of these guards of older versions does."""
        return not self.predicates and (not self.reads or any(each.reads == self.reads for each in earlier))

    def changed_keys(self, view: ReadView) -> Iterator[bytes]:
        """The keys that have changed in a newer view, of those that it names and those that matter to a predicate."""
        for key in with_pauses(self.reads.keys):
            if (record := view.tree.get(key, False)) is not None and record[0] > self.version:
                yield key
        for predicate in self.predicates:
            yield from self._changes(view, predicate)

    def _changes(self, view: ReadView, predicate: Predicate) -> Iterator[bytes]:
        """Only those parts of the range are read that have newer records."""
        tree, since = view.tree, self.version
        if not tree.newest_exceeds(predicate.low, predicate.high, since):
            return
        for low, high, _ in tree.twigs(predicate.low, predicate.high):
            pause_if_due()
            for key, (version, value) in with_pauses(
                tree.scan(low, high) if tree.newest_exceeds(low, high, since) else ()
            ):
                if version > since and predicate.matters(key, value):
                    yield key


def fit(guards: Iterable[Guard], items: int, size_bytes: int) -> bool:
    """Whether one read set with at most so many items and bytes can certainly say the same as these guards."""
    for guard in guards:
        if guard.predicates:
            return False
        items, size_bytes = items - len(guard.reads), size_bytes - guard.reads.size_bytes
    return items >= 0 and size_bytes >= 0


def merged(guards: Iterable[Guard]) -> ReadSet:
    """One read set that covers these guards."""
    reads = ReadSet()
    for guard in guards:
        reads.add_all(guard.reads)
        for predicate in guard.predicates:
            reads.add_range(predicate.low, predicate.high)
    return reads


def all_hold(guards: Sequence[Guard], view: ReadView) -> bool:
    """Whether each guard holds. A changed row is decoded once, however many statements have searched for its like."""
    searches: dict[object, tuple[bytes, bytes, Callable[[bytes], object], dict[object, Version]]] = {}
    for guard in guards:
        if guard.version == view.version:
            continue
        others = []
        for each in guard.predicates:
            if isinstance(each.matters, Among):
                *_, since = searches.setdefault(each.matters.kind, (each.low, each.high, each.matters.values_of, {}))
                for values in with_pauses(each.matters.wanted):
                    since[values] = min(guard.version, since.get(values, guard.version))
            else:
                others.append(each)
        if not (Guard(guard.version, guard.reads, others) if guard.predicates else guard).holds(view):
            return False
    return not searches or all(_none_is_newer(view, *search) for search in searches.values() if search[-1])


def _none_is_newer(
    view: ReadView, low: bytes, high: bytes, values_of: Callable[[bytes], object], since: dict[object, Version]
) -> bool:
    """Whether no record in the range is newer than the version at which its values were searched for."""

    def matters(key: bytes, record: bytes | None) -> bool:
        if record is None or (version := since.get(values_of(record))) is None:
            return False
        return (found := view.tree.get(key, False)) is not None and found[0] > version

    return Guard(min(since.values()), ReadSet(), [Predicate(low, high, matters)]).holds(view)
