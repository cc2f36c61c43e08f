"""Questions that nodes ask each other."""
