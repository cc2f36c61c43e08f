-- A routine assigns to the same parts of a value as UPDATE.
CREATE EXTENSION hstore
CREATE TYPE pin AS (place point, area box, tags hstore, list int[])
CREATE DOMAIN east AS point CHECK (VALUE[0] > 0)
CREATE DOMAIN few AS int[] CHECK (cardinality(VALUE) < 4)
CREATE DOMAIN object AS jsonb CHECK (NOT VALUE ? 'no')
CREATE FUNCTION after(type text, value text, assignment text) RETURNS text LANGUAGE plpgsql AS $$ BEGIN EXECUTE format('DO %L', format('DECLARE v %1$s := %2$L::%1$s; BEGIN %3$s; PERFORM set_config(''test.v'', coalesce(v::text, ''none''), false); END', type, value, assignment)); RETURN current_setting('test.v'); END $$
SELECT after('point', '(1,2)', $$v[0] := 5$$)
--> [(5,2)]
SELECT after('point', '(1,2)', $$v[1] = '2.5'$$)
--> [(1,2.5)]
SELECT after('point', '(1,2)', $$v[2] := 5$$)
--> ERROR 2202E
SELECT after('point', '(1,2)', $$v[-1] := 5$$)
--> ERROR 2202E
SELECT after('point', '(1,2)', $$v[NULL] := 5$$)
--> ERROR 22004
SELECT after('point', '(1,2)', $$v[0] := NULL$$)
--> [(1,2)]
SELECT after('point', '(1,2)', $$v[0.6] := 7$$)
--> [(1,7)]
SELECT after('point', '(1,2)', $$v[0] := 'x'$$)
--> ERROR 22P02
SELECT after('point', '(1,2)', $$v[0][0] := 1$$)
--> ERROR 2202E
SELECT after('point', '(1,2)', $$v[0].x := 1$$)
--> ERROR 42804
SELECT after('point', '(1,2)', $$FOR i IN 0..1 LOOP v[i] := v[i] * 2; END LOOP$$)
--> [(2,4)]
SELECT after('point', NULL, $$v[0] := 1$$)
--> [none]
SELECT after('box', '(3,3),(1,1)', $$v[0] := point(5, 6)$$)
--> [(5,6),(1,1)]
SELECT after('box', '(3,3),(1,1)', $$v[1] := '(9,9)'$$)
--> [(3,3),(9,9)]
SELECT after('box', '(3,3),(1,1)', $$v[2] := '(9,9)'$$)
--> ERROR 2202E
SELECT after('box', '(3,3),(1,1)', $$v[0][0] := 1$$)
--> ERROR 22P02
SELECT after('east', '(1,2)', $$v[0] := 5$$)
--> [(5,2)]
SELECT after('east', '(1,2)', $$v[0] := -5$$)
--> ERROR 23514
SELECT after('point[]', '{"(1,2)"}', $$v[2] := '(3,4)'$$)
--> [{"(1,2)","(3,4)"}]
SELECT after('point[]', '{"(1,2)"}', $$v[1][0] := 3$$)
--> ERROR 22P02
SELECT after('pin', '("(1,2)",,,)', $$v.place[1] := 9$$)
--> [("(1,9)",,,)]
SELECT after('pin', '("(1,2)",,,)', $$v.area[0] := '(1,1)'$$)
--> [("(1,2)",,,)]
SELECT after('pin', '("(1,2)",,,)', $$v.tags['a'] := 'b'$$)
--> [("(1,2)",,"""a""=>""b""",)]
SELECT after('pin', '("(1,2)",,,)', $$v.list[2:3] := '{1,2}'$$)
--> [("(1,2)",,,"[2:3]={1,2}")]
SELECT after('pin[]', '{"(\"(1,2)\",,,)"}', $$v[1].place[0] := 8$$)
--> [{"(\"(8,2)\",,,)"}]
SELECT after('pin[]', '{"(\"(1,2)\",,,)"}', $$v[1].list[1:2] := ARRAY[4, 5]$$)
--> [{"(\"(1,2)\",,,\"{4,5}\")"}]
SELECT after('hstore', 'a=>1', $$v['b'] := 2$$)
--> ["a"=>"1", "b"=>"2"]
SELECT after('hstore', 'a=>1', $$v['a'] := NULL$$)
--> ["a"=>NULL]
SELECT after('hstore', 'a=>1', $$v[NULL] := 'x'$$)
--> ERROR 22004
SELECT after('hstore', 'a=>1', $$v['a']['b'] := 'x'$$)
--> ERROR 0A000
SELECT after('hstore', NULL, $$v['b'] := 'x'$$)
--> ["b"=>"x"]
SELECT after('int[]', '{1,2,3}', $$v[2:3] := ARRAY[8, 9]$$)
--> [{1,8,9}]
SELECT after('int[]', '{1,2,3}', $$v[:2] := '{8,9}'$$)
--> [{8,9,3}]
SELECT after('int[]', '{1,2,3}', $$v[2:] := ARRAY[8.4, 9.6]$$)
--> [{1,8,10}]
SELECT after('int[]', '{1,2,3}', $$v[:] := '{7,8,9}'$$)
--> [{7,8,9}]
SELECT after('int[]', '{1,2,3}', $$v[5:6] := '{8,9}'$$)
--> [{1,2,3,NULL,8,9}]
SELECT after('int[]', '{1,2,3}', $$v[1:3] := '{8}'$$)
--> ERROR 2202E
SELECT after('int[]', '{1,2,3}', $$v[1:2] := NULL$$)
--> [{1,2,3}]
SELECT after('int[]', '{1,2,3}', $$v[NULL:2] := '{1,2}'$$)
--> ERROR 22004
SELECT after('int[]', '{1,2,3}', $$v[CASE WHEN true THEN 1 END:'2'::int] := '{5,6}'$$)
--> [{5,6,3}]
SELECT after('int[]', NULL, $$v[2:3] := '{1,2}'$$)
--> [[2:3]={1,2}]
SELECT after('int[]', NULL, $$v[:3] := '{1,2}'$$)
--> ERROR 2202E
SELECT after('int[]', '{{1,2},{3,4}}', $$v[1:2][2:2] := '{{8},{9}}'$$)
--> [{{1,8},{3,9}}]
SELECT after('int[]', '{{1,2},{3,4}}', $$v[2][1:1] := '{{8},{9}}'$$)
--> [{{8,2},{9,4}}]
SELECT after('few', '{1}', $$v[2:3] := '{2,3}'$$)
--> [{1,2,3}]
SELECT after('few', '{1}', $$v[2:4] := '{2,3,4}'$$)
--> ERROR 23514
SELECT after('varchar(2)[]', '{a}', $$v[1:1] := '{abc}'$$)
--> ERROR 22001
SELECT after('object', '{}', $$v['a'] := '1'$$)
--> [{"a": 1}]
SELECT after('object', '{}', $$v['no'] := '1'$$)
--> ERROR 23514
SELECT after('jsonb', '[1]', $$v[0:1] := '1'$$)
--> ERROR 42804
SELECT after('text', 'abc', $$v[1] := 'x'$$)
--> ERROR 42804
CREATE TABLE map (place point, area box)
CREATE FUNCTION blur() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN NEW.place[0] := round(NEW.place[0]); NEW.area[1] := NEW.place; RETURN NEW; END'
CREATE TRIGGER blur BEFORE INSERT ON map FOR EACH ROW EXECUTE FUNCTION blur()
INSERT INTO map VALUES ('(1.4,2)', '(5,5),(0,0)'), (NULL, NULL) RETURNING *
--> [(1,2)|(5,5),(1,2)]
--> [NULL|NULL]
