"""`mynode proxy`: one address for PostgreSQL's clients, and connections that outlive a node.

    client ─► `mynode.server.postgres` ─► `connection` ─► `mynode.client.lasting` ─► one relay for each node

It holds no data and no token. Nodes check the passwords, and seal what the proxy keeps for each session.
"""

from mynode.client.proxy.server import Proxy, open_proxy
from mynode.client.proxy.upstream import Route

__all__ = ["Proxy", "Route", "open_proxy"]
