"""Sets a machine up with one command: `mynode init` and `mynode join`, and the commands that follow them."""
