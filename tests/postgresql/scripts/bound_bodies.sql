-- Bodies after RETURN and BEGIN ATOMIC, with each kind of statement.
create table t(id int primary key, a int, b text, arr int[]);
create unique index t_b on t(lower(b)) where a>0;
create type pair as (x int,y int);
create table u(id int constraint u_key unique, p pair);
create view v as select id, a as n from t;
create function f1(x int, int) returns int return x+$2;
create function f2(x int) returns setof t begin atomic select * from t where id=x; end;
create procedure p1(x int) begin atomic insert into t values (x, default); insert into t(id,a) values (x+1,1),(x+2,2) on conflict (id) do update set a=excluded.a+t.a, (b,arr)=(select 'a',null::int[]) where t.a>0; insert into t as z select 9,a from t where id=x on conflict (lower(b)) where a>0 do nothing; insert into u default values on conflict on constraint u_key do nothing; end;
create function f3(r t) returns int begin atomic update t set a=r.a, arr[1]=2, b=default from u where u.id=t.id returning t.a; update u z set p.x=1; delete from t z using u where u.id=z.id returning *; with w as (delete from u returning id), q as (select 1) insert into v select id, 1 from w returning n; end;
create function f4() returns void begin atomic end;
create function f5(x int) returns int begin atomic return x; end;
create function f6(x int) returns int return (select max(a) from t where id=x);
create procedure p2(x int) begin atomic merge into t using u on t.id=u.id when matched and u.id>x then update set a=1 when matched then delete when not matched and coalesce(u.id, 3)=3 then do nothing when not matched then insert (id,a) values (u.id,x); insert into u (id,p.x) overriding system value values (7,2); end;
create function f7(r t, p pair) returns table(a int, b text) stable begin atomic select (p).x+p.y+f7.r.id, (r).b group by r.b; end;
create function f8(r t) returns t begin atomic select r.*; end;
select proname, prosrc, prosqlbody is null, proconfig from pg_proc where proname ~ '^[fp][0-9]$' order by oid;
--> [f1||f|NULL]
--> [f2||f|NULL]
--> [f3||f|NULL]
--> [f4||f|NULL]
--> [f5||f|NULL]
--> [f6||f|NULL]
--> [f7||f|NULL]
--> [f8||f|NULL]
--> [p1||f|NULL]
--> [p2||f|NULL]
select routine_definition from information_schema.routines where routine_name='f1';
--> []
create function g1(anyelement) returns int return 1;
--> ERROR 42P13
create function g1() returns int begin atomic create table x(); select 1; end;
--> ERROR 0A000
create procedure g1() begin atomic call p1(1); end;
--> ERROR 0A000
create function g1() returns int return $1;
--> ERROR 42P02
insert into u values (1,'(1,2)'),(3,null),(4,null);
call p1(1);
call p2(0);
table t;
--> [1|1|NULL|NULL]
--> [2|1|NULL|NULL]
--> [3|1|NULL|NULL]
--> [4|0|NULL|NULL]
--> [9|NULL|NULL|NULL]
table u;
--> [1|(1,2)]
--> [3|NULL]
--> [4|NULL]
--> [7|(2,)]
--> [NULL|NULL]

-- They follow their objects.
alter table t rename a to a_old;
alter table t add a int;
alter table t rename id to k;
alter table t add x int default 77;
alter table t rename to tt;
alter table u rename to t;
alter type pair rename attribute x to y2;
alter table t rename constraint u_key to uk;
alter function f2 rename to f9;
alter view v rename n to m;
create schema s;
alter table tt set schema s;
select regexp_replace(pg_get_functiondef(oid), '\s+', ' ', 'g') from pg_proc where proname ~ '^[fp][2-57-9]$|p1' order by oid;
--> [CREATE OR REPLACE FUNCTION public.f3(r s.tt) RETURNS integer LANGUAGE sql BEGIN ATOMIC UPDATE s.tt SET a_old = (f3.r).a_old, arr[1] = 2, b = DEFAULT FROM t WHERE (t.id = tt.k) RETURNING tt.a_old AS a; UPDATE t z SET p.y2 = 1; DELETE FROM s.tt z USING t WHERE (t.id = z.k) RETURNING z.k AS id, z.a_old AS a, z.b, z.arr, t.id, t.p; WITH w AS ( DELETE FROM t RETURNING t.id ), q AS ( SELECT 1 AS "?column?" ) INSERT INTO v (id, m) SELECT w.id, 1 FROM w RETURNING v.m AS n; END ]
--> [CREATE OR REPLACE FUNCTION public.f4() RETURNS void LANGUAGE sql BEGIN ATOMIC END ]
--> [CREATE OR REPLACE FUNCTION public.f5(x integer) RETURNS integer LANGUAGE sql BEGIN ATOMIC RETURN x; END ]
--> [CREATE OR REPLACE FUNCTION public.f7(r s.tt, p pair) RETURNS TABLE(a integer, b text) LANGUAGE sql STABLE BEGIN ATOMIC SELECT (((f7.p).y2 + (f7.p).y) + (f7.r).k), (f7.r).b AS b GROUP BY (f7.r).b; END ]
--> [CREATE OR REPLACE FUNCTION public.f8(r s.tt) RETURNS s.tt LANGUAGE sql BEGIN ATOMIC SELECT (r).k AS id, (r).a_old AS a, (r).b AS b, (r).arr AS arr; END ]
--> [CREATE OR REPLACE FUNCTION public.f9(x integer) RETURNS SETOF s.tt LANGUAGE sql BEGIN ATOMIC SELECT tt.k AS id, tt.a_old AS a, tt.b, tt.arr FROM s.tt WHERE (tt.k = f9.x); END ]
--> [CREATE OR REPLACE PROCEDURE public.p1(IN x integer) LANGUAGE sql BEGIN ATOMIC INSERT INTO s.tt (k, a_old) VALUES (p1.x, DEFAULT); INSERT INTO s.tt (k, a_old) VALUES ((p1.x + 1),1), ((p1.x + 2),2) ON CONFLICT(k) DO UPDATE SET a_old = (excluded.a_old + tt.a_old), (b, arr) = ( SELECT 'a'::text, NULL::integer[] AS int4) WHERE (tt.a_old > 0); INSERT INTO s.tt AS z (k, a_old) SELECT 9, tt.a_old AS a FROM s.tt WHERE (tt.k = p1.x) ON CONFLICT(lower(b)) WHERE (a_old > 0) DO NOTHING; INSERT INTO t DEFAULT VALUES ON CONFLICT ON CONSTRAINT uk DO NOTHING; END ]
--> [CREATE OR REPLACE PROCEDURE public.p2(IN x integer) LANGUAGE sql BEGIN ATOMIC MERGE INTO s.tt USING t ON (tt.k = t.id) WHEN MATCHED AND (t.id > p2.x) THEN UPDATE SET a_old = 1 WHEN MATCHED THEN DELETE WHEN NOT MATCHED AND (COALESCE(t.id, 3) = 3) THEN DO NOTHING WHEN NOT MATCHED THEN INSERT (k, a_old) VALUES (t.id, p2.x); INSERT INTO t (id, p.y2) OVERRIDING SYSTEM VALUE VALUES (7, 2); END ]
select f9(1), f6(1), f7(tt,'(1,2)') from s.tt order by k limit 1;
--> ERROR 42P13
truncate s.tt, t;
insert into t values (1,'(1,2)'),(3,null),(4,null);
call p1(1);
call p2(0);
table s.tt;
--> [1|1|NULL|NULL|NULL|77]
--> [2|1|NULL|NULL|NULL|77]
--> [3|1|NULL|NULL|NULL|77]
--> [4|0|NULL|NULL|NULL|77]
--> [9|NULL|NULL|NULL|NULL|77]
table t;
--> [1|(1,2)]
--> [3|NULL]
--> [4|NULL]
--> [7|(2,)]
--> [NULL|NULL]
select f3(tt) from s.tt order by k limit 1;
--> ERROR 23502
table s.tt;
--> [1|1|NULL|NULL|NULL|77]
--> [2|1|NULL|NULL|NULL|77]
--> [3|1|NULL|NULL|NULL|77]
--> [4|0|NULL|NULL|NULL|77]
--> [9|NULL|NULL|NULL|NULL|77]

-- They depend on them.
alter table s.tt drop a_old;
--> ERROR 2BP01
alter table s.tt alter b type varchar;
--> ERROR 0A000
alter table t drop constraint uk;
--> ERROR 2BP01
alter type pair drop attribute y2;
--> ERROR 2BP01
drop view v;
--> ERROR 2BP01
drop index s.t_b;
alter table s.tt drop arr cascade;
select proname from pg_proc where proname ~ '^[fp][0-9]$' order by 1;
--> [f1]
--> [f4]
--> [f5]
--> [f6]
--> [f7]
--> [p2]

-- Views whose text needs care, and what the standard's tables list.
create schema other;
set search_path = other, public;
create table a(x int, y int);
create table b(x bigint, z int);
insert into a values (1,2),(3,4);
insert into b values (1,5),(6,7);
create view j1(c1,c2,c3,c4,c5) as select * from a full join b using (x), b b2;
create view j2(c1,c2,c3,c4,c5,c6,c7) as select * from a full join b using (x), a a2 full join b b2 using (x) full join b b3 using (x);
create view j3(c1,c2,c3,c4,c5) as select * from a left join b using (x), b b2;
create view j4 as select 1 = any((select array[1,2])::int[]) e, (r).y, (q).k from (select a as r, z as q from a, (select 1 k) z) s;
alter table a add a int;
create sequence sq;
create function u1() returns bigint return nextval('sq') + (select max(y) from a);
create function u2(p bigint = u1()) returns int return 1;
create view uv as select u1();
select routine_name, table_name from information_schema.routine_table_usage where routine_schema = 'other';
--> [u1|a]
select routine_name, column_name from information_schema.routine_column_usage where routine_schema = 'other';
--> [u1|y]
select routine_name, sequence_name from information_schema.routine_sequence_usage;
--> [u1|sq]

-- Locks, recursion, constants, parameters, and changes while a body runs.
create table sw (amount int, other int);
insert into sw values (1,2);
create view x1 as select xmin is not null xm, tableoid::regclass from sw;
create function lk() returns int begin atomic select amount from sw for update; end;
create function lk2() returns int stable begin atomic select amount from sw for update; end;
select lk();
--> [1]
select lk2();
--> ERROR 0A000
create function wr() returns int stable begin atomic insert into sw values (1) returning 1; end;
select wr();
--> ERROR 0A000
create function rec(n int) returns int return 0;
create or replace function rec(n int) returns int return case when n = 0 then 0 else n + rec(n-1) end;
select rec(4);
--> [10]
alter function rec rename to r2;
select r2(4);
--> [10]
drop function r2;
create function dt() returns text return '2020-01-02'::date::text;
select dt();
--> [2020-01-02]
set timezone='Asia/Tokyo';
create function tz() returns timestamptz return '2020-01-02'::timestamptz;
set timezone='UTC';
select tz();
--> [2020-01-01 15:00:00+00]
create function many() returns void begin atomic insert into sw values (1,1),(2,2),(3,3),(4,4),(5,5),(6,6),(7,7),(8,8),(9,9),(10,1),(1,1),(2,2),(3,3),(4,4),(5,5),(6,6),(7,7),(8,8),(9,9),(10,1),(1,1),(2,2),(3,3),(4,4),(5,5),(6,6),(7,7),(8,8),(9,9),(10,1),(1,1),(2,2),(3,3),(4,4),(5,5),(6,6),(7,7),(8,8),(9,9),(10,1); end;
select many();
--> [NULL]
select count(*) from sw;
--> [41]
create function amb(amount int) returns int begin atomic select amount + amb.amount from sw order by 1 limit 1; end;
select amb(100);
--> [101]
create function later(z int) returns int begin atomic select z from sw limit 1; end;
alter table sw add z int default 9;
select later(1);
--> [1]
create function gb(k int) returns bigint begin atomic select count(*) from sw group by k + 1 having k + 1 > 0 order by k + 1; end;
select gb(1);
--> [41]
create function sub(k int) returns int return (select s.k from (select k) s);
select sub(3);
--> [3]
create function outp(a int, out b int, out c text) begin atomic select a, 'x'; end;
select * from outp(1);
--> [1|x]
create procedure po(inout a int) begin atomic select a + 1; end;
call po(1);
--> [2]
create function vr(variadic a int[]) returns int return a[1] + cardinality(a);
select vr(5,6);
--> [7]
create function srf(n int) returns setof int stable begin atomic select generate_series(1,n); end;
select * from srf(2);
--> [1]
--> [2]
select srf(2);
--> [1]
--> [2]
create function tb(n int) returns table(a int) stable begin atomic select amount from sw where other = n; end;
select * from tb(9) order by 1;
--> [9]
--> [9]
--> [9]
--> [9]
alter table sw rename amount to amt;
select * from tb(9) order by 1;
--> [9]
--> [9]
--> [9]
--> [9]
select amb(100);
--> [101]
create function nested() returns int language plpgsql as $$ begin perform lk(); alter table sw rename amt to am2; return lk(); end $$;
select nested();
--> [1]
create temp table tmp(a int);
create function tf() returns int return (select a from tmp);
create view public.tv as table tmp;
--> ERROR 42P16
drop table tmp;
--> ERROR 2BP01
drop table tmp cascade;
select to_regproc('tf');
--> [NULL]
create function sp() returns text set search_path=nowhere return (select max(am2)::text from sw);
select sp();
--> [10]
create function cur() returns text return current_setting('search_path');
select cur();
--> [other, public]
create view rv as select 1::numeric(4,1) n;
create or replace view rv as select 1::numeric(4,2) n;
--> ERROR 42P16
create table idc(id int generated always as identity, g int generated always as (id*2) stored, v text);
create function ins(v text) returns idc begin atomic insert into idc(v) values (v) returning *; end;
select ins('a');
--> [(1,2,a)]
create function whole() returns text begin atomic update idc i set v='b' returning i::text || to_json(i)::text; end;
select whole();
--> [(1,2,b){"id":1,"g":2,"v":"b"}]
alter table idc rename v to w;
select whole();
--> [(1,2,b){"id":1,"g":2,"w":"b"}]
create table pk(id int primary key, n int);
create function up(i int) returns int begin atomic insert into pk values (i, 1) on conflict on constraint pk_pkey do update set n = pk.n + excluded.n returning n; end;
select up(1), up(1);
--> [1|2]
alter table pk rename constraint pk_pkey to k2;
select up(1);
--> [3]
alter table pk drop constraint k2;
--> ERROR 2BP01
create table pp(a int, b int, primary key(a)) partition by range (a);
create table pp1 partition of pp default;
create function ppi(i int) returns int begin atomic insert into pp values (i,1) on conflict (a) do update set b = pp.b+1 returning b; end;
select ppi(1);
--> [1]
alter table pp rename a to aa;
select ppi(1);
--> [2]
create function tr() returns void begin atomic delete from pk; end;
truncate pk;
select tr();
--> [NULL]
create function cte() returns bigint begin atomic with d as (delete from sw where other = 9 returning *) select count(*) from d; end;
select cte();
--> [4]
create function nn(r sw) returns int return r.other + (r).am2;
alter table sw rename other to o2;
select nn(sw) from sw order by 1 limit 1;
--> [2]
create function ov(x int) returns text return 'int';
create function callov() returns text return ov(1::smallint);
create function ov(x smallint) returns text return 'small';
select callov();
--> [int]
select * from j1;
--> [1|2|5|1|5]
--> [1|2|5|6|7]
--> [3|4|NULL|1|5]
--> [3|4|NULL|6|7]
--> [6|NULL|7|1|5]
--> [6|NULL|7|6|7]
select * from j2;
--> [1|2|5|1|2|5|5]
--> [1|2|5|3|4|NULL|NULL]
--> [1|2|5|6|NULL|7|7]
--> [3|4|NULL|1|2|5|5]
--> [3|4|NULL|3|4|NULL|NULL]
--> [3|4|NULL|6|NULL|7|7]
--> [6|NULL|7|1|2|5|5]
--> [6|NULL|7|3|4|NULL|NULL]
--> [6|NULL|7|6|NULL|7|7]
select * from j3;
--> [1|2|5|1|5]
--> [1|2|5|6|7]
--> [3|4|NULL|1|5]
--> [3|4|NULL|6|7]
select * from j4;
--> [t|2|1]
--> [t|4|1]

-- Row versions, temporary tables, and the rows of views.
create table twice as values (1), (1);
create procedure once() begin atomic delete from twice a using twice b where a.ctid > b.ctid; end;
call once();
create temp table mine(a int);
create procedure fill() begin atomic insert into mine table twice; end;
call fill();
table mine;
--> [1]
create view named as select 1 n;
create view of_named as select (r).n from (select named.*::named r from named) s;
alter view named rename n to m;
table of_named;
--> [1]
create function other_row() returns text begin atomic update twice set column1 = 2 from named returning named::text; end;
select other_row();
--> [(1)]
