"""Applies the changes that `server.replication.subscriber` receives for a subscription (`relation.subscriptions`).

    CREATE, ALTER SUBSCRIPTION    `ddl.subscription_statements` ─► the subscription's record
    the subscriber's `steps`      progress ─► apply ─► the rows, and the record of the progress

A statement only reads from the source. It stores what is wanted, and the subscriber creates or drops the slot
afterwards. So a statement can run again or be lost with its node, and no slot exists without its subscription.
"""
