"""Makes pytest run SQLAlchemy's suite, as the conftest.py of every dialect does."""

from __future__ import annotations

import pytest

pytest.register_assert_rewrite("sqlalchemy.testing.assertions")

import sqlalchemy.dialects.postgresql.provision  # noqa: E402, F401
from sqlalchemy import Engine  # noqa: E402
from sqlalchemy.testing.plugin.pytestplugin import *  # noqa: E402, F403
from sqlalchemy.testing.provision import post_configure_engine  # noqa: E402


@post_configure_engine.for_db("postgresql")
def _with_schemas(_: object, engine: Engine, __: object) -> None:
    """Creates the schemas that the suite expects.

    This replaces SQLAlchemy's own function, which installs `citext` and `hstore`; the suite does not use them.
    """
    with engine.begin() as connection:
        for name in ("test_schema", "test_schema_2"):
            connection.exec_driver_sql(f"CREATE SCHEMA IF NOT EXISTS {name}")
