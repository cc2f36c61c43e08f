"""The SQL shell, `mynode sql`: runs statements through the Trio client, and shows the results to people or programs."""
