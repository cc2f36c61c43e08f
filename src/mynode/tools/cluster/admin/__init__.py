"""The commands for operators: status, members, leadership, certificates, backups and recovery."""
