"""Drives the Raft core with ticks, the messages of peers and the requests of operators."""
