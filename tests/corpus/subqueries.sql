-- Sub-queries and LATERAL.

-- EXISTS
SELECT count(*) FROM customers c WHERE EXISTS (SELECT FROM orders WHERE customer_id = c.id AND total > 900);
-- answer: 1 rows, 1a94865c
-- budget: 28000

-- EXISTS without an index
SELECT count(*) FROM customers c WHERE EXISTS (SELECT FROM reviews WHERE customer_id = c.id AND stars = 5);
-- answer: 1 rows, 438aea37
-- budget: 12000

-- EXISTS for a few rows
SELECT id FROM customers c WHERE id IN (1, 2, 1999) AND EXISTS (SELECT FROM orders WHERE customer_id = c.id);
-- answer: 2 rows, f34071ab
-- budget: 170

-- EXISTS with a few rows inside
SELECT id FROM orders o WHERE EXISTS (SELECT FROM customers WHERE name = 'c77' AND id = o.customer_id);
-- answer: 7 rows, db76144c
-- budget: 150

-- EXISTS with an inequality
SELECT count(*) FROM customers c
WHERE EXISTS (SELECT FROM reviews WHERE customer_id = c.id AND product_id > c.born);
-- answer: 1 rows, 0e4fc813
-- budget: 12000

-- EXISTS with only an inequality
SELECT count(*) FROM regions r WHERE EXISTS (SELECT FROM reviews WHERE stars > r.id);
-- answer: 1 rows, 666aa178
-- budget: 8200

-- EXISTS with an OR of indexes
SELECT id FROM messages m WHERE EXISTS (SELECT FROM customers c WHERE name = 'c56' AND (c.id = sender OR c.id = receiver));
-- answer: 6 rows, 63cf46b1
-- budget: 160

-- EXISTS of a join
SELECT count(*) FROM customers c WHERE id <= 30
AND EXISTS (SELECT FROM orders o JOIN items i ON i.order_id = o.id WHERE o.customer_id = c.id AND quantity > 0);
-- answer: 1 rows, 0d99aae3
-- budget: 720

-- EXISTS of groups
SELECT count(*) FROM customers c WHERE EXISTS (SELECT FROM reviews WHERE customer_id = c.id GROUP BY stars);
-- answer: 1 rows, b6cb9a07
-- budget: 12000

-- EXISTS with HAVING
SELECT count(*) FROM customers c
WHERE EXISTS (SELECT FROM reviews WHERE customer_id = c.id GROUP BY customer_id HAVING sum(stars) > 11);
-- answer: 1 rows, cb95ba25
-- budget: 12000

-- EXISTS without the outer row
SELECT count(*) FROM regions WHERE EXISTS (SELECT FROM orders ORDER BY total);
-- answer: 1 rows, 6a412d8e
-- budget: 230

-- EXISTS that is compared
SELECT count(*) FROM customers c WHERE EXISTS (SELECT FROM reviews WHERE customer_id = c.id) = false;
-- answer: 1 rows, f2478fea
-- budget: 12000

-- EXISTS in EXISTS
SELECT count(*) FROM customers c WHERE region_id = 3 AND EXISTS (
    SELECT FROM orders o WHERE customer_id = c.id AND EXISTS (SELECT FROM items WHERE order_id = o.id AND product_id > c.id));
-- answer: 1 rows, 40f5a64b
-- budget: 1100

-- NOT EXISTS
SELECT count(*) FROM customers c WHERE NOT EXISTS (SELECT FROM orders WHERE customer_id = c.id);
-- answer: 1 rows, 3a003e0d
-- budget: 28000

-- NOT EXISTS with needless clauses
SELECT count(*) FROM customers c
WHERE NOT EXISTS (SELECT DISTINCT stars FROM reviews WHERE customer_id = c.id ORDER BY stars LIMIT 3);
-- answer: 1 rows, f2478fea
-- budget: 12000

-- NOT EXISTS for one row
SELECT id FROM customers c WHERE id = 1999 AND NOT EXISTS (SELECT FROM orders WHERE customer_id = c.id);
-- answer: 1 rows, 132a3a29
-- budget: 140

-- NOT EXISTS of nothing
SELECT count(*) FROM regions r WHERE NOT EXISTS (SELECT FROM orders WHERE shop = r.id AND false);
-- answer: 1 rows, 6a412d8e
-- budget: 230

-- NOT EXISTS that the row narrows only at the end
SELECT count(*) FROM products p WHERE id BETWEEN 50 AND 59 AND NOT EXISTS (
    SELECT FROM (SELECT DISTINCT product_id + 0 AS id FROM orders o JOIN items ON order_id = o.id WHERE o.id <= 150) s
    WHERE s.id = p.id);
-- answer: 1 rows, 6fd93f70
-- budget: 1100

-- OR EXISTS
SELECT count(*) FROM customers c WHERE born = 1950 OR EXISTS (SELECT FROM orders WHERE customer_id = c.id AND total > 900);
-- answer: 1 rows, d965e7e4
-- budget: 28000

-- OR EXISTS without an index
SELECT count(*) FROM customers c WHERE born = 1950 OR EXISTS (SELECT FROM reviews WHERE customer_id = c.id AND stars = 5);
-- answer: 1 rows, 7f9500be
-- budget: 12000

-- OR EXISTS with a few rows inside
SELECT count(*) FROM customers c WHERE born = 1950 OR EXISTS (SELECT FROM orders WHERE customer_id = c.id AND coupon = 7);
-- answer: 1 rows, f56a3e99
-- budget: 4100

-- OR NOT EXISTS with a pattern
SELECT count(*) FROM customers c
WHERE born = 1950 OR NOT EXISTS (SELECT FROM reviews WHERE customer_id = c.referrer_id AND body ~ '7$');
-- answer: 1 rows, 3c8ce090
-- budget: 20000

-- OR EXISTS before a join
SELECT count(*) FROM customers c JOIN orders o ON o.customer_id = c.id
WHERE born = 1950 OR EXISTS (SELECT FROM messages WHERE sender = c.id AND room = 7);
-- answer: 1 rows, 6b2f8490
-- budget: 28000

-- EXISTS as a value
SELECT id, EXISTS (SELECT FROM reviews WHERE customer_id = c.id AND stars = 5) FROM customers c;
-- answer: 2000 rows, f5e57a69
-- budget: 12000

-- IN
SELECT count(*) FROM customers WHERE id IN (SELECT customer_id FROM reviews);
-- answer: 1 rows, b6cb9a07
-- budget: 12000

-- IN with a few rows inside
SELECT total FROM orders WHERE id IN (SELECT order_id FROM items WHERE product_id = 54);
-- answer: 10 rows, 7ea9b4bb
-- budget: 180

-- IN with VALUES
SELECT total FROM orders WHERE customer_id IN (VALUES (2), (3));
-- answer: 14 rows, 8d4395d4
-- budget: 190

-- IN with a LIMIT inside
SELECT total FROM orders WHERE id IN (SELECT id FROM orders ORDER BY placed DESC LIMIT 3);
-- answer: 3 rows, 2ec032f1
-- budget: 180

-- IN for the second column of a key
SELECT value FROM readings WHERE device = 1 AND at IN (SELECT id + 1 FROM regions WHERE id < 3);
-- answer: 3 rows, 242f6df7
-- budget: 150

-- IN with the outer row
SELECT count(*) FROM customers c WHERE born % 5 IN (SELECT stars FROM reviews WHERE customer_id = c.id);
-- answer: 1 rows, 78511d23
-- budget: 12000

-- OR IN
SELECT count(*) FROM orders WHERE shop = 7 OR customer_id IN (SELECT customer_id FROM reviews WHERE stars = 5);
-- answer: 1 rows, 017c05f2
-- budget: 32000

-- NOT IN
SELECT count(*) FROM products WHERE id NOT IN (SELECT product_id FROM reviews WHERE stars = 5);
-- answer: 1 rows, c16cf795
-- budget: 12000

-- NOT IN with a NULL inside
SELECT count(*) FROM customers WHERE id NOT IN (SELECT customer_id FROM reviews);
-- answer: 1 rows, 91d6039a
-- budget: 12000

-- NOT IN with the outer row
SELECT count(*) FROM customers c WHERE referrer_id NOT IN (SELECT product_id FROM reviews WHERE customer_id = c.id);
-- answer: 1 rows, 4b7779e6
-- budget: 20000

-- ALL with the outer row
SELECT count(*) FROM customers c WHERE born % 7 >= ALL (SELECT stars FROM reviews WHERE customer_id = c.id);
-- answer: 1 rows, c72de66a
-- budget: 20000

-- ALL without the outer row
SELECT count(*) FROM orders WHERE total > ALL (SELECT price FROM products);
-- answer: 1 rows, 07d7d436
-- budget: 28000

-- value for all rows
SELECT count(*) FROM orders WHERE total > (SELECT avg(total) FROM orders);
-- answer: 1 rows, c9803b80
-- budget: 48000

-- value as a key
SELECT total FROM orders WHERE id = (SELECT max(id) FROM orders);
-- answer: 1 rows, a43ec42f
-- budget: 190

-- value as a bound
SELECT id FROM orders WHERE placed > (SELECT max(placed) - interval '5 hours' FROM orders);
-- answer: 5 rows, d246df9d
-- budget: 190

-- value that rejects all rows
SELECT count(*) FROM orders JOIN items ON order_id = id WHERE (SELECT count(*) FROM regions) > 99;
-- answer: 1 rows, 91d6039a
-- budget: 240

-- value as a key inside a sub-query
SELECT id FROM regions r WHERE EXISTS (SELECT FROM orders WHERE id = (SELECT 3 * r.id) AND total > 500);
-- answer: 26 rows, 1927bcbe
-- budget: 330

-- row by its key
SELECT sum((SELECT born FROM customers WHERE id = o.customer_id)) FROM orders o;
-- answer: 1 rows, dbe4efee
-- budget: 28000

-- row by a key with few values
SELECT max((SELECT name FROM regions WHERE id = o.shop)) FROM orders o;
-- answer: 1 rows, 944c2045
-- budget: 24000

-- count
SELECT id, (SELECT count(*) FROM orders WHERE customer_id = c.id) FROM customers c;
-- answer: 2000 rows, b23b1203
-- budget: 28000

-- count without an index
SELECT id, (SELECT count(*) FROM reviews WHERE customer_id = c.id) FROM customers c;
-- answer: 2000 rows, cd6a9013
-- budget: 12000

-- count for one row
SELECT (SELECT count(*) FROM orders WHERE customer_id = c.id) FROM customers c WHERE id = 7;
-- answer: 1 rows, 24a6ade6
-- budget: 150

-- count for a few rows without an index
SELECT id, (SELECT count(*) FROM reviews WHERE customer_id = c.id) FROM customers c WHERE region_id = 3;
-- answer: 40 rows, d5408714
-- budget: 8300

-- count of one group
SELECT id, (SELECT count(*) FROM reviews WHERE customer_id = c.id GROUP BY customer_id) FROM customers c;
-- answer: 2000 rows, 33e424a2
-- budget: 12000

-- count with an OR of keys
SELECT id, (SELECT count(*) FROM orders WHERE id = c.born OR id = c.referrer_id) FROM customers c WHERE id < 20;
-- answer: 19 rows, bbb6eeea
-- budget: 240

-- two aggregates under coalesce
SELECT id, coalesce((SELECT sum(stars) FROM reviews WHERE customer_id = c.id),
    (SELECT max(total) FROM orders WHERE customer_id = c.id)) FROM customers c;
-- answer: 2000 rows, c93be1ce
-- budget: 34000

-- aggregate that can fail
SELECT id, (SELECT sum(60 / stars) FROM reviews WHERE customer_id = c.id) FROM customers c;
-- answer: 2000 rows, 04e4aecc
-- budget: 12000

-- aggregate of the outer row
SELECT id, (SELECT max(stars + c.born) FROM reviews WHERE customer_id = c.id) FROM customers c;
-- answer: 2000 rows, b9cd4c7e
-- budget: 20000

-- aggregate in order
SELECT id, (SELECT array_agg(id ORDER BY id) FROM reviews WHERE customer_id = c.id) FROM customers c;
-- answer: 2000 rows, ad38d764
-- budget: 20000

-- array
SELECT id, ARRAY(SELECT id FROM orders WHERE customer_id = c.id ORDER BY placed) FROM customers c WHERE id < 200;
-- answer: 199 rows, c5770c4b
-- budget: 14000

-- above the average of its group
SELECT count(*) FROM products p WHERE price > (SELECT avg(price) FROM products WHERE category = p.category);
-- answer: 1 rows, b6cb9a07
-- budget: 8100

-- above the average, then joins
SELECT c.region_id, sum(quantity) FROM customers c JOIN orders o ON o.customer_id = c.id JOIN items ON order_id = o.id
WHERE balance > (SELECT avg(balance) FROM customers WHERE born = c.born) GROUP BY 1;
-- answer: 50 rows, 59929dd6
-- budget: 72000

-- largest of its group, for one region
SELECT id FROM customers WHERE region_id = 3 AND id IN (
    SELECT customer_id FROM orders o WHERE total > (SELECT max(total) FROM orders WHERE customer_id = o.customer_id AND id < o.id));
-- answer: 34 rows, a9f4d832
-- budget: 5900

-- extreme by an index
SELECT id, (SELECT max(at) FROM readings WHERE device = r.id) FROM regions r;
-- answer: 50 rows, 959bfea4
-- budget: 620

-- newest row
SELECT id, (SELECT total FROM orders WHERE customer_id = c.id ORDER BY placed DESC LIMIT 1) FROM customers c;
-- answer: 2000 rows, fc9ae9fd
-- budget: 32000

-- newest row of a large group
SELECT id, (SELECT value FROM readings WHERE device = r.id ORDER BY at DESC LIMIT 1) FROM regions r;
-- answer: 50 rows, bb05d9c6
-- budget: 620

-- best row without an index
SELECT id, (SELECT id FROM reviews WHERE customer_id = c.id ORDER BY stars DESC, id LIMIT 1) FROM customers c;
-- answer: 2000 rows, 79c24bb5
-- budget: 20000

-- running total of groups
WITH m AS (SELECT date_trunc('month', placed) AS month, sum(total) AS total FROM orders GROUP BY 1)
SELECT month, (SELECT sum(total) FROM m WHERE month <= a.month) FROM m a;
-- answer: 17 rows, 9c3c84dd
-- budget: 48000

-- rank among distinct values
SELECT id, (SELECT count(*) FROM (SELECT DISTINCT born FROM customers) d WHERE d.born <= c.born) FROM customers c;
-- answer: 2000 rows, 98f2251d
-- budget: 8100

-- range of a few filtered rows
SELECT id, (SELECT count(*) FROM orders WHERE total = 5 AND id < a.id) FROM orders a WHERE status = 'new';
-- answer: 60 rows, 02d1fc96
-- budget: 730000

-- sum for each month
SELECT g, (SELECT sum(total) FROM orders WHERE placed >= g AND placed < g + interval '1 month')
FROM generate_series(timestamp '2020-01-01', '2020-12-01', '1 month') g;
-- answer: 12 rows, d783bb12
-- budget: 35000

-- total inside a correlated sub-query
SELECT id, (SELECT total - r.id FROM (SELECT sum(total) AS total FROM orders) t) FROM regions r;
-- answer: 50 rows, 75f22107
-- budget: 24000

-- union with a part for all rows
SELECT id, (SELECT sum(n) FROM (SELECT r.id AS n UNION ALL SELECT id FROM orders WHERE total = 5) u) FROM regions r;
-- answer: 50 rows, eb12ba29
-- budget: 24000

-- behind CASE
SELECT sum(CASE WHEN id % 500 = 0 THEN (SELECT sum(total) FROM orders WHERE customer_id = c.id) END) FROM customers c;
-- answer: 1 rows, ed184339
-- budget: 4200

-- behind CASE without an index
SELECT sum(CASE WHEN id % 2 = 0 THEN (SELECT sum(stars) FROM reviews WHERE customer_id = c.id) END) FROM customers c;
-- answer: 1 rows, fd7047a2
-- budget: 20000

-- behind a CASE that never holds
SELECT id, CASE WHEN id < 0 THEN (SELECT sum(total) FROM orders WHERE shop = r.id) END FROM regions r;
-- answer: 50 rows, 0cc8e61a
-- budget: 240

-- behind FILTER
SELECT count(*) FILTER (WHERE id % 500 = 0 AND EXISTS (SELECT FROM orders WHERE customer_id = c.id AND total > 990))
FROM customers c;
-- answer: 1 rows, 91d6039a
-- budget: 28000

-- behind CASE in ORDER BY
SELECT id FROM regions r
ORDER BY CASE WHEN id > 47 THEN (SELECT sum(total) FROM orders WHERE id <= r.id * 5) END, id;
-- answer: 50 rows, ae60c6b8
-- budget: 1200

-- unused in a view
SELECT count(born) FROM counted_customers;
-- answer: 1 rows, 60fa85fd
-- budget: 4100

-- one of two in a view
SELECT id, orders FROM counted_customers WHERE region_id = 3;
-- answer: 40 rows, e14eb714
-- budget: 710

-- LATERAL aggregates
SELECT c.id, n, most FROM customers c, LATERAL (SELECT count(*) n, max(stars) most FROM reviews WHERE customer_id = c.id) x;
-- answer: 2000 rows, 15324a12
-- budget: 12000

-- LATERAL aggregates for a few rows
SELECT c.id, n FROM customers c LEFT JOIN LATERAL (SELECT sum(total) n FROM orders WHERE customer_id = c.id) x ON true
WHERE c.id < 9;
-- answer: 8 rows, 31e7d78d
-- budget: 360

-- LATERAL before a join
SELECT n FROM orders o CROSS JOIN LATERAL (SELECT sum(quantity) n FROM items WHERE order_id = o.id) x
JOIN customers c ON c.id = o.customer_id WHERE c.name = 'c77';
-- answer: 7 rows, 5bd32146
-- budget: 180

-- LATERAL with two rows of each
SELECT c.id, x.id FROM customers c,
LATERAL (SELECT id FROM orders WHERE customer_id = c.id ORDER BY placed DESC LIMIT 2) x WHERE c.id < 300;
-- answer: 598 rows, 199548fc
-- budget: 4700

-- LATERAL for repeated values
SELECT sum(x.value) FROM orders o
LEFT JOIN LATERAL (SELECT value FROM readings WHERE device = o.shop ORDER BY at DESC LIMIT 1) x ON true;
-- answer: 1 rows, c3c54639
-- budget: 24000

-- LATERAL by a unique key
SELECT count(bio) FROM customers c LEFT JOIN LATERAL (SELECT bio FROM profiles WHERE customer_id = c.id LIMIT 1) p ON true;
-- answer: 1 rows, cccce150
-- budget: 8100

-- LATERAL that is a plain join
SELECT sum(q) FROM customers c, LATERAL (SELECT 60 / stars + c.id AS q FROM reviews WHERE customer_id = c.id) x;
-- answer: 1 rows, 12532573
-- budget: 12000

-- LATERAL values
SELECT sum(twice) FROM orders, LATERAL (SELECT total + 1 AS more) a LEFT JOIN LATERAL (VALUES (more * 2)) b (twice) ON true;
-- answer: 1 rows, 169c5176
-- budget: 24000

-- unused LATERAL
SELECT count(*) FROM regions r LEFT JOIN LATERAL (SELECT json_agg(total) FROM orders WHERE shop = r.id) x ON true;
-- answer: 1 rows, 6a412d8e
-- budget: 230

-- without FROM
SELECT sum((SELECT total + shop)) FROM orders;
-- answer: 1 rows, 66470f30
-- budget: 24000

-- first row by the key, without an index
SELECT id, (SELECT stars FROM reviews WHERE customer_id = c.id ORDER BY id LIMIT 1) FROM customers c;
-- answer: 2000 rows, c2cb4448
-- budget: 20000

-- with effects, without an index
SELECT count((SELECT random() FROM reviews WHERE customer_id = c.id LIMIT 1)) FROM customers c;
-- answer: 1 rows, b6cb9a07
-- budget: 20000

-- LATERAL with two rows of each, without an index
SELECT c.id, x.id FROM customers c, LATERAL (SELECT id FROM reviews WHERE customer_id = c.id ORDER BY stars, id LIMIT 2) x;
-- answer: 1996 rows, a12b7d56
-- budget: 20000

-- IN with a sub-query inside, for a few rows
SELECT id FROM customers WHERE region_id = 3 AND id IN (
    SELECT customer_id FROM reviews r WHERE stars < (SELECT count(*) FROM items WHERE order_id = r.id AND line <= r.stars) + 1);
-- answer: 20 rows, f2690eb9
-- budget: 8600
