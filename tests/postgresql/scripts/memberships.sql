-- The options of a membership are independent.
CREATE ROLE m_team
CREATE ROLE m_ada NOINHERIT
CREATE ROLE m_bob
CREATE ROLE m_eve
CREATE VIEW grants AS SELECT roleid::regrole::text AS role, member::regrole::text, nullif(grantor, 10)::regrole::text AS grantor, admin_option, inherit_option, set_option FROM pg_auth_members WHERE roleid::regrole::text LIKE 'm\_%'
GRANT m_team TO m_ada WITH ADMIN TRUE, SET FALSE
GRANT m_team TO m_bob WITH SET FALSE
ALTER ROLE m_bob NOINHERIT
SELECT who, pg_has_role(who, 'm_team', 'MEMBER'), pg_has_role(who, 'm_team', 'USAGE'), pg_has_role(who, 'm_team', 'SET'), pg_has_role(who, 'm_team', 'USAGE WITH ADMIN OPTION') FROM unnest('{m_ada,m_bob,m_eve}'::name[]) who
--> [m_ada|t|f|f|t]
--> [m_bob|t|t|f|f]
--> [m_eve|f|f|f|f]
SET SESSION AUTHORIZATION m_bob
SET ROLE m_team
--> ERROR 42501
GRANT m_team TO m_eve
--> ERROR 42501
RESET SESSION AUTHORIZATION
REVOKE INHERIT OPTION FOR m_team FROM m_bob
GRANT m_team TO m_bob WITH SET OPTION
GRANT m_bob TO m_team
--> ERROR 0LP01

-- Each has a grantor.
SET ROLE m_ada
GRANT m_team TO m_eve WITH ADMIN OPTION
REVOKE m_team FROM m_bob
RESET ROLE
GRANT m_team TO m_ada WITH INHERIT TRUE GRANTED BY m_bob
--> ERROR 42501
GRANT m_team TO m_ada WITH ADMIN OPTION GRANTED BY m_eve
--> ERROR 0LP01
GRANT m_team TO m_bob GRANTED BY m_eve
SELECT * FROM grants
--> [m_team|m_ada|NULL|t|f|f]
--> [m_team|m_bob|NULL|f|f|t]
--> [m_team|m_bob|m_eve|f|f|t]
--> [m_team|m_eve|m_ada|t|t|t]
REVOKE m_team FROM m_eve
REVOKE ADMIN OPTION FOR m_team FROM m_ada
--> ERROR 2BP01
DROP ROLE m_ada
--> ERROR 2BP01
REVOKE ADMIN OPTION FOR m_team FROM m_ada CASCADE
SELECT * FROM grants
--> [m_team|m_ada|NULL|f|f|f]
--> [m_team|m_bob|NULL|f|f|t]

-- The creator of a role only administers it.
ALTER ROLE m_eve CREATEROLE
SET SESSION AUTHORIZATION m_eve
CREATE ROLE m_first
SET ROLE m_first
--> ERROR 42501
SET createrole_self_grant = 'set, inherit'
CREATE ROLE m_second ROLE m_first
ALTER ROLE m_first LOGIN
ALTER ROLE m_bob LOGIN
--> ERROR 42501
RESET SESSION AUTHORIZATION
SELECT * FROM grants WHERE role <> 'm_team'
--> [m_first|m_eve|NULL|t|f|f]
--> [m_second|m_eve|NULL|t|f|f]
--> [m_second|m_eve|m_eve|f|t|t]
--> [m_second|m_first|m_eve|f|t|t]
DROP OWNED BY m_eve
SELECT * FROM grants WHERE role <> 'm_team'
--> [m_first|m_eve|NULL|t|f|f]
--> [m_second|m_eve|NULL|t|f|f]

-- MAINTAIN.
CREATE TABLE t (a int PRIMARY KEY)
CREATE MATERIALIZED VIEW v AS SELECT count(*) FROM t
GRANT MAINTAIN ON t, v TO m_bob
GRANT pg_maintain TO m_eve
SELECT relacl[2]::text LIKE 'm\_bob=m/%', has_table_privilege('m_eve', oid, 'MAINTAIN'), has_table_privilege('m_ada', oid, 'MAINTAIN') FROM pg_class WHERE relname = 't'
--> [t|t|f]
SET ROLE m_bob
REFRESH MATERIALIZED VIEW v
REINDEX TABLE t
DO $$ BEGIN LOCK t; END $$
SELECT * FROM t
--> ERROR 42501
SET ROLE m_ada
REFRESH MATERIALIZED VIEW v
--> ERROR 42501
REINDEX TABLE t
--> ERROR 42501
