"""Columns of f7b6e3a keep the keys of its collations, and work beside new columns, which have ICU's."""

import pytest

import mynode
from tests.releases.test_stored_files import unpacked


@pytest.fixture
def old(tmp_path):
    with mynode.connect(f"file:{unpacked('f7b6e3a', 'embedded-stopped', tmp_path)}", autocommit=True) as connection:
        yield connection.cursor()


def test_an_old_column_beside_new_ones(old):
    def column(sql):
        return [value for (value,) in old.execute(sql).fetchall()]

    old.execute("INSERT INTO later_type (id, en, nc) VALUES (7, 'þorn', 'a'), (8, 'ʒ', 'b'), (9, 'ɐ', 'c')")
    in_order = ["apple", "ɐ", "Zoo", "ʒ", "þorn"]
    assert column("SELECT en FROM later_type ORDER BY en") == in_order
    assert column("SELECT en FROM later_type WHERE en < 'b' ORDER BY 1") == in_order[:2]
    assert "Index" in "".join(column("EXPLAIN SELECT id FROM later_type WHERE en = 'Zoo'"))

    old.execute("CREATE UNIQUE INDEX ON later_type (en)")
    old.execute(
        """CREATE TABLE child (
            en TEXT COLLATE "en-x-icu" REFERENCES later_type (en) ON UPDATE CASCADE ON DELETE CASCADE,
            nc TEXT COLLATE nocase REFERENCES later_type (nc))"""
    )
    old.execute("CREATE INDEX ON child (en)")
    old.execute("INSERT INTO child VALUES ('ɐ', 'OTHER'), ('ʒ', NULL)")
    old.execute("UPDATE later_type SET en = 'ɑ' WHERE id = 9")
    old.execute("DELETE FROM later_type WHERE id = 8")
    assert column("SELECT id FROM later_type JOIN child USING (en)") == [9]
    assert column("SELECT count(*) FROM child") == [1]
    with pytest.raises(mynode.IntegrityError):
        old.execute("INSERT INTO child VALUES ('zoo')")

    old.execute("CREATE TABLE copied (LIKE later_type) PARTITION BY LIST (id)")
    old.execute("CREATE TABLE rest PARTITION OF copied DEFAULT")
    old.execute("INSERT INTO copied SELECT * FROM later_type")
    assert column("SELECT id FROM rest JOIN later_type USING (id) WHERE rest.en = later_type.en AND id = 9") == [9]
    assert "sort_key" in "".join(column("EXPLAIN SELECT id FROM rest ORDER BY en"))

    old.execute("DROP TABLE child")
    old.execute('ALTER TABLE later_type ALTER en TYPE TEXT COLLATE "en-x-icu"')
    assert "Sort" not in "".join(column("EXPLAIN SELECT en FROM later_type ORDER BY en LIMIT 1"))
    assert column("SELECT en FROM later_type ORDER BY en LIMIT 2") == ["apple", "ɑ"]
