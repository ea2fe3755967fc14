//! The tables of properties that have no field in [`SqlConfig`](super::config::SqlConfig), by the names in ksqlDB.

use ottla_config::effect::{NO_GUARD, no_effect, refused, renamed};
use ottla_config::{Row, Unserved, rows};

const BUILT_IN: &str = "functions are built in";
const LIMITS: &str = "the server limits the combined resource usage of its queries and clients";
const OTHERS: &str = "/clusterStatus queries the other servers directly";
const LOGS: &str = "processing errors are written to the server log";
const METRICS: &str = "DESCRIBE EXTENDED and SHOW QUERIES report the state of queries";
const PUSH: &str = "push queries read their topics directly";
const FIXED: &str = "it is not configurable";
const NO_SWITCH: &str = "this feature cannot be turned on or off";
const THREADS: &str = "the server sizes its thread pools and queues automatically";

/// Properties of ksqlDB's servers that have no effect, or are refused.
pub(super) const UNSERVED: &[Unserved] = &[
    renamed("advertised.listener", "ksql.advertised.listener"),
    renamed("auto.offset.reset", "ksql.streams.auto.offset.reset"),
    renamed("ottla.sql.state.dir", "ksql.streams.state.dir"),
    refused("ksql.authentication.plugin.class", &[], NO_GUARD),
    refused(
        "ksql.internal.ssl.client.authentication",
        &["NONE"],
        "remove it, and set ssl.client.authentication, which applies to all listeners",
    ),
    refused("ksql.resource.extension.class", &[], NO_GUARD),
    refused("ksql.security.extension.class", &[], NO_GUARD),
    no_effect("confluent.", "Ottla does not send telemetry"),
    no_effect("ksql.admin.request.retry.timeout.ms", "ksql.streams.default.api.timeout.ms specifies the timeout"),
    no_effect("ksql.assert.", "use the TIMEOUT clause of ASSERT statements"),
    no_effect("ksql.authorization.cache.", "permissions are checked on demand"),
    no_effect("ksql.cast.strings.preserve.nulls", "CAST of NULL always returns NULL"),
    no_effect("ksql.client.ip_port.configuration.enabled", LOGS),
    no_effect("ksql.connect.basic.auth.credentials.reload", "the file is read for each request"),
    no_effect(
        "ksql.connect.request.headers.plugin",
        "Java classes cannot be loaded, so no custom headers are sent to Connect",
    ),
    no_effect(
        "ksql.connect.worker.config",
        "a Connect worker runs as a separate process, specified by ksql.connect.url",
    ),
    no_effect("ksql.create.or.replace.enabled", NO_SWITCH),
    no_effect("ksql.create.topic.inherit.source.replicas.enabled", "use ksql.sink.replicas to override the source"),
    no_effect("ksql.deployment.type", "there is only one deployment type"),
    no_effect("ksql.endpoint.logging.", "requests are not logged"),
    no_effect("ksql.endpoint.migrate.query", NO_SWITCH),
    no_effect("ksql.error.classifier.regex", LOGS),
    no_effect("ksql.extension.dir", BUILT_IN),
    no_effect("ksql.fetch.remote.hosts.max.timeout.seconds", OTHERS),
    no_effect("ksql.headers.columns.enabled", NO_SWITCH),
    no_effect("ksql.healthcheck.interval.ms", "health is checked on each request"),
    no_effect("ksql.heartbeat.", OTHERS),
    no_effect("ksql.idle.connection.timeout.seconds", LIMITS),
    no_effect("ksql.internal.http2.max.pool.size", THREADS),
    no_effect("ksql.internal.metric.collectors", METRICS),
    no_effect("ksql.internal.metrics", METRICS),
    no_effect("ksql.internal.streams.error.collector", METRICS),
    no_effect(
        "ksql.json_sr.converter.deserializer.enabled",
        "JSON_SR always reads dictionaries and undeclared properties into their columns",
    ),
    no_effect("ksql.kafka.client.additional.config.prefixes", "ksql.streams.NAME applies to all clients"),
    no_effect("ksql.lag.reporting.", OTHERS),
    no_effect("ksql.lambdas.enabled", NO_SWITCH),
    no_effect("ksql.local.commands.location", "the topics of a push query are deleted when it ends"),
    no_effect("ksql.logging.", LOGS),
    no_effect("ksql.max.push.queries", LIMITS),
    no_effect("ksql.metastore.backup.location", "statements are stored in the command topic"),
    no_effect("ksql.metrics.", METRICS),
    no_effect("ksql.nested.error.set.null", "an expression that fails evaluates to null"),
    no_effect("ksql.new.query.planner.enabled", "there is only one planner"),
    no_effect("ksql.properties.overrides.", "sessions may set a fixed list of properties"),
    no_effect("ksql.proxy.protocol.local.mode.enabled", "the server does not support the PROXY protocol"),
    no_effect("ksql.query.cleanup.shutdown.timeout.ms", FIXED),
    no_effect("ksql.query.error.max.queue.size", LOGS),
    no_effect("ksql.query.persistent.max.bytes.buffering.total", LIMITS),
    no_effect("ksql.query.pull.cancel.on.disconnect.enabled", NO_SWITCH),
    no_effect("ksql.query.pull.coordinator.queue.capacity", THREADS),
    no_effect("ksql.query.pull.enable.standby.reads", "the server that hosts the active task responds"),
    no_effect("ksql.query.pull.forwarding.timeout.ms", FIXED),
    no_effect("ksql.query.pull.interpreter.enabled", "expressions are not compiled"),
    no_effect("ksql.query.pull.max.allowed.offset.lag", "the server that hosts the active task responds"),
    no_effect("ksql.query.pull.max.concurrent.requests", LIMITS),
    no_effect("ksql.query.pull.max.hourly.bandwidth.megabytes", LIMITS),
    no_effect("ksql.query.pull.max.qps", LIMITS),
    no_effect("ksql.query.pull.metrics.enabled", METRICS),
    no_effect("ksql.query.pull.router.", THREADS),
    no_effect("ksql.query.pull.stream.enabled", NO_SWITCH),
    no_effect("ksql.query.pull.thread.pool.size", THREADS),
    no_effect("ksql.query.push.v2.", PUSH),
    no_effect("ksql.query.retry.backoff.", FIXED),
    no_effect("ksql.query.status.running.threshold.seconds", METRICS),
    no_effect("ksql.query.transient.max.bytes.buffering.total", LIMITS),
    no_effect("ksql.queryanonymizer.", LOGS),
    no_effect("ksql.runtime.feature.shared.enabled", THREADS),
    no_effect("ksql.server.", "the server has no preconditions and sizes its thread pools automatically"),
    no_effect("ksql.server.command.", "the command topic uses the server's client settings"),
    no_effect("ksql.shared.runtimes.count", THREADS),
    no_effect("ksql.sink.window.change.log.additional.retention", "changelogs retain windows for one additional day"),
    no_effect("ksql.source.table.materialization.enabled", NO_SWITCH),
    no_effect("ksql.ssl.keystore.alias.", "all listeners use the same key; use a keystore with one key"),
    no_effect("ksql.streams.shutdown.timeout.ms", FIXED),
    no_effect("ksql.suppress.", LIMITS),
    no_effect("ksql.transient.prefix", "push queries are named automatically"),
    no_effect("ksql.transient.query.cleanup.service.", "the topics of a push query are deleted when it ends"),
    no_effect("ksql.udf.", BUILT_IN),
    no_effect("ksql.udfs.enabled", BUILT_IN),
    no_effect("ksql.variable.substitution.enable", NO_SWITCH),
    no_effect("ksql.verticle.instances", THREADS),
    no_effect("ksql.websocket.connection.max.timeout.ms", "a push query always ends when its bearer token expires"),
    no_effect("ksql.worker.pool.size", THREADS),
    no_effect("listeners.proxy.protocol", "the PROXY protocol is not supported"),
    no_effect("query.stream.disconnect.check", "the server detects client disconnects immediately"),
];

/// Defaults of statements, and the servers that statements use. Sessions may set the former.
pub(super) const STATEMENTS: &[Row] = rows! {
    "ksql.streams.auto.offset.reset": String = none, High, "Where new queries start: `earliest` reads existing rows, and `latest` skips them. By default, queries read all rows of tables and only new rows of streams.";
    "ksql.streams.commit.interval.ms": Long = "2000", Medium, "How often queries commit and tables emit their updates.";
    "ksql.streams.num.stream.threads": Int = none, Medium, "The number of threads of each persistent query on a server. By default, it follows the server's CPUs and memory and the partitions of the query's sources.";
    "ksql.streams.watermark.enable": Boolean = "true", Low, "Closes windows by a watermark. With `false`, each task closes them by its highest timestamp, as in ksqlDB.";
    "ksql.streams.cache.max.bytes.buffering": Long = "10000000", Medium, "Size of the cache in which a query buffers table updates until it commits. `ksql.streams.statestore.cache.max.bytes` takes precedence.";
    "ksql.streams.state.dir": String = none, High, "Directory for query state. If not set, state is kept in memory. When embedded in a node, it defaults to a directory next to the first log directory.";
    "ksql.output.topic.name.prefix": String = "", Low, "Prefix for the names of topics created by `CREATE … AS SELECT`.";
    "ksql.persistence.default.format.key": String = "KAFKA", Low, "Key format for statements without `KEY_FORMAT`.";
    "ksql.persistence.default.format.value": String = none, Low, "Value format for statements without `VALUE_FORMAT`.";
    "ksql.persistence.wrap.single.values": Boolean = none, Low, "Whether a value with a single column is wrapped in a record.";
    "ksql.persistent.prefix": String = "query_", Low, "Prefix for the application IDs of persistent queries.";
    "ksql.sink.partitions": Int = none, Low, "Number of partitions of topics created by `CREATE … AS SELECT`. Defaults to that of the source.";
    "ksql.sink.replicas": Short = none, Low, "Replication factor of topics created by `CREATE … AS SELECT`. Defaults to that of the source.";
    "ksql.timestamp.throw.on.invalid": Boolean = "false", Low, "Whether a record whose timestamp cannot be read stops its query.";
    "ksql.query.persistent.active.limit": Int = "200", Medium, "The maximum number of persistent queries in a service.";
    "ksql.query.pull.range.scan.enabled": Boolean = "true", Low,
        "Whether a pull query with one bound on a STRING or BYTES key is allowed while table scans are disabled.";
    "ksql.query.pull.table.scan.enabled": Boolean = "true", Low, "Whether a pull query may read a whole table.";
    "ksql.query.pull.limit.clause.enabled": Boolean = "true", Low, "Whether pull queries may use `LIMIT`.";
    "ottla.sql.expression.version": Int = "2", Low, "The version of expressions in new statements: 1 or 2. A query keeps the version with which it first ran.";
    "ottla.sql.emit.final.across.partitions": Boolean = "true", Low, "Whether `EMIT FINAL` in new statements closes a window without a later row in its own partition. A query keeps the value with which it first ran.";
    "ottla.sql.query.memory.max.bytes": Long = "134217728", Medium, "The maximum memory of a pull query for groups, joins and sorted rows. A session can only lower it.";
    "ottla.sql.query.lag.wait.ms": Long = none, Low, "How long a pull query waits for each stage of the persistent queries that write its source, before it answers with a warning. At most one hour. If not set, it waits 5 seconds, or 15 for a new query.";
    "ottla.sql.query.open.windows.enabled": Boolean = "true", Low, "Whether a pull query that reads the state of an `EMIT FINAL` table also returns the windows that have not been emitted, as in ksqlDB.";
    "ottla.sql.query.skip.unreadable.records": Boolean = "false", Medium, "Whether a pull query, or a view that is created with it, skips the records that it cannot read instead of failing.";
    "ottla.sql.query.captured.tables.enabled": Boolean = "true", Low, "Whether pull queries and new views read an undeclared topic of Debezium's change events as a table, instead of one row for each event.";
    "ottla.sql.query.sample.records": Long = "10000", Low, "The number of records at each end of a topic from which a pull query infers JSON columns, or -1 for all records.";
    "ksql.functions.collect_list.limit": Int = "1000000", Low, "The maximum number of elements that `COLLECT_LIST` returns.";
    "ksql.functions.collect_set.limit": Int = "1000000", Low, "The maximum number of elements that `COLLECT_SET` returns.";
    "ksql.schema.registry.url": String = none, High, "URL of the schema registry. A node uses its embedded registry.";
    "ksql.schema.registry.basic.auth.user.info": Password = none, Medium, "Credentials for the schema registry, as `user:password`.";
    "ksql.schema.registry.ignored.rules": List = "", Low, "Names of schema rules that writers skip. Otherwise, a rule that checks, encrypts or changes data makes writes fail.";
    "ksql.schema.registry.bearer.auth.token": Password = none, Medium, "Token for the schema registry.";
    "ksql.connect.basic.auth.credentials.source": String = "NONE", Low, "With `FILE`, the server authenticates to the Connect worker with the `username` and `password` from a file. Otherwise it forwards the credentials of the request.";
    "ksql.connect.basic.auth.credentials.file": String = none, Low, "The file that contains the credentials for the Connect worker.";
};

/// Properties that are a part of something.
pub(super) const PARTS: &[Row] = rows! {
    "ksql.internal.listener": String = none, High, "The listener for requests from other servers: one of `listeners`, or an additional listener.";
    "ksql.hidden.topics": List = "__.*,_confluent.*,_schemas.*", Medium, "Regular expressions for topics that `SHOW TOPICS` omits, in addition to `_confluent-ksql-.*`. `SHOW ALL TOPICS` lists them.";
    "ksql.readonly.topics": List = none, Medium, "Regular expressions for topics that new statements cannot write or delete, in addition to the internal topics of brokers and services.";
    "ksql.insert.into.values.enabled": Boolean = "true", Low, "Whether `INSERT INTO … VALUES` and `/inserts-stream` are allowed.";
    "ksql.pull.queries.enable": Boolean = "true", Low, "Whether pull queries are allowed.";
    "ksql.access.validator.enable": String = "auto" where OneOf(&["auto", "on", "off"]), Low, "`on`: reject a statement in advance if ACLs do not let the server read or write its topics. Otherwise its query fails when a broker denies access.";
    "ksql.fail.on.deserialization.error": Boolean = "false", Low, "Whether a record that cannot be deserialized fails its query. Otherwise it is logged and skipped.";
    "ksql.fail.on.production.error": Boolean = "true", Low, "Whether an output record that is too large, or that a broker rejects as invalid, fails its query. Otherwise it is logged and dropped.";
    "ksql.allowed.urls": List = none, Medium, "URLs of the other servers. This server contacts only these URLs, and forwards client credentials to them. (Specific to Ottla.)";
};
