"""Nodes as processes of the operating system, and a launcher for a cluster on one machine."""
