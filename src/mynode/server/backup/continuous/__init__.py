"""A continuous backup in an object store or a directory. `actors.jobs.archiver` writes it."""
