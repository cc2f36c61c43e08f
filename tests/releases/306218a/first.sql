CREATE TABLE every_type (id INTEGER PRIMARY KEY, b BOOLEAN, s SMALLINT, i INTEGER, big BIGINT, n NUMERIC, money NUMERIC(8, 2), r REAL, f FLOAT, t TEXT, v VARCHAR(8), c CHAR(3), raw BYTEA, d DATE, ts TIMESTAMP, ts3 TIMESTAMP(3), tz TIMESTAMPTZ, u UUID)
INSERT INTO every_type VALUES (1, true, 70000, 1099511627776, -9223372036854775807, 1.500, 12.345, 0.1234567890123, 1e300, 'grüß 世界', 'short', 'abc', '\x00ff', '0001-01-01', '2026-01-02 03:04:05.678901', '2026-01-02 03:04:05.678901', '2026-07-02 12:00+02', 'a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11')
INSERT INTO every_type (id, n, f, t) VALUES (2, 'NaN', '-Infinity', ''), (-5000000000, -0.001, 0, NULL)
CREATE INDEX ON every_type (n DESC, t NULLS FIRST)
CREATE INDEX ON every_type (f, raw, d, ts, tz, u, b)
CREATE TABLE author (id SERIAL PRIMARY KEY, name TEXT NOT NULL UNIQUE, born DATE DEFAULT '1900-01-01')
INSERT INTO author (name) VALUES ('Ada'), ('Bo'), ('Cy')
CREATE TABLE book (id INTEGER GENERATED ALWAYS AS IDENTITY PRIMARY KEY, author INTEGER REFERENCES author ON DELETE CASCADE, title TEXT CHECK (length(title) > 1), pages INTEGER CHECK (pages::INTEGER < 100000 * 100000), price NUMERIC(6, 2), scrap TEXT)
INSERT INTO book (author, title, pages, price) VALUES (1, 'One', 100, 1.25), (1, 'Two', 201, 2.50), (2, 'Three', 5000000000, 3.00), (3, 'Gone', 1, 1)
CREATE INDEX ON book (author, pages DESC)
ALTER TABLE book DROP COLUMN scrap
ALTER TABLE book ADD COLUMN stock INTEGER NOT NULL DEFAULT 3000000000
CREATE TABLE defaults (id INTEGER PRIMARY KEY, year_ms INTEGER DEFAULT 365 * 24 * 3600 * 1000, bit INTEGER DEFAULT 1 << 40, tenth REAL DEFAULT 0.1234567890123::REAL, wide SMALLINT DEFAULT '70000'::SMALLINT, noon TIMESTAMPTZ DEFAULT '2026-01-01 12:00', word TEXT DEFAULT 'a' || 'b')
CREATE VIEW totals AS SELECT author, sum(pages) AS pages, sum(pages) / count(*) AS mean_pages, sum(price) / 2 AS half_price FROM book GROUP BY author HAVING sum(pages) > 0
CREATE VIEW widths AS SELECT id, i::INTEGER AS i, CAST(r AS REAL) AS r, f::FLOAT(10) AS f, int4(i) AS called, length(t) * 2000000000 AS scaled, 1 << 33 AS shifted, coalesce(NULL, 2000000000) + 2000000000 AS twice FROM every_type
CREATE VIEW on_views AS SELECT author, pages / 2 AS half, substr('abcdef', author, 2) AS part, DATE '2026-01-01' + author AS day FROM totals
CREATE TABLE heap (n INTEGER, filling TEXT)
INSERT INTO heap VALUES (0, repeat('long value ', 2000)), (1, 'a'), (1, 'a'), (2, repeat('b', 300))
INSERT INTO heap SELECT a.n + 3 * b.n + 10, a.filling FROM heap a, heap b WHERE a.n > 0
INSERT INTO heap SELECT a.n + 100 * b.n, a.filling FROM heap a, heap b WHERE a.n > 0 AND b.n > 0
CREATE TABLE dropped (id INTEGER PRIMARY KEY)
INSERT INTO dropped VALUES (1), (2)
DROP TABLE dropped
ALTER SYSTEM SET history_retention = 5000
