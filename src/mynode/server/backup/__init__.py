"""Full and incremental backups of a cluster's state, and new clusters built from them."""
