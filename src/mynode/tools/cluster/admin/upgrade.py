"""`mynode upgrade finish`: ends the trial of an upgrade (`mvcc.trial`)."""

from __future__ import annotations

import sys
from pathlib import Path

import trio

from mynode.base.address import Address
from mynode.base.errors import DataDirectoryError
from mynode.base.process.exit_codes import EXIT_DONE
from mynode.base.process.platforms import require_posix
from mynode.base.security.access import parse_target
from mynode.base.sql_errors import PrerequisiteStateError
from mynode.base.versions import __version__
from mynode.server.rpc.operator import ask_status, ask_to_finish_upgrade
from mynode.tools.cluster.admin.leader import ask_leader_patiently, token_for
lazy from mynode.client.embedded.node import open_embedded
lazy from mynode.storage.data_directory import IDENTITY_FILE


def finish_upgrade(target: str, token_file: Path) -> int:
    """End a cluster's trial. Returns the exit code; raises the errors of `ClusterPort.finish_upgrade`."""
    cluster = parse_target(target)
    token = token_for(cluster, token_file)

    async def ask(leader: Address) -> bool:
        if not (status := await ask_status(leader, cluster.access)).format:  # It does not know the call.
            raise PrerequisiteStateError(
                f"the trial cannot end until all nodes are upgraded; node {status.node_id} runs {status.version}",
                hint=f"Start MyNode {__version__} on all nodes.",
            )
        return await ask_to_finish_upgrade(leader, token, cluster.access)

    return _report(was_on_trial=trio.run(ask_leader_patiently, cluster, ask))


def finish_embedded_upgrade(directory: Path) -> int:
    """Like `finish_upgrade`, for an embedded database that is not open. Also raises the errors of `open_embedded`."""
    require_posix("an embedded database")
    if not (directory / IDENTITY_FILE).exists():
        raise DataDirectoryError(f"{directory} has no embedded database")

    async def finish() -> bool:
        async with open_embedded(directory) as transport:
            return await transport.finish_upgrade()

    return _report(was_on_trial=trio.run(finish))


def _report(*, was_on_trial: bool) -> int:
    sys.stdout.write("the upgrade is finished\n" if was_on_trial else "no upgrade is on trial\n")
    return EXIT_DONE
