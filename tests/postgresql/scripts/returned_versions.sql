-- RETURNING old and new.
CREATE TABLE t (id int PRIMARY KEY, v int, w int GENERATED ALWAYS AS (coalesce(v, 0) + 1))
INSERT INTO t VALUES (1, 10), (2, NULL) RETURNING old, old.*, new, new.w, old IS NULL, old.tableoid, new.tableoid::regclass, *
--> [NULL|NULL|NULL|NULL|(1,10,11)|11|t|NULL|t|1|10|11]
--> [NULL|NULL|NULL|NULL|(2,,1)|1|t|NULL|t|2|NULL|1]
UPDATE t SET v = id RETURNING old.v, old.w, new.v, new.w, v, (SELECT old.w + new.w)
--> [10|11|1|2|1|13]
--> [NULL|1|2|3|2|4]
UPDATE t SET id = id + 10 FROM (VALUES (1)) s (n) WHERE n = id RETURNING WITH (OLD AS o, NEW AS n) o, n, s.n, *
--> [(1,1,2)|1|1|11|1|2|1]
INSERT INTO t VALUES (2, 5), (3, 6) ON CONFLICT (id) DO UPDATE SET v = excluded.w + t.w RETURNING old, old.w, new, xmax = 0
--> [(2,2,3)|3|(2,9,10)|f]
--> [NULL|NULL|(3,6,7)|t]
DELETE FROM t WHERE w = 7 RETURNING old, new, new.w, w
--> [(3,6,7)|NULL|NULL|7]
UPDATE t AS old SET v = 0 WHERE id = 2 RETURNING old.v, new.v
--> [0|0]
UPDATE t SET v = 0 RETURNING WITH (OLD AS t) *
--> ERROR 42712
UPDATE t SET v = 0 RETURNING WITH (OLD AS a, OLD AS b) *
--> ERROR 42601
UPDATE t SET v = 0 RETURNING WITH (OLD AS a) old.v
--> ERROR 42P01
UPDATE t SET v = old.v
--> ERROR 42P01

-- With triggers, partitions and views.
CREATE FUNCTION twice() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN NEW.v := NEW.v * 2; RETURN NEW; END $$
CREATE TABLE p (k int PRIMARY KEY, v int) PARTITION BY RANGE (k)
CREATE TABLE p1 PARTITION OF p FOR VALUES FROM (0) TO (10)
CREATE TABLE p2 (v int, k int NOT NULL)
ALTER TABLE p ATTACH PARTITION p2 DEFAULT
INSERT INTO p VALUES (1, 1), (20, 2) RETURNING old, new
--> [NULL|(1,1)]
--> [NULL|(20,2)]
UPDATE p SET k = 30 WHERE k = 1 RETURNING old.tableoid::regclass, old, new.tableoid::regclass, new
--> [p1|(1,1)|p2|(30,1)]
INSERT INTO p VALUES (20, 3), (2, 4) ON CONFLICT (k) DO UPDATE SET v = 7 RETURNING old.tableoid::regclass, old, new
--> [NULL|NULL|(2,4)]
--> [p2|(20,2)|(20,7)]
CREATE TRIGGER twice BEFORE INSERT OR UPDATE ON t FOR EACH ROW EXECUTE FUNCTION twice()
INSERT INTO t VALUES (2, 1), (4, 1) ON CONFLICT (id) DO UPDATE SET v = 21 RETURNING old, new
--> [(2,0,1)|(2,42,43)]
--> [NULL|(4,2,3)]
CREATE VIEW seen AS SELECT v AS value, id, 'always' AS label, w FROM t WHERE id < 10 WITH CHECK OPTION
UPDATE seen SET value = 1 WHERE w = 43 RETURNING old, new
--> [(42,2,always,43)|(2,2,always,3)]
INSERT INTO seen VALUES (1, 5) RETURNING old.label, old, new
--> [NULL|NULL|(2,5,always,3)]
DELETE FROM seen WHERE id = 5 RETURNING old.label, new.label
--> [always|NULL]

-- MERGE.
CREATE TABLE stock (id int PRIMARY KEY, n int)
INSERT INTO stock VALUES (1, 1), (2, 2), (3, 3)
MERGE INTO stock USING (VALUES (1, 5), (4, 4)) s (id, n) ON s.id = stock.id WHEN MATCHED THEN UPDATE SET n = s.n WHEN NOT MATCHED BY TARGET THEN INSERT VALUES (s.*) WHEN NOT MATCHED BY SOURCE AND n = 2 THEN DELETE WHEN NOT MATCHED BY SOURCE THEN UPDATE SET n = 0 RETURNING merge_action(), (SELECT merge_action()), old, new, s, *
--> [DELETE|DELETE|(2,2)|NULL|NULL|NULL|NULL|2|2]
--> [INSERT|INSERT|NULL|(4,4)|(4,4)|4|4|4|4]
--> [UPDATE|UPDATE|(1,1)|(1,5)|(1,5)|1|5|1|5]
--> [UPDATE|UPDATE|(3,3)|(3,0)|NULL|NULL|NULL|3|0]
MERGE INTO stock USING (SELECT 1 AS id) s ON s.id = stock.id WHEN NOT MATCHED BY SOURCE THEN UPDATE SET n = n + 1
MERGE INTO stock USING (SELECT 1 AS id) s ON s.id = stock.id WHEN NOT MATCHED BY SOURCE THEN UPDATE SET n = s.id
--> ERROR 42P01
WITH gone AS (MERGE INTO stock USING (SELECT 4 AS id) s ON s.id = stock.id WHEN MATCHED THEN DELETE RETURNING stock.*) MERGE INTO p USING gone ON k = id WHEN NOT MATCHED THEN INSERT VALUES (id, n) RETURNING new.tableoid::regclass, new
--> [p1|(4,5)]
SELECT * FROM stock
--> [1|5]
--> [3|1]
SELECT merge_action()
--> ERROR 42601
MERGE INTO seen USING (VALUES (2), (6)) s (id) ON s.id = seen.id WHEN MATCHED THEN UPDATE SET value = w WHEN NOT MATCHED THEN INSERT (id) VALUES (s.id) RETURNING old, new
--> [(2,2,always,3)|(6,2,always,7)]
--> [NULL|(,6,always,1)]
MERGE INTO seen USING (VALUES (60)) s (id) ON s.id = seen.id WHEN NOT MATCHED THEN INSERT (id) VALUES (s.id)
--> ERROR 44000
CREATE VIEW sums AS SELECT id, sum(n)::int AS v FROM stock GROUP BY id
MERGE INTO sums USING (VALUES (1), (9)) s (id) ON s.id = sums.id WHEN MATCHED THEN UPDATE SET v = 1
--> ERROR 55000
CREATE TRIGGER twice INSTEAD OF INSERT OR UPDATE ON sums FOR EACH ROW EXECUTE FUNCTION twice()
MERGE INTO sums USING (VALUES (1), (9)) s (id) ON s.id = sums.id WHEN MATCHED THEN UPDATE SET v = v + 1 WHEN NOT MATCHED THEN INSERT VALUES (s.id, 1) RETURNING merge_action(), old, new
--> [INSERT|NULL|(9,2)]
--> [UPDATE|(1,5)|(1,12)]

-- Stored bodies keep their meaning.
CREATE FUNCTION bump() RETURNS TABLE (a int, b int, c stock) BEGIN ATOMIC UPDATE stock SET n = n + 1 WHERE n > 1 RETURNING WITH (OLD AS o) o.n, new.n, o; END
CREATE FUNCTION sweep() RETURNS TABLE (a text, b int, c int) BEGIN ATOMIC MERGE INTO stock USING p ON k = id WHEN NOT MATCHED BY SOURCE THEN DELETE RETURNING merge_action(), old.n, new.n; END
DO $$ BEGIN EXECUTE pg_get_functiondef('bump'::regproc); EXECUTE pg_get_functiondef('sweep'::regproc); END $$
SELECT * FROM bump()
--> [5|6|(1,5)]
SELECT * FROM sweep()
--> [DELETE|1|NULL]
--> [DELETE|6|NULL]
