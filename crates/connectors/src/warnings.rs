//! The diagnostics that connectors report. `docs/reference/diagnostics.md` lists their codes.

use ottla_connect_api::warnings::Warning;

// Values in sinks.
pub(crate) const MISSING_FIELD: Warning = Warning {
    code: "field_missing",
    message: "records no longer have a field for this column",
    remedy: "if it was renamed, copy its values to the new column",
};

// Records and files.
pub(crate) const TABLE_MISSING: Warning = Warning {
    code: "table_missing",
    message: "skipped records for a table that is missing or not visible to the user",
    remedy: "create the table, or grant access to it",
};
pub(crate) const RECORD_SKIPPED: Warning = Warning {
    code: "record_skipped",
    message: "skipped an invalid record",
    remedy: "see the worker's log for the cause",
};
pub(crate) const UPDATE_UNMATCHED: Warning = Warning {
    code: "update_unmatched",
    message: "an update matched no row or document, so its record was not stored",
    remedy: "use upserts, or copy the missing rows or documents first",
};

// Sources.
pub(crate) const UNAVAILABLE: Warning = Warning {
    code: "value_unavailable",
    message: "cannot read an unchanged TOASTed value from its table, so the event has a placeholder",
    remedy: "grant SELECT on the table and bypass its row security, or set REPLICA IDENTITY FULL",
};

// Database changes that produce no records.
pub(crate) const CHANGES_LOST: Warning = Warning {
    code: "changes_missing",
    message: "the records may lack changes of captured tables",
    remedy: "see the worker's log for the cause, and copy the tables again",
};
pub(crate) const TABLE_ALTERED: Warning = Warning {
    code: "column_added",
    message: "existing rows produce no records for a new or altered column",
    remedy: "take a snapshot of the table",
};
pub(crate) const ALTER_IGNORE: Warning = Warning {
    code: "deletes_missing",
    message: "consumers keep any rows that ALTER IGNORE TABLE has deleted",
    remedy: "delete them from the copies",
};
pub(crate) const TABLE_DROPPED: Warning = Warning {
    code: "table_removed",
    message: "consumers keep the rows of a dropped table",
    remedy: "delete its copies",
};
pub(crate) const TABLE_REPLACED: Warning = Warning {
    code: "table_replaced",
    message: "renaming or replacing a table produces no records",
    remedy: "copy it again if its rows differ",
};
pub(crate) const TABLE_REMOVED: Warning = Warning {
    code: "table_removed",
    message: "consumers keep the rows of a table that was dropped, renamed or removed from the publication",
    remedy: "delete its copies, or capture it again and take a snapshot",
};
pub(crate) const TABLE_REPUBLISHED: Warning = Warning {
    code: "table_republished",
    message: "changes are missing for any time in which the table was not in the publication",
    remedy: "if there were any, empty its copies and take a snapshot",
};
pub(crate) const TABLE_ADDED: Warning = Warning {
    code: "table_added",
    message: "existing rows of a renamed or newly published table produce no records",
    remedy: "take a snapshot if it had any",
};
pub(crate) const TABLE_UNPUBLISHED: Warning = Warning {
    code: "table_unpublished",
    message: "changes of a captured table are not published",
    remedy: "add it to the publication, after SET LOGGED if it is unlogged, and take a snapshot",
};
pub(crate) const NEW_TABLE_UNPUBLISHED: Warning =
    Warning { message: "changes of a new table are not published", ..TABLE_UNPUBLISHED };

// Table definitions and settings that can hide changes.
pub(crate) const CASCADES: Warning = Warning {
    code: "changes_not_captured",
    message: "foreign key actions that InnoDB performs produce no records",
    remedy: "change the rows explicitly, or define the same foreign key in the target",
};
pub(crate) const STATEMENTS_IGNORED: Warning = Warning {
    code: "changes_not_captured",
    message: "ignored statements that write to this table, which is not captured",
    remedy: "if their stored functions or triggers change captured tables, set binlog_format=ROW in their sessions",
};
pub(crate) const TRUNCATE_UNPUBLISHED: Warning = Warning {
    code: "changes_not_captured",
    message: "the publication omits truncations",
    remedy: "add truncate to its publish option",
};
pub(crate) const INHERITANCE: Warning = Warning {
    code: "changes_not_captured",
    message: "snapshots include the rows of inheriting tables, but changes do not",
    remedy: "set snapshot.select.statement.overrides to a query with FROM ONLY",
};
pub(crate) const PARTITIONED: Warning = Warning {
    code: "changes_not_captured",
    message: "attaching, detaching, dropping or truncating a partition produces no records",
    remedy: "repeat such a change in the target",
};
pub(crate) const PUBLISHED_AS_OTHER: Warning = Warning {
    code: "table_unpublished",
    message: "changes are published for a table that is not captured",
    remedy: "capture that table, or change publish.via.partition.root",
};
pub(crate) const KEY_OMITTED: Warning = Warning {
    code: "key_unreliable",
    message: "records have no key without this column",
    remedy: "set message.key.columns",
};
pub(crate) const KEY_UNLOGGED: Warning = Warning {
    code: "key_unreliable",
    message: "deletes do not log this key column",
    remedy: "set REPLICA IDENTITY FULL on the table",
};
pub(crate) const KEY_PARTIAL: Warning = Warning {
    code: "key_unreliable",
    message: "rows can share a key that comes from a partial index",
    remedy: "set message.key.columns",
};
pub(crate) const KEY_NEWER: Warning = Warning {
    code: "key_redefined",
    message: "earlier changes may get a newer primary key, because the replica identity does not identify the old one",
    remedy: "empty the table's copies and take a snapshot of it",
};
pub(crate) const DEFINITION_UNKNOWN: Warning = Warning {
    code: "definition_unknown",
    message: "a table definition that the task uses may be incomplete or outdated",
    remedy: "see the worker's log for the cause",
};
pub(crate) const XA_STALE: Warning = Warning {
    code: "xa_records_stale",
    message: "an XA transaction may have left stale records",
    remedy: "take a snapshot of its tables; the worker's log has its XID",
};
pub(crate) const OFFSET_UNVERIFIED: Warning = Warning {
    code: "offset_not_verified",
    message: "cannot verify that the source continues at the stored offset",
    remedy: "see the worker's log for the cause",
};
pub(crate) const SNAPSHOT_INCOMPLETE: Warning = Warning {
    code: "snapshot_incomplete",
    message: "a snapshot that a signal requested was skipped, ended early or is blocked",
    remedy: "see the worker's log for the cause, and send the signal again",
};
pub(crate) const SIGNAL_IGNORED: Warning = Warning {
    code: "signal_ignored",
    message: "ignored all or part of a signal",
    remedy: "see the worker's log for the cause",
};

// Data that other sources lose or skip.
pub(crate) const MONGODB_GAP: Warning = Warning {
    code: "changes_missing",
    message: "skipped to the current time because the change stream cannot resume at its offset",
    remedy: "copy the collections again, and increase the size of the oplog",
};
pub(crate) const MONGODB_NAMESPACE: Warning = Warning {
    code: "record_skipped",
    message: "skipped an event without a database",
    remedy: "keep the field ns in the pipeline",
};
pub(crate) const MQTT_SESSION: Warning = Warning {
    code: "messages_missing",
    message: "the MQTT broker has lost the connector's session and its queued messages",
    remedy: "make the broker persist sessions, and increase their expiry time",
};
pub(crate) const MQTT_OFFLINE: Warning = Warning {
    code: "messages_missing",
    message: "any messages published while the connector was offline are lost",
    remedy: "set mqtt.qos=1 and mqtt.clean.session.enabled=false",
};
pub(crate) const MQTT_QOS: Warning = Warning {
    code: "qos_downgraded",
    message: "the broker granted only QoS 0, so messages can be lost",
    remedy: "allow QoS 1 on the broker",
};
pub(crate) const MQTT_UNSUBSCRIBED: Warning = Warning {
    code: "record_skipped",
    message: "dropped a message from an earlier subscription",
    remedy: "add its topic to mqtt.topics, or delete the session on the broker",
};
pub(crate) const REDIS_SUBSCRIPTION: Warning = Warning {
    code: "changes_missing",
    message: "any keyspace notifications sent while the subscription was disconnected are lost",
    remedy: "compare the keys with the topic, especially for deletions",
};
pub(crate) const REDIS_CLASSES: Warning = Warning {
    code: "changes_not_captured",
    message: "notify-keyspace-events is missing event classes",
    remedy: "set it to KEA on the server",
};
pub(crate) const REDIS_DELETED: Warning = Warning {
    code: "records_deleted",
    message: "entries were deleted before they were written to the topic",
    remedy: "keep more entries when trimming the stream",
};
pub(crate) const REDIS_TRIMMED: Warning = Warning {
    code: "messages_missing",
    message: "entries were trimmed before the consumer group read them",
    remedy: "keep more entries when trimming the stream",
};
pub(crate) const REDIS_PENDING: Warning = Warning {
    code: "pending_not_checked",
    message: "cannot claim the pending entries of removed tasks",
    remedy: "grant XINFO, XPENDING and XCLAIM, and restart the task",
};
pub(crate) const FILE_REPLACED: Warning = Warning {
    code: "source_replaced",
    message: "the file was truncated or replaced, so new lines are skipped",
    remedy: "stop the connector, reset its offsets and resume it",
};
pub(crate) const FILE_LATE: Warning = Warning {
    code: "file_out_of_order",
    message: "a file arrived late or overlaps the previous one, so its records are out of order or duplicates",
    remedy: "see the worker's log for its name",
};
pub(crate) const MIRROR_TOPIC: Warning = Warning {
    code: "topic_not_replicated",
    message: "partitions that cannot be created in the target are not replicated",
    remedy: "see the worker's log for the cause",
};
pub(crate) const MIRROR_PROPERTIES: Warning = Warning {
    code: "properties_not_replicated",
    message: "failed to replicate topic properties, so a copy can have another retention than its source",
    remedy: "see the worker's log for the cause",
};
pub(crate) const MIRROR_ACLS: Warning = Warning {
    code: "acls_not_replicated",
    message: "failed to replicate ACLs, so the target can lack permissions and denials",
    remedy: "see the worker's log for the cause, or set sync.topic.acls.enabled=false",
};
pub(crate) const MIRROR_GROUP: Warning = Warning {
    code: "group_not_replicated",
    message: "failed to replicate the offsets of a group",
    remedy: "see the worker's log for the cause",
};
