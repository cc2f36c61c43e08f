"""Replication slots, and subscriptions to other servers."""
