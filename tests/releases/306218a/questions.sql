SELECT * FROM every_type
SELECT * FROM author
SELECT * FROM book
SELECT * FROM heap
SELECT * FROM late
SELECT * FROM totals
SELECT * FROM widths
SELECT * FROM on_views
SELECT * FROM late_view
SELECT * FROM by_length
SELECT one * 2000000000 * 2 FROM by_length
SELECT * FROM dropped
SELECT id FROM every_type WHERE n = 1.5
SELECT id FROM every_type WHERE f = 1e300 AND raw = '\x00ff'
SELECT name FROM book WHERE author = 1 AND pages > 200
SHOW history_retention
INSERT INTO defaults (id) VALUES (2)
SELECT * FROM defaults
INSERT INTO late DEFAULT VALUES RETURNING id > (SELECT max(id) FROM late), n
INSERT INTO late (n) VALUES (-1)
INSERT INTO author (name) VALUES ('Ed') RETURNING id > (SELECT max(id) FROM author), born
INSERT INTO author (name) VALUES ('Ada')
INSERT INTO book (author, name, pages) VALUES (2, 'Four', 9999999999) RETURNING id > 4, stock
INSERT INTO book (author, name, pages) VALUES (2, 'Five', 10000000000)
INSERT INTO book (author, name) VALUES (2, 'X')
INSERT INTO book (author, name) VALUES (2, 'One')
INSERT INTO book (author, name) VALUES (3, 'Nobody')
INSERT INTO book (id) VALUES (77)
INSERT INTO every_type (id, v) VALUES (3, 'much too long')
DROP TABLE book
DELETE FROM author WHERE id = 1
SELECT name FROM book
