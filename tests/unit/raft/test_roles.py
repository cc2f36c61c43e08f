"""The table of role transitions."""

from __future__ import annotations

from pathlib import Path

import pytest

from mynode.base.errors import InvariantViolation
from mynode.raft.effects import Role
from mynode.raft.roles import TRANSITIONS, Cause, next_role

PICTURE = Path(__file__).parents[3] / "docs" / "pictures" / "roles.svg"


def test_only_a_candidate_becomes_leader() -> None:
    assert [pair for pair, role in TRANSITIONS.items() if role is Role.LEADER] == [(Role.CANDIDATE, Cause.VOTES_WON)]


def test_every_voting_role_follows_a_higher_term() -> None:
    for role in (Role.FOLLOWER, Role.PRE_CANDIDATE, Role.CANDIDATE, Role.LEADER):
        assert next_role(role, Cause.HIGHER_TERM) is Role.FOLLOWER


def test_every_cause_is_used() -> None:
    assert {cause for _, cause in TRANSITIONS} == set(Cause)


def test_what_the_table_does_not_hold_is_our_mistake() -> None:
    with pytest.raises(InvariantViolation, match="a leader has no transition for: heard from"):
        next_role(Role.LEADER, Cause.LEADER_HEARD)


def diagram() -> str:
    """A vertical line for each role, and below one another an arrow for each transition."""
    roles = list(dict.fromkeys(role for role, _ in TRANSITIONS))
    x = {role: 70 + 200 * place for place, role in enumerate(roles)}
    width, height = max(x.values()) + 70, 70 + 32 * len(TRANSITIONS)
    parts = [
        f'<svg xmlns="http://www.w3.org/2000/svg" width="{width}" height="{height}" viewBox="0 0 {width} {height}" '
        'font-family="sans-serif" font-size="13">',
        '<marker id="tip" orient="auto" refX="6" refY="3" markerWidth="6" markerHeight="6">'
        '<path d="M0 0L6 3L0 6z" fill="#3f51c6"/></marker>',
        f'<rect width="{width}" height="{height}" fill="white"/>',
    ]
    for role in roles:
        parts += [
            f'<path d="M{x[role]} 40V{height - 8}" stroke="#d0d3dc" stroke-width="3"/>',
            f'<rect x="{x[role] - 62}" y="10" width="124" height="30" rx="15" fill="#e9ebf8"/>',
            f'<text x="{x[role]}" y="30" text-anchor="middle" font-weight="bold">{role.value}</text>',
        ]
    for place, ((role, cause), after) in enumerate(TRANSITIONS.items()):
        y = 76 + 32 * place
        way = f"M{x[role]} {y - 14}h20v12h-20" if after is role else f"M{x[role]} {y}H{x[after]}"
        left = min(x[role], x[after]) + (28 if after is role else 14)
        parts += [
            f'<path d="{way}" fill="none" stroke="#3f51c6" stroke-width="1.5" marker-end="url(#tip)"/>',
            f'<text x="{left}" y="{y - 6}" stroke="white" stroke-width="4" paint-order="stroke">{cause.value}</text>',
        ]
    return "\n".join([*parts, "</svg>", ""])


def test_the_diagram_in_the_docs_is_that_of_the_table(rewrite: bool) -> None:
    """After a change of the table run pytest with `--rewrite`."""
    if rewrite:
        PICTURE.write_text(diagram())
    assert PICTURE.read_text() == diagram()
