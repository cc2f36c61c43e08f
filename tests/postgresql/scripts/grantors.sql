-- Each privilege has a grantor. REVOKE takes back only what that grantor has given, and what depends on it.
CREATE ROLE boss
CREATE ROLE lead
CREATE ROLE team
CREATE ROLE ann IN ROLE team
CREATE ROLE bob
CREATE SCHEMA s AUTHORIZATION boss
GRANT ALL ON SCHEMA s TO lead, team, bob
SET search_path = s
CREATE VIEW public.acl AS SELECT relname, relacl FROM pg_class WHERE relnamespace = 's'::regnamespace AND relkind <> 'i'
GRANT SELECT ON public.acl TO PUBLIC
SET ROLE boss
CREATE TABLE t (a int)
GRANT SELECT, INSERT ON t TO lead, team WITH GRANT OPTION
GRANT SELECT ON t TO PUBLIC WITH GRANT OPTION
--> ERROR 0LP01
SET ROLE bob
GRANT SELECT ON t TO ann
--> ERROR 42501
SET ROLE lead
GRANT ALL ON t TO bob WITH GRANT OPTION GRANTED BY CURRENT_USER
GRANT SELECT ON t TO ann GRANTED BY boss
--> ERROR 0A000
GRANT DELETE ON t TO ann
SET ROLE ann
GRANT SELECT, DELETE ON t TO GROUP bob
SET ROLE bob
GRANT SELECT ON t TO lead WITH GRANT OPTION
--> ERROR 0LP01
GRANT INSERT ON t TO PUBLIC
TABLE public.acl
--> [t|{boss=arwdDxtm/boss,lead=a*r*/boss,team=a*r*/boss,bob=a*r*/lead,bob=r/team,=a/bob}]
SELECT grantor, grantee, privilege_type, is_grantable FROM information_schema.table_privileges WHERE table_name = 't'
--> [bob|PUBLIC|INSERT|NO]
--> [lead|bob|INSERT|YES]
--> [lead|bob|SELECT|YES]
--> [team|bob|SELECT|NO]
RESET ROLE
REVOKE ALL ON t FROM bob
REVOKE SELECT ON t FROM team
--> ERROR 2BP01
REVOKE GRANT OPTION FOR INSERT ON t FROM lead RESTRICT
--> ERROR 2BP01
REVOKE GRANT OPTION FOR INSERT ON t FROM lead CASCADE
TABLE public.acl
--> [t|{boss=arwdDxtm/boss,lead=ar*/boss,team=a*r*/boss,bob=r*/lead,bob=r/team}]
DROP ROLE team
--> ERROR 2BP01
REVOKE SELECT ON t FROM lead CASCADE
SELECT has_table_privilege('bob', 't', 'SELECT'), has_table_privilege('bob', 't', 'SELECT WITH GRANT OPTION'), has_table_privilege('public', 't', 'INSERT')
--> [t|f|f]
TABLE public.acl
--> [t|{boss=arwdDxtm/boss,lead=a/boss,team=a*r*/boss,bob=r/team}]

-- A grant option from another source keeps what was passed on.
GRANT SELECT ON t TO ann WITH GRANT OPTION
SET ROLE ann
GRANT SELECT ON t TO lead
RESET ROLE
REVOKE SELECT ON t FROM ann
TABLE public.acl
--> [t|{boss=arwdDxtm/boss,lead=a/boss,team=a*r*/boss,bob=r/team,lead=r/ann}]

-- A new owner takes the old one's place as grantee and grantor.
ALTER TABLE t OWNER TO team
TABLE public.acl
--> [t|{team=a*r*wdDxtm/team,lead=a/team,bob=r/team,lead=r/ann}]
ALTER TABLE t OWNER TO boss
TABLE public.acl
--> [t|{boss=a*r*wdDxtm/boss,lead=a/boss,bob=r/boss,lead=r/ann}]
DROP TABLE t

-- An owner can give up privileges, and take them back.
SET ROLE boss
CREATE TABLE audit (id serial, entry text)
REVOKE UPDATE, DELETE, TRUNCATE ON audit FROM boss
INSERT INTO audit (entry) VALUES ('kept')
DELETE FROM audit
--> ERROR 42501
TRUNCATE audit
--> ERROR 42501
SELECT * FROM audit FOR UPDATE
--> ERROR 42501
CREATE VIEW through AS TABLE audit
UPDATE through SET entry = ''
--> ERROR 42501
REVOKE ALL ON audit, through, audit_id_seq FROM boss
SELECT nextval('audit_id_seq')
--> ERROR 42501
TABLE public.acl
--> [audit_id_seq|{}]
--> [audit|{}]
--> [through|{}]
SELECT has_table_privilege('audit', 'SELECT'), has_table_privilege('audit', 'SELECT WITH GRANT OPTION')
--> [f|t]
ALTER TABLE audit ADD note text
GRANT ALL ON audit, through, audit_id_seq TO boss
GRANT USAGE ON audit_id_seq TO bob
GRANT USAGE ON audit TO bob
--> ERROR 0LP01
TABLE audit
--> [1|kept|NULL]
RESET ROLE
ALTER SEQUENCE audit_id_seq OWNER TO bob
--> ERROR 0A000
ALTER TABLE audit OWNER TO bob
TABLE public.acl
--> [audit_id_seq|{bob=rwU/bob}]
--> [audit|{bob=arwdDxtm/bob}]
--> [through|{boss=arwdDxtm/boss}]
DROP TABLE audit CASCADE

-- The same holds for functions, schemas and large objects.
SET ROLE boss
CREATE FUNCTION f() RETURNS int LANGUAGE sql RETURN 1
GRANT EXECUTE ON FUNCTION f TO lead WITH GRANT OPTION
SELECT proacl FROM pg_proc WHERE proname = 'f'
--> [{=X/boss,boss=X/boss,lead=X*/boss}]
REVOKE ALL ON FUNCTION f FROM PUBLIC, boss
SELECT f()
--> ERROR 42501
SELECT lo_create(7)
--> [7]
GRANT SELECT ON LARGE OBJECT 7 TO lead WITH GRANT OPTION
REVOKE UPDATE ON LARGE OBJECT 7 FROM boss
SELECT lo_put(7, 0, 'x')
--> ERROR 42501
REVOKE CREATE ON SCHEMA s FROM boss
CREATE TABLE refused ()
--> ERROR 42501
GRANT CREATE ON SCHEMA s TO boss
SET ROLE lead
GRANT ALL ON FUNCTION f TO bob
GRANT ALL ON LARGE OBJECT 7 TO bob
SELECT grantor, grantee, is_grantable FROM information_schema.role_routine_grants WHERE routine_name = 'f'
--> [boss|lead|YES]
--> [lead|bob|NO]
RESET ROLE
SELECT lomacl FROM pg_largeobject_metadata
--> [{boss=r/boss,lead=r*/boss,bob=r/lead}]
REVOKE ALL ON LARGE OBJECT 7 FROM lead
--> ERROR 2BP01
REVOKE ALL ON FUNCTION f FROM lead
--> ERROR 2BP01
ALTER FUNCTION f OWNER TO bob
SELECT proacl FROM pg_proc WHERE proname = 'f'
--> [{lead=X*/bob,bob=X/lead}]

-- DROP OWNED takes back what the role has passed on.
DROP OWNED BY lead
SELECT proacl, lomacl, nspacl FROM pg_proc, pg_largeobject_metadata, pg_namespace WHERE proname = 'f' AND nspname = 's'
--> [{}|{boss=r/boss}|{boss=UC/boss,team=UC/boss,bob=UC/boss}]
DROP ROLE lead

-- Default privileges for the database replace the usual ones. Those for a schema add to them.
ALTER DEFAULT PRIVILEGES FOR ROLE boss REVOKE DELETE ON TABLES FROM boss
ALTER DEFAULT PRIVILEGES FOR ROLE boss GRANT SELECT ON TABLES TO bob
ALTER DEFAULT PRIVILEGES FOR ROLE boss IN SCHEMA s GRANT INSERT ON TABLES TO bob, PUBLIC
ALTER DEFAULT PRIVILEGES FOR ROLE boss REVOKE ALL ON FUNCTIONS FROM PUBLIC
ALTER DEFAULT PRIVILEGES FOR ROLE boss REVOKE ALL ON SEQUENCES FROM boss
ALTER DEFAULT PRIVILEGES FOR ROLE boss GRANT SELECT (a) ON TABLES TO bob
--> ERROR 0LP01
SELECT defaclnamespace = 0, defaclobjtype, defaclacl FROM pg_default_acl
--> [f|r|{=a/boss,bob=a/boss}]
--> [t|S|{}]
--> [t|f|{boss=X/boss}]
--> [t|r|{boss=arwDxtm/boss,bob=r/boss}]
SET ROLE boss
CREATE TABLE later (a int PRIMARY KEY)
CREATE FUNCTION g() RETURNS int LANGUAGE sql RETURN 1
RESET ROLE
TABLE public.acl
--> [later|{=a/boss,boss=arwDxtm/boss,bob=ar/boss}]
SELECT proacl FROM pg_proc WHERE proname = 'g'
--> [{boss=X/boss}]
ALTER DEFAULT PRIVILEGES FOR ROLE boss GRANT ALL ON SEQUENCES TO boss
ALTER DEFAULT PRIVILEGES FOR ROLE boss GRANT ALL ON FUNCTIONS TO PUBLIC
SELECT defaclnamespace = 0, defaclobjtype FROM pg_default_acl
--> [f|r]
--> [t|r]

-- DROP OWNED drops the role's objects. Without CASCADE, no other role may lose any.
SET ROLE bob
CREATE TYPE mood AS ENUM ('sad')
CREATE DOMAIN moody AS mood
CREATE TYPE span AS RANGE (SUBTYPE = int)
CREATE TABLE own (id serial PRIMARY KEY, m moody, n int DEFAULT f()) PARTITION BY LIST (id)
CREATE VIEW of_own AS TABLE own
CREATE MATERIALIZED VIEW kept AS TABLE of_own
CREATE COLLATION plain FROM "C"
CREATE PROCEDURE p(m mood) LANGUAGE sql AS 'SELECT 1'
RESET ROLE
CREATE TABLE part PARTITION OF own DEFAULT
ALTER TABLE later ADD m mood
DROP OWNED BY bob
--> ERROR 2BP01
ALTER TABLE later DROP m
CREATE VIEW other AS SELECT f()
DROP OWNED BY bob RESTRICT
--> ERROR 2BP01
DROP VIEW other
BEGIN
DROP OWNED BY bob
DROP ROLE bob
TABLE public.acl
--> [later|{=a/boss,boss=arwDxtm/boss}]
ROLLBACK
DROP OWNED BY boss
--> ERROR 2BP01
REASSIGN OWNED BY boss TO bob
SELECT relacl FROM public.acl WHERE relname = 'later'
--> [{=a/bob,bob=arwDxtm/bob}]
DROP OWNED BY boss, bob CASCADE
DROP ROLE boss, bob
SELECT count(*) FROM pg_namespace WHERE nspname = 's'
--> [0]

-- Memberships
ALTER GROUP team DROP USER ann
SELECT pg_has_role('ann', 'team', 'MEMBER')
--> [f]
ALTER GROUP team ADD USER ann
SELECT pg_has_role('ann', 'team', 'MEMBER'), pg_has_role('ann', 'team', 'MEMBER WITH ADMIN OPTION')
--> [t|f]
GRANT team TO ann WITH ADMIN OPTION GRANTED BY CURRENT_USER
SELECT pg_has_role('ann', 'team', 'MEMBER WITH ADMIN OPTION')
--> [t]

-- Only a superuser reads verifiers, or lends that right.
ALTER ROLE ann PASSWORD 'made up'
SELECT left(rolpassword, 14) FROM pg_authid WHERE rolname = 'ann'
--> [SCRAM-SHA-256$]
CREATE VIEW public.logins AS SELECT usename, left(passwd, 14) FROM pg_shadow WHERE usename = 'ann'
GRANT SELECT ON public.logins TO ann
SET ROLE ann
SELECT passwd FROM pg_shadow
--> ERROR 42501
SELECT count(*) FROM pg_authid
--> ERROR 42501
SELECT passwd FROM pg_user WHERE usename = session_user
--> [********]
SELECT has_table_privilege('pg_authid', 'SELECT'), has_table_privilege('pg_roles', 'SELECT')
--> [f|t]
TABLE public.logins
-- An aggregate needs EXECUTE, although its functions are public.
RESET ROLE
CREATE AGGREGATE public.total(int) (SFUNC = int4pl, STYPE = int)
REVOKE ALL ON FUNCTION public.total(int) FROM PUBLIC
CREATE VIEW public.totals AS SELECT public.total(n) FROM generate_series(1, 3) n
GRANT SELECT ON public.totals TO ann
SET ROLE ann
SELECT public.total(n) FROM generate_series(1, 3) n
--> ERROR 42501
SELECT public.total(n) FROM generate_series(1, 3) n GROUP BY n % 2
--> ERROR 42501
SELECT public.total(n) OVER (ORDER BY n) FROM generate_series(1, 3) n
--> ERROR 42501
TABLE public.totals
--> ERROR 42501
RESET ROLE
GRANT EXECUTE ON FUNCTION public.total(int) TO team
SET ROLE ann
TABLE public.totals
--> [6]
