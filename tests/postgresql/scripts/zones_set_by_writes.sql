SET timezone = 'UTC'
CREATE FUNCTION enter() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN PERFORM set_config('timezone', new.zone, true); RETURN new; END $$
CREATE DOMAIN named AS text DEFAULT to_char(now(), 'TZ')
CREATE TABLE visit (id integer, zone text, name text DEFAULT to_char(now(), 'TZ'), here timestamp DEFAULT localtimestamp, at timestamptz DEFAULT now(), fixed text DEFAULT timestamptz '2030-01-01 00:00+00'::text, own named)
CREATE TRIGGER enter BEFORE INSERT OR UPDATE ON visit FOR EACH ROW EXECUTE FUNCTION enter()
CREATE VIEW seen AS SELECT id, name, extract(hour FROM here - (at AT TIME ZONE 'UTC')) AS ahead, fixed, own FROM visit
INSERT INTO visit (id, zone) VALUES (1, 'Asia/Tokyo'), (2, 'Asia/Kolkata'), (3, 'UTC')
TABLE seen
--> [1|UTC|0|2030-01-01 00:00:00+00|UTC]
--> [2|JST|9|2030-01-01 09:00:00+09|JST]
--> [3|IST|5|2030-01-01 05:30:00+05:30|IST]
TRUNCATE visit
INSERT INTO visit (id, zone, name, here) VALUES (1, 'Asia/Tokyo', DEFAULT, DEFAULT), (2, 'Asia/Kolkata', DEFAULT, DEFAULT), (3, 'UTC', to_char(now(), 'TZ'), localtimestamp)
TABLE seen
--> [1|UTC|0|2030-01-01 00:00:00+00|UTC]
--> [2|JST|9|2030-01-01 09:00:00+09|JST]
--> [3|IST|5|2030-01-01 05:30:00+05:30|IST]
TRUNCATE visit
INSERT INTO visit (id, zone) SELECT n, (ARRAY['Asia/Tokyo', 'Asia/Kolkata', 'UTC'])[n] FROM generate_series(1, 3) n
TABLE seen
--> [1|UTC|0|2030-01-01 00:00:00+00|UTC]
--> [2|JST|9|2030-01-01 09:00:00+09|JST]
--> [3|IST|5|2030-01-01 05:30:00+05:30|IST]
UPDATE visit SET name = DEFAULT, here = DEFAULT, at = DEFAULT, fixed = DEFAULT, own = DEFAULT, zone = 'Asia/Seoul'
TABLE seen
--> [1|UTC|0|2030-01-01 00:00:00+00|UTC]
--> [2|KST|9|2030-01-01 09:00:00+09|KST]
--> [3|KST|9|2030-01-01 09:00:00+09|KST]
TRUNCATE visit
MERGE INTO visit USING (VALUES (1, 'Asia/Tokyo'), (1, 'Asia/Tokyo')) AS s (id, zone) ON visit.id = s.id WHEN NOT MATCHED THEN INSERT (id, zone) VALUES (s.id, s.zone)
TABLE seen
--> [1|JST|9|2030-01-01 09:00:00+09|JST]
--> [1|UTC|0|2030-01-01 00:00:00+00|UTC]
TRUNCATE visit
WITH added AS (INSERT INTO visit (id, zone) VALUES (1, 'Asia/Tokyo'), (2, 'UTC') RETURNING id, name) TABLE added
--> [1|UTC]
--> [2|JST]
WITH added AS (INSERT INTO visit (id, zone) SELECT id + 2, 'Asia/Seoul' FROM visit RETURNING name) TABLE added
--> [KST]
--> [UTC]
INSERT INTO visit (id, zone) SELECT id + 4, 'Asia/Seoul' FROM visit RETURNING name
--> [KST]
--> [KST]
--> [KST]
--> [UTC]
WITH changed AS (UPDATE visit SET name = DEFAULT, zone = 'Asia/Tokyo' RETURNING name) TABLE changed
--> [JST]
--> [JST]
--> [JST]
--> [JST]
--> [JST]
--> [JST]
--> [JST]
--> [UTC]
TRUNCATE visit
CREATE TABLE part (id integer, zone text, name text DEFAULT current_setting('timezone')) PARTITION BY RANGE (id)
CREATE TABLE low PARTITION OF part DEFAULT
CREATE TRIGGER enter BEFORE INSERT ON low FOR EACH ROW EXECUTE FUNCTION enter()
INSERT INTO part (id, zone) VALUES (1, 'Asia/Tokyo'), (2, 'UTC') RETURNING id, name
--> [1|UTC]
--> [2|Asia/Tokyo]
CREATE VIEW door AS SELECT id, zone, name FROM visit
ALTER VIEW door ALTER name SET DEFAULT to_char(now(), 'TZ')
CREATE TRIGGER enter INSTEAD OF INSERT ON door FOR EACH ROW EXECUTE FUNCTION enter()
INSERT INTO door (id, zone) VALUES (1, 'Asia/Tokyo'), (2, 'UTC') RETURNING id, name
--> [1|UTC]
--> [2|JST]
DROP TRIGGER enter ON visit
CREATE FUNCTION use(zone text) RETURNS text LANGUAGE plpgsql AS $$ BEGIN RETURN set_config('timezone', zone, true); END $$
INSERT INTO visit (id, zone) SELECT n, use((ARRAY['Asia/Tokyo', 'Asia/Kolkata', 'UTC'])[n]) FROM generate_series(1, 3) n
TABLE seen
--> [1|JST|9|2030-01-01 09:00:00+09|JST]
--> [2|IST|5|2030-01-01 05:30:00+05:30|IST]
--> [3|UTC|0|2030-01-01 00:00:00+00|UTC]
TRUNCATE visit
INSERT INTO visit (id, zone) SELECT n, set_config('timezone', (ARRAY['Asia/Tokyo', 'Asia/Kolkata', 'UTC'])[n], true) FROM generate_series(1, 3) n
TABLE seen
--> [1|JST|9|2030-01-01 09:00:00+09|JST]
--> [2|IST|5|2030-01-01 05:30:00+05:30|IST]
--> [3|UTC|0|2030-01-01 00:00:00+00|UTC]
TRUNCATE visit
INSERT INTO visit (id, zone) VALUES (1, set_config('timezone', 'Asia/Tokyo', true)), (2, set_config('timezone', 'Asia/Kolkata', true))
TABLE seen
--> [1|JST|9|2030-01-01 09:00:00+09|JST]
--> [2|IST|5|2030-01-01 05:30:00+05:30|IST]
