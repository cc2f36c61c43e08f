-- Functions, literals and clauses of PostgreSQL 16 to 18.
select '0x1F'::int, '1_000'::bigint, '0b11'::numeric, to_bin(5), to_oct(-1), crc32('a'), crc32c('a'), reverse('\x0102'::bytea), 258::bytea, '\xff'::bytea::int;
--> [31|1000|3|101|37777777777|3904355907|3251651376|\x0201|\x00000102|255]
select erf(0), erfc(0), gamma(5), lgamma(1), to_number('XIV', 'RN'), 2.0 ^ -10, random(3, 3), random(1.5, 1.5), random_normal(2, 0);
--> [0|1|24|0|14|0.0009765625000000000|3|1.5|2]
select to_char(1, 'RN9.9');
--> ERROR 42601
select uuid_extract_version(uuidv7()), uuid_extract_version(uuidv4()), uuidv7() < uuidv7(), uuidv7('-1 day') < uuidv7();
--> [7|4|t|t]
select uuid_extract_timestamp('017F22E2-79B0-7CC3-98C4-DC0C0C07398F');
--> [2022-02-22 19:22:22+00]
select array_sort('{3,null,1}'::int[]), array_sort('{3,null,1}'::int[], true, false), array_reverse('{{1,2},{3,4}}'::int[]), array_sort(array_shuffle('{1,2,3}'::int[])), cardinality(array_sample('{1,2,3}'::int[], 2));
--> [{1,3,NULL}|{3,1,NULL}|{{3,4},{1,2}}|{1,2,3}|2]
select '[1:3]={1,2}'::int[];
--> ERROR 22P02
select any_value(a), max(row(a, b)), json_agg_strict(b), jsonb_object_agg_unique(b, a) filter (where b is not null) from (values (1, 'x'), (1, null)) v (a, b);
--> [1|(1,)|["x"]|{"x": 1}]
select pg_input_is_valid('12x', 'int'), pg_input_is_valid('abcd', 'varchar(3)'), pg_input_is_valid('{1}', 'int[]'), (pg_input_error_info('99999', 'int2')).sql_error_code;
--> [f|f|t|22003]
select date_add('2026-03-28 12:00Z', '1 day', 'Europe/Oslo'), timestamptz '2026-01-01 12:00+02' at local, to_timestamp('2026-01-01 EST', 'YYYY-MM-DD TZ');
--> [2026-03-29 11:00:00+00|2026-01-01 10:00:00|2026-01-01 05:00:00+00]
select 'abc' ^@ 'ab', 'a' is nfc normalized, unicode_assigned('a'), '\x0102'::bytea like '\x01'::bytea || '%', 'null'::jsonb::int, jsonb_strip_nulls('[1,null]', true);
--> [t|t|t|t|NULL|[1]]
select upper('éß' collate pg_c_utf8), upper('éß' collate pg_unicode_fast), casefold('Éß' collate pg_unicode_fast), casefold('ÉA' collate "C"), initcap('ǆa ßa' collate pg_unicode_fast);
--> [Éß|ÉSS|éss|Éa|ǅa Ssa]
create collation plain (provider = builtin, locale = 'C.UTF8');
select collprovider, colllocale from pg_collation where collname = 'plain';
--> [b|C.UTF-8]
create collation other (provider = builtin, locale = 'en_US');
--> ERROR 42809
select * from (select 1), (select 2);
--> [1|2]
create type pair as (a numeric, b int);
select (1.0, 1)::pair *= (1.00, 1)::pair, (1.0, null)::pair *= (1.0, null)::pair;
--> [f|t]
select '\x01'::bytea || '\x02', '\x01'::bytea || 'a'::text;
--> [\x0102|\x01a]
create view numbered as select * from rows from (jsonb_to_recordset('[{"a": 1}, {"a": 2}]') as (a int), generate_series(5, 5)) with ordinality;
select * from numbered;
--> [1|5|1]
--> [2|NULL|2]
-- NOT NULL of a domain is a constraint.
create domain positive as int constraint given not null check (value > 0);
select conname, contype, pg_get_constraintdef(oid) from pg_constraint where contypid = 'positive'::regtype;
--> [given|n|NOT NULL]
--> [positive_check|c|CHECK ((VALUE > 0))]
alter domain positive drop constraint given;
select null::positive;
--> [NULL]
alter domain positive add not null;
select null::positive;
--> ERROR 23502
alter domain positive rename constraint positive_not_null to needed;
select conname from pg_constraint where contypid = 'positive'::regtype;
--> [needed]
--> [positive_check]
-- Samples.
create table t as select generate_series(1, 2000) as n;
select count(*) between 350 and 650 from t tablesample bernoulli (25) repeatable (1);
--> [t]
select count(*) from (select n from t tablesample bernoulli (25) repeatable (1) except select n from t tablesample bernoulli (25) repeatable (1)) d;
--> [0]
select share, (select count(*) from t tablesample system (share)) from (values (0), (100)) v (share);
--> [0|0]
--> [100|2000]
select count(*) from t tablesample system ((select 100));
--> [2000]
select * from t tablesample system (101);
--> ERROR 2202H
select * from t tablesample system (1) repeatable (null);
--> ERROR 2202G
select * from t tablesample other (1);
--> ERROR 42704
create view sampled as select n from t tablesample system (50 * 2) repeatable (3);
select count(*), split_part(pg_get_viewdef('sampled'), 'FROM', 2) from sampled;
--> [2000| t TABLESAMPLE system ((50 * 2)) REPEATABLE (3);]
select * from sampled tablesample system (1);
--> ERROR 0A000
delete from sampled;
--> ERROR 55000
-- fuzzystrmatch
create extension fuzzystrmatch;
select soundex('Ashcraft'), soundex(''), difference('Anne', 'Andrew'), metaphone('Thompson', 10), metaphone('Knight school', 10);
--> [A226||2|0MPSN|NFTSKL]
select levenshtein('kitten', 'sitting'), levenshtein('é', 'ab', 2, 3, 4), levenshtein_less_equal('extensive', 'exhaustive', 2);
--> [3|6|3]
select levenshtein(repeat('a', 256), 'b');
--> ERROR 22023
