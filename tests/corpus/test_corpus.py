"""Every query of the corpus has PostgreSQL's answer, and reads no more rows than its budget."""

import pytest

from tests.corpus import GROUPS, queries
from tests.corpus.running import outcome


@pytest.mark.parametrize("group", GROUPS)
def test_answers_and_budgets(group):
    faults = [f"{query.title}: {fault}" for query in queries(group) if (fault := outcome(query).fault)]
    if faults:
        pytest.fail("\n".join([*faults, "`python -m tests.corpus --explain TITLE` shows a plan."]), pytrace=False)
