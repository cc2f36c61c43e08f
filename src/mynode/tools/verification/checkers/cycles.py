"""Cycles in a graph of transactions: strongly connected components (Tarjan 1972), and the smallest cycle of each."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from heapq import heappop, heappush
from typing import Final, NamedTuple

from mynode.tools.verification.checkers.linearizable import NEVER

_COST: Final = {"rw": 1 << 40, "wr": 1 << 20, "ww": 1, "po": 1, "rt": 1}
"""The fewer rw edges a cycle has, the worse the anomaly; among equals, the shortest is the clearest."""
_MAX_STARTS: Final = 50
"""The number of nodes per component from which the search for the smallest cycle starts."""


class Edge(NamedTuple):
    """An edge to `target`, with its kind (see `dependencies`) and its reason: a key and two consecutive versions."""

    target: int
    kind: str
    why: tuple[int, int | None, int | None] | None = None


class Graph:
    """Nodes are numbered from 0. The first `size` are transactions; the others are moments in time."""

    def __init__(self, size: int) -> None:
        self.size = size
        self.edges: list[list[Edge]] = [[] for _ in range(size)]

    def add(self, source: int, edge: Edge) -> None:
        """Add an edge."""
        self.edges[source].append(edge)

    def add_real_time(self, times: Sequence[tuple[int, int]]) -> None:
        """Connect each transaction with all that were called after it returned, using at most three edges each.

        The edges pass through a chain of moments, one for each return. For example, T1 and T2 end before T3 begins:

            T1 -> moment 1 -> moment 2 -> T3, and T2 -> moment 2
        """
        returns = sorted((returned, node) for node, (_, returned) in enumerate(times) if returned != NEVER)
        calls = sorted(((called, node) for node, (called, _) in enumerate(times)), reverse=True)
        for index, (returned, node) in enumerate(returns):
            moment = len(self.edges)
            while calls and calls[-1][0] <= returned:
                called = calls.pop()[1]
                if index:
                    self.add(moment - 1, Edge(called, "rt"))
            self.edges.append([])
            self.add(node, Edge(moment, "rt"))
            if index:
                self.add(moment - 1, Edge(moment, "rt"))
        if returns:
            for _, node in calls:
                self.add(len(self.edges) - 1, Edge(node, "rt"))


def smallest_cycles(graph: Graph) -> list[list[tuple[int, Edge]]]:
    """A cycle of each strongly connected component, as transactions with the edges to the next."""
    return [_smallest_cycle(graph, set(component)) for component in _components(graph) if len(component) > 1]


def _components(graph: Graph) -> Iterator[list[int]]:
    """Tarjan's algorithm, with a stack of its own instead of recursion."""
    index: dict[int, int] = {}
    low: dict[int, int] = {}
    open_nodes: list[int] = []
    is_open: set[int] = set()
    for root in range(len(graph.edges)):
        if root in index:
            continue
        path = [(root, iter(graph.edges[root]))]
        index[root] = low[root] = len(index)
        open_nodes.append(root)
        is_open.add(root)
        while path:
            node, edges = path[-1]
            for edge in edges:
                target = edge.target
                if target not in index:
                    index[target] = low[target] = len(index)
                    open_nodes.append(target)
                    is_open.add(target)
                    path.append((target, iter(graph.edges[target])))
                    break
                if target in is_open:
                    low[node] = min(low[node], index[target])
            else:
                path.pop()
                if path:
                    low[path[-1][0]] = min(low[path[-1][0]], low[node])
                if low[node] == index[node]:
                    start = len(open_nodes) - 1
                    while open_nodes[start] != node:
                        start -= 1
                    component = open_nodes[start:]
                    del open_nodes[start:]
                    is_open.difference_update(component)
                    yield component


def _smallest_cycle(graph: Graph, component: set[int]) -> list[tuple[int, Edge]]:
    starts = sorted(node for node in component if node < graph.size)[:_MAX_STARTS]
    _, cycle = min((_cycle_from(graph, start, component) for start in starts), key=lambda found: found[0])
    return cycle


def _cycle_from(graph: Graph, start: int, component: set[int]) -> tuple[int, list[tuple[int, Edge]]]:
    """The cheapest path from `start` back to itself (Dijkstra), with its cost."""
    reached_by: dict[int, tuple[int, Edge]] = {}
    queue: list[tuple[int, int, int, int]] = []

    def go_on(cost: int, node: int) -> None:
        for index, edge in enumerate(graph.edges[node]):
            if edge.target in component and edge.target not in reached_by:
                step = _COST[edge.kind] if edge.target < graph.size else 0
                heappush(queue, (cost + step, edge.target, node, index))

    go_on(0, start)
    cost = 0
    while start not in reached_by:
        cost, node, source, index = heappop(queue)
        if node not in reached_by:
            reached_by[node] = source, graph.edges[source][index]
            if node != start:
                go_on(cost, node)
    cycle: list[tuple[int, Edge]] = []
    node = start
    while True:
        source, edge = reached_by[node]
        if source < graph.size:
            cycle.append((source, edge if edge.target < graph.size else Edge(cycle[-1][0] if cycle else start, "rt")))
        node = source
        if node == start:
            return cost, cycle[::-1]
