SELECT * FROM every_type
SELECT * FROM author
SELECT * FROM book
SELECT * FROM heap
SELECT * FROM shop.sale
SELECT * FROM shop.late
SELECT * FROM totals
SELECT * FROM shop.ranked
SELECT * FROM late_view
SELECT * FROM dropped
SELECT id FROM every_type WHERE n = 1.5
SELECT id FROM every_type WHERE f = 1e300 AND raw = '\x00ff'
SELECT id FROM author WHERE lower(name) = 'bo' AND born > '1800-01-01'
SELECT 'calm'::mood BETWEEN 'fine' AND 'glad'
SELECT obj_description('book'::regclass, 'pg_class'), col_description('book'::regclass, 4)
SELECT rolname, rolcanlogin, rolcreatedb FROM pg_roles WHERE rolname IN ('readers', 'clerk')
SHOW history_retention
SELECT nextval('unused') BETWEEN 42 AND 50, nextval('moved') > 5000, nextval('countdown') BETWEEN 1 AND 999999
INSERT INTO shop.sale DEFAULT VALUES RETURNING id > (SELECT max(id) FROM shop.sale), id % 10, m, noon, term, amount
INSERT INTO shop.sale (m) VALUES ('sad')
INSERT INTO shop.sale (amount) VALUES (0)
INSERT INTO shop.sale (amount) VALUES (NULL)
INSERT INTO shop.sale (book) VALUES (11)
INSERT INTO shop.late DEFAULT VALUES RETURNING id > (SELECT max(id) FROM shop.late), n
INSERT INTO shop.late (n) VALUES (100)
INSERT INTO shop.late (n) VALUES (0)
INSERT INTO author (name) VALUES ('Ed') RETURNING id > (SELECT max(id) FROM author), born, loud
INSERT INTO author (name, born) VALUES ('Ada', '1700-01-01')
INSERT INTO author (name) VALUES ('ADA')
INSERT INTO book (author, name) VALUES (2, 'Four') RETURNING id > 25, id % 5, stock
INSERT INTO book (author, name) VALUES (2, 'X')
INSERT INTO book (author, name) VALUES (2, 'One')
INSERT INTO book (id) VALUES (77)
DROP TABLE author
DROP TYPE mood
DROP ROLE clerk
CREATE TABLE shop.granted (id INTEGER)
CREATE TABLE not_granted (id INTEGER)
SET ROLE clerk
SELECT count(*) FROM shop.ranked
SELECT count(*) FROM shop.late
SELECT count(*) FROM shop.granted
SELECT count(*) FROM not_granted
SELECT count(*) FROM book
DELETE FROM author
DROP TABLE owned
RESET ROLE
DELETE FROM author WHERE id = 1
SELECT name FROM book
\connect second
SELECT * FROM shop.sale
INSERT INTO shop.sale DEFAULT VALUES RETURNING id > (SELECT max(id) FROM shop.sale), note
SELECT * FROM book
