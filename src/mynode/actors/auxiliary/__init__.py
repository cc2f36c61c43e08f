"""The actors that serve the five main ones: batching, locks, links to other nodes, checkpoints and housekeeping."""
