"""Compares generated materialized views and ad hoc queries with PostgreSQL. See docs/develop/query-tests.md."""
