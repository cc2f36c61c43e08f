"""Follows the source of a subscription. `subscriptions` runs one `worker` for each subscription, on the leader.

    source ── libpq ─► connection ─► batches ─► worker ── steps ─► a session of the node ─►
    `sql.execution.subscriptions`

`publisher` has the questions and commands for the source. Nothing here is loaded until there is a subscription.
"""
