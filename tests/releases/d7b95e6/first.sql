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
CREATE DATABASE second
\connect second
SELECT count(*) > 0 FROM pg_class
CREATE SCHEMA shop
CREATE TABLE shop.sale (id SERIAL PRIMARY KEY, note TEXT DEFAULT 'second')
INSERT INTO shop.sale DEFAULT VALUES
ALTER SYSTEM SET history_retention = 5000
