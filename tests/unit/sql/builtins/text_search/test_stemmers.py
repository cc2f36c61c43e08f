"""The two sets of stemmers, and which of them a database has. The right stems are those of PostgreSQL 15 and 18."""

from importlib.metadata import version

import msgpack
import pytest

from mynode.base.versions import FORMAT
from mynode.mvcc import cluster_version
from mynode.mvcc.transaction import Transaction
from mynode.relation.catalog import Catalog
from mynode.relation.catalog_codec import decode_database
from mynode.relation.extensions import Additions, decode_additions, encode_additions
from mynode.sql.builtins.text_search.stemmers import stem
from tests.support.sql_database import SqlDatabase

STEMS = """
english added:ad:add erring's:er:err hopped:hop:hop inning:inning:inning apologists:apologist:apologist
english university:univers:univers
estonian raamatutes::raama alice'i::alice'i
french l'été:l'et:été qu'elle:qu'el:elle mauvaise:mauvais:mauvais
german system:syst:system lehrerinnen:lehrerinn:lehr wickeln:wickeln:wickel mueller:muell:mull quelle:quell:quell
german ergebnisses:ergebnis:ergebnis freundlichkeit:freundlich:freundlich beschäftigung:beschaft:beschaft
german bauern:bau:bau
german kleinsten:klein:klein sicherheit:sich:sich straße:strass:strass abgebildet:abgebildet:abgebildet
greek ίσα:ίσα:ισ
italian divano:div:divan divani:divan:divan
romanian abandonați:abandonaț:abandon abandonaţi:abandon:abandon
swedish barnröst:barnröst:barnrös tröstlig:tröst:tröst kraftfullt:kraftfull:kraftfull huset:huset:huset
swedish hundarnas:hund:hund friskt:frisk:frisk
turkish türkiye'dir:türkiye':türki kitapları:kitap:kitap
"""
INDEXED = "to_tsvector('english', body)", "to_tsvector('own', body)", "to_tsvector(c, body)", "words(body)"


@pytest.mark.parametrize("line", STEMS.strip().splitlines())
def test_stems(line):
    language, *words = line.split()
    for word, older, new in (each.split(":") for each in words):
        assert stem(18, language, word) == new
        assert not older or (stem(15, language, word) or word) == older


def test_another_version_of_a_library_needs_a_comparison_of_its_stems():
    assert (version("snowballstemmer"), version("PyStemmer")) == ("2.2.0", "3.2.1")


def test_records_with_the_older_stemmers_are_those_of_earlier_releases():
    record = msgpack.packb([[], [], [], [], "dc"])
    assert decode_additions(record) == Additions(default="dc", stemmers=15)
    assert encode_additions(decode_additions(record)) == record
    assert decode_database(msgpack.packb({"format": 1}), 4, "shop").stemmers == 15


@pytest.mark.parametrize(("origin", "lexeme"), [(4, "ad"), (5, "add"), (FORMAT, "add")])
def test_every_way_to_a_stem_uses_the_set_of_the_database(origin, lexeme):
    database = SqlDatabase()
    transaction = Transaction(database.view)
    transaction.put(cluster_version.KEY, msgpack.packb((FORMAT, origin)))
    database.commit(transaction)
    for sql in (
        "CREATE TEXT SEARCH DICTIONARY stems (TEMPLATE = snowball, language = english)",
        "CREATE TEXT SEARCH CONFIGURATION own (COPY = english)",
        "CREATE FUNCTION words(t text) RETURNS tsvector IMMUTABLE LANGUAGE sql AS $$SELECT to_tsvector('english', t)$$",
        "CREATE TABLE t (body text, c regconfig, a tsvector, "
        "b tsvector GENERATED ALWAYS AS (to_tsvector(c, body)) STORED)",
        "CREATE TRIGGER a BEFORE INSERT ON t FOR EACH ROW "
        "EXECUTE FUNCTION tsvector_update_trigger(a, 'pg_catalog.english', body)",
        "CREATE VIEW v AS SELECT to_tsvector('own', body) AS words FROM t",
        *(f"CREATE INDEX ON t USING gin ({each})" for each in INDEXED),
        "INSERT INTO t SELECT CASE n WHEN 1 THEN 'added' ELSE 'other' END, 'english' FROM generate_series(1, 200) n",
    ):
        database.execute(sql)
    for vector in ("a", "b", "to_tsvector(body)", *INDEXED):
        query = f"SELECT body FROM t WHERE {vector} @@ '{lexeme}'::tsquery"
        assert database.rows(query) == [("added",)], vector
        assert ("Index" in str(database.rows(f"EXPLAIN {query}"))) == (vector in INDEXED), vector
    assert database.rows(f"SELECT count(*) FROM v WHERE words @@ '{lexeme}'") == [(1,)]
    assert database.rows("SELECT ts_lexize('stems', 'added'), lexemes FROM ts_debug('added')") == [((lexeme,),) * 2]
    assert Catalog.load(database.view).additions.stemmers == (15 if lexeme == "ad" else 18)
