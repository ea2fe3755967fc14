"""Compares generated materialized views and ad hoc queries with DuckDB. See docs/develop/query-tests.md."""
