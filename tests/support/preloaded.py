"""What the fork server of `tests.support.forked_nodes` imports, so that none of its forks has to."""

import gc
import sys
from importlib import import_module

MODULES = (
    "pytest",  # multiprocessing runs the main script again in each fork
    "tests.support.forked_nodes",
    "mynode.tools.cli.subcommands",
    "mynode.tools.cluster.admin.backup",
    "mynode.tools.cluster.admin.members",
    "mynode.tools.cluster.local",
    "mynode.tools.cluster.node_process",
    "mynode.tools.cluster.admin.leader",
    "mynode.tools.cluster.admin.recover",
    "mynode.tools.cluster.admin.status",
    "mynode.tools.cluster.admin.restore",
    "mynode.tools.console.server",
    "mynode.tools.inspect.check",
    "mynode.tools.shell.export",
    "mynode.tools.shell.main",
)

gc.disable()
sys.modules["pydantic"] = None  # as in a node; otherwise each fork imports most of it for its first message
betterproto2 = import_module("betterproto2")
del sys.modules["pydantic"]
for name in MODULES:
    import_module(name)
import_module("mynode.tools.cluster.node_process").import_everything()

# These libraries do much of their work at the first use.
for message in betterproto2.Message.__subclasses__():
    bytes(message())
command = import_module("typer.main").get_command(import_module("mynode.tools.cli.subcommands").app)
command.commands["check"].make_context("check", ["."])

gc.freeze()
gc.enable()
