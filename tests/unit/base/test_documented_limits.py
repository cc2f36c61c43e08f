"""The table of docs/limits.md says what the code says."""

from __future__ import annotations

import re
from importlib import import_module
from pathlib import Path

UNITS = {"KiB": 2**10, "MiB": 2**20, "GiB": 2**30}


def test_each_limit_has_the_value_of_its_constant():
    table = (Path(__file__).parents[3] / "docs" / "limits.md").read_text().split("\n\n")[2]
    rows = [line.split(" | ") for line in table.splitlines()[2:] if not line.startswith("| **")]
    assert len(rows) > 40
    for what, maximum, *_, name in rows:
        number, unit = re.fullmatch(r"([\d,]+) ?(\w*)", maximum).groups()
        module, _, constant = name.strip("`| ").rpartition(".")
        value = getattr(import_module(f"mynode.{module or 'base.limits'}"), constant)
        assert int(number.replace(",", "")) * UNITS.get(unit, 1) == value, what
