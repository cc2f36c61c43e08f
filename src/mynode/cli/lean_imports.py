"""The modules that a node's process leaves out of its memory until it needs them.

A module of `POSTPONED` stays unloaded only while its importers write `import package.module` or `from package import
module`, and use its names inside functions. Otherwise it is loaded at the start, which a test notices. Raft and the
storage are never listed, because they cannot answer a `LoadError` with a failed request.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from importlib import import_module
from typing import Final

from mynode.base.process.loaders import borrowed, hidden, postponed, strip_imports

_UNUSED: Final = ("pydantic", "rich", "bz2", "lzma", "compression.zstd")
"""betterproto2, structlog and zipfile import these if they can."""
_WORDY: Final = """
    mynode trio trio_util sortedcontainers attr structlog asyncio grpclib h2 hpack hyperframe betterproto2 sqlparse
    concurrent ctypes dataclasses inspect ipaddress json logging socket ssl subprocess tomllib traceback uuid"""
"""Their docstrings and annotations take eight megabytes, and a node reads none."""
_FOR_A_VERSION: Final = (
    "importlib.metadata",
    "email",
    "zipfile",
    "csv",
    "quopri",
    "importlib.abc",
    "importlib.resources",
)
"""betterproto2 and hyperframe need these, more than a megabyte, only to read their versions while imported."""
_FOR_AN_ERROR: Final = ("pickle", "_compat_pickle")
"""structlog takes only the class of an error from these."""
_OF_LIBRARIES: Final = """
    calendar difflib h11 idna locale msgspec.inspect msgspec.toml msgspec.yaml shutil sqlparse.cli sqlparse.engine
    sqlparse.filters sqlparse.formatter sqlparse.sql structlog.stdlib structlog.threadlocal stringprep tempfile
    zoneinfo"""
_OWN: Final = """
    backup.extraction cluster.survey mvcc.spill postgres.copying postgres.function_calls session.index_build
    session.together sql.binding.definition_text sql.binding.ordered_sets sql.ddl.alter_table
    sql.binding.partial_assignments sql.catalog.facts sql.catalog.view_definition sql.ddl.access_changes
    sql.execution.frames sql.execution.subqueries sql.execution.windows sql.plan.explain sql.schema.alter_relation
    sql.schema.alter_table sql.schema.comments sql.schema.like sql.schema.schemas sql.schema.types
    sql.syntax.parser.alter sql.syntax.parser.copying sql.syntax.parser.merge sql.syntax.parser.types
    sql.execution.insert_or sql.execution.kept_filter sql.execution.recursion sql.execution.with_changes
    sql.execution.set_operations sql.planning.with_changes sql.optimizer.copies sql.syntax.other_databases
    sql.optimizer.array_parameters sql.optimizer.index_constants sql.optimizer.narrowing sql.planning.conflicts
    sql.planning.set_operations sql.schema.foreign_keys sql.schema.moving values.json_paths
    sql.binding.index_rules sql.functions.shown sql.schema.generated sql.syntax.parser.sequences
    sql.execution.with_queries sql.planning.recursion session.databases session.repeated
    transactions.loads transactions.lock_order sql.schema.analyze sql.schema.truncate session.as_of
    sql.plan.expression_text sql.execution.function_rows sql.syntax.parser.maintenance
    sql.syntax.parser.databases sql.syntax.parser.partitions sql.execution.literal_casts sql.schema.operator_classes
    sql.syntax.parser.explain_options sql.catalog.show sql.syntax.parser.views sql.syntax.parser.grouping
    sql.syntax.parser.cursors sql.schema.views sql.syntax.parser.roles sql.syntax.parser.schemas
    sql.execution.analyze sql.execution.numbered_rows sql.syntax.parser.windows session.cursor_control
    sql.optimizer.uncorrelate sql.optimizer.with_queries sql.optimizer.join_graph
    sql.syntax.parser.tables sql.syntax.parser.plain_rows sql.planning.plain_rows
    sql.binding.signatures sql.schema.sequences sql.syntax.padding sql.schema.indexes sql.schema.tables
    sql.execution.batched_lookups sql.ddl.schema_changes sql.binding.window_calls sql.execution.carried
    sql.execution.copied sql.execution.foreign_keys sql.execution.prepared_calls sql.syntax.parser.indexes
    sql.execution.batched_subqueries sql.execution.digests sql.execution.variants"""
POSTPONED: Final = (*_OF_LIBRARIES.split(), *(f"mynode.{name}" for name in _OWN.split()))


@contextmanager
def lean_imports() -> Iterator[None]:
    """The block in which a process imports a node's code."""
    strip_imports(*_WORDY.split())
    with hidden(*_UNUSED), postponed(*POSTPONED):
        with borrowed(*_FOR_A_VERSION, *_FOR_AN_ERROR):  # First, so that the other imports use the freed memory.
            import_module("structlog")
            import_module("hyperframe")
            import_module("mynode.rpc.generated.mynode.v1")
        import_module("mynode.base.process.exit_codes")  # A node that fails may be unable to import anything.
        yield
