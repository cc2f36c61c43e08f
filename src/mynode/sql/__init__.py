"""The SQL engine: parses a statement, binds it to the catalog, plans and optimizes it, and produces its rows."""
