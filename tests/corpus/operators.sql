-- Queries whose time depends on one mechanism of an operator, whatever the plan.

-- prefilter by the bytes of a text
UPDATE reviews SET stars = 5 WHERE body = 'review 777' RETURNING id;
-- answer: 1 rows, 4c296a03
-- budget: 8100

-- prefilter by the bytes of a member
SELECT id FROM products WHERE details ->> 'color' = '299' ORDER BY id LIMIT 3;
-- answer: 3 rows, f777451d
-- budget: 2000

-- prefilter before locks
SELECT id FROM reviews WHERE stars + product_id = 90 ORDER BY id LIMIT 2 FOR UPDATE SKIP LOCKED;
-- answer: 2 rows, e2c5f5b5
-- budget: 4300

-- prefilter of an UPDATE
UPDATE items SET quantity = 0 WHERE quantity * product_id = 77 RETURNING order_id;
-- answer: 1 rows, e24145fc
-- budget: 40000

-- batched look-ups
SELECT o.id, c.name FROM orders o JOIN customers c ON c.id = o.customer_id WHERE o.id BETWEEN 1000 AND 1060;
-- answer: 61 rows, 410d89fa
-- budget: 410

-- few entries for each key
SELECT c.id, (SELECT count(*) FROM items WHERE order_id = c.id) FROM customers c WHERE c.id <= 100;
-- answer: 100 rows, a5f8582e
-- budget: 740

-- list of keys of an index
SELECT id FROM messages WHERE sender IN (1, 5, 9, 14, 22, 37, 41, 58, 63, 70, 88, 92, 101, 117, 125, 138) LIMIT 100;
-- answer: 48 rows, 1b381e98
-- budget: 240

-- first batch of a LIMIT
SELECT c.id, last.total FROM customers c,
    LATERAL (SELECT total FROM orders WHERE customer_id = c.id ORDER BY placed DESC LIMIT 1) last WHERE c.id <= 100;
-- answer: 100 rows, 3012ce98
-- budget: 1900

-- index that leads to a tenth of its table
SELECT count(*), sum(total) FROM orders WHERE placed < '2020-03-01';
-- answer: 1 rows, c3a0f85d
-- budget: 6000

-- pairs with a pattern
SELECT count(*) FROM customers c JOIN regions r ON c.email LIKE '%' || r.id || '7@%' WHERE c.id <= 400;
-- answer: 1 rows, 3d8cdbae
-- budget: 1000

-- pairs with an array
SELECT count(*) FROM baskets b JOIN regions r ON r.id + 1 = ANY (b.product_ids) WHERE b.id <= 400;
-- answer: 1 rows, f3c209dd
-- budget: 1000

-- pass-through columns
UPDATE invoices SET reminders = reminders + 1 RETURNING id;
-- answer: 500 rows, 000ac4ea
-- budget: 1100

-- EXCEPT on vectors
SELECT count(*) FROM (SELECT id FROM orders EXCEPT SELECT order_id FROM items) s;
-- answer: 1 rows, 60fa85fd
-- budget: 64000

-- OFFSET on vectors
SELECT count(*) FROM (SELECT id FROM orders WHERE total > 5 OFFSET 0) s;
-- answer: 1 rows, e3509870
-- budget: 24000

-- full join on vectors
SELECT count(*) FROM orders o FULL JOIN items i ON i.order_id = o.id;
-- answer: 1 rows, f0aa2da9
-- budget: 64000

-- sorted groups on vectors
SELECT shop, percentile_disc(0.5) WITHIN GROUP (ORDER BY total) FROM orders GROUP BY shop;
-- answer: 30 rows, 1587f9ed
-- budget: 24000

-- repeats before sorted groups
SELECT shop, count(*), array_agg(DISTINCT status) FROM orders GROUP BY shop;
-- answer: 30 rows, 59abfdf9
-- budget: 24000

-- times on vectors
SELECT date_trunc('month', placed), sum(total) FROM orders GROUP BY 1;
-- answer: 17 rows, 7f928643
-- budget: 24000

-- floats on vectors
SELECT shop, sum(total * 1.5::float8)::bigint FROM orders GROUP BY shop;
-- answer: 30 rows, 4aa8c1e6
-- budget: 24000

-- documents on vectors
SELECT count(*) FROM jobs WHERE data ->> 'queue' LIKE '%q1%';
-- answer: 1 rows, 4e3e983a
-- budget: 8100

-- whole table on vectors for each outer row
SELECT g, (SELECT count(*) FROM orders WHERE total < g * 10) FROM generate_series(1, 10) g;
-- answer: 10 rows, e09b8b3e
-- budget: 240000
