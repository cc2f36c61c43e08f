"""An embedded database: a node inside the caller's process, which all connections of that process share."""

lazy from mynode.client.embedded.node import EmbeddedTransport, open_embedded

__all__ = ["EmbeddedTransport", "open_embedded"]
