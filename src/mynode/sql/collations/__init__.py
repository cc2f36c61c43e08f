"""Collations other than "C". A node imports this package on first use.

A text with a collation has a type of its own (`values.types.collated`), whose values carry their sort keys. So sorting,
grouping, joins, keys and indexes need not know about collations. Functions and clients get plain texts.

    CREATE COLLATION …   `sql.extensions` ─► locales      the rules, in the catalog (`relation.extensions`)
    a COLLATE name       binding ─► objects               a cast to the collated type
    lower(a) = b         binding                          the collation of the operands, and of the result

`api` lists everything that the engine uses.
"""
