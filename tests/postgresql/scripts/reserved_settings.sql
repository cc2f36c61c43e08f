-- Only superusers change some settings, by whatever route.
CREATE ROLE limited LOGIN
GRANT CREATE ON SCHEMA public TO limited
ALTER ROLE limited SET temp_file_limit = '1MB'
ALTER ROLE limited SET work_mem = '1MB'
CREATE FUNCTION lent() RETURNS text SECURITY DEFINER SET temp_file_limit = '2MB' LANGUAGE sql RETURN current_setting('temp_file_limit')
CREATE FUNCTION not_lent() RETURNS text SET temp_file_limit = '2MB' LANGUAGE sql RETURN current_setting('temp_file_limit')
SET temp_file_limit = '3MB'
SET ROLE limited
SET temp_file_limit = -1
--> ERROR 42501
RESET temp_file_limit
--> ERROR 42501
SET session_replication_role = replica
--> ERROR 42501
SET log_statement = 'none'
--> ERROR 42501
SELECT set_config('temp_file_limit', '-1', false)
--> ERROR 42501
SELECT set_config('TEMP_FILE_LIMIT', NULL, true)
--> ERROR 42501
DO $$ BEGIN SET LOCAL temp_file_limit = -1; END $$
--> ERROR 42501
CREATE FUNCTION own() RETURNS int SET temp_file_limit = -1 LANGUAGE sql RETURN 1
--> ERROR 42501
SELECT not_lent()
--> ERROR 42501
SELECT lent(), current_setting('temp_file_limit')
--> [2MB|3MB]
ALTER ROLE limited SET temp_file_limit = -1
--> ERROR 42501
ALTER ROLE limited SET session_replication_role = replica
--> ERROR 42501
ALTER ROLE limited RESET temp_file_limit
--> ERROR 42501
ALTER ROLE limited RESET ALL
SELECT rolconfig FROM pg_roles WHERE rolname = 'limited'
--> [{temp_file_limit=1MB}]
SELECT name, context FROM pg_settings WHERE name IN ('temp_file_limit', 'work_mem')
--> [temp_file_limit|superuser]
--> [work_mem|user]
RESET ROLE
ALTER ROLE limited RESET ALL
SELECT rolconfig FROM pg_roles WHERE rolname = 'limited'
--> [NULL]

-- Nor can a role lift its own limit of connections.
ALTER ROLE limited CONNECTION LIMIT 3
ALTER ROLE limited CONNECTION LIMIT -2
--> ERROR 22023
SET ROLE limited
ALTER ROLE limited CONNECTION LIMIT -1
--> ERROR 42501
SELECT rolconnlimit FROM pg_roles WHERE rolname = 'limited'
--> [3]
