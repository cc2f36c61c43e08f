-- Values that PostgreSQL's regression files found.
SELECT to_char(1234.5678::real, '9999.9999'), to_char(4.2e9::real, '9999999999.99'), '010.000.001.000/24'::inet, '010.1/16'::cidr
--> [ 1234.57| 4200000000|10.0.1.0/24|10.1.0.0/16]
SELECT '{{},{}}'::text[], '{{{}}}'::text[]
--> [{}|{}]
SELECT '{{},{{}}}'::text[]
--> ERROR 22P02
SELECT '15:36:39 m2'::timetz
--> ERROR 22007
SET timezone = '+2'
SELECT to_char(timestamptz '2012-12-12 12:00', 'TZ')
--> [+02]
SET timezone = 'Asia/Kolkata'
SELECT timestamptz '2026-01-02 03:00 IST', timetz '03:00 IST', timestamptz '2026-01-02 03:00 CST', timestamptz '2026-01-02 03:00 LMT'
--> [2026-01-02 03:00:00+05:30|03:00:00+05:30|2026-01-02 14:30:00+05:30|2026-01-02 02:36:32+05:30]
SET timezone = 'Asia/Shanghai'
SELECT timestamptz '2026-01-02 03:00 IST', timestamptz '2026-01-02 03:00 CST'
--> [2026-01-02 09:00:00+08|2026-01-02 03:00:00+08]
SET timezone = 'Europe/Moscow'
SELECT timestamptz '2012-01-02 03:00 MSK', timestamptz '2026-01-02 03:00 MSK', timestamptz '2005-07-02 03:00 MSK', timetz '2012-01-02 03:00 MSK'
--> [2012-01-02 03:00:00+04|2026-01-02 03:00:00+03|2005-07-02 04:00:00+04|03:00:00+04]
SELECT timetz '03:00 MSK'
--> [03:00:00+03]

CREATE TYPE pair AS (x int, y int)
CREATE DOMAIN ordered AS pair CHECK ((VALUE).x <= (VALUE).y)
SELECT json_populate_record(ROW(1, 2)::ordered, '{"x": 0}')
--> [(0,2)]
SELECT json_populate_record(ROW(1, 2)::ordered, '{"x": 3}')
--> ERROR 23514
SELECT * FROM jsonb_populate_recordset(ROW(1, 2)::ordered, '[{"x": 3}]')
--> ERROR 23514
CREATE DOMAIN known AS int NOT NULL
SELECT constraint_name, check_clause FROM information_schema.domain_constraints NATURAL JOIN information_schema.check_constraints WHERE domain_name = 'known'
--> [known_not_null|VALUE IS NOT NULL]

CREATE TABLE doubled (a int, b int GENERATED ALWAYS AS (2 * a) STORED)
CREATE VIEW shown AS SELECT * FROM doubled
ALTER VIEW shown ALTER b SET DEFAULT 100
INSERT INTO shown VALUES (1, DEFAULT)
--> ERROR 428C9
CREATE INDEX by_a ON doubled (a)
COMMENT ON INDEX by_a IS 'kept'
CREATE TABLE copied (LIKE doubled INCLUDING ALL)
SELECT obj_description('copied_a_idx'::regclass)
--> [kept]

CREATE SEQUENCE first
CREATE SEQUENCE second
SELECT nextval('first'), nextval('second')
--> [1|1]
SELECT setval('second', 99)
--> [99]
SELECT lastval()
--> [99]
SELECT setval('first', 7)
--> [7]
SELECT lastval()
--> [99]
