"""Measures materialized views: correctness, CPU time and memory beside Flink, cost in large groups, and latency.

__main__.py  installs the Python packages
cli.py       the command line
events.py    the generator of persons, auctions and bids
queries.py   the 23 Nexmark queries
dialects.py  their translation for Ottla, Flink and DuckDB
nexmark.py   runs them, and prints the tables
groups.py    CPU time per change in small and large groups
latency.py   the time until a change is visible
ottla.py     the SQL server and its views
flink.py     Flink's settings and tables (FlinkJobs.java, views-flink.xml)
broker.py    topics and committed offsets
oracle.py    the comparison with DuckDB
usage.py     CPU time and memory of processes
"""
