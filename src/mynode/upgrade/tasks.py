"""What a step of the `migration` returns."""

from __future__ import annotations

from typing import NamedTuple

from mynode.base.own_settings import OWN_SETTINGS
from mynode.base.versions import FORMAT


class Task(NamedTuple):
    """One conversion.

    Attributes:
        subject: the object, as the operator reads it, such as `index public.by_day`.
        sql: a statement without rows, which the superuser runs in the object's database.
        rules: the task waits until all members have the same versions of these subjects (`values.rules`).
        failure: instead of `sql`, why the object is known not to be convertible.
        origin: it concerns only clusters that began with this format or an older one.
        path: the search path. That of a user is only for a statement that looks no name up itself.
    """

    subject: str
    sql: str
    rules: frozenset[str] = frozenset()
    failure: str | None = None
    origin: int = FORMAT
    path: str = OWN_SETTINGS["search_path"]
