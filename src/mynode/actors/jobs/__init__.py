"""Background jobs. A job has no inbox and nobody calls it: it reads published values and asks the actors."""
