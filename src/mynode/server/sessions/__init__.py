"""What a node does for its sessions: it lets them in, and gives them sequences, notifications and facts."""
