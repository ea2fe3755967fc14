//! The HTTP servers of a node. Apache Kafka has none, so these properties are Ottla's own.

use crate::config::row::rows;

rows! {
    "ottla.http.listener": String = none where Any, High, ReadOnly,
        yes("server::config_effects::http::http_listener"),
        "`HOST:PORT` or `https://HOST:PORT` for metrics, health and the console; empty to disable. A node without a properties file uses 127.0.0.1:8080.";
    "ottla.metrics.names": String = "strimzi" where ExactlyOneOf(&["strimzi", "strimzi-reporter", "confluent"]), Medium, ReadOnly,
        yes("server::config_effects::metric_names::confluent_names_are_added"),
        "The names of metrics. `strimzi` follows Strimzi's rules for the JMX exporter. `strimzi-reporter` adds the names of Strimzi's Metrics Reporter, and `confluent` those of Confluent's jmx-monitoring-stacks.";
    "ottla.schema.registry.listener": String = none where Any, High, ReadOnly,
        yes("server::config_effects::schema_registry::schema_registry_listener"),
        "`HOST:PORT` or `https://HOST:PORT` for the schema registry; empty to disable. A node without a properties file uses 127.0.0.1:8081.";
    "ottla.schema.registry.ignored.rules": List = "" where Any, Low, ReadOnly,
        yes("server::schema_rules::every_writer_refuses_a_rule_for_writing_unless_it_is_ignored"),
        "Names of schema rules that the node's SQL server, REST proxy and console skip when they write records.";
    "ottla.sql.listener": String = none where Any, High, ReadOnly,
        yes("server::config_effects::sql::sql_listener"),
        "`HOST:PORT` or `https://HOST:PORT` for the SQL server; empty to disable. A node without a properties file uses 127.0.0.1:8088.";
    "ottla.sql.postgres.listener": String = none where Any, High, ReadOnly,
        yes("server::config_effects::postgres::postgres_listener"),
        "`HOST:PORT` for PostgreSQL clients of the SQL server; empty to disable. It has the TLS and the users of `ottla.sql.listener`. A node without a properties file uses 127.0.0.1:5488, unless that property is set.";
    "ottla.sql.state.dir": String = none where Any, Medium, ReadOnly,
        yes("server::config_effects::sql::state_of_queries"),
        "Directory for SQL query state. Default: the path of the first log directory with the suffix `-sql`.";
    "ottla.sql.state.max.bytes": Long = none where AtLeast(16_777_216), Medium, ReadOnly,
        yes("server::config_effects::sql::state_of_queries"),
        "Maximum disk space for the state of all SQL queries, in bytes. A query that exceeds the limit is stopped. Default: 10% of the file system. It also limits the internal topics of each query in each log directory, by default to 25% of its file system.";
    "ottla.sql.state.memory.max.bytes": Long = none where AtLeast(16_777_216), Medium, ReadOnly,
        yes("server::config_effects::sql::state_in_memory"),
        "Maximum memory for the state of all SQL queries, in bytes, including caches and state that is not stored on disk. A query that exceeds the limit is stopped. If it is not set, 256 MiB, or less on a node with little memory.";
    "ottla.rest.listener": String = none where Any, High, ReadOnly,
        yes("server::config_effects::rest_proxy::rest_listener"),
        "`HOST:PORT` or `https://HOST:PORT` for the REST proxy; empty to disable. A node without a properties file uses 127.0.0.1:8082.";
    "ottla.console.access": String = "full" where ExactlyOneOf(&["full", "read-only", "none"]), Medium, ReadOnly,
        yes("server::config_effects::http::console_access"),
        "Operations that are allowed in the console.";
    "ottla.console.hosts": List = none where Any, Medium, ReadOnly,
        yes("server::config_effects::http::console_hosts"),
        "Host names that remote browsers can use to access the console. If empty, only local access is allowed.";
    "ottla.console.connect": Password = none where Any, Medium, ReadOnly,
        yes("server::console_actions::connectors_are_those_of_the_worker"),
        "URL of the Kafka Connect worker whose connectors the console shows. Add `USER:PASSWORD@` before the host if the worker requires authentication. In a cluster with an authorizer, users need the Describe permission on the cluster, and Alter to change connectors.";
}
