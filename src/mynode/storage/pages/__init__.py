"""The B+tree on disk: a copy-on-write page file, written by checkpoints.

| module | holds |
|---|---|
| format | the format on disk, why every crash leaves a complete tree, encoding and decoding |
| free_space | allocating and releasing pages |
| ledger | when the pages that a checkpoint gave up become free |
| page_file | reading and writing with checksums, and what happens after a failure |
| cache | the clean nodes in memory, bounded in bytes |
| checkpoint | writing the dirty nodes in slices, and making them durable |
| held | a checkpoint as the bytes of a snapshot |
| engine | `PageEngine`, which ties these together |
| compaction | returning free pages to the file system |
| sizes | how much of the file a range of keys takes |
| check | verifying a page file offline |
"""

from mynode.storage.pages.engine import PageEngine

__all__ = ["PageEngine"]
