-- Arrays are compared by their elements first, and only then by their dimensions and bounds.
SELECT '{2}'::int[] < '{{1}}', '{{1,2},{3,4}}'::int[] < '{1,2,3,4}', '{{1},{5}}'::int[] < '{{1,2}}', '{1}'::int[] = '{{1}}'
--> [f|f|f|f]
CREATE TABLE shape (a int[] PRIMARY KEY, n int)
INSERT INTO shape VALUES ('{}'), ('{1}'), ('{2}'), ('{NULL}'), ('{{1}}'), ('{{{1}}}'), ('{{NULL}}'), ('{1,2}'), ('{{1,2}}'), ('{{1},{2}}'), ('{{1},{5}}'), ('{{1,NULL}}'), ('[0:0]={1}'), ('[2:2]={1}'), ('[0:0][1:1]={{1}}'), ('[1:1][2:2]={{1}}'), ('{1,2,3,4}'), ('{{1,2},{3,4}}'), ('{{0,9},{9,9}}')
SELECT string_agg(a::text, ' ') FROM (SELECT a FROM shape ORDER BY a) AS s
--> [{} {{0,9},{9,9}} [0:0]={1} {1} [2:2]={1} [0:0][1:1]={{1}} {{1}} [1:1][2:2]={{1}} {{{1}}} {1,2} {{1,2}} {{1},{2}} {1,2,3,4} {{1,2},{3,4}} {{1},{5}} {{1,NULL}} {2} {NULL} {{NULL}}]
SELECT string_agg(a::text, ' ') FROM (SELECT a FROM shape ORDER BY a DESC LIMIT 6) AS s
--> [{{NULL}} {NULL} {2} {{1,NULL}} {{1},{5}} {{1,2},{3,4}}]
SELECT min(a), max(a), count(DISTINCT a) FROM shape WHERE a <> '{}'
--> [{{0,9},{9,9}}|{{NULL}}|18]
SELECT a FROM shape WHERE a >= '{1,2}' AND a < '{2}'
--> [{1,2,3,4}]
--> [{1,2}]
--> [{{1,2},{3,4}}]
--> [{{1,2}}]
--> [{{1,NULL}}]
--> [{{1},{2}}]
--> [{{1},{5}}]
SELECT a FROM shape WHERE a < '{{1}}'
--> [[0:0]={1}]
--> [[0:0][1:1]={{1}}]
--> [[2:2]={1}]
--> [{1}]
--> [{{0,9},{9,9}}]
--> [{}]
SELECT a FROM shape WHERE a = '{{1}}'
--> [{{1}}]
SELECT a, rank() OVER (ORDER BY a), (SELECT count(*) FROM shape AS s WHERE s.a < shape.a) FROM shape
--> [[0:0]={1}|3|2]
--> [[0:0][1:1]={{1}}|6|5]
--> [[1:1][2:2]={{1}}|8|7]
--> [[2:2]={1}|5|4]
--> [{1,2,3,4}|13|12]
--> [{1,2}|10|9]
--> [{1}|4|3]
--> [{2}|17|16]
--> [{NULL}|18|17]
--> [{{0,9},{9,9}}|2|1]
--> [{{1,2},{3,4}}|14|13]
--> [{{1,2}}|11|10]
--> [{{1,NULL}}|16|15]
--> [{{1},{2}}|12|11]
--> [{{1},{5}}|15|14]
--> [{{1}}|7|6]
--> [{{NULL}}|19|18]
--> [{{{1}}}|9|8]
--> [{}|1|0]
SELECT greatest('{2}'::int[], '{{1}}'), ROW('{2}'::int[]) < ROW('{{1}}'::int[]), '{b}'::text[] < '{{a}}', '{NaN}'::float8[] < '{{1}}'
--> [{2}|f|f|f]
SELECT '{b}'::text[] COLLATE "C" < '{{a}}', ARRAY[ROW(2, 1)] < ARRAY[[ROW(1, 1)]]
--> [f|f]
CREATE TYPE size AS ENUM ('s', 'm', 'l')
CREATE TYPE crate AS (contents int[], size size)
SELECT '{m}'::size[] < '{{s}}', '{l}'::size[] < '{{m}}', ('{2}', 's')::crate < ('{{1}}', 'l')::crate, ARRAY[('{1}', 'l')::crate, NULL] < ARRAY[('{1}', 'm')::crate]
--> [f|f|f|f]
CREATE TABLE crated (c crate, a int[])
CREATE INDEX ON crated (a DESC, c)
INSERT INTO crated SELECT (a, 's')::crate, a FROM shape
SELECT string_agg(a::text, ' ') FROM (SELECT a FROM crated ORDER BY c) AS s
--> [{} {{0,9},{9,9}} [0:0]={1} {1} [2:2]={1} [0:0][1:1]={{1}} {{1}} [1:1][2:2]={{1}} {{{1}}} {1,2} {{1,2}} {{1},{2}} {1,2,3,4} {{1,2},{3,4}} {{1},{5}} {{1,NULL}} {2} {NULL} {{NULL}}]
SELECT a FROM crated WHERE a > '{1,2,3}' ORDER BY a DESC LIMIT 5
--> [{2}]
--> [{NULL}]
--> [{{1,NULL}}]
--> [{{1},{5}}]
--> [{{NULL}}]
CREATE TABLE parted (a int[]) PARTITION BY RANGE (a)
CREATE TABLE low PARTITION OF parted FOR VALUES FROM (MINVALUE) TO ('{2}')
CREATE TABLE high PARTITION OF parted FOR VALUES FROM ('{2}') TO (MAXVALUE)
INSERT INTO parted SELECT a FROM shape WHERE array_ndims(a) IS NULL OR array_ndims(a) = 1 OR a >= '{2}'
SELECT count(*) FROM low
--> [6]
SELECT count(*) FROM parted WHERE a < '{2}'
--> [6]
SELECT string_agg(a::text, ' ') FROM (SELECT a FROM parted ORDER BY a) AS s
--> [{} [0:0]={1} {1} [2:2]={1} {1,2} {1,2,3,4} {2} {NULL} {{NULL}}]
