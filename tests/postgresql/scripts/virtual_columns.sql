-- A virtual column is computed when it is read, and only then.
CREATE TABLE t (id int PRIMARY KEY, a int, share int GENERATED ALWAYS AS (100 / a), filled int GENERATED ALWAYS AS (coalesce(a, -1)) VIRTUAL)
INSERT INTO t VALUES (1, 0), (2, 4), (3, NULL)
SELECT id, filled FROM t
--> [1|0]
--> [2|4]
--> [3|-1]
SELECT share FROM t
--> ERROR 22012
SELECT t, * FROM t WHERE id > 1
--> [(2,4,25,4)|2|4|25|4]
--> [(3,,,-1)|3|NULL|NULL|-1]
SELECT n, filled, t IS NULL FROM (VALUES (3), (4)) v (n) LEFT JOIN t ON id = n
--> [3|-1|f]
--> [4|NULL|t]
SELECT filled, count(*) FROM t GROUP BY ROLLUP (filled)
--> [-1|1]
--> [0|1]
--> [4|1]
--> [NULL|3]
UPDATE t SET a = filled + 5 WHERE filled = 0 RETURNING share
--> [20]
DELETE FROM t WHERE share = 25 RETURNING *
--> [2|4|25|4]
SELECT share FROM t WHERE id = 1 FOR UPDATE
--> [20]
INSERT INTO t VALUES (5, 1, 1)
--> ERROR 428C9
SELECT attname, attgenerated FROM pg_attribute WHERE attrelid = 't'::regclass AND attnum > 0
--> [a|]
--> [filled|v]
--> [id|]
--> [share|v]

-- Constraints see its values.
ALTER TABLE t ALTER share SET NOT NULL
--> ERROR 23502
ALTER TABLE t ADD CHECK (filled > 0)
--> ERROR 23514
ALTER TABLE t ADD sign text GENERATED ALWAYS AS (nullif(a > 0, false)::text) NOT NULL
--> ERROR 23502
DELETE FROM t WHERE a IS NULL
ALTER TABLE t ALTER share SET NOT NULL
ALTER TABLE t ALTER share SET EXPRESSION AS (nullif(a, 5))
--> ERROR 23502
ALTER TABLE t ALTER share SET EXPRESSION AS (nullif(a, 6))
ALTER TABLE t ADD CHECK (filled > 0)
UPDATE t SET a = 6
--> ERROR 23502
UPDATE t SET a = -1
--> ERROR 23514
ALTER TABLE t ALTER a TYPE bigint
--> ERROR 0A000
ALTER TABLE t ALTER filled TYPE numeric(4, 1)
SELECT * FROM t
--> [1|5|5|5.0]

-- So do policies and the conditions of triggers.
CREATE TABLE log (what text)
CREATE FUNCTION noted() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN INSERT INTO log VALUES (NEW::text); RETURN NEW; END $$
CREATE TRIGGER noted AFTER UPDATE ON t FOR EACH ROW WHEN (NEW.filled > OLD.filled) EXECUTE FUNCTION noted()
UPDATE t SET a = 4
UPDATE t SET a = 7
SELECT * FROM log
--> [(1,7,,)]
CREATE ROLE reads_virtual
GRANT SELECT, INSERT ON t TO reads_virtual
ALTER TABLE t ENABLE ROW LEVEL SECURITY
CREATE POLICY small ON t USING (filled < 5)
SET ROLE reads_virtual
INSERT INTO t VALUES (8, 8)
--> ERROR 42501
INSERT INTO t VALUES (2, 2)
SELECT * FROM t
--> [2|2|2|2.0]
RESET ROLE

-- Nothing can rely on a stored value.
CREATE INDEX ON t (share)
--> ERROR 0A000
CREATE INDEX ON t (a) WHERE share > 0
--> ERROR 0A000
ALTER TABLE t ADD UNIQUE (share)
--> ERROR 0A000
ALTER TABLE t ADD FOREIGN KEY (share) REFERENCES t
--> ERROR 0A000
ALTER TABLE t ALTER share DROP EXPRESSION
--> ERROR 0A000
CREATE TABLE p (k int, v int GENERATED ALWAYS AS (k * 2)) PARTITION BY LIST (k)
CREATE TABLE p1 PARTITION OF p DEFAULT
INSERT INTO p VALUES (2) RETURNING v
--> [4]
ALTER TABLE p ALTER v SET EXPRESSION AS (k * 3)
SELECT p.v, p1.v FROM p, p1
--> [6|6]
