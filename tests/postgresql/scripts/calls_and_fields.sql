-- A call can be written as a field, and a field as a call.
CREATE TABLE person (first text, last text, age int)
INSERT INTO person VALUES ('a', 'b', 3), ('c', 'd', 4)
CREATE FUNCTION whole(person) RETURNS text RETURN $1.first || $1.last
CREATE FUNCTION last(person) RETURNS text LANGUAGE sql RETURN 'function'
CREATE FUNCTION twice(int) RETURNS int IMMUTABLE RETURN $1 * 2
CREATE FUNCTION older(p person, years int DEFAULT 1) RETURNS person LANGUAGE sql RETURN ROW((p).first, (p).last, (p).age + years)::person
CREATE FUNCTION names(person) RETURNS SETOF text LANGUAGE sql AS 'VALUES ($1.first), ($1.last)'
CREATE FUNCTION kind(anyelement) RETURNS text LANGUAGE sql AS 'SELECT pg_typeof($1)::text'
SELECT (person).whole, person.whole, (p.*).whole, whole(p) FROM person, person AS p WHERE p.age = person.age
--> [ab|ab|ab|ab]
--> [cd|cd|cd|cd]
SELECT (person).last, person.last, last(person) FROM person
--> [b|b|function]
--> [d|d|function]
SELECT first(person), age(person), first(p.*), "first"(ROW('x', 'y', 1)::person) FROM person, person AS p WHERE p.age = 3
--> [a|3|a|x]
--> [c|4|a|x]
SELECT (person).older.older.whole, (older(person)).whole, (person).older.age.twice, (age).twice, (person.age).twice FROM person
--> [ab|ab|8|6|6]
--> [cd|cd|10|8|8]
SELECT (person).names, person.kind, (person).kind, (age).kind FROM person
--> [a|person|person|integer]
--> [b|person|person|integer]
--> [c|person|person|integer]
--> [d|person|person|integer]
SELECT (first).upper, (person).first.length, (age).abs, ('x'::text).upper, (age).text, (ARRAY[1, 2]).cardinality FROM person
--> [A|1|3|X|3|2]
--> [C|1|4|X|4|2]
SELECT (person).to_json, p.to_jsonb, p.row_to_json FROM person, person AS p WHERE p.age = 3
--> [{"first":"a","last":"b","age":3}|{"age": 3, "last": "b", "first": "a"}|{"first":"a","last":"b","age":3}]
--> [{"first":"c","last":"d","age":4}|{"age": 3, "last": "b", "first": "a"}|{"first":"a","last":"b","age":3}]
SELECT (age).sum, (person).count FROM person
--> [7|2]
SELECT person.count FROM person
--> [2]
SELECT (SELECT person.whole), (SELECT (person).whole), (SELECT first(person)) FROM person
--> [ab|ab|a]
--> [cd|cd|c]
SELECT (person).whole, count(*) FROM person GROUP BY (person).whole
--> [ab|1]
--> [cd|1]
SELECT first(person), count(*) FROM person GROUP BY first(person) ORDER BY first(person)
--> [a|1]
--> [c|1]
SELECT p.whole, (p).whole, first(p) FROM (VALUES (1)) AS one LEFT JOIN person AS p ON false
--> [NULL|NULL|NULL]
SELECT x(s), f1(ROW(1, 2)) FROM (SELECT 1 AS x) AS s
--> [1|1]
SELECT s.whole FROM (SELECT 'x'::text, 'y'::text, 1) AS s
--> [xy]
SELECT whole FROM (SELECT (person).whole FROM person) AS s
--> [ab]
--> [cd]
SELECT (person).nothing FROM person
--> ERROR 42703
SELECT person.nothing FROM person
--> ERROR 42703
SELECT (age).nothing FROM person
--> ERROR 42809
SELECT (person).twice FROM person
--> ERROR 42703
SELECT person.twice FROM person
--> ERROR 42703
SELECT (first).twice FROM person
--> ERROR 42809
SELECT (person).text FROM person
--> ERROR 42703
SELECT person.name FROM person
--> ERROR 42703
SELECT name(s), date(s), text(s) FROM (SELECT 'n' AS name, 1 AS date, 't' AS text) AS s
--> [n|1|t]
SELECT nothing(person) FROM person
--> ERROR 42883
SELECT first(person, 1) FROM person
--> ERROR 42883
SELECT public.first(person) FROM person
--> ERROR 42883
SELECT first(DISTINCT person) FROM person
--> ERROR 42883
SELECT first(person) OVER () FROM person
--> ERROR 42883
SELECT (age).coalesce FROM person
--> ERROR 42809
UPDATE person SET age = (age).twice WHERE (person).whole = 'ab' RETURNING (person).whole, old.whole, age(new), first(old)
--> [ab|ab|6|a]
CREATE FUNCTION inside(p person) RETURNS text LANGUAGE plpgsql AS 'DECLARE r record := p; BEGIN RETURN (p).whole || first(p) || first(r) || (p).age.twice; END'
SELECT inside(person) FROM person
--> [abaa12]
--> [cdcc8]
CREATE FUNCTION in_sql(p person) RETURNS text LANGUAGE sql AS 'SELECT (p).whole || $1.whole || first(p)'
SELECT in_sql(person) FROM person
--> [ababa]
--> [cdcdc]

-- The name of a type converts, if no function has to be called for that.
CREATE TYPE size AS ENUM ('s', 'm')
CREATE DOMAIN positive AS int CHECK (VALUE > 0)
CREATE DOMAIN word AS text
CREATE TYPE span AS RANGE (subtype = int)
CREATE TYPE pair AS (a int, b int)
CREATE SCHEMA other
CREATE TYPE other.mood AS ENUM ('ok')
SELECT size('m'), size('m'::text), size(NULL), size('s'::varchar), other.mood('ok'), public.size('s'), ('s'::text).size, pg_typeof(size('m'))
--> [m|m|NULL|s|ok|s|s|size]
SELECT positive('1'), positive(2), positive('3'::text), word('x'), word(1), word(size('s')), pg_typeof(positive(2))
--> [1|2|3|x|1|s|positive]
SELECT span('[1,2)'), span(1, 2)
--> [[1,2)|[1,2)]
SELECT (-1).abs.abs.abs.abs.abs.abs.abs.abs.abs.abs.abs.abs.abs.abs.abs.abs.abs.abs.abs.abs.abs.abs.abs.abs.abs.abs.abs.abs.abs.abs, size(word(size(word(size(word(size(word(size(word(size(word(size(word(size(word(size(word(size(word(size(word(size(word(size(word(size(word(size(word('s')))))))))))))))))))))))))))))), int4(int4(int4(int4(int4(int4(int4(int4(int4(int4(int4(int4(int4(int4(int4(int4(int4(int4(int4(int4(int4(int4(int4(int4(int4(int4(int4(int4(int4(int4(1))))))))))))))))))))))))))))))
--> [1|s|1]
SELECT size('x')
--> ERROR 22P02
SELECT positive(0)
--> ERROR 23514
SELECT positive(1.5)
--> ERROR 42883
SELECT size(1)
--> ERROR 42883
SELECT mood('ok')
--> ERROR 42883
SELECT pair('(1,2)')
--> ERROR 42883
SELECT person('(a,b,1)')
--> ERROR 42883
SELECT size('s', 'm')
--> ERROR 42883
SELECT size(x => 's')
--> ERROR 42883
SELECT size(DISTINCT 's')
--> ERROR 42809
SELECT pg_catalog.int4('1'), pg_catalog.text(1)
--> [1|1]
SELECT size FROM (SELECT size('m')) AS s
--> [m]
PREPARE sized AS SELECT size($1)
--> ERROR 42883
EXECUTE sized('s')
--> ERROR 26000
CREATE FUNCTION size(int) RETURNS size RETURN 'm'::size
CREATE FUNCTION size(text) RETURNS size RETURN 's'::size
SELECT size(1), size('m'), size('m'::text), size('m'::varchar)
--> [m|m|s|m]
CREATE EXTENSION citext
SELECT citext('A') = 'a'
--> [t]

-- Definitions keep what they meant.
CREATE VIEW shown AS SELECT (person).whole, first(person), (age).twice, p.kind, size('m'), positive(age), (first).upper FROM person, (SELECT 1 AS n) AS p
SELECT * FROM shown
--> [ab|a|12|record|m|6|A]
--> [cd|c|8|record|m|4|C]
SELECT regexp_replace(pg_get_viewdef('shown'), '\s+', ' ', 'g')
--> [ SELECT whole(person.*) AS whole, person.first, twice(person.age) AS twice, kind(p.*) AS kind, 'm'::size AS size, (person.age)::positive AS positive, upper(person.first) AS upper FROM person, ( SELECT 1 AS n) p;]
CREATE TABLE checked (n int CHECK ((n).twice < 10), s size DEFAULT size('m'), d int GENERATED ALWAYS AS ((n).twice) STORED, p pair CHECK (a(p) > 0))
CREATE INDEX ON checked (((n).twice), a(p))
INSERT INTO checked (n, p) VALUES (2, (1, 2)) RETURNING *
--> [2|m|4|(1,2)]
INSERT INTO checked (n) VALUES (5)
--> ERROR 23514
INSERT INTO checked (p) VALUES ((0, 1))
--> ERROR 23514
CREATE FUNCTION atomic_body(p person) RETURNS text RETURN (p).whole || first(p) || size('m')
ALTER FUNCTION whole RENAME TO entire
ALTER FUNCTION twice RENAME TO double
ALTER TABLE person RENAME first TO given
ALTER TYPE pair RENAME ATTRIBUTE a TO z
ALTER TYPE size RENAME TO measure
ALTER TABLE person ADD whole text
SELECT * FROM shown
--> [ab|a|12|record|m|6|A]
--> [cd|c|8|record|m|4|C]
SELECT atomic_body(person) FROM person
--> [abam]
--> [cdcm]
INSERT INTO checked (n, p) VALUES (3, (1, 2)) RETURNING *
--> [3|m|6|(1,2)]
SELECT pg_get_constraintdef(oid) FROM pg_constraint WHERE conrelid = 'checked'::regclass
--> [CHECK (((p).z > 0))]
--> [CHECK ((double(n) < 10))]
DROP FUNCTION entire
--> ERROR 2BP01
DROP FUNCTION double
--> ERROR 2BP01
DROP DOMAIN positive
--> ERROR 2BP01
ALTER TABLE person DROP given
--> ERROR 2BP01
