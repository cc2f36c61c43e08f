-- WITH and set operations.

-- condition on one use
WITH o AS (SELECT * FROM orders) SELECT total FROM o WHERE id = 7;
-- answer: 1 rows, b453c5ca
-- budget: 130

-- conditions on two uses
WITH s AS (SELECT customer_id, sum(total) AS total FROM orders GROUP BY 1)
SELECT b.total - a.total FROM s a, s b WHERE a.customer_id = 1 AND b.customer_id = 2;
-- answer: 1 rows, eef39775
-- budget: 180

-- NOT MATERIALIZED
WITH o AS NOT MATERIALIZED (SELECT * FROM orders) SELECT a.total + b.total FROM o a, o b WHERE a.id = 1 AND b.id = 2;
-- answer: 1 rows, 330ffdee
-- budget: 140

-- two whole uses
WITH s AS (SELECT shop, sum(total) AS total FROM orders GROUP BY 1) SELECT shop FROM s WHERE total = (SELECT max(total) FROM s);
-- answer: 1 rows, 3912a1d6
-- budget: 24000

-- four whole uses
WITH s AS (SELECT shop, sum(total) AS total FROM orders GROUP BY 1)
SELECT count(*) FROM s a JOIN s b USING (shop) JOIN s c USING (shop) JOIN s d ON d.total >= a.total + b.total - c.total;
-- answer: 1 rows, 724a2101
-- budget: 24000

-- view that is used twice
SELECT customer_id FROM spending WHERE total = (SELECT max(total) FROM spending);
-- answer: 1 rows, dfdc093f
-- budget: 48000

-- chain that doubles its uses
WITH a AS (SELECT id FROM customers), b AS (SELECT id FROM a JOIN a x USING (id)), c AS (SELECT id FROM b JOIN b x USING (id)),
d AS (SELECT id FROM c JOIN c x USING (id)), e AS (SELECT id FROM d JOIN d x USING (id)) SELECT count(*) FROM e;
-- answer: 1 rows, 60fa85fd
-- budget: 32000

-- one row of such a chain
WITH a AS (SELECT id FROM customers), b AS (SELECT id FROM a JOIN a x USING (id)), c AS (SELECT id FROM b JOIN b x USING (id))
SELECT id FROM c WHERE id = 7;
-- answer: 1 rows, 24a6ade6
-- budget: 140

-- first rows of a materialized query
WITH o AS MATERIALIZED (SELECT id FROM orders ORDER BY id) SELECT count(*) FROM (SELECT * FROM o LIMIT 3) s;
-- answer: 1 rows, 4079e4af
-- budget: 200

-- materialized query in a sub-query
WITH s AS MATERIALIZED (SELECT shop, sum(total) AS total FROM orders GROUP BY 1)
SELECT id, (SELECT total FROM s WHERE shop = c.region_id) FROM customers c;
-- answer: 2000 rows, cb81f363
-- budget: 28000

-- unused query
WITH o AS (SELECT sum(total) FROM orders) SELECT count(*) FROM regions;
-- answer: 1 rows, 6a412d8e
-- budget: 230

-- recursion up a tree
WITH RECURSIVE up AS (SELECT id, referrer_id FROM customers WHERE id = 1999
    UNION SELECT c.id, c.referrer_id FROM up JOIN customers c ON c.id = up.referrer_id) SELECT id FROM up;
-- answer: 4 rows, 2f842d56
-- budget: 140

-- recursion down a tree without an index
WITH RECURSIVE down AS (SELECT 2 AS id UNION SELECT c.id FROM down JOIN customers c ON c.referrer_id = down.id)
SELECT count(*) FROM down;
-- answer: 1 rows, 6e9212bb
-- budget: 4100

-- recursion that skips duplicates
WITH RECURSIVE d AS (SELECT min(device) AS n FROM readings
    UNION ALL SELECT (SELECT min(device) FROM readings WHERE device > n) FROM d WHERE n IS NOT NULL) SELECT n FROM d;
-- answer: 9 rows, ab069e2d
-- budget: 340

-- condition on UNION ALL
SELECT total FROM all_orders WHERE customer_id = 7;
-- answer: 8 rows, cdede25e
-- budget: 170

-- condition on UNION
SELECT * FROM (SELECT customer_id FROM orders UNION SELECT sender FROM messages) s WHERE customer_id = 8;
-- answer: 1 rows, 8c98d396
-- budget: 150

-- condition on EXCEPT
SELECT * FROM (SELECT id FROM orders EXCEPT SELECT id FROM jobs) s WHERE id IN (7, 9000);
-- answer: 1 rows, bfcb1b73
-- budget: 140

-- condition that excludes a branch
SELECT count(*) FROM (SELECT 'o' AS kind, id FROM orders UNION ALL SELECT 'r', id FROM regions) s WHERE kind = 'r';
-- answer: 1 rows, 6a412d8e
-- budget: 24000

-- INTERSECT with nothing
SELECT total FROM orders INTERSECT SELECT stars FROM reviews WHERE false;
-- answer: 0 rows, e3b0c442
-- budget: 130
