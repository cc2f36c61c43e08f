DELETE FROM author WHERE name = 'Cy'
UPDATE book SET pages = pages + 2 WHERE title = 'Two'
INSERT INTO author (name) VALUES ('Di')
INSERT INTO shop.sale (book, m) VALUES (20, 'glad')
ALTER TABLE book RENAME title TO name
ALTER TYPE mood ADD VALUE 'calm' AFTER 'fine'
CREATE TABLE shop.late (id BIGSERIAL PRIMARY KEY, n small)
INSERT INTO shop.late DEFAULT VALUES
CREATE TABLE owned (id INTEGER)
ALTER TABLE owned OWNER TO clerk
CREATE VIEW late_view AS SELECT name, pages FROM book WHERE name IN ('One', 'Two')
CREATE UNIQUE INDEX book_name ON book (name)
DELETE FROM heap WHERE n % 5 = 4
\connect second
SELECT count(*) > 0 FROM pg_class
INSERT INTO shop.sale (note) VALUES ('late')
ALTER SYSTEM SET history_retention = 6000
