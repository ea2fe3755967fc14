"""Evaluates Strimzi's and Confluent's Grafana dashboards against Apache Kafka and Ottla. See compat/README.md."""
