"""The process of the operating system: its memory, open files, imports, forks, streams and exit codes."""
