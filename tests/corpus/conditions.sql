-- Conditions on one table.

-- primary key
SELECT name FROM customers WHERE id = 7;
-- answer: 1 rows, faadbc3e
-- budget: 130

-- primary key in a parameter
SELECT name FROM customers WHERE id = $1;
-- parameters: [7]
-- answer: 1 rows, faadbc3e
-- budget: 130

-- computed key
SELECT name FROM customers WHERE id = 2 * 3 + 1 AND true;
-- answer: 1 rows, faadbc3e
-- budget: 130

-- key of a wider type
SELECT name FROM customers WHERE id = 7::bigint;
-- answer: 1 rows, faadbc3e
-- budget: 130

-- key chosen by CASE
SELECT name FROM customers WHERE id = CASE current_user WHEN 'nobody at all' THEN 1 ELSE 2 END;
-- answer: 1 rows, c5009b7f
-- budget: 130

-- range of keys
SELECT id FROM orders WHERE id BETWEEN 500 AND 520;
-- answer: 21 rows, 70a0a964
-- budget: 170

-- several bounds
SELECT id FROM orders WHERE id <= $1::int AND id < $2::int AND id > -1 AND id > 0;
-- parameters: [9000, 12]
-- answer: 11 rows, bb63e85f
-- budget: 160

-- negated range
SELECT id FROM orders WHERE NOT (id > 12 OR is_rushed);
-- answer: 12 rows, c6e52a73
-- budget: 160

-- list of keys
SELECT total FROM orders WHERE id IN (1, 500, 9000, NULL);
-- answer: 3 rows, 0a78a579
-- budget: 140

-- equalities under OR
SELECT total FROM orders WHERE id = 1 OR 3000 = id OR id IN (4, 9000);
-- answer: 4 rows, e5405ca0
-- budget: 140

-- pairs of keys under OR
SELECT quantity FROM items WHERE order_id = 5 AND line = 1 OR order_id = 900 AND line = 0;
-- answer: 2 rows, 73c3bdb8
-- budget: 130

-- list of rows
SELECT quantity FROM items WHERE (order_id, line) IN ((5, 1), (900, 0));
-- answer: 2 rows, 73c3bdb8
-- budget: 130

-- comparison of rows
SELECT quantity FROM items WHERE (order_id, line) < (9, 1);
-- answer: 17 rows, 9dae3676
-- budget: 170

-- short array
SELECT total FROM orders WHERE id = ANY ($1::int[]);
-- parameters: [[5, 9000, 5, 77]]
-- answer: 3 rows, e740a36c
-- budget: 140

-- two arrays
SELECT value FROM readings WHERE device = ANY ($1::int[]) AND at = ANY ($2::int[]);
-- parameters: [[1, 7], [2, 90]]
-- answer: 4 rows, 04741dd0
-- budget: 150

-- computed array
SELECT total FROM orders WHERE id = ANY (ARRAY(SELECT g * 50 FROM generate_series(1, 100) g));
-- answer: 100 rows, 18143b3b
-- budget: 330

-- array or another index
SELECT id FROM orders WHERE id = ANY ($1::int[]) OR coupon = 7;
-- parameters: [[5, 9000]]
-- answer: 3 rows, 13db8bb5
-- budget: 140

-- array for an expression
SELECT id FROM customers WHERE lower(email) = ANY (ARRAY[lower('USER5@example.org'), 'user7@example.org']);
-- answer: 2 rows, acae601d
-- budget: 140

-- prefix of an index
SELECT id FROM orders WHERE customer_id = 7;
-- answer: 7 rows, 5b73cced
-- budget: 150

-- prefix and range
SELECT id FROM messages WHERE room = 1 AND at > 100 AND at <= 120;
-- answer: 10 rows, 2182d260
-- budget: 150

-- list and range
SELECT value FROM readings WHERE device IN (1, 3) AND at < 5;
-- answer: 10 rows, 2057d3c2
-- budget: 150

-- second column alone
SELECT device, value FROM readings WHERE at = 77;
-- answer: 8 rows, c1a594b0
-- budget: 1600

-- gap between the columns
SELECT id FROM jobs WHERE urgency = 'high' AND kind = 7;
-- answer: 14 rows, 64e4a4a1
-- budget: 8100

-- better of two indexes
SELECT id FROM orders WHERE status = 'done' AND customer_id = 7;
-- answer: 7 rows, 5b73cced
-- budget: 160

-- rare value
SELECT sum(total) FROM orders WHERE status = 'new';
-- answer: 1 rows, 10f795c0
-- budget: 370

-- rare value in a parameter
SELECT sum(total) FROM orders WHERE status = $1;
-- parameters: ["new"]
-- answer: 1 rows, 10f795c0
-- budget: 370

-- common value
SELECT sum(total) FROM orders WHERE status = 'done';
-- answer: 1 rows, 9bb24872
-- budget: 24000

-- common value in a parameter
SELECT sum(total) FROM orders WHERE status = $1;
-- parameters: ["done"]
-- answer: 1 rows, 9bb24872
-- budget: 24000

-- common NULL and a column without index
SELECT id FROM orders WHERE deleted IS NULL AND total = 5;
-- answer: 11 rows, 252efe8f
-- budget: 24000

-- count from an index
SELECT count(*) FROM orders WHERE deleted IS NOT NULL;
-- answer: 1 rows, cccce150
-- budget: 24000

-- rarely not NULL
SELECT sum(total) FROM orders WHERE coupon IS NOT NULL;
-- answer: 1 rows, 7893c5ab
-- budget: 610

-- rare truth
SELECT id FROM jobs WHERE is_failed;
-- answer: 10 rows, e9836b52
-- budget: 150

-- rare truth, compared
SELECT id FROM jobs WHERE is_failed <> false;
-- answer: 10 rows, e9836b52
-- budget: 150

-- two indexes under OR
SELECT id FROM messages WHERE sender = 8 OR receiver = 14;
-- answer: 3 rows, b133ec9a
-- budget: 160

-- value in a list of columns
SELECT id FROM messages WHERE 8 IN (sender, receiver);
-- answer: 6 rows, 63cf46b1
-- budget: 160

-- three indexes under OR
SELECT id FROM messages WHERE (id = 4 OR sender = 8 AND at > 1 OR receiver IN (3, 7)) AND room <> 5;
-- answer: 9 rows, be6c6eb7
-- budget: 170

-- prefix of a text
SELECT id FROM customers WHERE name LIKE 'c123%';
-- answer: 11 rows, 90d7b605
-- budget: 150

-- prefix in a parameter
SELECT id FROM customers WHERE name LIKE $1;
-- parameters: ["c123%"]
-- answer: 11 rows, 90d7b605
-- budget: 150

-- prefix of a regular expression
SELECT id FROM customers WHERE name ~ '^c123.?';
-- answer: 11 rows, 90d7b605
-- budget: 150

-- starts_with
SELECT id FROM customers WHERE starts_with(name, 'c123');
-- answer: 11 rows, 90d7b605
-- budget: 150

-- day of a timestamp
SELECT id FROM orders WHERE placed::date = '2020-02-03';
-- answer: 24 rows, 79a4eef6
-- budget: 180

-- timestamp against one with a zone
SELECT count(*) > 0 FROM orders WHERE placed < timestamptz '2020-01-04 00:00+00';
-- answer: 1 rows, 7522d315
-- budget: 280

-- network
SELECT id FROM jobs WHERE host << '10.0.3.0/24';
-- answer: 16 rows, 7ff617b1
-- budget: 200

-- range of labels
SELECT id FROM jobs WHERE urgency > 'normal' AND due < 30;
-- answer: 9 rows, 969c3308
-- budget: 8100

-- index on an expression
SELECT id FROM customers WHERE lower(email) = 'user7@example.org';
-- answer: 1 rows, 24a6ade6
-- budget: 130

-- index on an expression with a parameter
SELECT id FROM jobs WHERE data ->> $1::text = $2;
-- parameters: ["queue", "q7"]
-- answer: 8 rows, c72f9573
-- budget: 150

-- partial index
SELECT id FROM jobs WHERE state = 'ready' AND due < 2000;
-- answer: 20 rows, d49d6138
-- budget: 170

-- partial index with a parameter
SELECT id FROM jobs WHERE state = $1 AND due < 2000;
-- parameters: ["ready"]
-- answer: 20 rows, d49d6138
-- budget: 170

-- inverted index
SELECT id FROM products WHERE tags @> '{t5}' AND price > 1;
-- answer: 5 rows, 1d63a511
-- budget: 160

-- inverted index with a common term
SELECT id FROM products WHERE tags @> '{all,t5}';
-- answer: 5 rows, 1d63a511
-- budget: 160

-- inverted index on documents
SELECT id FROM products WHERE details @> '{"color": 7}';
-- answer: 7 rows, 5f1e1f82
-- budget: 170

-- inverted index or key
SELECT id FROM products WHERE tags @> '{t5}' OR id = 7;
-- answer: 6 rows, 5b593e96
-- budget: 150

-- two inverted indexes under OR
SELECT id FROM products WHERE tags @> '{t5}' OR details @> '{"color": 7}';
-- answer: 12 rows, b6af77f8
-- budget: 190

-- optional conditions
SELECT id FROM orders WHERE ($1::int IS NULL OR id = $1) AND ($2::int IS NULL OR customer_id = $2);
-- parameters: [null, 7]
-- answer: 7 rows, 5b73cced
-- budget: 150

-- optional condition by CASE
SELECT total FROM orders WHERE CASE WHEN $1::int <> 0 THEN id = $1 ELSE true END;
-- parameters: [7]
-- answer: 1 rows, b453c5ca
-- budget: 130

-- optional condition by coalesce
SELECT total FROM orders WHERE id = coalesce($1::int, id);
-- parameters: [7]
-- answer: 1 rows, b453c5ca
-- budget: 130

-- condition that a parameter turns around
SELECT total FROM orders WHERE (id = 7) = $1;
-- parameters: [true]
-- answer: 1 rows, b453c5ca
-- budget: 130

-- parameters in WITH
WITH given AS (SELECT $1::int AS who)
SELECT id FROM orders, given WHERE who IS NULL OR customer_id = who;
-- parameters: [7]
-- answer: 7 rows, 5b73cced
-- budget: 150

-- false
SELECT id FROM orders WHERE total = 1 AND 1 = 2;
-- answer: 0 rows, e3b0c442
-- budget: 130

-- false in a parameter
SELECT id FROM orders WHERE $1::int > 5;
-- parameters: [1]
-- answer: 0 rows, e3b0c442
-- budget: 24000

-- comparison with NULL
SELECT id FROM orders WHERE total > 1 AND shop = NULL;
-- answer: 0 rows, e3b0c442
-- budget: 130

-- NULL in a column that has none
SELECT id FROM orders WHERE total IS NULL;
-- answer: 0 rows, e3b0c442
-- budget: 130

-- key or an impossible NULL
SELECT total FROM orders WHERE id = 1 OR (id IS NULL AND total > 0) OR id = NULL;
-- answer: 1 rows, 00bd3e62
-- budget: 130

-- key behind a security barrier
SELECT total FROM live_orders WHERE id = 7;
-- answer: 1 rows, b453c5ca
-- budget: 130

-- range behind a security barrier
SELECT id FROM live_orders WHERE placed < $1::text::timestamp + interval '1 day';
-- parameters: ["2020-01-01"]
-- answer: 22 rows, 1321fff6
-- budget: 24000

-- one partition
SELECT sum(value) FROM events WHERE at BETWEEN 310 AND 590;
-- answer: 1 rows, 661d7fbe
-- budget: 2500

-- one partition by a parameter
SELECT sum(value) FROM events WHERE at < $1::int;
-- parameters: [200]
-- answer: 1 rows, 1e8cb32f
-- budget: 2500

-- no condition
SELECT * FROM orders;
-- answer: 12000 rows, 7abccab2
-- budget: 24000

-- arithmetic without an index
SELECT id FROM orders WHERE total * 2 > $1 AND id % 2 = 0;
-- parameters: [900]
-- answer: 3283 rows, 83832d16
-- budget: 24000

-- rare text without an index
SELECT id FROM reviews WHERE body = 'review 77';
-- answer: 1 rows, 80b9f8f4
-- budget: 8100

-- gap between the columns of a short range
SELECT id FROM jobs WHERE urgency = 'high' AND due < 200 AND kind = 7;
-- answer: 0 rows, e3b0c442
-- budget: 280

-- second column of an index
SELECT id FROM jobs WHERE due = 77;
-- answer: 1 rows, 24a6ade6
-- budget: 880

-- time behind a security barrier
SELECT id FROM live_orders WHERE placed < timestamp '2020-01-01' + $1::int * interval '1 day';
-- parameters: [1]
-- answer: 22 rows, 1321fff6
-- budget: 220
