-- Stored definitions keep the operators, functions and whole types that they were made with, and print them.
create extension hstore;
create schema ext;
create extension citext schema ext;
create schema s;
create domain pos as int check (value>0);
create table t (id int primary key, b text, c char(3), p pos, h hstore, r real, ci ext.citext, "user" text, n name);
insert into t values (1,'A','a',1,'a=>1',0.1,'Ci','u',repeat('a',70)),(2,'b','b',2,null,0.2,'x','v','n');
create function s.never(int,int) returns bool language plpgsql immutable as 'begin return false; end';
create operator s.= (function=s.never,leftarg=int,rightarg=int);
create operator s.>= (function=s.never,leftarg=int,rightarg=int);
create function s.not_(text,text) returns bool language plpgsql immutable as 'begin return false; end';
create operator s.~~ (function=s.not_,leftarg=text,rightarg=text);
create function s.now() returns timestamptz stable return timestamptz '2001-01-01Z';
create function s.lower(text) returns text language plpgsql immutable as $$ begin return 'own'; end $$;
create function f(int) returns text immutable return 'int';
create function f(pos) returns text immutable return 'pos';
create view before_ as select id, id=1 a, id in (1,2) b, id = any(array[1]) c, case id when 1 then 'y' else 'n' end d, nullif(id,1) e, id between 1 and 2 f, id is distinct from 1 g, b like 'A' h, lower(b) i, now() > '2020-01-01' j, ci = 'CI' k from t;
create view bu as select count(*) from t a join t b using (id);
set search_path=s,pg_catalog,public,ext;
create view public.own as select id, id=1 a, id in (1,2) b, id = any(array[1]) c, case id when 1 then 'y' else 'n' end d, nullif(id,1) e, id between 1 and 2 f, id is distinct from 1 g, b like 'A' h, lower(b) i, now() > '2020-01-01' j, ci = 'CI' k, id in (select 1) m, id operator(pg_catalog.=) 1 n, pg_catalog.lower(b) o from t;
create view public.ou as select count(*) from t a join t b using (id);
create table public.d (a int check (not a = 1), w timestamptz default now(), l text generated always as (lower(a::text)) stored, k int check (k in (1,2) is not true));
create index li on t (lower(b));
create index lb on t (pg_catalog.lower(b));
create materialized view public.mv as select id=1 a, lower(b) l from t;
table before_;
--> [1|t|t|t|y|NULL|t|f|t|a|t|f]
--> [2|f|t|f|n|2|t|t|f|b|t|f]
table bu;
--> [2]
table own;
--> [1|f|f|f|n|1|f|t|f|own|f|t|f|t|a]
--> [2|f|f|f|n|2|f|t|f|own|f|f|f|f|b]
table ou;
--> [0]
insert into d (a,k) values (1,1) returning *;
--> [1|2001-01-01 00:00:00+00|own|1]
select id from t where lower(b)='own';
--> [1]
--> [2]
select id from t where pg_catalog.lower(b)='a';
--> [1]
select regexp_replace(pg_get_viewdef('before_'), '\s+', ' ', 'g');
--> [ SELECT id, (id OPERATOR(pg_catalog.=) 1) AS a, (id OPERATOR(pg_catalog.=) ANY (ARRAY[1, 2])) AS b, (id OPERATOR(pg_catalog.=) ANY (ARRAY[1])) AS c, CASE id WHEN 1 THEN 'y'::text ELSE 'n'::text END AS d, NULLIF(id, 1) AS e, ((id OPERATOR(pg_catalog.>=) 1) AND (id <= 2)) AS f, (id IS DISTINCT FROM 1) AS g, (b OPERATOR(pg_catalog.~~) 'A'::text) AS h, pg_catalog.lower(b) AS i, (pg_catalog.now() > '2020-01-01 00:00:00+00'::timestamp with time zone) AS j, ((ci)::text = 'CI'::text) AS k FROM t;]
reset search_path;
table before_;
--> [1|t|t|t|y|NULL|t|f|t|a|t|f]
--> [2|f|t|f|n|2|t|t|f|b|t|f]
table bu;
--> [2]
table own;
--> [1|f|f|f|n|1|f|t|f|own|f|t|f|t|a]
--> [2|f|f|f|n|2|f|t|f|own|f|f|f|f|b]
table ou;
--> [0]
insert into d (a,k) values (1,1) returning *;
--> [1|2001-01-01 00:00:00+00|own|1]
select id from t where lower(b)='own';
select id from t where lower(b)='a';
--> [1]
select id from t where s.lower(b)='own';
--> [1]
--> [2]
refresh materialized view mv;
table mv;
--> [f|own]
--> [f|own]
select regexp_replace(pg_get_viewdef('own'), '\s+', ' ', 'g');
--> [ SELECT id, (id OPERATOR(s.=) 1) AS a, (id OPERATOR(s.=) ANY (ARRAY[1, 2])) AS b, (id OPERATOR(s.=) ANY (ARRAY[1])) AS c, CASE id WHEN 1 THEN 'y'::text ELSE 'n'::text END AS d, NULLIF(id, 1) AS e, ((id OPERATOR(s.>=) 1) AND (id <= 2)) AS f, (id IS DISTINCT FROM 1) AS g, (b OPERATOR(s.~~) 'A'::text) AS h, s.lower(b) AS i, (s.now() > '2020-01-01 00:00:00+00'::timestamp with time zone) AS j, (ci OPERATOR(ext.=) 'CI'::ext.citext) AS k, (id OPERATOR(s.=) ANY ( SELECT 1)) AS m, (id = 1) AS n, lower(b) AS o FROM t;]
select regexp_replace(pg_get_viewdef('ou'), '\s+', ' ', 'g');
--> [ SELECT count(*) AS count FROM (t a JOIN t b USING (id));]
select pg_get_constraintdef(oid) from pg_constraint where conrelid='d'::regclass;
--> [CHECK (((k OPERATOR(s.=) ANY (ARRAY[1, 2])) IS NOT TRUE))]
--> [CHECK ((NOT (a OPERATOR(s.=) 1)))]
select pg_get_indexdef('li'::regclass), pg_get_indexdef('lb'::regclass);
--> [CREATE INDEX li ON public.t USING btree (s.lower(b))|CREATE INDEX lb ON public.t USING btree (lower(b))]
select pg_get_expr(adbin,adrelid) from pg_attrdef where adrelid='d'::regclass;
--> [s.lower((a)::text)]
--> [s.now()]
drop operator s.= (int,int);
--> ERROR 2BP01
drop function s.now();
--> ERROR 2BP01
drop operator s.~~ (text,text);
--> ERROR 2BP01
create view w as select f(p) a, f(id) b, f(p+0) c, pg_typeof(p)::text d, concat(c,'|') e, c like 'a %' g, octet_length(c) h, to_json(t)::jsonb - 'n' i, nullif(r,0.5) j, X'1F' k, N'a ' l, t.user m, quote_literal(true) n, n = 'aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa' o, coalesce(c,'zz  ') q, array[p] u from t;
table w;
--> [pos|int|int|pos|a  ||t|3|{"b": "A", "c": "a  ", "h": {"a": "1"}, "p": 1, "r": 0.1, "ci": "Ci", "id": 1, "user": "u"}|0.1|00011111|a |u|'true'|t|a  |{1}]
--> [pos|int|int|pos|b  ||f|3|{"b": "b", "c": "b  ", "h": null, "p": 2, "r": 0.2, "ci": "x", "id": 2, "user": "v"}|0.2|00011111|a |v|'true'|f|b  |{2}]
select f(u[1]) from w;
--> [pos]
--> [pos]
create table g (c char(3), p pos, x text generated always as (f(p) || octet_length(c) || (c like 'a  ')::text) stored, check (c ~ ' $'), y text default f(1::pos));
insert into g (c,p) values ('a',1) returning *;
--> [a  |1|pos3true|pos]
insert into g (c,p) values ('abc',1);
--> ERROR 23514
create index gi on g (octet_length(c));
create index gj on g (f(p));
create index gk on g (p) where c like 'a %';
insert into g (c,p) select 'b', i from generate_series(1,300) i;
analyze g;
select count(*) from g where octet_length(c)=3;
--> [301]
select count(*) from g where f(p)='pos';
--> [301]
select count(*) from g where f(p::int)='pos';
--> [0]
select count(*) from g where c like 'a %' and p=1;
--> [1]
select count(*) from g where c::text like 'a %' and p=1;
--> [0]
create view vu as select user as a;
select count(*) from vu;
--> [1]
create view v1 as select id from t;
create function w(v1) returns text return 'v1';
create function w(t) returns text return 't';
select w(v1), pg_typeof(v1) from v1;
--> [v1|v1]
--> [v1|v1]
select row_to_json(i) from v1 i(x);
--> [{"id":1}]
--> [{"id":2}]
set search_path=public,ext;
create view cv as select ci in ('a','b') a, ci = any(array[ci]) b, ci like 'a' c, ci between 'a' and 'b' d, ci in (select ci from t) e, id operator(s.=) any (array[1]) f, id operator(s.=) any (select 1) g, ci < 'a' i from t;
select regexp_replace(pg_get_viewdef('cv'), '\s+', ' ', 'g');
--> [ SELECT (ci = ANY (ARRAY['a'::citext, 'b'::citext])) AS a, (ci = ANY (ARRAY[ci])) AS b, (ci ~~ 'a'::citext) AS c, ((ci >= 'a'::citext) AND (ci <= 'b'::citext)) AS d, (ci IN ( SELECT t_1.ci FROM t t_1)) AS e, (id OPERATOR(s.=) ANY (ARRAY[1])) AS f, (id OPERATOR(s.=) ANY ( SELECT 1)) AS g, (ci < 'a'::citext) AS i FROM t;]
set search_path='';
select regexp_replace(pg_get_viewdef('public.cv'), '\s+', ' ', 'g');
--> [ SELECT (ci OPERATOR(ext.=) ANY (ARRAY['a'::ext.citext, 'b'::ext.citext])) AS a, (ci OPERATOR(ext.=) ANY (ARRAY[ci])) AS b, (ci OPERATOR(ext.~~) 'a'::ext.citext) AS c, ((ci OPERATOR(ext.>=) 'a'::ext.citext) AND (ci OPERATOR(ext.<=) 'b'::ext.citext)) AS d, (ci OPERATOR(ext.=) ANY ( SELECT t_1.ci FROM public.t t_1)) AS e, (id OPERATOR(s.=) ANY (ARRAY[1])) AS f, (id OPERATOR(s.=) ANY ( SELECT 1)) AS g, (ci OPERATOR(ext.<) 'a'::ext.citext) AS i FROM public.t;]
select regexp_replace(pg_get_viewdef('public.before_'), '\s+', ' ', 'g');
--> [ SELECT id, (id = 1) AS a, (id = ANY (ARRAY[1, 2])) AS b, (id = ANY (ARRAY[1])) AS c, CASE id WHEN 1 THEN 'y'::text ELSE 'n'::text END AS d, NULLIF(id, 1) AS e, ((id >= 1) AND (id <= 2)) AS f, (id IS DISTINCT FROM 1) AS g, (b ~~ 'A'::text) AS h, lower(b) AS i, (now() > '2020-01-01 00:00:00+00'::timestamp with time zone) AS j, ((ci)::text = 'CI'::text) AS k FROM public.t;]

-- With one source, columns have no table name, unless a key would then mean a selected column.
reset search_path;
create table public.plain(a int, b int);
create view public.swapped(b, a) as select a, b from public.plain order by plain.a, b + 1;
create view public.nested as select a, (select max(b) from public.plain as p where p.a = q.a) as m, q as whole from (select a from public.plain) as q order by a;
--> ERROR 42P16
create view public.common as with c as (select a from public.plain) select distinct on (a) a from c;
select regexp_replace(pg_get_viewdef(name), '\s+', ' ', 'g') from unnest('{swapped,nested,common}'::regclass[]) as name;
--> ERROR 42P01
