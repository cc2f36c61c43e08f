-- Own names and whole types in plans, keys, partitions and routines.

-- Plans from before a name was defined. Keys, loops and sorting use the built-in operators.
create table t (id int primary key, b text, c char(4));
insert into t values (1,'A','a'),(2,'b','b');
prepare p as select lower(b), id + 1 from t where id = 1;
execute p;
--> [a|2]
select lower(b) from t where id=1;
--> [a]
create schema s;
set search_path = s, pg_catalog, public;
execute p;
--> [a|2]
select lower(b) from t where id=1;
--> [a]
select '1'::text;
--> [1]
create function s.lower(text) returns text return 'own';
select lower(b) from t where id=1;
--> [own]
create operator s.+ (function=int4mi,leftarg=int,rightarg=int);
execute p;
--> [own|0]
create table s.text (a int);
select '1'::text;
--> ERROR 22P02
select '(1)'::text;
--> [(1)]
drop table s.text;
drop operator s.+ (int,int);
execute p;
--> [own|2]
drop function s.lower(pg_catalog.text);
execute p;
--> [a|2]
create function s.never(int,int) returns bool language plpgsql immutable as 'begin return false; end';
select b from t where id = 1;
--> [A]
select b from t where id = 2;
--> [b]
update t set b = b where id = 1 returning id;
--> [1]
create operator s.= (function=s.never,leftarg=int,rightarg=int);
select b from t where id = 1;
select b from t where id = 2;
update t set b = b where id = 1 returning id;
delete from t where id = 2 returning id;
insert into t values (1,'z') on conflict (id) do update set b='c' returning *;
--> [1|c|a   ]
create table ch (p int references t on delete cascade);
insert into ch values (2);
delete from t where b='b';
select * from ch;
merge into t using (values (1)) v(i) on t.id = v.i when matched then update set b='m' when not matched then do nothing;
table t;
--> [1|c|a   ]
create table pt (a int) partition by list(a);
create table pt1 partition of pt for values in (1);
insert into pt values (1);
select * from pt;
--> [1]
select * from pt where a = 1;
create function pl(x int) returns text language plpgsql as $$ begin case x when 1 then return 'one'; else return 'other'; end case; end $$;
select pl(1);
--> [other]
create function lp() returns int language plpgsql as $$ declare n int := 0; begin for i in 1..3 loop n := n + 1; end loop; return n; end $$;
select lp();
--> [3]
select count(distinct id), rank(1) within group (order by id) from t;
--> [1|1]
select 1 is distinct from 1, nullif(1,1), 1 in (1), (1,2) is distinct from (1,2), 1 = any(select 1), 1 <> all(select 1), 1 = all(select 1);
--> [t|1|f|t|f|f|f]
reset search_path;

-- The choice among overloads.
create function f(x bigint) returns text return 'i8';
create function f(x numeric) returns text return 'num';
create function f(x text) returns text return 'text';
select f(1), f(1.5), f('1');
--> ERROR 42725
select f(2), f(2.5), f('2');
--> ERROR 42725
select f(3), f(3.5), f('3');
--> ERROR 42725
select f(3000000000), f(4.0), f('4');
--> [i8|num|text]
select f(1::real);
--> ERROR 42883
create function g(int2) returns text return 'i2';
create function g(int8) returns text return 'i8';
select g(1);
--> [i8]
select g('1');
--> ERROR 42725
create function h(date) returns text return 'd';
create function h(timestamptz) returns text return 'tz';
select h('2020-01-01'), h(timestamp '2020-01-01');
--> [tz|tz]
create function k(varchar) returns text return 'vc';
create function k(char) returns text return 'ch';
select k('a');
--> ERROR 42725
select k('a'::text);
--> ERROR 42725
select k(c), k(c::varchar) from t;
--> [ch|vc]
create function nm(name) returns text return 'name';
create function nm(text) returns text return 'text';
select nm(current_user), nm('a'::varchar), nm(current_schema), nm(relname) from pg_class limit 1;
--> [name|text|name|name]
create function d(a int, b int default 1) returns text return 'two';
create function s.d(a int) returns text return 'one';
set search_path=public,s;
select d(1);
--> [two]
set search_path=s,public;
select d(1), d(a=>1), d(1,b=>2);
--> [one|one|two]
reset search_path;
create table r1 (a int);
create table r2 (a int);
insert into r1 values(1);
insert into r2 values (1);
create function w(r1) returns text return 'r1';
create function w(r2) returns text return 'r2';
select w(r1), w(r2), r1.w from r1, r2;
--> [r1|r2|r1]
select w(row(1));
--> ERROR 42725
create function w2(r1) returns text return 'r1';
select w2(r2) from r2;
--> ERROR 42883
select w2(row(1)), w2(x) from (select 1 a) x;
--> [r1|r1]
create view v1 as select * from r1;
select w(x) from r1 x;
--> [r1]
select w(x) from (select * from r1) x;
--> ERROR 42725
create function sf(text, uuid) returns text return 'x';
create function mx(uuid,uuid) returns uuid return least($1,$2);
create aggregate max(uuid) (sfunc=mx, stype=uuid);
select max(u) from (values ('00000000-0000-0000-0000-000000000001'::uuid),('00000000-0000-0000-0000-000000000002')) v(u);
--> [00000000-0000-0000-0000-000000000001]
create aggregate sum(text) (sfunc=textcat, stype=text);
select sum(b), sum(id), sum(b) over () from t group by b;
--> [c|1|c]
create aggregate array_agg(int) (sfunc=int4pl, stype=int);
select array_agg(id), array_agg(b), array(select id from t) from t;
--> [1|{c}|{1}]
create function any_value(int) returns int return 3;
select any_value(1);
--> [3]
create function gen_random_uuid() returns int return 1;
select pg_typeof(gen_random_uuid());
--> [uuid]
create function isnull(int,int) returns int return 1;
create function nvl(int,int) returns int return 1;
select nvl(1,2);
--> [1]
create function "trim"(text) returns int return 1;
select "trim"('a'), trim(' a');
--> [1|a]
create function int4(text) returns int return 42;
select int4('1'::text), int4('1'), int4(1.5);
--> [42|1|2]
create function text(r1) returns text return 'own';
select text(r1), text(1) from r1;
--> [own|1]
create function like_(text,int) returns bool return true;
create operator ~~ (function=like_, leftarg=text, rightarg=int);
select 'a'::text like 1, 'a' like 'b';
--> [t|f]
select 'a'::text not like 1;
--> ERROR 42883
create type mood as enum ('a','b');
create cast (mood as text) with inout as implicit;
select 'a'::mood like 'a', length('a'::mood), f('a'::mood), 'a'::mood = 'a'::text;
--> [t|1|text|t]
create function mlt(mood,mood) returns bool return true;
create operator < (function=mlt,leftarg=mood,rightarg=mood);
select 'b'::mood < 'a', 'b'::mood between 'a' and 'a', 'a'::mood not between 'a' and 'b';
--> [t|f|t]
create function aeq(int[],int[]) returns bool return true;
create operator = (function=aeq,leftarg=int[],rightarg=int[]);
select array[1]=array[2], array[1]='{3}', array['a']=array['b'];
--> [t|t|f]
create function ai(anyelement,anyelement) returns text language sql as 'select ''any''';
create operator + (function=ai,leftarg=anyelement,rightarg=anyelement);
select true+true, 1+1, 'a'::text+'b';
--> [any|2|any]
create operator ~ (function=ai,leftarg=anyelement,rightarg=anyelement);
select 'a'~'a', 1 ~ 1, 'a'::varchar ~ 'a';
--> [t|any|t]
create temp table int4 (a text);
select '1'::int, '(x)'::int4;
--> [1|(x)]
drop table int4;

-- CHAR(n) in partitions, keys, new types of columns, large scans and routines.
create table hp (c char(4), n int) partition by hash (c);
create table hp0 partition of hp for values with (modulus 2, remainder 0);
create table hp1 partition of hp for values with (modulus 2, remainder 1);
insert into hp select i::text, i from generate_series(1,9) i;
select tableoid::regclass, c from hp where c = '3  ';
--> [hp1|3   ]
select * from hp where c in ('1 ','2');
--> [1   |1]
--> [2   |2]
create table hb (c bpchar primary key) partition by hash (c);
create table hb0 partition of hb for values with (modulus 2, remainder 0);
create table hb1 partition of hb for values with (modulus 2, remainder 1);
insert into hb values ('1 '),('2  '),('3');
select tableoid::regclass, c from hb;
--> [hb0|2  ]
--> [hb1|1 ]
--> [hb1|3]
select c from hb where c='1';
--> [1 ]
update hb set c='1   ' where c='1' returning c;
--> [1   ]
select c from hb order by c limit 1;
--> [1   ]
create table lp (c char(3)) partition by list (c);
create table lp1 partition of lp for values in ('a ','b');
insert into lp values ('a');
select pg_get_expr(relpartbound,oid) from pg_class where relname='lp1';
--> [FOR VALUES IN ('a  ', 'b  ')]
create table par (c char(3) primary key);
create table kid (c char(3) references par);
insert into par values ('a');
insert into kid values ('a ');
alter table t alter c type text;
select concat(c,'|') from t;
--> [a|]
alter table kid drop constraint kid_c_fkey;
alter table kid alter c type bpchar;
table kid;
--> [a  ]
alter table kid alter c type text;
select c || '|' from kid;
--> [a|]
alter table par alter c type char(5);
table par;
--> [a    ]
create table big (id int primary key, c char(5), d char(3), b bpchar);
insert into big select i, case when i%2=0 then (i%7)::text end, (i%7)::text, (i%3)::text || repeat(' ', i%2) from generate_series(1,11000) i;
select concat(coalesce(c,d),'|'), count(*) from big group by 1;
--> [0    ||785]
--> [0  ||786]
--> [1    ||786]
--> [1  ||786]
--> [2    ||786]
--> [2  ||786]
--> [3    ||786]
--> [3  ||786]
--> [4    ||786]
--> [4  ||785]
--> [5    ||785]
--> [5  ||786]
--> [6    ||786]
--> [6  ||785]
select concat(c,'|'), count(*) from big where c like '1 %' group by c;
--> [1    ||786]
select sum(octet_length(b)), sum(octet_length(coalesce(c,d))), sum(length(b)), count(distinct b), max(concat(coalesce(c,d)::text,'|')) from big;
--> [16500|44000|11000|3|6|]
select concat(x,'|') from (select coalesce(c,d) x, id from big order by id desc offset 10996) s;
--> [1  |]
--> [2    |]
--> [3  |]
--> [4    |]
select b from big order by id desc, b limit 3;
--> [0]
--> [1 ]
--> [2]
select count(*) from big a join (values ('1'::bpchar)) v(x) on a.b = x;
--> [3667]
set work_mem='64kB';
select md5(string_agg(concat(x,'|'),'')) from (select coalesce(c,d) x from big order by d, id) s;
--> [f6402e289f7254f9868a6d72ae6435d0]
begin;
declare cur cursor for select c, coalesce(c,d), array[d] from big where id<3;
fetch all from cur;
--> [2    |2    |{"2  "}]
--> [NULL|1  |{"1  "}]
commit;
create function cu() returns text language plpgsql as $$ declare r record; a char(2)[] := '{a}'; e bpchar; s text := ''; begin for r in select d, coalesce(c,d) x from big where id=1 loop s := s || concat(r.d,r.x,'|') || (r.x = '1'); end loop; foreach e in array a loop s := s || concat(e,'|'); end loop; execute 'select $1' into e using a[1]; a[2] := 'b'; return s || concat(e, a, a[2], '|'); end $$;
select cu();
--> [1  1  |truea |a {"a ","b "}b |]
create function rq() returns table (x char, y text) language plpgsql as $$ declare v char(3) := 'v'; begin return query select d, d::text from big where id=1; x := v; y := v; return next; end $$;
select x, concat(x,y,'|') from rq();
--> [1  |1  1|]
--> [v  |v  v|]
create function rv() returns char language plpgsql as $$ declare v char(3) := 'v'; begin return v; end $$;
select concat(rv(),'|');
--> [v  |]
create function ro(out o char, out n int) language sql as $$ select d, 1 from big where id=1 $$;
select ro(), (ro()).o;
--> [("1  ",1)|1  ]
create procedure pp(inout x char) language plpgsql as $$ begin x := x; end $$;
call pp('a '::char(3));
--> [a  ]
select hashtext('a'::char(3)), md5('a'::char(3)), 'a'::char(3)::json is null;
--> ERROR 22P02
select '1'::char(3)::int, to_tsvector('a b'::char(5)), array_position(array['a'::char(3)], 'a'), array_to_string(array_remove(array['a'::char(3),'b'],'a'),'|'), string_to_array('a'::char(3),' '), 'a'::char(3) collate "C" like 'a';
--> [1|'b':2|1|b|{a}|f]

-- Constants for names and single bytes. Arrays of arrays.
create table nn (n name primary key);
insert into nn values (repeat('a',70));
select count(*) from nn where n = 'aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa';
--> [1]
select count(*) from nn where n in ('aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa','b');
--> [1]
select count(*) from nn where n = any('{aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa}');
--> [1]
select count(*) from nn where n = 'aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa'::text;
--> [0]
prepare q as select count(*) from nn where n = $1;
execute q('aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa');
--> [1]
select count(*) from nn where n = 'b';
--> [0]
select count(*) from nn where n = 'c';
--> [0]
select count(*) from nn where n = 'aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaab';
--> [1]
select '\101'::"char", '\101'::text::"char", '\1'::"char", '\000'::"char";
--> [A|A|\|]
select array_eq('{1}'::int[], '{1}'), array_ne(array['a'], array['a']);
--> [t|f]
select array_agg('{}'::int[]);
--> ERROR 2202E
select array(select '{}'::int[]);
--> ERROR 2202E
select array_agg(null::int[]);
--> ERROR 22004
