"""gRPC: a node's services, the streams between nodes, and the client's connection.

grpclib needs asyncio, which `bridge` runs inside Trio. Only this package imports asyncio or grpclib, so that it can
be replaced by another transport.
"""
