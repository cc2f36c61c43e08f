"""Everything that makes the actors a node: its protocols, and the services and jobs of each subject.

`node` composes them. A job has no inbox and nobody calls it: it reads published values, and asks the actors.
"""
