"""The launcher's output: its own messages, and the nodes' log lines with the node's name in front."""

from __future__ import annotations

import contextlib
from typing import TextIO

from mynode.base.ids import NodeId

_COLORS = ("36", "33", "32", "35", "34", "96", "93", "92", "95")
"""ANSI colours by node, legible on light and dark backgrounds."""


class Terminal:
    """Writes lines with prefixes, in colour if `stream` is a terminal. Write errors are ignored: the nodes continue."""

    def __init__(self, stream: TextIO) -> None:
        self._stream = stream
        self._is_coloured = stream.isatty()
        self._bar = "│" if (stream.encoding or "utf-8").lower().startswith("utf") else "|"

    def say(self, text: str) -> None:
        """Write a message of the launcher."""
        self._write(text + "\n")

    def node_line(self, node_id: NodeId, line: str) -> None:
        """Write a log line of node `node_id`."""
        self._write(f"{self._prefix(node_id)} {line}\n")

    def _prefix(self, node_id: NodeId) -> str:
        name = f"node {node_id} {self._bar}"
        if not self._is_coloured:
            return name
        return f"\x1b[{_COLORS[(node_id - 1) % len(_COLORS)]}m{name}\x1b[0m"

    def _write(self, text: str) -> None:
        with contextlib.suppress(OSError):
            self._stream.write(text)
            self._stream.flush()
