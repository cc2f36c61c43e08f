-- A cursor has effects only for the rows that are fetched, and sees the data as of its opening.
CREATE TABLE mail (id int);
CREATE FUNCTION send(n int) RETURNS int LANGUAGE sql AS 'INSERT INTO mail VALUES (n) RETURNING id';
CREATE FUNCTION sent() RETURNS bigint STABLE LANGUAGE sql AS 'SELECT count(*) FROM mail';
CREATE TABLE person (id int PRIMARY KEY, name text);
INSERT INTO person SELECT g, 'p' || g FROM generate_series(1, 700) g;
CREATE SEQUENCE s;

-- The client's cursor.
BEGIN;
DECLARE c CURSOR FOR SELECT name, send(id) FROM person ORDER BY id;
SELECT count(*) FROM mail;
--> [0]
FETCH 2 FROM c;
--> [p1|1]
--> [p2|2]
SELECT count(*) FROM mail;
--> [2]
UPDATE person SET name = 'changed' WHERE id IN (3, 600);
DELETE FROM person WHERE id = 4;
INSERT INTO person VALUES (701, 'new');
FETCH 2 FROM c;
--> [p3|3]
--> [p4|4]
MOVE 595 FROM c;
FETCH c;
--> [p600|600]
SELECT count(*) FROM mail;
--> [600]
MOVE ALL FROM c;
FETCH c;
SELECT count(*), max(id) FROM mail;
--> [700|700]
ROLLBACK;

-- Sequences, a sort, a limit and WITH.
BEGIN;
DECLARE c CURSOR FOR WITH p AS MATERIALIZED (TABLE person) SELECT id, nextval('s') FROM p ORDER BY name DESC LIMIT 3;
FETCH c;
--> [99|1]
SELECT nextval('s');
--> [2]
FETCH 5 FROM c;
--> [97|4]
--> [98|3]
ROLLBACK;

-- A STABLE function sees the data as of the opening.
BEGIN;
DECLARE c CURSOR FOR SELECT sent(), send(id) + sent() FROM person ORDER BY id;
FETCH c;
--> [0|1]
FETCH c;
--> [0|2]
ROLLBACK;

-- An error comes with its row, and ends the cursor. A savepoint undoes effects, but not the position.
BEGIN;
DECLARE c CURSOR FOR SELECT send(10 / (4 - id)) FROM person ORDER BY id;
FETCH c;
--> [3]
SAVEPOINT a;
FETCH c;
--> [5]
ROLLBACK TO a;
FETCH c;
--> [10]
TABLE mail;
--> [10]
--> [3]
FETCH c;
--> ERROR 22012
ROLLBACK TO a;
FETCH c;
--> ERROR 55000
ROLLBACK;

-- COMMIT computes the rest of a cursor WITH HOLD.
BEGIN;
DECLARE c NO SCROLL CURSOR WITH HOLD FOR SELECT send(id) FROM person WHERE id < 4 ORDER BY id;
FETCH c;
--> [1]
COMMIT;
TABLE mail;
--> [1]
--> [2]
--> [3]
FETCH ALL FROM c;
--> [2]
--> [3]
CLOSE c;
DELETE FROM mail;

-- SCROLL with a volatile call.
BEGIN;
DECLARE c SCROLL CURSOR FOR SELECT id, random() < 2 FROM person ORDER BY id;
FETCH ABSOLUTE 300 FROM c;
--> [300|t]
FETCH RELATIVE 2 FROM c;
--> [302|t]
FETCH BACKWARD 2 FROM c;
--> [300|t]
--> [301|t]
FETCH BACKWARD -3 FROM c;
--> [301|t]
--> [302|t]
--> [303|t]
FETCH LAST FROM c;
--> [700|t]
FETCH FIRST FROM c;
--> [1|t]
ROLLBACK;

-- FOR UPDATE leaves out a row that the transaction has changed before the cursor reaches it.
BEGIN;
DECLARE c CURSOR FOR SELECT * FROM person WHERE id < 6 ORDER BY id FOR UPDATE;
FETCH c;
--> [1|p1]
UPDATE person SET name = 'current' WHERE CURRENT OF c;
UPDATE person SET name = 'changed' WHERE id = 2;
DELETE FROM person WHERE id = 4;
FETCH 2 FROM c;
--> [3|p3]
--> [5|p5]
SELECT * FROM person WHERE id < 3;
--> [1|current]
--> [2|changed]
ROLLBACK;

-- A routine's cursor.
DO $$ DECLARE c refcursor; n int; BEGIN OPEN c FOR SELECT send(id) FROM person ORDER BY id; FETCH c INTO n; MOVE 2 FROM c; END $$;
DELETE FROM mail RETURNING id;
--> [1]
--> [2]
--> [3]
DO $$ DECLARE c refcursor; n int; BEGIN OPEN c FOR EXECUTE 'SELECT send(id + $1) FROM person ORDER BY id' USING 10; FETCH c INTO n; END $$;
DELETE FROM mail RETURNING id;
--> [11]
DO $$ DECLARE c CURSOR FOR SELECT name FROM person ORDER BY id; t text; BEGIN OPEN c; UPDATE person SET name = name || '!' WHERE id = 600; FETCH ABSOLUTE 600 FROM c INTO t; ASSERT t = 'p600'; END $$;
DO $$ DECLARE c CURSOR FOR WITH RECURSIVE r (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM r) TABLE r; n int; BEGIN OPEN c; FETCH c INTO n; PERFORM send(n); END $$;
DELETE FROM mail RETURNING id;
--> [1]
DO $$ DECLARE c CURSOR FOR SELECT send(1 / (2 - id)) FROM person ORDER BY id; n int; BEGIN OPEN c; FETCH c INTO n; BEGIN FETCH c INTO n; EXCEPTION WHEN division_by_zero THEN NULL; END; FETCH c INTO n; END $$;
--> ERROR 55000

-- FOR over a cursor fetches one row at a time. Over a query it fetches 10 and then 50, unless it could commit.
DO $$ DECLARE c CURSOR FOR SELECT send(id) FROM person ORDER BY id; BEGIN FOR r IN c LOOP EXIT WHEN r.send = 2; END LOOP; END $$;
DELETE FROM mail RETURNING id;
--> [1]
--> [2]
CREATE FUNCTION up_to(last int) RETURNS bigint LANGUAGE plpgsql AS $$ DECLARE n int; BEGIN DELETE FROM mail; FOR n IN SELECT send(id) FROM person ORDER BY id LOOP EXIT WHEN n = last; END LOOP; RETURN (SELECT count(*) FROM mail); END $$;
SELECT up_to(2), up_to(11), up_to(9999);
--> [10|60|700]
DELETE FROM mail;
DO $$ DECLARE n int; BEGIN FOR n IN SELECT send(id) FROM person ORDER BY id LOOP EXIT WHEN n = 2; END LOOP; END $$;
DELETE FROM mail RETURNING id;
--> [1]
--> [2]
DO $$ DECLARE n int; BEGIN FOR n IN SELECT id FROM person ORDER BY id LOOP IF n % 300 = 1 THEN PERFORM send(n); COMMIT; END IF; END LOOP; END $$;
DELETE FROM mail RETURNING id;
--> [1]
--> [301]
--> [601]

-- A cursor that a function returns goes on where the function has left it.
CREATE FUNCTION opened(c refcursor) RETURNS refcursor LANGUAGE plpgsql AS $$ DECLARE n int; BEGIN OPEN c FOR SELECT send(id) FROM person ORDER BY id; FETCH c INTO n; RETURN c; END $$;
BEGIN;
SELECT opened('c');
--> [c]
TABLE mail;
--> [1]
DELETE FROM person WHERE id = 2;
FETCH c;
--> [2]
TABLE mail;
--> [1]
--> [2]
ROLLBACK;
SELECT opened('c');
--> [c]
TABLE mail;
--> [1]

-- The same through parameters, views, joins, partitions and padded texts.
DELETE FROM mail;
CREATE VIEW named AS SELECT id, upper(name)::char(6) AS name FROM person;
CREATE TABLE part (id int PRIMARY KEY) PARTITION BY RANGE (id);
CREATE TABLE part_all PARTITION OF part DEFAULT;
INSERT INTO part VALUES (1), (2), (3), (4);
CREATE FUNCTION after(c refcursor, low int) RETURNS refcursor LANGUAGE plpgsql AS $$ BEGIN OPEN c FOR SELECT name, send(id + low) FROM named JOIN part USING (id) WHERE low IS NULL OR id > low ORDER BY id FOR UPDATE; MOVE c; RETURN c; END $$;
BEGIN;
SELECT after('c', 1);
--> [c]
FETCH c;
--> [P3    |4]
SELECT count(*) < 3 FROM mail;
--> [t]
FETCH ALL FROM c;
--> [P4    |5]
ROLLBACK;
CREATE FUNCTION first_after(low int) RETURNS text LANGUAGE plpgsql AS $$ DECLARE c CURSOR FOR SELECT name, send(id + low) FROM named WHERE id = ANY (ARRAY[low + 1, low + 2]) ORDER BY id; r record; BEGIN OPEN c; FETCH c INTO r; RETURN r; END $$;
SELECT first_after(4);
--> [("P5    ",9)]
DELETE FROM mail RETURNING id;
--> [9]

-- A later definition does not change what a cursor returns.
BEGIN;
DECLARE c CURSOR FOR SELECT id, random() < 2 FROM named ORDER BY id FOR SHARE;
FETCH c;
--> [1|t]
CREATE TABLE later (id int);
CREATE OR REPLACE VIEW named AS SELECT -id AS id, name::char(6) FROM person;
FETCH c;
--> [2|t]
ROLLBACK;

-- A value sees the setting that a call to its left has changed for the same row.
DO $$ DECLARE r record; BEGIN FOR r IN SELECT set_config('my.id', id::text, true), current_setting('my.id', true) AS seen FROM generate_series(1, 3) id LOOP PERFORM send(r.seen::int); END LOOP; END $$;
DELETE FROM mail RETURNING id;
--> [1]
--> [2]
--> [3]

BEGIN READ ONLY;
DECLARE c CURSOR FOR SELECT id FROM person FOR UPDATE;
--> ERROR 25006
ROLLBACK;
