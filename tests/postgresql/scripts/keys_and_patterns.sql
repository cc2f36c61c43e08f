-- A foreign key from an integer to a wider kind of number.
CREATE TABLE price (n numeric PRIMARY KEY, f float8 UNIQUE)
CREATE TABLE item (n int REFERENCES price ON UPDATE CASCADE ON DELETE CASCADE, f smallint REFERENCES price (f))
CREATE INDEX ON item (n)
INSERT INTO price VALUES (1.0, 1), (1.5, 1.5), ('NaN', 'NaN'), (1e30, 'Infinity'), (2, 2)
INSERT INTO item VALUES (1, 1), (2, NULL)
INSERT INTO item VALUES (3, NULL)
--> ERROR 23503
DELETE FROM price WHERE n NOT IN (1, 2)
UPDATE price SET f = 5 WHERE n = 1
--> ERROR 23503
UPDATE price SET n = 2.5 WHERE n = 2
--> ERROR 23503
UPDATE price SET n = 7.00 WHERE n = 2
SELECT * FROM item
--> [1|1]
--> [7|NULL]
DELETE FROM price WHERE n = 7
SELECT * FROM item
--> [1|1]
CREATE TABLE narrower (n numeric REFERENCES price (f), i int UNIQUE, FOREIGN KEY (n) REFERENCES narrower (i))
--> ERROR 42804

-- ON CONFLICT knows the table by its name in the statement, also in a partition.
CREATE TABLE tree (k int, t text) PARTITION BY LIST (k int4_ops)
CREATE TABLE leaf PARTITION OF tree DEFAULT
CREATE UNIQUE INDEX ON tree (k) WHERE t <> ''
INSERT INTO tree AS a VALUES (1, 'a'), (1, 'b') ON CONFLICT (k) WHERE a.t <> '' DO NOTHING RETURNING *
--> [1|a]
INSERT INTO tree VALUES (1, 'c') ON CONFLICT (k) WHERE tree.t <> '' DO UPDATE SET t = excluded.t RETURNING *
--> [1|c]

-- LIKE with nondeterministic collations.
CREATE COLLATION loose (provider = icu, locale = 'und-u-ks-level1', deterministic = false)
CREATE COLLATION letters (provider = icu, locale = 'und-u-ka-shifted', deterministic = false)
CREATE TABLE word (w text COLLATE loose PRIMARY KEY)
INSERT INTO word VALUES ('Straße'), ('ÉCOLE'), ('50%'), ('')
SELECT p, ARRAY(SELECT w FROM word WHERE w LIKE p ORDER BY w) FROM unnest(ARRAY['%ss%', 'strasse', 'stra_e', 'stra__e', 'ec%', '%\%', '%', '', '_%_e']) p
--> [%\%|{50%}]
--> [%ss%|{Straße}]
--> [%|{"",50%,ÉCOLE,Straße}]
--> [_%_e|{ÉCOLE,Straße}]
--> [ec%|{ÉCOLE}]
--> [stra__e|{}]
--> [stra_e|{Straße}]
--> [strasse|{Straße}]
--> [|{""}]
SELECT w FROM word WHERE w LIKE 'st%' OR w LIKE '50!%' ESCAPE '!'
--> [50%]
--> [Straße]
SELECT w FROM word WHERE w NOT LIKE ALL (ARRAY['%E', '5%'])
--> []
SELECT '.foo.' COLLATE letters LIKE 'foo', '.foo.' COLLATE letters LIKE 'f_o', '.foo.' COLLATE letters LIKE '_oo'
--> [t|t|f]
SELECT w LIKE 's\' FROM word
--> ERROR 22025
SELECT w ILIKE 's' FROM word
--> ERROR 0A000

BEGIN DEFERRABLE
COMMIT AND CHAIN
SHOW transaction_deferrable
--> [on]
SET TRANSACTION NOT DEFERRABLE
SELECT current_setting('transaction_deferrable')
--> [off]
COMMIT
