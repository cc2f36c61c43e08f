-- Columns of the types regclass, regtype and so on hold oids, and show the present names.
create table t(a int);
create schema s;
create table s.u(a int);
create function f() returns int return 1;
create table r(c regclass primary key, ty regtype default 'int', several regclass[], p regproc, ns regnamespace, ro regrole);
create index on r(ty);
insert into r values ('t', 'text', '{t,s.u}', 'f', 's', 'pg_monitor'), ('s.u', default, null, null, null, null) returning *;
--> [s.u|integer|NULL|NULL|NULL|NULL]
--> [t|text|{t,s.u}|f|s|pg_monitor]
insert into r values ('t');
--> ERROR 23505
insert into r values ('nope');
--> ERROR 42P01
alter table r add later regclass default 't', add types regtype[] default '{int}';
alter table t rename to renamed;
select * from r;
--> [renamed|text|{renamed,s.u}|f|s|pg_monitor|renamed|{integer}]
--> [s.u|integer|NULL|NULL|NULL|NULL|renamed|{integer}]
select ty, to_json(r) ->> 'c', c::text || '!' from r where c = 'renamed'::regclass;
--> [text|renamed|renamed!]
set search_path = s;
select c, several from public.r;
--> [public.renamed|{public.renamed,u}]
--> [u|NULL]
reset search_path;
update r set ty = 'date' where c = any(several) returning c, ty, later;
--> [renamed|date|renamed]
insert into r values ('s.u') on conflict (c) do update set ty = 'bool' returning c, ty;
--> [s.u|boolean]
analyze r;
select later, count(*) from r join pg_class on oid = c group by later;
--> [renamed|2]
create table child(c regclass references r on delete cascade);
insert into child values ('s.u'), ('renamed');
insert into child values ('r');
--> ERROR 23503
create function tell() returns trigger language plpgsql as $$begin insert into log values (old.c); return old; end$$;
create table log(name text);
create table top(id int primary key);
create table below(id int references top on delete cascade, c regclass);
create trigger told after delete on below for each row execute function tell();
insert into top values (1);
insert into below values (1, 'top');
delete from top;
select * from log;
--> [top]
delete from r where c = 's.u'::regclass;
select * from child;
--> [renamed]
create type pair as (a regclass, b int);
create table many as select row('renamed'::regclass, g)::pair as p, 'r'::regclass as c from generate_series(1, 3000) as g;
select (p).a, c, count(*) from many group by 1, 2;
--> [renamed|r|3000]
create temp table oids(oid) as values ('renamed'::regclass);
drop table renamed;
--> ERROR 2BP01
select oid::text = oid::oid::text from oids;
--> [f]
alter table r alter ty type text;
select ty from r;
--> [date]
