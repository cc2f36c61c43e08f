-- Statements that change or lock rows. Each begins with the same data.

-- UPDATE by key
UPDATE orders SET total = total + 1 WHERE id = $1 RETURNING total;
-- parameters: [7]
-- answer: 1 rows, 29080666
-- budget: 150

-- UPDATE by an array
UPDATE orders SET total = total + 1 WHERE id = ANY ($1::int[]) RETURNING total;
-- parameters: [[1, 2, 1]]
-- answer: 2 rows, b95ad3a9
-- budget: 140

-- UPDATE by two indexes
UPDATE messages SET at = 0 WHERE sender = 8 OR receiver = 14 RETURNING id;
-- answer: 3 rows, b133ec9a
-- budget: 170

-- UPDATE of nothing
UPDATE orders SET total = 0 WHERE false RETURNING id;
-- answer: 0 rows, e3b0c442
-- budget: 130

-- UPDATE from VALUES
UPDATE orders SET total = n FROM (VALUES (3, 30), (9000, 40)) v (key, n) WHERE id = key RETURNING id, total;
-- answer: 2 rows, c284ddb1
-- budget: 140

-- UPDATE from a join
UPDATE orders o SET total = born FROM customers c WHERE c.id = o.customer_id AND c.name = 'c77' RETURNING o.id, total;
-- answer: 7 rows, ca6dafa3
-- budget: 180

-- UPDATE from groups
UPDATE customers c SET balance = s.total FROM spending s WHERE s.customer_id = c.id AND c.id < 9 RETURNING id, balance;
-- answer: 8 rows, 5d21de8f
-- budget: 360

-- UPDATE to a count without an index
UPDATE customers c SET born = (SELECT count(*) FROM reviews WHERE customer_id = c.id) WHERE region_id = 3 RETURNING id, born;
-- answer: 40 rows, d5408714
-- budget: 8300

-- UPDATE of the smallest
UPDATE jobs SET kind = 0 WHERE id = (SELECT min(id) FROM jobs WHERE kind = 5) AND kind = 5 RETURNING id;
-- answer: 1 rows, 666aa178
-- budget: 200

-- next job of a queue
UPDATE jobs SET state = 'taken'
WHERE id = (SELECT id FROM jobs WHERE state = 'ready' ORDER BY due LIMIT 1 FOR UPDATE SKIP LOCKED) RETURNING id;
-- answer: 1 rows, 10c0421a
-- budget: 190

-- next jobs of a queue
WITH next AS (SELECT id FROM jobs WHERE state = 'ready' ORDER BY due LIMIT 3 FOR UPDATE SKIP LOCKED)
UPDATE jobs SET state = 'taken' FROM next WHERE jobs.id = next.id RETURNING jobs.id;
-- answer: 3 rows, ca1e2e0c
-- budget: 200

-- DELETE of the oldest
DELETE FROM orders WHERE id IN (SELECT id FROM orders ORDER BY placed LIMIT 5) RETURNING id;
-- answer: 5 rows, a3edb28b
-- budget: 210

-- DELETE by addresses
DELETE FROM reviews WHERE ctid IN (SELECT ctid FROM reviews ORDER BY id LIMIT 5) RETURNING id;
-- answer: 5 rows, a3edb28b
-- budget: 210

-- DELETE with EXISTS
DELETE FROM items i WHERE EXISTS (SELECT FROM orders WHERE id = i.order_id AND customer_id = 7) RETURNING order_id, line;
-- answer: 12 rows, 03730bb8
-- budget: 180

-- DELETE with NOT EXISTS
DELETE FROM profiles p WHERE NOT EXISTS (SELECT FROM reviews WHERE customer_id = p.customer_id / 3 + 1) RETURNING customer_id;
-- answer: 3 rows, 609910ba
-- budget: 10000

-- DELETE with a common NULL
DELETE FROM orders WHERE deleted IS NULL AND total = 5 RETURNING id;
-- answer: 11 rows, 252efe8f
-- budget: 66000

-- DELETE of an extreme that comes last
DELETE FROM orders WHERE placed = (SELECT min(placed) FROM orders WHERE is_rushed) RETURNING id;
-- answer: 1 rows, 406d8d64
-- budget: 29000

-- INSERT of what is missing
INSERT INTO profiles SELECT id, '' FROM customers c
WHERE id < 9 AND NOT EXISTS (SELECT FROM profiles WHERE customer_id = c.id) RETURNING customer_id;
-- answer: 4 rows, 409bcb01
-- budget: 180

-- MERGE of a few rows
MERGE INTO orders o USING (VALUES (3), (9000)) v (id) ON o.id = v.id WHEN MATCHED THEN UPDATE SET total = 0;
-- answer: 0 rows, e3b0c442
-- budget: 140

-- lock on the first rows of a join
SELECT o.id FROM orders o JOIN customers c ON c.id = o.customer_id WHERE born > 1960 ORDER BY placed LIMIT 3 FOR UPDATE OF o;
-- answer: 3 rows, 4b2a4d5c
-- budget: 200

-- lock on matches that come last
SELECT id FROM orders WHERE is_rushed ORDER BY placed LIMIT 3 FOR UPDATE;
-- answer: 3 rows, 9d0efd8f
-- budget: 41000

-- INSERT of one row
INSERT INTO messages VALUES ($1, 1, 2, 3, 4) RETURNING id;
-- parameters: [0]
-- answer: 1 rows, 91d6039a
-- budget: 140

-- DELETE by key
DELETE FROM messages WHERE id = $1 RETURNING at;
-- parameters: [7]
-- answer: 1 rows, 24a6ade6
-- budget: 140

-- lock on the first rows behind a security barrier
SELECT id FROM live_orders ORDER BY placed LIMIT 2 FOR UPDATE SKIP LOCKED;
-- answer: 2 rows, f34071ab
-- budget: 200

-- DELETE by a key from a sub-query
DELETE FROM reviews WHERE id = (SELECT max(id) FROM regions) RETURNING id;
-- answer: 1 rows, 68af48d9
-- budget: 170

-- UPDATE by a key from a sub-query
UPDATE reviews SET stars = 1 WHERE id = (SELECT max(id) FROM regions) RETURNING id;
-- answer: 1 rows, 68af48d9
-- budget: 150
