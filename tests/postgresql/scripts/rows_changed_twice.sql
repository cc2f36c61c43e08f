-- An INSTEAD OF trigger fires for each row of the join: for equal rows of the view, and for a row that is joined twice.
CREATE TABLE bean (id int PRIMARY KEY, kind int, weight numeric, tag json)
INSERT INTO bean VALUES (1, 1, 1.0, '{}'), (2, 1, 1.00, '{}'), (3, 2, NULL, NULL), (4, 2, NULL, NULL)
CREATE TABLE fired (what text)
CREATE VIEW jar AS SELECT kind, weight, tag FROM bean
CREATE VIEW lid AS SELECT kind AS sort, weight FROM jar WHERE kind > 0
CREATE VIEW log AS SELECT what, count(*) FROM fired GROUP BY what
CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN INSERT INTO fired VALUES (concat(TG_OP, OLD, NEW)); RETURN CASE WHEN NEW.weight = 99 THEN NULL WHEN TG_OP = 'DELETE' THEN OLD ELSE NEW END; END $$
CREATE TRIGGER note INSTEAD OF INSERT OR UPDATE OR DELETE ON jar FOR EACH ROW EXECUTE FUNCTION note()
CREATE TABLE wish (kind int, weight int)
INSERT INTO wish VALUES (1, 10), (1, 10), (1, 99), (2, 5), (3, 7), (3, 7)
UPDATE jar SET weight = wish.weight FROM wish WHERE wish.kind = jar.kind RETURNING old.weight, new.weight, wish.kind
--> [1.00|10|1]
--> [1.00|10|1]
--> [1.0|10|1]
--> [1.0|10|1]
--> [NULL|5|2]
--> [NULL|5|2]
DELETE FROM jar USING wish WHERE wish.kind = jar.kind RETURNING jar.*, wish.weight
--> [1|1.00|{}|10]
--> [1|1.00|{}|10]
--> [1|1.00|{}|99]
--> [1|1.0|{}|10]
--> [1|1.0|{}|10]
--> [1|1.0|{}|99]
--> [2|NULL|NULL|5]
--> [2|NULL|NULL|5]
UPDATE lid SET weight = wish.weight FROM wish WHERE wish.kind = sort RETURNING lid.*
--> [1|10]
--> [1|10]
--> [1|10]
--> [1|10]
--> [2|5]
--> [2|5]
DELETE FROM lid USING wish, generate_series(1, 2) WHERE wish.kind = sort AND sort = 2 RETURNING lid.*
--> [2|NULL]
--> [2|NULL]
--> [2|NULL]
--> [2|NULL]
SELECT * FROM log
--> [DELETE(1,1.0,{})|3]
--> [DELETE(1,1.00,{})|3]
--> [DELETE(2,,)|6]
--> [UPDATE(1,1.0,{})(1,10,{})|4]
--> [UPDATE(1,1.0,{})(1,99,{})|2]
--> [UPDATE(1,1.00,{})(1,10,{})|4]
--> [UPDATE(1,1.00,{})(1,99,{})|2]
--> [UPDATE(2,,)(2,5,)|4]
TRUNCATE fired
-- A sub-query is no join.
UPDATE jar SET weight = 0 WHERE kind IN (SELECT kind FROM wish) RETURNING kind
--> [1]
--> [1]
--> [2]
--> [2]
DELETE FROM jar WHERE EXISTS (SELECT FROM wish WHERE wish.kind = jar.kind) RETURNING kind
--> [1]
--> [1]
--> [2]
--> [2]
DELETE FROM jar WHERE kind = (SELECT min(kind) FROM wish WHERE wish.kind >= jar.kind) RETURNING kind
--> [1]
--> [1]
--> [2]
--> [2]
UPDATE jar SET weight = (SELECT count(*) FROM wish WHERE wish.weight > jar.weight LIMIT 1) RETURNING kind, weight
--> [1|6]
--> [1|6]
--> [2|0]
--> [2|0]
UPDATE jar SET weight = 1 FROM (SELECT DISTINCT kind FROM wish) AS w WHERE w.kind = jar.kind RETURNING jar.kind
--> [1]
--> [1]
--> [2]
--> [2]
DELETE FROM jar USING wish LEFT JOIN bean ON bean.id = wish.kind WHERE jar.kind = 2 AND wish.kind = 3 RETURNING jar.kind
--> [2]
--> [2]
--> [2]
--> [2]
DELETE FROM jar USING jar AS other WHERE other.kind = jar.kind RETURNING jar.kind
--> [1]
--> [1]
--> [1]
--> [1]
--> [2]
--> [2]
--> [2]
--> [2]
WITH a AS (UPDATE jar SET weight = 3 FROM wish WHERE wish.kind = jar.kind RETURNING 1), b AS (DELETE FROM jar USING wish WHERE wish.kind = jar.kind RETURNING 1) SELECT (SELECT count(*) FROM a), (SELECT count(*) FROM b)
--> [8|8]
MERGE INTO jar USING wish ON wish.kind = jar.kind WHEN MATCHED AND jar.kind = 2 THEN DELETE WHEN MATCHED THEN UPDATE SET weight = wish.weight WHEN NOT MATCHED THEN INSERT VALUES (wish.kind) RETURNING merge_action(), jar.*, old.weight
--> [DELETE|2|NULL|NULL|NULL]
--> [DELETE|2|NULL|NULL|NULL]
--> [INSERT|3|NULL|NULL|NULL]
--> [INSERT|3|NULL|NULL|NULL]
--> [UPDATE|1|10|{}|1.0]
--> [UPDATE|1|10|{}|1.0]
--> [UPDATE|1|10|{}|1.00]
--> [UPDATE|1|10|{}|1.00]
MERGE INTO lid USING (VALUES (1), (1)) AS w (kind) ON w.kind = sort WHEN MATCHED THEN UPDATE SET weight = 4 WHEN NOT MATCHED BY SOURCE THEN DELETE RETURNING merge_action(), lid.*
--> [DELETE|2|NULL]
--> [DELETE|2|NULL]
--> [UPDATE|1|4]
--> [UPDATE|1|4]
--> [UPDATE|1|4]
--> [UPDATE|1|4]
SELECT * FROM log
--> [DELETE(1,1.0,{})|7]
--> [DELETE(1,1.00,{})|7]
--> [DELETE(2,,)|18]
--> [INSERT(3,,)|2]
--> [UPDATE(1,1.0,{})(1,0,{})|1]
--> [UPDATE(1,1.0,{})(1,1,{})|1]
--> [UPDATE(1,1.0,{})(1,10,{})|2]
--> [UPDATE(1,1.0,{})(1,3,{})|3]
--> [UPDATE(1,1.0,{})(1,4,{})|2]
--> [UPDATE(1,1.0,{})(1,6,{})|1]
--> [UPDATE(1,1.0,{})(1,99,{})|1]
--> [UPDATE(1,1.00,{})(1,0,{})|1]
--> [UPDATE(1,1.00,{})(1,1,{})|1]
--> [UPDATE(1,1.00,{})(1,10,{})|2]
--> [UPDATE(1,1.00,{})(1,3,{})|3]
--> [UPDATE(1,1.00,{})(1,4,{})|2]
--> [UPDATE(1,1.00,{})(1,6,{})|1]
--> [UPDATE(1,1.00,{})(1,99,{})|1]
--> [UPDATE(2,,)(2,0,)|4]
--> [UPDATE(2,,)(2,1,)|2]
--> [UPDATE(2,,)(2,3,)|2]
CREATE FUNCTION counts() RETURNS text LANGUAGE plpgsql AS $$ DECLARE a int; b int; c int; BEGIN UPDATE jar SET weight = wish.weight FROM wish WHERE wish.kind = jar.kind; GET DIAGNOSTICS a = ROW_COUNT; DELETE FROM jar USING wish WHERE wish.kind = jar.kind; GET DIAGNOSTICS b = ROW_COUNT; MERGE INTO jar USING wish ON wish.kind = jar.kind WHEN MATCHED THEN UPDATE SET weight = wish.weight; GET DIAGNOSTICS c = ROW_COUNT; RETURN concat_ws(' ', a, b, c); END $$
SELECT counts()
--> [6 8 6]
-- The row of a view can consist of NULLs.
CREATE VIEW hollow AS SELECT NULL::int AS kind, NULL::int AS weight FROM bean
CREATE TRIGGER note INSTEAD OF INSERT OR UPDATE OR DELETE ON hollow FOR EACH ROW EXECUTE FUNCTION note()
UPDATE hollow SET kind = 1 FROM (VALUES (1), (2)) AS two RETURNING kind
--> [1]
--> [1]
--> [1]
--> [1]
--> [1]
--> [1]
--> [1]
--> [1]
MERGE INTO hollow USING (VALUES (1)) AS one ON true WHEN MATCHED THEN DELETE WHEN NOT MATCHED THEN INSERT VALUES (1) RETURNING merge_action()
--> [DELETE]
--> [DELETE]
--> [DELETE]
--> [DELETE]
-- The row of a table still changes once, also through a view.
CREATE VIEW sack AS SELECT * FROM bean
UPDATE sack SET weight = 8 FROM wish WHERE wish.kind = sack.kind RETURNING id
--> [1]
--> [2]
--> [3]
--> [4]

-- ON CONFLICT DO UPDATE refuses a row that another part of the statement has written.
CREATE TABLE plain (id int PRIMARY KEY, code text UNIQUE, n int)
CREATE TABLE heap (id int UNIQUE, code text UNIQUE, n int)
CREATE TABLE parted (id int PRIMARY KEY, code text, n int) PARTITION BY RANGE (id)
CREATE TABLE low PARTITION OF parted FOR VALUES FROM (0) TO (10)
CREATE TABLE high PARTITION OF parted DEFAULT
CREATE TABLE watched (id int PRIMARY KEY, code text UNIQUE, n int)
CREATE FUNCTION pass() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN coalesce(NEW, OLD); END'
CREATE TRIGGER pass BEFORE INSERT OR UPDATE OR DELETE ON watched FOR EACH ROW EXECUTE FUNCTION pass()
INSERT INTO plain VALUES (1, 'a', 0), (2, 'b', 0), (3, 'c', 0), (4, 'd', 0)
WITH w AS (UPDATE plain SET n = 5 WHERE id = 1 RETURNING id) INSERT INTO plain SELECT id FROM w ON CONFLICT (id) DO UPDATE SET n = plain.n + 1 RETURNING *
--> ERROR 21000
WITH w AS (UPDATE plain SET n = n WHERE id = 1 RETURNING id) INSERT INTO plain SELECT id FROM w ON CONFLICT (id) DO UPDATE SET n = 7 WHERE false
--> ERROR 21000
WITH w AS (INSERT INTO plain VALUES (5) RETURNING id) INSERT INTO plain SELECT id FROM w ON CONFLICT (id) DO UPDATE SET n = plain.n + 1 RETURNING *
--> ERROR 21000
WITH w AS (UPDATE plain SET id = 11 WHERE id = 1 RETURNING id) INSERT INTO plain SELECT id FROM w ON CONFLICT (id) DO UPDATE SET n = plain.n + 1 RETURNING *
--> ERROR 21000
WITH w AS (INSERT INTO plain VALUES (1) ON CONFLICT (id) DO UPDATE SET n = plain.n + 1 RETURNING *) INSERT INTO plain SELECT id FROM w ON CONFLICT (id) DO UPDATE SET n = plain.n + 1 RETURNING *
--> ERROR 21000
WITH w AS (INSERT INTO plain VALUES (1) ON CONFLICT (id) DO UPDATE SET n = plain.n + 1 RETURNING *) INSERT INTO plain VALUES (1) ON CONFLICT (id) DO UPDATE SET n = plain.n + 1 RETURNING *
--> ERROR 21000
WITH w AS (INSERT INTO plain VALUES (1) ON CONFLICT (id) DO UPDATE SET n = plain.n + 1 RETURNING *) UPDATE plain SET n = 6 WHERE id = 1
--> ERROR 21000
WITH w AS (MERGE INTO plain USING (VALUES (6)) AS s (id) ON s.id = plain.id WHEN NOT MATCHED THEN INSERT VALUES (s.id) RETURNING plain.id) INSERT INTO plain SELECT id FROM w ON CONFLICT (id) DO UPDATE SET n = plain.n + 1 RETURNING *
--> ERROR 21000
WITH w AS (INSERT INTO plain VALUES (1) ON CONFLICT (id) DO UPDATE SET n = plain.n + 1 RETURNING *) MERGE INTO plain USING (VALUES (1)) AS s (id) ON s.id = plain.id WHEN MATCHED THEN UPDATE SET n = 6
--> ERROR 21000
WITH w AS (UPDATE plain SET n = 5 WHERE id = 1 RETURNING id) MERGE INTO plain USING w ON w.id = plain.id WHEN MATCHED THEN DELETE
--> ERROR 21000
WITH w AS (INSERT INTO plain VALUES (1) ON CONFLICT (id) DO UPDATE SET n = plain.n + 1 RETURNING *) MERGE INTO plain USING w ON w.id = plain.id WHEN MATCHED THEN UPDATE SET n = 6
--> ERROR 21000
WITH w AS (INSERT INTO plain VALUES (7) RETURNING id) MERGE INTO plain USING w ON w.id = plain.id WHEN MATCHED THEN DELETE WHEN NOT MATCHED THEN INSERT VALUES (w.id)
--> ERROR 23505
WITH w AS (INSERT INTO plain SELECT generate_series(100, 400) RETURNING id) INSERT INTO plain SELECT generate_series(90, max(id)) FROM w ON CONFLICT (id) DO UPDATE SET n = plain.n + 1 RETURNING *
--> ERROR 21000
WITH w AS (UPDATE plain SET n = 9 WHERE id = 1) INSERT INTO plain VALUES (1) ON CONFLICT (id) DO UPDATE SET n = plain.n + 1 RETURNING *
--> [1|a|1]
WITH w AS (UPDATE plain SET n = 9 WHERE id = 2 RETURNING id) INSERT INTO plain SELECT id FROM w ON CONFLICT DO NOTHING RETURNING *
WITH w AS (INSERT INTO plain VALUES (8) RETURNING id) INSERT INTO plain SELECT id FROM w ON CONFLICT DO NOTHING RETURNING *
WITH w AS (DELETE FROM plain WHERE id = 3 RETURNING id) INSERT INTO plain SELECT id FROM w ON CONFLICT (id) DO UPDATE SET n = plain.n + 1 RETURNING *
--> [3|NULL|NULL]
WITH w AS (UPDATE plain SET id = 14 WHERE id = 4 RETURNING old.id) INSERT INTO plain SELECT id FROM w ON CONFLICT (id) DO UPDATE SET n = plain.n + 1 RETURNING *
--> [4|NULL|NULL]
WITH w AS (UPDATE plain SET n = 1 WHERE id = 14 RETURNING id) INSERT INTO plain SELECT 2 FROM w ON CONFLICT (id) DO UPDATE SET n = plain.n + 1 RETURNING *
--> [2|b|10]
WITH w AS (INSERT INTO plain VALUES (2) ON CONFLICT (id) DO UPDATE SET n = 0 WHERE false RETURNING id) INSERT INTO plain SELECT 2 FROM (SELECT count(*) FROM w) AS s WHERE count = 0 ON CONFLICT (id) DO UPDATE SET n = plain.n + 1 RETURNING *
--> [2|b|11]
SELECT * FROM plain
--> [14|d|1]
--> [1|a|1]
--> [2|b|11]
--> [3|NULL|NULL]
--> [4|NULL|NULL]
--> [8|NULL|NULL]
INSERT INTO heap VALUES (1, 'a', 0), (2, 'b', 0), (3, 'c', 0), (4, 'd', 0)
WITH w AS (UPDATE heap SET n = 5 WHERE id = 1 RETURNING id) INSERT INTO heap SELECT id FROM w ON CONFLICT (id) DO UPDATE SET n = heap.n + 1 RETURNING *
--> ERROR 21000
WITH w AS (UPDATE heap SET n = n WHERE id = 1 RETURNING id) INSERT INTO heap SELECT id FROM w ON CONFLICT (id) DO UPDATE SET n = 7 WHERE false
--> ERROR 21000
WITH w AS (INSERT INTO heap VALUES (5) RETURNING id) INSERT INTO heap SELECT id FROM w ON CONFLICT (id) DO UPDATE SET n = heap.n + 1 RETURNING *
--> ERROR 21000
WITH w AS (UPDATE heap SET id = 11 WHERE id = 1 RETURNING id) INSERT INTO heap SELECT id FROM w ON CONFLICT (id) DO UPDATE SET n = heap.n + 1 RETURNING *
--> ERROR 21000
WITH w AS (INSERT INTO heap VALUES (1) ON CONFLICT (id) DO UPDATE SET n = heap.n + 1 RETURNING *) INSERT INTO heap SELECT id FROM w ON CONFLICT (id) DO UPDATE SET n = heap.n + 1 RETURNING *
--> ERROR 21000
WITH w AS (INSERT INTO heap VALUES (1) ON CONFLICT (id) DO UPDATE SET n = heap.n + 1 RETURNING *) INSERT INTO heap VALUES (1) ON CONFLICT (id) DO UPDATE SET n = heap.n + 1 RETURNING *
--> ERROR 21000
WITH w AS (INSERT INTO heap VALUES (1) ON CONFLICT (id) DO UPDATE SET n = heap.n + 1 RETURNING *) UPDATE heap SET n = 6 WHERE id = 1
--> ERROR 21000
WITH w AS (MERGE INTO heap USING (VALUES (6)) AS s (id) ON s.id = heap.id WHEN NOT MATCHED THEN INSERT VALUES (s.id) RETURNING heap.id) INSERT INTO heap SELECT id FROM w ON CONFLICT (id) DO UPDATE SET n = heap.n + 1 RETURNING *
--> ERROR 21000
WITH w AS (INSERT INTO heap VALUES (1) ON CONFLICT (id) DO UPDATE SET n = heap.n + 1 RETURNING *) MERGE INTO heap USING (VALUES (1)) AS s (id) ON s.id = heap.id WHEN MATCHED THEN UPDATE SET n = 6
--> ERROR 21000
WITH w AS (UPDATE heap SET n = 5 WHERE id = 1 RETURNING id) MERGE INTO heap USING w ON w.id = heap.id WHEN MATCHED THEN DELETE
--> ERROR 21000
WITH w AS (INSERT INTO heap VALUES (1) ON CONFLICT (id) DO UPDATE SET n = heap.n + 1 RETURNING *) MERGE INTO heap USING w ON w.id = heap.id WHEN MATCHED THEN UPDATE SET n = 6
--> ERROR 21000
WITH w AS (INSERT INTO heap VALUES (7) RETURNING id) MERGE INTO heap USING w ON w.id = heap.id WHEN MATCHED THEN DELETE WHEN NOT MATCHED THEN INSERT VALUES (w.id)
--> ERROR 23505
WITH w AS (INSERT INTO heap SELECT generate_series(100, 400) RETURNING id) INSERT INTO heap SELECT generate_series(90, max(id)) FROM w ON CONFLICT (id) DO UPDATE SET n = heap.n + 1 RETURNING *
--> ERROR 21000
WITH w AS (UPDATE heap SET n = 9 WHERE id = 1) INSERT INTO heap VALUES (1) ON CONFLICT (id) DO UPDATE SET n = heap.n + 1 RETURNING *
--> [1|a|1]
WITH w AS (UPDATE heap SET n = 9 WHERE id = 2 RETURNING id) INSERT INTO heap SELECT id FROM w ON CONFLICT DO NOTHING RETURNING *
WITH w AS (INSERT INTO heap VALUES (8) RETURNING id) INSERT INTO heap SELECT id FROM w ON CONFLICT DO NOTHING RETURNING *
WITH w AS (DELETE FROM heap WHERE id = 3 RETURNING id) INSERT INTO heap SELECT id FROM w ON CONFLICT (id) DO UPDATE SET n = heap.n + 1 RETURNING *
--> [3|NULL|NULL]
WITH w AS (UPDATE heap SET id = 14 WHERE id = 4 RETURNING old.id) INSERT INTO heap SELECT id FROM w ON CONFLICT (id) DO UPDATE SET n = heap.n + 1 RETURNING *
--> [4|NULL|NULL]
WITH w AS (UPDATE heap SET n = 1 WHERE id = 14 RETURNING id) INSERT INTO heap SELECT 2 FROM w ON CONFLICT (id) DO UPDATE SET n = heap.n + 1 RETURNING *
--> [2|b|10]
WITH w AS (INSERT INTO heap VALUES (2) ON CONFLICT (id) DO UPDATE SET n = 0 WHERE false RETURNING id) INSERT INTO heap SELECT 2 FROM (SELECT count(*) FROM w) AS s WHERE count = 0 ON CONFLICT (id) DO UPDATE SET n = heap.n + 1 RETURNING *
--> [2|b|11]
SELECT * FROM heap
--> [14|d|1]
--> [1|a|1]
--> [2|b|11]
--> [3|NULL|NULL]
--> [4|NULL|NULL]
--> [8|NULL|NULL]
INSERT INTO parted VALUES (1, 'a', 0), (2, 'b', 0), (3, 'c', 0), (4, 'd', 0)
WITH w AS (UPDATE parted SET n = 5 WHERE id = 1 RETURNING id) INSERT INTO parted SELECT id FROM w ON CONFLICT (id) DO UPDATE SET n = parted.n + 1 RETURNING *
--> ERROR 21000
WITH w AS (UPDATE parted SET n = n WHERE id = 1 RETURNING id) INSERT INTO parted SELECT id FROM w ON CONFLICT (id) DO UPDATE SET n = 7 WHERE false
--> ERROR 21000
WITH w AS (INSERT INTO parted VALUES (5) RETURNING id) INSERT INTO parted SELECT id FROM w ON CONFLICT (id) DO UPDATE SET n = parted.n + 1 RETURNING *
--> ERROR 21000
WITH w AS (UPDATE parted SET id = 11 WHERE id = 1 RETURNING id) INSERT INTO parted SELECT id FROM w ON CONFLICT (id) DO UPDATE SET n = parted.n + 1 RETURNING *
--> ERROR 21000
WITH w AS (INSERT INTO parted VALUES (1) ON CONFLICT (id) DO UPDATE SET n = parted.n + 1 RETURNING *) INSERT INTO parted SELECT id FROM w ON CONFLICT (id) DO UPDATE SET n = parted.n + 1 RETURNING *
--> ERROR 21000
WITH w AS (INSERT INTO parted VALUES (1) ON CONFLICT (id) DO UPDATE SET n = parted.n + 1 RETURNING *) INSERT INTO parted VALUES (1) ON CONFLICT (id) DO UPDATE SET n = parted.n + 1 RETURNING *
--> ERROR 21000
WITH w AS (INSERT INTO parted VALUES (1) ON CONFLICT (id) DO UPDATE SET n = parted.n + 1 RETURNING *) UPDATE parted SET n = 6 WHERE id = 1
--> ERROR 21000
WITH w AS (MERGE INTO parted USING (VALUES (6)) AS s (id) ON s.id = parted.id WHEN NOT MATCHED THEN INSERT VALUES (s.id) RETURNING parted.id) INSERT INTO parted SELECT id FROM w ON CONFLICT (id) DO UPDATE SET n = parted.n + 1 RETURNING *
--> ERROR 21000
WITH w AS (INSERT INTO parted VALUES (1) ON CONFLICT (id) DO UPDATE SET n = parted.n + 1 RETURNING *) MERGE INTO parted USING (VALUES (1)) AS s (id) ON s.id = parted.id WHEN MATCHED THEN UPDATE SET n = 6
--> ERROR 21000
WITH w AS (UPDATE parted SET n = 5 WHERE id = 1 RETURNING id) MERGE INTO parted USING w ON w.id = parted.id WHEN MATCHED THEN DELETE
--> ERROR 21000
WITH w AS (INSERT INTO parted VALUES (1) ON CONFLICT (id) DO UPDATE SET n = parted.n + 1 RETURNING *) MERGE INTO parted USING w ON w.id = parted.id WHEN MATCHED THEN UPDATE SET n = 6
--> ERROR 21000
WITH w AS (INSERT INTO parted VALUES (7) RETURNING id) MERGE INTO parted USING w ON w.id = parted.id WHEN MATCHED THEN DELETE WHEN NOT MATCHED THEN INSERT VALUES (w.id)
--> ERROR 23505
WITH w AS (INSERT INTO parted SELECT generate_series(100, 400) RETURNING id) INSERT INTO parted SELECT generate_series(90, max(id)) FROM w ON CONFLICT (id) DO UPDATE SET n = parted.n + 1 RETURNING *
--> ERROR 21000
WITH w AS (UPDATE parted SET n = 9 WHERE id = 1) INSERT INTO parted VALUES (1) ON CONFLICT (id) DO UPDATE SET n = parted.n + 1 RETURNING *
--> [1|a|1]
WITH w AS (UPDATE parted SET n = 9 WHERE id = 2 RETURNING id) INSERT INTO parted SELECT id FROM w ON CONFLICT DO NOTHING RETURNING *
WITH w AS (INSERT INTO parted VALUES (8) RETURNING id) INSERT INTO parted SELECT id FROM w ON CONFLICT DO NOTHING RETURNING *
WITH w AS (DELETE FROM parted WHERE id = 3 RETURNING id) INSERT INTO parted SELECT id FROM w ON CONFLICT (id) DO UPDATE SET n = parted.n + 1 RETURNING *
--> [3|NULL|NULL]
WITH w AS (UPDATE parted SET id = 14 WHERE id = 4 RETURNING old.id) INSERT INTO parted SELECT id FROM w ON CONFLICT (id) DO UPDATE SET n = parted.n + 1 RETURNING *
--> [4|NULL|NULL]
WITH w AS (UPDATE parted SET n = 1 WHERE id = 14 RETURNING id) INSERT INTO parted SELECT 2 FROM w ON CONFLICT (id) DO UPDATE SET n = parted.n + 1 RETURNING *
--> [2|b|10]
WITH w AS (INSERT INTO parted VALUES (2) ON CONFLICT (id) DO UPDATE SET n = 0 WHERE false RETURNING id) INSERT INTO parted SELECT 2 FROM (SELECT count(*) FROM w) AS s WHERE count = 0 ON CONFLICT (id) DO UPDATE SET n = parted.n + 1 RETURNING *
--> [2|b|11]
SELECT * FROM parted
--> [14|d|1]
--> [1|a|1]
--> [2|b|11]
--> [3|NULL|NULL]
--> [4|NULL|NULL]
--> [8|NULL|NULL]
INSERT INTO watched VALUES (1, 'a', 0), (2, 'b', 0), (3, 'c', 0), (4, 'd', 0)
WITH w AS (UPDATE watched SET n = 5 WHERE id = 1 RETURNING id) INSERT INTO watched SELECT id FROM w ON CONFLICT (id) DO UPDATE SET n = watched.n + 1 RETURNING *
--> ERROR 21000
WITH w AS (UPDATE watched SET n = n WHERE id = 1 RETURNING id) INSERT INTO watched SELECT id FROM w ON CONFLICT (id) DO UPDATE SET n = 7 WHERE false
--> ERROR 21000
WITH w AS (INSERT INTO watched VALUES (5) RETURNING id) INSERT INTO watched SELECT id FROM w ON CONFLICT (id) DO UPDATE SET n = watched.n + 1 RETURNING *
--> ERROR 21000
WITH w AS (UPDATE watched SET id = 11 WHERE id = 1 RETURNING id) INSERT INTO watched SELECT id FROM w ON CONFLICT (id) DO UPDATE SET n = watched.n + 1 RETURNING *
--> ERROR 21000
WITH w AS (INSERT INTO watched VALUES (1) ON CONFLICT (id) DO UPDATE SET n = watched.n + 1 RETURNING *) INSERT INTO watched SELECT id FROM w ON CONFLICT (id) DO UPDATE SET n = watched.n + 1 RETURNING *
--> ERROR 21000
WITH w AS (INSERT INTO watched VALUES (1) ON CONFLICT (id) DO UPDATE SET n = watched.n + 1 RETURNING *) INSERT INTO watched VALUES (1) ON CONFLICT (id) DO UPDATE SET n = watched.n + 1 RETURNING *
--> ERROR 21000
WITH w AS (INSERT INTO watched VALUES (1) ON CONFLICT (id) DO UPDATE SET n = watched.n + 1 RETURNING *) UPDATE watched SET n = 6 WHERE id = 1
--> ERROR 21000
WITH w AS (MERGE INTO watched USING (VALUES (6)) AS s (id) ON s.id = watched.id WHEN NOT MATCHED THEN INSERT VALUES (s.id) RETURNING watched.id) INSERT INTO watched SELECT id FROM w ON CONFLICT (id) DO UPDATE SET n = watched.n + 1 RETURNING *
--> ERROR 21000
WITH w AS (INSERT INTO watched VALUES (1) ON CONFLICT (id) DO UPDATE SET n = watched.n + 1 RETURNING *) MERGE INTO watched USING (VALUES (1)) AS s (id) ON s.id = watched.id WHEN MATCHED THEN UPDATE SET n = 6
--> ERROR 21000
WITH w AS (UPDATE watched SET n = 5 WHERE id = 1 RETURNING id) MERGE INTO watched USING w ON w.id = watched.id WHEN MATCHED THEN DELETE
--> ERROR 21000
WITH w AS (INSERT INTO watched VALUES (1) ON CONFLICT (id) DO UPDATE SET n = watched.n + 1 RETURNING *) MERGE INTO watched USING w ON w.id = watched.id WHEN MATCHED THEN UPDATE SET n = 6
--> ERROR 21000
WITH w AS (INSERT INTO watched VALUES (7) RETURNING id) MERGE INTO watched USING w ON w.id = watched.id WHEN MATCHED THEN DELETE WHEN NOT MATCHED THEN INSERT VALUES (w.id)
--> ERROR 23505
WITH w AS (INSERT INTO watched SELECT generate_series(100, 400) RETURNING id) INSERT INTO watched SELECT generate_series(90, max(id)) FROM w ON CONFLICT (id) DO UPDATE SET n = watched.n + 1 RETURNING *
--> ERROR 21000
WITH w AS (UPDATE watched SET n = 9 WHERE id = 1) INSERT INTO watched VALUES (1) ON CONFLICT (id) DO UPDATE SET n = watched.n + 1 RETURNING *
--> [1|a|1]
WITH w AS (UPDATE watched SET n = 9 WHERE id = 2 RETURNING id) INSERT INTO watched SELECT id FROM w ON CONFLICT DO NOTHING RETURNING *
WITH w AS (INSERT INTO watched VALUES (8) RETURNING id) INSERT INTO watched SELECT id FROM w ON CONFLICT DO NOTHING RETURNING *
WITH w AS (DELETE FROM watched WHERE id = 3 RETURNING id) INSERT INTO watched SELECT id FROM w ON CONFLICT (id) DO UPDATE SET n = watched.n + 1 RETURNING *
--> [3|NULL|NULL]
WITH w AS (UPDATE watched SET id = 14 WHERE id = 4 RETURNING old.id) INSERT INTO watched SELECT id FROM w ON CONFLICT (id) DO UPDATE SET n = watched.n + 1 RETURNING *
--> [4|NULL|NULL]
WITH w AS (UPDATE watched SET n = 1 WHERE id = 14 RETURNING id) INSERT INTO watched SELECT 2 FROM w ON CONFLICT (id) DO UPDATE SET n = watched.n + 1 RETURNING *
--> [2|b|10]
WITH w AS (INSERT INTO watched VALUES (2) ON CONFLICT (id) DO UPDATE SET n = 0 WHERE false RETURNING id) INSERT INTO watched SELECT 2 FROM (SELECT count(*) FROM w) AS s WHERE count = 0 ON CONFLICT (id) DO UPDATE SET n = watched.n + 1 RETURNING *
--> [2|b|11]
SELECT * FROM watched
--> [14|d|1]
--> [1|a|1]
--> [2|b|11]
--> [3|NULL|NULL]
--> [4|NULL|NULL]
--> [8|NULL|NULL]
WITH w AS (UPDATE low SET n = 5 WHERE id = 1 RETURNING id) INSERT INTO parted SELECT id FROM w ON CONFLICT (id) DO UPDATE SET n = 0
--> ERROR 21000
WITH w AS (UPDATE plain SET code = 'z' WHERE id = 1 RETURNING code) INSERT INTO plain SELECT 50, code FROM w ON CONFLICT (code) DO UPDATE SET n = 0
--> ERROR 21000
-- What an earlier statement has written can be updated, unlike what a function or trigger of this one has.
BEGIN
UPDATE plain SET n = 20 WHERE id = 1
WITH w AS (UPDATE plain SET n = 21 WHERE id = 2 RETURNING id) INSERT INTO plain SELECT 1 FROM w ON CONFLICT (id) DO UPDATE SET n = plain.n + 1 RETURNING *
--> [1|a|21]
COMMIT
CREATE FUNCTION touch(key int) RETURNS int LANGUAGE plpgsql AS 'BEGIN INSERT INTO plain VALUES (key, NULL, 0) ON CONFLICT (id) DO UPDATE SET n = plain.n + 100; RETURN key; END'
WITH w AS (INSERT INTO fired VALUES ('x') RETURNING touch(1) AS id) INSERT INTO plain SELECT id FROM w ON CONFLICT (id) DO UPDATE SET n = plain.n + 1 RETURNING *
--> ERROR 21000
WITH w AS (INSERT INTO plain VALUES (60, NULL, 0) RETURNING touch(id) AS id) INSERT INTO plain SELECT id FROM w ON CONFLICT (id) DO UPDATE SET n = plain.n + 1 RETURNING *
--> ERROR 21000
WITH w AS (UPDATE plain SET n = 0 WHERE id = 1 RETURNING touch(id) AS id) INSERT INTO plain SELECT id FROM w ON CONFLICT (id) DO UPDATE SET n = plain.n + 1 RETURNING *
--> ERROR 21000
WITH w AS (UPDATE plain SET n = 0 WHERE id = 1 RETURNING id, touch(2)) INSERT INTO plain SELECT id FROM w ON CONFLICT (id) DO UPDATE SET n = plain.n + 1 RETURNING *
--> ERROR 21000
INSERT INTO plain VALUES (touch(61)) ON CONFLICT (id) DO UPDATE SET n = plain.n + 1 RETURNING *
--> ERROR 21000
INSERT INTO plain SELECT CASE g WHEN 1 THEN 62 ELSE touch(62) END, NULL, 0 FROM generate_series(1, 2) AS g ON CONFLICT (id) DO UPDATE SET n = plain.n + 1 RETURNING *
--> ERROR 21000
SELECT * FROM plain
--> [14|d|1]
--> [1|a|21]
--> [2|b|21]
--> [3|NULL|NULL]
--> [4|NULL|NULL]
--> [8|NULL|NULL]
CREATE FUNCTION ahead() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN IF pg_trigger_depth() = 1 THEN INSERT INTO heap VALUES (70); END IF; RETURN NEW; END'
CREATE TRIGGER ahead BEFORE INSERT ON heap FOR EACH ROW EXECUTE FUNCTION ahead()
INSERT INTO heap VALUES (70) ON CONFLICT (id) DO UPDATE SET n = 1
--> ERROR 21000
CREATE OR REPLACE TRIGGER ahead BEFORE INSERT ON heap EXECUTE FUNCTION ahead()
INSERT INTO heap VALUES (70) ON CONFLICT (id) DO UPDATE SET n = 1
--> ERROR 21000
INSERT INTO heap VALUES (70) ON CONFLICT DO NOTHING RETURNING id
CREATE FUNCTION lock_only(key int) RETURNS int LANGUAGE plpgsql AS 'BEGIN PERFORM FROM plain WHERE id = key FOR UPDATE; BEGIN UPDATE plain SET n = -1 WHERE id = key; RAISE division_by_zero; EXCEPTION WHEN division_by_zero THEN END; RETURN key; END'
BEGIN
UPDATE plain SET n = 30 WHERE id = 1
INSERT INTO plain VALUES (lock_only(1)), (lock_only(2)) ON CONFLICT (id) DO UPDATE SET n = plain.n + 1 RETURNING *
--> [1|a|31]
--> [2|b|22]
SELECT touch(1), touch(1)
--> [1|1]
WITH w AS (UPDATE plain SET n = n WHERE id = 1 RETURNING id) INSERT INTO plain SELECT id FROM w ON CONFLICT (id) DO UPDATE SET n = 0
--> ERROR 21000
ROLLBACK
DO 'BEGIN FOR i IN 1..300 LOOP INSERT INTO watched VALUES (80, NULL, 1), (1000 + i, NULL, 0) ON CONFLICT (id) DO UPDATE SET n = watched.n + (SELECT 1); INSERT INTO watched VALUES (80) ON CONFLICT (id) DO UPDATE SET n = watched.n + 1; END LOOP; END'
SELECT n FROM watched WHERE id = 80
--> [600]
