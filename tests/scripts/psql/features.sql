-- One of each kind of object, with dependencies between them. Several are renamed or moved after others use them.
CREATE SCHEMA lib;
CREATE SCHEMA app;
CREATE EXTENSION citext SCHEMA lib;
CREATE EXTENSION pg_trgm;
CREATE EXTENSION unaccent;
CREATE EXTENSION btree_gist;
CREATE EXTENSION hstore;
CREATE TEXT SEARCH CONFIGURATION lib.words (COPY = english);
ALTER TEXT SEARCH CONFIGURATION lib.words ALTER MAPPING FOR word WITH unaccent, english_stem;

CREATE TYPE lib.mood AS ENUM ('sad', 'ok');
CREATE DOMAIN lib.positive AS integer CHECK (VALUE > 0);
CREATE TYPE lib.address AS (street varchar(20), number lib.positive);
CREATE FUNCTION lib.doubled(n integer DEFAULT 1) RETURNS integer IMMUTABLE STRICT RETURN n * 2;
CREATE FUNCTION lib.tenant() RETURNS text STABLE SECURITY DEFINER SET search_path = lib LANGUAGE sql
    AS $$SELECT current_setting('app.tenant', true)$$;
CREATE AGGREGATE lib.total(integer) (SFUNC = int4pl, STYPE = integer, INITCOND = '0');
CREATE TYPE lib.hours AS RANGE (SUBTYPE = time);
CREATE CAST (varchar AS lib.mood) WITH INOUT AS IMPLICIT;
CREATE FUNCTION lib.is_near(integer, integer) RETURNS boolean LANGUAGE sql AS 'SELECT abs($1 - $2) < 2';
CREATE OPERATOR lib.=~= (FUNCTION = lib.is_near, LEFTARG = integer, RIGHTARG = integer);
CREATE TABLE app.shift (
    opens time,
    closes time,
    pause lib.hours DEFAULT '[12:00,13:00)',
    doors lib.positive[] CHECK (cardinality(doors) OPERATOR(lib.=~=) 1),
    EXCLUDE USING gist (lib.hours(opens, closes) WITH &&)
);
INSERT INTO app.shift (opens, closes, doors) VALUES ('9:00', '17:00', '{1,2}');

CREATE TABLE app.guest (
    id integer GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
    tenant text NOT NULL DEFAULT lib.tenant(),
    mail lib.citext UNIQUE,
    home lib.address,
    mood lib.mood,
    tags hstore,
    bio text,
    twice integer GENERATED ALWAYS AS (lib.doubled(id)) STORED CHECK (lib.doubled(twice) > 0),
    words tsvector GENERATED ALWAYS AS (to_tsvector('lib.words', bio)) STORED
);
CREATE INDEX ON app.guest USING gin (words);
CREATE UNIQUE INDEX ON app.guest (lib.doubled(id)) WHERE lib.doubled(id) > 0;
CREATE INDEX ON app.guest USING gin (bio gin_trgm_ops);
CREATE TABLE app.stay (
    guest integer REFERENCES app.guest ON DELETE CASCADE,
    room integer,
    during daterange,
    pauses datemultirange,
    EXCLUDE USING gist (room WITH =, during WITH &&) WHERE (room > 0) DEFERRABLE
);
CREATE TABLE app.log (at date, guest integer REFERENCES app.guest, what text, PRIMARY KEY (at, what)) PARTITION BY RANGE (at);
CREATE TABLE app.log_old PARTITION OF app.log FOR VALUES FROM (MINVALUE) TO ('2020-01-01');
CREATE TABLE app.log_new PARTITION OF app.log DEFAULT PARTITION BY HASH (what);
CREATE TABLE app.log_new_0 PARTITION OF app.log_new FOR VALUES WITH (MODULUS 1, REMAINDER 0);
CREATE INDEX ON app.log (guest);

CREATE FUNCTION app.note() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    INSERT INTO app.log VALUES ('infinity', NEW.id, TG_OP || NEW.id);
    RETURN NEW;
END$$;
CREATE FUNCTION app.nothing() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NULL; END';
CREATE TRIGGER noted AFTER INSERT OR UPDATE OF bio ON app.guest FOR EACH ROW WHEN (NEW.bio <> '') EXECUTE FUNCTION app.note();
CREATE TRIGGER counted AFTER INSERT ON app.stay REFERENCING NEW TABLE AS added EXECUTE FUNCTION app.nothing('x');
CREATE CONSTRAINT TRIGGER late AFTER DELETE ON app.log INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION app.nothing();
ALTER TABLE app.stay DISABLE TRIGGER counted;
CREATE PROCEDURE app.forget(INOUT who integer) LANGUAGE plpgsql AS 'BEGIN DELETE FROM app.stay WHERE guest = who; END';
CREATE FUNCTION app.stays(g app.guest) RETURNS SETOF app.stay STABLE LANGUAGE sql AS 'SELECT * FROM app.stay WHERE guest = g.id';

CREATE VIEW app.happy WITH (security_barrier, security_invoker) AS
    SELECT id, tenant, mood, bio, (home).street FROM app.guest WHERE mood = 'ok' WITH LOCAL CHECK OPTION;
ALTER VIEW app.happy ALTER mood SET DEFAULT 'ok';
CREATE TRIGGER kept INSTEAD OF DELETE ON app.happy FOR EACH ROW EXECUTE FUNCTION app.nothing();
CREATE MATERIALIZED VIEW app.moods AS SELECT mood, lib.total(id) FROM app.happy GROUP BY mood;
CREATE UNIQUE INDEX ON app.moods (mood);
CREATE VIEW app.report AS SELECT * FROM app.moods;
CREATE MATERIALIZED VIEW app.later AS SELECT * FROM app.report WITH NO DATA;

ALTER TABLE app.guest ENABLE ROW LEVEL SECURITY;
ALTER TABLE app.stay ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY;
CREATE POLICY own ON app.guest TO clerk USING (tenant = lib.tenant());
CREATE POLICY polite ON app.guest AS RESTRICTIVE FOR INSERT WITH CHECK (bio !~ 'rude');
CREATE POLICY known ON app.stay FOR SELECT USING (EXISTS (SELECT FROM app.guest AS g WHERE g.id = guest));

GRANT USAGE ON SCHEMA app, lib TO clerk;
GRANT SELECT, INSERT ON app.guest, app.happy, app.stay, app.log TO clerk;
GRANT SELECT ON app.moods TO clerk WITH GRANT OPTION;
REVOKE ALL ON PROCEDURE app.forget FROM PUBLIC;
GRANT EXECUTE ON PROCEDURE app.forget TO clerk;
ALTER DEFAULT PRIVILEGES IN SCHEMA app GRANT EXECUTE ON FUNCTIONS TO clerk;
ALTER FUNCTION app.stays OWNER TO clerk;
ALTER MATERIALIZED VIEW app.later OWNER TO clerk;
ALTER TYPE lib.address OWNER TO clerk;
CREATE DOMAIN app.given AS text CONSTRAINT present NOT NULL;
CREATE VIEW app.documents AS
SELECT j.*, json_object('a': j.a, 'b': json_value(to_jsonb(g.bio), '$' DEFAULT 'none' ON EMPTY) ABSENT ON NULL) AS whole, r.*
FROM app.guest AS g TABLESAMPLE BERNOULLI (50) REPEATABLE (1),
    json_table(to_jsonb(g.tenant), '$' COLUMNS (n FOR ORDINALITY, a text PATH '$')) AS j,
    ROWS FROM (jsonb_to_recordset('[]') AS (c integer)) WITH ORDINALITY AS r;

COMMENT ON POLICY own ON app.guest IS 'by tenant';
COMMENT ON TRIGGER noted ON app.guest IS 'keeps the log';
COMMENT ON MATERIALIZED VIEW app.moods IS 'refreshed at night';
COMMENT ON FUNCTION lib.doubled IS 'twice';
COMMENT ON COLUMN lib.address.street IS 'without the number';
COMMENT ON TEXT SEARCH CONFIGURATION lib.words IS 'without accents';

INSERT INTO app.guest (tenant, mail, home, mood, tags, bio)
VALUES ('a', 'Ann@x', ('High St', 1), 'ok', 'k=>v', 'Cafés open'), ('b', 'bob@x', NULL, 'sad', NULL, '');
INSERT INTO app.stay VALUES (1, 1, '[2026-01-01,2026-01-05)', '{[2026-01-02,2026-01-03)}'), (2, 1, '[2026-01-05,)', '{}');
REFRESH MATERIALIZED VIEW app.moods;

ALTER FUNCTION lib.doubled RENAME TO twice;
ALTER FUNCTION lib.tenant SET SCHEMA app;
ALTER TYPE lib.address RENAME ATTRIBUTE number TO house;
ALTER TYPE lib.mood RENAME TO feeling;
ALTER TABLE app.guest RENAME bio TO about;
ALTER TABLE app.guest RENAME TO visitor;
ALTER TABLE app.stay RENAME room TO suite;
ALTER TABLE app.log RENAME at TO day;
ALTER TABLE app.log_old SET SCHEMA public;
ALTER MATERIALIZED VIEW app.moods RENAME TO feelings;
ALTER POLICY own ON app.visitor RENAME TO mine;
ALTER TEXT SEARCH CONFIGURATION lib.words RENAME TO plain;
ALTER SCHEMA lib RENAME TO library;
