"""Checks MyNode's promises under faults, in a `simulation` in virtual time and in a `torture` of real processes.

Both run the same `workloads`, and the same `checkers` judge what the clients saw.
"""
