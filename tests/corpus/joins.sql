-- Joins without LIMIT.

-- one row and its partners
SELECT line, quantity FROM items i JOIN orders o ON o.id = i.order_id WHERE o.id = 7;
-- answer: 2 rows, b8367a60
-- budget: 140

-- chain written from the wrong end
SELECT p.name FROM products p, items i, orders o, customers c
WHERE p.id = i.product_id AND i.order_id = o.id AND o.customer_id = c.id AND c.name = 'c77';
-- answer: 12 rows, a8f56e8d
-- budget: 230

-- chain written with a cross product
SELECT count(*) FROM items i, customers c, orders o WHERE i.order_id = o.id AND o.customer_id = c.id;
-- answer: 1 rows, 8d61a7b8
-- budget: 68000

-- chain from a small table
SELECT sum(total) FROM orders o JOIN customers c ON c.id = customer_id JOIN regions r ON r.id = region_id
WHERE r.name = 'north';
-- answer: 1 rows, 34e0c6c5
-- budget: 1300

-- ten tables
SELECT count(*) FROM items i JOIN orders o ON o.id = i.order_id JOIN products p ON p.id = i.product_id
JOIN customers c ON c.id = o.customer_id JOIN regions r ON r.id = c.region_id JOIN customers d ON d.id = c.referrer_id
JOIN regions s ON s.id = d.region_id JOIN old_orders a ON a.customer_id = d.id JOIN messages m ON m.sender = c.id
JOIN customers e ON e.id = m.receiver WHERE c.name = 'c77';
-- answer: 1 rows, 40f5a64b
-- budget: 400

-- whole tables
SELECT shop, sum(quantity) FROM orders o JOIN items i ON i.order_id = o.id GROUP BY shop;
-- answer: 30 rows, 9c0bcfb2
-- budget: 64000

-- no index on either side
SELECT count(*) FROM reviews r JOIN customers c ON c.referrer_id = r.customer_id;
-- answer: 1 rows, 5a604eb1
-- budget: 12000

-- computed keys
SELECT count(*) FROM customers c JOIN reviews r ON r.customer_id + 1 = c.id - 1 AND c.born + r.stars > 1950;
-- answer: 1 rows, 67a63a90
-- budget: 12000

-- constant that follows from an equality
SELECT m.id, o.id FROM messages m JOIN orders o ON o.customer_id = m.sender WHERE m.sender = 8;
-- answer: 18 rows, b2a55b28
-- budget: 180

-- range for each row
SELECT c.id, o.id FROM customers c LEFT JOIN orders o ON o.id BETWEEN c.born AND c.born + 1 WHERE c.id < 9;
-- answer: 16 rows, d18f9a5c
-- budget: 180

-- array for each row
SELECT p.name FROM baskets b JOIN products p ON p.id = ANY (b.product_ids) WHERE b.id < 9;
-- answer: 24 rows, 9d6c07e1
-- budget: 200

-- unnested array
SELECT p.name FROM baskets b, unnest(b.product_ids) w JOIN products p ON p.id = w WHERE b.id < 9;
-- answer: 24 rows, 9d6c07e1
-- budget: 190

-- all unnested arrays
SELECT sum(price) FROM baskets b, unnest(b.product_ids) w JOIN products p ON p.id = w;
-- answer: 1 rows, cce0d38b
-- budget: 7900

-- two indexes under OR for each row
SELECT m.id FROM customers c JOIN messages m ON m.sender = c.id OR m.receiver = c.id WHERE c.id IN (8, 14);
-- answer: 12 rows, 97c6f171
-- budget: 190

-- key in a list of columns
SELECT m.id FROM customers c JOIN messages m ON c.id IN (sender, receiver) WHERE c.name = 'c56';
-- answer: 6 rows, 63cf46b1
-- budget: 160

-- equality in each operand of OR
SELECT o.id FROM customers c, orders o
WHERE c.id = o.customer_id AND c.name = 'c7' AND total > 5 OR c.id = o.customer_id AND c.name = 'c14' AND total > 500;
-- answer: 11 rows, f7804eb6
-- budget: 190

-- VALUES
SELECT n, total FROM (VALUES (3), (4), (-1)) v (n) LEFT JOIN orders ON customer_id = n;
-- answer: 15 rows, 255d99ea
-- budget: 190

-- series
SELECT sum(total) FROM generate_series(1, 20) g JOIN orders ON id = g * 100;
-- answer: 1 rows, 8cbfc99f
-- budget: 170

-- left join of a few rows
SELECT c.id, o.id FROM customers c LEFT JOIN orders o ON o.customer_id = c.id AND total > 500 WHERE c.id IN (1, 2);
-- answer: 7 rows, c3fe75c9
-- budget: 190

-- left join that WHERE makes inner
SELECT c.name FROM customers c LEFT JOIN orders o ON o.customer_id = c.id WHERE o.id = 77;
-- answer: 1 rows, a408311d
-- budget: 140

-- left joins that a later join makes inner
SELECT c.name FROM customers c LEFT JOIN orders o ON o.customer_id = c.id LEFT JOIN items i ON i.order_id = o.id
JOIN products p ON p.id = i.product_id WHERE p.id = 54;
-- answer: 10 rows, b047c34e
-- budget: 200

-- full join that WHERE makes left
SELECT o.id FROM customers c FULL JOIN orders o ON o.customer_id = c.id WHERE c.id = 7;
-- answer: 7 rows, 5b73cced
-- budget: 150

-- full join with USING
SELECT c.name, p.name FROM customers c FULL JOIN products p USING (id) WHERE id = 2;
-- answer: 1 rows, c9e3539c
-- budget: 140

-- inner join after a left join
SELECT o.id, i.line FROM orders o LEFT JOIN items i ON i.order_id = o.id JOIN customers c ON c.id = o.customer_id
WHERE c.name = 'c77';
-- answer: 13 rows, 88d218c8
-- budget: 210

-- inner join after a function
SELECT o.id, n FROM orders o CROSS JOIN generate_series(1, o.shop) n JOIN customers c ON c.id = o.customer_id
WHERE c.name = 'c77';
-- answer: 70 rows, 27821974
-- budget: 170

-- IN after a left join
SELECT o.id, i.line FROM orders o LEFT JOIN items i ON i.order_id = o.id
WHERE o.customer_id IN (SELECT id FROM customers WHERE name = 'c77');
-- answer: 13 rows, 88d218c8
-- budget: 210

-- left join with a join
SELECT o.id, p.name FROM orders o LEFT JOIN (items i JOIN products p ON p.id = i.product_id) ON i.order_id = o.id
WHERE o.id IN (7, 8);
-- answer: 4 rows, dfe83601
-- budget: 160

-- rows without a partner
SELECT count(*) FROM customers c LEFT JOIN orders o ON o.customer_id = c.id WHERE o.id IS NULL;
-- answer: 1 rows, 3a003e0d
-- budget: 28000

-- unused left join
SELECT count(*) FROM regions r LEFT JOIN orders o ON o.id = r.id + 0;
-- answer: 1 rows, 6a412d8e
-- budget: 240

-- left join that is switched off
SELECT r.id, o.id FROM regions r LEFT JOIN orders o ON false AND o.shop = r.id;
-- answer: 50 rows, 0cc8e61a
-- budget: 230

-- join with nothing
SELECT o.id FROM orders o, (SELECT * FROM items WHERE 1 > 2) i;
-- answer: 0 rows, e3b0c442
-- budget: 130

-- join with a union
SELECT a.id FROM customers c JOIN all_orders a ON a.customer_id = c.id WHERE c.name = 'c77';
-- answer: 8 rows, cb00a9d3
-- budget: 160

-- left join with a union
SELECT a.id FROM customers c LEFT JOIN all_orders a ON a.customer_id = c.id WHERE c.name IN ('c77', 'c84');
-- answer: 15 rows, a808d41e
-- budget: 170

-- join with a view of joins
SELECT v.name, v.weekday FROM items i JOIN named_orders v ON v.id = i.order_id WHERE i.product_id = 54;
-- answer: 10 rows, b0d493c0
-- budget: 200

-- expressions of a view after a join
SELECT v.weekday, count(*) FROM named_orders v JOIN reviews r ON r.id = v.id WHERE r.body LIKE '%77' GROUP BY 1;
-- answer: 7 rows, b936972b
-- budget: 8300

-- join with a security barrier
SELECT o.id FROM customers c JOIN live_orders o ON o.customer_id = c.id WHERE c.name = 'c77';
-- answer: 7 rows, db76144c
-- budget: 170

-- join with groups
SELECT s.total FROM spending s JOIN customers c ON c.id = s.customer_id WHERE c.name = 'c77';
-- answer: 1 rows, bdf9cb62
-- budget: 170

-- left join with groups
SELECT c.id, s.total FROM customers c LEFT JOIN spending s ON s.customer_id = c.id WHERE c.id IN (7, 8, 1999);
-- answer: 3 rows, ff314ad8
-- budget: 200

-- join of a region with groups
SELECT sum(s.total) FROM spending s JOIN customers c ON c.id = s.customer_id WHERE c.region_id = 3;
-- answer: 1 rows, 56d0b82c
-- budget: 1300

-- join with all groups
SELECT sum(s.total * c.born) FROM spending s JOIN customers c ON c.id = s.customer_id;
-- answer: 1 rows, 96f882f4
-- budget: 28000

-- join with windows
SELECT n FROM customers c
JOIN (SELECT customer_id, count(*) OVER (PARTITION BY customer_id) AS n FROM orders) v ON customer_id = c.id
WHERE c.name = 'c77';
-- answer: 7 rows, c9f48739
-- budget: 150

-- join with DISTINCT ON
SELECT total FROM customers c
JOIN (SELECT DISTINCT ON (customer_id) * FROM orders ORDER BY customer_id, placed DESC) v ON customer_id = c.id
WHERE c.name = 'c77';
-- answer: 1 rows, a97f6d93
-- budget: 150

-- join with partitions
SELECT e.value FROM regions r JOIN events e ON e.device = 1 AND e.at = r.id * 15 WHERE r.id < 30;
-- answer: 30 rows, 48392aaa
-- budget: 260

-- key from a sub-query
SELECT i.quantity FROM orders o JOIN items i ON i.order_id = o.id WHERE o.id = (SELECT max(id) FROM regions);
-- answer: 2 rows, 305cace0
-- budget: 160

-- newest partner
SELECT o.id FROM customers c
JOIN orders o ON o.id = (SELECT id FROM orders WHERE customer_id = c.id ORDER BY placed DESC LIMIT 1) WHERE c.id < 9;
-- answer: 8 rows, 35d339c2
-- budget: 270

-- far more rows than estimated
SELECT count(*), sum(s.total) FROM messages m LEFT JOIN spending s ON s.customer_id = m.sender
WHERE m.room + 0 = 1 AND m.at % 2 = 0 AND m.id % 2 = 0;
-- answer: 1 rows, e5ff66ba
-- budget: 36000
