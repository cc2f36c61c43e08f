"""Takes statements from connections and relays. On the leader, it also keeps the locks and batches the commits."""
