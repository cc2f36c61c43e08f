-- Outer joins keep their rows of NULLs, wherever the planner moves conditions, values, sorts and limits.
CREATE TABLE t (id int PRIMARY KEY, a int, z int NOT NULL);
CREATE TABLE u (id int PRIMARY KEY, t_id int, b int);
INSERT INTO t VALUES (1, 1, 2), (2, 1, 0), (3, NULL, 1), (4, 3, 1), (5, 9, 0);
INSERT INTO u VALUES (1, 1, 1), (2, 1, NULL), (3, 2, 1), (4, 3, 0), (5, NULL, 1);
CREATE INDEX ON u (t_id);

-- A partner whose columns are all NULL is not a missing partner.
CREATE TABLE blank AS SELECT NULL::int AS b;
SELECT count(blank), json_agg(blank ORDER BY id)::text FROM t LEFT JOIN blank ON id = 1 WHERE id < 3;
--> [1|[{"b":null}, null]]
SELECT count(x), json_agg(x ORDER BY t.id)::text FROM t LEFT JOIN (SELECT b FROM u WHERE id = 2) x ON id = 1 WHERE id < 3;
--> [1|[{"b":null}, null]]
SELECT id, blank::text FROM blank FULL JOIN t ON id = b WHERE coalesce(id, 1) = 1;
--> [1|NULL]
--> [NULL|()]

-- The values of the optional side are NULL without a partner, even constants and those of the outer row.
SELECT t.id, one, known FROM t LEFT JOIN (SELECT t_id, 1 AS one, coalesce(b, -1) AS known FROM u) x ON t_id = t.id;
--> [1|1|-1]
--> [1|1|1]
--> [2|1|1]
--> [3|1|0]
--> [4|NULL|NULL]
--> [5|NULL|NULL]
SELECT t.id FROM t LEFT JOIN (SELECT t_id, b IS NULL AS is_unknown FROM u) x ON t_id = t.id WHERE is_unknown IS NULL;
--> [4]
--> [5]
SELECT id, own FROM t LEFT JOIN LATERAL (SELECT t.id AS own) x ON a > 1;
--> [1|NULL]
--> [2|NULL]
--> [3|NULL]
--> [4|4]
--> [5|5]
SELECT id, x.* FROM t LEFT JOIN LATERAL (SELECT count(*), 7 FROM u WHERE t_id = t.id HAVING count(*) = 0) x ON true;
--> [1|NULL|NULL]
--> [2|NULL|NULL]
--> [3|NULL|NULL]
--> [4|0|7]
--> [5|0|7]

-- Conditions that accept NULLs fix the order of the joins.
SELECT t.id, u.id, v.id FROM t LEFT JOIN u ON u.t_id = t.id LEFT JOIN t v ON v.id = coalesce(u.b, 1);
--> [1|1|1]
--> [1|2|1]
--> [2|3|1]
--> [3|4|NULL]
--> [4|NULL|1]
--> [5|NULL|1]
SELECT t.id, u.id FROM t LEFT JOIN (u LEFT JOIN t v ON v.id = u.b) ON u.t_id = t.id AND v.id IS NULL;
--> [1|2]
--> [2|NULL]
--> [3|4]
--> [4|NULL]
--> [5|NULL]
SELECT t.id, u.id FROM t LEFT JOIN u ON u.t_id = t.id WHERE NOT EXISTS (SELECT FROM t v WHERE v.id = u.b);
--> [1|2]
--> [3|4]
--> [4|NULL]
--> [5|NULL]
SELECT t.id, u.id FROM t LEFT JOIN u ON u.t_id = t.id AND EXISTS (SELECT FROM t v WHERE v.id = u.b AND v.a = t.a);
--> [1|1]
--> [2|3]
--> [3|NULL]
--> [4|NULL]
--> [5|NULL]
SELECT t.id, x.* FROM t, LATERAL (SELECT v.id, u.b FROM t v LEFT JOIN u ON u.t_id = v.id AND u.b = t.z WHERE v.id < 3) x WHERE t.id IN (1, 3);
--> [1|1|NULL]
--> [1|2|NULL]
--> [3|1|1]
--> [3|2|1]

-- A limit counts the rows of the join, with their ties.
SELECT t.id, u.id FROM t LEFT JOIN u ON u.t_id = t.id ORDER BY t.id, u.id DESC LIMIT 2 OFFSET 1;
--> [1|1]
--> [2|3]
SELECT t.id, u.id FROM u RIGHT JOIN t ON u.t_id = t.id ORDER BY u.id NULLS FIRST, t.id LIMIT 3;
--> [1|1]
--> [4|NULL]
--> [5|NULL]
SELECT t.id FROM t LEFT JOIN u ON u.t_id = t.id ORDER BY t.id FETCH FIRST 1 ROW WITH TIES;
--> [1]
--> [1]
