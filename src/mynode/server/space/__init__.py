"""Frees space: measures the disks, and removes old versions at a pace that all nodes can keep."""
