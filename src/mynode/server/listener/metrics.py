"""The metrics of a node, for Prometheus. Their names begin with `mynode_`."""

from __future__ import annotations

from collections.abc import Iterator
from itertools import accumulate

from prometheus_client import CONTENT_TYPE_LATEST, CollectorRegistry, ProcessCollector, generate_latest
from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily, HistogramMetricFamily, Metric
from prometheus_client.registry import Collector

from mynode.actors.ports import NodeStatus
from mynode.base.measures import BOUNDS_S, Durations, Measures
from mynode.raft.effects import Role


def exposition(status: NodeStatus, measures: Measures) -> tuple[str, bytes]:
    """The content type and the text of all metrics, including those of the process."""
    registry = CollectorRegistry()
    registry.register(NodeCollector(status, measures))
    ProcessCollector(registry=registry)
    return CONTENT_TYPE_LATEST, generate_latest(registry)


class NodeCollector(Collector):
    """A node's status and measures as metrics."""

    def __init__(self, status: NodeStatus, measures: Measures) -> None:
        self._status = status
        self._measures = measures

    def collect(self) -> Iterator[Metric]:
        """All metrics."""
        yield from self._of_status()
        yield from self._of_peers()
        yield from self._of_measures()

    def _of_status(self) -> Iterator[Metric]:
        status = self._status
        for name, text, value in (
            ("raft_term", "Raft's current term.", status.term),
            ("raft_is_leader", "1 on the leader, else 0.", int(status.role is Role.LEADER)),
            ("raft_is_replica", "1 on a replica, else 0.", int(status.role is Role.REPLICA)),
            ("raft_has_leader", "1 if the node knows a leader, else 0.", int(status.leader_id is not None)),
            ("raft_commit_index", "The newest log entry known to be committed.", status.commit_index),
            ("raft_applied_index", "The newest log entry applied to the data.", status.applied_index),
            ("raft_log_bytes", "Bytes of the raft log on disk.", status.log_bytes),
            ("records", "Records of all tables, indexes and the catalog.", status.tree_records),
            ("sessions", "Open SQL sessions.", status.sessions),
            ("uptime_seconds", "Seconds since the node started.", status.uptime_ms / 1000),
            ("disk_full", "1 while the disk is full, else 0.", int(status.disk_full)),
            ("problems", "Problems of the node, as `mynode status` shows them.", len(status.troubles)),
            ("warnings", "Things that need an operator soon, as `mynode status` shows them.", len(status.warnings)),
        ):
            yield GaugeMetricFamily(f"mynode_{name}", text, value)
        age = GaugeMetricFamily(
            "mynode_backup_age_seconds", "Since the oldest commit that the continuous backup lacks."
        )
        if status.backup_age_ms is not None:
            age.add_metric([], status.backup_age_ms / 1000)
        yield age

    def _of_peers(self) -> Iterator[Metric]:
        status, measures = self._status, self._measures
        lag = GaugeMetricFamily(
            "mynode_peer_lag_entries", "How many log entries a peer is behind; only on the leader.", labels=["peer"]
        )
        silence = GaugeMetricFamily(
            "mynode_peer_silence_seconds",
            "Time since a peer's last message; followers know the leader's.",
            labels=["peer"],
        )
        for peer in status.peers:
            if status.role is Role.LEADER:
                lag.add_metric([str(peer.node_id)], peer.lag_entries)
            if peer.last_heard_ms is not None:
                silence.add_metric([str(peer.node_id)], peer.last_heard_ms / 1000)
        yield lag
        yield silence
        for name, text, counts in (
            ("peer_frames", "Frames sent to a peer.", measures.frames),
            ("peer_sent_bytes", "Bytes sent to a peer, without headers.", measures.sent_bytes),
        ):
            family = CounterMetricFamily(f"mynode_{name}", text, labels=["peer"])
            for node, count in counts.items():
                family.add_metric([str(node)], count)
            yield family

    def _of_measures(self) -> Iterator[Metric]:
        measures = self._measures
        yield _histograms("statement_seconds", "Duration of statements, by kind.", measures.statements, "kind")
        errors = CounterMetricFamily("mynode_statement_errors", "Failed statements.", labels=["kind", "sqlstate"])
        for labels, count in measures.errors.items():
            errors.add_metric(labels, count)
        yield errors
        yield _histograms("commit_seconds", "Time from proposing an entry to applying it here.", {"": measures.commits})
        yield _histograms("log_sync_seconds", "Time to write and sync raft log entries.", {"": measures.syncs})
        yield CounterMetricFamily("mynode_wakes", "How often the event loop waited.", value=measures.wakes())
        gauges = measures.gauges
        changes, pages = gauges["leader_changes", ""](), gauges["page_file_bytes", ""]()
        yield CounterMetricFamily("mynode_leader_changes", "How often a leader was elected.", value=changes)
        yield GaugeMetricFamily("mynode_page_file_bytes", "Size of the data file.", pages)
        for name, text in (
            ("disk_free_bytes", "Free space in the file system of the data directory, with the node's reserve."),
            ("disk_spare_bytes", "By how much the data can grow before the node reaches its reserve."),
            ("writes_refused", "1 while the cluster refuses writes that need disk space, else 0."),
            ("slot_limit_ratio", "How far the slowest replication slot is behind; at 1, it is lost."),
            ("slots_lost", "Replication slots that were given up, and are not dropped yet."),
        ):
            yield GaugeMetricFamily(f"mynode_{name}", text, float(gauges[name, ""]()))
        queues = GaugeMetricFamily("mynode_queue_length", "Messages waiting in an actor's inbox.", labels=["actor"])
        for (name, label), measure in gauges.items():
            if name == "queue_length":
                queues.add_metric([label], measure())
        yield queues


def _histograms(name: str, text: str, found: dict[str, Durations], label: str | None = None) -> Metric:
    family = HistogramMetricFamily(f"mynode_{name}", text, labels=() if label is None else (label,))
    for value, durations in found.items():
        counts = zip((*map(str, BOUNDS_S), "+Inf"), accumulate(durations.counts), strict=True)
        family.add_metric([] if label is None else [value], list(counts), durations.total_s)
    return family
