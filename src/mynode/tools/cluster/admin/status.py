"""`mynode status`: the status of every node, as a table or as JSON.

The nodes answer by HTTP. So the command imports neither gRPC nor SQL, and is cheap enough for monitoring. It discovers
further nodes through the nodes that it is given. If a node wants a login and the caller has only the cluster's token,
the node is asked over gRPC, where the token can be proven.
"""

from __future__ import annotations

import json
import sys
from collections.abc import Iterable, Sequence
from concurrent.futures import ThreadPoolExecutor
from http.client import HTTPConnection, HTTPException, HTTPSConnection
from pathlib import Path
from typing import Final

from mynode.base.address import Address
from mynode.base.process.exit_codes import EXIT_DONE, EXIT_UNREACHABLE
from mynode.base.security.access import Access, parse_target
from mynode.base.security.certificates import HTTP
from mynode.tools.cluster.admin.verdict import Report, leader_with_quorum, verdict
lazy from mynode.tools.cluster.admin.leader import statuses_by_token

TIMEOUT_S: Final = 3
COLUMNS: Final = (
    "address", "node", "role", "term", "leader", "commit", "applied", "lag", "log", "records", "sessions", "up",
    "version",
)  # fmt: skip


def show_status(addresses: str, *, as_json: bool, token_file: Path | None = None) -> int:
    """Ask all nodes for their status and print it. Returns the exit code: 3 if there is no quorum."""
    target = parse_target(addresses)
    reports = _ask_all(target.addresses, target.access, token_file)
    answered = {report["node_id"] for report in reports if "node_id" in report}
    others = {
        Address.parse(peer["address"])
        for report in reports
        for peer in report.get("peers", ())
        if peer["node_id"] not in answered
    }
    reports += _ask_all(sorted(others - set(target.addresses), key=str), target.access, token_file)
    if as_json:
        sys.stdout.write(json.dumps(reports) + "\n")
    else:
        sys.stdout.write(f"{verdict(reports)}\n\n")
        rows = [list(COLUMNS), *status_rows(reports)]
        widths = [max(map(len, column)) for column in zip(*rows, strict=True)]
        for row in rows:
            sys.stdout.write("  ".join(map(str.ljust, row, widths)).rstrip() + "\n")
        lines = (*_workers(reports), *_backup(reports), *_trial(reports), *troubles(reports))
        sys.stdout.write("".join(f"{line}\n" for line in lines))
        sys.stdout.write("".join(f"{each['address']}: {each['error']}\n" for each in reports if "error" in each))
    return EXIT_UNREACHABLE if leader_with_quorum(reports) is None else EXIT_DONE


def _ask_all(addresses: Sequence[Address], access: Access, token_file: Path | None) -> list[Report]:
    with ThreadPoolExecutor(max(len(addresses), 1)) as threads:
        reports = dict(zip(addresses, threads.map(lambda address: ask_node(address, access), addresses), strict=True))
    refusing = [address for address, report in reports.items() if report.pop("wants_login", False)]
    if refusing and access.user is None and token_file is not None and token_file.exists():
        for address, found in statuses_by_token(refusing, token_file, access).items():
            reports[address] = {"address": str(address), **found}
    return list(reports.values())


def ask_node(address: Address, access: Access) -> Report:
    """The report of one node."""
    if access.certificates is None:
        connection = HTTPConnection(address.host, address.port, timeout=TIMEOUT_S)
    else:
        context = access.certificates.for_clients(HTTP)
        connection = HTTPSConnection(address.host, address.port, timeout=TIMEOUT_S, context=context)
    try:
        connection.request("GET", "/status", headers=access.credentials)
        answer = connection.getresponse()
        body = answer.read().decode()
        if answer.status != 200:
            return {"address": str(address), "error": body.strip(), "wants_login": answer.status == 401}
        return {"address": str(address), **json.loads(body)}
    except (OSError, HTTPException, ValueError) as error:
        return {"address": str(address), "error": str(error) or type(error).__name__}
    finally:
        connection.close()


def status_rows(reports: Sequence[Report]) -> list[list[str]]:
    """One row for each address, with the `COLUMNS`. A node that does not answer has only `unreachable`."""
    lags = _lags(reports)
    return [
        _row(report, lags.get(report["node_id"]))
        if "node_id" in report
        else [report["address"], "", "unreachable", *[""] * (len(COLUMNS) - 3)]
        for report in reports
    ]


def _workers(reports: Iterable[Report]) -> list[str]:
    """A line for each worker."""
    return [
        f"node {report['node_id']}, worker {each['number']}: pid {each['pid']}, sessions {each['sessions']}, "
        f"load {each['load_percent']} %, restarts {each['restarts']}"
        for report in reports
        for each in report.get("workers", ())
    ]


def _backup(reports: Iterable[Report]) -> list[str]:
    """A line on the continuous backup, if there is one, from the node that has applied the most."""
    newest = max(reports, key=lambda report: int(report.get("applied_index", -1)))
    if (age_ms := newest.get("backup_age_ms")) is None:
        return []
    return [f"backup: {_duration(age_ms)} behind" if age_ms else "backup: up to date"]


def _trial(reports: Iterable[Report]) -> list[str]:
    """Two lines on an upgrade that is on trial. Nodes of 0.5.0 know nothing of it, and the leader knows the most."""
    knowing = [report for report in reports if report.get("format")]
    newest = max(knowing, key=lambda report: (report["format"], report["role"] == "leader"), default=None)
    if newest is None or (trial := newest["trial"]) is None:
        return []
    obstacles = [f"node {node} runs the last release" for node in trial["older_nodes"]]
    obstacles += [f"node {node} does not answer" for node in trial["silent_nodes"]]
    how = f"suspended while {' and '.join(obstacles)}" if obstacles else "`mynode upgrade finish` ends it now"
    return [
        f"upgrade: on trial for another {_duration(trial['remaining_ms'])}; {how}",
        f"waiting for the end of the trial: {'; '.join(trial['waiting_features']) or 'nothing'}",
    ]


def troubles(reports: Iterable[Report]) -> list[str]:
    """One line for each problem and each warning that a node reports."""
    return [
        f"node {report['node_id']}: {words}"
        for report in reports
        for words in (*report.get("troubles", ()), *report.get("warnings", ()))
    ]


def _row(report: Report, lag: int | None) -> list[str]:
    return [
        report["address"],
        str(report["node_id"]),
        "standby" if report["node_id"] in report.get("standbys", ()) else report["role"],
        str(report["term"]),
        str(report["leader_id"] or "none"),
        str(report["commit_index"]),
        str(report["applied_index"]),
        "" if lag is None else str(lag),
        _size(report["log_bytes"]) + (", disk full" if report["disk_full"] else ""),
        str(report["tree_records"]),
        str(report["sessions"]),
        _duration(report["uptime_ms"]),
        report["version"],
    ]


def _lags(reports: Sequence[Report]) -> dict[int, int]:
    """How many entries each node is behind, according to the leader of the newest term."""
    leaders = [report for report in reports if report.get("role") == "leader"]
    if not leaders:
        return {}
    leader = max(leaders, key=lambda report: int(report["term"]))
    lags = {leader["node_id"]: 0, **{peer["node_id"]: peer["lag_entries"] for peer in leader["peers"]}}
    for report in reports:  # A new leader knows nothing of a node that it does not reach.
        if report.get("node_id") in lags:
            lags[report["node_id"]] = min(
                lags[report["node_id"]], max(0, leader["last_log_index"] - report["commit_index"])
            )
    return lags


def _size(count: int) -> str:
    """A number of bytes with a suitable unit, such as `1.1 KiB`."""
    size = float(count)
    for unit in ("B", "KiB", "MiB"):
        if size < 1024:
            return f"{size:.0f} {unit}" if size >= 10 or unit == "B" else f"{size:.1f} {unit}"
        size /= 1024
    return f"{size:.1f} GiB"


def _duration(milliseconds: int) -> str:
    seconds = milliseconds // 1000
    if seconds < 60:
        return f"{seconds} s"
    if seconds < 3600:
        return f"{seconds // 60} min"
    return f"{seconds // 3600} h {seconds % 3600 // 60} min"
