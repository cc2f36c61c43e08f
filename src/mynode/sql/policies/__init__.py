"""Row-level security.

Policies become parts of the plan, so whatever runs a plan obeys them. In a database with row-level security, a cached
plan therefore belongs to one `relation.roles.viewer`.

    existing rows    a filter right above the scan, below a `plan.Barrier`    conditions.visible
    new rows         a `plan.Guard`                                           conditions.guards
"""
