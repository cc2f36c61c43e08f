-- A privilege on a column holds wherever a statement names that column, and nowhere else.
CREATE ROLE keeper
CREATE ROLE clerk
CREATE ROLE helper
GRANT CREATE ON SCHEMA public TO keeper, clerk
SET ROLE keeper
CREATE TABLE staff (gone int, id int PRIMARY KEY, name text, pay int UNIQUE, note text DEFAULT 'none')
INSERT INTO staff VALUES (0, 1, 'ann', 100), (0, 2, 'bob', 200)
CREATE TABLE open (id int, pay int)
INSERT INTO open VALUES (1, 100), (3, 300)
GRANT ALL ON open TO PUBLIC
GRANT SELECT (gone, id, name), INSERT (id, name), UPDATE (name), REFERENCES (id) ON staff TO clerk
GRANT SELECT (nothing) ON staff TO clerk
--> ERROR 42703
GRANT DELETE (id) ON staff TO clerk
--> ERROR 0LP01
GRANT USAGE (id) ON SCHEMA public TO clerk
--> ERROR 0LP01
ALTER TABLE staff DROP gone
ALTER TABLE staff RENAME name TO called
ALTER TABLE staff ALTER id TYPE bigint
SELECT attname, attacl FROM pg_attribute WHERE attrelid = 'staff'::regclass AND attnum > 0 AND NOT attisdropped
--> [called|{clerk=arw/keeper}]
--> [id|{clerk=arx/keeper}]
--> [note|NULL]
--> [pay|NULL]
SELECT relacl FROM pg_class WHERE relname = 'staff'
--> [NULL]
ANALYZE staff
SET ROLE clerk
SELECT column_name, privilege_type FROM information_schema.column_privileges WHERE table_name = 'staff'
--> [called|INSERT]
--> [called|SELECT]
--> [called|UPDATE]
--> [id|INSERT]
--> [id|REFERENCES]
--> [id|SELECT]
SELECT table_name, column_name FROM information_schema.columns WHERE table_schema = 'public'
--> [open|id]
--> [open|pay]
--> [staff|called]
--> [staff|id]
SELECT has_column_privilege('staff', 'called', 'UPDATE'), has_column_privilege('staff', 'pay', 'SELECT, UPDATE')
--> [t|f]
SELECT has_any_column_privilege('staff', 'INSERT'), has_table_privilege('staff', 'INSERT')
--> [t|f]
SELECT has_column_privilege('staff', 'nothing', 'SELECT')
--> ERROR 42703
SELECT attname FROM pg_stats WHERE tablename = 'staff'
--> [called]
--> [id]

-- Queries
SELECT id, called FROM staff
--> [1|ann]
--> [2|bob]
SELECT count(*) FROM staff
--> [2]
SELECT pay FROM staff
--> ERROR 42501
SELECT * FROM staff
--> ERROR 42501
SELECT s.* FROM staff s
--> ERROR 42501
SELECT s FROM staff s
--> ERROR 42501
SELECT (s).id FROM staff s
--> ERROR 42501
SELECT count(s.*) FROM staff s
--> ERROR 42501
SELECT ctid FROM staff
--> ERROR 42501
SELECT xmin FROM staff
--> ERROR 42501
SELECT c FROM staff s (a, b, c)
--> ERROR 42501
SELECT b FROM staff s (a, b, c)
--> [ann]
--> [bob]
SELECT id FROM staff WHERE pay > 100
--> ERROR 42501
SELECT id FROM staff ORDER BY pay
--> ERROR 42501
SELECT count(*) FROM staff GROUP BY pay
--> ERROR 42501
SELECT count(*) FROM staff GROUP BY ROLLUP (id) HAVING max(pay) > 0
--> ERROR 42501
SELECT count(*) FILTER (WHERE pay > 100) FROM staff
--> ERROR 42501
SELECT rank() OVER (ORDER BY pay) FROM staff
--> ERROR 42501
SELECT DISTINCT ON (pay) id FROM staff
--> ERROR 42501
SELECT (SELECT pay) FROM staff
--> ERROR 42501
SELECT (SELECT max(s.pay)) FROM staff s
--> ERROR 42501
SELECT (SELECT s.* LIMIT 0) FROM open, staff s (a)
--> ERROR 42601
SELECT (SELECT row(s.*)::text) FROM staff s
--> ERROR 42501
SELECT id FROM (SELECT id, pay FROM staff) s
--> ERROR 42501
SELECT n FROM staff, generate_series(1, pay) n
--> ERROR 42501
SELECT n FROM staff, LATERAL (SELECT pay AS n) l
--> ERROR 42501
SELECT called FROM staff JOIN open USING (id)
--> [ann]
SELECT called FROM staff JOIN open USING (pay)
--> ERROR 42501
SELECT called FROM open NATURAL FULL JOIN staff
--> ERROR 42501
SELECT j.called FROM (staff JOIN (SELECT 1 AS id) o USING (id)) j
--> [ann]
SELECT j.pay FROM (staff JOIN (SELECT 1 AS id) o USING (id)) j
--> ERROR 42501
SELECT j FROM (staff CROSS JOIN (SELECT 1 AS n) o) j
--> ERROR 42501
SELECT o.id FROM open o LEFT JOIN staff s ON s.pay = o.pay
--> ERROR 42501
WITH w AS (SELECT pay FROM staff) SELECT count(*) FROM w
--> ERROR 42501
WITH staff AS (SELECT 1 AS pay) SELECT pay FROM staff
--> [1]
SELECT id FROM staff FOR UPDATE
--> [1]
--> [2]
CREATE FUNCTION pays() RETURNS SETOF int STABLE LANGUAGE sql AS 'SELECT pay FROM staff'
SELECT * FROM pays()
--> ERROR 42501
CREATE FUNCTION pay_of(staff) RETURNS int IMMUTABLE LANGUAGE sql AS 'SELECT $1.pay'
SELECT s.pay_of FROM staff s
--> ERROR 42501
CREATE TABLE copied (LIKE staff)
--> ERROR 42501
BEGIN
LOCK staff IN ACCESS SHARE MODE
--> ERROR 42501
ROLLBACK

-- Changes
INSERT INTO staff (id, called) VALUES (3, 'cid') RETURNING id
--> [3]
INSERT INTO staff VALUES (4, 'dan')
INSERT INTO staff SELECT 5
INSERT INTO staff VALUES (6, 'eve', 1)
--> ERROR 42501
INSERT INTO staff SELECT 6, 'eve', 1
--> ERROR 42501
INSERT INTO staff (id, pay) VALUES (6, DEFAULT)
--> ERROR 42501
INSERT INTO staff (id) VALUES (6) RETURNING note
--> ERROR 42501
INSERT INTO staff DEFAULT VALUES
--> ERROR 23502
INSERT INTO staff (id) VALUES (1) ON CONFLICT DO NOTHING
INSERT INTO staff (id) VALUES (1) ON CONFLICT (pay) DO NOTHING
--> ERROR 42501
INSERT INTO staff (id) VALUES (1) ON CONFLICT ON CONSTRAINT staff_pay_key DO NOTHING
--> ERROR 42501
INSERT INTO staff (id, called) VALUES (1, 'al') ON CONFLICT (id) DO UPDATE SET called = excluded.called RETURNING called
--> [al]
INSERT INTO staff (id) VALUES (1) ON CONFLICT (id) DO UPDATE SET called = staff.pay
--> ERROR 42501
INSERT INTO staff (id) VALUES (1) ON CONFLICT (id) DO UPDATE SET called = excluded.note
--> ERROR 42501
INSERT INTO staff (id) VALUES (1) ON CONFLICT (id) DO UPDATE SET called = '' WHERE staff.pay > 0
--> ERROR 42501
INSERT INTO staff (id) VALUES (1) ON CONFLICT (id) DO UPDATE SET pay = 0
--> ERROR 42501
UPDATE staff SET called = upper(called) WHERE id = 1 RETURNING called
--> [AL]
UPDATE staff SET pay = 0
--> ERROR 42501
UPDATE staff SET (called, pay) = (SELECT 'x', 0)
--> ERROR 42501
UPDATE staff SET called = pay
--> ERROR 42501
UPDATE staff SET called = '' WHERE pay = 100
--> ERROR 42501
UPDATE staff SET called = '' RETURNING *
--> ERROR 42501
UPDATE open SET pay = s.pay FROM staff s
--> ERROR 42501
DELETE FROM open USING staff s WHERE s.id = open.id AND false
DELETE FROM staff
--> ERROR 42501
MERGE INTO staff s USING open o ON s.id = o.id WHEN MATCHED THEN UPDATE SET called = o.pay WHEN NOT MATCHED THEN INSERT VALUES (o.id)
MERGE INTO staff s USING open o ON s.pay = o.pay WHEN MATCHED THEN UPDATE SET called = ''
--> ERROR 42501
MERGE INTO staff s USING open o ON s.id = o.id WHEN MATCHED AND s.pay > 0 THEN DO NOTHING
--> ERROR 42501
MERGE INTO staff s USING open o ON s.id = o.id WHEN MATCHED THEN UPDATE SET pay = 0
--> ERROR 42501
MERGE INTO staff s USING open o ON s.id = o.id WHEN NOT MATCHED THEN INSERT (id, pay) VALUES (9, 9)
--> ERROR 42501
MERGE INTO open o USING staff s ON s.id = o.id WHEN MATCHED THEN UPDATE SET pay = s.pay
--> ERROR 42501
CREATE TABLE child (id bigint REFERENCES staff)
CREATE TABLE other_child (pay int REFERENCES staff (pay))
--> ERROR 42501
DROP TABLE child

-- A change that reads no column needs no SELECT, and is not limited by the policies for SELECT.
SET ROLE keeper
CREATE TABLE blind (a int)
INSERT INTO blind VALUES (1), (2)
GRANT INSERT, UPDATE, DELETE ON blind TO clerk
ALTER TABLE blind ENABLE ROW LEVEL SECURITY
CREATE POLICY writes ON blind FOR UPDATE USING (a < 10)
SET ROLE clerk
UPDATE blind SET a = o.id FROM open o WHERE o.pay = 300 RETURNING o.id
--> [3]
--> [3]
UPDATE blind SET a = a + 1
--> ERROR 42501
MERGE INTO blind USING open o ON o.id = 1 WHEN MATCHED THEN UPDATE SET a = 7
SET ROLE keeper
GRANT SELECT ON blind TO clerk
CREATE POLICY adds ON blind FOR INSERT WITH CHECK (true)
SET ROLE clerk
MERGE INTO blind USING open o ON o.id = a WHEN NOT MATCHED THEN INSERT VALUES (o.id)
SET ROLE keeper
TABLE blind
--> [1]
--> [3]
--> [7]
--> [7]

-- A view has its own privileges, and uses those of its owner or its invoker.
CREATE VIEW lent AS SELECT pay, id, called || '!' AS loud FROM staff
CREATE VIEW mine WITH (security_invoker) AS SELECT called, id FROM staff
GRANT SELECT (id, loud), UPDATE (pay), INSERT (id) ON lent TO clerk
GRANT ALL ON mine TO clerk
SET ROLE clerk
SELECT loud FROM lent WHERE id = 2
--> [bob!]
SELECT pay FROM lent
--> ERROR 42501
SELECT l FROM lent l
--> ERROR 42501
UPDATE lent SET pay = 201 WHERE id = 2 RETURNING loud
--> [bob!]
UPDATE lent SET pay = pay + 1
--> ERROR 42501
UPDATE lent SET id = 0
--> ERROR 42501
INSERT INTO lent (id) VALUES (7)
INSERT INTO lent VALUES (8, 8)
--> ERROR 42501
SELECT * FROM mine WHERE id = 2
--> [bob|2]
UPDATE mine SET called = 'bo' WHERE id = 2
UPDATE mine SET id = 0
--> ERROR 42501
CREATE VIEW stolen AS SELECT id, pay FROM staff
SELECT id FROM stolen
--> ERROR 42501
UPDATE stolen SET pay = 0
--> ERROR 42501
CREATE VIEW everything AS SELECT * FROM staff
SELECT id FROM everything
--> ERROR 42501
CREATE VIEW whole AS SELECT s::text FROM staff s
SELECT count(*) FROM whole
--> ERROR 42501
CREATE VIEW joined AS SELECT called FROM staff JOIN open USING (pay)
TABLE joined
--> ERROR 42501
CREATE VIEW allowed AS SELECT id FROM staff WHERE called = 'bo'
TABLE allowed
--> [2]
DROP VIEW stolen, everything, whole, joined, allowed

-- The columns of a policy need no privilege, and those of a partition follow its parent.
SET ROLE keeper
ALTER TABLE staff ENABLE ROW LEVEL SECURITY
CREATE POLICY rich ON staff USING (pay > 150)
CREATE TABLE parted (a int, b int) PARTITION BY LIST (a)
CREATE TABLE part PARTITION OF parted DEFAULT
GRANT SELECT (b), INSERT (b) ON parted TO clerk
SET ROLE clerk
SELECT id FROM staff
--> [2]
UPDATE staff SET called = 'b' WHERE id > 0 RETURNING id
--> [2]
INSERT INTO parted (b) VALUES (1) RETURNING b
--> [1]
SELECT b FROM parted
--> [1]
SELECT a FROM parted
--> ERROR 42501
SELECT b FROM part
--> ERROR 42501

-- Privileges on columns have grantors. A REVOKE on the table also removes them, but not the other way round.
SET ROLE keeper
GRANT SELECT (pay) ON staff TO clerk WITH GRANT OPTION
SET ROLE clerk
GRANT SELECT (pay, id) ON staff TO helper
SET ROLE keeper
SELECT attname, attacl FROM pg_attribute WHERE attrelid = 'staff'::regclass AND attname IN ('id', 'pay')
--> [id|{clerk=arx/keeper}]
--> [pay|{clerk=r*/keeper,helper=r/clerk}]
REVOKE SELECT ON staff FROM clerk
--> ERROR 2BP01
REVOKE SELECT ON staff FROM clerk CASCADE
GRANT SELECT ON staff TO helper
REVOKE SELECT (pay) ON staff FROM helper
SELECT has_column_privilege('helper', 'staff', 'pay', 'SELECT'), has_any_column_privilege('clerk', 'staff', 'SELECT')
--> [t|f]
RESET ROLE
ALTER TABLE staff OWNER TO helper
SELECT attname, attacl FROM pg_attribute WHERE attrelid = 'staff'::regclass AND attname IN ('id', 'pay')
--> [id|{clerk=ax/helper}]
--> [pay|NULL]
DROP ROLE clerk
--> ERROR 2BP01
DROP OWNED BY clerk
DROP ROLE clerk

-- The action of a foreign key needs the owner's privilege.
SET ROLE keeper
CREATE TABLE account (id int PRIMARY KEY)
CREATE TABLE entry (account int REFERENCES account ON DELETE CASCADE ON UPDATE CASCADE)
INSERT INTO account VALUES (1)
INSERT INTO entry VALUES (1)
REVOKE DELETE, UPDATE ON entry FROM keeper
DELETE FROM account
--> ERROR 42501
UPDATE account SET id = 2
--> ERROR 42501
GRANT UPDATE (account) ON entry TO keeper
UPDATE account SET id = 2
TABLE entry
--> [2]

-- Whoever may update a large object may write through a descriptor.
SELECT lo_create(8)
--> [8]
GRANT SELECT, UPDATE ON LARGE OBJECT 8 TO helper
SET ROLE helper
BEGIN
SELECT lowrite(lo_open(8, 131072), 'ab')
--> [2]
COMMIT

-- information_schema lists only what the role can use.
RESET ROLE
CREATE SCHEMA closed
CREATE SEQUENCE unseen
CREATE FUNCTION seen(a int) RETURNS int LANGUAGE sql RETURN 1
CREATE FUNCTION unseen(b int) RETURNS int LANGUAGE sql RETURN 1
REVOKE ALL ON FUNCTION unseen FROM PUBLIC
GRANT UPDATE (id) ON lent TO helper
SET ROLE helper
SELECT table_name FROM information_schema.tables WHERE table_schema = 'public'
--> [lent]
--> [open]
--> [staff]
SELECT table_name FROM information_schema.views WHERE table_schema = 'public'
--> [lent]
SELECT schema_name FROM information_schema.schemata WHERE schema_name !~ '^pg_t'
--> [information_schema]
--> [pg_catalog]
--> [public]
SELECT count(*) FROM information_schema.sequences
--> [0]
SELECT routine_name FROM information_schema.routines WHERE routine_schema = 'public'
--> [seen]
SELECT parameter_name FROM information_schema.parameters WHERE specific_schema = 'public'
--> [a]
