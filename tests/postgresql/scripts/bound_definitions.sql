-- Every kind of definition, using every kind of object.
set timezone='UTC';
create schema s;
create schema o;
create type s.mood as enum ('sad','ok','happy');
create type s.pair as (x int, m s.mood);
create domain s.pos as int default 1 check (value > 0 and value::text <> 'sad'::s.mood::text);
create type s.span as range (subtype=time);
create collation s.co (provider=icu, locale='de');
create sequence s.q;
create function s.f(a int, m s.mood default 'ok') returns text immutable return a || m::text;
create function s.cmp(s.mood, int) returns bool immutable return $2 > 0;
create operator s.<=> (leftarg=s.mood, rightarg=int, function=s.cmp);
create aggregate s.cat(text) (sfunc=textcat, stype=text);
create text search configuration s.cfg (copy=english);
create table s.t (id int primary key default nextval('s.q'), m s.mood default 'ok' check (m <> 'sad'), ms s.mood[] default '{ok,happy}', p s.pair default row(1,'ok'), n s.pos, b text collate s.co, g text generated always as (s.f(id)) stored, v tsvector generated always as (to_tsvector('s.cfg', b)) stored, at timestamptz default '2026-01-01 10:00', constraint pc check ((p).x < 100 or p = '(200,ok)'::s.pair));
create index i1 on s.t (((p).x), (b collate s.co)) where m = 'happy';
create index i2 on s.t (s.f(id, 'sad'));
create table s.pt (a int, m s.mood) partition by list (m);
create table s.pt1 partition of s.pt for values in ('ok');
create table s.pt2 partition of s.pt default;
create table s.pe (a int, b int) partition by range ((a+b));
create table s.pe1 partition of s.pe for values from (0) to (10);
insert into s.t (b, m) values ('cats','happy'),('dogs','ok');
insert into s.pt values (1,'ok'),(2,'sad');
insert into s.pe values (1,2);
create view s.v1 as select t.*, s.f(id) ff, m operator(s.<=>) 1 op, (p).m pm, 's.t'::regclass::text rc, 's.mood'::regtype::text rt, 's.cmp'::regproc::text rp, 's.f(int,s.mood)'::regprocedure::text rpp, 's'::regnamespace::text rn, '{s.t,s.q}'::regclass[]::text ra, 5::s.pos d, '[1:00,2:00)'::s.span sp, s.span('1:00','2:00') sp2, 'a' < 'B' collate s.co cl from s.t;
create view s.v2 as select s.cat(b order by id), count(*) filter (where m > 'ok'), array_agg(m order by id) from s.t;
create view s.v3 as with recursive r(n) as (select 1 union all select n+1 from r where n < 2) select * from r natural join (select id n, m from s.t) z;
create view s.v4 as select * from (values ('ok'::s.mood, 1), ('sad', 2)) x(m,i) where m in ('ok','sad') and m = any('{ok,sad}') and m between 'sad' and 'ok';
create view s.v5 as select case m when 'ok' then 'sad' else m end, coalesce(m,'ok'), nullif(m,'ok'), greatest(m,'ok'), enum_range(null::s.mood), ms @> '{ok}' c, ms || 'sad'::s.mood ms, array['ok','sad']::s.mood[] ar from s.t;
create view s.v6 as select 'ok'::s.mood m union all select 'sad';
create view s.v7 as select id, b from s.t group by id;
create view s.v8 as select * from s.t join s.pt using (m);
create view s.v9 as select (json_populate_record(null::s.pair, '{}')).*, to_tsvector('s.cfg','cats') @@ to_tsquery('s.cfg','cat') ts;
create materialized view s.mv as select id, m, s.f(id) from s.t where m = 'ok';
create function s.tf() returns trigger language plpgsql as $$begin new.b = 'fired'; return new; end$$;
create trigger tr before update of n on s.t for each row when (new.m = 'ok' and (old.p).x = 1 and s.f(old.id) <> '') execute function s.tf();
create policy po on s.t using (m = 'ok' and exists (select from s.pt where pt.a = t.id)) with check (s.f(id) > '');
create function s.body(x s.mood) returns setof int stable begin atomic select id from s.t where m = x or m = 'sad' order by id; end;

-- Everything is renamed, often to the former name of something else.
alter type s.mood rename value 'ok' to 'tmp';
alter type s.mood rename value 'sad' to 'ok';
alter type s.mood rename value 'tmp' to 'sad';
alter type s.mood rename to feeling;
create type s.mood as enum ('x');
alter type s.pair rename attribute x to tmp;
alter type s.pair rename attribute m to x;
alter type s.pair rename attribute tmp to m;
alter type s.pair set schema o;
alter domain s.pos rename to positive;
alter type s.span rename to hours;
alter collation s.co rename to german;
alter sequence s.q rename to counter;
alter sequence s.counter set schema o;
alter function s.f rename to g;
create function s.f(int) returns text return 'wrong';
alter function s.cmp set schema o;
alter aggregate s.cat(text) rename to glue;
alter text search configuration s.cfg rename to conf;
alter table s.t rename b to tmp;
alter table s.t rename g to b;
alter table s.t rename tmp to g;
alter table s.t rename m to mm;
alter table s.t add m int;
alter table s.t add a int;
alter table s.pe rename a to c;
alter table s.pt rename m to k;
alter table s.t rename to tt;
create table s.t (zz int);
alter view s.v2 rename to w2;
alter schema s rename to r;
create schema s;

-- They are printed with the new names.
select regexp_replace(pg_get_viewdef(oid, true), '\s+', ' ', 'g') from pg_class where relkind in ('v','m') and relnamespace='r'::regnamespace and relname not in ('v1','w2') order by relname;
--> [ SELECT 'sad'::r.feeling AS m UNION ALL SELECT 'ok'::r.feeling AS m;]
--> [ SELECT (json_populate_record(NULL::o.pair, '{}'::json)).m AS x, (json_populate_record(NULL::o.pair, '{}'::json)).x AS m, to_tsvector('r.conf'::regconfig, 'cats'::text) @@ to_tsquery('r.conf'::regconfig, 'cat'::text) AS ts;]
--> [ SELECT CASE mm WHEN 'sad'::r.feeling THEN 'ok'::r.feeling ELSE mm END AS m, COALESCE(mm, 'sad'::r.feeling) AS "coalesce", NULLIF(mm, 'sad'::r.feeling) AS "nullif", GREATEST(mm, 'sad'::r.feeling) AS "greatest", enum_range(NULL::r.feeling) AS enum_range, ms @> '{sad}'::r.feeling[] AS c, ms || 'ok'::r.feeling AS ms, ARRAY['sad'::r.feeling, 'ok'::r.feeling] AS ar FROM r.tt;]
--> [ SELECT id, g AS b FROM r.tt GROUP BY id;]
--> [ SELECT id, mm AS m, r.g(id) AS f FROM r.tt WHERE mm = 'sad'::r.feeling;]
--> [ SELECT m, i FROM ( VALUES ('sad'::r.feeling,1), ('ok'::r.feeling,2)) x(m, i) WHERE (m = ANY (ARRAY['sad'::r.feeling, 'ok'::r.feeling])) AND (m = ANY ('{sad,ok}'::r.feeling[])) AND m >= 'ok'::r.feeling AND m <= 'sad'::r.feeling;]
--> [ SELECT tt.m, tt.id, tt.ms, tt.p, tt.n, tt.g AS b, tt.b AS g, tt.v, tt.at, pt.a FROM r.tt tt(id, m, ms, p, n, g, b, v, at, m_1, a) JOIN r.pt pt(a, m) USING (m);]
--> [ WITH RECURSIVE r(n) AS ( SELECT 1 AS "?column?" UNION ALL SELECT r_1.n + 1 FROM r r_1 WHERE r_1.n < 2 ) SELECT r.n, z.m FROM r JOIN ( SELECT tt.id AS n, tt.mm AS m FROM r.tt) z USING (n);]
select conname, pg_get_constraintdef(oid) from pg_constraint where connamespace='r'::regnamespace order by 1;
--> [pc|CHECK ((((p).m < 100) OR (p = '(200,sad)'::o.pair)))]
--> [pos_check|CHECK (((VALUE > 0) AND ((VALUE)::text <> ('ok'::r.feeling)::text)))]
--> [t_id_not_null|NOT NULL id]
--> [t_m_check|CHECK ((mm <> 'ok'::r.feeling))]
--> [t_pkey|PRIMARY KEY (id)]
select indexdef from pg_indexes where schemaname='r' order by indexname;
--> [CREATE INDEX i1 ON r.tt USING btree (((p).m), g) WHERE (mm = 'happy'::r.feeling)]
--> [CREATE INDEX i2 ON r.tt USING btree (r.g(id, 'ok'::r.feeling))]
--> [CREATE UNIQUE INDEX t_pkey ON r.tt USING btree (id)]
select pg_get_triggerdef(oid) from pg_trigger;
--> [CREATE TRIGGER tr BEFORE UPDATE OF n ON r.tt FOR EACH ROW WHEN (((new.mm = 'sad'::r.feeling) AND ((old.p).m = 1) AND (r.g(old.id) <> ''::text))) EXECUTE FUNCTION r.tf()]
select regexp_replace(qual, '\s+', ' ', 'g'), with_check from pg_policies;
--> [((mm = 'sad'::r.feeling) AND (EXISTS ( SELECT FROM r.pt WHERE (pt.a = tt.id))))|(r.g(id) > ''::text)]
select pg_get_partkeydef('r.pe'::regclass), pg_get_partkeydef('r.pt'::regclass);
--> [RANGE (((c + b)))|LIST (k)]
select regexp_replace(pg_get_functiondef('r.g'::regproc), '\s+', ' ', 'g');
--> [CREATE OR REPLACE FUNCTION r.g(a integer, m r.feeling DEFAULT 'sad'::r.feeling) RETURNS text LANGUAGE sql IMMUTABLE RETURN (a || (m)::text) ]
select regexp_replace(pg_get_functiondef('r.body'::regproc), '\s+', ' ', 'g');
--> [CREATE OR REPLACE FUNCTION r.body(x r.feeling) RETURNS SETOF integer LANGUAGE sql STABLE BEGIN ATOMIC SELECT tt.id FROM r.tt WHERE ((tt.mm = body.x) OR (tt.mm = 'ok'::r.feeling)) ORDER BY tt.id; END ]
select pg_get_expr(typdefaultbin, 'pg_type'::regclass) from pg_type where typname = 'positive';
--> [1]

-- They mean the same.
table r.v1;
--> [1|happy|{sad,happy}|(1,sad)|1|cats|1ok|'cat':1|2026-01-01 10:00:00+00|1sad|t|sad|r.tt|r.feeling|o.cmp|r.g(integer,r.feeling)|r|{r.tt,o.counter}|5|[01:00:00,02:00:00)|[01:00:00,02:00:00)|t]
--> [2|sad|{sad,happy}|(1,sad)|1|dogs|2ok|'dog':1|2026-01-01 10:00:00+00|2sad|t|sad|r.tt|r.feeling|o.cmp|r.g(integer,r.feeling)|r|{r.tt,o.counter}|5|[01:00:00,02:00:00)|[01:00:00,02:00:00)|t]
table r.w2;
--> [catsdogs|1|{happy,sad}]
table r.v3;
--> [1|happy]
--> [2|sad]
table r.v4;
--> [ok|2]
--> [sad|1]
table r.v5;
--> [happy|happy|happy|happy|{ok,sad,happy}|t|{sad,happy,ok}|{sad,ok}]
--> [ok|sad|NULL|sad|{ok,sad,happy}|t|{sad,happy,ok}|{sad,ok}]
table r.v6;
--> [ok]
--> [sad]
table r.v7;
--> [1|cats]
--> [2|dogs]
table r.v8;
--> [sad|2|{sad,happy}|(1,sad)|1|dogs|2ok|'dog':1|2026-01-01 10:00:00+00|1]
table r.v9;
--> [NULL|NULL|t]
refresh materialized view r.mv;
table r.mv;
--> [2|sad|2sad]
select r.body('sad');
--> [2]
insert into r.tt (g) values ('mice') returning *;
--> [3|sad|{sad,happy}|(1,sad)|1|mice|3sad|'mice':1|2026-01-01 10:00:00+00|NULL|NULL]
insert into r.tt (mm) values ('ok');
--> ERROR 23514
update r.tt set n=2 where id < 3 returning id, g;
--> [1|cats]
--> [2|dogs]
insert into r.pt values (3,'sad') returning tableoid::regclass;
--> [r.pt1]
insert into r.pe values (5,5);
--> ERROR 23514

-- What they use is dropped only with them.
drop sequence o.counter;
--> ERROR 2BP01
drop collation r.german;
--> ERROR 2BP01
drop text search configuration r.conf;
--> ERROR 2BP01
drop aggregate r.glue(text);
--> ERROR 2BP01
drop function o.cmp;
--> ERROR 2BP01
alter table r.tt drop constraint t_pkey;
--> ERROR 2BP01
alter type o.pair drop attribute m;
--> ERROR 2BP01
drop function r.g cascade;
select relname from pg_class where relnamespace = 'r'::regnamespace;
--> [i1]
--> [pe]
--> [pe1]
--> [pt]
--> [pt1]
--> [pt2]
--> [t]
--> [t_pkey]
--> [tt]
--> [v3]
--> [v4]
--> [v5]
--> [v6]
--> [v7]
--> [v9]
--> [w2]
select attname from pg_attribute where attrelid = 'r.tt'::regclass and attnum > 0 and not attisdropped;
--> [a]
--> [at]
--> [g]
--> [id]
--> [m]
--> [mm]
--> [ms]
--> [n]
--> [p]
--> [v]
select (select count(*) from pg_policy), (select count(*) from pg_trigger);
--> [0|0]
