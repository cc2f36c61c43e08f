"""Where each entry of the raft log is. Takes about 12 bytes of memory per entry, and is rebuilt at start."""

from __future__ import annotations

from array import array
from bisect import bisect_left, bisect_right
from dataclasses import dataclass, field
from itertools import pairwise

from mynode.base.ids import LogIndex, Term
from mynode.base.invariant import invariant
from mynode.storage.raft_log.format import FORMAT_VERSION, Cut, EntryBlock


@dataclass(slots=True)
class SegmentIndex:
    """One segment. The record of entry `first + i` begins at byte `offsets[i]` and has `lengths[i]` bytes.

    `size_bytes` reaches to the end of the last batch's seal; the file may be longer.
    """

    name: str
    sequence: int
    salt: int
    first: LogIndex
    size_bytes: int
    format: int = FORMAT_VERSION
    offsets: array[int] = field(default_factory=lambda: array("Q"))
    lengths: array[int] = field(default_factory=lambda: array("I"))

    @property
    def end(self) -> LogIndex:
        """The index after the segment's last entry."""
        return self.first + len(self.offsets)


class LogIndexTable:
    """All segments in order, and the term of every entry.

    The terms are kept as runs. For example, the entries 1 to 3 of term 1 and 4 to 9 of term 5 have the runs (0, 0), (1,
    1) and (4, 5).

    Invariants:
    - There is at least one segment. Each segment begins with the index at which the previous one ends.
    - The indexes and terms of runs rise. The first run begins with the entry before `first_index`, so its term is known
      too.
    """

    def __init__(self, segment: SegmentIndex, term_before: Term) -> None:
        self.segments = [segment]
        self._run_starts = [segment.first - 1]
        self._run_terms = [term_before]

    @property
    def first_index(self) -> LogIndex:
        """The index of the first entry."""
        return self.segments[0].first

    @property
    def last_index(self) -> LogIndex:
        """The index of the last entry."""
        return self.segments[-1].end - 1

    @property
    def last_term(self) -> Term:
        """The term of the last entry."""
        return self._run_terms[-1]

    def term_runs(self) -> tuple[tuple[LogIndex, Term], ...]:
        """(index, term) of the entry before `first_index`, then of the first entry of every later run."""
        return tuple(zip(self._run_starts, self._run_terms, strict=True))

    def term_of(self, index: LogIndex) -> Term:
        """The term of an entry from `first_index - 1` to `last_index`."""
        invariant(self.first_index - 1 <= index <= self.last_index, f"entry {index} is in the log")
        return self._run_terms[bisect_right(self._run_starts, index) - 1]

    def apply(self, change: Cut | EntryBlock) -> None:
        """Update the index for a change of the log."""
        if isinstance(change, Cut):
            self._cut(change)
        else:
            self._extend(change)

    def problem_of(self, change: Cut | EntryBlock) -> str | None:
        """Why `change` cannot be the log's next change, as an error message; None if it can."""
        if isinstance(change, Cut):
            if change.first_removed > self.last_index + 1:
                return f"the log is cut at entry {change.first_removed}, but its last entry is {self.last_index}"
        elif change.first != self.last_index + 1:
            return f"entry {change.first} comes after entry {self.last_index}"
        elif change.term_runs[0][1] < self.last_term:
            return f"entry {change.first} has an older term than the previous entry"
        return None

    def _extend(self, block: EntryBlock) -> None:
        newest = self.segments[-1]
        invariant(block.first == newest.end, "entries follow the last one")
        newest.offsets.extend(block.offsets)
        newest.lengths.extend(block.lengths)
        for start, term in block.term_runs:
            if term != self.last_term:
                self._run_starts.append(start)
                self._run_terms.append(term)

    def _cut(self, cut: Cut) -> None:
        first = cut.first_removed
        for segment in reversed(self.segments):
            kept = max(0, first - segment.first)
            if kept > 0:
                del segment.offsets[kept:], segment.lengths[kept:]
                break
            segment.first = first
            del segment.offsets[:], segment.lengths[:]
        keep = bisect_left(self._run_starts, first)
        del self._run_starts[keep:], self._run_terms[keep:]
        if not self._run_starts:
            # The cut begins before the first segment: it removed entries of segments that have been deleted since.
            self._run_starts, self._run_terms = [first - 1], [cut.term_before]

    def add_segment(self, segment: SegmentIndex) -> None:
        """Add a new, empty segment at the end."""
        invariant(segment.first == self.last_index + 1, "a segment begins where the one before it ends")
        self.segments.append(segment)

    def drop_first_segment(self) -> None:
        """Forget the oldest segment and its entries."""
        invariant(len(self.segments) > 1, "the newest segment stays")
        before = self.segments[1].first - 1
        term = self.term_of(before)
        del self.segments[0]
        run = bisect_right(self._run_starts, before)
        self._run_starts[:run] = [before]
        self._run_terms[:run] = [term]

    def segment_of(self, index: LogIndex) -> SegmentIndex:
        """The segment that holds the entry. Of several segments that begin with this index, only the last has it."""
        return self.segments[bisect_right(self.segments, index, key=lambda segment: segment.first) - 1]

    def first_of_tail(self, max_bytes: int) -> LogIndex:
        """The first index of the longest tail that fits into `max_bytes`. The last entry is always included."""
        first, total = self.last_index + 1, 0
        for segment in reversed(self.segments):
            for length in reversed(segment.lengths):
                total += length
                if total > max_bytes and first <= self.last_index:
                    return first
                first -= 1
        return first

    def check_invariants(self) -> None:
        """Raise `InvariantViolation` if a stated invariant does not hold."""
        for earlier, later in pairwise(self.segments):
            invariant(earlier.end == later.first, "segments follow each other without a gap")
            invariant(earlier.sequence + 1 == later.sequence, "segment numbers rise by one")
        for segment in self.segments:
            invariant(len(segment.offsets) == len(segment.lengths), "each entry has an offset and a length")
            ends = [offset + length for offset, length in zip(segment.offsets, segment.lengths, strict=True)]
            invariant(
                all(end <= start for end, start in zip(ends, [*segment.offsets[1:], segment.size_bytes], strict=False)),
                "records do not overlap and lie inside their segment",
            )
        invariant(self._run_starts[0] == self.first_index - 1, "the first run begins before the first entry")
        for values in (self._run_starts, self._run_terms):
            invariant(all(a < b for a, b in pairwise(values)), "runs of terms rise")
        invariant(self._run_starts[-1] <= self.last_index, "runs of terms end with the log")
