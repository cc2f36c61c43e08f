"""The actors that serve the four main ones: batching, locks, links to other nodes, checkpoints and housekeeping."""
