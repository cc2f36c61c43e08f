"""Everything that the users' pages of a release show is still there. Additions pass."""

from __future__ import annotations

from pathlib import Path

from tests.support.interface import REQUIRES, interface


def test_the_interface_of_every_release_is_kept(tmp_path: Path) -> None:
    lists = Path(__file__).parent.glob("*/interface.txt")
    promised = {fact for path in lists for fact in path.read_text("utf-8").splitlines()}
    assert len(promised) > 500
    now = interface(tmp_path, with_imported=True)
    required_now = dict(fact.split(REQUIRES) for fact in now if REQUIRES in fact)

    def requires_less(fact: str) -> bool:
        what, found, names = fact.partition(REQUIRES)
        return bool(found) and what in required_now and set(required_now[what].split()) <= set(names.split())

    assert sorted(fact for fact in promised - now if not requires_less(fact)) == []
