TABLE s.t; -- select usage
TABLE v; -- view
SELECT count(*) FROM s.t WHERE false; -- select usage
SELECT (SELECT max(a) FROM s.t); -- select usage
SELECT * FROM own.o, LATERAL (SELECT a FROM s.t WHERE t.id = o.id) AS x; -- select usage
SELECT * FROM generate_series(1, (SELECT a FROM s.t)); -- select usage
SELECT 1 LIMIT (SELECT a FROM s.t); -- select usage
WITH RECURSIVE r AS (SELECT a FROM s.t UNION SELECT a FROM r) TABLE r; -- select usage
SELECT * FROM s.t FOR UPDATE; -- select update usage
SELECT * FROM s.t FOR SHARE; -- select update usage
SELECT * FROM s.t, own.o FOR UPDATE OF o; -- select usage
EXPLAIN SELECT * FROM s.t; -- select usage
EXPLAIN ANALYZE DELETE FROM s.t; -- delete usage
DECLARE c CURSOR FOR SELECT * FROM s.t; FETCH c; -- select usage
DEALLOCATE ALL; PREPARE p AS SELECT * FROM s.t; EXECUTE p; -- select usage
INSERT INTO s.t VALUES (2, 2); -- insert usage
INSERT INTO s.t VALUES (2, 2) RETURNING a; -- select insert usage
INSERT INTO s.t VALUES (1, 2) ON CONFLICT DO NOTHING; -- insert usage
INSERT INTO s.t VALUES (1, 2) ON CONFLICT (id) DO NOTHING; -- select insert usage
INSERT INTO s.t VALUES (1, 2) ON CONFLICT (id) DO UPDATE SET a = t.a + 1; -- select insert update usage
INSERT INTO own.o SELECT 3, a FROM s.t; -- select usage
UPDATE s.t SET a = 2; -- update usage
UPDATE s.t SET a = a + 1; -- select update usage
UPDATE s.t SET a = (SELECT t.a); -- select update usage
UPDATE s.t SET (id, a) = (SELECT t.id, t.a); -- select update usage
UPDATE s.t SET a = length(t::TEXT); -- select update usage
UPDATE s.t SET a = length(row_to_json(t.*)::TEXT); -- select update usage
UPDATE s.t SET a = 2 WHERE id = 1; -- select update usage
UPDATE s.t SET a = 2 RETURNING *; -- select update usage
UPDATE own.o SET b = a FROM s.t; -- select usage
DELETE FROM s.t; -- delete usage
DELETE FROM s.t WHERE a = 1; -- select delete usage
DELETE FROM s.t RETURNING t.*; -- select delete usage
DELETE FROM own.o USING s.t; -- select usage
MERGE INTO s.t USING own.o ON t.id = o.id WHEN MATCHED THEN DELETE; -- select delete usage
MERGE INTO s.t USING own.o ON t.id = o.id WHEN MATCHED THEN UPDATE SET a = b; -- select update usage
MERGE INTO s.t USING own.o ON t.id = o.id WHEN NOT MATCHED THEN INSERT VALUES (o.id, b); -- select insert usage
MERGE INTO own.o USING s.t ON t.id = o.id WHEN MATCHED THEN UPDATE SET b = a; -- select usage
WITH x AS (DELETE FROM s.t) SELECT 1; -- delete usage
WITH x AS (UPDATE s.t SET a = 2 RETURNING *) TABLE x; -- select update usage
WITH x AS (INSERT INTO s.t VALUES (5, 5)) DELETE FROM own.o; -- insert usage
TRUNCATE s.t; -- truncate usage
SELECT nextval('s.q'); -- usage
SELECT setval('s.q', 5); -- usage sequence_update
SELECT * FROM s.q; -- usage sequence_select
SELECT nextval('closed'); -- never
SELECT nextval('closed'::REGCLASS::OID::REGCLASS); -- never
SELECT currval('closed'); -- never
INSERT INTO counted DEFAULT VALUES; --
SELECT nextval('counted_id_seq'); --
SELECT setval('counted_id_seq', 1); -- never
CREATE TABLE own.n (id INT DEFAULT nextval('closed')); INSERT INTO own.n DEFAULT VALUES; -- never
ALTER TABLE own.o ALTER b SET DEFAULT nextval('closed'); INSERT INTO own.o VALUES (7); -- never
ALTER TABLE own.o ADD c INT DEFAULT nextval('closed'); -- never
CREATE TABLE s.n (a INT); -- create
CREATE TABLE own.n AS TABLE s.t; -- select usage
CREATE TABLE own.n (a INT REFERENCES s.t); -- references usage
CREATE TEMP TABLE n (a INT); -- temp
CREATE TEMP TABLE n AS TABLE s.t; -- select usage temp
CREATE VIEW own.n AS TABLE s.t; TABLE own.n; -- select usage
CREATE TEMP VIEW n AS TABLE v; TABLE n; -- view temp
CREATE OR REPLACE VIEW v AS TABLE s.t; -- never
CREATE OR REPLACE VIEW own.w AS SELECT a FROM s.t; TABLE own.w; -- never
CREATE SEQUENCE s.n; -- create
CREATE TYPE s.n AS ENUM ('a'); -- create
CREATE TYPE s.n AS ENUM ('a'); ALTER TYPE s.n ADD VALUE 'b'; DROP TYPE s.n; -- usage create
CREATE DOMAIN s.n AS INT; -- create
CREATE INDEX ON s.t (a); -- never
CREATE SCHEMA n; -- never
ALTER TABLE own.o ADD c INT REFERENCES s.t; -- references usage
ALTER TABLE own.o SET SCHEMA s; -- create
ALTER SEQUENCE own.p SET SCHEMA s; -- create
ALTER TABLE own.o OWNER TO other; -- never
ALTER VIEW own.w OWNER TO postgres; -- never
ALTER TABLE s.t ADD c INT; -- never
ALTER TABLE s.t RENAME TO n; -- never
ALTER TABLE s.t SET SCHEMA own; -- never
ALTER TABLE s.t OWNER TO crew; -- never
ALTER SEQUENCE s.q RESTART; -- never
ALTER SEQUENCE counted_id_seq RESTART; -- never
ALTER SEQUENCE s.q OWNER TO crew; -- never
ALTER TYPE s.mood ADD VALUE 'glad'; -- never
ALTER SCHEMA s RENAME TO n; -- never
ALTER SCHEMA s OWNER TO crew; -- never
ALTER DATABASE postgres OWNER TO crew; -- never
COMMENT ON TABLE s.t IS 'x'; -- never
COMMENT ON COLUMN s.t.a IS 'x'; -- never
COMMENT ON INDEX s.i IS 'x'; -- never
COMMENT ON SCHEMA s IS 'x'; -- never
DROP TABLE s.t CASCADE; -- never
DROP VIEW v; -- never
DROP INDEX s.i; -- never
DROP SEQUENCE s.q; -- never
DROP TYPE s.mood; -- never
DROP DOMAIN s.d; -- never
DROP SCHEMA s CASCADE; -- never
CREATE ROLE n; -- never
ALTER ROLE other PASSWORD 'x'; -- never
ALTER ROLE CURRENT_USER PASSWORD 'x'; --
ALTER ROLE CURRENT_USER CREATEROLE; -- never
GRANT other TO CURRENT_USER; -- never
GRANT crew TO other; -- never
GRANT ALL ON SEQUENCE closed TO crew; -- never
ALTER DEFAULT PRIVILEGES FOR ROLE postgres GRANT ALL ON TABLES TO crew; -- never
REASSIGN OWNED BY other TO crew; -- never
REASSIGN OWNED BY crew TO other; -- never
DROP OWNED BY other; -- never
DROP ROLE other; -- never
