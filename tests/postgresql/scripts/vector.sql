-- The extension vector, as pgvector 0.8.1 has it.
select '[1]'::vector;
--> ERROR 42704
create table plain (a int);
create index on plain using hnsw (a);
--> ERROR 42704
create extension vector;
select extversion, (select string_agg(amname, ' ' order by amname) from pg_am where amname ~ 'hnsw|ivf') from pg_extension where extname = 'vector';
--> [0.8.1|hnsw ivfflat]
-- Text forms.
select ' [ 1.50 , -0, +2, .5, 3., 1E2 ] '::vector, '[0.0001,-0.0001,0.00001,999999,1000000,3.4e38,1e-46,0.1,-0]'::vector;
--> [[1.5,-0,2,0.5,3,100]|[0.0001,-0.0001,1e-05,999999,1e+06,3.4e+38,0,0.1,-0]]
select '[0.1,1000.3,65504,1e-8]'::halfvec, '{ 3 : 2.5, 1:-1, 2:0 } / 9'::sparsevec, '{}/1000000000'::sparsevec;
--> [[0.099975586,1000.5,65504,0]|{1:-1,3:2.5}/9|{}/1000000000]
select '[]'::vector;
--> ERROR 22000
select '[1,]'::vector;
--> ERROR 22P02
select '[1,2'::vector;
--> ERROR 22P02
select '[1 2]'::vector;
--> ERROR 22P02
select '[1_0]'::vector;
--> ERROR 22P02
select '[true]'::vector;
--> ERROR 22P02
select '[NaN]'::vector;
--> ERROR 22000
select '[-inf]'::halfvec;
--> ERROR 22000
select '[1e39]'::vector;
--> ERROR 22003
select '[1e999]'::vector;
--> ERROR 22003
select '[65520]'::halfvec;
--> ERROR 22003
select ('[' || repeat('1,', 16000) || '1]')::vector;
--> ERROR 54000
select '{0:1}/3'::sparsevec;
--> ERROR 22000
select '{4:1}/3'::sparsevec;
--> ERROR 22000
select '{1:1,1:2}/3'::sparsevec;
--> ERROR 22000
select '{1:1}'::sparsevec;
--> ERROR 22P02
select '{1:1e-50}/1'::sparsevec;
--> ERROR 22003
select '{}/0'::sparsevec;
--> ERROR 22000
select '{}/1000000001'::sparsevec;
--> ERROR 54000
select vector_send('[1,-2]'), halfvec_send('[1,-2]'), sparsevec_send('{2:1.5}/4');
--> [\x000200003f800000c0000000|\x000200003c00c000|\x000000040000000100000000000000013fc00000]
-- Modifiers and casts.
select '[1,2]'::vector(3);
--> ERROR 22000
select '[1]'::vector(0);
--> ERROR 22023
select '[1]'::halfvec(16001);
--> ERROR 22023
select '[1]'::vector(1, 2);
--> ERROR 22023
select '{"[1,2]",NULL}'::vector(2)[], pg_typeof('[1]'::halfvec(1)), format_type('vector'::regtype, 7);
--> [{"[1,2]",NULL}|halfvec|vector(7)]
select array[1,2]::vector, array[0.1,2]::halfvec, array[0,2.5]::float8[]::sparsevec, '[0.1,2]'::vector::real[], '[0.1]'::halfvec::real[];
--> [[1,2]|[0.099975586,2]|{2:2.5}/2|{0.1,2}|{0.099975586}]
select '[0,0.1]'::vector::halfvec::sparsevec::vector, '{2:3}/2'::sparsevec::halfvec(2), '[1]'::text::vector::text;
--> [[0,0.099975586]|[0,3]|[1]]
select array[1,null]::vector;
--> ERROR 22004
select array[[1]]::vector;
--> ERROR 22000
select '{}'::real[]::vector;
--> ERROR 22000
select array[1e39::float8]::vector;
--> ERROR 22000
select '{1:1}/16001'::sparsevec::vector;
--> ERROR 54000
select array[1::bigint]::vector;
--> ERROR 42846
select to_json('[1,2]'::vector), jsonb_build_array('{1:2}/3'::sparsevec), concat('[1]'::halfvec), row('[1,2]'::vector), 'v' || '[1]'::vector::text;
--> ["[1,2]"|["{1:2}/3"]|[1]|("[1,2]")|v[1]]
-- Functions and operators.
select a <-> b, a <#> b, a <=> b, a <+> b, inner_product(a, b), vector_l2_squared_distance(a, b), vector_norm(a) from (select '[3,4,0]'::vector a, '[0,3,4]'::vector b) t;
--> [5.0990195135927845|-12|0.52|8|12|26|5]
select a <-> b, a <#> b, a <=> b, a <+> b, l2_norm(a), l2_normalize(a) from (select '[3,4,0]'::halfvec a, '[0,3,4]'::halfvec b) t;
--> [5.0990195135927845|-12|0.52|8|5|[0.60009766,0.7998047,0]]
select a <-> b, a <#> b, a <=> b, a <+> b, a <-> a, a <+> '{}/3', l2_normalize(a) from (select '{1:3,2:4}/3'::sparsevec a, '{2:3,3:4}/3'::sparsevec b) t;
--> [5.0990195135927845|-12|0.52|8|0|7|{1:0.6,2:0.8}/3]
select '[0,0]'::vector <=> '[1,1]', '[3e38]'::vector <-> '[-3e38]', '[1,2]'::vector <-> '[1,3]'::halfvec, l2_normalize('[0,0]'::vector);
--> [NaN|Infinity|1|[0,0]]
select '[1]'::vector <-> '[1,2]';
--> ERROR 22000
select a + b, a - b, a * b, a || b, a || '[7]', vector_dims(a), binary_quantize(a - b) from (select '[3,1]'::vector a, '[0.5,2]'::vector b) t;
--> [[3.5,3]|[2.5,-1]|[1.5,2]|[3,1,0.5,2]|[3,1,7]|2|10]
select '[3e38]'::vector + '[3e38]';
--> ERROR 22003
select '[1e-7]'::halfvec * '[1e-7]';
--> ERROR 22003
select subvector(v, 2, 2), subvector(v, -1, 3), subvector(v, 3, 2147483647) from (select '[1,2,3,4]'::vector v) t;
--> [[2,3]|[1]|[3,4]]
select subvector('[1,2]'::vector, 3, 1);
--> ERROR 22000
select subvector('[1,2]'::vector, 1, -1);
--> ERROR 22000
select B'1100' <~> B'1010', B'1100' <%> B'1010', jaccard_distance('00', '00'), hamming_distance('', '');
--> [2|0.6666666666666667|1|0]
select B'1' <~> B'10';
--> ERROR 22000
select vector_avg(vector_combine(vector_accum('{0}', '[1,2]'), '{1,3,6}')), vector_avg('{0}');
--> [[2,4]|NULL]
-- Order and equality.
select string_agg(v::text, ' ' order by v) from unnest('{[2],"[1,0]",[1],[-1],"[1,-5]",[-2],[0]}'::vector[]) v;
--> [[-2] [-1] [0] [1] [1,-5] [1,0] [2]]
select string_agg(v::text, ' ' order by v) from unnest(array['{}/2','{1:1}/2','{2:1}/2','{1:-1}/2','{2:-1}/2','{}/1','{3:-1}/3','{1:2}/2']::sparsevec[]) v;
--> [{1:-1}/2 {}/1 {2:-1}/2 {}/2 {3:-1}/3 {2:1}/2 {1:1}/2 {1:2}/2]
select '[0]'::vector = '[-0]', vector_cmp('[1]', '[1,0]'), halfvec_lt('[1]', '[2]'), '[1]'::vector in ('[2]', '[1]'), greatest('[1]'::vector, '[2]');
--> [t|-1|t|t|[2]]
-- Tables.
create table item (id int primary key, kind int, v vector(2) unique default '[9,9]', h halfvec, s sparsevec(2), b bit(2));
insert into item values (1, 1, '[1,0]', '[1,0]', '{1:1}/2', '10'), (2, 1, array[0,2], '[0,2]'::vector, '[0,2]'::vector, '01'), (3, 2, null, null, null, null), (4, 2, '[0,0]', '[1]', '{}/2', '11');
insert into item (id, v) values (5, '[1,-0]');
--> ERROR 23505
insert into item (id, v) values (5, '[1]');
--> ERROR 22000
select avg(v), sum(v), count(distinct v), array_agg(v order by id), avg(h) filter (where id < 3), sum(v) filter (where id > 9) from item;
--> [[0.33333334,0.6666667]|[1,2]|3|{"[1,0]","[0,2]",NULL,"[0,0]"}|[0.5,1]|NULL]
select avg(h) from item;
--> ERROR 22000
select sum(h) from item;
--> ERROR 22000
select id, avg(v) over (order by id rows 1 preceding) from item;
--> [1|[1,0]]
--> [2|[0.5,1]]
--> [3|[0,2]]
--> [4|[0,0]]
select string_agg(id::text, ' ') from (select id from item order by v <=> '[1,3]') t;
--> [2 1 4 3]
select id, v <-> '[0,4]', s <#> '{2:3}/2', 1 - (v::halfvec(2) <=> '[0,1]') from item where kind > 0;
--> [1|4.123105625617661|-0|0]
--> [2|2|-6|1]
--> [3|NULL|NULL|NULL]
--> [4|4|-0|NaN]
select id from item order by h <-> '[1,1]' limit 1;
--> ERROR 22000
select id from item where id < 3 order by h <-> (select h from item where id = 2) limit 1;
--> [2]
select a.id, b.id from item a, lateral (select id from item where id <> a.id order by v <-> a.v, id limit 1) b;
--> [1|4]
--> [2|4]
--> [3|1]
--> [4|1]
select id from item where v = '[0,2]';
--> [2]
select v, count(*) from item group by v;
--> [NULL|1]
--> [[0,0]|1]
--> [[0,2]|1]
--> [[1,0]|1]
alter table item alter v type vector(3);
--> ERROR 22000
alter table item alter h type vector;
create view near as select id, v::halfvec(2) <=> '[1,1]' as distance, v from item;
select pg_get_viewdef('near') ~ 'halfvec\(2\) <=> ''\[1,1\]''::halfvec';
--> [t]
select attname, format_type(atttypid, atttypmod), atttypmod from pg_attribute where attrelid = 'item'::regclass and attnum > 2;
--> [b|bit(2)|2]
--> [h|vector|-1]
--> [s|sparsevec(2)|2]
--> [v|vector(2)|2]
-- Indexes.
create index by_cosine on item using hnsw (v vector_cosine_ops) with (m = 8, ef_construction = '32') where kind = 1;
create index by_default on item using ivfflat (v vector_l2_ops) with (lists = 2);
create index by_half on item using hnsw ((v::halfvec(2)) halfvec_ip_ops);
create index by_bits on item using hnsw ((binary_quantize(v)::bit(2)) bit_hamming_ops);
create index by_sparse on item using hnsw (s sparsevec_l1_ops);
select pg_get_indexdef(indexrelid), reloptions, amname, opcname from pg_index join pg_class c on c.oid = indexrelid join pg_am a on a.oid = relam join pg_opclass o on o.oid = indclass[0] where relname like 'by\_%';
--> [CREATE INDEX by_bits ON public.item USING hnsw (((binary_quantize(v))::bit(2)) bit_hamming_ops)|NULL|hnsw|bit_hamming_ops]
--> [CREATE INDEX by_cosine ON public.item USING hnsw (v vector_cosine_ops) WITH (m='8', ef_construction='32') WHERE (kind = 1)|{m=8,ef_construction=32}|hnsw|vector_cosine_ops]
--> [CREATE INDEX by_default ON public.item USING ivfflat (v) WITH (lists='2')|{lists=2}|ivfflat|vector_l2_ops]
--> [CREATE INDEX by_half ON public.item USING hnsw (((v)::halfvec(2)) halfvec_ip_ops)|NULL|hnsw|halfvec_ip_ops]
--> [CREATE INDEX by_sparse ON public.item USING hnsw (s sparsevec_l1_ops)|NULL|hnsw|sparsevec_l1_ops]
insert into item (id, kind) values (6, 1) returning v;
--> [[9,9]]
update item set v = v + '[1,1]' where id = 6 returning v;
--> [[10,10]]
reindex table item;
create index on item using hnsw (v);
--> ERROR 42704
create index on item using hnsw (v halfvec_l2_ops);
--> ERROR 42804
create index on item using ivfflat (v vector_l1_ops);
--> ERROR 42704
create index on item using hnsw (kind int4_ops);
--> ERROR 42704
create index on item (v vector_l2_ops);
--> ERROR 42704
create index on item using hnsw (h vector_l2_ops);
--> ERROR 22023
create index on item using hnsw (v vector_l2_ops, b bit_hamming_ops);
--> ERROR 0A000
create unique index on item using hnsw (v vector_l2_ops);
--> ERROR 0A000
create index on item using hnsw (v vector_l2_ops desc);
--> ERROR 0A000
create index on item using hnsw (v vector_l2_ops) with (m = 1);
--> ERROR 22023
create index on item using hnsw (v vector_l2_ops) with (m = 40);
--> ERROR 22023
create index on item using hnsw (v vector_l2_ops) with (m = many);
--> ERROR 22023
create index on item using hnsw (v vector_l2_ops) with (lists = 1);
--> ERROR 22023
create index on item using hnsw ((h::vector(2001)) vector_l2_ops);
--> ERROR 54000
show hnsw.ef_search;
--> [40]
set hnsw.ef_search = 0;
--> ERROR 22023
set ivfflat.probes = 10;
set hnsw.iterative_scan = strict_order;
-- As in a dump, with an empty search path.
select set_config('search_path', '', false);
--> []
create table public.dumped (v public.vector(2) default '[1,2]'::public.vector(2), a public.halfvec(1)[], check (public.vector_dims(v) = 2));
create view public.mean as select public.avg(v) as a, public.sum(v::public.halfvec(2)) operator(public.<->) '[0,0]' as d from public.dumped;
insert into public.dumped default values;
select *, pg_get_viewdef('public.mean') ~ 'public.avg.*public.sum.*::public.halfvec\(2\).*OPERATOR\(public.<->\)' from public.mean;
--> [[1,2]|2.23606797749979|t]
select pg_get_indexdef('public.by_half'::regclass), format_type(atttypid, atttypmod) from pg_attribute where attrelid = 'public.dumped'::regclass and attname = 'a';
--> [CREATE INDEX by_half ON public.item USING hnsw (((v)::public.halfvec(2)) public.halfvec_ip_ops)|public.halfvec(1)[]]
reset search_path;
drop extension vector;
--> ERROR 2BP01
drop extension vector cascade;
select string_agg(attname, ' ' order by attnum), (select count(*) from pg_index where indrelid = attrelid) from pg_attribute where attrelid = 'item'::regclass and attnum > 0 and not attisdropped group by attrelid;
--> [id kind b|1]
