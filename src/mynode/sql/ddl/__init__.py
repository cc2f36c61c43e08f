"""Statements that change the catalog or maintain tables: CREATE, ALTER, DROP, GRANT, TRUNCATE and ANALYZE."""
