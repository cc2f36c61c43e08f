"""Who may connect: connection strings with credentials, certificates, passwords, and the token of the cluster."""
