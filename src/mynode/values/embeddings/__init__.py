"""The values of pgvector's types `vector`, `halfvec` and `sparsevec`.

Elsewhere in MyNode a *vector* holds one column of many rows, so these values are called *embeddings*.

| module      | has                                                        |
|-------------|------------------------------------------------------------|
| `classes`   | the values, their order, and their bytes in rows           |
| `forms`     | their text and binary forms, and the casts                 |
| `distances` | the distances, each computed alike for one row or for many |

numpy is imported at the first use of a value, because the client libraries import this package too.
"""
