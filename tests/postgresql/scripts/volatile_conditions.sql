-- For which rows a volatile condition is tested. `calls()` lists the arguments of `seen` since its last call.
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

-- Inner joins
select count(*) from o join i on i.o = o.id where seen(o.id);
--> [6]
select calls();
--> [1 2 3 4]
select count(*) from i join o on i.o = o.id and seen(o.id);
--> [6]
select calls();
--> [1 2 3 4]
select count(*) from o, i where seen(o.id);
--> [27]
select calls();
--> [1 2 3 4]
select count(*) from o join i on i.o = o.id where seen(o.id) and o.k = 1;
--> [6]
select calls();
--> [1 3]
select count(*) from o join i on i.o = o.id where seen(o.id) or o.k = 0;
--> [9]
select calls();
--> [1 2 3 4]
select count(*) from o join i on i.o = o.id where seen(o.id) or i.n = 0;
--> [6]
select calls();
--> [1 1 1 2 2 2 3 3 3]
select count(*) from o join i on i.o = o.id where seen(o.id + i.n);
--> [8]
select calls();
--> [2 3 3 4 4 4 5 5 6]
select count(*) from o join i on i.o = o.id where seen(0);
--> [9]
select calls();
--> [0 0 0 0 0 0 0 0 0]
select count(*) from o join i on i.o = o.id join p on p.o = o.id where seen(o.id);
--> [9]
select calls();
--> [1 2 3 4]
select count(*) from o join p on p.o = o.id and seen(0) join i on i.o = o.id;
--> [9]
select calls();
--> [0 0 0]
select count(*) from o join p on p.o = o.id join i on i.o = o.id where seen(o.id + p.id);
--> [9]
select calls();
--> [102 103 106]
select count(*) from o join i on i.o = o.id where seen(o.id) and i.o = 3;
--> [3]
select calls();
--> [3]
select count(*) from o join i on i.o = o.id where seen(i.id) and o.id = 3;
--> [3]
select calls();
--> [31 32 33]
select count(*) from o join i on i.o = o.id join p on p.o = i.o where seen(i.id) and p.o = 3;
--> [3]
select calls();
--> [31 32 33]
select count(*) from o join i on i.o = o.id where seen(o.id) and i.id = 31;
--> [1]
select calls();
--> [3]
select count(*) from o join o b using (id) where seen(id);
--> [3]
select calls();
--> [1 2 3 4]
select count(*) from o a join o b on a.k = b.k where seen(b.id);
--> [6]
select calls();
--> [1 2 3 4]
select count(*) from big join p on p.o = big.id where seen(big.id) and p.id = 103;
--> [1]
select calls();
--> [3]
select count(*) from big where id in (select o from p limit 5) and seen(id);
--> [2]
select calls();
--> [1 3]
select count(*) from parted t join i on i.o = t.id where seen(t.id);
--> [6]
select calls();
--> [1 2 3 4]
select count(*) from parted t join i on i.o = t.id where seen(t.id) and t.id < 3;
--> [3]
select calls();
--> [1 2]
select count(*) from generate_series(1, 4) g join i on i.o = g where seen(g);
--> [6]
select calls();
--> [1 2 3 4]
select count(*) from (values (1), (2)) v(x) join i on i.o = x where seen(x);
--> [3]
select calls();
--> [1 2]
select count(*) from o, generate_series(1, o.id) g where seen(o.id);
--> [8]
select calls();
--> [1 2 3 4]
select count(*) from o, lateral (select * from i where i.o = o.id limit 2) x where seen(o.id);
--> [4]
select calls();
--> [1 2 3 4]
select count(*) from o, lateral (select * from i where i.o = o.id) x where seen(x.id);
--> [9]
select calls();
--> [11 12 13 21 22 23 31 32 33]

-- Outer joins
select count(*) from o left join i on i.o = o.id where seen(o.id);
--> [7]
select calls();
--> [1 2 3 4]
select count(*) from o left join i on i.o = o.id where seen(i.id);
--> [10]
select calls();
--> [11 12 13 21 22 23 31 32 33 -]
select count(*) from o left join i on i.o = o.id and seen(o.id);
--> [8]
select calls();
--> [1 1 1 2 2 2 3 3 3]
select count(*) from o left join i on i.o = o.id and seen(i.id) where o.id = 3;
--> [3]
select calls();
--> [31 32 33]
select count(*) from o left join i on i.o = o.id and seen(0);
--> [10]
select calls();
--> [0 0 0 0 0 0 0 0 0]
select count(*) from o left join i on i.o = o.id where seen(0);
--> [10]
select calls();
--> [0 0 0 0 0 0 0 0 0 0]
select count(*) from i right join o on i.o = o.id where seen(o.id);
--> [7]
select calls();
--> [1 2 3 4]
select count(*) from o full join i on i.o = o.id where seen(o.id);
--> [7]
select calls();
--> [1 1 1 2 2 2 3 3 3 4]
select count(*) from o full join i on i.o = o.id and seen(o.id);
--> [11]
select calls();
--> [1 1 1 2 2 2 3 3 3]
select count(*) from o left join i on i.o = o.id where seen(i.id) and i.n = 1;
--> [3]
select calls();
--> [11 21 31]

-- Beside sub-queries
select count(*) from o where seen(id) and exists (select from p where p.o = o.id);
--> [2]
select calls();
--> [1 3]
select count(*) from o where not exists (select from p where p.o = o.id) and seen(id);
--> [1]
select calls();
--> [1 2 3 4]
select count(*) from o where id in (select o from i) and seen(id);
--> [2]
select calls();
--> [1 2 3]
select count(*) from o where id not in (select o from p) and seen(id);
--> [1]
select calls();
--> [2 4]
select count(*) from o where id = (select max(o) from p) and seen(id);
--> [1]
select calls();
--> [3]
select count(*) from o where (select count(*) from p where p.o = o.id) > 0 and seen(id);
--> [2]
select calls();
--> [1 2 3 4]
select count(*) from o join i on i.o = o.id where o.id < (select max(o) from p) and seen(o.id);
--> [3]
select calls();
--> [1 2]
select count(*) from o join i on i.o = o.id where seen(o.id + (select min(o) from p));
--> [6]
select calls();
--> [2 3 4 5]
select count(*) from o join i on i.o = o.id where (select seen(o.id));
--> [6]
select calls();
--> [1 2 3 4]
select count(*) from o join i on i.o = o.id where (select seen(0));
--> [9]
select calls();
--> [0]

-- In sub-queries
select count(*) from o where exists (select from i where i.o = o.id and seen(i.id));
--> [3]
select calls();
--> [11 21 31]
select count(*) from o where id in (select o from i where seen(i.id));
--> [3]
select calls();
--> [11 12 13 21 22 23 31 32 33]
select count(*) from o where id not in (select o from i where seen(i.id));
--> [1]
select calls();
--> [11 12 13 21 22 23 31 32 33]
select exists (select from o where seen(id));
--> [t]
select calls();
--> [1]
select exists (select from o join i on i.o = o.id where seen(i.id));
--> [t]
select calls();
--> [11]
select (select id from i where i.o = o.id and seen(i.id) limit 1) from o;
--> [11]
--> [21]
--> [31]
--> [NULL]
select calls();
--> [11 21 31]
select count(*) from (select * from i where seen(id) limit 2) x;
--> [2]
select calls();
--> [11 12]
select count(*) from (select seen(id) from i limit 2) x;
--> [2]
select calls();
--> [11 12]
select count(*) from (select seen(id) from i) x;
--> [9]
select calls();
--> [11 12 13 21 22 23 31 32 33]
select x.id from (select id, seen(id) from i) x limit 2;
--> [11]
--> [12]
select calls();
--> [11 12]
select count(*) from o, lateral (select * from i where i.o = o.id and seen(i.id) limit 1) x;
--> [3]
select calls();
--> [11 21 31]
with c as (select * from i where seen(id)) select id from c limit 2;
--> [11]
--> [12]
select calls();
--> [11 12]
with c as materialized (select * from o) select count(*) from c join i on i.o = c.id where seen(c.id);
--> [6]
select calls();
--> [1 2 3 4]
with c as (select * from joined) select count(*) from c where seen(c.id);
--> [6]
select calls();
--> [1 2 3 4]

-- Views and derived tables
select count(*) from plain v join i on i.o = v.id where seen(v.next);
--> [3]
select calls();
--> [1 1 2 2]
select count(*) from joined where seen(id);
--> [6]
select calls();
--> [1 2 3 4]
select count(*) from joined where seen(0);
--> [9]
select calls();
--> [0 0 0 0 0 0 0 0 0]
select count(*) from tested v join i on i.o = v.id;
--> [6]
select calls();
--> [1 2 3 4]
select count(*) from tested v join i on i.o = v.id where v.id = 3;
--> [3]
select calls();
--> [3]
select count(*) from guarded where seen(id);
--> [6]
select calls();
--> [1 1 1 2 2 2 3 3 3]
select count(*) from (select * from joined order by n) x where seen(id);
--> [6]
select calls();
--> [1 2 3 4]
select count(*) from (select * from joined order by id, n limit 4) x where seen(id);
--> [3]
select calls();
--> [1 1 1 2]
select count(*) from (select distinct id from joined) x where seen(id);
--> [2]
select calls();
--> [1 2 3]
select count(*) from (select distinct on (id) id from joined) x where seen(id);
--> [2]
select calls();
--> [1 2 3]
select count(*) from (select id from joined group by id) x where seen(id);
--> [2]
select calls();
--> [1 2 3]
select max(rank) from (select id, rank() over (partition by id) from joined) x where seen(id);
--> [1]
select calls();
--> [1 1 1 2 2 2 3 3 3]
select count(*) from (select id, random() as r from joined) x where seen(id) and r < 2;
--> [6]
select calls();
--> [1 2 3 4]
select count(*) from (select id, seen(10 * id) from o) x where seen(id);
--> [3]
select calls();
--> [1 2 3 4 10 30 40]
select count(*) from (select id from joined union all select id from p) x where seen(id);
--> [9]
select calls();
--> [1 2 3 4 101 102 103]
select count(*) from (select o from i union select o from p) x where seen(o);
--> [2]
select calls();
--> [1 1 1 1 1 2 2 2 3 3 3 3]
select count(*) from (select o from i intersect select o from p) x where seen(o);
--> [2]
select calls();
--> [1 1 1 1 1 2 2 2 3 3 3 3]
select count(*) from (select o from i except select o from p) x where seen(o);
--> [0]
select calls();
--> [2]
select count(*) from (select o, count(*) from i group by o) x join p on p.o = x.o where seen(x.o);
--> [3]
select calls();
--> [1 2 3]
select count(*) from (select 1 as one, id from o) x join i on i.o = x.id where seen(one);
--> [9]
select calls();
--> [1 1 1 1 1 1 1 1 1]
select count(*) from (select 1 as one) x, i where seen(one);
--> [9]
select calls();
--> [1 1 1 1 1 1 1 1 1]

-- HAVING
select o from i group by o having seen(o);
--> [1]
--> [3]
select calls();
--> [1 2 3]
select o from i group by o having seen(o) and o > 1;
--> [3]
select calls();
--> [2 3]
select o from i group by o having seen(o) and count(*) > 3;
select calls();
--> [NULL]
select o.id from o join i on i.o = o.id group by o.id having seen(count(*)::int);
--> [1]
--> [2]
--> [3]
select calls();
--> [3 3 3]
select count(*) from i having seen(0);
--> [9]
select calls();
--> [0]

-- LIMIT
select id from i where seen(id) limit 2;
--> [11]
--> [12]
select calls();
--> [11 12]
select id from i where seen(id) offset 1 limit 2;
--> [12]
--> [13]
select calls();
--> [11 12 13]
select id from i where seen(id) limit 0;
select calls();
--> [NULL]
select id from big where seen(id) order by id limit 3;
--> [1]
--> [3]
--> [4]
select calls();
--> [1 2 3 4]
select id from big where seen(id) order by id desc limit 3;
--> [1998]
--> [1999]
--> [2000]
select calls();
--> [1998 1999 2000]
select id from i where seen(id) order by n, id limit 2;
--> [11]
--> [21]
select calls();
--> [11 12 13 21 22 23 31 32 33]
select i.id from i join o on i.o = o.id where seen(i.id) limit 2;
--> [11]
--> [12]
select calls();
--> [11 12]
select i.id from i join o on i.o = o.id and seen(i.id + o.id) limit 2;
--> [11]
--> [12]
select calls();
--> [12 13]
select seen(i.id) from i join o on i.o = o.id limit 2;
--> [t]
--> [t]
select calls();
--> [11 12]
select seen(id) from i order by n, id limit 2;
--> [t]
--> [t]
select calls();
--> [11 21]
select o from i group by o having seen(0) and count(*) = 3 order by o limit 3;
--> [1]
--> [2]
--> [3]
select calls();
--> [0 0 0]
select id from o where seen(id) union all select id from i where seen(id) limit 4;
--> [1]
--> [11]
--> [3]
--> [4]
select calls();
--> [1 2 3 4 11]

-- Writes
update o set k = k from i where i.o = o.id and seen(o.id) returning o.id;
--> [1]
--> [3]
select calls();
--> [1 2 3 4]
update i set n = n from o where i.o = o.id and seen(o.id) returning i.id;
--> [11]
--> [12]
--> [13]
--> [31]
--> [32]
--> [33]
select calls();
--> [1 2 3 4]
update o set k = seen(o.id)::int * 0 + k from i where i.o = o.id returning o.id;
--> [1]
--> [2]
--> [3]
select calls();
--> [1 1 1 2 2 2 3 3 3]
update o set k = k where seen(id) and id in (select o from i) returning id;
--> [1]
--> [3]
select calls();
--> [1 2 3]
update plain set id = plain.id from i where i.o = plain.id and seen(plain.id) returning plain.id;
--> [1]
--> [3]
select calls();
--> [1 2 3 4]
delete from p using i where i.o = p.o and seen(p.id) and i.n + p.id < 0;
select calls();
--> [101 102 103]
insert into p select i.id, o.id from o join i on i.o = o.id where seen(o.id) and i.n + o.id < 0;
select calls();
--> [1 2 3 4]
merge into i using o on i.o = o.id and seen(o.id) when matched then update set n = n returning i.id;
--> [11]
--> [12]
--> [13]
--> [31]
--> [32]
--> [33]
select calls();
--> [1 2 3 4]
merge into o using p on p.o = o.id and p.id > 101 and seen(o.id) when matched then update set k = k returning o.id;
--> [1]
--> [3]
select calls();
--> [1 3]
select count(*) from (select from o join i on i.o = o.id where seen(o.id) for update) x;
--> [6]
select calls();
--> [1 2 3 4]
select o.id from o join i on i.o = o.id where seen(o.id) for update of o skip locked;
--> [1]
--> [1]
--> [1]
--> [3]
--> [3]
--> [3]
select calls();
--> [1 2 3 4]

-- A look-up tests each row of its table once, like the hash join that PostgreSQL uses without statistics.
create table claimed(id int primary key);
create function claim(n int) returns boolean language plpgsql as $$ begin insert into claimed values (n) on conflict do nothing; return found; end $$;
create table wide(id int primary key);
insert into wide select generate_series(1, 500);
select w.id, count(*) from wide w join i on i.o = w.id where claim(w.id) group by w.id;
--> [1|3]
--> [2|3]
--> [3|3]
delete from claimed;
select count(w.id) from i left join wide w on i.o = w.id and claim(w.id) and seen(w.id);
--> [6]

-- A policy comes first, and the other conditions still run once for each row.
delete from claimed;
create role claimer;
grant all on all tables in schema public to claimer;
alter table wide enable row level security;
create policy shown on wide using (id <> 3);
set role claimer;
select w.id, count(*) from wide w join i on i.o = w.id where claim(w.id) group by w.id;
--> [1|3]
--> [2|3]
select count(*) from claimed where id = 3;
--> [0]
reset role;
drop owned by claimer;
drop role claimer;
