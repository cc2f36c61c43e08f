"""The regular expressions for the usual forms of times agree with the reader of all forms."""

from contextvars import copy_context
from itertools import product

import pytest

from mynode.base.sql_errors import SqlError
from mynode.values.datetime_texts import parse_timestamptz
from mynode.values.styles import Styles, use_styles

DATES = ["1/2/2026", "13.02.2024", "02-29-2024", "2/30/2026", "0/1/2026", "1/2/0026", "1/2/0000", "2026-12-31"]
TIMES = ["", " 0:00 AM", " 12:01 AM", " 12:01:02 PM", " 3:04 PM", " 13:00 PM", " 3:60", " 24:00", " UTC"]
FRACTIONS = [" 03:04:05.1234565 UTC", " 23:59:59.9999996", " 03:04:05.000000500+02"]


def outcome(text, order):
    use_styles(Styles(order))
    try:
        return parse_timestamptz(text)
    except SqlError as error:
        return error.sqlstate


@pytest.mark.parametrize("order", ["MDY", "DMY", "YMD"])
def test_a_leading_space_changes_no_time(order):
    run = copy_context().run
    for text in map("".join, product(DATES, TIMES + FRACTIONS)):
        assert run(outcome, text, order) == run(outcome, f" {text}", order), text
