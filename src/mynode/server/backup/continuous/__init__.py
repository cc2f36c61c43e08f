"""A continuous backup in an object store or a directory. `server.backup.archiver` writes it."""
