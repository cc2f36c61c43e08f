-- A name in a text is read like a name in SQL: only A to Z become small letters, and it is cut to 63 bytes.
CREATE SCHEMA ÜBER
CREATE SCHEMA über
CREATE SCHEMA aaaaaaaaaabbbbbbbbbbccccccccccddddddddddeeeeeeeeeeffffffffffgggggggggg
CREATE SCHEMA "a b"
CREATE TABLE ÜBER.ÄPFEL (Öl serial, aaaaaaaaaabbbbbbbbbbccccccccccddddddddddeeeeeeeeeeffffffffffgggggggggg serial)
CREATE TABLE über.äpfel (öl int)
CREATE TABLE aaaaaaaaaabbbbbbbbbbccccccccccddddddddddeeeeeeeeeeffffffffffgggggggggg.ÄÄÄÄÄÄÄÄÄÄÄÄÄÄÄÄÄÄÄÄÄÄÄÄÄÄÄÄÄÄÄÄÄÄ (n int)
CREATE TABLE "a b"." c" (n int)
SELECT 'ÜBER.ÄPFEL'::regclass, 'über.äpfel'::regclass, to_regclass('Über.äpfel'), ' ÜBER . "Äpfel" '::regclass
--> ["Über"."Äpfel"|"über"."äpfel"|NULL|"Über"."Äpfel"]
SELECT 'aaaaaaaaaabbbbbbbbbbccccccccccddddddddddeeeeeeeeeeffffffffffgggggggggg.ÄÄÄÄÄÄÄÄÄÄÄÄÄÄÄÄÄÄÄÄÄÄÄÄÄÄÄÄÄÄÄÄÄÄ'::regclass, to_regclass('"aaaaaaaaaabbbbbbbbbbccccccccccddddddddddeeeeeeeeeeffffffffffgggggggggg"."ÄÄÄÄÄÄÄÄÄÄÄÄÄÄÄÄÄÄÄÄÄÄÄÄÄÄÄÄÄÄÄÄÄÄ"')
--> [aaaaaaaaaabbbbbbbbbbccccccccccddddddddddeeeeeeeeeeffffffffffggg."ÄÄÄÄÄÄÄÄÄÄÄÄÄÄÄÄÄÄÄÄÄÄÄÄÄÄÄÄÄÄÄ"|aaaaaaaaaabbbbbbbbbbccccccccccddddddddddeeeeeeeeeeffffffffffggg."ÄÄÄÄÄÄÄÄÄÄÄÄÄÄÄÄÄÄÄÄÄÄÄÄÄÄÄÄÄÄÄ"]
SELECT 'a b. c'::regclass
--> ["a b"." c"]
SELECT to_regclass(repeat('x', 2000))
--> [NULL]
SELECT 'ÜBER'::regnamespace, 'aaaaaaaaaabbbbbbbbbbccccccccccddddddddddeeeeeeeeeeffffffffffgggggggggg'::regnamespace, to_regnamespace('Über.x')
--> ["Über"|aaaaaaaaaabbbbbbbbbbccccccccccddddddddddeeeeeeeeeeffffffffffggg|NULL]
SELECT 'Über.x'::regnamespace
--> ERROR 42602
SELECT ''::regclass
--> ERROR 42602
SELECT 'a..b'::regclass
--> ERROR 42602
SELECT 'a b'::regclass
--> ERROR 42602
SELECT '"a"b'::regclass
--> ERROR 42602
SELECT 'a"b'::regclass
--> ERROR 42P01
SELECT '""'::regclass
--> ERROR 42P01
SELECT 'a.b.c.d'::regclass
--> ERROR 42601
SELECT to_regclass('a b')
--> [NULL]
SELECT to_regclass('a..b')
--> [NULL]
SELECT (current_database() || '.ÜBER.ÄPFEL')::regclass
--> ["Über"."Äpfel"]
SELECT pg_get_serial_sequence('ÜBER.ÄPFEL', 'Öl'), pg_get_serial_sequence('ÜBER.ÄPFEL', 'aaaaaaaaaabbbbbbbbbbccccccccccddddddddddeeeeeeeeeeffffffffffgggggggggg')
--> ERROR 42703
SELECT nextval('ÜBER.ÄPFEL_Öl_SEQ'), nextval('ÜBER.ÄPFEL_Öl_SEQ'::text)
--> [1|2]
CREATE SEQUENCE Ökonom
CREATE SEQUENCE ökonom START 50
CREATE SEQUENCE aaaaaaaaaabbbbbbbbbbccccccccccddddddddddeeeeeeeeeeffffffffffgggggggggg START 70
CREATE TABLE counted (a int DEFAULT nextval('Ökonom'), b int DEFAULT nextval('aaaaaaaaaabbbbbbbbbbccccccccccddddddddddeeeeeeeeeeffffffffffgggggggggg'))
INSERT INTO counted DEFAULT VALUES RETURNING *
--> [1|70]
SELECT has_table_privilege('ÜBER.ÄPFEL', 'select'), has_column_privilege('ÜBER.ÄPFEL', 'Öl', 'select'), has_schema_privilege('Über', 'usage'), has_sequence_privilege('Ökonom', 'usage')
--> [t|t|t|t]
SELECT has_column_privilege('ÜBER.ÄPFEL', 'aaaaaaaaaabbbbbbbbbbccccccccccddddddddddeeeeeeeeeeffffffffffgggggggggg', 'select')
--> ERROR 42703
SELECT has_schema_privilege('aaaaaaaaaabbbbbbbbbbccccccccccddddddddddeeeeeeeeeeffffffffffgggggggggg', 'usage')
--> ERROR 3F000
CREATE TYPE Étage AS ENUM ('a')
CREATE DOMAIN zaaaaaaaaabbbbbbbbbbccccccccccddddddddddeeeeeeeeeeffffffffffgggggggggg AS int
CREATE FUNCTION Ärger(Étage) RETURNS int RETURN 1
CREATE FUNCTION aaaaaaaaaabbbbbbbbbbccccccccccddddddddddeeeeeeeeeeffffffffffgggggggggg() RETURNS int RETURN 1
SELECT 'ÉTAGE'::regtype, 'ÉTAGE[]'::regtype, to_regtype('étage'), 'zaaaaaaaaabbbbbbbbbbccccccccccddddddddddeeeeeeeeeeffffffffffgggggggggg'::regtype, pg_input_is_valid('a', 'ÉTAGE')
--> ["Étage"|"Étage"[]|NULL|zaaaaaaaaabbbbbbbbbbccccccccccddddddddddeeeeeeeeeeffffffffffggg|t]
SELECT 'ÄRGER'::regproc, 'ÄRGER(ÉTAGE)'::regprocedure, to_regproc('ärger'), 'aaaaaaaaaabbbbbbbbbbccccccccccddddddddddeeeeeeeeeeffffffffffgggggggggg'::regproc, 'aaaaaaaaaabbbbbbbbbbccccccccccddddddddddeeeeeeeeeeffffffffffgggggggggg()'::regprocedure
--> ["Ärger"|"Ärger"("Étage")|NULL|aaaaaaaaaabbbbbbbbbbccccccccccddddddddddeeeeeeeeeeffffffffffggg|aaaaaaaaaabbbbbbbbbbccccccccccddddddddddeeeeeeeeeeffffffffffggg()]
SELECT has_function_privilege('ÄRGER(ÉTAGE)', 'execute'), has_type_privilege('ÉTAGE', 'usage')
--> [t|t]
CREATE ROLE Émile
CREATE ROLE aaaaaaaaaabbbbbbbbbbccccccccccddddddddddeeeeeeeeeeffffffffffgggggggggg
SELECT 'ÉMILE'::regrole, to_regrole('émile'), 'aaaaaaaaaabbbbbbbbbbccccccccccddddddddddeeeeeeeeeeffffffffffgggggggggg'::regrole, pg_has_role('aaaaaaaaaabbbbbbbbbbccccccccccddddddddddeeeeeeeeeeffffffffffgggggggggg', 'usage')
--> ["Émile"|NULL|aaaaaaaaaabbbbbbbbbbccccccccccddddddddddeeeeeeeeeeffffffffffggg|t]
SELECT set_config('role', 'aaaaaaaaaabbbbbbbbbbccccccccccddddddddddeeeeeeeeeeffffffffffgggggggggg', true)
--> [aaaaaaaaaabbbbbbbbbbccccccccccddddddddddeeeeeeeeeeffffffffffggg]
DROP ROLE Émile, aaaaaaaaaabbbbbbbbbbccccccccccddddddddddeeeeeeeeeeffffffffffgggggggggg
CREATE COLLATION Ñandú FROM "C"
SELECT 'ÑANDú'::regcollation
--> ["Ñandú"]
CREATE TEXT SEARCH CONFIGURATION Übel (COPY = english)
CREATE TEXT SEARCH CONFIGURATION aaaaaaaaaabbbbbbbbbbccccccccccddddddddddeeeeeeeeeeffffffffffgggggggggg (COPY = english)
CREATE TEXT SEARCH DICTIONARY Übel (TEMPLATE = simple)
SELECT 'ÜBEL'::regconfig = 'public."Übel"'::regconfig, to_tsvector('ÜBEL', 'cats'), to_tsvector('aaaaaaaaaabbbbbbbbbbccccccccccddddddddddeeeeeeeeeeffffffffffgggggggggg', 'cats'), ts_lexize('ÜBEL', 'A')
--> [t|'cat':1|'cat':1|{a}]
SELECT to_tsvector('ÜBEL'::text::regconfig, 'cats'), to_tsvector(('{ÜBEL}'::regconfig[])[1], 'cats'), '"english"'::regconfig, 'pg_catalog."english"'::regconfig
--> ['cat':1|'cat':1|english|english]
SELECT 'übel'::regconfig
--> ERROR 42704
SET default_text_search_config = 'public.ÜBEL'
SELECT to_tsvector('cats')
--> ['cat':1]
RESET default_text_search_config
SELECT parse_ident('ÜBER.aaaaaaaaaabbbbbbbbbbccccccccccddddddddddeeeeeeeeeeffffffffffgggggggggg'), parse_ident('a b. c')
--> [{Über,aaaaaaaaaabbbbbbbbbbccccccccccddddddddddeeeeeeeeeeffffffffffgggggggggg}|{a b, c}]
SELECT ARRAY['a　b'], ROW('　', 'a b'), length(('{　a　}'::text[])[1])
--> [{a　b}|(　,"a b")|3]
CREATE VIEW Ölig AS SELECT 1 AS one
SELECT pg_get_viewdef('ÖLIG')
--> [ SELECT 1 AS one;]

SELECT set_config('search_path', 'ÜBER, aaaaaaaaaabbbbbbbbbbccccccccccddddddddddeeeeeeeeeeffffffffffgggggggggg,a b', false)
--> [ÜBER, aaaaaaaaaabbbbbbbbbbccccccccccddddddddddeeeeeeeeeeffffffffffgggggggggg,a b]
SELECT current_schemas(false)
--> [{Über,aaaaaaaaaabbbbbbbbbbccccccccccddddddddddeeeeeeeeeeffffffffffggg,a b}]
SELECT Öl FROM ÄPFEL
SELECT set_config('search_path', ' "aaaaaaaaaabbbbbbbbbbccccccccccddddddddddeeeeeeeeeeffffffffffgggggggggg" , "", über', false)
--> [ "aaaaaaaaaabbbbbbbbbbccccccccccddddddddddeeeeeeeeeeffffffffffgggggggggg" , "", über]
SELECT current_schemas(false)
--> [{aaaaaaaaaabbbbbbbbbbccccccccccddddddddddeeeeeeeeeeffffffffffggg,über}]
SET search_path = 'aaaaaaaaaabbbbbbbbbbccccccccccddddddddddeeeeeeeeeeffffffffffgggggggggg', ÜBER
SELECT current_schemas(false)
--> [{aaaaaaaaaabbbbbbbbbbccccccccccddddddddddeeeeeeeeeeffffffffffggg,Über}]
SELECT set_config('search_path', 'public über', false)
--> ERROR 22023
SELECT set_config('search_path', 'public,', false)
--> ERROR 22023
SELECT set_config('search_path', 'public,,über', false)
--> ERROR 22023
SELECT set_config('search_path', '"public', false)
--> ERROR 22023
SELECT set_config('search_path', ' ', false)
--> [ ]
RESET search_path
CREATE FUNCTION path() RETURNS name[] LANGUAGE sql SET search_path = ÜBER, 'aaaaaaaaaabbbbbbbbbbccccccccccddddddddddeeeeeeeeeeffffffffffgggggggggg' AS 'SELECT current_schemas(false)'
SELECT path()
--> [{Über,aaaaaaaaaabbbbbbbbbbccccccccccddddddddddeeeeeeeeeeffffffffffggg}]

SET Äpp.Öl = 'capital'
SET äpp.öl = 'small'
SELECT current_setting('ÄPP.ÖL'), current_setting('äpp.öl'), current_setting('Äpp.öl', true)
--> [capital|small|NULL]
SELECT set_config('ÄPP.Üb', 'x', false), current_setting('Äpp.Üb'), current_setting('äpp.üb', true)
--> [x|x|NULL]
SHOW Äpp.Üb
--> [x]
CREATE FUNCTION named(Ähre int, ähre int) RETURNS int LANGUAGE plpgsql AS 'DECLARE aaaaaaaaaabbbbbbbbbbccccccccccddddddddddeeeeeeeeeeffffffffffgggggggggg int := 5; BEGIN RETURN ÄHRE * 10 + ähre + aaaaaaaaaabbbbbbbbbbccccccccccddddddddddeeeeeeeeeeffffffffffggggggggggx; END'
SELECT named(ÄHRE => 1, ähre => 2)
--> [17]

CREATE TABLE kunde (id int PRIMARY KEY)
CREATE PUBLICATION Änderungen FOR TABLE kunde
CREATE PUBLICATION aaaaaaaaaabbbbbbbbbbccccccccccddddddddddeeeeeeeeeeffffffffffgggggggggg FOR TABLE kunde WITH (publish = ' "insert" , UPDATE')
CREATE PUBLICATION other WITH (publish = 'insert,')
--> ERROR 42601
CREATE PUBLICATION other WITH (publish = '"INSERT"')
--> ERROR 42601
SELECT pubname, pubinsert, pubupdate, pubdelete FROM pg_publication
--> [aaaaaaaaaabbbbbbbbbbccccccccccddddddddddeeeeeeeeeeffffffffffggg|t|t|f]
--> [Änderungen|t|t|t]
SELECT count(*) FROM pg_get_publication_tables('Änderungen')
--> [1]
SELECT count(*) FROM pg_get_publication_tables('aaaaaaaaaabbbbbbbbbbccccccccccddddddddddeeeeeeeeeeffffffffffgggggggggg')
--> ERROR 42704
