"""Finds out whether the changes of the source's schema during an import were repeated on the copy.

Two servers print the same definition differently, and some definitions change with each dump and restore. So each
schema is loaded into a scratch database of the cluster, and the dumps of these are compared.
"""

from __future__ import annotations

import secrets
from typing import Final

from mynode.base.errors import ConfigError
from mynode.relation.database_names import FIRST_NAME
from mynode.tools.importer.beginning import create_database
from mynode.tools.importer.dump import Dump, PgDump
from mynode.tools.importer.options import ImportOptions
from mynode.tools.importer.record import SCHEMA, Record
from mynode.tools.importer.servers import Connection, connect
from mynode.tools.importer.trial import Trial, first_line

_CHANGED: Final = "the source's schema has changed since the import began"
_SET_BY_THE_IMPORT: Final = " REPLICA IDENTITY FULL"


def schema_differences(options: ImportOptions, record: Record, source: Connection, target: Connection) -> list[str]:
    """Lines that say how the two schemas differ; none if the source's has not changed. The record must be dropped."""
    scratch = f"{SCHEMA}_{secrets.token_hex(4)}"
    there = PgDump(options.source, source).schema(scratch)
    if there.digest == record.schema_digest:
        return []
    try:
        here = PgDump(options.conninfo(target.info.dbname), target).schema(scratch)
    except ConfigError as error:
        return [f"{_CHANGED}, and the copy's cannot be compared with it: {error.message}"]
    (wanted, refused), (found, _) = (_as_restored(options, each, scratch) for each in (there, here))
    lacking = [each for each in wanted if each not in found] + [each for each in refused if each not in record.left_out]
    lines = [f"  only in the source: {first_line(each)}" for each in lacking]
    lines += [f"  only in the copy: {first_line(each)}" for each in found if each not in wanted]
    return [f"{_CHANGED}, and the copy's differs:", *lines] if lines else []


def _as_restored(options: ImportOptions, dump: Dump, scratch: str) -> tuple[dict[str, None], list[str]]:
    """The statements of the cluster's dump of this schema, in their order, and those that the cluster refuses."""
    with connect(options.conninfo(FIRST_NAME)) as cluster:
        create_database(cluster, dump, scratch)
        try:
            with connect(options.conninfo(scratch)) as loaded, loaded.transaction():
                trial = Trial(loaded)
                trial.run(dump.objects)
                trial.run_if_possible(trial.postponed)
            objects = PgDump(options.conninfo(scratch), cluster).schema(scratch).objects
        finally:
            cluster.execute(f"DROP DATABASE {scratch} WITH (FORCE)")
    return dict.fromkeys(each for each in objects if not each.endswith(_SET_BY_THE_IMPORT)), trial.left_out
