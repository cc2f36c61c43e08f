-- An expression has its whole type, and a CHAR(n) its padding.
CREATE TABLE t (id int PRIMARY KEY, c char(5), d char(3), cs char(3)[], v varchar(5));
INSERT INTO t VALUES (1, 'ab', 'ab', '{a,"b "}', 'ab '), (2, NULL, 'x', NULL, NULL);
CREATE INDEX ON t (c);
CREATE TYPE pair AS (c char(3), n int);
CREATE DOMAIN code AS char(4);
CREATE TABLE u (p pair, ps pair[], k code);
INSERT INTO u VALUES ('(a,1)', '{"(b,2)"}', 'k');

-- Where the spaces show.
SELECT concat('[', c, d, ']'), concat_ws('|', c, d), format('%s|%L|%I', c, d, d), octet_length(c), length(c), bit_length(c), c || '|', c::text, upper(c), quote_literal(c), quote_nullable(c), c::varchar, c::name, c::char(7), c::bpchar FROM t;
--> [[ab   ab ]|ab   |ab |ab   |'ab '|"ab "|5|2|16|ab||ab|AB|'ab'|'ab'|ab|ab|ab     |ab   ]
--> [[x  ]|x  ||'x  '|"x  "|NULL|NULL|NULL|NULL|NULL|NULL|NULL|NULL|NULL|NULL|NULL|NULL]
SELECT row_to_json(t), to_jsonb(t), to_json(c), json_build_object(d, c), jsonb_build_array(c, cs), array_to_json(cs) FROM t;
--> [{"id":1,"c":"ab   ","d":"ab ","cs":["a  ","b  "],"v":"ab "}|{"c": "ab   ", "d": "ab ", "v": "ab ", "cs": ["a  ", "b  "], "id": 1}|"ab   "|{"ab " : "ab   "}|["ab   ", ["a  ", "b  "]]|["a  ","b  "]]
--> [{"id":2,"c":null,"d":"x  ","cs":null,"v":null}|{"c": null, "d": "x  ", "v": null, "cs": null, "id": 2}|NULL|{"x  " : null}|[null, null]|NULL]
SELECT t, t::text, ROW(c, d), ROW(c)::text, ARRAY[c], ARRAY[c, d], ARRAY[c]::text, ARRAY[c]::text[], cs, cs::text, cs[1], concat(cs[1], '|'), array_to_string(cs, '|'), cs || d, (t).c, concat((t).c, '|') FROM t;
--> [(1,"ab   ","ab ","{""a  "",""b  ""}","ab ")|(1,"ab   ","ab ","{""a  "",""b  ""}","ab ")|("ab   ","ab ")|("ab   ")|{"ab   "}|{"ab   ","ab "}|{"ab   "}|{ab}|{"a  ","b  "}|{"a  ","b  "}|a  |a  ||a  |b  |{"a  ","b  ","ab "}|ab   |ab   |]
--> [(2,,"x  ",,)|(2,,"x  ",,)|(,"x  ")|()|{NULL}|{NULL,"x  "}|{NULL}|{NULL}|NULL|NULL|NULL|||NULL|{"x  "}|NULL||]
SELECT p, ps, p::text, (p).c, concat((p).c, k, (ps[1]).c, '|'), to_json(u), k, u, ROW('z', 1)::pair, '(z,1)'::pair::text FROM u;
--> [("a  ",1)|{"(\"b  \",2)"}|("a  ",1)|a  |a  k   b  ||{"p":{"c":"a  ","n":1},"ps":[{"c":"b  ","n":2}],"k":"k   "}|k   |("(""a  "",1)","{""(\\""b  \\"",2)""}","k   ")|("z  ",1)|("z  ",1)]
SELECT json_agg(c ORDER BY id), json_object_agg(d, c ORDER BY id), array_agg(c ORDER BY id), array_agg(DISTINCT d ORDER BY d), string_agg(c, '|'), max(c), concat(min(d), '|'), mode() WITHIN GROUP (ORDER BY d) FROM t;
--> [["ab   ", null]|{ "ab " : "ab   ", "x  " : null }|{"ab   ",NULL}|{"ab ","x  "}|ab|ab   |ab ||ab ]
SELECT concat(x, '|'), x FROM t, unnest(cs) x;
--> [a  ||a  ]
--> [b  ||b  ]
SELECT lag(c) OVER (ORDER BY id), concat(lag(c, 1, d) OVER (ORDER BY id), '|'), concat(max(c) OVER (), '|') FROM t;
--> [NULL|ab ||ab   |]
--> [ab   |ab   ||ab   |]
SELECT concat(VARIADIC cs), concat((SELECT c), '|'), ARRAY(SELECT d FROM t ORDER BY id) FROM t;
--> [NULL|||{"ab ","x  "}]
--> [a  b  |ab   ||{"ab ","x  "}]

-- Values of different lengths.
SELECT coalesce(c, d), concat(coalesce(c, d), '|'), concat(coalesce(c, d)::text, '|'), coalesce(c, d) || '|', coalesce(c, 'no '), CASE WHEN id = 1 THEN c END, greatest(c, d), nullif(c, 'x'), length(coalesce(c, d)), concat(coalesce(c, d)::char(2), '|'), concat(coalesce(c, v), '|'), concat(coalesce(v, c), '|') FROM t;
--> [ab   |ab   ||ab||ab||ab   |ab   |ab   |ab   |2|ab||ab   ||ab |]
--> [x  |x  ||x||x||no |NULL|x  |NULL|1|x |||||]
SELECT concat(x, '|') FROM (SELECT c FROM t UNION ALL SELECT d FROM t) s (x);
--> [ab   |]
--> [ab |]
--> [x  |]
--> [|]
SELECT count(*) FROM (SELECT c FROM t UNION SELECT d FROM t) s;
--> [3]
SELECT c FROM t UNION SELECT c FROM t;
--> [NULL]
--> [ab   ]
SELECT c FROM t EXCEPT SELECT 'q'::char(2);
--> [NULL]
--> [ab   ]
SELECT x, concat(x, '|') FROM (VALUES ('a'::char(2)), ('b'::char(3))) v (x);
--> [a |a |]
--> [b  |b  |]
WITH RECURSIVE r (x, n) AS (SELECT 'a'::char(3), 1 UNION ALL SELECT x, n + 1 FROM r WHERE n < 2) SELECT concat(x, '|') FROM r;
--> [a  |]
--> [a  |]
SELECT concat(c, '|') FROM t GROUP BY c;
--> [ab   |]
--> [|]
SELECT 'a  '::bpchar, concat('a  '::bpchar, 'b '::text::bpchar, '|'), 'a  '::bpchar = 'a', char 'abc', concat('a'::char(3), '|'), concat(1::char(3), '|'), 'a  '::bpchar::text;
--> [a  |a  b ||t|abc|a  ||1  ||a]
SELECT id FROM t WHERE c = 'ab   ' AND c = d AND c = v AND c IN ('ab ', 'x') AND c = ANY ('{"ab  "}') AND d = coalesce(c, d);
--> [1]

-- Patterns see the spaces.
SELECT c LIKE 'ab', c LIKE 'ab   ', c LIKE 'ab%', c LIKE 'ab_%', c LIKE 'ab %', c LIKE '%b', c ILIKE 'AB___', c ~ 'b$', c ~ 'b +$', c !~* 'B$', c SIMILAR TO 'ab', c LIKE ANY (ARRAY['ab']), 'ab' LIKE c, c NOT LIKE 'ab', c LIKE 'ab' ESCAPE '#', regexp_replace(c, '$', '|'), c LIKE v || '%' FROM t;
--> [NULL|NULL|NULL|NULL|NULL|NULL|NULL|NULL|NULL|NULL|NULL|NULL|NULL|NULL|NULL|NULL|NULL]
--> [f|t|t|t|t|f|t|f|t|t|f|f|t|t|f|ab||t]
SELECT id FROM t WHERE c LIKE 'a%';
--> [1]
SELECT id FROM t WHERE c LIKE 'ab';
SELECT id FROM t WHERE c LIKE 'ab %';
--> [1]
SELECT id FROM t WHERE c LIKE '%b';

-- Routines.
CREATE FUNCTION bracket(x char) RETURNS text LANGUAGE sql IMMUTABLE AS $$ SELECT concat('[', x, ']') $$;
CREATE FUNCTION any_json(x anyelement) RETURNS json LANGUAGE plpgsql AS $$ BEGIN RETURN to_json(x); END $$;
CREATE FUNCTION first() RETURNS char LANGUAGE sql AS 'SELECT c FROM t WHERE id = 1';
CREATE FUNCTION every() RETURNS SETOF char LANGUAGE sql STABLE AS 'SELECT d FROM t';
CREATE FUNCTION variables() RETURNS text LANGUAGE plpgsql AS $$ DECLARE a char(4) = 'a'; b bpchar; x text; r record; w t; BEGIN SELECT c, c INTO b, x FROM t WHERE id = 1; SELECT c, cs INTO r FROM t WHERE id = 1; SELECT * INTO w FROM t WHERE id = 1; x = x || (b = 'ab')::text || (r.cs[1] = 'a'); RETURN concat(a, b, x, r.c, w.c, to_json(r), w); END $$;
SELECT bracket(c), any_json(c), first(), concat(first(), '|'), first() = 'ab', variables(), bracket('a ') FROM t;
--> [[]|NULL|ab   |ab   ||t|a   ab   abtruetrueab   ab   {"c":"ab   ","cs":["a  ","b  "]}(1,"ab   ","ab ","{""a  "",""b  ""}","ab ")|[a ]]
--> [[ab   ]|"ab   "|ab   |ab   ||t|a   ab   abtruetrueab   ab   {"c":"ab   ","cs":["a  ","b  "]}(1,"ab   ","ab ","{""a  "",""b  ""}","ab ")|[a ]]
SELECT concat(e, '|') FROM every() e;
--> [ab |]
--> [x  |]
CREATE TABLE log (entry jsonb, line text);
CREATE FUNCTION audit() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN INSERT INTO log VALUES (to_jsonb(NEW), concat(NEW.c, '|', NEW::text)); NEW.v = NEW.c; RETURN NEW; END $$;
CREATE TRIGGER audit BEFORE INSERT ON t FOR EACH ROW EXECUTE FUNCTION audit();
INSERT INTO t (id, c) VALUES (3, 'n ') RETURNING c, concat(v, '|');
--> [n    |n|]
TABLE log;
--> [{"c": "n    ", "d": null, "v": null, "cs": null, "id": 3}|n    |(3,"n    ",,,)]
PREPARE q (char, char(4)) AS SELECT concat($1, $2, '|');
EXECUTE q ('a ', 'b'::char(3));
--> [a b  |]

-- Storing.
INSERT INTO t (id, d, v) SELECT 4, coalesce(c, d), NULL FROM t WHERE id = 1 RETURNING d, concat(d, '|');
--> [ab |ab |]
CREATE TABLE copy AS SELECT max(c) AS m, array_agg(d ORDER BY id) AS a FROM t;
TABLE copy;
--> [n    |{"ab ","x  ",NULL,"ab "}]
CREATE TABLE free (b bpchar);
INSERT INTO free VALUES ('a  ');
CREATE UNIQUE INDEX ON free (b);
INSERT INTO free VALUES ('a ');
--> ERROR 23505
INSERT INTO free SELECT d FROM t WHERE id = 2;
SELECT b, concat(b, '|'), b || '|' FROM free;
--> [a  |a  ||a|]
--> [x  |x  ||x|]
SELECT b FROM free WHERE b = 'a';
--> [a  ]
CREATE TABLE mixed AS SELECT coalesce(c, d) AS b, ARRAY[c, d] AS bs, id FROM t;
UPDATE mixed SET id = id + 1;
SELECT * FROM mixed WHERE b IN ('ab', 'x');
--> [ab   |{"ab   ","ab "}|2]
--> [ab |{NULL,"ab "}|5]
--> [x  |{NULL,"x  "}|3]

-- Other types that their values do not tell.
CREATE EXTENSION hstore;
CREATE TABLE h (id oid, traits hstore, more hstore[], r real, n cidr);
INSERT INTO h VALUES (1, 'color=>red', ARRAY['a=>1'::hstore], 1e6, '10.0.0.1/32');
SELECT to_jsonb(h), row_to_json(h), jsonb_build_object('t', traits), json_build_array(more), to_json(more), to_json(r), to_json(n), to_json(traits) FROM h;
--> [{"n": "10.0.0.1/32", "r": 1000000, "id": "1", "more": [{"a": "1"}], "traits": {"color": "red"}}|{"id":"1","traits":{"color": "red"},"more":[{"a": "1"}],"r":1e+06,"n":"10.0.0.1/32"}|{"t": {"color": "red"}}|[[{"a": "1"}]]|[{"a": "1"}]|1e+06|"10.0.0.1/32"|{"color": "red"}]
SELECT json_agg(h), jsonb_agg(traits), json_object_agg(r, traits) FROM h;
--> [[{"id":"1","traits":{"color": "red"},"more":[{"a": "1"}],"r":1e+06,"n":"10.0.0.1/32"}]|[{"color": "red"}]|{ "1e+06" : {"color": "red"} }]
SELECT h, h::text, concat(r, n), format('%s', r), array_to_string(ARRAY[r], ''), ARRAY[n], quote_literal(r), hstore(ROW(r, 'a'::char(2))) FROM h;
--> [(1,"""color""=>""red""","{""\\""a\\""=>\\""1\\""""}",1e+06,10.0.0.1/32)|(1,"""color""=>""red""","{""\\""a\\""=>\\""1\\""""}",1e+06,10.0.0.1/32)|1e+0610.0.0.1/32|1e+06|1e+06|{10.0.0.1/32}|'1e+06'|"f1"=>"1e+06", "f2"=>"a "]
CREATE TYPE mood AS ENUM ('ok');
CREATE FUNCTION mood_json(mood) RETURNS json RETURN '{"own": 1}'::json;
CREATE CAST (mood AS json) WITH FUNCTION mood_json(mood);
SELECT to_json('ok'::mood), jsonb_build_array('ok'::mood), json_agg('ok'::mood);
--> [{"own": 1}|[{"own": 1}]|[{"own": 1}]]

-- nullif keeps the type of its first argument.
SELECT nullif(0.1::real, 0)::text, nullif(0.5::real, 0.5), nullif(0.1::real, 0.1), nullif(date '2020-01-01', timestamptz '2020-01-02'), nullif(date '2020-01-01', timestamp '2020-01-01'), nullif(timestamp '2020-01-01', now()), nullif(1, 1.5), nullif(r + r, 0) FROM h;
--> [0.1|NULL|0.1|2020-01-01|NULL|2020-01-01 00:00:00|1|2e+06]
SELECT pg_typeof(nullif(r, 0)), pg_typeof(nullif(1, r)), pg_typeof(nullif(1::int2, 1::int8)), pg_typeof(nullif(1, 1.0)), pg_typeof(nullif('a'::varchar, 'b')), pg_typeof(nullif('a'::name, 'b'::text)), pg_typeof(nullif('a'::name, 'b')), pg_typeof(nullif('a'::char, 'b'::text)) FROM h;
--> [real|double precision|smallint|numeric|text|name|name|text]

-- An entry of a row is computed once.
CREATE SEQUENCE s;
SELECT (nextval('s'), 1) < (2, 0), (nextval('s'), 1) >= (2, 1), currval('s');
--> [t|t|2]

-- Arrays of other texts, and national strings.
SELECT pg_typeof(array_append(vs, v)), pg_typeof(vs || vs), pg_typeof(vs || 'a'::text), pg_typeof(unnest(vs)), pg_typeof(unnest(ARRAY['a'::name])), N'a ' = 'a', pg_typeof(N'a') FROM (SELECT ARRAY[v] AS vs, v FROM t WHERE id = 1) s;
--> [character varying[]|character varying[]|character varying[]|character varying|name|t|character]

-- Bit strings in hexadecimal.
SELECT length(X'41'), X'41'::text, X'41'::int, X'F', X'41' = B'01000001', pg_typeof(x'');
--> [8|01000001|65|1111|t|bit]

-- A cast in a branch fails only if the branch is taken.
SELECT CASE WHEN 'x' ~ '^[0-9]+$' THEN 'x'::text::int END, coalesce(1, 'x'::text::int), CASE WHEN false THEN 70000::int2 END, CASE WHEN false THEN '1000'::numeric(2) END;
--> [NULL|1|NULL|NULL]
SELECT CASE WHEN '1' ~ '^[0-9]+$' THEN '1'::text::int END;
--> [1]
SELECT CASE WHEN '2' ~ '^[0-9]+$' THEN '2'::text::int END;
--> [2]
SELECT CASE WHEN '3' ~ '^[0-9]+$' THEN '3'::text::int END;
--> [3]
SELECT CASE WHEN 'y' ~ '^[0-9]+$' THEN 'y'::text::int END;
--> [NULL]
SELECT CASE WHEN true THEN 'x'::text::int END;
--> ERROR 22P02
SELECT CASE WHEN false THEN 'x'::int END;
--> ERROR 22P02
SELECT CASE WHEN false THEN 70000 END::int2, CASE WHEN false THEN ('x' || '')::int END, CASE WHEN false THEN ARRAY['x'::text]::int[] END;
--> [NULL|NULL|NULL]

-- Two aliases of one expression are two keys.
SELECT a AS x, a AS y FROM (VALUES (1)) AS v (a) GROUP BY GROUPING SETS ((x), (y));
--> [1|NULL]
--> [NULL|1]
SELECT a + 1, a + 1, a + 1, grouping(a + 1) FROM (VALUES (1)) AS v (a) GROUP BY ROLLUP (1, 2);
--> [2|2|2|0]
--> [2|NULL|2|0]
--> [NULL|NULL|NULL|1]
SELECT a, a AS y FROM (VALUES (1)) AS v (a) GROUP BY GROUPING SETS ((a), (y)) ORDER BY y;
--> [1|NULL]
--> [NULL|1]
SELECT a + 1, a + 1 AS y FROM (VALUES (1)) AS v (a) GROUP BY GROUPING SETS ((a + 1), (y));
--> [2|NULL]
--> [NULL|2]

-- DEFAULT in an UPDATE of a view is the view's default.
CREATE TABLE base (id serial PRIMARY KEY, n int DEFAULT 5, m int DEFAULT 6);
INSERT INTO base VALUES (1, 1, 1);
CREATE VIEW plain AS SELECT * FROM base;
ALTER VIEW plain ALTER m SET DEFAULT 7;
CREATE VIEW above AS SELECT * FROM plain;
UPDATE plain SET n = DEFAULT, m = DEFAULT RETURNING *;
--> [1|NULL|7]
UPDATE above SET m = DEFAULT RETURNING *;
--> [1|NULL|NULL]
INSERT INTO plain VALUES (1) ON CONFLICT (id) DO UPDATE SET n = DEFAULT RETURNING *;
--> [1|NULL|NULL]
INSERT INTO above (id) VALUES (2) RETURNING *;
--> [2|5|7]
