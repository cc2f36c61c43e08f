"""Finds transactions that no serial order explains, by cycles in the graph of their dependencies.

This is Elle's method (Kingsbury and Alvaro, "Elle: Inferring Isolation Anomalies from Experimental Observations", VLDB
2020). Each value is written once, so a read tells which transaction wrote what it saw. The order of the versions is
known, too: a list shows it, and a register's writer first reads what it replaces. This gives the edges:

| edge | from              | to                                         |
|------|-------------------|--------------------------------------------|
| ww   | writer of version | writer of the next version                 |
| wr   | writer of version | its readers                                |
| rw   | reader of version | writer of the next version                 |
| rt   | transaction       | transactions that began after it had ended |

In a strictly serializable history, each edge leads to a later transaction. So a cycle is a violation. For example:

    T1 appends 1 to list x and is done; after that, T2 reads x as [].

    T1 --rt--> T2 because T2 began later, and T2 --rw--> T1 because T2 has not seen what T1 wrote: a stale read.

Cycles are named as in Adya (1999): G0 has ww edges only; G1c also wr edges; G-single one rw edge; G2 several.

At a weaker level a transaction does not happen at one moment. So `check_snapshots` splits it into its snapshots and its
commit, which do. Edges of a fifth kind, po (program order), lead from each part to the next, and again no cycle may
exist. Write skew then passes: both snapshots precede both commits.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, field, replace
from itertools import pairwise
from typing import Final, TypeAlias

from mynode.tools.verification.checkers.cycles import Edge, Graph, smallest_cycles
from mynode.tools.verification.checkers.history import Anomaly, Level, MicroOperation, Operation, Outcome

Version: TypeAlias = tuple[int, int | None]
"""A key and the value written last; None before the first."""

_WHY: Final = {
    "ww": "{a} wrote version {before} of key {key}, which {b} replaced by {after}",
    "wr": "{b} read version {before} of key {key}, which {a} wrote",
    "rw": "{a} read version {before} of key {key}, which {b} replaced by {after}",
    "po": "{a} is an earlier part of the same transaction as {b}",
    "rt": "{a} had returned before {b} was called",
}


@dataclass(slots=True)
class _Facts:
    """What the transactions reveal about versions.

    Attributes:
        writers: the writer of each version, even if it failed.
        last: the versions that their own transaction did not overwrite.
        readers: who read each version, apart from what a transaction had written itself.
        next: the versions that directly follow each version.
        parts: pairs of consecutive parts of one transaction.
        anomalies: the anomalies that can be found without the graph.
    """

    writers: dict[Version, Operation] = field(default_factory=dict)
    last: set[Version] = field(default_factory=set)
    readers: defaultdict[Version, list[Operation]] = field(default_factory=lambda: defaultdict(list))
    next: defaultdict[Version, set[Version]] = field(default_factory=lambda: defaultdict(set))
    parts: list[tuple[Operation, Operation]] = field(default_factory=list)
    anomalies: list[Anomaly] = field(default_factory=list)

    def wrong(self, name: str, *operations: Operation, why: str) -> None:
        """Note an anomaly."""
        self.anomalies.append(Anomaly(name, operations, (why,)))


def check_lists(history: Sequence[Operation]) -> list[Anomaly]:
    """Anomalies of transactions that append to lists ("append") and read them ("r")."""
    return _check_lists(history, _facts(history, "append"))


def check_snapshots(history: Sequence[Operation]) -> list[Anomaly]:
    """Like `check_lists`, but holds each transaction only to its own level.

    READ COMMITTED has a snapshot for each read, and REPEATABLE READ one for all. Each snapshot must contain everything
    that was committed before it. An append must continue the list that its transaction reads afterwards.
    """
    transactions = [[*_parts(operation)] for operation in history]
    parts = [part for transaction in transactions for part in transaction]
    facts = _facts(parts, "append")
    facts.parts = [pair for transaction in transactions for pair in pairwise(transaction)]
    return _check_lists(parts, facts)


def _parts(operation: Operation) -> Iterator[Operation]:
    """The snapshots and the commit. What is read after an append still holds at the commit, as the list is locked."""
    if operation.outcome is not Outcome.OK or operation.level is Level.SERIALIZABLE:
        yield operation
        return
    own: defaultdict[int, int] = defaultdict(int)
    reads: list[MicroOperation] = []
    commit: list[MicroOperation] = []
    for kind, key, value in _steps(operation):
        if kind == "append":
            own[key] += 1
        else:
            seen = _numbers(value)
            reads.append((kind, key, seen[: len(seen) - own[key]]))
        if own[key]:
            commit.append((kind, key, value))
    for snapshot in [reads] if operation.level is Level.REPEATABLE_READ else [[read] for read in reads]:
        yield replace(operation, function="snapshot", value=tuple(snapshot))
    yield replace(operation, function="commit", value=tuple(commit))


def _check_lists(history: Sequence[Operation], facts: _Facts) -> list[Anomaly]:
    longest: dict[int, tuple[int, ...]] = {}
    seen_by: dict[int, Operation] = {}
    for operation in _done(history):
        for key, seen in _list_reads(operation, facts):
            facts.readers[key, seen[-1] if seen else None].append(operation)
        for kind, key, value in _steps(operation):
            if kind == "r" and len(seen := _numbers(value)) > len(longest.get(key, ())):
                longest[key], seen_by[key] = seen, operation
    for operation in _done(history):
        for kind, key, value in _steps(operation):
            if kind == "r" and (seen := _numbers(value)) != longest.get(key, ())[: len(seen)]:
                why = f"key {key} was read as {[*seen]} and as {[*longest[key]]}, and neither continues the other"
                facts.wrong("incompatible order", operation, seen_by[key], why=why)
    for key, order in longest.items():
        if len(set(order)) < len(order):
            facts.wrong("duplicate", seen_by[key], why=f"key {key} has an element twice")
        for before, after in zip((None, *order), order, strict=False):
            facts.next[key, before].add((key, after))
            _check_source(facts, (key, after), seen_by[key], may_be_overwritten=True)
    for (key, value), writer in facts.writers.items():  # what nobody has seen comes after all that was seen
        order = longest.get(key, ())
        if writer.outcome is Outcome.OK and value not in order:
            facts.next[key, order[-1] if order else None].add((key, value))
    return _judge(history, facts)


def check_registers(history: Sequence[Operation]) -> list[Anomaly]:
    """Anomalies of transactions that read registers ("r") and write them ("w")."""
    facts = _facts(history, "w")
    for operation in _done(history):
        known: dict[int, int | None] = {}
        for kind, key, value in _steps(operation):
            assert value is None or isinstance(value, int)
            if kind == "w":
                facts.next[key, known.get(key)].add((key, value))  # a blind write at least follows the empty register
            elif key not in known:
                facts.readers[key, value].append(operation)
            elif known[key] != value:
                why = f"key {key} was {known[key]} in this transaction and is read as {value}"
                facts.wrong("internal", operation, why=why)
            known[key] = value
    return _judge(history, facts)


def _facts(history: Iterable[Operation], write: str) -> _Facts:
    facts = _Facts()
    for operation in history:
        last: dict[int, Version] = {}
        for kind, key, value in _steps(operation):
            if kind == write:
                assert isinstance(value, int)
                last[key] = (key, value)
                facts.writers[key, value] = operation
        facts.last.update(last.values())
    return facts


def _list_reads(operation: Operation, facts: _Facts) -> Iterator[tuple[int, tuple[int, ...]]]:
    """The lists as they were before this transaction's own appends. Notes contradictions within the transaction."""
    own: defaultdict[int, tuple[int, ...]] = defaultdict(tuple)
    known: dict[int, tuple[int, ...]] = {}
    for kind, key, value in _steps(operation):
        if kind == "append":
            own[key] += _numbers([value])
            continue
        seen = _numbers(value)
        before = seen[: len(seen) - len(own[key])]
        if before + own[key] != seen or known.get(key, before) != before:
            why = f"key {key} is read as {[*seen]}, which contradicts what the transaction did and read before"
            facts.wrong("internal", operation, why=why)
        elif key not in known:
            known[key] = before
            yield key, before


def _check_source(facts: _Facts, version: Version, reader: Operation, *, may_be_overwritten: bool = False) -> None:
    """Note a read of a value that was rolled back (G1a), intermediate (G1b), or never written."""
    key, value = version
    writer = facts.writers.get(version)
    if writer is None:
        facts.wrong("unwritten", reader, why=f"nobody has written {value} to key {key}")
    elif writer.outcome is Outcome.FAILED:
        facts.wrong("G1a", writer, reader, why=f"{value} was read from key {key}, but its writer had failed")
    elif version not in facts.last and writer is not reader and not may_be_overwritten:
        facts.wrong("G1b", writer, reader, why=f"{value} was read from key {key}, but its writer later overwrote it")


def _judge(history: Sequence[Operation], facts: _Facts) -> list[Anomaly]:
    """The anomalies that need no graph; if there are none, the cycles."""
    for version, readers in facts.readers.items():
        if version[1] is not None:
            for reader in readers:
                _check_source(facts, version, reader)
    if facts.anomalies:
        return facts.anomalies
    seen = facts.readers.keys() | {following for versions in facts.next.values() for following in versions}
    observed = {id(writer) for version in seen if (writer := facts.writers.get(version))}
    nodes = [each for each in history if each.outcome is Outcome.OK or id(each) in observed]
    for is_real_time in (False, True):
        graph = _graph(nodes, facts)
        if is_real_time:
            graph.add_real_time([(each.called, each.returned) for each in nodes])
        if cycles := [_describe(nodes, cycle, is_real_time) for cycle in smallest_cycles(graph)]:
            return cycles
    return []


def _graph(nodes: Sequence[Operation], facts: _Facts) -> Graph:
    number = {id(operation): index for index, operation in enumerate(nodes)}
    graph = Graph(len(nodes))

    def add(source: Operation | None, target: Operation | None, kind: str, before: Version, after: Version) -> None:
        a, b = number.get(id(source)), number.get(id(target))
        if a is not None and b is not None and a != b:
            graph.add(a, Edge(b, kind, (*before, after[1])))

    for earlier, later in facts.parts:
        graph.add(number[id(earlier)], Edge(number[id(later)], "po"))
    for version in dict.fromkeys((*facts.readers, *facts.next)):
        writer = facts.writers.get(version)
        for reader in facts.readers.get(version, ()):
            add(writer, reader, "wr", version, version)
        for following in facts.next.get(version, ()):
            replacer = facts.writers.get(following)
            add(writer, replacer, "ww", version, following)
            for reader in facts.readers.get(version, ()):
                add(reader, replacer, "rw", version, following)
    return graph


def _describe(nodes: Sequence[Operation], cycle: Sequence[tuple[int, Edge]], is_real_time: bool) -> Anomaly:
    kinds = [edge.kind for _, edge in cycle]
    name = ("G-single" if kinds.count("rw") == 1 else "G2") if "rw" in kinds else "G1c" if "wr" in kinds else "G0"
    names = {node: f"T{number}" for number, (node, _) in enumerate(cycle, start=1)}
    reasons = []
    for node, edge in cycle:
        key, before, after = edge.why or (None, None, None)
        reasons.append(_WHY[edge.kind].format(a=names[node], b=names[edge.target], key=key, before=before, after=after))
    return Anomaly(name + "-realtime" * is_real_time, tuple(nodes[node] for node, _ in cycle), tuple(reasons))


def _done(history: Iterable[Operation]) -> Iterator[Operation]:
    return (each for each in history if each.outcome is Outcome.OK)


def _steps(operation: Operation) -> Iterator[MicroOperation]:
    value = operation.value if operation.outcome is Outcome.OK else operation.asked
    assert isinstance(value, Sequence)
    for step in value:
        assert isinstance(step, Sequence)
        kind, key, what = step
        assert isinstance(kind, str)
        assert isinstance(key, int)
        yield kind, key, what


def _numbers(value: object) -> tuple[int, ...]:
    assert value is None or isinstance(value, Sequence)
    return tuple(each for each in value or () if isinstance(each, int))
