"""Inspects the files of stopped nodes: `mynode check` verifies them, and `mynode dump` shows them."""
