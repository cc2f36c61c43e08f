-- Cursors and limits compute volatile calls only for the rows that are fetched. `calls()` lists the arguments of `seen`.
create table called(n int);
create function seen(n int) returns boolean language plpgsql as $$ begin insert into called values (n); return n is distinct from 2; end $$;
create function calls() returns text language sql as $$ with gone as (delete from called returning n) select string_agg(coalesce(n::text, '-'), ' ' order by n) from gone $$;
create table o(id int primary key, k int);
create table i(id int primary key, o int, n int);
create table p(id int primary key, o int);
create table parted(id int, k int) partition by range (id);
create table low partition of parted for values from (0) to (3);
create table high partition of parted for values from (3) to (9);
insert into o select n, n % 2 from generate_series(1, 4) n;
insert into i select 10 * o + n, o, n from generate_series(1, 3) o, generate_series(1, 3) n;
insert into p values (101, 1), (102, 1), (103, 3);
insert into parted select * from o;
create view plain as select id, k + 1 as next from o;
create view joined as select o.id, i.n from o join i on i.o = o.id;
create view tested as select * from o where seen(id);
create view guarded with (security_barrier) as select o.id, i.n from o join i on i.o = o.id;
create table big(id int primary key, k int);
insert into big select n, n % 2 from generate_series(1, 2000) n;
analyze big;

begin;
declare c cursor for select id from i where seen(id);
select calls();
--> [NULL]
fetch 1 from c;
--> [11]
select calls();
--> [11]
fetch 2 from c;
--> [12]
--> [13]
select calls();
--> [12 13]
rollback;

begin;
declare c cursor for select id from o where seen(id) order by id;
select calls();
--> [NULL]
fetch 1 from c;
--> [1]
select calls();
--> [1]
fetch 2 from c;
--> [3]
--> [4]
select calls();
--> [2 3 4]
rollback;

begin;
declare c cursor for select id from big where seen(id) order by id desc;
select calls();
--> [NULL]
fetch 1 from c;
--> [2000]
select calls();
--> [2000]
fetch 2 from c;
--> [1998]
--> [1999]
select calls();
--> [1998 1999]
rollback;

begin;
declare c cursor for select id from i where seen(id) order by n, id;
select calls();
--> [NULL]
fetch 1 from c;
--> [11]
select calls();
--> [11 12 13 21 22 23 31 32 33]
fetch 2 from c;
--> [21]
--> [31]
select calls();
--> [NULL]
rollback;

begin;
declare c cursor for select id from i order by seen(id), id;
select calls();
--> [NULL]
fetch 1 from c;
--> [11]
select calls();
--> [11 12 13 21 22 23 31 32 33]
fetch 2 from c;
--> [12]
--> [13]
select calls();
--> [NULL]
rollback;

begin;
declare c cursor for select id from i where seen(id) offset 2 limit 3;
select calls();
--> [NULL]
fetch 1 from c;
--> [13]
select calls();
--> [11 12 13]
fetch 2 from c;
--> [21]
--> [22]
select calls();
--> [21 22]
rollback;

begin;
declare c cursor for select id, seen(-id) from o where seen(id);
select calls();
--> [NULL]
fetch 1 from c;
--> [1|t]
select calls();
--> [-1 1]
fetch 2 from c;
--> [3|t]
--> [4|t]
select calls();
--> [-4 -3 2 3 4]
rollback;

begin;
declare c cursor for select id, seen(id) from i offset 2;
select calls();
--> [NULL]
fetch 1 from c;
--> [13|t]
select calls();
--> [11 12 13]
fetch 2 from c;
--> [21|t]
--> [22|t]
select calls();
--> [21 22]
rollback;

begin;
declare c cursor for select id from big where seen(id) and k = 1 for update;
select calls();
--> [NULL]
fetch 1 from c;
--> [1]
select calls();
--> [1]
fetch 2 from c;
--> [3]
--> [5]
select calls();
--> [3 5]
rollback;

begin;
declare c cursor for select id from big where seen(id) order by id offset 2 for update;
select calls();
--> [NULL]
fetch 1 from c;
--> [4]
select calls();
--> [1 2 3 4]
fetch 2 from c;
--> [5]
--> [6]
select calls();
--> [5 6]
rollback;

begin;
declare c cursor for select id, seen(id) from big order by id limit 2 offset 2 for update;
select calls();
--> [NULL]
fetch 1 from c;
--> [3|t]
select calls();
--> [1 2 3]
fetch 2 from c;
--> [4|t]
select calls();
--> [4]
rollback;

begin;
declare c cursor for select id from big order by id limit 0 offset 2 for update;
select calls();
--> [NULL]
fetch 1 from c;
select calls();
--> [NULL]
fetch 2 from c;
select calls();
--> [NULL]
rollback;

begin;
declare c cursor for select i.id from i join o on o.id = i.o where seen(i.id);
select calls();
--> [NULL]
fetch 1 from c;
--> [11]
select calls();
--> [11]
fetch 2 from c;
--> [12]
--> [13]
select calls();
--> [12 13]
rollback;

begin;
declare c cursor for select i.id from i left join o on o.id = i.o where seen(i.id);
select calls();
--> [NULL]
fetch 1 from c;
--> [11]
select calls();
--> [11]
fetch 2 from c;
--> [12]
--> [13]
select calls();
--> [12 13]
rollback;

begin;
declare c cursor for select i.id from i join o on o.id = i.o where seen(i.id + o.id);
select calls();
--> [NULL]
fetch 1 from c;
--> [11]
select calls();
--> [12]
fetch 2 from c;
--> [12]
--> [13]
select calls();
--> [13 14]
rollback;

begin;
declare c cursor for select i.id, o.k from i left join o on o.id = i.o and seen(i.id + o.id);
select calls();
--> [NULL]
fetch 1 from c;
--> [11|1]
select calls();
--> [12]
fetch 2 from c;
--> [12|1]
--> [13|1]
select calls();
--> [13 14]
rollback;

begin;
declare c cursor for select i.id from i join big on big.id = i.id where seen(i.id);
select calls();
--> [NULL]
fetch 1 from c;
--> [11]
select calls();
--> [11]
fetch 2 from c;
--> [12]
--> [13]
select calls();
--> [12 13]
rollback;

begin;
declare c cursor for select id from i where seen(id) and not exists (select from p where p.o = i.o and p.id > 102);
select calls();
--> [NULL]
fetch 1 from c;
--> [11]
select calls();
--> [11]
fetch 2 from c;
--> [12]
--> [13]
select calls();
--> [12 13]
rollback;

begin;
declare c cursor for select id from i where seen(id) and id not in (select o from p);
select calls();
--> [NULL]
fetch 1 from c;
--> [11]
select calls();
--> [11]
fetch 2 from c;
--> [12]
--> [13]
select calls();
--> [12 13]
rollback;

begin;
declare c cursor for select id, (select count(*) from p where p.o = i.o) from i where seen(id);
select calls();
--> [NULL]
fetch 1 from c;
--> [11|2]
select calls();
--> [11]
fetch 2 from c;
--> [12|2]
--> [13|2]
select calls();
--> [12 13]
rollback;

begin;
declare c cursor for select id from i where (select seen(i.id));
select calls();
--> [NULL]
fetch 1 from c;
--> [11]
select calls();
--> [11]
fetch 2 from c;
--> [12]
--> [13]
select calls();
--> [12 13]
rollback;

begin;
declare c cursor for select id from i where exists (select from o where o.id = i.o and seen(i.id));
select calls();
--> [NULL]
fetch 1 from c;
--> [11]
select calls();
--> [11]
fetch 2 from c;
--> [12]
--> [13]
select calls();
--> [12 13]
rollback;

begin;
declare c cursor for select id, (select seen(i.id)) from i;
select calls();
--> [NULL]
fetch 1 from c;
--> [11|t]
select calls();
--> [11]
fetch 2 from c;
--> [12|t]
--> [13|t]
select calls();
--> [12 13]
rollback;

begin;
declare c cursor for select id, seen((select max(p.id) + i.id from p)) from i;
select calls();
--> [NULL]
fetch 1 from c;
--> [11|t]
select calls();
--> [114]
fetch 2 from c;
--> [12|t]
--> [13|t]
select calls();
--> [115 116]
rollback;

begin;
declare c cursor for select id, case when n > 1 then (select seen(i.id)) end, seen(0) from i;
select calls();
--> [NULL]
fetch 1 from c;
--> [11|NULL|t]
select calls();
--> [0]
fetch 2 from c;
--> [12|t|t]
--> [13|t|t]
select calls();
--> [0 0 12 13]
rollback;

begin;
declare c cursor for select * from (select id, seen(id) from i) x;
select calls();
--> [NULL]
fetch 1 from c;
--> [11|t]
select calls();
--> [11]
fetch 2 from c;
--> [12|t]
--> [13|t]
select calls();
--> [12 13]
rollback;

begin;
declare c cursor for select * from tested;
select calls();
--> [NULL]
fetch 1 from c;
--> [1|1]
select calls();
--> [1]
fetch 2 from c;
--> [3|1]
--> [4|0]
select calls();
--> [2 3 4]
rollback;

begin;
declare c cursor for select id from parted where seen(id);
select calls();
--> [NULL]
fetch 1 from c;
--> [1]
select calls();
--> [1]
fetch 2 from c;
--> [3]
--> [4]
select calls();
--> [2 3 4]
rollback;

begin;
declare c cursor for select g from generate_series(1, 500) g where seen(g);
select calls();
--> [NULL]
fetch 1 from c;
--> [1]
select calls();
--> [1]
fetch 2 from c;
--> [3]
--> [4]
select calls();
--> [2 3 4]
rollback;

begin;
declare c cursor for select i.id, x.id from i, lateral (select id from o where seen(i.id + o.id) limit 1) x;
select calls();
--> [NULL]
fetch 1 from c;
--> [11|1]
select calls();
--> [12]
fetch 2 from c;
--> [12|1]
--> [13|1]
select calls();
--> [13 14]
rollback;

begin;
declare c cursor for with c as materialized (select id from i where seen(id)) select * from c;
select calls();
--> [NULL]
fetch 1 from c;
--> [11]
select calls();
--> [11]
fetch 2 from c;
--> [12]
--> [13]
select calls();
--> [12 13]
rollback;

begin;
declare c cursor for select id from o where seen(id) union all select id from i where seen(id);
select calls();
--> [NULL]
fetch 1 from c;
--> [1]
select calls();
--> [1]
fetch 2 from c;
--> [3]
--> [4]
select calls();
--> [2 3 4]
rollback;

begin;
declare c cursor for select count(*) from i group by o having seen(0);
select calls();
--> [NULL]
fetch 1 from c;
--> [3]
select calls();
--> [0]
fetch 2 from c;
--> [3]
--> [3]
select calls();
--> [0 0]
rollback;

begin;
declare c cursor for select count(*) from i where seen(id);
select calls();
--> [NULL]
fetch 1 from c;
--> [9]
select calls();
--> [11 12 13 21 22 23 31 32 33]
fetch 2 from c;
select calls();
--> [NULL]
rollback;

begin;
declare c cursor for values (seen(1)), (seen(2)), (seen(3)), (seen(4));
select calls();
--> [NULL]
fetch 1 from c;
--> [t]
select calls();
--> [1]
fetch 2 from c;
--> [f]
--> [t]
select calls();
--> [2 3]
rollback;

begin;
declare c cursor for with recursive r(n) as (select 3 union all select n + 1 from r where n < 20 and seen(n)) select * from r;
select calls();
--> [NULL]
fetch 1 from c;
--> [3]
select calls();
--> [NULL]
fetch 2 from c;
--> [4]
--> [5]
select calls();
--> [3 4]
rollback;
select count(*) from (select * from (select id from i where seen(id)) x limit 2) y;
--> [2]
select calls();
--> [11 12]
select count(*) from (select * from (select id from o where seen(id) order by id) x limit 2) y;
--> [2]
select calls();
--> [1 2 3]
select count(*) from (select * from (select id from big where seen(id) order by id desc) x limit 2) y;
--> [2]
select calls();
--> [1999 2000]
select count(*) from (select * from (select id from i where seen(id) order by n, id) x limit 2) y;
--> [2]
select calls();
--> [11 12 13 21 22 23 31 32 33]
select count(*) from (select * from (select id from i order by seen(id), id) x limit 2) y;
--> [2]
select calls();
--> [11 12 13 21 22 23 31 32 33]
select count(*) from (select * from (select id from i where seen(id) offset 2 limit 3) x limit 2) y;
--> [2]
select calls();
--> [11 12 13 21]
select count(*) from (select * from (select id, seen(-id) from o where seen(id)) x limit 2) y;
--> [2]
select calls();
--> [-3 -1 1 2 3]
select count(*) from (select * from (select id, seen(id) from i offset 2) x limit 2) y;
--> [2]
select calls();
--> [11 12 13 21]
select count(*) from (select * from (select id from big where seen(id) and k = 1 for update) x limit 2) y;
--> [2]
select calls();
--> [1 3]
select count(*) from (select * from (select id from big where seen(id) order by id offset 2 for update) x limit 2) y;
--> [2]
select calls();
--> [1 2 3 4 5]
select count(*) from (select * from (select id, seen(id) from big order by id limit 2 offset 2 for update) x limit 2) y;
--> [2]
select calls();
--> [1 2 3 4]
select count(*) from (select * from (select id from big order by id limit 0 offset 2 for update) x limit 2) y;
--> [0]
select calls();
--> [NULL]
select count(*) from (select * from (select i.id from i join o on o.id = i.o where seen(i.id)) x limit 2) y;
--> [2]
select calls();
--> [11 12]
select count(*) from (select * from (select i.id from i left join o on o.id = i.o where seen(i.id)) x limit 2) y;
--> [2]
select calls();
--> [11 12]
select count(*) from (select * from (select i.id from i join o on o.id = i.o where seen(i.id + o.id)) x limit 2) y;
--> [2]
select calls();
--> [12 13]
select count(*) from (select * from (select i.id from i join big on big.id = i.id where seen(i.id)) x limit 2) y;
--> [2]
select calls();
--> [11 12]
select count(*) from (select * from (select id from i where seen(id) and not exists (select from p where p.o = i.o and p.id > 102)) x limit 2) y;
--> [2]
select calls();
--> [11 12]
select count(*) from (select * from (select id from i where seen(id) and id not in (select o from p)) x limit 2) y;
--> [2]
select calls();
--> [11 12]
select count(*) from (select * from (select id, (select count(*) from p where p.o = i.o) from i where seen(id)) x limit 2) y;
--> [2]
select calls();
--> [11 12]
select count(*) from (select * from (select id from i where (select seen(i.id))) x limit 2) y;
--> [2]
select calls();
--> [11 12]
select count(*) from (select * from (select id from i where exists (select from o where o.id = i.o and seen(i.id))) x limit 2) y;
--> [2]
select calls();
--> [11 12]
select count(*) from (select * from (select id, (select seen(i.id)) from i) x limit 2) y;
--> [2]
select calls();
--> [11 12]
select count(*) from (select * from (select id, seen((select max(p.id) + i.id from p)) from i) x limit 2) y;
--> [2]
select calls();
--> [114 115]
select count(*) from (select * from (select id, case when n > 1 then (select seen(i.id)) end, seen(0) from i) x limit 2) y;
--> [2]
select calls();
--> [0 0 12]
select count(*) from (select * from (select * from (select id, seen(id) from i) x) x limit 2) y;
--> [2]
select calls();
--> [11 12]
select count(*) from (select * from (select * from tested) x limit 2) y;
--> [2]
select calls();
--> [1 2 3]
select count(*) from (select * from (select id from parted where seen(id)) x limit 2) y;
--> [2]
select calls();
--> [1 2 3]
select count(*) from (select * from (select g from generate_series(1, 500) g where seen(g)) x limit 2) y;
--> [2]
select calls();
--> [1 2 3]
select count(*) from (select * from (select i.id, x.id from i, lateral (select id from o where seen(i.id + o.id) limit 1) x) x limit 2) y;
--> [2]
select calls();
--> [12 13]
select count(*) from (select * from (with c as materialized (select id from i where seen(id)) select * from c) x limit 2) y;
--> [2]
select calls();
--> [11 12]
select count(*) from (select * from (select id from o where seen(id) union all select id from i where seen(id)) x limit 2) y;
--> [2]
select calls();
--> [1 2 3]
select count(*) from (select * from (select count(*) from i group by o having seen(0)) x limit 2) y;
--> [2]
select calls();
--> [0 0]
select count(*) from (select * from (select id, row_number() over () from i where seen(id)) x limit 2) y;
--> [2]
select calls();
--> [11 12]
select count(*) from (select * from (values (seen(1)), (seen(2)), (seen(3)), (seen(4))) x limit 2) y;
--> [2]
select calls();
--> [1 2]
select count(*) from (select * from (with recursive r(n) as (select 3 union all select n + 1 from r where n < 20 and seen(n)) select * from r) x limit 2) y;
--> [2]
select calls();
--> [3]
do $$ declare c cursor for select id from big where seen(id); n int; begin open c; fetch c into n; fetch c into n; end $$;
select calls();
--> [1 2 3]
do $$ declare n int; begin for n in select id from big where seen(id) loop exit; end loop; end $$;
select calls();
--> [1]
do $$ declare n int; b bool; begin for n,b in select id, seen(id) from big loop exit; end loop; end $$;
select calls();
--> [1]
do $$ declare n int; begin for n in select id from big where seen(id) loop exit when n = 15; end loop; end $$;
select calls();
--> [1 2 3 4 5 6 7 8 9 10 11 12 13 14 15]
do $$ declare c cursor for select id from big where seen(id); begin for r in c loop exit; end loop; end $$;
select calls();
--> [1]
do $$ declare n int; begin for n in execute 'select id from big where seen(id)' loop exit; end loop; end $$;
select calls();
--> [1]
do $$ declare n int; begin select id into n from big where seen(id); end $$;
select calls();
--> [1]
do $$ declare n int; begin select id, seen(id) into n from big; end $$;
select calls();
--> [1]
do $$ declare n int; begin execute 'select id from o where seen(id)' into n; end $$;
select calls();
--> [1 2 3 4]
create function first_id() returns int language sql as 'select id from big where seen(id)';
select first_id();
--> [1]
select calls();
--> [1]
begin;
declare c cursor with hold for select id from o where seen(id);
fetch c;
--> [1]
commit;
fetch c;
--> [3]
close c;
begin;
declare c scroll cursor for select id from o where seen(id);
fetch 2 from c;
--> [1]
--> [3]
fetch prior from c;
--> [1]
fetch last from c;
--> [4]
rollback;
