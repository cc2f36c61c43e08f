-- Schemas without USAGE are skipped. Own functions hide built-in ones that MyNode treats specially.
create schema hid;
create schema vis;
create role bob;
grant usage on schema vis to bob;
create table hid.t (a text);
insert into hid.t values ('hid');
create table vis.t (a text);
insert into vis.t values ('vis');
grant select on hid.t, vis.t to bob;
create function hid.f() returns text return 'hid';
create function vis.f() returns text return 'vis';
create function hid.lower(text) returns text return 'hid';
create domain hid.d as int;
create domain vis.d as text;
create operator hid.+ (function=int4mi,leftarg=int,rightarg=int);
set search_path=hid,vis,pg_catalog;
select a, f(), lower('A'), 1+1 from t;
--> [hid|hid|hid|0]
set role bob;
select a from t;
--> [vis]
select f();
--> [vis]
select lower('A');
--> [a]
select 1+1;
--> [2]
select 'x'::d;
--> [x]
select current_schemas(true), current_schema();
--> [{vis,pg_catalog}|vis]
select hid.f();
--> ERROR 42501
select 't'::regclass::oid = 'vis.t'::regclass::oid;
--> [t]
reset role;
select a, f(), 1+1 from t;
--> [hid|hid|0]
reset search_path;
create schema s;
set search_path=s,pg_catalog;
create function s.now() returns text return 'own';
select now(), pg_typeof(current_timestamp), pg_typeof(transaction_timestamp());
--> [own|timestamp with time zone|timestamp with time zone]
create function s.count(int) returns text return 'own';
select count(1);
--> [own]
select count(*);
--> [1]
select count('a'::text);
--> [1]
create function s.generate_series(int,int) returns setof text language sql as $$select 'own'$$;
select * from generate_series(1,3);
--> [own]
select generate_series(1,3);
--> [own]
select * from generate_series(1,3,1);
--> [1]
--> [2]
--> [3]
select * from rows from (generate_series(1,2), unnest(array[1,2]));
--> [NULL|2]
--> [own|1]
create function s.unnest(int[]) returns setof text language sql as $$select 'own'$$;
select * from unnest(array[1,2]);
--> [own]
select * from unnest(array[1],array[2]);
--> [1|2]
select unnest(array['a']);
--> [a]
create function s.row_number() returns int return 7;
select row_number();
--> [7]
select row_number() over ();
--> ERROR 42809
create function s.nextval(text) returns int return 7;
create sequence q;
select nextval('q'), nextval('q'::regclass);
--> [7|1]
create table ser (id serial, i int generated always as identity);
insert into ser default values returning *;
--> [1|1]
create function s.pg_typeof(int) returns text return 'own';
select pg_typeof(1), pg_typeof(1.5);
--> [own|numeric]
create function s.timezone(text,timestamptz) returns text return 'own';
select timestamptz '2020-01-01' at time zone 'UTC', timezone('UTC', timestamptz '2020-01-01');
--> [2020-01-01 00:00:00|own]
create function s.btrim(text) returns text return 'own';
create function s."position"(text,text) returns int return 99;
create function s."substring"(text,int,int) returns text return 'own';
create function s."overlay"(text,text,int) returns text return 'own';
select trim(' a'), position('a' in 'a'), substring('abc' from 1 for 1), substring('abc',1,1), overlay('abc' placing 'x' from 1), overlay('abc','x',1);
--> [a|1|a|own|xbc|own]
create function s.date_part(text,date) returns text return 'own';
create function s."extract"(text,date) returns text return 'own';
select extract(year from date '2020-01-01'), date_part('year', date '2020-01-01');
--> [2020|own]
create function s."overlaps"(date,date,date,date) returns bool return false;
select (date '2020-01-01', date '2020-02-01') overlaps (date '2020-01-05', date '2020-01-06');
--> [t]
create function s.like_escape(text,text) returns text return 'zz';
create function s.similar_to_escape(text) returns text return 'zz';
select 'a' like 'a' escape '!', 'a' similar to 'a';
--> [t|t]
create function s.no(text,text) returns bool return false;
create operator s.~ (function=s.no,leftarg=text,rightarg=text);
select 'a'::text similar to 'a', 'a'::text ~ 'a', 'a'::text ~ any(array['a']);
--> [f|f|f]
create operator s.~~* (function=s.no,leftarg=text,rightarg=text);
select 'a'::text ilike 'a', 'a'::text ilike any(array['a']), 'a'::text not ilike 'a';
--> [f|f|f]
create function s.neg(int) returns int return 42;
create operator s.- (function=s.neg,rightarg=int);
select -1, -(1), - x, -x::int from (values (1)) v(x);
--> [-1|-1|42|42]
create function s.cat(text,text) returns text return 'own';
create operator s.|| (function=s.cat,leftarg=text,rightarg=text);
select 'a'||'b', 'a'::text||1, 'a'::varchar||'b', concat('a','b');
--> [own|a1|own|ab]
create function s.jg(jsonb,text) returns text return 'own';
create operator s.->> (function=s.jg,leftarg=jsonb,rightarg=text);
select '{"a":1}'::jsonb->>'a', ('{"a":1}'::jsonb)['a'], '[1]'::jsonb->>0;
--> [own|1|1]
create function s.random() returns int immutable return 4;
select random();
--> [4]
create function s.current_setting(text) returns text return 'own';
select current_setting('x');
--> [own]
create function s.version() returns text return 'own';
select version();
--> [own]
create function s.to_tsvector(text) returns text return 'own';
select to_tsvector('a');
--> [own]
create function s.format(text,int) returns text return 'own';
select format('%s',1), format('%s',1.5), format('%s','a');
--> ERROR 42725
create function s.concat(variadic text[]) returns text return 'own';
select concat('a','b'), concat('a'::text,'b'::text), concat(1,2);
--> [own|own|12]
create function s.json_build_object(text,int) returns text return 'own';
select json_build_object('a',1), json_build_object('a',true);
--> [own|{"a" : true}]
create function s.string_agg(text,text) returns text return 'own';
select string_agg('a','b');
--> [own]
select string_agg('a'::bytea,'b');
--> [\x61]
select string_agg('a','b' order by 1);
--> ERROR 42809
create function s.date(text) returns text return 'own';
select date('2020-01-01'::text), date('2020-01-01'), date(timestamp '2020-01-01'), date '2020-01-01';
--> [own|2020-01-01|2020-01-01|2020-01-01]
create function s.pg_sleep(int) returns text return 'own';
select pg_sleep(100);
--> [own]
create function s.pg_advisory_lock(int) returns text return 'own';
select pg_advisory_lock(1);
--> [own]
create function s.set_config(text,text,bool) returns text return 'own';
select set_config('search_path','',false);
--> [own]
show search_path;
--> [s, pg_catalog]
create function s.pg_notify(text,text) returns text return 'own';
select pg_notify('a','b');
--> [own]
create function s.pg_backend_pid() returns text return 'own';
select pg_backend_pid();
--> [own]
create function s.lastval() returns text return 'own';
select lastval();
--> [own]
create function s.pg_cancel_backend(int) returns text return 'own';
select pg_cancel_backend(1);
--> [own]
create function s.txid_current() returns text return 'own';
select txid_current();
--> [own]
create function s.pg_export_snapshot() returns text return 'own';
select pg_export_snapshot();
--> [own]
create function s."grouping"(int) returns int return 9;
select "grouping"(1);
--> [9]
create function s."coalesce"(int,int) returns int return 9;
select coalesce(1,2), "coalesce"(1,2), s.coalesce(1,2);
--> [1|9|9]
create function s."greatest"(int,int) returns int return 9;
select greatest(1,2), "greatest"(1,2);
--> [2|9]
create function s.json_populate_record(anyelement,json) returns text language sql as $$select 'own'$$;
select json_populate_record(null::ser,'{}');
--> [own]
select * from json_populate_record(null::ser,'{}');
--> [own]
create function s.json_to_record(json) returns text return 'own';
select * from json_to_record('{}');
--> [own]
create function s.enum_range(int) returns text return 'own';
select enum_range(1);
--> [own]
create function s.int4range(int,int) returns text return 'own';
select int4range(1,2), int4range(1,2,'[]');
--> [own|[1,3)]
create function s.row_to_json(ser) returns text return 'own';
select row_to_json(ser), ser.row_to_json from ser;
--> [own|own]
create function s.array_length(int[],int) returns int return 99;
select array_length(array[1],1), array_length(array['a'],1);
--> [99|1]
create table s.pg_class (a int);
insert into pg_class values (1);
select * from pg_class;
--> [1]
create view s.pg_tables as select 1 x;
select * from pg_tables;
--> [1]
reset search_path;
set search_path=s;
select count(*)>1 from pg_class;
--> [t]

-- Changes of rights and of roles reach the plans.
set search_path=vis;
create function vis.pl() returns text language plpgsql set search_path=hid,vis as $$ begin return f() || (1+1) || (select a from t); end $$;
create function vis.sq() returns text language sql as 'select f()';
create function vis.sd() returns text language sql security definer as 'select f()';
create function vis.fixed() returns text language sql stable set search_path=hid,vis as 'select f()';
set search_path=hid,vis;
create view vis.v as select f() as a;
grant select on vis.v to bob;
prepare pa as select a, sq(), sd() from t;
execute pa;
--> [hid|hid|hid]
select pl(), fixed();
--> [hid2hid|hid]
set role bob;
execute pa;
--> [vis|vis|hid]
select pl(), sq(), sd(), f();
--> [vis2vis|vis|hid|vis]
select fixed();
--> [vis]
table v;
--> [hid]
show search_path;
--> [hid, vis]
reset role;
grant usage on schema hid to bob;
set role bob;
execute pa;
--> [hid|hid|hid]
select pl(), current_schema();
--> [hid2hid|hid]
reset role;
revoke usage on schema hid from bob;
set role bob;
execute pa;
--> [vis|vis|hid]
create table n (a int);
--> ERROR 42501
select pg_table_is_visible(oid) from pg_class where relname='t' order by relnamespace::regnamespace::text;
--> [f]
--> [t]
create temp table tt (a int);
table t;
--> [vis]
reset role;
execute pa;
--> [hid|hid|hid]
reset search_path;
drop owned by bob;
drop role bob;
