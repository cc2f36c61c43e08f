"""PostgreSQL's wire protocol, version 3. Only `server` and `exchange` do I/O, on streams that they are given."""
