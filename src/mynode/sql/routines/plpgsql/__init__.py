"""PL/pgSQL: `parser` turns a body into `nodes`, and `interpreter` runs them. A body never becomes Python source."""
