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
