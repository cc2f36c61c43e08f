"""The manifest says which files make up a continuous backup. Replacing it is the only step that changes the backup.

    span    changes   ─────────────────────────────────────────────►  every commit, in order
            bases     ├── parts ──┤              ├── parts ──┤
            moments               ╞══════════════════════════════════  can be restored

A **base** has all records, but not of one version: each part has a range of keys as it was when that part was read. So
no view stays open, and any node can continue a base. Commits are whole new values. So the parts, overwritten by the
commits since the base began, give the state of any version from that of the last part on.

A **span** has no gap in its commits. A new one begins only if commits were lost before or after they were saved.

Invariants:

- Every file that the manifest names exists, and never changes.
- `Span.changes` has all commits after the `begun` of its first base, up to its `version`, and only whole ones.
- Only the last base of the last span can be incomplete.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import groupby
from typing import Final

from mynode.base.frozen import Frozen, replace
from mynode.base.ids import Version
from mynode.base.limits import BACKUP_MERGED_BYTES, BACKUP_SMALLEST_BASE_BYTES

_PERIODS_MS: Final = (86_400_000, 3_600_000, 60_000)
"""The files of each day, hour and minute are merged when it is over. So a commit is rewritten three times at most."""


class File(Frozen):
    """A file with `archive.Block`s.

    Attributes:
        size_bytes, stored_bytes: of its blocks, and of the file.
        version, time_ms: of its last block.
    """

    name: str
    size_bytes: int
    stored_bytes: int
    version: Version
    time_ms: int


class Base(Frozen):
    """A copy of all records.

    Attributes:
        begun: no part is older than this version.
        next_key: where the next part begins; None once the base is complete.
        version, time_ms: those of its span when it got its last part.
    """

    begun: Version
    parts: tuple[File, ...] = ()
    next_key: bytes | None = b""
    version: Version = 0
    time_ms: int = 0


class Span(Frozen):
    """Commits without a gap, and their bases. `version` and `time_ms` are those of the last commit, or of its start."""

    version: Version
    time_ms: int
    bases: tuple[Base, ...]
    changes: tuple[File, ...] = ()

    @property
    def complete(self) -> list[Base]:
        """The bases from which it can be restored."""
        return [base for base in self.bases if base.next_key is None]

    def changes_after(self, version: Version) -> tuple[File, ...]:
        """The files that have later commits."""
        return tuple(file for file in self.changes if file.version > version)


class Manifest(Frozen):
    """All that a backup consists of.

    Attributes:
        owner: the random id by which its cluster knows it.
        generation: rises with each new writer; see `archive`.
        retention: the record of `mvcc.retention`, which no commit writes; None if there is none.
    """

    owner: bytes
    cluster_id: str
    generation: int = 0
    spans: tuple[Span, ...] = ()
    retention: bytes | None = None

    @property
    def live(self) -> Span:
        """The span that grows."""
        return self.spans[-1]

    def files(self) -> Iterator[File]:
        """All its files."""
        for span in self.spans:
            yield from (part for base in span.bases for part in base.parts)
            yield from span.changes

    def _with_live(self, span: Span) -> Manifest:
        return replace(self, spans=(*self.spans[:-1], span))

    def with_span(self, version: Version, time_ms: int) -> Manifest:
        """After a gap that ends at this version."""
        ended = [replace(span, bases=tuple(span.complete)) for span in self.spans if span.complete]
        return replace(self, spans=(*ended, Span(version, time_ms, (Base(version),))))

    def with_changes(self, files: Sequence[File]) -> Manifest:
        """With the next commits."""
        if not files:
            return self
        return self._with_live(
            Span(files[-1].version, files[-1].time_ms, self.live.bases, (*self.live.changes, *files))
        )

    def with_base(self) -> Manifest:
        """With a new base, which has no parts yet."""
        return self._with_live(replace(self.live, bases=(*self.live.bases, Base(self.live.version))))

    def with_part(self, part: File, next_key: bytes | None) -> Manifest:
        """With the next part of the incomplete base. The span must have all commits that the part has seen."""
        span = self.live
        *earlier, base = span.bases
        grown = Base(base.begun, (*base.parts, part), next_key, span.version, span.time_ms)
        return self._with_live(replace(span, bases=(*earlier, grown)))

    def with_merged(self, files: Sequence[File], merged: File) -> Manifest:
        """With one file in the place of consecutive ones."""
        changes = self.live.changes
        at = changes.index(files[0])
        return self._with_live(replace(self.live, changes=(*changes[:at], merged, *changes[at + len(files) :])))

    def since(self, oldest_ms: int) -> Manifest:
        """Without what only earlier moments need. The newest moment always stays."""
        newest = max([at for at, span in enumerate(self.spans) if span.complete], default=0)
        kept = [span for at, span in enumerate(self.spans) if at >= newest or span.time_ms >= oldest_ms]
        return replace(self, spans=tuple(_since(span, oldest_ms) for span in kept))

    def needs_base(self, oldest_ms: int) -> bool:
        """Whether the changes since the last base are as large as it is, or keep it beyond the retention."""
        base = self.live.bases[-1]
        changed_bytes = sum(file.size_bytes for file in self.live.changes_after(base.version))
        if changed_bytes >= max(BACKUP_SMALLEST_BASE_BYTES, sum(part.size_bytes for part in base.parts)):
            return True
        return changed_bytes > 0 and base.time_ms < oldest_ms

    def to_merge(self, now_ms: int) -> list[File]:
        """Consecutive files of changes that should become one; empty if there are none."""

        def past_period(file: File) -> tuple[int, int] | None:
            return next(((ms, file.time_ms // ms) for ms in _PERIODS_MS if file.time_ms // ms < now_ms // ms), None)

        for period, files in groupby(self.live.changes, past_period):
            group: list[File] = []
            for file in files if period else ():
                if sum(each.size_bytes for each in group) + file.size_bytes > BACKUP_MERGED_BYTES:
                    if len(group) > 1:
                        return group
                    group = []
                group.append(file)
            if len(group) > 1:
                return group
        return []


def _since(span: Span, oldest_ms: int) -> Span:
    first = max([at for at, base in enumerate(span.complete) if base.time_ms <= oldest_ms], default=0)
    return replace(span, bases=span.bases[first:], changes=span.changes_after(span.bases[first].begun))
