"""The replicated state on this node: applying entries, views of it, checkpoints, and the disk's reserve."""
