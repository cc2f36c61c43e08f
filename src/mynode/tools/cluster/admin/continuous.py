"""`mynode backups`: lists and verifies a continuous backup. Both commands need only the store, and raise its errors."""

from __future__ import annotations

import sys
from pathlib import Path
from tempfile import TemporaryDirectory

from mynode.base.disk.real import RealDisk
from mynode.base.limits import MIB
from mynode.base.process.exit_codes import EXIT_DONE, EXIT_FAILED
from mynode.server.backup.continuous.archive import Archive, MissingFileError
from mynode.server.backup.continuous.replay import existing_manifest, find_moment, shown_time
from mynode.tools.cluster.admin.restore import restore_moment
from mynode.tools.inspect.check import check_disk


def list_moments(archive: Archive) -> int:
    """Print which times can be restored. Returns the exit code, which is a failure if there are none."""
    manifest = existing_manifest(archive)
    files = list(manifest.files())
    size = sum(file.stored_bytes for file in files) / MIB
    lines = [f'cluster "{manifest.cluster_id}": {len(files):,} files, {size:,.1f} MiB']
    for span in manifest.spans:
        if span.complete:
            lines.append(f"from {shown_time(span.complete[0].time_ms)} to {shown_time(span.time_ms)}")
        else:
            lines.append("the newest changes cannot be restored until their base is complete")
    sys.stdout.write("".join(f"{line}\n" for line in lines))
    return EXIT_DONE if any(span.complete for span in manifest.spans) else EXIT_FAILED


def verify(archive: Archive) -> int:
    """Restore the newest moment into a temporary directory, check it, and read all other files."""
    moment = find_moment(existing_manifest(archive), None)
    with TemporaryDirectory(prefix="mynode-verify-") as directory:
        restore_moment(archive, moment, Path(directory), 1)
        problems = check_disk(RealDisk(Path(directory, "node-1"))).problems
    _read_all(archive, {file.name for file in (*moment.base.parts, *moment.span.changes_after(moment.base.begun))})
    verdict = problems or [f"all files are intact, and the data as of {shown_time(moment.time_ms)} can be restored"]
    sys.stdout.write("".join(f"{archive.url}: {line}\n" for line in verdict))
    return EXIT_FAILED if problems else EXIT_DONE


def _read_all(archive: Archive, known: set[str]) -> None:
    for file in existing_manifest(archive).files():
        try:
            if file.name not in known:
                archive.read(file)
        except MissingFileError:
            if file in existing_manifest(archive).files():
                raise
