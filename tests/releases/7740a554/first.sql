CREATE TYPE mood AS ENUM ('sad', 'fine', 'glad')
CREATE DOMAIN positive AS INTEGER NOT NULL DEFAULT 7 CHECK (VALUE > 0)
CREATE DOMAIN small AS positive CHECK (VALUE < 100)
CREATE TABLE every_type (id INTEGER PRIMARY KEY, b BOOLEAN, s SMALLINT, big BIGINT, n NUMERIC, money NUMERIC(8, 2), r REAL, f FLOAT, t TEXT, v VARCHAR(8), c CHAR(3), raw BYTEA, d DATE, tm TIME, tmz TIMETZ, ts TIMESTAMP(3), tz TIMESTAMPTZ, iv INTERVAL, u UUID, ip INET, j JSON, jb JSONB, jp JSONPATH, ints INTEGER[], texts TEXT[], m mood, moods mood[], p small)
INSERT INTO every_type VALUES (1, true, -32768, 1099511627776, 1.500, 12.345, 0.1, 1e300, 'grüß 世界', 'short', 'a', '\x00ff', '0001-01-01', '23:59:59.5', '12:00+02', '2026-01-02 03:04:05.678901', '2026-07-02 12:00+02', '1 month 2 days 3 seconds', 'a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11', '10.0.0.1/8', '{"b": 1,  "a": 2}', '{"b": 1.0, "a": [null]}', '$.a[*]', '{1,NULL,3}', '{"a b",""}', 'glad', '{sad,fine}', 5)
INSERT INTO every_type (id, n, f, t, m) VALUES (2, 'NaN', '-Infinity', '', 'sad'), (-3, -0.001, 0, NULL, NULL)
CREATE INDEX ON every_type (n DESC, t NULLS FIRST) INCLUDE (b)
CREATE INDEX ON every_type (f, raw, d, tm, tmz, ts, tz, iv, u, ip, jb, ints, m)
CREATE TABLE author (id SERIAL PRIMARY KEY, name TEXT NOT NULL, born DATE DEFAULT '1900-01-01', loud TEXT GENERATED ALWAYS AS (upper(name)) STORED, CONSTRAINT one_name UNIQUE (name) DEFERRABLE)
CREATE UNIQUE INDEX author_lower ON author (lower(name)) WHERE born > '1800-01-01'
INSERT INTO author (name) VALUES ('Ada'), ('Bo'), ('Cy')
CREATE TABLE book (id BIGINT GENERATED ALWAYS AS IDENTITY (START WITH 10 INCREMENT BY 5) PRIMARY KEY, author INTEGER REFERENCES author ON DELETE CASCADE, title TEXT CHECK (length(title) > 1), pages BIGINT, price NUMERIC(6, 2), scrap TEXT)
INSERT INTO book (author, title, pages, price) VALUES (1, 'One', 100, 1.25), (1, 'Two', 201, 2.50), (2, 'Three', 5000000000, 3.00), (3, 'Gone', 1, 1)
ALTER TABLE book DROP COLUMN scrap
ALTER TABLE book ADD COLUMN stock INTEGER NOT NULL DEFAULT 3
COMMENT ON TABLE book IS 'all books'
COMMENT ON COLUMN book.pages IS 'with the index'
CREATE SCHEMA shop
CREATE SEQUENCE shop.receipt START 1000 INCREMENT 10
CREATE SEQUENCE countdown INCREMENT -1 MINVALUE 1 MAXVALUE 1000000 START 1000000 CACHE 20
CREATE SEQUENCE unused START 42
CREATE SEQUENCE moved
SELECT nextval('countdown'), nextval('moved'), setval('moved', 5000)
CREATE TABLE shop.sale (id BIGINT PRIMARY KEY DEFAULT nextval('shop.receipt'), book BIGINT REFERENCES book DEFERRABLE INITIALLY DEFERRED, m mood DEFAULT 'fine' CHECK (m > 'sad'), noon TIMESTAMPTZ DEFAULT '2026-01-01 12:00+00', term INTERVAL DEFAULT '30 days', amount positive)
INSERT INTO shop.sale (book) VALUES (20), (20)
CREATE VIEW totals AS SELECT author, sum(pages) AS pages, sum(pages) / count(*) AS mean_pages, 1 << 33 AS shifted FROM book GROUP BY author
CREATE VIEW shop.ranked AS WITH t AS (SELECT * FROM totals) SELECT a.name, rank() OVER (ORDER BY t.pages DESC), 0.1234567890123::REAL AS r, 'glad'::mood AS m FROM t JOIN author a ON a.id = t.author
CREATE ROLE readers
CREATE ROLE clerk LOGIN CREATEDB
GRANT readers TO clerk
GRANT USAGE ON SCHEMA shop TO readers
GRANT SELECT ON shop.ranked, author TO readers
ALTER DEFAULT PRIVILEGES IN SCHEMA shop GRANT SELECT ON TABLES TO readers
CREATE TABLE heap (n INTEGER, filling TEXT)
INSERT INTO heap SELECT n, repeat('ab', n) FROM generate_series(1, 150) AS n
INSERT INTO heap VALUES (0, repeat('long value ', 2000))
CREATE TABLE dropped (id INTEGER PRIMARY KEY)
INSERT INTO dropped VALUES (1), (2)
DROP TABLE dropped
CREATE EXTENSION citext
CREATE EXTENSION hstore
CREATE EXTENSION pg_trgm
CREATE EXTENSION btree_gist
CREATE EXTENSION unaccent
CREATE EXTENSION "uuid-ossp" SCHEMA shop
CREATE COLLATION nocase (provider = icu, locale = 'und-u-ks-level2', deterministic = false)
CREATE TYPE pair AS (a INTEGER, b TEXT, c CHAR(3), p positive)
CREATE TYPE hours AS RANGE (SUBTYPE = time)
CREATE TEXT SEARCH DICTIONARY plain (TEMPLATE = simple)
CREATE TEXT SEARCH CONFIGURATION mine (COPY = english)
ALTER TEXT SEARCH CONFIGURATION mine ALTER MAPPING FOR word WITH unaccent, plain
CREATE TABLE later_type (id INTEGER PRIMARY KEY, ci CITEXT UNIQUE, h HSTORE, en TEXT COLLATE "en-x-icu", nc TEXT COLLATE nocase UNIQUE, pr pair, prs pair[], hr hours, ir INT4RANGE, mr INT4MULTIRANGE, net CIDR, mac MACADDR, bits VARBIT, vec TSVECTOR, q TSQUERY, d DATE, ds positive[])
INSERT INTO later_type VALUES (1, 'Ada', 'a=>1', 'Zoo', 'Émile', (1, 'x', 'y', 2), ARRAY[(2, NULL, 'z', 3)::pair], '[08:00,09:00)', '[1,5)', '{[1,2),[4,9)}', '10.1/16', '08:00:2b:01:02:03', B'101', 'cat:1 fat:2', 'cat & !dog', 'infinity', '{1,2}')
INSERT INTO later_type (id, ci, en, nc) VALUES (2, 'bo', 'apple', 'other')
CREATE INDEX ON later_type (en)
CREATE INDEX ON later_type USING gin (h)
CREATE INDEX ON later_type USING gin (vec)
CREATE INDEX ON later_type USING gist (ir)
CREATE FUNCTION twice(n INTEGER, plus INTEGER DEFAULT 1 + 1) RETURNS INTEGER LANGUAGE sql IMMUTABLE AS 'SELECT 2 * n + plus'
CREATE FUNCTION shop.half(n INTEGER) RETURNS INTEGER IMMUTABLE RETURN n / 2
CREATE FUNCTION authors() RETURNS BIGINT LANGUAGE sql STABLE BEGIN ATOMIC SELECT count(name) FROM author; END
CREATE FUNCTION all_authors() RETURNS SETOF author LANGUAGE sql STABLE SECURITY DEFINER SET search_path = public AS 'SELECT * FROM author'
CREATE FUNCTION split(p pair, OUT a INTEGER, OUT b TEXT) LANGUAGE plpgsql AS $$ BEGIN a := p.a; b := p.b; END $$
CREATE FUNCTION same_pair(x pair, y pair) RETURNS BOOLEAN IMMUTABLE RETURN (x).a = (y).a
CREATE OPERATOR === (FUNCTION = same_pair, LEFTARG = pair, RIGHTARG = pair)
CREATE FUNCTION rank_of(m mood) RETURNS INTEGER IMMUTABLE RETURN length(m::text)
CREATE CAST (mood AS INTEGER) WITH FUNCTION rank_of
CREATE AGGREGATE doubled (INTEGER) (SFUNC = twice, STYPE = INTEGER, INITCOND = '0')
CREATE FUNCTION upper(t TEXT) RETURNS TEXT LANGUAGE sql IMMUTABLE AS $$ SELECT 'hidden by the built-in' $$
REVOKE EXECUTE ON FUNCTION all_authors FROM PUBLIC
CREATE TABLE note (id INTEGER PRIMARY KEY, owner TEXT DEFAULT current_user, body TEXT CHECK (twice(length(body)) < 200), at TIMESTAMPTZ, tags TEXT[], doc JSONB, half INTEGER GENERATED ALWAYS AS (shop.half(id)) STORED, key UUID DEFAULT shop.uuid_nil())
CREATE TABLE journal (what TEXT)
CREATE PROCEDURE write_down(what TEXT) LANGUAGE sql BEGIN ATOMIC INSERT INTO journal VALUES (what); END
CREATE FUNCTION noted() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN CALL write_down(TG_NAME || ' ' || TG_OP); RETURN NEW; END $$
CREATE TRIGGER each_row BEFORE UPDATE OF body ON note FOR EACH ROW WHEN (OLD.body IS DISTINCT FROM NEW.body) EXECUTE FUNCTION noted()
CREATE TRIGGER each_statement AFTER INSERT ON note REFERENCING NEW TABLE AS added FOR EACH STATEMENT EXECUTE FUNCTION noted()
CREATE CONSTRAINT TRIGGER at_commit AFTER DELETE ON note DEFERRABLE INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION noted()
INSERT INTO note (id, owner, body, at, tags, doc) VALUES (1, 'clerk', 'Fat cats at the café', '2026-01-09 07:30+00', '{a,b}', '{"k": 1}'), (2, 'mynode', 'A dog', '2026-07-09 07:30+00', '{b}', '{"k": 2}'), (3, 'clerk', 'x-ray', NULL, NULL, NULL)
CREATE UNIQUE INDEX daily ON note (((at AT TIME ZONE 'America/Vancouver')::date))
CREATE INDEX ON note (twice(id)) WHERE body ~ '^[a\-z]'
CREATE INDEX ON note (substring(body FROM '(\w+) '))
CREATE INDEX ON note USING gin (to_tsvector('mine', body))
CREATE INDEX ON note USING gin (body gin_trgm_ops)
CREATE INDEX ON note USING gin (tags)
CREATE INDEX ON note USING gin (doc jsonb_path_ops)
CREATE INDEX ON note USING hash (owner)
ALTER TABLE note ADD CONSTRAINT not_three CHECK (id <> 3) NOT VALID
ALTER TABLE note ENABLE ROW LEVEL SECURITY
CREATE POLICY own ON note TO readers USING (owner = current_user AND EXISTS (SELECT FROM author)) WITH CHECK (id < 100)
CREATE POLICY short ON note AS RESTRICTIVE FOR SELECT USING (length(body) > 5)
GRANT SELECT, INSERT ON note TO clerk WITH GRANT OPTION
GRANT INSERT ON journal TO PUBLIC
CREATE TABLE booking (room INTEGER, during TSRANGE, code TEXT, EXCLUDE USING gist (room WITH =, during WITH &&), UNIQUE NULLS NOT DISTINCT (code), id INTEGER PRIMARY KEY DEFERRABLE)
INSERT INTO booking VALUES (1, '[2026-01-01,2026-01-03)', NULL, 1)
CREATE TABLE event (id INTEGER, day DATE, kind TEXT, PRIMARY KEY (id, day)) PARTITION BY RANGE (day)
CREATE TABLE event_old PARTITION OF event FOR VALUES FROM (MINVALUE) TO ('2026-01-01')
CREATE TABLE event_rest PARTITION OF event DEFAULT
CREATE INDEX ON event (lower(kind))
INSERT INTO event VALUES (1, '2020-01-01', 'A'), (2, '2027-01-01', 'B')
CREATE TABLE word (w TEXT) PARTITION BY LIST (lower(left(w, 1)))
CREATE TABLE word_a PARTITION OF word FOR VALUES IN ('a', NULL)
INSERT INTO word VALUES ('Ant'), (NULL)
CREATE TABLE login (name CITEXT PRIMARY KEY) PARTITION BY HASH (name)
CREATE TABLE login_0 PARTITION OF login FOR VALUES WITH (MODULUS 2, REMAINDER 0)
CREATE TABLE login_1 PARTITION OF login FOR VALUES WITH (MODULUS 2, REMAINDER 1)
INSERT INTO login SELECT 'k' || n FROM generate_series(1, 9) AS n
CREATE VIEW short_note WITH (security_barrier) AS SELECT id, body FROM note WHERE id < 50 WITH CHECK OPTION
ALTER VIEW short_note ALTER body SET DEFAULT upper('from a view')
CREATE VIEW of_routines AS SELECT f.*, authors(), twice(id), (split((id, name, 'c', 1)::pair)).b, 'glad'::mood::INTEGER AS cast_mood, (1, 'a', 'c', 1)::pair === (1, 'b', 'c', 1)::pair AS same, upper(name), 'author'::regclass::text AS relation FROM all_authors() AS f
CREATE VIEW joined AS SELECT * FROM (SELECT id, name FROM author) AS a LEFT JOIN LATERAL (SELECT doubled(id::INTEGER ORDER BY id), count(*) FILTER (WHERE pages > 150) FROM book WHERE book.author = a.id) AS b ON true NATURAL JOIN (VALUES (1, 'one'), (2, 'two')) AS v (id, word)
CREATE RECURSIVE VIEW counted (n) AS VALUES (1) UNION ALL SELECT n + 1 FROM counted WHERE n < 3
CREATE TRIGGER instead INSTEAD OF INSERT ON counted FOR EACH ROW EXECUTE FUNCTION noted()
CREATE TABLE shape (a INTEGER, b INTEGER)
INSERT INTO shape VALUES (1, 2)
CREATE VIEW of_shape AS SELECT *, to_json(shape)::text AS whole FROM shape
CREATE MATERIALIZED VIEW pages_by_author AS SELECT author, sum(pages) FROM book GROUP BY ROLLUP (author)
CREATE UNIQUE INDEX ON pages_by_author (author)
CREATE MATERIALIZED VIEW unfilled AS SELECT name FROM author WITH NO DATA
SELECT lo_from_bytea(4711, 'a large object')
CREATE ROLE auditor LOGIN BYPASSRLS
GRANT pg_read_all_data TO auditor
ALTER ROLE auditor SET work_mem = '5MB'
ALTER DEFAULT PRIVILEGES FOR ROLE clerk REVOKE EXECUTE ON FUNCTIONS FROM PUBLIC
COMMENT ON FUNCTION twice IS 'doubles'
COMMENT ON COLUMN short_note.body IS 'of a view'
CREATE EXTENSION vector
CREATE EXTENSION ltree
CREATE EXTENSION fuzzystrmatch
CREATE EXTENSION pg_stat_statements
CREATE COLLATION phonebook (provider = icu, locale = 'de-u-co-phonebk')
CREATE TABLE newest_type (id INTEGER PRIMARY KEY, v VECTOR(3), hv HALFVEC(2), sv SPARSEVEC(4), path LTREE, lsn PG_LSN, iv INTERVAL, d DATE, ts TIMESTAMP, bounded INTEGER[], grid TEXT[][], de TEXT COLLATE phonebook, us TEXT COLLATE "en_US", padded BPCHAR)
INSERT INTO newest_type VALUES (1, '[1,2,3]', '[0.5,1]', '{2:7}/4', 'top.science', '16/B374D848', 'infinity', '0044-03-15 BC', '12345-01-01 10:00', '[0:1]={1,2}', '{{a,b},{c,d}}', 'Müller', 'a b', 'a  ')
INSERT INTO newest_type (id, v, path, iv, d, de, us) VALUES (2, '[3,2,1]', 'top.art', '-infinity', '2026-01-01', 'Muffel', 'aa')
CREATE INDEX ON newest_type USING hnsw (v vector_l2_ops)
CREATE INDEX ON newest_type USING gist (path)
CREATE INDEX ON newest_type (lsn, iv, d, ts, bounded)
CREATE UNIQUE INDEX ON newest_type (lower(de))
CREATE INDEX ON newest_type (us)
CREATE TABLE letter (id INTEGER PRIMARY KEY, n INTEGER, body TEXT, doc JSONB, raw BYTEA, parts TEXT[])
INSERT INTO letter SELECT n, 0, repeat('Dear reader ' || n, 3000), jsonb_build_object('k', n, 'text', repeat('json ', 4000)), convert_to(repeat('bytes ', 4000), 'UTF8'), array_fill('part'::text, ARRAY[3000]) FROM generate_series(1, 4) AS n
CREATE INDEX ON letter (md5(body))
CREATE TABLE lease (room INT4RANGE, during DATERANGE, rent INTEGER CONSTRAINT has_rent NOT NULL, yearly INTEGER GENERATED ALWAYS AS (rent * 12) VIRTUAL, CONSTRAINT cheap CHECK (rent < 10) NOT ENFORCED, PRIMARY KEY (room, during WITHOUT OVERLAPS))
CREATE TABLE stay (room INT4RANGE, during DATERANGE, author INTEGER REFERENCES author NOT ENFORCED, FOREIGN KEY (room, PERIOD during) REFERENCES lease (room, PERIOD during))
INSERT INTO lease VALUES ('[1,2)', '[2026-01-01,2027-01-01)', 500)
INSERT INTO stay VALUES ('[1,2)', '[2026-02-01,2026-03-01)', 99)
CREATE TABLE ticket (id INTEGER GENERATED ALWAYS AS IDENTITY, kind TEXT) PARTITION BY LIST (kind)
CREATE TABLE ticket_rest PARTITION OF ticket DEFAULT
INSERT INTO ticket_rest (kind) VALUES ('first')
CREATE VIEW of_json AS SELECT id, JSON_VALUE(doc, '$.k' RETURNING INTEGER DEFAULT 0 ON EMPTY) AS k, JSON_OBJECT('id': id)::text AS made, each.* FROM note, JSON_TABLE(doc, '$' COLUMNS (place FOR ORDINALITY, again TEXT PATH '$.k')) AS each
CREATE VIEW sampled AS SELECT count(*) FROM heap TABLESAMPLE BERNOULLI (100) REPEATABLE (1)
CREATE FUNCTION raised() RETURNS TABLE (action TEXT, before INTEGER, after INTEGER) LANGUAGE sql BEGIN ATOMIC MERGE INTO lease USING (SELECT WHERE false) AS nobody ON true WHEN NOT MATCHED BY SOURCE THEN UPDATE SET rent = rent + 1 RETURNING merge_action(), old.rent, new.rent; END
CREATE ROLE deputy
GRANT readers TO deputy WITH ADMIN TRUE, INHERIT FALSE, SET FALSE
GRANT SELECT (id, n), UPDATE (n), MAINTAIN ON letter TO deputy
GRANT SELECT ON LARGE OBJECT 4711 TO deputy
CREATE ROLE copier LOGIN REPLICATION CONNECTION LIMIT 5 VALID UNTIL '2100-01-01 00:00+00'
CREATE PUBLICATION thick_books FOR TABLE book (id, pages) WHERE (id > 10), ticket WITH (publish = 'insert', publish_via_partition_root = true)
CREATE PUBLICATION of_shop FOR TABLES IN SCHEMA shop WITH (publish = 'insert')
CREATE SUBSCRIPTION later CONNECTION 'dbname=elsewhere' PUBLICATION one, two WITH (connect = false, slot_name = NONE)
CREATE TABLE spot (id INTEGER PRIMARY KEY, p POINT, b BOX, closes TIME DEFAULT '24:00', zoned TIMETZ, kind INTEGER, zone INTEGER) WITH (fillfactor = 70)
INSERT INTO spot (id, p, b, zoned, kind, zone) VALUES (1, '(1,2.5)', '((0,0),(3,4))', '24:00+02', 1, 1)
INSERT INTO spot (id, closes, kind, zone) VALUES (2, '00:00', 2, 2)
CREATE INDEX spot_closes ON spot (closes, zoned) WITH (fillfactor = 80)
CREATE STATISTICS shop.together (ndistinct, mcv) ON kind, zone, (kind + zone) FROM spot
COMMENT ON STATISTICS shop.together IS 'they agree'
CREATE UNLOGGED TABLE cache (id SERIAL PRIMARY KEY, word TEXT)
INSERT INTO cache (word) VALUES ('added')
CREATE INDEX ON cache USING gin (to_tsvector('english', word))
CREATE INDEX event_kind ON ONLY event (kind)
CREATE INDEX event_old_kind ON event_old (kind)
ALTER INDEX event_kind ATTACH PARTITION event_old_kind
CREATE FUNCTION plus(a INTEGER, b INTEGER) RETURNS INTEGER IMMUTABLE STRICT RETURN a + b
CREATE FUNCTION minus(a INTEGER, b INTEGER) RETURNS INTEGER IMMUTABLE STRICT RETURN a - b
CREATE AGGREGATE sliding (INTEGER) (SFUNC = plus, STYPE = INTEGER, INITCOND = '0', MSFUNC = plus, MINVFUNC = minus, MSTYPE = INTEGER, MINITCOND = '1000')
CREATE EXTENSION pg_cron
SELECT cron.schedule('yearly', '0 0 1 1 *', 'SELECT 1')
SELECT cron.schedule_in_database('paused', '30 seconds', 'SELECT 2', 'mynode', 'clerk', false)
ALTER SYSTEM SET cron.timezone = 'Europe/Zurich'
ALTER SYSTEM SET backup_retention = '30d'
CREATE TABLE account (id INTEGER PRIMARY KEY, balance INTEGER, remark TEXT)
INSERT INTO account VALUES (1, 10, NULL), (2, 20, repeat('long ', 4000)), (3, 30, NULL)
UPDATE account SET balance = balance + 1 WHERE id <= 2
CREATE DATABASE stemmed
ALTER DATABASE stemmed SET mynode.stemmers = 15
CREATE DATABASE swedish TEMPLATE template0 LOCALE_PROVIDER icu ICU_LOCALE 'sv' CONNECTION LIMIT 9
CREATE DATABASE second
\connect second
SELECT count(*) > 0 FROM pg_class
CREATE SCHEMA shop
CREATE TABLE shop.sale (id SERIAL PRIMARY KEY, note TEXT DEFAULT 'second')
INSERT INTO shop.sale DEFAULT VALUES
CREATE TABLE feed (id INTEGER PRIMARY KEY, n INTEGER, body TEXT)
ALTER TABLE feed REPLICA IDENTITY FULL
SELECT slot_name FROM pg_create_logical_replication_slot('feed', 'test_decoding')
INSERT INTO feed VALUES (1, 0, 'confirmed')
SELECT count(*) FROM pg_logical_slot_get_changes('feed', NULL, NULL)
INSERT INTO feed VALUES (2, 0, 'in a checkpoint'), (3, 0, repeat('long ', 4000))
UPDATE feed SET n = 1 WHERE id = 2
CREATE TABLE seat (id INTEGER PRIMARY KEY, place INTEGER UNIQUE)
CREATE UNLOGGED TABLE unpublished (id INTEGER PRIMARY KEY)
CREATE PUBLICATION seats FOR TABLE seat
SELECT slot_name FROM pg_create_logical_replication_slot('seats', 'pgoutput')
INSERT INTO seat VALUES (1, 1), (2, 2)
UPDATE seat SET place = 3 - place
INSERT INTO unpublished VALUES (1)
SELECT pg_logical_emit_message(false, 'alone', 'in a checkpoint') IS NOT NULL
ALTER SYSTEM SET history_retention = 5000
