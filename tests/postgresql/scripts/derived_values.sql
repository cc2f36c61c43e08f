-- A system table hides a user's relation of its name.
CREATE TABLE pg_rules (a int);
CREATE VIEW pg_views AS SELECT 1 AS a;
SELECT viewname FROM pg_views WHERE schemaname = 'public';
--> [pg_views]
SET search_path = public, pg_catalog;
INSERT INTO pg_rules VALUES (2);
SELECT * FROM pg_rules, pg_views;
--> [2|1]
RESET search_path;

-- A NULL in an unnamed row fits any type.
SELECT to_json(ARRAY[ROW(1, NULL), ROW(2.5, true), ROW(NULL, NULL)]), ARRAY[ROW(1, ROW(NULL, 2)), ROW(1, ROW(1, NULL))];
--> [[{"f1":1,"f2":null},{"f1":2.5,"f2":true},{"f1":null,"f2":null}]|{"(1,\"(,2)\")","(1,\"(1,)\")"}]
SELECT to_json(r) FROM (SELECT ROW(1, NULL) UNION ALL SELECT ROW(1, 1)) s (r);
--> [{"f1":1,"f2":1}]
--> [{"f1":1,"f2":null}]

-- ARRAY(SELECT …) keeps modifiers. Networks are compared as addresses.
CREATE TABLE t (v varchar(3), n numeric(5, 2), c cidr);
INSERT INTO t VALUES ('a', 1, '10.0.0.1/32'), ('b', 2, '10.0.0.0/8');
CREATE TABLE gathered AS SELECT ARRAY(SELECT v FROM t) v, ARRAY(SELECT n FROM t) n, ARRAY(SELECT ARRAY[v] FROM t) a;
SELECT attname, format_type(atttypid, atttypmod) FROM pg_attribute WHERE attrelid = 'gathered'::regclass AND attnum > 0;
--> [a|character varying(3)[]]
--> [n|numeric(5,2)[]]
--> [v|character varying(3)[]]
SELECT max(c), min(c), pg_typeof(max(c)) FROM t;
--> [10.0.0.1|10.0.0.0/8|inet]
SELECT nullif(c, '10.0.0.0/8'), pg_typeof(nullif(c, c)), greatest(c, c) FROM t;
--> [10.0.0.1|inet|10.0.0.1/32]
--> [NULL|inet|10.0.0.0/8]

-- A BEFORE trigger sees no generated values in NEW.
CREATE TABLE g (id int PRIMARY KEY, a int, b int NOT NULL GENERATED ALWAYS AS (id * 2) STORED, seen text);
CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN NEW.seen := format('%s>%s', OLD.b, NEW.b); RETURN NEW; END $$;
CREATE TRIGGER note BEFORE UPDATE ON g FOR EACH ROW EXECUTE FUNCTION note();
INSERT INTO g VALUES (1), (2), (3);
UPDATE g SET a = 1 WHERE id = 1;
MERGE INTO g USING (SELECT 2 AS id) s ON g.id = s.id WHEN MATCHED THEN UPDATE SET a = 2;
INSERT INTO g VALUES (3) ON CONFLICT (id) DO UPDATE SET a = 3;
SELECT * FROM g;
--> [1|1|2|2>]
--> [2|2|4|4>]
--> [3|3|6|6>]

-- ts_rewrite sorts operands, and finds the beginning of a phrase. ts_headline counts a word for each operand.
SELECT ts_rewrite('a & b & c & d'::tsquery, 'a', 'x | y'), ts_rewrite('a & b & c & !d'::tsquery, 'a & c', 'x & y & z');
--> ['c' & 'b' & ( 'x' | 'y' ) & 'd'|'b' & !'d' & 'z' & 'y' & 'x']
SELECT ts_rewrite('a <-> b <2> c'::tsquery, 'a <-> b', 'x'), ts_rewrite('a <-> b <2> c | d'::tsquery, 'b', '');
--> ['x' <2> 'c'|'d' | 'a' <2> 'c']
SELECT ts_rewrite('a | b | c'::tsquery, $$VALUES ('a'::tsquery, 'x | y'::tsquery), ('c', 'z')$$);
--> ['z' | 'b' | 'y' | 'x']
SELECT ts_headline('english', 'a fat cat sat on the mat and the cat ate', 'cat & cat', 'MaxWords=4, MinWords=2');
--> [<b>cat</b> sat on]

-- The result of a bound body must not depend on the caller's settings.
CREATE FUNCTION due() RETURNS date RETURN '07/01/2020';
--> ERROR 42P13
CREATE FUNCTION due(OUT n int, OUT at timestamptz) BEGIN ATOMIC SELECT 1, '2020-01-01'; END;
--> ERROR 42P13
CREATE FUNCTION due() RETURNS TABLE (word text, day date) BEGIN ATOMIC SELECT 'a', date '2020-01-01'; END;

-- A sequence hides a later table from changes, as it does from queries.
CREATE SCHEMA early CREATE SEQUENCE t;
SET search_path = early, public;
DO $$ BEGIN DELETE FROM t; EXCEPTION WHEN wrong_object_type OR undefined_table THEN END $$;
SELECT count(*) FROM public.t;
--> [2]

-- A time zone or a style holds for the rest of the statement that sets it.
CREATE TABLE place (zone text, at timestamptz, took interval);
INSERT INTO place VALUES ('Asia/Tokyo', '2020-01-01 00:00Z', '1 day'), ('America/New_York', '2020-01-01 00:00Z', '1 day');
SELECT set_config('TimeZone', zone, true), at::text, set_config('intervalstyle', 'iso_8601', true), took::text FROM place;
--> [America/New_York|2019-12-31 19:00:00-05|iso_8601|P1D]
--> [Asia/Tokyo|2020-01-01 09:00:00+09|iso_8601|P1D]
SELECT DISTINCT at::text, took::text FROM place;
--> [2020-01-01 00:00:00+00|1 day]
