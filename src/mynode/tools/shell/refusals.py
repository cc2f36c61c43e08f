"""Groups a script's failed statements by the feature that they need, so that each missing feature is named once."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterator
from typing import Final

from mynode.base.errors import MyNodeError
from mynode.base.sql_errors import FeatureNotSupportedError

_NAME: Final = r'(?:"[^"]*"|[\w$.])+'
_CREATED: Final = re.compile(
    rf"CREATE (?:\w+ ){{0,3}}?(?:AGGREGATE|DOMAIN|FUNCTION|INDEX|PROCEDURE|TABLE|TRIGGER|TYPE|VIEW) "
    rf"(?:CONCURRENTLY )?(?:IF NOT EXISTS )?(?!ON )({_NAME})",
    re.IGNORECASE,
)
_MISSING: Final = re.compile(rf"(?:function|relation|type) ({_NAME})(?:\(.*\))? does not exist")


class Refusals:
    """The statements that need a missing feature, or an object that could not be created without that feature."""

    def __init__(self) -> None:
        self._counts: Counter[str] = Counter()
        self._not_created: dict[str, list[str]] = {}
        self._feature_of: dict[str, str] = {}

    def add(self, error: MyNodeError, sql: str) -> bool:
        """Count a failed statement. Returns whether an earlier error has named its cause already."""
        if error.sqlstate == FeatureNotSupportedError.sqlstate:
            feature = error.message
        elif (missing := _name(_MISSING, error.message)) in self._feature_of:
            feature = self._feature_of[missing]
        else:
            return False
        if created := _name(_CREATED, sql):
            self._feature_of[created] = feature
            self._not_created.setdefault(feature, []).append(created)
        self._counts[feature] += 1
        return self._counts[feature] > 1

    def summary(self) -> Iterator[str]:
        """The lines to print after the script; none if every error has been printed."""
        if self._counts.total() == len(self._counts):
            return
        yield f"{self._counts.total():,} statements failed because of missing features:"
        for feature, count in self._counts.items():
            yield f"{count:7,}  {feature}"
            if feature in self._not_created:
                yield f"         not created: {', '.join(dict.fromkeys(self._not_created[feature]))}"


def _name(pattern: re.Pattern[str], text: str) -> str:
    found = pattern.match(text)
    return found[1].replace('"', "").removeprefix("public.") if found else ""
