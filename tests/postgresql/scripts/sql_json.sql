-- SQL/JSON. The views are read again from their definitions.
create table t (id int, doc jsonb);
insert into t values (1, '{"a": 1, "tags": ["x", "y"], "items": [{"n": 1, "parts": [1, 2]}, {"n": "two"}]}'), (2, '{"a": "b"}');
create view built as select json_object('id': id, 'none' value null absent on null returning jsonb) as o, json_array(id, null, '[1]' format json null on null) as a, json_scalar(id) as s, json_serialize((doc -> 'a')::json returning text) as z, doc -> 'a' is json scalar as i from t;
create view gathered as select json_objectagg(id: doc -> 'a' with unique keys returning jsonb) as o, json_arrayagg(id order by id desc) as a from t;
create view asked as select json_exists(doc, '$.tags[$i]' passing 1 as i) as e, json_value(doc, '$.a' returning int default -1 on error) as v, json_query(doc, '$.tags[*]' with wrapper empty array on empty) as q from t;
create view listed as select id, j.* from t, json_table(doc, '$.items[*]' columns (place for ordinality, n int default 0 on error, has bool exists path '$.parts', nested path '$.parts[*]' columns (part int path '$'))) j;
do $$ declare v text; begin foreach v in array '{built,gathered,asked,listed}'::text[] loop execute format('create or replace view %I as %s', v, pg_get_viewdef(v::regclass)); end loop; end $$;
select * from built;
--> [{"id": 1}|[1, null, [1]]|1|1|t]
--> [{"id": 2}|[2, null, [1]]|2|"b"|t]
select * from gathered;
--> [{"1": 1, "2": "b"}|[2, 1]]
select * from asked;
--> [f|-1|[]]
--> [t|1|["x", "y"]]
select * from listed;
--> [1|1|1|t|1]
--> [1|1|1|t|2]
--> [1|2|0|f|NULL]
select json_array(select id from t order by id);
--> [[1, 2]]
select json('{"a": 1, "a": 2}' with unique keys);
--> ERROR 22030
select '{"a": 1, "a": 2}' is json object with unique keys, 'x' is not json;
--> [f|t]
select json_value(doc, '$.a' returning int error on error) from t;
--> ERROR 22P02
select json_value(doc, '$.tags' error on error) from t;
--> ERROR 2203F
select json_query(doc, '$.none' error on empty) from t;
--> ERROR 22035
select json_query('"a"'::jsonb, '$' returning text omit quotes);
--> [a]
create index on t (json_value(doc, '$.a'));
select id from t where json_value(doc, '$.a') = 'b';
--> [2]
select jsonb_path_query_array('["1.55", 2]', '$[*].decimal(3, 1)'), jsonb_path_query('"yes"', '$.boolean()'), jsonb_path_query('1', '$.string()'), jsonb_path_query('"2026-01-02 03:04:05.67"', '$.timestamp(1)');
--> [[1.6, 2.0]|true|"1"|"2026-01-02T03:04:05.7"]
select jsonb_path_query('"x"', '$.integer()');
--> ERROR 22036
select '1'::jsonb @? '$.decimal(0)';
--> [NULL]
