-- A decimal number is rounded to REAL once, although its nearest DOUBLE PRECISION lies halfway between two REALs.
SELECT float4send('16777217.0000000001'::real), float4send('16777217'::real), float4send('-16777218.9999999999'::real)
--> [\x4b800001|\x4b800000|\xcb800001]
SELECT float4send(16777217.0000000001::real), float4send('82381273e-35'::real), float4send(' 1.0000000596046447754 '::real)
--> [\x4b800001|\x128289d1|\x3f800001]
SELECT float4send('7.0064923216240854e-46'::real), '3.4028235677973366e38'::real
--> [\x00000001|3.4028235e+38]
SELECT '340282356779733661637539395458142568448'::real
--> ERROR 22003
SELECT message FROM pg_input_error_info('1e999', 'real')
--> ["1e999" is out of range for type real]
-- The squares in a variance are not rounded.
SELECT trim_scale(var_samp(x) * 1e1000) FROM (VALUES (0), (3e-500), (-3e-500), (4e-500 - 1e-16383), (1e-16383 - 4e-500)) AS t (x)
--> [12]
-- A query fills parts of columns.
CREATE TYPE place AS (town text, codes int[])
CREATE TABLE parcel (id int DEFAULT 9, sizes int[], target place)
INSERT INTO parcel (sizes[1], sizes[2], target.town) SELECT n, n * 2, 'Oslo' FROM generate_series(1, 2) AS n RETURNING *
--> [9|{1,2}|(Oslo,)]
--> [9|{2,4}|(Oslo,)]
INSERT INTO parcel (id, target.codes[(SELECT 1)]) SELECT '4', '17' RETURNING *
--> [4|NULL|(,{17})]
INSERT INTO parcel (sizes[1], sizes[2]) SELECT 1
--> ERROR 42601
INSERT INTO parcel (sizes[1]) SELECT true
--> ERROR 42804
-- GROUPING belongs to the query whose columns it names.
CREATE TABLE sale (shop int, day int)
INSERT INTO sale VALUES (1, 5), (2, 5)
SELECT shop, day, (SELECT grouping(shop, day)) FROM sale GROUP BY ROLLUP (shop, day)
--> [1|5|0]
--> [1|NULL|1]
--> [2|5|0]
--> [2|NULL|1]
--> [NULL|NULL|3]
SELECT shop, (SELECT count(*) FROM generate_series(0, 3) AS n WHERE n > grouping(shop)) FROM sale GROUP BY CUBE (shop)
--> [1|3]
--> [2|3]
--> [NULL|2]
SELECT count(*) FROM sale GROUP BY ROLLUP (shop) HAVING EXISTS (SELECT WHERE grouping(shop) = 1)
--> [2]
SELECT (SELECT (SELECT grouping(shop) + sum(day))) FROM sale GROUP BY shop
--> [5]
--> [5]
SELECT (SELECT grouping(day)) FROM sale GROUP BY shop
--> ERROR 42803
SELECT (SELECT grouping(day)) FROM sale
--> ERROR 42803
SELECT 1 FROM sale WHERE (SELECT grouping(day)) = 0 GROUP BY day
--> ERROR 42803
SELECT sum(grouping(day)) FROM sale GROUP BY day
--> ERROR 42803
SELECT grouping(sum(day)) FROM sale GROUP BY day
--> ERROR 42803
CREATE VIEW levels AS SELECT shop, (SELECT grouping(shop)) AS level FROM sale GROUP BY ROLLUP (shop)
SELECT * FROM levels
--> [1|0]
--> [2|0]
--> [NULL|1]
-- A list of column definitions for rows without a named type.
SELECT b, a FROM unnest(ARRAY[(1, 'x'::text), (2, 'y'::text)]) AS t (a int, b text)
--> [x|1]
--> [y|2]
SELECT b FROM ROWS FROM (unnest(ARRAY[(1, 2)]) AS (a int, b int), generate_series(1, 2))
--> [2]
--> [NULL]
SELECT * FROM unnest(ARRAY[(1, 2)]) AS t (a int, b text)
--> ERROR 42804
CREATE VIEW pairs AS SELECT * FROM ROWS FROM (unnest(ARRAY[(1, 2)]) AS (a int, b int)) WITH ORDINALITY
SELECT b, ordinality FROM pairs
--> [2|1]
SELECT * FROM unnest(ARRAY[(1, 2)]) AS t (a int)
--> ERROR 42804
SELECT * FROM unnest(ARRAY[ROW('a', NULL)::place]) AS t (a text, b int[])
--> ERROR 42601
SELECT * FROM json_each('{}') AS t (a text, b json)
--> ERROR 42601
SELECT * FROM json_populate_record(NULL::record, '{"b": 2}') AS t (a int, b int)
--> [NULL|2]
SELECT * FROM jsonb_populate_record(NULL::record, NULL) AS t (a int, b int)
--> [NULL|NULL]
SELECT * FROM jsonb_populate_recordset(NULL::record, '[{"a": 1}, {"a": 2}]') AS t (a int)
--> [1]
--> [2]
SELECT * FROM json_populate_recordset(NULL::record, '[{"p": {"town": "Bern"}}]') AS t (p place, n int)
--> [(Bern,)|NULL]
SELECT * FROM json_populate_recordset(NULL::record, NULL) AS t (a int)
SELECT json_populate_record(NULL::record, '{}')
--> ERROR 0A000
-- The default of a view's computed column cannot be stored.
CREATE VIEW doubled AS SELECT shop, day * 2 AS twice FROM sale
ALTER VIEW doubled ALTER twice SET DEFAULT 8
INSERT INTO doubled (shop) VALUES (3)
--> ERROR 0A000
-- The types of parameters that PREPARE has inferred.
PREPARE of_shop AS SELECT day FROM sale WHERE shop = $1 AND $2
SELECT parameter_types, result_types FROM pg_prepared_statements
--> [{integer,boolean}|{integer}]
-- A role that does not exist is an invalid value of these settings.
SET ROLE nobody_at_all
--> ERROR 22023
SET SESSION AUTHORIZATION nobody_at_all
--> ERROR 22023
SELECT set_config('role', 'nobody_at_all', false)
--> ERROR 22023
-- A PREPARE TRANSACTION that fails rolls the transaction back. PostgreSQL refuses it for temporary tables.
BEGIN
INSERT INTO sale VALUES (7, 7)
CREATE TEMP TABLE scratch (n int)
PREPARE TRANSACTION 'first phase'
--> ERROR 0A000
SELECT count(*) FROM sale WHERE shop = 7
--> [0]
-- In VALUES, `table.*` stands for the table's columns. A view keeps those that it had.
CREATE TABLE word (n int, spelling text)
INSERT INTO word VALUES (1, 'one')
SELECT v.* FROM word, LATERAL (VALUES (word.*)) AS v
--> [1|one]
SELECT v.* FROM word AS w (a), LATERAL (VALUES (0, w.*), (5, w.*)) AS v
--> [0|1|one]
--> [5|1|one]
SELECT v.* FROM word, LATERAL (VALUES (word), (word.*::word)) AS v
--> [(1,one)]
--> [(1,one)]
SELECT v.* FROM sale LEFT JOIN word ON n = shop, LATERAL (VALUES (word.*)) AS v
--> [1|one]
--> [NULL|NULL]
SELECT v.* FROM generate_series(1, 1) AS g, LATERAL (VALUES (g.*)) AS v
--> [1]
SELECT * FROM word, LATERAL (VALUES (nothing.*)) AS v
--> ERROR 42P01
CREATE VIEW spread AS SELECT v.* FROM word, LATERAL (VALUES (word.*)) AS v
CREATE VIEW unspread AS SELECT n FROM word WHERE word IN (VALUES (word))
ALTER TABLE word ADD length int
ALTER TABLE word RENAME spelling TO letters
SELECT * FROM spread
--> [1|one]
SELECT substring(pg_get_viewdef(oid) FROM 'VALUES [^)]*') FROM pg_class WHERE relname LIKE '%spread'
--> [VALUES (word.*::word]
--> [VALUES (word.n,word.letters]
-- LIKE takes a composite type, the domains of a view's columns, and the comments of the indexes of keys.
CREATE DOMAIN positive AS int CHECK (VALUE > 0)
CREATE TYPE size AS (width positive, unit varchar(2))
CREATE TABLE sizes (id int, LIKE size INCLUDING ALL)
CREATE VIEW widths AS SELECT width FROM sizes
CREATE TABLE more_widths (LIKE widths)
SELECT attname, format_type(atttypid, atttypmod) FROM pg_attribute WHERE attrelid IN ('sizes'::regclass, 'more_widths'::regclass) AND attnum > 0
--> [id|integer]
--> [unit|character varying(2)]
--> [width|positive]
--> [width|positive]
INSERT INTO more_widths VALUES (0)
--> ERROR 23514
CREATE TABLE wrong (LIKE positive)
--> ERROR 42P01
CREATE TABLE model (id int PRIMARY KEY, code text UNIQUE, other text UNIQUE)
COMMENT ON INDEX model_pkey IS 'by id'
COMMENT ON INDEX model_code_key IS 'by code'
COMMENT ON CONSTRAINT model_other_key ON model IS 'not copied'
CREATE TABLE replica (first int, LIKE model INCLUDING ALL)
SELECT conname, obj_description(conindid, 'pg_class'), obj_description(oid, 'pg_constraint') FROM pg_constraint WHERE conrelid = 'replica'::regclass AND contype <> 'n'
--> [replica_code_key|by code|NULL]
--> [replica_other_key|NULL|NULL]
--> [replica_pkey|by id|NULL]
-- Aggregates made of the parts of built-in ones.
CREATE AGGREGATE mean(float8) (SFUNC = float8_accum, STYPE = float8[], FINALFUNC = float8_avg, INITCOND = '{0,0,0}')
CREATE AGGREGATE scatter(float8) (SFUNC = float8_accum, STYPE = float8[], FINALFUNC = float8_stddev_samp, INITCOND = '{0,0,0}')
CREATE AGGREGATE total(int) (SFUNC = int4_sum(bigint, int), STYPE = bigint)
SELECT mean(n), scatter(n), total(n), mean(n) FILTER (WHERE false), total(NULL) FROM (VALUES (1), (NULL), (4), (8)) AS t (n)
--> [4.333333333333333|3.5118845842842465|13|NULL|NULL]
SELECT float8_accum('{2,5,4.5}', 8), float8_var_pop('{2,5,4.5}'), int2_sum(NULL, 2::smallint)
--> [{3,13,24.666666666666668}|2.25|2]
-- In the hour that MSK skipped, it has its new offset; the zone of Moscow has the old one.
SELECT '2011-03-27 02:30 MSK'::timestamptz, timestamp '2011-03-27 02:30' AT TIME ZONE 'msk', '2011-03-27 02:30 Europe/Moscow'::timestamptz
--> [2011-03-26 22:30:00+00|2011-03-26 22:30:00+00|2011-03-26 23:30:00+00]
SELECT '2011-03-27 01:59 MSK'::timestamptz, '2011-03-27 03:00 MSK'::timestamptz, '2014-10-26 01:30 MSK'::timestamptz
--> [2011-03-26 22:59:00+00|2011-03-26 23:00:00+00|2014-10-25 22:30:00+00]
-- The text of an aclitem is checked, and gets its usual form.
SELECT ' "pg_monitor"=wr*w/pg_read_all_data '::aclitem, '=U/pg_monitor'::aclitem, 'group pg_monitor=/pg_monitor'::aclitem
--> [pg_monitor=r*w/pg_read_all_data|=U/pg_monitor|pg_monitor=/pg_monitor]
SELECT 'pg_monitor=q/pg_monitor'::aclitem
--> ERROR 22P02
SELECT 'nobody_at_all=r/pg_monitor'::aclitem
--> ERROR 42704
SELECT pg_input_is_valid(item, 'aclitem') FROM (VALUES ('=r/pg_monitor'), ('=r/'), ('pg_monitor'), ('=r/pg_monitor x')) AS t (item)
--> [f]
--> [f]
--> [f]
--> [t]
SELECT sql_error_code FROM pg_input_error_info('=r/nobody_at_all', 'pg_catalog.aclitem')
--> [42704]
-- A sequence is named by a constant.
CREATE SEQUENCE counter START 4
SELECT * FROM pg_get_sequence_data('counter')
--> [4|f]

-- A float lies halfway between two REALs, and a sum of finite numbers overflows.
SELECT n::real, (n - 1)::real, (-n)::real FROM (VALUES (9007199791611905::bigint)) AS t (n)
--> [9.0072e+15|9.007199e+15|-9.0072e+15]
SELECT float8_accum('{1,1e308,0}', 1e308)
--> ERROR 22003
SELECT var_pop(x) FROM (VALUES (1e308::float8), (1e308)) AS t (x)
--> ERROR 22003
SELECT var_pop(x) FROM (VALUES ('infinity'::float8), (1), (2)) AS t (x)
--> [NaN]
