"""Runs PostgreSQL's clients against Ottla and against PostgreSQL. See docs/develop/query-tests.md."""
