"""The node's port, which serves gRPC, PostgreSQL's protocol and HTTP."""
