"""Runs the jobs of pg_cron in one database: `timetable` decides when, `run` how, and `jobs` has the tables."""
