"""What the fork server of `tests.support.forked_nodes` imports, so that none of its forks has to."""

import gc
import sys
from importlib import import_module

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
    "mynode.shell.export",
    "mynode.shell.main",
)

gc.disable()
sys.modules["pydantic"] = None  # as in a node; otherwise each fork imports most of it for its first message
betterproto2 = import_module("betterproto2")
del sys.modules["pydantic"]
for name in MODULES:
    import_module(name)
import_module("mynode.cluster.node_process").import_everything()

# These libraries do much of their work at the first use.
for message in betterproto2.Message.__subclasses__():
    bytes(message())
command = import_module("typer.main").get_command(import_module("mynode.cli.subcommands").app)
command.commands["check"].make_context("check", ["."])

gc.freeze()
gc.enable()
