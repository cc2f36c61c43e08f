"""What the optimizer knows about the values in a table: `sampling` picks rows, `gathering` describes them, and
`records` stores the description. A node imports the first two when it first analyzes a table.
"""
