-- NOT NULL constraints have names, which they keep.
CREATE TABLE n (id int PRIMARY KEY, a int CONSTRAINT a_set NOT NULL, b int, c serial, NOT NULL b NO INHERIT, d int)
ALTER TABLE n RENAME c TO e
SELECT conname, conkey, connoinherit, pg_get_constraintdef(oid) FROM pg_constraint WHERE conrelid = 'n'::regclass AND contype = 'n'
--> [a_set|{2}|f|NOT NULL a]
--> [n_b_not_null|{3}|t|NOT NULL b NO INHERIT]
--> [n_c_not_null|{4}|f|NOT NULL e]
--> [n_id_not_null|{1}|f|NOT NULL id]
INSERT INTO n VALUES (1, 1, 1)
ALTER TABLE n ADD CONSTRAINT d_set NOT NULL d
--> ERROR 23502
ALTER TABLE n ADD CONSTRAINT d_set NOT NULL d NOT VALID
INSERT INTO n VALUES (2, 1, 1)
--> ERROR 23502
SELECT count(*), count(d), count(d + 1) FROM n WHERE d IS NULL
--> [1|0|0]
SELECT attnotnull, convalidated FROM pg_attribute, pg_constraint WHERE attrelid = conrelid AND attname = 'd' AND conname = 'd_set'
--> [t|f]
ALTER TABLE n VALIDATE CONSTRAINT d_set
--> ERROR 23502
ALTER TABLE n ALTER d SET NOT NULL
--> ERROR 23502
ALTER TABLE n ADD NOT NULL d
--> ERROR 55000
UPDATE n SET d = 4
ALTER TABLE n VALIDATE CONSTRAINT d_set
ALTER TABLE n ADD CONSTRAINT other NOT NULL d
--> ERROR 55000
ALTER TABLE n DROP CONSTRAINT n_id_not_null
--> ERROR 42P16
ALTER TABLE n RENAME CONSTRAINT a_set TO a_given
COMMENT ON CONSTRAINT d_set ON n IS 'always'
ALTER TABLE n DROP CONSTRAINT a_given, ALTER CONSTRAINT n_b_not_null INHERIT
INSERT INTO n VALUES (2, NULL, 1, 1, 1)
CREATE TABLE n2 (LIKE n INCLUDING COMMENTS)
SELECT conname, pg_get_constraintdef(oid), obj_description(oid, 'pg_constraint') FROM pg_constraint WHERE conrelid = 'n2'::regclass
--> [d_set|NOT NULL d|always]
--> [n_b_not_null|NOT NULL b|NULL]
--> [n_c_not_null|NOT NULL e|NULL]
--> [n_id_not_null|NOT NULL id|NULL]
CREATE TABLE wrong (a int NOT NULL NO INHERIT PRIMARY KEY)
--> ERROR 42601
CREATE TABLE wrong (a int, CONSTRAINT x NOT NULL a, CONSTRAINT y NOT NULL a)
--> ERROR 42601

-- Partitions inherit them with their names.
CREATE TABLE p (k int CONSTRAINT k_set NOT NULL, v int, w int) PARTITION BY LIST (k)
CREATE TABLE p1 PARTITION OF p FOR VALUES IN (1)
INSERT INTO p VALUES (1, NULL, 1)
ALTER TABLE p ADD CONSTRAINT v_set NOT NULL v NOT VALID, ALTER w SET NOT NULL, ADD x int NOT NULL DEFAULT 0
ALTER TABLE p VALIDATE CONSTRAINT v_set
--> ERROR 23502
ALTER TABLE p1 DROP CONSTRAINT v_set
--> ERROR 42P16
SELECT conname, convalidated, conislocal, coninhcount FROM pg_constraint WHERE conrelid = 'p1'::regclass
--> [k_set|t|f|1]
--> [p_w_not_null|t|f|1]
--> [p_x_not_null|t|f|1]
--> [v_set|f|f|1]
ALTER TABLE p DROP CONSTRAINT v_set
INSERT INTO p VALUES (1, NULL, 1)

-- NOT ENFORCED.
CREATE TABLE team (id int PRIMARY KEY)
CREATE TABLE player (team int CONSTRAINT plays REFERENCES team ON DELETE CASCADE NOT ENFORCED, age int CHECK (age > 0) NOT ENFORCED)
INSERT INTO team VALUES (1)
INSERT INTO player VALUES (1, -1), (2, 1)
DELETE FROM team
SELECT * FROM player
--> [1|-1]
--> [2|1]
SELECT conenforced, convalidated, pg_get_constraintdef(oid) FROM pg_constraint WHERE conrelid = 'player'::regclass
--> [f|f|CHECK ((age > 0)) NOT ENFORCED]
--> [f|f|FOREIGN KEY (team) REFERENCES team(id) ON DELETE CASCADE NOT ENFORCED]
ALTER TABLE player VALIDATE CONSTRAINT plays
--> ERROR 55000
ALTER TABLE player ALTER CONSTRAINT plays ENFORCED
--> ERROR 23503
ALTER TABLE player ALTER CONSTRAINT player_age_check ENFORCED
--> ERROR 42809
INSERT INTO team VALUES (1), (2)
ALTER TABLE player ALTER CONSTRAINT plays ENFORCED
DELETE FROM team WHERE id = 1
SELECT * FROM player
--> [2|1]
CREATE TABLE wrong (a int UNIQUE NOT ENFORCED)
--> ERROR 42601
CREATE TABLE wrong (a int, UNIQUE (a) NOT ENFORCED)
--> ERROR 0A000

-- WITHOUT OVERLAPS and PERIOD.
CREATE EXTENSION btree_gist
CREATE TABLE lease (room int, during int4range, PRIMARY KEY (room, during WITHOUT OVERLAPS))
CREATE TABLE stay (room int, during int4range, FOREIGN KEY (room, PERIOD during) REFERENCES lease DEFERRABLE)
SELECT contype, conperiod, pg_get_constraintdef(oid) FROM pg_constraint WHERE conrelid IN ('lease'::regclass, 'stay'::regclass)
--> [f|t|FOREIGN KEY (room, PERIOD during) REFERENCES lease(room, PERIOD during) DEFERRABLE]
--> [n|f|NOT NULL during]
--> [n|f|NOT NULL room]
--> [p|t|PRIMARY KEY (room, during WITHOUT OVERLAPS)]
INSERT INTO lease VALUES (1, '[1,5)'), (1, '[5,9)'), (1, '[10,20)'), (2, '[1,20)')
INSERT INTO lease VALUES (1, '[8,10)')
--> ERROR 23P01
INSERT INTO lease VALUES (1, 'empty')
--> ERROR 23514
INSERT INTO stay VALUES (1, '[3,7)'), (1, NULL)
INSERT INTO stay VALUES (1, '[7,11)')
--> ERROR 23503
INSERT INTO stay VALUES (1, 'empty')
--> ERROR 23503
DELETE FROM lease WHERE room = 1 AND during = '[5,9)'
--> ERROR 23503
UPDATE lease SET during = '[5,6)' WHERE room = 1 AND during = '[5,9)'
--> ERROR 23503
UPDATE lease SET during = '[5,7)' WHERE room = 1 AND during = '[5,9)'
DELETE FROM lease WHERE room = 2 OR during = '[10,20)'
BEGIN
SET CONSTRAINTS ALL DEFERRED
DELETE FROM lease
INSERT INTO lease VALUES (1, '[0,6)')
COMMIT
--> ERROR 23503
ALTER TABLE lease DROP CONSTRAINT lease_pkey
--> ERROR 2BP01
CREATE TABLE wrong (room int, during int4range, FOREIGN KEY (room, during) REFERENCES lease)
--> ERROR 42830
CREATE TABLE wrong (room int, during int4range, FOREIGN KEY (room, PERIOD during) REFERENCES lease ON DELETE CASCADE)
--> ERROR 0A000
CREATE TABLE wrong (a int, b int, UNIQUE (a, b WITHOUT OVERLAPS))
--> ERROR 42804

-- SET EXPRESSION.
CREATE TABLE g (a int, b int GENERATED ALWAYS AS (a) STORED UNIQUE CHECK (b < 100))
INSERT INTO g VALUES (1), (2)
ALTER TABLE g ALTER b SET EXPRESSION AS (a * 100)
--> ERROR 23514
ALTER TABLE g ALTER b SET EXPRESSION AS (0)
--> ERROR 23505
ALTER TABLE g ALTER a SET EXPRESSION AS (0)
--> ERROR 55000
ALTER TABLE g ALTER b SET EXPRESSION AS (a * 10)
SELECT * FROM g WHERE b = 20
--> [2|20]
