CREATE ROLE drawer;
CREATE SEQUENCE shared;
CREATE TABLE form (id serial, other integer GENERATED ALWAYS AS IDENTITY, a integer);
CREATE TABLE sharing (id integer DEFAULT nextval('shared'), a integer);
CREATE TABLE alike (LIKE form INCLUDING DEFAULTS);
CREATE TABLE counted (id integer GENERATED ALWAYS AS IDENTITY);
GRANT INSERT ON form, counted TO drawer;
GRANT ALL ON sharing, alike TO drawer;
SET ROLE drawer;
SELECT nextval('form_id_seq');
--> ERROR 42501
SELECT nextval('form_other_seq');
--> ERROR 42501
SELECT has_sequence_privilege('form_id_seq', 'USAGE');
--> [f]
INSERT INTO counted DEFAULT VALUES;
SELECT lastval();
--> ERROR 42501
SELECT currval('counted_id_seq');
--> ERROR 42501
SELECT last_value FROM pg_sequences WHERE sequencename = 'counted_id_seq';
--> [NULL]
INSERT INTO sharing (a) VALUES (1) RETURNING id;
--> ERROR 42501
INSERT INTO sharing (a) SELECT 1 WHERE false;
INSERT INTO sharing VALUES (7, 1) RETURNING id;
--> [7]
INSERT INTO sharing VALUES (8, 1), (DEFAULT, 2);
--> ERROR 42501
UPDATE sharing SET id = DEFAULT;
--> ERROR 42501
MERGE INTO sharing USING (VALUES (1)) AS s ON false WHEN NOT MATCHED THEN INSERT DEFAULT VALUES;
--> ERROR 42501
INSERT INTO alike (other) VALUES (1);
--> ERROR 42501
RESET ROLE;
GRANT USAGE ON SEQUENCE shared, form_id_seq TO drawer;
SET ROLE drawer;
INSERT INTO sharing (a) VALUES (1) RETURNING id;
--> [1]
SELECT lastval();
--> [1]
INSERT INTO alike (other) VALUES (1) RETURNING id;
--> [1]
CREATE TEMP TABLE own (id integer DEFAULT nextval('shared'));
INSERT INTO own DEFAULT VALUES RETURNING id;
--> [2]
RESET ROLE;
REVOKE USAGE ON SEQUENCE shared FROM drawer;
SET ROLE drawer;
INSERT INTO own DEFAULT VALUES RETURNING id;
--> ERROR 42501
INSERT INTO sharing (a) VALUES (1) RETURNING id;
--> ERROR 42501
SELECT lastval();
--> ERROR 42501
