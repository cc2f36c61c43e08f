-- Arrays whose subscripts do not begin at 1.
SELECT a, a[0], a[1], a[3], a[0:1], a[:0], array_dims(a), array_lower(a, 1), array_upper(a, 1), to_json(a) FROM (SELECT '[0:2]={a,b,c}'::text[]) t (a)
--> [[0:2]={a,b,c}|a|b|NULL|{a,b}|{a}|[0:2]|0|2|["a","b","c"]]
SELECT a, a[0][5], a[1], a[1:][6:], array_lower(a, 2), ARRAY(SELECT generate_subscripts(a, 2)) FROM (SELECT '[0:1][5:6]={{1,2},{3,4}}'::int[]) t (a)
--> [[0:1][5:6]={{1,2},{3,4}}|1|NULL|{{4}}|5|{5,6}]
SELECT a || 9, 9 || a, a || a, ARRAY[7] || a, array_remove(a, 1), array_replace(a, 1, 5), array_position(a, 1), array_positions(a, 2) FROM (SELECT '[-1:0]={1,2}'::int[]) t (a)
--> [[-1:1]={1,2,9}|[-1:1]={9,1,2}|[-1:2]={1,2,1,2}|{7,1,2}|[-1:-1]={2}|[-1:0]={5,2}|-1|{0}]
SELECT a::text[], a::numeric(3, 1)[], array_reverse(a), array_sort(a, true), trim_array(a, 1), ARRAY[a, a], ARRAY[a, a] || a, array_dims(array_shuffle(a)) FROM (SELECT '[-1:0]={1,2}'::int[]) t (a)
--> [[-1:0]={1,2}|[-1:0]={1.0,2.0}|[-1:0]={2,1}|[-1:0]={2,1}|{1}|[1:2][-1:0]={{1,2},{1,2}}|[1:3][-1:0]={{1,2},{1,2},{1,2}}|[-1:0]]
SELECT ARRAY['[0:0]={1}'::int[], '{1}']
--> ERROR 2202E
SELECT array_fill(7, '{2,1}', '{0,3}'), '[1:1]={1}'::int[], '[2]={1,2}'::int[], '1 2'::int2vector::int2[], '1 2'::int2vector = '1 2'
--> [[0:1][3:3]={{7},{7}}|{1}|{1,2}|[0:1]={1,2}|t]
SELECT '[1:0]={}'::int[]
--> ERROR 2202E
SELECT '[0:2]={1}'::int[]
--> ERROR 22P02
SELECT '[2147483647:2147483647]={1}'::int[]
--> ERROR 54000
SELECT '[0:0]={1}'::int[] = '{1}', '[0:0]={1}'::int[] = '[0:0]={1}', '[0:0]={1}'::int[] @> '{1}', '[0:0]={NaN}'::float8[] = '[0:0]={NaN}'
--> [f|t|t|t]
CREATE TYPE pair AS (n int, a int[])
CREATE TABLE t (id int PRIMARY KEY, a int[] UNIQUE, m int[], p pair[], at timestamp)
INSERT INTO t (id, a) VALUES (1, '{1}'), (2, '[0:0]={1}'), (3, '[2:2]={1}'), (4, '[0:1]={1,0}'), (5, NULL)
INSERT INTO t (id, a) VALUES (6, '[0:0]={1}')
--> ERROR 23505
SELECT array_agg(id ORDER BY a), count(DISTINCT a), min(a), max(a), ARRAY(SELECT id FROM t WHERE a > '[0:0]={1}' ORDER BY a) FROM t
--> [{2,1,3,4,5}|4|[0:0]={1}|[0:1]={1,0}|{1,3,4}]
SELECT t.id, u.id FROM t JOIN t u ON t.a || '{}' = u.a || '{}'
--> [1|1]
--> [2|2]
--> [3|3]
--> [4|4]
--> [5|5]
UPDATE t SET a[-1] = id, m[2][0] = id, p[0].a[3] = id
UPDATE t SET a[3:4] = '{8,9,10}', m[2:2][0:0] = '{0}' WHERE id = 5
SELECT id, a, m, p, p[0].a[3] FROM t
--> [1|[-1:1]={1,NULL,1}|[2:2][0:0]={{1}}|[0:0]={"(,[3:3]={1})"}|1]
--> [2|[-1:0]={2,1}|[2:2][0:0]={{2}}|[0:0]={"(,[3:3]={2})"}|2]
--> [3|[-1:2]={3,NULL,NULL,1}|[2:2][0:0]={{3}}|[0:0]={"(,[3:3]={3})"}|3]
--> [4|[-1:1]={4,1,0}|[2:2][0:0]={{4}}|[0:0]={"(,[3:3]={4})"}|4]
--> [5|[-1:4]={5,NULL,NULL,NULL,8,9}|[2:2][0:0]={{0}}|[0:0]={"(,[3:3]={5})"}|5]
UPDATE t SET m = NULL
UPDATE t SET m[0:1][1:3] = '{1,2,3,4,5,6}'
UPDATE t SET m[:][2:] = '{{0,0},{7,7}}', m[1][1] = 9 WHERE id = 1 RETURNING m
--> [[0:1][1:3]={{1,0,0},{9,7,7}}]
UPDATE t SET m[2][1] = 1
--> ERROR 2202E
UPDATE t SET m[1] = 1
--> ERROR 2202E
UPDATE t SET m[0:1] = '{1}'
--> ERROR 2202E
UPDATE t SET a[2147483647] = 1
--> ERROR 54000
CREATE FUNCTION squares() RETURNS int[] LANGUAGE plpgsql AS 'DECLARE a int[]; BEGIN FOR i IN 0..3 LOOP a[i] := i * i; END LOOP; a[-2] := a[3]; RETURN a; END'
CREATE FUNCTION grid() RETURNS int[] LANGUAGE plpgsql AS 'DECLARE a int[] := array_fill(0, ARRAY[2, 2], ARRAY[0, 0]); BEGIN a[0][1] := 5; RETURN a; END'
CREATE FUNCTION slices() RETURNS SETOF int[] LANGUAGE plpgsql AS 'DECLARE a int[]; BEGIN FOREACH a SLICE 1 IN ARRAY grid() LOOP RETURN NEXT a; END LOOP; FOR i IN 2..40 LOOP a[i] := i; END LOOP; RETURN NEXT ARRAY[a[0], a[40]]; END'
SELECT squares(), grid(), slices()
--> [[-2:3]={9,NULL,0,1,4,9}|[0:1][0:1]={{0,5},{0,0}}|[0:1]={0,0}]
--> [[-2:3]={9,NULL,0,1,4,9}|[0:1][0:1]={{0,5},{0,0}}|[0:1]={0,5}]
--> [[-2:3]={9,NULL,0,1,4,9}|[0:1][0:1]={{0,5},{0,0}}|{0,40}]
