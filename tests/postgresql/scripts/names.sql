-- Names are resolved by the search path.

-- Functions and aggregates before pg_catalog. Keywords stay built in.
CREATE SCHEMA clock;
CREATE FUNCTION clock.now() RETURNS timestamptz LANGUAGE sql STABLE AS $$ SELECT timestamptz '2001-02-03 12:00Z' $$;
CREATE FUNCTION clock.lower(text) RETURNS text LANGUAGE plpgsql IMMUTABLE AS $$ begin return 'own'; end $$;
CREATE FUNCTION clock.abs(numeric) RETURNS text LANGUAGE sql AS $$ SELECT 'own' $$;
CREATE FUNCTION clock.substring(text,int,int) RETURNS text LANGUAGE sql AS $$ SELECT 'own' $$;
CREATE FUNCTION clock.btrim(text) RETURNS text LANGUAGE sql AS $$ SELECT 'own' $$;
CREATE FUNCTION clock."coalesce"(int,int) RETURNS int LANGUAGE sql AS $$ SELECT 42 $$;
CREATE FUNCTION clock.date_part(text,date) RETURNS int LANGUAGE sql AS $$ SELECT 42 $$;
CREATE FUNCTION clock.timezone(text,timestamptz) RETURNS int LANGUAGE sql AS $$ SELECT 42 $$;
CREATE FUNCTION clock.generate_series(int,int) RETURNS setof int LANGUAGE sql AS $$ SELECT 42 $$;
CREATE FUNCTION clock.unnest(int[]) RETURNS setof int LANGUAGE sql AS $$ SELECT 42 $$;
CREATE FUNCTION clock.sum(int) RETURNS int LANGUAGE sql AS $$ SELECT 42 $$;
CREATE FUNCTION clock.pg_typeof(int) RETURNS int LANGUAGE sql AS $$ SELECT 42 $$;
CREATE FUNCTION clock.nextval(text) RETURNS int LANGUAGE sql AS $$ SELECT 42 $$;
CREATE FUNCTION clock.row_number() RETURNS int LANGUAGE sql AS $$ SELECT 42 $$;
CREATE FUNCTION clock.date(text) RETURNS int LANGUAGE sql AS $$ SELECT 42 $$;
CREATE FUNCTION clock.like(text,text,text) RETURNS bool LANGUAGE plpgsql immutable AS $$ begin return true; end $$;
CREATE AGGREGATE clock.min(int) (sfunc=int4larger, stype=int);
CREATE AGGREGATE clock.count(*) (sfunc=int8inc, stype=int8, initcond=100);
CREATE AGGREGATE clock.first_value(int) (sfunc=int4pl, stype=int);
CREATE TABLE t (a int primary key, b text unique);
INSERT INTO t VALUES (1,'A'),(2,'B'),(3,null);
create index on t (lower(b));
SELECT lower('A'), abs(-1.5), min(a), count(*) from t;
--> [a|1.5|1|3]
SET search_path = clock, pg_catalog, public;
SELECT extract(year FROM now())::int, current_timestamp > '2020-01-01', pg_catalog.now() > '2020-01-01';
--> [2001|t|t]
SELECT lower('A'), pg_catalog.lower('A'), abs(-1.5), abs(-1), abs('-1'), lower('A'::varchar), lower(int4range(1,2));
--> [own|a|own|1|1|own|1]
SELECT substring('abc',1,1), substring('abc' from 1 for 1), trim(' a '), btrim(' a '), coalesce(1,2), "coalesce"(1,2);
--> [own|a|a|own|1|42]
SELECT date_part('year', date '2020-01-01'), extract(year from date '2020-01-01'), timestamptz '2020-01-01' at time zone 'UTC';
--> [42|2020|2020-01-01 00:00:00]
SELECT * from generate_series(1,2), pg_catalog.generate_series(1,2) g;
--> [42|1]
--> [42|2]
SELECT * from unnest(array[1,2]);
--> [42]
SELECT * from unnest(array[1],array[2]);
--> [1|2]
select unnest(array['a']);
--> [a]
SELECT sum(a) from t;
--> [42]
--> [42]
--> [42]
SELECT sum(a::int8) from t;
--> [6]
select pg_catalog.sum(a) from t;
--> [6]
select sum(sum(a)::int8) from t;
--> [126]
SELECT pg_typeof(1), pg_typeof(1.5)::text, nextval('x'::text), row_number(), date('2020-01-01'::text);
--> [42|numeric|42|42|42]
select date(timestamp '2020-01-01');
--> [2020-01-01]
select pg_catalog.row_number() over (), first_value(a) over (order by a), first_value(b) over (order by a) from t;
--> [1|1|A]
--> [2|3|A]
--> [3|6|A]
SELECT min(a), pg_catalog.min(a), count(*), count(a), min(b) from t;
--> [3|1|103|3|A]
select a from t where lower(b)='own';
--> [1]
--> [2]
--> [3]
select a from t where "like"(b,'x%','\');
--> [1]
--> [2]
--> [3]
select (select lower('A')), (select pg_catalog.lower('A'));
--> [own|a]
select 'now'::regproc::oid = 'clock.now'::regproc::oid;
--> [t]
select 'lower(text)'::regprocedure::text, 'pg_catalog.lower(text)'::regprocedure::text;
--> [lower(text)|pg_catalog.lower(text)]
RESET search_path;
select 'clock.lower(text)'::regprocedure::text;
--> [clock.lower(text)]

-- The best fit wins over the order of the path, and what only MyNode has hides nothing.
CREATE FUNCTION round(x float8, digits int) RETURNS numeric LANGUAGE sql IMMUTABLE AS 'SELECT round(x::numeric, digits)';
SELECT round(1.5::float8, 2)::text, round(1.5, 2), round(1.5::real,2);
--> [1.50|1.50|1.50]
SELECT round(1,2);
--> [1.00]
create function lower(text) returns text return 'pub';
select 'lower(text)'::regprocedure = 'pg_catalog.lower(text)'::regprocedure, 'public.lower(text)'::regprocedure::text, lower('A');
--> [t|public.lower(text)|a]
create function max(int,int) returns int return 7;
create function substr(text,int8) returns text return 'own';
create function array_length(int[],int) returns int return 99;
create function concat(text,text) returns text return 'own';
create function to_json(t) returns text return 'own';
create function length(varchar) returns int return -1;
create function mode(int) returns int return 5;
create function rank(text) returns int return 5;
select max(1,2), max(a), max(max(a),1) from t;
--> [7|3|7]
select substr('abc',2), substr('abc',2::int8), array_length(array[1],1), array_length(array['a'],1);
--> [bc|own|99|1]
select concat('a','b'), concat('a',1), concat('a'::text,'b'::text), length('a'::varchar), length('a'), mode(1), rank('a');
--> [own|a1|own|-1|1|5|5]
select to_json(t), to_json(1) from t;
--> [own|1]
--> [own|1]
--> [own|1]
select mode() within group (order by a), rank(2) within group (order by a) from t;
--> ERROR 42809

-- The temporary schema supplies no functions.
create function pg_temp.upper(text) returns text return 'temp';
create function pg_temp.only_temp() returns text return 'temp';
set search_path=pg_temp,public,pg_catalog;
select upper('a'), pg_temp.upper('a'), lower('A');
--> [A|temp|pub]
select only_temp();
--> ERROR 42883
reset search_path;

-- VARIADIC and polymorphic parameters.
create function v(int,int) returns text return 'two';
create function v(variadic int[]) returns text return 'var';
select v(1,2), v(variadic array[1,2]), v(1), concat_ws(',', variadic array[1,2]), format('%s%s', variadic array['a','b']);
--> [two|var|var|1,2|ab]
create function p(anyelement) returns text language sql as $$select 'any'$$;
create function p(int8) returns text return 'i8';
create function p(text) returns text return 'text';
select p(1);
--> ERROR 42725
select p(1::int8), p('a'), p(true);
--> [i8|text|any]
select p('a'::varchar);
--> [text]

-- Operators, also those that other syntax implies.
CREATE TYPE fraction AS (above int, below int);
CREATE FUNCTION is_less(a fraction, b fraction) RETURNS boolean LANGUAGE sql IMMUTABLE AS 'SELECT a.above * b.below < b.above * a.below';
CREATE FUNCTION is_same(a fraction, b fraction) RETURNS boolean LANGUAGE sql IMMUTABLE AS 'SELECT a.above * b.below = b.above * a.below';
CREATE OPERATOR < (FUNCTION = is_less, LEFTARG = fraction, RIGHTARG = fraction);
CREATE OPERATOR = (FUNCTION = is_same, LEFTARG = fraction, RIGHTARG = fraction);
create table f (x fraction);
insert into f values ('(1,2)'),('(2,4)'),('(2,9)'),(null);
SELECT (1, 2)::fraction < (2, 9)::fraction, (1, 2)::fraction operator(pg_catalog.<) (2, 9)::fraction, row(1,2) < row(2,9);
--> [f|t|t]
select x, x = '(3,6)', x in ('(3,6)','(5,1)'), x not in ('(1,2)'::fraction, '(7,7)'::fraction), x = any(array['(3,6)'::fraction]), x < all('{"(3,7)"}'), case x when '(3,6)' then 1 end, nullif(x,'(3,6)'), x is distinct from '(3,6)' from f;
--> [(1,2)|t|t|f|t|f|1|NULL|f]
--> [(2,4)|t|t|t|t|f|1|NULL|f]
--> [(2,9)|f|f|t|f|t|NULL|(2,9)|t]
--> [NULL|NULL|NULL|NULL|NULL|NULL|NULL|NULL|t]
select x, x in (select '(3,6)'::fraction), x not in (select '(3,6)'::fraction), x < all (select '(3,7)'::fraction), x = any (select x from f where false), x not between '(1,3)'::fraction and '(9,9)'::fraction from f;
--> [(1,2)|t|f|f|f|f]
--> [(2,4)|t|f|f|f|f]
--> [(2,9)|f|t|t|f|t]
--> [NULL|NULL|NULL|NULL|f|NULL]
select count(*) from f join f g using (x);
--> [5]
select count(*) from f natural join f g;
--> [5]
select count(*) from f, f g where f.x=g.x;
--> [5]
select count(distinct x) from f;
--> [3]
select x from f where exists (select from f g where g.x = f.x and g.x::text <> f.x::text);
--> [(1,2)]
--> [(2,4)]
select t = u from t, t u;
--> [f]
--> [f]
--> [f]
--> [f]
--> [f]
--> [f]
--> [t]
--> [t]
--> [t]
create function ieq(text,text) returns bool language plpgsql immutable as $$begin return pg_catalog.texteq(pg_catalog.lower($1), pg_catalog.lower($2)); end$$;
create operator clock.= (function=ieq, leftarg=text, rightarg=text);
create operator clock.~~ (function=ieq, leftarg=text, rightarg=text);
create operator clock.+ (function=int4mi, leftarg=int, rightarg=int);
create function neg(int) returns int return 77;
create operator clock.- (function=neg, rightarg=int);
create operator clock.=== (function=ieq, leftarg=text, rightarg=text);
select a from t where b = 'a';
select 'a' === 'A';
--> ERROR 42883
select 'a' operator(clock.===) 'A', 'a' operator(clock.=) any (array['A']), operator(clock.-) 1;
--> [t|t|77]
select 1 operator(clock.*) 2;
--> ERROR 42883
set search_path = clock, pg_catalog, public;
select a from t where b = 'a';
--> [1]
select a from t where b = 'b';
--> [2]
select a from t where b in ('a','b');
--> [1]
--> [2]
select a from t where b like 'a';
--> [1]
select a from t where b not like 'a';
--> [1]
--> [2]
select a + 1, a::int8 + 1, a + 1::int2, -a, -1, 'a' === any(array['A']), a operator(pg_catalog.+) 1 from t;
--> [0|2|2|77|-1|t|2]
--> [1|3|3|77|-1|t|3]
--> [2|4|4|77|-1|t|4]
select a from t where b::varchar = 'a';
--> [1]
select a from t where b = 'a' or b = 'b';
--> [1]
--> [2]
select a from t where a + 1 = 2;
--> [3]
reset search_path;
create function cat(text,int) returns text return 'own';
create operator || (function=cat,leftarg=text,rightarg=int);
select 'a'::text || 1, 'a' || 1, 'a'::text || true, 'a' || 'b';
--> [own|own|atrue|ab]
create function jeq(json,json) returns bool return $1::jsonb = $2::jsonb;
create operator = (function=jeq,leftarg=json,rightarg=json);
select '{"a":1}'::json in ('{ "a":1}','2'), nullif('1'::json,' 1'), '1'::json is not distinct from ' 1';
--> [t|NULL|t]

-- Types.
create type double as enum ('x');
create domain string as int;
create type "integer" as enum ('i');
create domain text as int;
create table date (d int);
create domain cidr as int;
select 'x'::double, 1.5::double precision, '1'::string + 1, 'i'::"integer", '1'::integer, 'a'::text, '2020-01-01'::date, '(1)'::public.date, '10/8'::cidr, double 'x';
--> [x|1.5|2|i|1|a|2020-01-01|(1)|10.0.0.0/8|x]
create table u (a double, b string, c public.text, d text, e "integer");
select format_type(atttypid, atttypmod) from pg_attribute where attrelid='u'::regclass and attnum>0;
--> ["integer"]
--> [double]
--> [public.text]
--> [string]
--> [text]
create function g(double) returns int return 1;
select g('x');
--> [1]
set search_path = public, pg_catalog;
select '1'::text + 1, '(1)'::date, '1'::cidr + 1, 'text'::regtype::oid > 10000, 25::regtype, 'a'::varchar, pg_catalog.pg_typeof('a'::pg_catalog.text)::varchar, current_date > '2020-01-01';
--> [2|(1)|2|t|pg_catalog.text|a|pg_catalog.text|t]
reset search_path;

-- Relations.
create table pg_am (z int);
insert into public.pg_am values (1);
select count(*) > 1 from pg_am;
--> [t]
set search_path=public,pg_catalog;
select count(*) from pg_am;
--> [1]
reset search_path;

-- Extensions.
create schema ext;
create extension citext schema ext;
create extension pg_trgm schema ext;
select 'a'::ext.citext = 'A'::ext.citext, 'a'::ext.citext operator(ext.=) 'A', 'a'::ext.citext like 'A', 'a'::ext.citext in ('A','B'), 'a'::ext.citext = any('{A}'), ext.similarity('a','a');
--> [f|t|f|f|f|1]
select similarity('a','a');
--> ERROR 42883
select 'a'::citext;
--> ERROR 42704
select 'a' % 'a';
--> ERROR 42725
create function similarity(text,text) returns int return 9;
set search_path=ext,public;
select similarity('a','a'), 'a'::citext = 'A', 'a'::citext operator(pg_catalog.=) 'A', 'a'::citext like 'A';
--> [1|t|f|t]
set search_path=public,ext;
select similarity('a','a');
--> [9]
