"""Guesses what a misspelled name should have been, for the hints of errors."""

from __future__ import annotations

from collections.abc import Iterable

from mynode.base.process.imports import late_import


def nearest(word: str, known: Iterable[str], likeness: float = 0.6) -> list[str]:
    """The known word that is most like this one, or none if difflib's ratio stays below `likeness`."""
    with late_import("hints"):
        from difflib import get_close_matches
    return get_close_matches(word, known, 1, likeness)
