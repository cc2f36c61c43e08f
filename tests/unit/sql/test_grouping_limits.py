"""A short GROUP BY cannot expand into more keys than a node can hold."""

import pytest

from mynode.base.sql_errors import StatementTooComplexError
from mynode.sql.syntax.parser import parse


def keys(count):
    return ", ".join("a" * count)


@pytest.mark.parametrize(
    "items",
    [
        f"{keys(300)}, CUBE ({keys(12)})",
        f"CUBE (({keys(600)}), {keys(11)})",
        f"ROLLUP ({keys(1500)})",
        f"GROUPING SETS (ROLLUP ({keys(1000)}), ROLLUP ({keys(1000)}))",
    ],
    ids=["product", "cube", "rollup", "sets"],
)
def test_too_many_keys_are_refused(items):
    with pytest.raises(StatementTooComplexError, match="keys in all"):
        parse(f"SELECT FROM t GROUP BY {items}")
