"""Functions and triggers."""

from __future__ import annotations

from benches.everyday.data import CUSTOMERS, ORDERS, series, shop
from benches.everyday.system import System


def arithmetic(db: System) -> None:
    """A loop with branches."""
    db.execute("""CREATE OR REPLACE FUNCTION checksum(last int) RETURNS bigint LANGUAGE plpgsql AS $$
        DECLARE total bigint := 0;
        BEGIN
            FOR i IN 1..last LOOP
                IF i % 3 = 0 THEN total := total + i * 2; ELSE total := (total + i) % 1000003; END IF;
            END LOOP;
            RETURN total;
        END $$""")
    with db.timed():
        db.ask("SELECT checksum(%s)", db.size(100_000))


def floats(db: System) -> None:
    """Numeric integration."""
    db.execute("""CREATE OR REPLACE FUNCTION quarter_circle(steps int) RETURNS float8 LANGUAGE plpgsql AS $$
        DECLARE area float8 := 0; x float8;
        BEGIN
            FOR i IN 1..steps LOOP x := (i - 0.5::float8) / steps; area := area + sqrt(1 - x * x) / steps; END LOOP;
            RETURN area;
        END $$""")
    with db.timed():
        db.ask("SELECT quarter_circle(%s)", db.size(100_000))


def arrays(db: System) -> None:
    """Loops that fill an array, change it, and read it."""
    db.execute("""CREATE OR REPLACE FUNCTION sum_of_sums(last int) RETURNS bigint LANGUAGE plpgsql AS $$
        DECLARE sums bigint[] := '{}'; one bigint; total bigint := 0;
        BEGIN
            FOR i IN 1..last LOOP sums := sums || (i % 10)::bigint; END LOOP;
            FOR i IN 2..cardinality(sums) LOOP sums[i] := sums[i] + sums[i - 1]; END LOOP;
            FOREACH one IN ARRAY sums LOOP total := total + one; END LOOP;
            RETURN total;
        END $$""")
    with db.timed():
        db.ask("SELECT sum_of_sums(%s)", db.size(20_000))


def writes_in_a_loop(db: System) -> None:
    """Each round looks for a row, and then locks and updates it, or inserts it."""
    db.execute("CREATE TABLE tally (id int PRIMARY KEY, hits int)")
    with db.timed():
        db.execute(f"""DO $$ DECLARE seen int; BEGIN
            FOR i IN 1..{db.size(3_000)} LOOP
                IF EXISTS (SELECT FROM tally WHERE id = i / 3) THEN
                    SELECT hits INTO seen FROM tally WHERE id = i / 3 FOR UPDATE;
                    UPDATE tally SET hits = seen + 1 WHERE id = i / 3;
                ELSE
                    INSERT INTO tally VALUES (i / 3, 1);
                END IF;
            END LOOP;
        END $$""")
    db.ask("SELECT count(*), sum(hits) FROM tally")
    db.execute("DROP TABLE tally")


def call_for_each_row(db: System) -> None:
    db.need(shop)
    db.execute("""CREATE OR REPLACE FUNCTION band(total numeric, status text) RETURNS text LANGUAGE plpgsql AS $$
        DECLARE size text;
        BEGIN
            size := CASE WHEN total < 100 THEN 'small' WHEN total < 700 THEN 'medium' ELSE 'large' END;
            IF status = 'new' THEN RETURN upper(size); END IF;
            RETURN size || '/' || status;
        END $$""")
    with db.timed():
        db.ask(
            "SELECT band(total, status), count(*) FROM orders WHERE id <= %s GROUP BY 1 ORDER BY 1",
            db.size(ORDERS // 2),
        )


def queries_in_a_loop(db: System) -> None:
    db.need(shop)
    db.execute("""CREATE OR REPLACE FUNCTION spent(last int) RETURNS numeric LANGUAGE plpgsql AS $$
        DECLARE one record; part numeric; result numeric := 0;
        BEGIN
            FOR one IN SELECT id, country FROM customer WHERE id <= last LOOP
                SELECT coalesce(sum(total), 0) INTO part FROM orders WHERE customer_id = one.id;
                result := result + part * one.country;
            END LOOP;
            RETURN result;
        END $$""")
    with db.timed():
        db.ask("SELECT spent(%s)", db.size(CUSTOMERS // 3))


def trigger_before(db: System) -> None:
    """A row trigger that checks and completes each inserted row."""
    db.execute(
        "CREATE TABLE stamped (id int PRIMARY KEY, name text, slug text, changed timestamptz)",
        """CREATE OR REPLACE FUNCTION stamp() RETURNS trigger LANGUAGE plpgsql AS $$
        BEGIN
            IF NEW.name IS NULL THEN RAISE EXCEPTION 'row % has no name', NEW.id; END IF;
            NEW.slug := lower(replace(NEW.name, ' ', '-')); NEW.changed := now();
            RETURN NEW;
        END $$""",
        "CREATE TRIGGER stamp BEFORE INSERT OR UPDATE ON stamped FOR EACH ROW EXECUTE FUNCTION stamp()",
    )
    with db.timed():
        db.ask(f"INSERT INTO stamped SELECT n, 'Some Name ' || n FROM {series(db.size(10_000))}")
    db.ask("SELECT max(slug), count(changed) FROM stamped")
    db.execute("DROP TABLE stamped")


def trigger_audit(db: System) -> None:
    """A row trigger that records each update in another table."""
    db.execute(
        "CREATE TABLE audited (id int PRIMARY KEY, price int)",
        "CREATE TABLE audit (id bigserial PRIMARY KEY, row_id int, action text, was int, now_is int)",
        f"INSERT INTO audited SELECT n, n % 100 FROM {series(db.size(5_000))}",
        """CREATE OR REPLACE FUNCTION audit() RETURNS trigger LANGUAGE plpgsql AS $$
        BEGIN
            INSERT INTO audit (row_id, action, was, now_is) VALUES (NEW.id, TG_OP, OLD.price, NEW.price);
            RETURN NULL;
        END $$""",
        "CREATE TRIGGER audit AFTER UPDATE ON audited FOR EACH ROW EXECUTE FUNCTION audit()",
    )
    with db.timed():
        db.ask("UPDATE audited SET price = price + 1")
    db.ask("SELECT count(*), sum(now_is * row_id), max(action) FROM audit")
    db.execute("DROP TABLE audited, audit")
