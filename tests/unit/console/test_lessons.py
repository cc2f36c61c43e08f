"""The lessons: real code plays them, and each checks what it claims."""

from __future__ import annotations

import json

import pytest

from mynode.tools.console.lessons import LESSONS

ERRORS = {"levels": "40001", "write-skew": "40001", "stale-read": "57P03"}


@pytest.mark.parametrize("name", LESSONS)
def test_a_lesson_has_a_few_steps_with_something_to_see(name: str) -> None:
    recording = LESSONS[name].record()
    records = [json.loads(line) for line in recording.splitlines()]
    steps = [place for place, record in enumerate(records) if "step" in record]
    assert 3 <= len(steps) <= 8
    for start, end in zip(steps, [*steps[1:], len(records)], strict=True):
        assert any({"kind", "node", "request"} & record.keys() for record in records[start:end]), records[start]
    assert [record["t"] for record in records] == sorted(record["t"] for record in records)
    if name == "election":
        assert {record["node"] for record in records if "candidate" in record.get("role", "")} == {2}
    if name == "replication":
        appends = [place for place, record in enumerate(records) if record.get("kind") == "AppendRequest"]
        assert [steps[1] < place < steps[2] for place in appends] == [True] * 4, "messages belong to their step"
    if name in ERRORS:
        assert {record["error"] for record in records if "error" in record} == {ERRORS[name]}
    if name == "write-skew":
        assert "could not serialize" in str(records[steps[3] : steps[4]]), "the answer belongs to its step"
