"""Routine work: statistics, pg_cron, and cleaning up after sessions that have ended."""
