-- An expression has its domain.
CREATE DOMAIN cents AS bigint CHECK (VALUE >= 0);
CREATE DOMAIN small AS cents CHECK (VALUE < 100);
CREATE DOMAIN code AS varchar(3) NOT NULL;
CREATE DOMAIN list AS int[] CHECK (cardinality(VALUE) < 3);
CREATE FUNCTION shown(n cents) RETURNS text LANGUAGE sql AS 'SELECT ''cents''';
CREATE FUNCTION shown(n bigint) RETURNS text LANGUAGE sql AS 'SELECT ''bigint''';
CREATE FUNCTION one() RETURNS cents LANGUAGE sql IMMUTABLE AS 'SELECT 1';
CREATE FUNCTION many() RETURNS SETOF cents LANGUAGE sql STABLE AS 'SELECT 1';
CREATE FUNCTION outs() RETURNS TABLE (a cents, b int) LANGUAGE sql AS 'SELECT 1, 2';
CREATE TYPE pair AS (c cents, v varchar(2));
CREATE TABLE bill (id int primary key, total cents, s small, a cents[], p pair, l list, k code);
INSERT INTO bill VALUES (1, 1250, 5, '{1,2}', '(1,a)', '{1}', 'a');

-- A domain chooses among functions.
SELECT shown(total), shown(total + 0), shown(total::bigint), shown(5::cents), shown(s), shown(one()), shown(one()::bigint), shown(a[1]), shown((p).c), shown((bill).total) FROM bill;
--> [cents|bigint|bigint|cents|bigint|cents|bigint|cents|cents|cents]
select shown(5);
--> ERROR 42725
select shown('5');
--> ERROR 42725
SELECT shown(coalesce(total, total)), shown(coalesce(total, 0)), shown(CASE WHEN true THEN total END), shown(CASE WHEN true THEN total ELSE total END), shown(greatest(total, total)), shown(nullif(total, 0)), shown((SELECT total)) FROM bill;
--> [cents|bigint|bigint|cents|cents|bigint|cents]
SELECT shown(max(total)), shown((array_agg(total))[1]) FROM bill;
--> [bigint|cents]
SELECT shown(total), shown(lag(total) OVER ()), shown(first_value(total) OVER ()) FROM bill GROUP BY total;
--> [cents|cents|cents]
SELECT shown(total) FROM (SELECT total FROM bill UNION SELECT total FROM bill) s;
--> [cents]
SELECT shown(total) FROM (SELECT total FROM bill UNION ALL SELECT 1) s;
--> [bigint]
--> [bigint]
SELECT shown(x) FROM (VALUES (1::cents), (2::cents)) v (x);
--> [cents]
--> [cents]
WITH w AS (SELECT * FROM bill) SELECT shown(total) FROM w JOIN bill USING (total);
--> [cents]
SELECT shown(total) FROM bill a FULL JOIN bill b USING (total);
--> [cents]
WITH RECURSIVE r (x) AS (SELECT 1::cents UNION ALL SELECT (x + 1)::cents FROM r WHERE x < 2) SELECT shown(x) FROM r;
--> [cents]
--> [cents]
SELECT shown(m), shown(o.a), shown(u), shown(many()) FROM many() m, outs() o, bill, unnest(bill.a) u;
--> [cents|cents|cents|cents]
--> [cents|cents|cents|cents]
SELECT shown((r).f1), shown((outs()).a) FROM (SELECT ROW(total) AS r FROM bill) s;
--> [cents|cents]
UPDATE bill SET total = 3 RETURNING shown(total);
--> [cents]
CREATE FUNCTION same(cents, cents) RETURNS boolean RETURN true;
CREATE OPERATOR = (FUNCTION = same, LEFTARG = cents, RIGHTARG = cents);
SELECT total = 7::cents, total = 7, total = '7', total IN (7::cents, 8::cents), total = ANY (a), CASE total WHEN 9::cents THEN 1 END FROM bill;
--> [t|f|t|t|t|1]
DROP OPERATOR = (cents, cents);

-- pg_typeof.
SELECT pg_typeof(total), pg_typeof(s), pg_typeof(a), pg_typeof(l), pg_typeof(l[1]), pg_typeof(l[1:1]), pg_typeof(a[1:1]), pg_typeof(k), pg_typeof(k || ''), pg_typeof(-total), pg_typeof(p), pg_typeof(bill), pg_typeof(ARRAY[bill]) FROM bill;
--> [cents|small|cents[]|list|integer|integer[]|cents[]|code|text|bigint|pair|bill|bill[]]
SELECT pg_typeof(ARRAY[total]), pg_typeof(ARRAY[total, 1]), pg_typeof(a || total), pg_typeof(a || 1::bigint), pg_typeof(a || a), pg_typeof(array_append(a, total)), pg_typeof(ARRAY(SELECT total)), pg_typeof(l || 1), pg_typeof(array_fill(total, '{1}')) FROM bill;
--> [cents[]|bigint[]|cents[]|bigint[]|cents[]|cents[]|cents[]|integer[]|cents[]]
SELECT pg_typeof(count(*)), pg_typeof(pg_typeof(1)), pg_typeof('a'), pg_typeof(NULL), pg_typeof(1) = 'int4'::regtype, pg_typeof(sum(total)), pg_typeof(array_agg(total)) FROM bill WHERE false;
--> [bigint|regtype|unknown|unknown|t|numeric|cents[]]
SELECT pg_typeof(1 / 0);
--> ERROR 22012

-- Polymorphic functions and PL/pgSQL.
CREATE FUNCTION type_of(x anyelement) RETURNS text LANGUAGE plpgsql AS $$ BEGIN RETURN pg_typeof(x) || ' ' || shown(x); END $$;
CREATE FUNCTION negated(x anyelement) RETURNS anyelement LANGUAGE plpgsql AS $$ BEGIN RETURN -x; END $$;
CREATE FUNCTION first(x anyarray) RETURNS anyelement LANGUAGE sql AS 'SELECT x[1]';
CREATE FUNCTION either(x anycompatible, y anycompatible) RETURNS anycompatible LANGUAGE sql AS 'SELECT x';
CREATE FUNCTION both_of(x anyelement, y anyelement) RETURNS int LANGUAGE sql AS 'SELECT 1';
SELECT type_of(total), type_of(total + 0), pg_typeof(first(a)), pg_typeof(first(l)), pg_typeof(either(total, total)), pg_typeof(either(total, 1)), pg_typeof(either(total, '1')), both_of(total, '1') FROM bill;
--> [cents cents|bigint bigint|cents|integer|cents|bigint|cents|1]
SELECT negated(total) FROM bill;
--> ERROR 23514
SELECT both_of(total, 1::bigint) FROM bill;
--> ERROR 42883
CREATE FUNCTION inside(n cents) RETURNS text LANGUAGE plpgsql AS $$ DECLARE v cents = 1; r bill; t bill.total%TYPE; BEGIN SELECT * INTO r FROM bill; RETURN shown(n) || shown(v) || shown(r.total) || shown(t) || (SELECT shown(v)); END $$;
CREATE FUNCTION inlined(n bigint) RETURNS text LANGUAGE sql IMMUTABLE AS 'SELECT pg_typeof(n)::text';
SELECT inside(1), inlined(total) FROM bill;
--> [centscentscentscentscents|bigint]
CREATE FUNCTION via_record() RETURNS text LANGUAGE plpgsql AS $$ DECLARE r record; BEGIN SELECT total INTO r FROM bill; RETURN shown(r.total); END $$;
SELECT via_record();
--> [cents]

-- New tables and views keep domains and lengths.
CREATE TABLE copy AS SELECT total, a, l, k, total + 0 AS n, ARRAY[k] AS ks, (p).v, coalesce((p).v, (p).v) AS w, (SELECT (p).v) AS x FROM bill;
INSERT INTO copy (total, k) VALUES (-1, 'a');
--> ERROR 23514
INSERT INTO copy (a, k) VALUES ('{-1}', 'a');
--> ERROR 23514
INSERT INTO copy (total) VALUES (1);
--> ERROR 23502
CREATE TABLE outer_copy AS SELECT k FROM (SELECT 1) o LEFT JOIN bill ON false;
CREATE VIEW seen AS SELECT total, k, 1::small AS s, a FROM bill;
CREATE MATERIALIZED VIEW kept AS SELECT total FROM bill;
CREATE TABLE united AS SELECT 'a'::varchar(2) AS v, 1::numeric(3,1) AS n UNION ALL SELECT 'b'::varchar(2), 1::numeric(4,1);
ALTER DOMAIN small RENAME TO tiny;
SELECT attrelid::regclass, attname, format_type(atttypid, atttypmod) FROM pg_attribute WHERE attrelid IN ('copy'::regclass, 'seen'::regclass, 'kept'::regclass, 'united'::regclass) AND attnum > 0;
--> [copy|a|cents[]]
--> [copy|ks|code[]]
--> [copy|k|code]
--> [copy|l|list]
--> [copy|n|bigint]
--> [copy|total|cents]
--> [copy|v|character varying(2)]
--> [copy|w|character varying(2)]
--> [copy|x|character varying(2)]
--> [kept|total|cents]
--> [seen|a|cents[]]
--> [seen|k|code]
--> [seen|s|tiny]
--> [seen|total|cents]
--> [united|n|numeric]
--> [united|v|character varying(2)]
SELECT shown(seen.total), shown(kept.total), pg_typeof(s) FROM seen, kept;
--> [cents|cents|tiny]
CREATE OR REPLACE VIEW seen AS SELECT total::bigint, k, 1::tiny AS s, a FROM bill;
--> ERROR 42P16

-- Parameters.
PREPARE q (cents) AS SELECT shown($1), pg_typeof($1);
EXECUTE q (1);
--> [cents|cents]
EXECUTE q (-1);
--> ERROR 23514
PREPARE unused (cents, code) AS SELECT 1 WHERE false;
EXECUTE unused (-1, 'a');
--> ERROR 23514
EXECUTE unused (1, NULL);
--> ERROR 23502
EXECUTE unused (1, 'long');
--> ERROR 22001
SELECT parameter_types FROM pg_prepared_statements WHERE name = 'q';
--> [{cents}]

-- Rows that are made from JSON, hstore or text.
CREATE EXTENSION hstore;
SELECT json_populate_record(NULL::pair, '{"c": -1}');
--> ERROR 23514
SELECT jsonb_populate_record(NULL::pair, '{"v": "long"}');
--> ERROR 22001
SELECT * FROM json_populate_recordset(NULL::pair, '[{"c": -1}]');
--> ERROR 23514
SELECT shown(c), v FROM json_populate_recordset(NULL::pair, '[{"c": 1, "v": "a"}]');
--> [cents|a]
SELECT * FROM json_populate_record(NULL::bill, '{"total": -1, "k": "a"}');
--> ERROR 23514
SELECT * FROM json_populate_record(NULL::bill, '{"total": 1}');
--> ERROR 23502
SELECT shown(total) FROM json_populate_record(NULL::bill, '{"total": 1, "k": "a"}');
--> [cents]
SELECT * FROM json_to_record('{"c": -1}') AS t (c cents);
--> ERROR 23514
SELECT shown(c), d FROM json_to_recordset('[{"c": 1, "d": 2}]') AS t (c cents, d int);
--> [cents|2]
SELECT * FROM json_to_record('{"p": {"c": -1}}') AS t (p pair);
--> ERROR 23514
SELECT populate_record(NULL::pair, 'c=>-1');
--> ERROR 23514
SELECT '(1,a)'::pair #= 'v=>long';
--> ERROR 22001
SELECT '(1,-1,,,,,a)'::bill;
--> ERROR 23514
SELECT ROW(1, -1, NULL, NULL, NULL, NULL, 'a')::bill;
--> ERROR 23514
SELECT ARRAY[-1]::cents[];
--> ERROR 23514
SELECT (total - 5)::cents FROM bill;
--> ERROR 23514
