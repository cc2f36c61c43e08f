"""`mynode torture`: five real processes, real faults, and checks that what the clients saw was possible."""
