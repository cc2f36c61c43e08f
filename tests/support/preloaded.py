"""What the fork server of `tests.support.forked_nodes` imports, so that none of its forks has to."""

import gc
from importlib import import_module

MODULES = (
    "pytest",  # multiprocessing runs the main script again in each fork
    "tests.support.forked_nodes",
    "mynode.cli.subcommands",
    "mynode.cluster.admin.backup",
    "mynode.cluster.admin.members",
    "mynode.cluster.node_process",
    "mynode.cluster.admin.leader",
    "mynode.cluster.admin.recover",
    "mynode.cluster.admin.status",
    "mynode.cluster.admin.restore",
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
