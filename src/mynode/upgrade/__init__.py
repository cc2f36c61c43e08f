"""Converts data directories whose format this version does not use directly. Imported only when a node finds one."""
