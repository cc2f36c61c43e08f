-- DISCARD TEMP and DISCARD ALL drop the temporary objects at once, with what depends on them.
CREATE TYPE mood AS ENUM ('ok')
CREATE TABLE kept (n int)
CREATE ROLE passing_guest
CREATE VIEW drafts AS SELECT relname AS name FROM pg_class WHERE relname ~ '^draft(?!s)' UNION ALL SELECT proname FROM pg_proc WHERE proname ~ '^draft(?!s)' UNION ALL SELECT typname FROM pg_type WHERE typname ~ '^draft(?!s)'
CREATE TEMP TABLE draft (id serial PRIMARY KEY, m mood)
CREATE TEMP SEQUENCE draft_number
CREATE TEMP VIEW draft_view AS SELECT * FROM kept
CREATE FUNCTION pg_temp.draft_function() RETURNS int RETURN 1
CREATE DOMAIN pg_temp.draft_domain AS int
CREATE TEMP TABLE draft_parted (n int) PARTITION BY LIST (n)
CREATE TEMP TABLE draft_part PARTITION OF draft_parted DEFAULT
CREATE FUNCTION draft_user(draft) RETURNS int LANGUAGE sql AS 'SELECT 1'
SET ROLE passing_guest
CREATE TEMP TABLE draft_of_guest (n int)
RESET ROLE
BEGIN
DISCARD TEMP
SELECT * FROM drafts
ROLLBACK
SELECT count(*) FROM drafts
--> [16]
SELECT count(*) FROM draft
--> [0]
SET ROLE passing_guest
DISCARD TEMP
RESET ROLE
SELECT * FROM drafts
SELECT count(*) FROM information_schema.tables WHERE table_type = 'LOCAL TEMPORARY'
--> [0]
DROP TYPE mood
DROP TABLE kept
DROP ROLE passing_guest
DISCARD TEMP

CREATE TEMP TABLE draft AS SELECT 1 AS n
BEGIN
INSERT INTO draft VALUES (2)
SAVEPOINT before
DISCARD TEMP
CREATE TEMP TABLE draft (other text)
SELECT * FROM drafts
--> [draft]
--> [draft]
ROLLBACK TO before
SELECT * FROM draft
--> [1]
--> [2]
DISCARD TEMPORARY
CREATE TEMP TABLE draft_two ON COMMIT DELETE ROWS AS SELECT 3 AS n
COMMIT
SELECT * FROM drafts
--> [draft_two]
--> [draft_two]
SELECT * FROM draft_two
SET default_transaction_read_only = on
DISCARD TEMP
SELECT * FROM drafts
BEGIN READ ONLY
DISCARD TEMP
COMMIT
BEGIN READ WRITE
CREATE TEMP TABLE draft (n int UNIQUE DEFERRABLE INITIALLY DEFERRED)
COMMIT
BEGIN READ WRITE
INSERT INTO draft VALUES (1), (1)
DISCARD TEMP
--> ERROR 55006
ROLLBACK
BEGIN
DISCARD ALL
--> ERROR 25001
ROLLBACK
SELECT * FROM drafts
--> [draft]
--> [draft]
--> [draft_n_key]
DISCARD ALL
SELECT * FROM drafts
SHOW default_transaction_read_only
--> [off]
