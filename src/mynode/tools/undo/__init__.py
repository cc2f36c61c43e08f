"""The commands that undo a mistake in a running cluster. They are ordinary clients, with their user's rights."""
