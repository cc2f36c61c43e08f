"""Logging for operators: one line per event, by structlog."""
