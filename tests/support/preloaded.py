"""What the fork server of `tests.support.forked_nodes` imports, so that none of its forks has to."""

import gc
from importlib import import_module

MODULES = (
    "pytest",  # multiprocessing runs the main script again in each fork
    "tests.support.forked_nodes",
    "mynode.cli.subcommands",
    "mynode.cluster.backup",
    "mynode.cluster.members",
    "mynode.cluster.node_process",
    "mynode.cluster.operations",
    "mynode.cluster.recover",
    "mynode.cluster.report",
    "mynode.cluster.restore",
    "mynode.inspect.check",
    "mynode.rpc.server",
    "mynode.shell.export",
    "mynode.shell.main",
)

gc.disable()
for name in MODULES:
    import_module(name)
gc.freeze()
gc.enable()
