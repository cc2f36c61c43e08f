-- pg_lsn, xid8, snapshots, macaddr8, ltree and infinite intervals, also as keys and parameters.
create extension ltree;
create table t (lsn pg_lsn primary key, x xid8, mac macaddr8, path ltree, span interval);
create index on t using gist (path);
create index on t (span);
insert into t values ('F/0', '7', '08:00:2b:01:02:03', 'a.b', 'infinity'), ('10/0', '10', '08002b0102030405', 'a-b', '1 day'), ('0/A', '3', null, 'a.b.c', '-infinity'), ('0/B', '4', null, 'a', '0');
select string_agg(lsn::text, ' ' order by lsn), max(lsn) - min(lsn), max(x), string_agg(path::text, ' ' order by path) from t;
--> [0/A 0/B F/0 10/0|68719476726|10|a a.b a.b.c a-b]
select lsn + 16, mac, trunc(mac), macaddr8_set7bit(mac) from t where lsn >= 'F/0';
--> [10/10|08:00:2b:01:02:03:04:05|08:00:2b:00:00:00:00:00|0a:00:2b:01:02:03:04:05]
--> [F/10|08:00:2b:ff:fe:01:02:03|08:00:2b:00:00:00:00:00|0a:00:2b:ff:fe:01:02:03]
select '0/1'::pg_lsn - 2;
--> ERROR 22023
select 'G/0'::pg_lsn;
--> ERROR 22P02
select path, nlevel(path), subpath(path, -1), lca(path, 'a.b.d') from t where path <@ 'a';
--> [a.b.c|3|c|a.b]
--> [a.b|2|b|a]
--> [a|1|a|]
select path from t where 'a.b' @> path;
--> [a.b]
--> [a.b.c]
select path from t where path ~ '*.b.*{1}' or path @ 'a-b & !c';
--> [a-b]
--> [a.b.c]
select path from t where path ? array['a', 'A@.B@']::lquery[];
--> [a]
--> [a.b]
select 'a..b'::ltree;
--> ERROR 42601
prepare q (ltree, pg_lsn, ltree[], interval) as select lsn from t where path <@ $1 and lsn > $2 and path = any ($3) and span < $4;
execute q ('a', '0/A', '{a,a.b}', 'infinity');
--> [0/B]
create function below(root ltree, since pg_lsn) returns bigint language plpgsql as $$ declare n bigint; begin execute 'select count(*) from t where path <@ $1 and lsn > $2' into n using root, since; return n + (select count(*) from t where path <@ root); end $$;
select below('a.b', '0/A');
--> [3]
select span, -span, span * 2, isfinite(span), timestamp '2026-01-01' + span, extract(epoch from span) from t where span > '-infinity';
--> [00:00:00|00:00:00|00:00:00|t|2026-01-01 00:00:00|0.000000]
--> [1 day|-1 days|2 days|t|2026-01-02 00:00:00|86400.000000]
--> [infinity|-infinity|infinity|f|infinity|Infinity]
select sum(span) from t;
--> ERROR 22008
select sum(span), avg(span) from t where span >= '0';
--> [infinity|infinity]
select span, count(*) over (order by span range between 'infinity' preceding and 'infinity' preceding) from t;
--> [-infinity|1]
--> [00:00:00|1]
--> [1 day|1]
--> [infinity|4]
select pg_snapshot_xmin(s), pg_snapshot_xmax(s), pg_snapshot_xip(s), pg_visible_in_snapshot('12', s), pg_visible_in_snapshot('13', s) from (values ('10:20:13,15'::pg_snapshot)) v (s);
--> [10|20|13|t|f]
--> [10|20|15|t|f]
select '20:10:'::pg_snapshot;
--> ERROR 22P02
select to_jsonb(t) from t where x = '7';
--> [{"x": "7", "lsn": "F/0", "mac": "08:00:2b:ff:fe:01:02:03", "path": "a.b", "span": "infinity"}]
-- Dates in the other styles, and zones with rules of their own.
set timezone = 'CET-1CEST,M3.5.0,M10.5.0/3';
set datestyle = 'German';
select date '2026-02-03', timestamptz '2026-07-03 04:05:06.5Z', array[timestamp '2026-02-03'], to_json(date '2026-02-03'), '03.02.2026'::date::text;
--> [03.02.2026|03.07.2026 06:05:06.5 CEST|{"03.02.2026 00:00:00"}|"2026-02-03"|03.02.2026]
set datestyle = 'Postgres, MDY';
select date '2026-02-03', timestamptz '2026-01-03 04:05Z', timestamptz '2026-01-03 04:05Z'::text::timestamptz = '2026-01-03 04:05Z';
--> [02-03-2026|Sat Jan 03 05:05:00 2026 CET|t]
set datestyle = 'SQL';
select date '2026-02-03', daterange('2026-02-03', null), current_setting('datestyle');
--> [02/03/2026|[02/03/2026,)|SQL, MDY]
