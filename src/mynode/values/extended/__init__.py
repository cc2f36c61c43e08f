"""The text and binary forms of rare types, such as those of text search and of extensions (`types.EXTENDED_TYPES`).

Most values, such as a TSVECTOR, are a `str`: the canonical text, which is what PostgreSQL prints. So rows, keys and
messages need no new encodings, and equal values have equal texts. Functions parse the text when they need its parts.

`api` lists what the other modules of `values` use.
"""
