DELETE FROM author WHERE name = 'Cy'
UPDATE book SET pages = pages + 2 WHERE title = 'Two'
INSERT INTO author (name) VALUES ('Di')
ALTER TABLE book RENAME title TO name
CREATE TABLE late (id BIGSERIAL PRIMARY KEY, n INTEGER DEFAULT 2147483647 + 1 CHECK (n::INT4 > 0))
INSERT INTO late DEFAULT VALUES
CREATE VIEW late_view AS SELECT length(name) AS size, sum / 2 AS half FROM (SELECT name, sum(pages) FROM book GROUP BY name) AS s WHERE length(name) < 5 ORDER BY 1, 2
CREATE VIEW by_length AS SELECT length(name) > 2 AS is_long, count(*) AS n, 1 AS one FROM author GROUP BY length(name)
CREATE UNIQUE INDEX book_name ON book (name)
DELETE FROM heap WHERE n % 5 = 4
ALTER SYSTEM SET history_retention = 6000
INSERT INTO defaults (id) VALUES (1)
