DELETE FROM author WHERE name = 'Cy'
UPDATE book SET pages = pages + 2 WHERE title = 'Two'
INSERT INTO author (name) VALUES ('Di')
INSERT INTO shop.sale (book, m) VALUES (20, 'glad')
ALTER TABLE book RENAME title TO name
ALTER TYPE mood ADD VALUE 'calm' AFTER 'fine'
CREATE TABLE shop.late (id BIGSERIAL PRIMARY KEY, n small)
INSERT INTO shop.late DEFAULT VALUES
CREATE TABLE owned (id INTEGER)
ALTER TABLE owned OWNER TO clerk
CREATE VIEW late_view AS SELECT name, pages FROM book WHERE name IN ('One', 'Two')
CREATE UNIQUE INDEX book_name ON book (name)
DELETE FROM heap WHERE n % 5 = 4
ALTER TABLE shape RENAME a TO was_a
ALTER TABLE shape RENAME b TO a
ALTER TABLE shape ADD c INTEGER DEFAULT 3
ALTER TABLE shape RENAME TO form
ALTER FUNCTION shop.half RENAME TO halved
UPDATE note SET body = 'A big dog' WHERE id = 2
CREATE TABLE gone (a INTEGER)
CREATE FUNCTION unbound() RETURNS BIGINT LANGUAGE sql AS 'SELECT count(*) FROM gone'
DROP TABLE gone
CREATE TABLE large (n INTEGER PRIMARY KEY, filling TEXT)
INSERT INTO large SELECT n, repeat('x', 1000) FROM generate_series(1, 2500) AS n
DELETE FROM large WHERE n > 5
ALTER DATABASE second SET timezone = 'Asia/Tokyo'
ANALYZE book
UPDATE letter SET n = 1 WHERE id = 1
UPDATE letter SET body = repeat('Dear writer ', 3000) WHERE id = 2
UPDATE letter SET body = 'short now' WHERE id = 3
DELETE FROM letter WHERE id = 4
ALTER TYPE pair RENAME ATTRIBUTE c TO code
ALTER TYPE pair RENAME ATTRIBUTE code TO c
BEGIN
SELECT txid_current() > 0
INSERT INTO ticket (kind) VALUES ('with an id')
COMMIT
DELETE FROM account WHERE id = 2
ALTER TABLE account ALTER balance TYPE BIGINT USING balance * 100
UPDATE account SET balance = 0
SELECT cron.alter_job(1, command := 'SELECT 3')
\connect second
SELECT count(*) > 0 FROM pg_class
INSERT INTO shop.sale (note) VALUES ('late')
ALTER SYSTEM SET history_retention = '365d'
BEGIN
UPDATE feed SET n = 2 WHERE id = 3
DELETE FROM feed WHERE id = 1
INSERT INTO feed VALUES (4, 0, 'in the log')
COMMIT
ALTER TABLE feed ADD late INTEGER
UPDATE feed SET id = 5, late = 1 WHERE id = 4
BEGIN
INSERT INTO seat VALUES (3, 3)
SELECT pg_logical_emit_message(true, 'outbox', 'in the log') IS NOT NULL
SAVEPOINT undone
INSERT INTO seat VALUES (9, 9)
ROLLBACK TO undone
DELETE FROM seat WHERE id = 3
ALTER TABLE seat ADD label TEXT
UPDATE seat SET label = 'later' WHERE id = 1
TRUNCATE seat
COMMIT
INSERT INTO seat SELECT n, n, repeat('x', 1000) FROM generate_series(1, 2500) AS n
TRUNCATE seat
