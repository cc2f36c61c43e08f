"""The commands of `mynode`. `cli` parses the command line, and the other packages do the work."""
