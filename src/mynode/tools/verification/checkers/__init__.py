"""Histories of what clients did and saw, and the checks that a history was possible."""
