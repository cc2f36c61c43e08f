-- A sub-query has effects and errors only for the rows that reach it. `sent()` takes the calls of `send` out of the log.
create table log(n int);
create function send(n int) returns int language sql as 'insert into log values (n) returning n';
create function sent() returns int[] language sql as 'with gone as (delete from log returning n) select array_agg(n order by n) from gone';
create table t(id int primary key, d int);
insert into t values (1, 0), (2, 5), (3, null), (4, 2);
create table u(k int, kind text, value text);
insert into u values (1, 'word', 'a'), (1, 'word', 'b'), (2, 'number', '20'), (4, 'number', '7'), (9, 'word', 'c');
create table wanted(id int primary key, kind text);
insert into wanted values (1, 'number'), (2, 'none');

-- Select lists.
select id, case when d > 0 then (select send(id)) when d = 0 then (select send(-id)) else (select send(0)) end from t;
--> [1|-1]
--> [2|2]
--> [3|0]
--> [4|4]
select sent();
--> [{-1,0,2,4}]
select id, case d when 5 then (select send(id)) end, coalesce(d, (select send(10 * id))) from t;
--> [1|NULL|0]
--> [2|2|5]
--> [3|NULL|30]
--> [4|NULL|2]
select sent();
--> [{2,30}]
select id, d > 2 or exists (select where send(id) > 0), d > 2 and (select send(10 * id)) > 0 from t;
--> [1|t|f]
--> [2|t|t]
--> [3|t|NULL]
--> [4|t|f]
select sent();
--> [{1,3,4,20,30}]
select count(*) filter (where late) from (select case when id < 0 then id in (select send(1)) else false end as late from t) v;
--> [0]
select case when id < 0 then (select send(1)) end, case when id > 2 then (select send(2)) end from t;
--> [NULL|2]
--> [NULL|2]
--> [NULL|NULL]
--> [NULL|NULL]
select sent();
--> [{2}]
select id, case when d > 0 then case when id > 2 then (select send(id)) in (select send(-id)) end end from t;
--> [1|NULL]
--> [2|NULL]
--> [3|NULL]
--> [4|f]
select sent();
--> [{-4,4}]
select id, case when send(id) > 3 then (select send(-id)) end from t;
--> [1|NULL]
--> [2|NULL]
--> [3|NULL]
--> [4|-4]
select sent();
--> [{-4,1,2,3,4}]
select id, case when send(id) > 3 then id in (select send(-id)) else id > all (select 1 / (id - 4)) end from t;
--> [1|t]
--> [2|t]
--> [3|t]
--> [4|f]
select sent();
--> [{-4,1,2,3,4}]
select id, case when (select send(id)) > 3 then (select send(-id)) end from t;
--> [1|NULL]
--> [2|NULL]
--> [3|NULL]
--> [4|-4]
select sent();
--> [{-4,1,2,3,4}]
select id, case when row_number() over (order by id) = 2 then (select send(id)) end from t;
--> [1|NULL]
--> [2|2]
--> [3|NULL]
--> [4|NULL]
select sent();
--> [{2}]
select id, case when id > 1 then (select value from u where k = id) end from t;
--> [1|NULL]
--> [2|20]
--> [3|NULL]
--> [4|7]
select id, (select value from u where k = id) from t;
--> ERROR 21000
select id, case when d <> 0 then (select count(*) / d from u where k = id) end from t;
--> [1|NULL]
--> [2|0]
--> [3|NULL]
--> [4|0]
select case when id < 0 then (select k from u) else id end from t;
--> [1]
--> [2]
--> [3]
--> [4]
select coalesce((select send(id)), 0), (select max(n) from log) from t;
--> [1|NULL]
--> [2|NULL]
--> [3|NULL]
--> [4|NULL]
select sent();
--> [{1,2,3,4}]

-- Conditions, and LIMIT.
select id from t where d is null or d = 0 or (select send(id)) > 3;
--> [1]
--> [3]
--> [4]
select sent();
--> [{2,4}]
select id from t where id > 2 and exists (select where send(id) > 3);
--> [4]
select sent();
--> [{3,4}]
select id from t where case when id < 0 then id = (select send(1)) else id = 2 end;
--> [2]
select id from t where (select send(id)) > 1 limit 1;
--> [2]
select sent();
--> [{1,2}]
select id from t where (select 1 / (count(*) + id - 3) from u where k = id + 10) < 0 limit 1;
--> [2]
select id from t where id <> 1 and (select value from u where k = id) = '7';
--> [4]
select t.id, w.id from t left join wanted w on w.id = t.id and t.d > 0 and (select 10 / t.d) = 2;
--> [1|NULL]
--> [2|2]
--> [3|NULL]
--> [4|NULL]
select t.id, w.id from t join wanted w on case when w.id = 2 and t.id = 2 then (select send(t.id)) = 2 end;
--> [2|2]
select sent();
--> [{2}]
select d from t group by d having d is null or d = 0 or (select send(10 / d)) > 2;
--> [0]
--> [2]
--> [NULL]
select sent();
--> [{2,5}]

-- Aggregates, windows and sorts.
select sum((select send(id))) filter (where d > 0), count(*) filter (where id = 1 and (select send(-id)) < 0) from t;
--> [6|1]
select sent();
--> [{-1,2,4}]
select array_agg(id order by case when d > 0 then (select send(10 / d)) end, id) from t;
--> [{2,4,1,3}]
select sent();
--> [{2,5}]
select id, sum((select send(id))) filter (where d > 0) over (order by id) from t;
--> [1|NULL]
--> [2|2]
--> [3|2]
--> [4|6]
select sent();
--> [{2,4}]
select array(select case when d > 0 then (select send(10 / d)) end from t order by 1);
--> [{2,5,NULL,NULL}]
select sent();
--> [{2,5}]
select case when d > 0 then (select 10 / d) end, count(*) from t group by 1;
--> [2|1]
--> [5|1]
--> [NULL|2]
select distinct case when d > 0 then (select send(1 + 0 * id)) end from t;
--> [1]
--> [NULL]
select sent();
--> [{1,1}]

-- Changes and policies.
update t set d = case when d > 0 then (select send(d)) else d end returning id, case when d = 0 then (select send(-id)) end;
--> [1|-1]
--> [2|NULL]
--> [3|NULL]
--> [4|NULL]
select sent();
--> [{-1,2,5}]
insert into t values (1, 1), (2, 1) on conflict (id) do update set d = case when t.d > 0 then (select send(t.d)) else t.d end where t.d = 0 or (select send(-t.id)) < 0 returning *;
--> [1|0]
--> [2|5]
select sent();
--> [{-2,5}]
merge into t using wanted w on t.id = w.id when matched and (t.d = 0 or (select send(10 / t.d)) < 0) then update set d = case when t.d > 0 then (select send(99)) else t.d end;
select sent();
--> [{2}]
delete from t where id < 3 and case when d > 0 then (select send(10 / d)) < 0 end;
select sent();
--> [{2}]
create role evaluation_reader;
grant all on t, u, log to evaluation_reader;
alter table t enable row level security;
create policy own on t using (id = 1 or (select value from u where k = id) = '20') with check (d = 0 or (select send(10 / d)) > 0);
set role evaluation_reader;
select id, (select count(*) from t o where o.id = t.id + 1 and 1 / (o.id - 3) < 0) from t;
--> [1|1]
--> [2|0]
update t set d = d;
select sent();
--> [{2}]
reset role;

-- A condition that can fail sees only the rows of its outer row.
select id, (select count(*) from u where u.kind = w.kind and value::int > 18) from wanted w;
--> [1|1]
--> [2|0]
select id, (select sum(value::int) from u where u.kind = w.kind) from wanted w;
--> [1|27]
--> [2|NULL]
select id from wanted w where exists (select from u where u.kind = w.kind and value::int > 18 offset 0);
--> [1]
select id, 7 in (select value::int from u where u.kind = w.kind) from wanted w;
--> [1|t]
--> [2|f]
select id from wanted w where 7 in (select value::int from u where u.kind = w.kind);
--> [1]
select id, array(select value::int from u where u.kind = w.kind and value::int > 1 order by 1) from wanted w;
--> [1|{7,20}]
--> [2|{}]
select id, (select max(t.id) from u join t on t.id + 3 = value::int where u.kind = w.kind) from wanted w;
--> [1|4]
--> [2|NULL]
select id, (select count(*) from u where u.kind = w.kind and exists (select from t where t.id + 3 = value::int)) from wanted w;
--> [1|1]
--> [2|0]
select id, l.* from wanted w left join lateral (select value::int from u where u.kind = w.kind order by 1 limit 1) l on true;
--> [1|7]
--> [2|NULL]
select id, l.* from wanted w, lateral (select value::int from u where u.kind = w.kind) l;
--> [1|20]
--> [1|7]

-- Outer values that are NULL, or equal but not the same. Groups without rows.
create extension citext;
create table o(id int primary key, n numeric, f float8, i interval, c citext, j json);
insert into o values (1, 1.0, 0, '1 month', 'a', '[1]'), (2, 1.00, '-0', '30 days', 'A', '[ 1]'), (3, null, null, null, null, null), (4, 1.0, 'nan', '1 month', 'a', '[1]');
select id, (select concat(n, ' ', count(*)) from u where k = n), (select concat(f, count(*)) from u where k > f) from o;
--> [1|1.0 2|05]
--> [2|1.00 2|-05]
--> [3| 0|0]
--> [4|1.0 2|NaN0]
select id, (select concat(i, count(*)) from u where i > '1 day'), (select concat(c, max(k)) from u where value::citext = c) from o;
--> [1|1 mon5|a1]
--> [2|30 days5|A1]
--> [3|0|]
--> [4|1 mon5|a1]
select id, (select concat(j, count(*)) from u where j is null or k = 1) from o;
--> [1|[1]2]
--> [2|[ 1]2]
--> [3|5]
--> [4|[1]2]
select id, array(select distinct n::text from u where k is distinct from n), (select count(*) from u where k = n having count(*) = 0) from o;
--> [1|{1.0}|NULL]
--> [2|{1.00}|NULL]
--> [3|{NULL}|0]
--> [4|{1.0}|NULL]
select id, (select count(*) from u where k = n group by k), n in (select nullif(k, 2) from u where k <> id), n not in (select k from u where k > 5 * id) from o;
--> [1|2|NULL|t]
--> [2|2|t|t]
--> [3|NULL|NULL|t]
--> [4|2|t|t]

-- A sub-query that first runs late still sees the tables as they were before the statement.
create table many(id int primary key, n bigint);
insert into many select g, 1 from generate_series(1, 600) g;
update many set n = case when id > 590 then (select sum(n) from many) else 2 end;
insert into many select -id, case when id > 590 then (select count(*) from many m where m.id = -many.id + 300) end from many;
create function same() returns trigger language plpgsql as 'begin return new; end';
create trigger same before insert on many for each row execute function same();
insert into many select 1000 + id, case when id > 590 then (select count(*) from many) end from many where id > 0;
select count(*), sum(n) from many;
--> [1800|19180]

-- No function sees a row that a barrier hides, whatever form the sub-query takes.
create view numbers with (security_barrier) as select * from u where kind = 'number';
create function look(value text) returns int stable language plpgsql cost 0.001 as 'begin return value::int; end';
select id, (select count(*) from numbers where k = id and look(value) > 0), id = 9 or exists (select from numbers where look(value) = id + 3) from t;
--> [1|0|f]
--> [2|1|f]
--> [3|0|f]
--> [4|1|t]
select id from t where exists (select from numbers where k = id and look(value) > 0) and id + 3 in (select look(value) from numbers);
--> [4]
