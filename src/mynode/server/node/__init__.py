"""The composition root: opens a node's files, connects its actors, and runs them until the node is stopped."""

from mynode.server.node.files import NodeFiles, open_files
from mynode.server.node.node import STOP_TIMEOUT_S, Node
from mynode.server.node.surroundings import Surroundings, Timing
lazy from mynode.server.node.running import run_node

__all__ = ["STOP_TIMEOUT_S", "Node", "NodeFiles", "Surroundings", "Timing", "open_files", "run_node"]
