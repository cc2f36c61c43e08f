-- ORDER BY and LIMIT.

-- no rows
SELECT id FROM orders ORDER BY total LIMIT 0;
-- answer: 0 rows, e3b0c442
-- budget: 130

-- any rows
SELECT count(*) FROM (SELECT * FROM orders LIMIT 5) s;
-- answer: 1 rows, 666aa178
-- budget: 200

-- any rows of a common value
SELECT count(*) FROM (SELECT total FROM orders WHERE status = 'done' LIMIT 3) s;
-- answer: 1 rows, 4079e4af
-- budget: 180

-- any rows of a join
SELECT count(*) FROM (SELECT o.total, i.quantity FROM orders o JOIN items i ON i.order_id = o.id LIMIT 3) s;
-- answer: 1 rows, 4079e4af
-- budget: 210

-- any rows of a left join
SELECT count(*) FROM (SELECT o.id FROM customers c LEFT JOIN orders o ON o.customer_id = c.id LIMIT 3) s;
-- answer: 1 rows, 4079e4af
-- budget: 260

-- any rows of a union
SELECT count(*) FROM (SELECT total FROM all_orders LIMIT 3) s;
-- answer: 1 rows, 4079e4af
-- budget: 200

-- any row of a join
SELECT EXISTS (SELECT FROM orders o JOIN items i ON i.order_id = o.id WHERE quantity = 3);
-- answer: 1 rows, 7522d315
-- budget: 180

-- by the key
SELECT id FROM orders ORDER BY id DESC LIMIT 10 OFFSET 20;
-- answer: 10 rows, b9543a0f
-- budget: 190

-- by an index
SELECT id FROM orders ORDER BY placed DESC LIMIT 10;
-- answer: 10 rows, 6e170783
-- budget: 180

-- counts in parameters
SELECT id FROM orders ORDER BY placed LIMIT $1 OFFSET $2;
-- parameters: [10, 5]
-- answer: 10 rows, 95801a75
-- budget: 180

-- after a key
SELECT order_id, line FROM items WHERE (order_id, line) > (700, 0) ORDER BY order_id, line LIMIT 10;
-- answer: 10 rows, 808c40d2
-- budget: 180

-- by the rest of an index
SELECT id FROM messages WHERE room = 1 AND at < 3000 ORDER BY at DESC LIMIT 10;
-- answer: 10 rows, bfcf5894
-- budget: 240

-- by the rest of an index, for a list
SELECT id FROM messages WHERE room IN (1, 3, 5) ORDER BY at DESC, id DESC LIMIT 10;
-- answer: 10 rows, 0ad57f81
-- budget: 350

-- by an index and a further key
SELECT id FROM orders ORDER BY customer_id, total DESC, id LIMIT 10;
-- answer: 10 rows, 9274cab6
-- budget: 210

-- in two directions
SELECT id FROM orders ORDER BY customer_id, placed DESC LIMIT 10;
-- answer: 10 rows, 3644203c
-- budget: 180

-- with NULLs last
SELECT coupon FROM orders ORDER BY coupon DESC NULLS LAST LIMIT 10;
-- answer: 10 rows, 09013079
-- budget: 24000

-- by an expression
SELECT id FROM customers ORDER BY lower(email) LIMIT 5;
-- answer: 5 rows, 2270584e
-- budget: 210

-- by labels
SELECT id FROM jobs ORDER BY urgency DESC, due DESC LIMIT 3;
-- answer: 3 rows, caf5f5bb
-- budget: 240

-- by a partial index
SELECT id FROM jobs WHERE state = 'ready' ORDER BY due LIMIT 3;
-- answer: 3 rows, ca1e2e0c
-- budget: 180

-- by an order that a parameter chooses
SELECT id FROM orders ORDER BY CASE WHEN $1 THEN id END DESC, CASE WHEN NOT $1 THEN id END LIMIT 3;
-- parameters: [true]
-- answer: 3 rows, fec3e150
-- budget: 190

-- without an index
SELECT * FROM orders ORDER BY total DESC, id LIMIT 10;
-- answer: 10 rows, 2afd7924
-- budget: 24000

-- with ties
SELECT id FROM orders ORDER BY customer_id FETCH FIRST 10 ROWS WITH TIES;
-- answer: 13 rows, 68e4117f
-- budget: 180

-- with ties, without an index
SELECT id FROM orders ORDER BY total FETCH FIRST 2 ROWS WITH TIES;
-- answer: 12 rows, 9be41678
-- budget: 24000

-- with a common condition
SELECT id FROM orders WHERE shop < 15 ORDER BY placed DESC LIMIT 10;
-- answer: 10 rows, afa6bc39
-- budget: 340

-- with a rare condition that has an index
SELECT id FROM orders WHERE customer_id = 7 ORDER BY id LIMIT 3;
-- answer: 3 rows, 51ae0f82
-- budget: 150

-- with matches that come last
SELECT id FROM orders WHERE is_rushed ORDER BY placed LIMIT 10;
-- answer: 10 rows, 8b057725
-- budget: 30000

-- with no match
SELECT id FROM orders WHERE shop = 2 AND id % 2 = 1 ORDER BY placed LIMIT 10;
-- answer: 0 rows, e3b0c442
-- budget: 24000

-- of a join
SELECT o.id, c.name FROM customers c JOIN orders o ON o.customer_id = c.id ORDER BY o.placed DESC LIMIT 10;
-- answer: 10 rows, 0a6f1c8a
-- budget: 220

-- of a join, in parameters
SELECT o.id, c.name FROM customers c JOIN orders o ON o.customer_id = c.id ORDER BY o.placed LIMIT $1 OFFSET $2;
-- parameters: [10, 0]
-- answer: 10 rows, 043802c1
-- budget: 230

-- of a join with a common condition
SELECT o.id FROM customers c JOIN orders o ON o.customer_id = c.id WHERE born > 1960 ORDER BY o.id DESC LIMIT 10;
-- answer: 10 rows, 00230127
-- budget: 260

-- of a join with a rare condition
SELECT o.id FROM customers c JOIN orders o ON o.customer_id = c.id WHERE name = 'c77' ORDER BY o.id DESC LIMIT 3;
-- answer: 3 rows, dbb985df
-- budget: 150

-- of a join with matches that come last
SELECT c.id, o.id FROM orders o JOIN customers c ON c.id = o.customer_id WHERE o.id + c.id > 12000 ORDER BY o.placed LIMIT 3;
-- answer: 3 rows, 5ccacdcf
-- budget: 34000

-- of a join with a given key
SELECT m.id, r.name FROM messages m JOIN regions r ON r.id = m.room WHERE r.id = 1 ORDER BY at DESC LIMIT 3;
-- answer: 3 rows, ec057ea6
-- budget: 400

-- of three tables
SELECT o.id, i.line, p.name FROM products p JOIN items i ON i.product_id = p.id JOIN orders o ON o.id = i.order_id
ORDER BY o.placed, i.line LIMIT 10;
-- answer: 10 rows, 1fb1ebf0
-- budget: 380

-- of a left join
SELECT c.id, o.id FROM customers c LEFT JOIN orders o ON o.customer_id = c.id ORDER BY c.id, o.total, o.id LIMIT 5 OFFSET 4;
-- answer: 5 rows, f3f2172c
-- budget: 650

-- of a left join, sorted first
SELECT c.id, o.id FROM customers c LEFT JOIN orders o ON o.customer_id = c.id ORDER BY balance, o.total, c.id LIMIT 5;
-- answer: 5 rows, 1dae2f3d
-- budget: 4300

-- far into a left join by a key
SELECT o.id, c.name FROM orders o LEFT JOIN customers c ON c.id = o.customer_id ORDER BY o.id LIMIT 5 OFFSET 1000;
-- answer: 5 rows, d5a3aec8
-- budget: 2200

-- of a left join that is switched off
SELECT o.id FROM orders o LEFT JOIN items i ON false WHERE coalesce(i.line, 1) = 1 ORDER BY o.id LIMIT 3;
-- answer: 3 rows, 4b2a4d5c
-- budget: 200

-- of rows without a partner
SELECT c.id FROM customers c LEFT JOIN profiles p ON p.customer_id = c.id WHERE p.bio IS NULL ORDER BY c.id LIMIT 5;
-- answer: 5 rows, 8e1f812e
-- budget: 250

-- of a left join with groups
SELECT c.id, s.total FROM customers c LEFT JOIN spending s ON s.customer_id = c.id ORDER BY c.id LIMIT 5;
-- answer: 5 rows, f360b36f
-- budget: 350

-- of a join with arrays
SELECT b.id, p.name FROM baskets b CROSS JOIN unnest(product_ids) w JOIN products p ON p.id = w ORDER BY b.id DESC, 2 LIMIT 5;
-- answer: 5 rows, 92aba34d
-- budget: 6100

-- of a function for each row
SELECT id, n FROM orders, generate_series(1, shop) n ORDER BY id, n LIMIT 5;
-- answer: 5 rows, 9557e742
-- budget: 24000

-- with EXISTS
SELECT id FROM customers c WHERE EXISTS (SELECT FROM orders WHERE customer_id = c.id AND total > 500) ORDER BY id LIMIT 5;
-- answer: 5 rows, a3edb28b
-- budget: 320

-- with NOT EXISTS
SELECT id FROM orders o WHERE NOT EXISTS (SELECT FROM items WHERE order_id = o.id AND quantity = 1) ORDER BY placed LIMIT 5;
-- answer: 5 rows, 6c7d1e1a
-- budget: 250

-- with OR EXISTS
SELECT id FROM orders o WHERE shop = 1 OR EXISTS (SELECT FROM customers WHERE id = o.customer_id AND born > 1970)
ORDER BY id DESC LIMIT 5;
-- answer: 5 rows, bec80c6e
-- budget: 4200

-- with IN
SELECT id FROM orders WHERE customer_id IN (SELECT id FROM customers WHERE born > 1960) ORDER BY placed DESC LIMIT 5;
-- answer: 5 rows, 01144414
-- budget: 230

-- with a count in WHERE
SELECT id FROM customers c WHERE (SELECT count(*) FROM orders WHERE customer_id = c.id) > 2 ORDER BY id LIMIT 5;
-- answer: 5 rows, a3edb28b
-- budget: 430

-- with a count that matches last
SELECT id FROM customers c WHERE (SELECT count(*) FROM orders WHERE customer_id = c.id) = 0 ORDER BY id LIMIT 5;
-- answer: 5 rows, 68368571
-- budget: 50000

-- any row with a count
SELECT EXISTS (SELECT FROM customers c WHERE (SELECT count(*) FROM orders WHERE customer_id = c.id) > 2);
-- answer: 1 rows, 7522d315
-- budget: 430

-- with a sub-query in the select list
SELECT c.name, (SELECT max(o.total) FROM orders o WHERE o.customer_id = c.id)
FROM customers c JOIN regions r ON r.id = c.region_id WHERE r.name = 'north' ORDER BY c.name LIMIT 10;
-- answer: 10 rows, 2fd491c7
-- budget: 650

-- sorted before its sub-query
SELECT id, (SELECT sum(total) FROM orders WHERE customer_id = c.id) FROM customers c ORDER BY balance, id LIMIT 5;
-- answer: 5 rows, f79ee5b2
-- budget: 4300

-- with a sub-query as its second key
SELECT id FROM customers c ORDER BY balance, (SELECT sum(total) FROM orders WHERE customer_id = c.id), id LIMIT 5;
-- answer: 5 rows, 7c5b839a
-- budget: 4300

-- far into nested JSON
SELECT c.id, x.list::text FROM customers c
LEFT JOIN LATERAL (SELECT jsonb_agg(total ORDER BY id) AS list FROM orders WHERE customer_id = c.id) x ON true
ORDER BY c.id LIMIT 5 OFFSET 500;
-- answer: 5 rows, 28d66b41
-- budget: 1300

-- of groups
SELECT customer_id, sum(total) FROM orders GROUP BY 1 ORDER BY 1 DESC LIMIT 3 OFFSET 1;
-- answer: 3 rows, bf32c9dd
-- budget: 330

-- of groups of a left join
SELECT c.id, count(o.id) FROM customers c LEFT JOIN orders o ON o.customer_id = c.id GROUP BY c.id ORDER BY c.id LIMIT 5;
-- answer: 5 rows, c3fac0c2
-- budget: 290

-- of groups of a left join, sorted first
SELECT c.id, sum(total) FROM customers c LEFT JOIN orders o ON o.customer_id = c.id GROUP BY c.id ORDER BY balance, c.id LIMIT 5;
-- answer: 5 rows, f79ee5b2
-- budget: 4300

-- of groups of a join
SELECT name, sum(total) FROM customers c JOIN orders o ON o.customer_id = c.id GROUP BY name ORDER BY name LIMIT 5;
-- answer: 5 rows, 365451eb
-- budget: 570

-- of distinct values
SELECT DISTINCT customer_id FROM orders ORDER BY 1 LIMIT 5;
-- answer: 5 rows, a3edb28b
-- budget: 280

-- of distinct values beyond a common one
SELECT DISTINCT room FROM messages ORDER BY room LIMIT 4;
-- answer: 4 rows, b992eb8b
-- budget: 600

-- of distinct rows of a join
SELECT DISTINCT c.* FROM customers c JOIN orders o ON o.customer_id = c.id ORDER BY c.id LIMIT 3;
-- answer: 3 rows, ddbe55f5
-- budget: 430

-- with row numbers
SELECT id, row_number() OVER (ORDER BY placed) FROM orders ORDER BY placed LIMIT 5;
-- answer: 5 rows, a0f43b10
-- budget: 180

-- with sums of partitions
SELECT id, sum(total) OVER (PARTITION BY customer_id) FROM orders ORDER BY customer_id, id LIMIT 5;
-- answer: 5 rows, 9cdb1334
-- budget: 200

-- by a condition on row numbers
SELECT id FROM (SELECT id, row_number() OVER (ORDER BY placed DESC) AS n FROM orders) s WHERE n <= 5;
-- answer: 5 rows, d246df9d
-- budget: 180

-- by a condition on ranks
SELECT id FROM (SELECT id, dense_rank() OVER (ORDER BY customer_id) AS n FROM orders) s WHERE n < 3;
-- answer: 13 rows, 68e4117f
-- budget: 280

-- with the number of all rows
SELECT *, count(*) OVER () FROM orders WHERE total > 0 ORDER BY id DESC LIMIT 5;
-- answer: 5 rows, 7f1b977d
-- budget: 24000

-- of a union
SELECT id FROM all_orders ORDER BY placed DESC LIMIT 5 OFFSET 1;
-- answer: 5 rows, 28a1a8f0
-- budget: 260

-- of a join with a union
SELECT a.id, c.name FROM all_orders a JOIN customers c ON c.id = a.customer_id ORDER BY placed LIMIT 5;
-- answer: 5 rows, fae3de1c
-- budget: 310

-- of a view of joins
SELECT id, name, weekday FROM named_orders ORDER BY placed DESC LIMIT 5;
-- answer: 5 rows, 774acf91
-- budget: 200

-- of a view with sub-queries
SELECT id, orders FROM counted_customers ORDER BY name LIMIT 5;
-- answer: 5 rows, 3d521ab8
-- budget: 250

-- of a join with a view with sub-queries
SELECT o.id, c.orders FROM orders o JOIN counted_customers c ON c.id = o.customer_id ORDER BY placed LIMIT 5;
-- answer: 5 rows, f6bec29e
-- budget: 52000

-- behind a security barrier
SELECT id FROM live_orders ORDER BY placed DESC LIMIT 5;
-- answer: 5 rows, ce7f2273
-- budget: 190

-- of an ordered sub-query
SELECT max(id) FROM (SELECT id FROM (SELECT * FROM orders ORDER BY placed) a LIMIT 5) b;
-- answer: 1 rows, 666aa178
-- budget: 180

-- of partitions
SELECT value FROM events WHERE device = 1 ORDER BY at DESC LIMIT 3;
-- answer: 3 rows, c99092a6
-- budget: 140

-- of merged partitions
SELECT value FROM events ORDER BY device, at LIMIT 3;
-- answer: 3 rows, d111cc26
-- budget: 250

-- all rows without an index
SELECT id FROM orders ORDER BY total DESC, id;
-- answer: 12000 rows, bebcf11a
-- budget: 24000

-- all rows by an index
SELECT total FROM orders ORDER BY placed;
-- answer: 12000 rows, 8bfc3422
-- budget: 48000

-- with NULLs first
SELECT coupon FROM orders WHERE coupon > 3 ORDER BY coupon NULLS FIRST LIMIT 10;
-- answer: 10 rows, edd1499e
-- budget: 170

-- of arrays in their order
SELECT b.id FROM baskets b CROSS JOIN unnest(product_ids) w JOIN products p ON p.id = w ORDER BY b.id DESC LIMIT 5;
-- answer: 5 rows, 8e7ac9ca
-- budget: 220

-- of a series for each row
SELECT id FROM orders, generate_series(1, shop) n ORDER BY id DESC LIMIT 5;
-- answer: 5 rows, 59a5b3b5
-- budget: 190

-- behind a security barrier, with a key that can fail
SELECT id FROM live_orders ORDER BY placed DESC, 1 / (shop - 13), id LIMIT 3;
-- answer: 3 rows, fec3e150
-- budget: 190

-- of a join of security barriers
SELECT o.id FROM live_orders o JOIN live_customers c ON c.id = o.customer_id ORDER BY o.id DESC LIMIT 3;
-- answer: 3 rows, fec3e150
-- budget: 250

-- of groups of security barriers
SELECT c.id, count(o.id) FROM live_customers c LEFT JOIN live_orders o ON o.customer_id = c.id GROUP BY 1 ORDER BY 1 LIMIT 3;
-- answer: 3 rows, 41ccfa39
-- budget: 300
