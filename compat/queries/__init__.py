"""Compares generated persistent SQL queries with DuckDB. See docs/develop/query-tests.md."""
