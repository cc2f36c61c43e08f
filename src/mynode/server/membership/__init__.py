"""Who belongs to the cluster: founding it, the voters, their releases and clocks, and upgrades."""
