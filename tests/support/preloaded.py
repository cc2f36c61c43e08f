"""What the fork server of `tests.support.forked_nodes` imports, so that none of its forks has to."""

import gc
from importlib import import_module

from typer.main import get_command

from mynode.base.process.loaders import hidden

MODULES = (
    "pytest",  # multiprocessing runs the main script again in each fork
    "tests.support.forked_nodes",
    "mynode.cli.subcommands",
    "mynode.cluster.admin.backup",
    "mynode.cluster.admin.members",
    "mynode.cluster.local",
    "mynode.cluster.node_process",
    "mynode.cluster.admin.leader",
    "mynode.cluster.admin.recover",
    "mynode.cluster.admin.status",
    "mynode.cluster.admin.restore",
    "mynode.console.server",
    "mynode.inspect.check",
    "mynode.relation.statistics.sampling",
    "mynode.rpc.server",
    "mynode.shell.export",
    "mynode.shell.main",
)

gc.disable()
with hidden("pydantic"):  # as in a node; otherwise each fork imports most of it for its first message
    import betterproto2
for name in MODULES:
    import_module(name)

# These libraries do much of their work at the first use.
for message in betterproto2.Message.__subclasses__():
    bytes(message())
get_command(import_module("mynode.cli.subcommands").app).commands["check"].make_context("check", ["."])

gc.freeze()
gc.enable()
