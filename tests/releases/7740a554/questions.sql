SELECT id, p::text, b::text, closes::text, zoned::text FROM spot
SELECT id FROM spot WHERE closes = '24:00' AND zoned = '24:00+02'
INSERT INTO spot (id) VALUES (3) RETURNING closes::text
SELECT relname, relpersistence, reloptions::text FROM pg_class WHERE relname IN ('spot', 'spot_closes', 'cache', 'cache_id_seq')
SELECT pg_get_statisticsobjdef(oid), obj_description(oid, 'pg_statistic_ext') FROM pg_statistic_ext
SELECT word, ts_lexize('english_stem', word)::text FROM cache WHERE to_tsvector('english', word) @@ 'add'
SELECT indisvalid FROM pg_index WHERE indexrelid = 'event_kind'::regclass
CREATE INDEX event_rest_kind ON event_rest (kind)
ALTER INDEX event_kind ATTACH PARTITION event_rest_kind
SELECT indisvalid FROM pg_index WHERE indexrelid = 'event_kind'::regclass
SELECT n, sliding(n) OVER (ORDER BY n ROWS 1 PRECEDING) FROM generate_series(1, 3) AS n
SELECT jobid, jobname, schedule, command, database, username, active FROM cron.job
SELECT current_setting('cron.timezone'), current_setting('backup_retention')
SELECT * FROM account
SELECT id, v::text, hv::text, sv::text, path::text, lsn::text, iv::text FROM newest_type
SELECT id, d::text, ts::text, bounded::text, grid::text, de, us, padded FROM newest_type
SELECT id FROM newest_type ORDER BY v <-> '[3,2,2]' LIMIT 1
SELECT id FROM newest_type WHERE path <@ 'top.art'
SELECT id FROM newest_type WHERE lsn = '16/B374D848' AND iv = 'infinity' AND d < '0001-01-01'
SELECT string_agg(de, ',' ORDER BY de), string_agg(us, ',' ORDER BY us), min(levenshtein(us, 'ab')) FROM newest_type
INSERT INTO newest_type (id, de) VALUES (3, 'MÜLLER')
SELECT id, n, body, doc::text, raw, parts::text FROM letter
SELECT id FROM letter WHERE md5(body) = md5(repeat('Dear writer ', 3000))
UPDATE letter SET n = n + 1, doc = doc || '{"k": 0}' RETURNING id, n, length(body), doc ->> 'k', length(doc ->> 'text')
SELECT room::text, during::text, rent, yearly FROM lease
SELECT conname, contype, conenforced, conperiod FROM pg_constraint WHERE conrelid IN ('lease'::regclass, 'stay'::regclass)
INSERT INTO lease VALUES ('[1,2)', '[2026-12-01,2027-02-01)', 1)
INSERT INTO stay VALUES ('[1,2)', '[2026-12-01,2027-02-01)')
INSERT INTO stay VALUES ('[1,2)', '[2026-12-01,2027-01-01)', 98)
SELECT * FROM raised()
INSERT INTO ticket_rest (kind) VALUES ('last') RETURNING id > (SELECT max(id) FROM ticket)
SELECT kind FROM ticket
SELECT * FROM of_json
SELECT * FROM sampled
SELECT admin_option, inherit_option, set_option, grantor::regrole::text FROM pg_auth_members WHERE member = 'deputy'::regrole
SELECT rolreplication, rolconnlimit, rolvaliduntil::text FROM pg_roles WHERE rolname = 'copier'
SELECT has_table_privilege('deputy', 'letter', 'MAINTAIN'), has_column_privilege('deputy', 'letter', 'n', 'UPDATE'), has_column_privilege('deputy', 'letter', 'body', 'SELECT'), has_largeobject_privilege('deputy', 4711, 'SELECT')
SELECT pubname, schemaname, tablename, attnames::text, rowfilter FROM pg_publication_tables
SELECT subname, subenabled, subconninfo, subslotname, subpublications::text FROM pg_subscription
SELECT datconnlimit, datlocprovider, datlocale FROM pg_database WHERE datname = 'swedish'
SELECT id, ci, h::text, en, nc, pr::text, prs::text, hr::text, ir::text, mr::text, net::text, mac::text, bits::text, vec::text, q::text, d::text, ds::text FROM later_type
SELECT string_agg(en, ',' ORDER BY en) FROM later_type
SELECT id FROM later_type WHERE ci = 'ADA' AND nc = 'émile'
SELECT id FROM later_type WHERE h ? 'a'
SELECT id FROM later_type WHERE vec @@ 'cat'
SELECT id FROM later_type WHERE ir @> 3
INSERT INTO later_type (id, nc) VALUES (3, 'OTHER')
INSERT INTO later_type (id, ci) VALUES (3, 'BO')
INSERT INTO later_type (id, ds) VALUES (3, '{0}')
SELECT * FROM note
SELECT id FROM note WHERE (at AT TIME ZONE 'America/Vancouver')::date = '2026-01-08'
SELECT id FROM note WHERE twice(id) = 8 AND body ~ '^[a\-z]'
SELECT id FROM note WHERE substring(body FROM '(\w+) ') = 'Fat'
SELECT id FROM note WHERE to_tsvector('mine', body) @@ 'cafe'
SELECT id FROM note WHERE body LIKE '%cats%'
SELECT id FROM note WHERE tags @> '{b}'
SELECT id FROM note WHERE doc @> '{"k": 2}'
INSERT INTO note (id, at) VALUES (4, '2026-01-09 06:00+00')
INSERT INTO note (id, body) VALUES (4, repeat('x', 100))
INSERT INTO short_note (id) VALUES (8) RETURNING *
INSERT INTO short_note (id) VALUES (80)
UPDATE note SET body = body || '!' WHERE id = 8 RETURNING *
UPDATE note SET body = body WHERE id = 8
UPDATE note SET owner = 'x' WHERE id = 3
DELETE FROM note WHERE id = 8
INSERT INTO counted VALUES (9)
SELECT * FROM journal
INSERT INTO booking VALUES (1, '[2026-01-02,2026-01-04)', 'a', 2)
INSERT INTO booking VALUES (2, '[2026-01-02,2026-01-04)', NULL, 2)
INSERT INTO booking VALUES (2, '[2026-01-02,2026-01-04)', 'a', 1)
INSERT INTO event VALUES (3, '2025-01-01', 'a')
SELECT tableoid::regclass::text, * FROM event WHERE lower(kind) = 'a'
INSERT INTO word VALUES ('axe')
INSERT INTO word VALUES ('bee')
SELECT * FROM word
SELECT n, (SELECT name FROM login WHERE name = ('K' || n)::citext) FROM generate_series(1, 10) AS n
INSERT INTO login SELECT 'K' || n FROM generate_series(1, 10) AS n ON CONFLICT DO NOTHING RETURNING name
SELECT * FROM of_routines
SELECT * FROM joined
SELECT * FROM counted
SELECT * FROM of_shape
SELECT * FROM pages_by_author
SELECT * FROM unfilled
REFRESH MATERIALIZED VIEW pages_by_author
REFRESH MATERIALIZED VIEW unfilled
SELECT * FROM pages_by_author
SELECT * FROM unfilled
SELECT unbound()
SELECT n, length(filling) FROM large
SELECT lo_get(4711)
SELECT obj_description('twice'::regproc, 'pg_proc'), col_description('short_note'::regclass, 2)
SELECT rolbypassrls, rolconfig FROM pg_roles WHERE rolname = 'auditor'
SELECT count(*) > 0 FROM pg_stats WHERE tablename = 'book'
DROP FUNCTION twice
DROP FUNCTION shop.halved
DROP TABLE form
DROP TYPE pair
DROP EXTENSION citext
DROP COLLATION nocase
SET ROLE clerk
SELECT id FROM note
INSERT INTO note (id, body) VALUES (100, 'refused')
INSERT INTO note (id, body) VALUES (99, 'admitted') RETURNING owner, half
SELECT count(*) FROM all_authors()
SELECT has_table_privilege('note', 'SELECT WITH GRANT OPTION'), has_table_privilege('note', 'UPDATE')
SET ROLE auditor
SELECT id FROM note
RESET ROLE
SELECT * FROM every_type
SELECT * FROM author
SELECT * FROM book
SELECT * FROM heap
SELECT * FROM shop.sale
SELECT * FROM shop.late
SELECT * FROM totals
SELECT * FROM shop.ranked
SELECT * FROM late_view
SELECT * FROM dropped
SELECT id FROM every_type WHERE n = 1.5
SELECT id FROM every_type WHERE f = 1e300 AND raw = '\x00ff'
SELECT id FROM author WHERE lower(name) = 'bo' AND born > '1800-01-01'
SELECT 'calm'::mood BETWEEN 'fine' AND 'glad'
SELECT obj_description('book'::regclass, 'pg_class'), col_description('book'::regclass, 4)
SELECT rolname, rolcanlogin, rolcreatedb FROM pg_roles WHERE rolname IN ('readers', 'clerk')
SHOW history_retention
SELECT nextval('unused') BETWEEN 42 AND 50, nextval('moved') > 5000, nextval('countdown') BETWEEN 1 AND 999999
INSERT INTO shop.sale DEFAULT VALUES RETURNING id > (SELECT max(id) FROM shop.sale), id % 10, m, noon, term, amount
INSERT INTO shop.sale (m) VALUES ('sad')
INSERT INTO shop.sale (amount) VALUES (0)
INSERT INTO shop.sale (amount) VALUES (NULL)
INSERT INTO shop.sale (book) VALUES (11)
INSERT INTO shop.late DEFAULT VALUES RETURNING id > (SELECT max(id) FROM shop.late), n
INSERT INTO shop.late (n) VALUES (100)
INSERT INTO shop.late (n) VALUES (0)
INSERT INTO author (name) VALUES ('Ed') RETURNING id > (SELECT max(id) FROM author), born, loud
INSERT INTO author (name, born) VALUES ('Ada', '1700-01-01')
INSERT INTO author (name) VALUES ('ADA')
INSERT INTO book (author, name) VALUES (2, 'Four') RETURNING id > 25, id % 5, stock
INSERT INTO book (author, name) VALUES (2, 'X')
INSERT INTO book (author, name) VALUES (2, 'One')
INSERT INTO book (id) VALUES (77)
DROP TABLE author
DROP TYPE mood
DROP ROLE clerk
CREATE TABLE shop.granted (id INTEGER)
CREATE TABLE not_granted (id INTEGER)
SET ROLE clerk
SELECT count(*) FROM shop.ranked
SELECT count(*) FROM shop.late
SELECT count(*) FROM shop.granted
SELECT count(*) FROM not_granted
SELECT count(*) FROM book
DELETE FROM author
DROP TABLE owned
RESET ROLE
DELETE FROM author WHERE id = 1
SELECT name FROM book
\connect stemmed
SELECT ts_lexize('english_stem', 'added')::text
\connect swedish
SELECT 'ä'::text > 'z', 'a'::text < 'B'
\connect second
SELECT * FROM feed
SELECT slot_name, plugin, database, wal_status FROM pg_replication_slots WHERE slot_name = 'feed'
SELECT 100 + place, left(data, 80), md5(data) FROM pg_logical_slot_peek_changes('feed', NULL, NULL, 'include-xids', '0', 'skip-empty-xacts', '1') WITH ORDINALITY AS each (lsn, xid, data, place) WHERE data NOT LIKE 'table shop%' AND data NOT LIKE '%xxxxxxxx%'
SELECT string_agg(chr(get_byte(data, 0)), '' ORDER BY place) FILTER (WHERE length(data) < 1000), count(*) FROM pg_logical_slot_peek_binary_changes('seats', NULL, NULL, 'proto_version', '1', 'publication_names', 'seats', 'messages', 'true') WITH ORDINALITY AS each (lsn, xid, data, place)
SELECT count(*) FROM pg_logical_slot_get_changes('feed', NULL, NULL) WHERE data LIKE 'table%'
DELETE FROM feed WHERE id = 2
SELECT data FROM pg_logical_slot_get_changes('feed', NULL, NULL) WHERE data LIKE 'table%'
SELECT * FROM shop.sale
INSERT INTO shop.sale DEFAULT VALUES RETURNING id > (SELECT max(id) FROM shop.sale), note
SELECT * FROM book
SELECT array_remove(setconfig, 'mynode.stemmers=15') FROM pg_db_role_setting WHERE setrole = 0 AND setdatabase <> 0 AND setconfig <> '{mynode.stemmers=15}'
\connect postgres
SELECT current_database(), to_regclass('book')::text
