SELECT * FROM every_type
-- -5000000000 | None | None | None | None | Decimal('-0.001') | None | None | 0.0 | None | None | None | None | None | None | None | None | None
-- 1 | True | 70000 | 1099511627776 | -9223372036854775807 | Decimal('1.500') | Decimal('12.35') | 0.1234567890123 | 1e+300 | 'grüß 世界' | 'short' | 'abc' | b'\x00\xff' | datetime.date(1, 1, 1) | datetime.datetime(2026, 1, 2, 3, 4, 5, 678901) | datetime.datetime(2026, 1, 2, 3, 4, 5, 679000) | datetime.datetime(2026, 7, 2, 10, 0, tzinfo=datetime.timezone.utc) | UUID('a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11')
-- 2 | None | None | None | None | Decimal('NaN') | None | None | -inf | '' | None | None | None | None | None | None | None | None
SELECT * FROM author
-- 1 | 'Ada' | datetime.date(1900, 1, 1)
-- 17 | 'Di' | datetime.date(1900, 1, 1)
-- 2 | 'Bo' | datetime.date(1900, 1, 1)
SELECT * FROM book
-- 1 | 1 | 'One' | 100 | Decimal('1.25') | 3000000000
-- 2 | 1 | 'Two' | 203 | Decimal('2.50') | 3000000000
-- 3 | 2 | 'Three' | 5000000000 | Decimal('3.00') | 3000000000
SELECT * FROM heap
-- 0 | md5 cb29b1bd04f4ec3de6e99b86bd35630b
-- 1 | 'a'
-- 1 | 'a'
-- 101 | 'a'
-- 101 | 'a'
-- 101 | 'a'
-- 101 | 'a'
-- 102 | md5 689e78e5e3e440cbca0eefa5e4cb1a50
-- 102 | md5 689e78e5e3e440cbca0eefa5e4cb1a50
-- 11 | 'a'
-- 11 | 'a'
-- 1101 | 'a'
-- 1101 | 'a'
-- 1101 | 'a'
-- 1101 | 'a'
-- 1102 | md5 689e78e5e3e440cbca0eefa5e4cb1a50
-- 1102 | md5 689e78e5e3e440cbca0eefa5e4cb1a50
-- 111 | 'a'
-- 111 | 'a'
-- 111 | 'a'
-- 111 | 'a'
-- 1111 | 'a'
-- 1111 | 'a'
-- 1111 | 'a'
-- 1111 | 'a'
-- 1112 | md5 689e78e5e3e440cbca0eefa5e4cb1a50
-- 1112 | md5 689e78e5e3e440cbca0eefa5e4cb1a50
-- 1115 | md5 689e78e5e3e440cbca0eefa5e4cb1a50
-- 1115 | md5 689e78e5e3e440cbca0eefa5e4cb1a50
-- 1115 | md5 689e78e5e3e440cbca0eefa5e4cb1a50
-- 1115 | md5 689e78e5e3e440cbca0eefa5e4cb1a50
-- 1117 | 'a'
-- 1117 | 'a'
-- 1117 | 'a'
-- 1117 | 'a'
-- 1118 | md5 689e78e5e3e440cbca0eefa5e4cb1a50
-- 1118 | md5 689e78e5e3e440cbca0eefa5e4cb1a50
-- 112 | md5 689e78e5e3e440cbca0eefa5e4cb1a50
-- 112 | md5 689e78e5e3e440cbca0eefa5e4cb1a50
-- 115 | md5 689e78e5e3e440cbca0eefa5e4cb1a50
-- 115 | md5 689e78e5e3e440cbca0eefa5e4cb1a50
-- 115 | md5 689e78e5e3e440cbca0eefa5e4cb1a50
-- 115 | md5 689e78e5e3e440cbca0eefa5e4cb1a50
-- 117 | 'a'
-- 117 | 'a'
-- 117 | 'a'
-- 117 | 'a'
-- 118 | md5 689e78e5e3e440cbca0eefa5e4cb1a50
-- 118 | md5 689e78e5e3e440cbca0eefa5e4cb1a50
-- 12 | md5 689e78e5e3e440cbca0eefa5e4cb1a50
-- 1201 | 'a'
-- 1201 | 'a'
-- 1202 | md5 689e78e5e3e440cbca0eefa5e4cb1a50
-- 1211 | 'a'
-- 1211 | 'a'
-- 1212 | md5 689e78e5e3e440cbca0eefa5e4cb1a50
-- 1215 | md5 689e78e5e3e440cbca0eefa5e4cb1a50
-- 1215 | md5 689e78e5e3e440cbca0eefa5e4cb1a50
-- 1217 | 'a'
-- 1217 | 'a'
-- 1218 | md5 689e78e5e3e440cbca0eefa5e4cb1a50
-- 1401 | 'a'
-- 1401 | 'a'
-- 1401 | 'a'
-- 1401 | 'a'
-- 1401 | 'a'
-- 1401 | 'a'
-- 1401 | 'a'
-- 1401 | 'a'
-- 1402 | md5 689e78e5e3e440cbca0eefa5e4cb1a50
-- 1402 | md5 689e78e5e3e440cbca0eefa5e4cb1a50
-- 1402 | md5 689e78e5e3e440cbca0eefa5e4cb1a50
-- 1402 | md5 689e78e5e3e440cbca0eefa5e4cb1a50
-- 1411 | 'a'
-- 1411 | 'a'
-- 1411 | 'a'
-- 1411 | 'a'
-- 1411 | 'a'
-- 1411 | 'a'
-- 1411 | 'a'
-- 1411 | 'a'
-- 1412 | md5 689e78e5e3e440cbca0eefa5e4cb1a50
-- 1412 | md5 689e78e5e3e440cbca0eefa5e4cb1a50
-- 1412 | md5 689e78e5e3e440cbca0eefa5e4cb1a50
-- 1412 | md5 689e78e5e3e440cbca0eefa5e4cb1a50
-- 1415 | md5 689e78e5e3e440cbca0eefa5e4cb1a50
-- 1415 | md5 689e78e5e3e440cbca0eefa5e4cb1a50
-- 1415 | md5 689e78e5e3e440cbca0eefa5e4cb1a50
-- 1415 | md5 689e78e5e3e440cbca0eefa5e4cb1a50
-- 1415 | md5 689e78e5e3e440cbca0eefa5e4cb1a50
-- 1415 | md5 689e78e5e3e440cbca0eefa5e4cb1a50
-- 1415 | md5 689e78e5e3e440cbca0eefa5e4cb1a50
-- 1415 | md5 689e78e5e3e440cbca0eefa5e4cb1a50
-- 1417 | 'a'
-- 1417 | 'a'
-- 1417 | 'a'
-- 1417 | 'a'
-- 1417 | 'a'
-- 1417 | 'a'
-- 1417 | 'a'
-- 1417 | 'a'
-- 1418 | md5 689e78e5e3e440cbca0eefa5e4cb1a50
-- 1418 | md5 689e78e5e3e440cbca0eefa5e4cb1a50
-- 1418 | md5 689e78e5e3e440cbca0eefa5e4cb1a50
-- 1418 | md5 689e78e5e3e440cbca0eefa5e4cb1a50
-- 15 | md5 689e78e5e3e440cbca0eefa5e4cb1a50
-- 15 | md5 689e78e5e3e440cbca0eefa5e4cb1a50
-- 1501 | 'a'
-- 1501 | 'a'
-- 1501 | 'a'
-- 1501 | 'a'
-- 1502 | md5 689e78e5e3e440cbca0eefa5e4cb1a50
-- 1502 | md5 689e78e5e3e440cbca0eefa5e4cb1a50
-- 1511 | 'a'
-- 1511 | 'a'
-- 1511 | 'a'
-- 1511 | 'a'
-- 1512 | md5 689e78e5e3e440cbca0eefa5e4cb1a50
-- 1512 | md5 689e78e5e3e440cbca0eefa5e4cb1a50
-- 1515 | md5 689e78e5e3e440cbca0eefa5e4cb1a50
-- 1515 | md5 689e78e5e3e440cbca0eefa5e4cb1a50
-- 1515 | md5 689e78e5e3e440cbca0eefa5e4cb1a50
-- 1515 | md5 689e78e5e3e440cbca0eefa5e4cb1a50
-- 1517 | 'a'
-- 1517 | 'a'
-- 1517 | 'a'
-- 1517 | 'a'
-- 1518 | md5 689e78e5e3e440cbca0eefa5e4cb1a50
-- 1518 | md5 689e78e5e3e440cbca0eefa5e4cb1a50
-- 17 | 'a'
-- 17 | 'a'
-- 1701 | 'a'
-- 1701 | 'a'
-- 1701 | 'a'
-- 1701 | 'a'
-- 1702 | md5 689e78e5e3e440cbca0eefa5e4cb1a50
-- 1702 | md5 689e78e5e3e440cbca0eefa5e4cb1a50
-- 1711 | 'a'
-- 1711 | 'a'
-- 1711 | 'a'
-- 1711 | 'a'
-- 1712 | md5 689e78e5e3e440cbca0eefa5e4cb1a50
-- 1712 | md5 689e78e5e3e440cbca0eefa5e4cb1a50
-- 1715 | md5 689e78e5e3e440cbca0eefa5e4cb1a50
-- 1715 | md5 689e78e5e3e440cbca0eefa5e4cb1a50
-- 1715 | md5 689e78e5e3e440cbca0eefa5e4cb1a50
-- 1715 | md5 689e78e5e3e440cbca0eefa5e4cb1a50
-- 1717 | 'a'
-- 1717 | 'a'
-- 1717 | 'a'
-- 1717 | 'a'
-- 1718 | md5 689e78e5e3e440cbca0eefa5e4cb1a50
-- 1718 | md5 689e78e5e3e440cbca0eefa5e4cb1a50
-- 18 | md5 689e78e5e3e440cbca0eefa5e4cb1a50
-- 1801 | 'a'
-- 1801 | 'a'
-- 1802 | md5 689e78e5e3e440cbca0eefa5e4cb1a50
-- 1811 | 'a'
-- 1811 | 'a'
-- 1812 | md5 689e78e5e3e440cbca0eefa5e4cb1a50
-- 1815 | md5 689e78e5e3e440cbca0eefa5e4cb1a50
-- 1815 | md5 689e78e5e3e440cbca0eefa5e4cb1a50
-- 1817 | 'a'
-- 1817 | 'a'
-- 1818 | md5 689e78e5e3e440cbca0eefa5e4cb1a50
-- 2 | md5 689e78e5e3e440cbca0eefa5e4cb1a50
-- 201 | 'a'
-- 201 | 'a'
-- 202 | md5 689e78e5e3e440cbca0eefa5e4cb1a50
-- 211 | 'a'
-- 211 | 'a'
-- 212 | md5 689e78e5e3e440cbca0eefa5e4cb1a50
-- 215 | md5 689e78e5e3e440cbca0eefa5e4cb1a50
-- 215 | md5 689e78e5e3e440cbca0eefa5e4cb1a50
-- 217 | 'a'
-- 217 | 'a'
-- 218 | md5 689e78e5e3e440cbca0eefa5e4cb1a50
SELECT * FROM late
-- 1 | 2147483648
SELECT * FROM totals
-- 1 | 303 | 151 | Decimal('1.8750000000000000')
-- 2 | 5000000000 | 5000000000 | Decimal('1.5000000000000000')
SELECT * FROM widths
-- -5000000000 | None | None | 0.0 | None | None | 8589934592 | 4000000000
-- 1 | 1099511627776 | 0.1234567890123 | 1e+300 | 1099511627776 | 14000000000 | 8589934592 | 4000000000
-- 2 | None | None | -inf | None | 0 | 8589934592 | 4000000000
SELECT * FROM on_views
-- 1 | 151 | 'ab' | datetime.date(2026, 1, 2)
-- 2 | 2500000000 | 'bc' | datetime.date(2026, 1, 3)
SELECT * FROM late_view
-- 3 | 101
-- 3 | 50
SELECT * FROM by_length
-- False | 2 | 1
-- True | 1 | 1
SELECT one * 2000000000 * 2 FROM by_length
-- 4000000000
-- 4000000000
SELECT * FROM dropped
-- ERROR 42P01
SELECT id FROM every_type WHERE n = 1.5
-- 1
SELECT id FROM every_type WHERE f = 1e300 AND raw = '\x00ff'
-- 1
SELECT name FROM book WHERE author = 1 AND pages > 200
-- 'Two'
SHOW history_retention
-- '6000'
INSERT INTO defaults (id) VALUES (2)
SELECT * FROM defaults
-- 1 | 31536000000 | 1099511627776 | 0.1234567890123 | 70000 | datetime.datetime(2026, 1, 1, 12, 0, tzinfo=datetime.timezone.utc) | 'ab'
-- 2 | 31536000000 | 1099511627776 | 0.1234567890123 | 70000 | datetime.datetime(2026, 1, 1, 12, 0, tzinfo=datetime.timezone.utc) | 'ab'
INSERT INTO late DEFAULT VALUES RETURNING id > (SELECT max(id) FROM late), n
-- True | 2147483648
INSERT INTO late (n) VALUES (-1)
-- ERROR 23514
INSERT INTO author (name) VALUES ('Ed') RETURNING id > (SELECT max(id) FROM author), born
-- True | datetime.date(1900, 1, 1)
INSERT INTO author (name) VALUES ('Ada')
-- ERROR 23505
INSERT INTO book (author, name, pages) VALUES (2, 'Four', 9999999999) RETURNING id > 4, stock
-- True | 3000000000
INSERT INTO book (author, name, pages) VALUES (2, 'Five', 10000000000)
-- ERROR 23514
INSERT INTO book (author, name) VALUES (2, 'X')
-- ERROR 23514
INSERT INTO book (author, name) VALUES (2, 'One')
-- ERROR 23505
INSERT INTO book (author, name) VALUES (3, 'Nobody')
-- ERROR 23503
INSERT INTO book (id) VALUES (77)
-- ERROR 428C9
INSERT INTO every_type (id, v) VALUES (3, 'much too long')
-- ERROR 22001
DROP TABLE book
-- ERROR 2BP01
DELETE FROM author WHERE id = 1
SELECT name FROM book
-- 'Four'
-- 'Three'
-- end
