"""Writes and reads the raft log."""
