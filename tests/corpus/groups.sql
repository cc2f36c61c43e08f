-- Aggregates, DISTINCT and windows.

-- smallest
SELECT min(placed) FROM orders;
-- answer: 1 rows, de283e37
-- budget: 180

-- two extremes
SELECT min(coupon), max(id) + 1 FROM orders;
-- answer: 1 rows, ae469025
-- budget: 240

-- largest of a prefix
SELECT max(at) FROM messages WHERE room = 1;
-- answer: 1 rows, 9821e4b4
-- budget: 190

-- largest below a bound
SELECT max(placed) FROM orders WHERE placed < '2020-06-01';
-- answer: 1 rows, a15f8e74
-- budget: 180

-- largest of a list
SELECT max(at) FROM readings WHERE device IN (1, 3);
-- answer: 1 rows, 97ef1fd6
-- budget: 320

-- largest with a common condition
SELECT max(id) FROM orders WHERE deleted IS NULL;
-- answer: 1 rows, 82412fd8
-- budget: 180

-- largest with a rare condition
SELECT max(id) FROM orders WHERE customer_id = 7;
-- answer: 1 rows, 46a76d96
-- budget: 150

-- smallest with matches that come last
SELECT min(placed) FROM orders WHERE is_rushed;
-- answer: 1 rows, ef4b147d
-- budget: 29000

-- smallest expression
SELECT min(lower(email)) FROM customers;
-- answer: 1 rows, 00d09aee
-- budget: 210

-- extremes of a union
SELECT min(id), max(id) FROM all_orders;
-- answer: 1 rows, 4bd9159c
-- budget: 240

-- largest of partitions
SELECT max(at) FROM events WHERE device = 1;
-- answer: 1 rows, 97ef1fd6
-- budget: 140

-- few distinct values
SELECT DISTINCT device FROM readings;
-- answer: 8 rows, 07e00725
-- budget: 16000

-- few distinct values of an index
SELECT DISTINCT status FROM orders;
-- answer: 3 rows, b4612823
-- budget: 450

-- largest of each group
SELECT device, max(at) FROM readings GROUP BY device;
-- answer: 8 rows, 0a4940f8
-- budget: 16000

-- last row of each group
SELECT DISTINCT ON (device) * FROM readings WHERE at < 500 ORDER BY device, at DESC;
-- answer: 8 rows, d5c197b1
-- budget: 1700

-- last row of each group in partitions
SELECT DISTINCT ON (device) * FROM events ORDER BY device, at DESC;
-- answer: 4 rows, 593c6198
-- budget: 1300

-- last row of many groups
SELECT DISTINCT ON (customer_id) id FROM orders ORDER BY customer_id, placed DESC;
-- answer: 1800 rows, 33203688
-- budget: 24000

-- all groups
SELECT shop, count(*), sum(total), max(placed) FROM orders GROUP BY shop;
-- answer: 30 rows, ff73ebcf
-- budget: 24000

-- condition on a group's key
SELECT total FROM spending WHERE customer_id = 7;
-- answer: 1 rows, 907dbca1
-- budget: 160

-- condition on a key in HAVING
SELECT sum(total) FROM orders GROUP BY customer_id HAVING customer_id = 7 AND count(*) > 1;
-- answer: 1 rows, 907dbca1
-- budget: 160

-- condition on distinct rows
SELECT * FROM (SELECT DISTINCT customer_id, shop FROM orders) s WHERE customer_id = 7;
-- answer: 1 rows, 138aff74
-- budget: 160

-- condition on a window's partition
SELECT id, n FROM (SELECT *, rank() OVER (PARTITION BY customer_id ORDER BY total) AS n FROM orders) s WHERE customer_id = 7;
-- answer: 7 rows, f88cc29e
-- budget: 160

-- condition on DISTINCT ON
SELECT id FROM (SELECT DISTINCT ON (customer_id) * FROM orders ORDER BY customer_id, placed) s WHERE customer_id = 7;
-- answer: 1 rows, 126a2cd9
-- budget: 150

-- windows over a whole table
SELECT sum(n) FROM (SELECT max(total) OVER (PARTITION BY customer_id) AS n FROM orders) s;
-- answer: 1 rows, b33c7c16
-- budget: 48000

-- ROLLUP
SELECT shop, status, count(*), avg(total) FROM orders GROUP BY ROLLUP (shop, status);
-- answer: 67 rows, a108a8fb
-- budget: 24000

-- CUBE
SELECT shop, status, is_rushed, sum(total) FROM orders GROUP BY CUBE (shop, status, is_rushed);
-- answer: 210 rows, 3f7d0126
-- budget: 24000

-- groups of nothing
SELECT shop, count(*) FROM orders WHERE false GROUP BY shop;
-- answer: 0 rows, e3b0c442
-- budget: 130

-- count
SELECT count(*) FROM orders;
-- answer: 1 rows, 82412fd8
-- budget: 24000

-- extremes of a view
SELECT min(id), max(placed) FROM live_orders;
-- answer: 1 rows, 5e278277
-- budget: 24000
