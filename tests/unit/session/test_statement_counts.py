"""What a node remembers about the statements that it has run."""

from mynode.base.limits import LONG_TEXTS_CHARS
from mynode.base.measures import Measures
from mynode.session.statistics import Statistics


def test_long_statements_do_not_displace_the_others():
    statistics = Statistics(Measures())
    statistics.counts_of("SELECT 1")
    for number in range(101):
        statistics.counts_of(f"UPDATE t SET a = '{'x' * (LONG_TEXTS_CHARS // 100)}' WHERE id = {number}")
    assert [each.text for each in statistics.all()] == ["SELECT $1", "UPDATE"]
