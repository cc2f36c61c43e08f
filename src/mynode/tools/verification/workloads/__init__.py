"""What the clients do while faults are injected, and how they reach the database."""
