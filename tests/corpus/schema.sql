-- A shop, and a few tables with indexes of other kinds. `:n` is the number of customers; the other tables grow with it.

CREATE TABLE regions (id int PRIMARY KEY, name text NOT NULL);
INSERT INTO regions SELECT g, CASE g WHEN 3 THEN 'north' ELSE 'region ' || g END FROM generate_series(0, 49) g;

CREATE TABLE customers (
    id int PRIMARY KEY, region_id int NOT NULL, name text NOT NULL, email text, born int NOT NULL,
    balance numeric NOT NULL, referrer_id int);
INSERT INTO customers
SELECT g, g % 50, 'c' || g * 7 % :n, 'User' || g || '@example.org', 1940 + g * 13 % 67, round(g * 31 % 1009 / 4.0, 2),
    CASE WHEN g % 3 > 0 THEN g / 3 + 1 END
FROM generate_series(1, :n) g;
CREATE INDEX ON customers (region_id);
CREATE UNIQUE INDEX ON customers (name);
CREATE INDEX ON customers (lower(email));

CREATE TABLE profiles (customer_id int PRIMARY KEY, bio text NOT NULL);
INSERT INTO profiles SELECT g, 'bio ' || g FROM generate_series(2, :n, 2) g;

CREATE TABLE products (id int PRIMARY KEY, category int NOT NULL, name text NOT NULL, price int, tags text[], details jsonb);
INSERT INTO products
SELECT g, g % 40, 'p' || g, g * 17 % 499, ARRAY['t' || g % 400, 'all'], jsonb_build_object('color', g % 300)
FROM generate_series(1, :n) g;
CREATE INDEX ON products USING gin (tags);
CREATE INDEX ON products USING gin (details);

-- The last tenth of the customers have no orders. Only the newest orders are rushed, and only the oldest are deleted.
CREATE TABLE orders (
    id int PRIMARY KEY, customer_id int NOT NULL, placed timestamp NOT NULL, status text NOT NULL, total int NOT NULL,
    coupon int, shop int NOT NULL, is_rushed boolean NOT NULL, deleted date);
INSERT INTO orders
SELECT g, g * 37 % (:n * 9 / 10) + 1, timestamp '2020-01-01' + g * interval '1 hour',
    CASE g % 200 WHEN 0 THEN 'new' WHEN 1 THEN 'paid' ELSE 'done' END, g * 101 % 997,
    CASE WHEN g % 100 = 7 THEN g / 100 END, g % 30, g > :n * 54 / 10, CASE WHEN g <= :n / 2 THEN date '2024-01-01' END
FROM generate_series(1, :n * 6) g;
CREATE INDEX ON orders (customer_id, placed);
CREATE INDEX ON orders (placed);
CREATE INDEX ON orders (status);
CREATE INDEX ON orders (coupon);
CREATE INDEX ON orders (deleted);

CREATE TABLE old_orders (id int PRIMARY KEY, customer_id int NOT NULL, placed timestamp NOT NULL, total int NOT NULL);
INSERT INTO old_orders
SELECT -g, g * 11 % :n + 1, timestamp '2020-01-01' - g * interval '1 hour', g % 500 FROM generate_series(1, :n) g;
CREATE INDEX ON old_orders (customer_id);
CREATE INDEX ON old_orders (placed);

CREATE TABLE items (order_id int, line int, product_id int NOT NULL, quantity int NOT NULL, PRIMARY KEY (order_id, line));
INSERT INTO items SELECT g / 2, g % 2, g * 53 % :n + 1, g % 7 FROM generate_series(2, :n * 10 + 1) g;
CREATE INDEX ON items (product_id);

-- No index but the primary key.
CREATE TABLE reviews (id int PRIMARY KEY, customer_id int, product_id int NOT NULL, stars int NOT NULL, body text NOT NULL);
INSERT INTO reviews
SELECT g, CASE WHEN g % 500 > 0 THEN g * 3 % (:n / 2) + 1 END, g * 29 % :n + 1, g % 7 % 5 + 1, 'review ' || g
FROM generate_series(1, :n * 2) g;

-- Its columns are slow to decode.
CREATE TABLE invoices (
    id int PRIMARY KEY, reminders int NOT NULL, net numeric, tax numeric, sent timestamp, due timestamp, token uuid);
INSERT INTO invoices
SELECT g, 0, g * 1.25, g * 0.25, timestamp '2020-01-01' + g * interval '1 hour',
    timestamp '2020-02-01' + g * interval '1 hour', md5(g::text)::uuid
FROM generate_series(1, :n / 4) g;

CREATE TABLE baskets (id int PRIMARY KEY, product_ids int[] NOT NULL);
INSERT INTO baskets SELECT g, ARRAY[g, g * 3 % :n + 1, g * 7 % :n + 1] FROM generate_series(1, :n / 2) g;

CREATE TABLE readings (device int, at int, value int NOT NULL, PRIMARY KEY (device, at));
INSERT INTO readings SELECT g % 8, g / 8, g * 7 % 101 FROM generate_series(0, :n * 4 - 1) g;

-- Half of the messages are in room 1.
CREATE TABLE messages (id int PRIMARY KEY, sender int NOT NULL, receiver int NOT NULL, room int NOT NULL, at int NOT NULL);
INSERT INTO messages
SELECT g, g * 7 % :n + 1, g * 13 % :n + 1, CASE g % 2 WHEN 0 THEN 1 ELSE g % 199 END, g FROM generate_series(1, :n * 3) g;
CREATE INDEX ON messages (sender);
CREATE INDEX ON messages (receiver);
CREATE INDEX ON messages (room, at);

CREATE TYPE urgency AS ENUM ('low', 'normal', 'high');
CREATE TABLE jobs (
    id int PRIMARY KEY, state text NOT NULL, urgency urgency NOT NULL, due int NOT NULL, kind int NOT NULL,
    is_failed boolean NOT NULL, host inet NOT NULL, data jsonb NOT NULL);
INSERT INTO jobs
SELECT g, CASE g % 100 WHEN 0 THEN 'ready' ELSE 'done' END, (ARRAY['low', 'normal', 'high'])[g % 3 + 1]::urgency,
    g * 11 % (:n * 2 + 1), g % 97, g % 400 = 9, ('10.' || g / 4096 || '.' || g / 16 % 256 || '.' || g % 16)::inet,
    jsonb_build_object('queue', 'q' || g % 500)
FROM generate_series(1, :n * 2) g;
CREATE INDEX ON jobs (due) WHERE state = 'ready';
CREATE INDEX ON jobs (urgency, due, kind);
CREATE INDEX ON jobs (is_failed);
CREATE INDEX ON jobs (host);
CREATE INDEX ON jobs ((data ->> 'queue'));

CREATE TABLE events (device int, at int, value int NOT NULL, PRIMARY KEY (device, at)) PARTITION BY RANGE (at);
CREATE TABLE events_0 PARTITION OF events FOR VALUES FROM (MINVALUE) TO (300);
CREATE TABLE events_1 PARTITION OF events FOR VALUES FROM (300) TO (600);
CREATE TABLE events_2 PARTITION OF events FOR VALUES FROM (600) TO (MAXVALUE);
INSERT INTO events SELECT g % 4, g / 4, g % 89 FROM generate_series(0, :n * 2 - 1) g;

CREATE VIEW all_orders AS
SELECT id, customer_id, placed, total FROM orders UNION ALL SELECT id, customer_id, placed, total FROM old_orders;
CREATE VIEW named_orders AS
SELECT o.*, c.name, to_char(o.placed, 'Dy') AS weekday FROM orders o JOIN customers c ON c.id = o.customer_id;
CREATE VIEW counted_customers AS
SELECT c.*, (SELECT count(*) FROM orders WHERE customer_id = c.id) AS orders,
    (SELECT avg(stars) FROM reviews WHERE customer_id = c.id) AS stars
FROM customers c;
CREATE VIEW spending AS SELECT customer_id, count(*) AS orders, sum(total) AS total FROM orders GROUP BY customer_id;
CREATE VIEW live_orders WITH (security_barrier) AS SELECT * FROM orders WHERE shop <> 13;
CREATE VIEW live_customers WITH (security_barrier) AS SELECT * FROM customers WHERE born <> 1950;

ANALYZE;
