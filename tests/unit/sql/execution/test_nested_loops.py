"""A join without keys returns the same rows, in the same order and with the same errors, as its plain loop."""

import pytest

from mynode.sql.execution import nested_loops
from mynode.sql.functions import patterns
from tests.support.spilling import spilling
from tests.support.sql_database import SqlDatabase
from tests.support.vectors import answer, twin

SETUP = (
    "CREATE TABLE post (id INT PRIMARY KEY, tags TEXT, ids INT[], price NUMERIC, doc JSON, code CHAR(4))",
    """INSERT INTO post SELECT g, CASE WHEN g % 7 > 0 THEN '<t' || g % 9 || '><T' || g % 31 || 'İ>' END,
        CASE g % 11 WHEN 0 THEN NULL WHEN 1 THEN '{}' WHEN 2 THEN ARRAY[[g % 5], [7]] ELSE ARRAY[g % 40, NULL] END,
        round(g % 3, g % 2), json_build_object('n', g % 4), 't' || g % 5 FROM generate_series(1, 300) g""",
    "CREATE TABLE tag (n INT, name VARCHAR(9), pattern TEXT)",
    r"""INSERT INTO tag SELECT nullif(g, 3), nullif('t' || g, 't5'),
        (ARRAY['%t_>%', '<t1%', '%\_%', '%1i>', '', NULL, '%'])[g % 7 + 1] FROM generate_series(0, 39) g""",
)
CONDITIONS = (
    "tags LIKE '%<' || name || '>%'",
    "tags ILIKE concat('%', name, 'i%')",
    "tags LIKE pattern",
    "tags ILIKE pattern AND n < id",
    "tags NOT LIKE pattern",
    "tags LIKE pattern ESCAPE '1'",
    r"tags LIKE '<' || name || '\'",
    "tags LIKE pattern ESCAPE name",
    "name LIKE substr(tags, 2, 2) || '%'",
    "code LIKE name || '%'",
    "n = ANY (ids)",
    "n <> ALL (ids)",
    "n::bigint = ANY (ids) OR name = code",
    "name = ANY (string_to_array(substring(tags, 2, length(tags) - 2), '><'))",
    "price::text || n = '1.0' || id",
    "length(price::text) > n",
    "length(doc ->> 'n') + n < 3",
    "CASE lower(name) WHEN 't1' THEN length(tags) WHEN lower(code) THEN 1 END > 0",
    "n < id % 3 AND 10 / abs(n - 30) > 0",
    "id < n - 35 AND 10 / abs(id - 200) >= 0",
    "10 / abs(id - 200) > n",
    "id % 5 > n",
    "n % 2 > id",
    "name IS NULL OR NOT tags LIKE '%' || name || '%'",
)
QUERIES = (
    "SELECT id, n FROM post JOIN tag ON {}",
    "SELECT id, n FROM (SELECT * FROM tag, generate_series(1, 8) OFFSET 0) tag JOIN post ON {}",
    "SELECT * FROM post LEFT JOIN tag ON {}",
    "SELECT tag.*, id FROM tag LEFT JOIN post ON {}",
    "SELECT id, g, n FROM post CROSS JOIN generate_series(1, 2) g LEFT JOIN tag ON {}",
    "SELECT id FROM post WHERE EXISTS (SELECT FROM tag WHERE {})",
    "SELECT n FROM tag WHERE NOT EXISTS (SELECT FROM post WHERE {})",
    "SELECT (SELECT count(*) FROM post JOIN tag ON ({}) AND repeat(name, g) > tags) FROM generate_series(0, 2) g",
)


@pytest.fixture(scope="module")
def loaded():
    return SqlDatabase.after(SETUP)


@pytest.mark.parametrize("condition", CONDITIONS)
def test_the_answer_is_the_same(loaded, monkeypatch, condition):
    queries = [query.format(condition) for query in QUERIES]
    found = [answer(twin(loaded), sql) for sql in queries]
    monkeypatch.setattr(nested_loops, "_MOST_SHARED", 50)
    assert [answer(twin(loaded), sql) for sql in queries] == found
    monkeypatch.setattr(nested_loops, "matching", lambda _, plain, __: plain)
    assert [answer(twin(loaded), sql) for sql in queries] == found


def test_rows_that_do_not_fit_into_memory_take_the_plain_loop(loaded, monkeypatch):
    sql = QUERIES[2].format(CONDITIONS[0])
    expected = answer(twin(loaded), sql)
    with spilling(1_000):
        assert answer(twin(loaded), sql) == expected
    monkeypatch.setattr(nested_loops, "_MOST_BYTES", 500)
    assert answer(twin(loaded), sql) == expected


def test_a_pattern_is_tried_only_on_texts_that_contain_its_run_and_once_for_each_text(loaded):
    def calls():
        return sum(patterns._longest_run.cache_info()[:2])

    before = calls()
    assert len(twin(loaded).rows(QUERIES[4].format(CONDITIONS[0]))) == 600
    assert 0 < calls() - before < 350
