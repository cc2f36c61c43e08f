"""Runs statements, and lets them wait and take turns."""
