"""The report of a run: one self-contained HTML page."""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from html import escape
from itertools import pairwise
from typing import Final

from mynode.base.frozen import Frozen
from mynode.tools.verification.checkers.history import Anomaly, Operation, Outcome
from mynode.tools.verification.torture.nemesis import ALL_KILLED, Disturbance

_BARS: Final = 300
_HEIGHT: Final = 120
_STYLE: Final = """
:root { color-scheme: light dark; font: 16px/1.5 system-ui, sans-serif }
body { max-width: 70rem; margin: 2rem auto; padding: 0 1rem }
table { border-collapse: collapse; margin: 1rem 0 }
th, td { padding: .2rem .8rem; text-align: right; border-bottom: 1px solid #8884 }
th:first-child, td:first-child { text-align: left }
pre { overflow-x: auto; padding: .8rem; border: 1px solid #8886 }
svg { width: 100%; height: auto }
.ok { fill: #2a9d5c } .fault { fill: #d9534f55 } .bad { color: #d9534f }
"""


class Run(Frozen):
    """A finished run.

    Attributes:
        heading: the command that was run, and where.
        histories: by the names of the workloads.
        ended: when the clients stopped, in nanoseconds since they began.
    """

    heading: str
    histories: Mapping[str, Sequence[Operation]]
    disturbances: Sequence[Disturbance]
    anomalies: Sequence[Anomaly]
    ended: int

    @property
    def verdict(self) -> str:
        """The result in a sentence."""
        count = sum(map(len, self.histories.values()))
        if not self.anomalies:
            return f"PASSED: {count:,} operations and {len(self.disturbances)} faults, and nothing is wrong"
        return f"FAILED: {len(self.anomalies)} anomalies in {count:,} operations"


def is_write(operation: Operation) -> bool:
    """Whether the operation certainly changes something. A transfer or a swap, for example, may find nothing to do."""
    if operation.function == "txn" and isinstance(operation.asked, tuple):
        return any(isinstance(step, tuple) and step[0] != "r" for step in operation.asked)
    return operation.function in ("write", "add", "take")


def silences(run: Run) -> list[tuple[Disturbance, float]]:
    """For each fault, the longest time in seconds without an acknowledged write, until the next fault.

    If all nodes were killed, the time counts from their restart.
    """
    returns = sorted(
        operation.returned
        for history in run.histories.values()
        for operation in history
        if operation.outcome is Outcome.OK and is_write(operation)
    )
    ends = [*(each.began for each in run.disturbances), run.ended][1:]
    found = []
    for each, end in zip(run.disturbances, ends, strict=True):
        begin = each.ended if each.name == ALL_KILLED else each.began
        within = returns[bisect_left(returns, begin) : bisect_right(returns, end)]
        found.append((each, max(b - a for a, b in pairwise([begin, *within, max(begin, end)])) / 1e9))
    return found


def page(run: Run) -> str:
    """The whole page."""
    outcomes = [
        (name, len(history), *(Counter(each.outcome for each in history)[outcome] for outcome in Outcome))
        for name, history in run.histories.items()
    ]
    faults = [
        (each.name, each.leader, *(f"{seconds:.2f}" for seconds in (began, ended - began, silence)))
        for each, silence in silences(run)
        for began, ended in [(each.began / 1e9, each.ended / 1e9)]
    ]
    anomalies = "".join(f"<pre>{escape(str(each))}</pre>" for each in run.anomalies) or "<p>None.</p>"
    return f"""<!doctype html>
<html lang="en"><meta charset="utf-8"><meta name="viewport" content="width=device-width">
<title>MyNode under torture</title><style>{_STYLE}</style>
<h1>MyNode under torture</h1>
<p>{escape(run.heading)}</p>
<p{' class="bad"' if run.anomalies else ""}><strong>{escape(run.verdict)}</strong></p>
<h2>Anomalies</h2>{anomalies}
<h2>Timeline</h2>
<p>Successful operations; faults are red.</p>{_timeline(run)}
<h2>Operations</h2>
{_table(("workload", "operations", "done", "not done", "unknown"), outcomes)}
<h2>Faults</h2>
{_table(("fault", "leader before", "began (s)", "lasted (s)", "longest time without a write (s)"), faults)}
<p>If all nodes were killed, this time counts from their return.</p>
</html>
"""


def _table(heads: Sequence[str], rows: Iterable[Sequence[object]]) -> str:
    head = "".join(f"<th>{escape(each)}" for each in heads)
    body = "".join(
        "<tr>" + "".join(f"<td>{escape(f'{each:,}' if isinstance(each, int) else str(each))}" for each in row)
        for row in rows
    )
    return f"<table><tr>{head}{body}</table>"


def _timeline(run: Run) -> str:
    """Bars of successful operations over the faults."""
    width = max(run.ended, 1) / _BARS
    bars = Counter(
        min(_BARS - 1, int(each.returned / width))
        for history in run.histories.values()
        for each in history
        if each.outcome is Outcome.OK
    )
    highest = max(bars.values(), default=1)
    faults = "".join(
        f'<rect class="fault" x="{each.began / width:.1f}" width="{(each.ended - each.began) / width:.1f}" '
        f'height="{_HEIGHT}"><title>{escape(each.name)}</title></rect>'
        for each in run.disturbances
    )
    done = "".join(
        f'<rect class="ok" x="{bar}" y="{_HEIGHT - count * _HEIGHT / highest:.1f}" width="0.8" '
        f'height="{count * _HEIGHT / highest:.1f}"/>'
        for bar, count in sorted(bars.items())
    )
    return f'<svg viewBox="0 0 {_BARS} {_HEIGHT}" role="img" aria-label="successful operations">{faults}{done}</svg>'
