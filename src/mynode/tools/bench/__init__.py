"""`mynode bench`: workloads that measure a running cluster through the Trio client, and verify its data afterwards."""
