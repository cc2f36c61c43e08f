"""Backups: their files, the continuous backup and its writer, and new clusters built from them."""
