// The dialog of every action that changes something: its page, its button, and valid input for its fields.
"use strict";
const { get, post } = require("./browser.js");
const { connector, eventually, group, schema, SINK, sql, topic } = require("./resources.js");

/** `look` is the button that requests a preview, and `typed` the name to confirm. */
const dialog = (action, path, button, fields = {}, more = {}) => ({ action, path, button, fields, ...more });

const DIALOGS = [
  dialog("create_topic", "/topics", "Create topic", { Name: "new", "Other properties": "segment.ms=1250" }, { look: "Check" }),
  dialog("add_partitions", "/topics/crossed/configs", "Add partitions", { Partitions: "1250" }),
  dialog("reassign_partitions", "/topics/crossed/configs", "Reassign replicas", { "Replication factor": "1" }, { look: "Preview" }),
  dialog("delete_records", "/topics/crossed/configs", "Delete records", { Offset: "1" }, { look: "Preview" }),
  dialog("delete_topic", "/topics/crossed/configs", "Delete topic", {}, { typed: "crossed" }),
  dialog("alter_topic_config", "/topics/crossed/configs", "Change retention.ms", { Value: "1250 days" }),
  dialog("alter_broker_config", "/brokers", "Change log.retention.ms", { Value: "1250 days" }),
  dialog("reset_group_offsets", "/groups/crossed", "Reset offsets", { Topics: "crossed" }, { look: "Preview" }),
  dialog("delete_group_offsets", "/groups/crossed", "Delete offsets", { Topics: "crossed" }),
  dialog("delete_group", "/groups/crossed", "Delete group", {}, { typed: "crossed" }),
  dialog("alter_group_config", "/groups/crossed/configs", "Change consumer.session.timeout.ms", { Value: "50000" }),
  dialog("register_schema", "/schemas/crossed-value", "New version", { Schema: '["null", "string"]' }, { look: "Check compatibility" }),
  dialog("set_schema_level", "/schemas/crossed-value", "Compatibility", { Compatibility: "FULL" }),
  dialog("delete_schema", "/schemas/crossed-value", "Delete", { Version: "1" }),
  dialog("set_default_schema_level", "/schemas", "Global compatibility", { Compatibility: "FULL" }),
  dialog("configure_connector", "/connectors", "Create connector", { Name: "new", Class: SINK, topics: "crossed", "tasks.max": "1250" }),
  dialog("pause_connector", "/connectors/crossed", "Pause"),
  dialog("stop_connector", "/connectors/crossed", "Stop"),
  dialog("restart_connector", "/connectors/crossed", "Restart task 0"),
  dialog("delete_connector", "/connectors/crossed", "Delete", {}, { typed: "crossed" }),
  dialog("start_connector", "/connectors/halted", "Start"),
  dialog("alter_connector_offsets", "/connectors/halted", "Change offsets", { Offsets: "[ ]" }),
  dialog("reset_connector_offsets", "/connectors/halted", "Reset offsets"),
  dialog("pause_query", "/sql", "Pause CROSSED"),
  dialog("terminate_query", "/sql", "Terminate CROSSED", {}, { typed: "CROSSED" }),
  dialog("add_acl", "/acls", "Add ACL", { Principal: "alice", Operations: "Read\nDescribe", Resource: "orders" }),
  dialog("remove_acl", "/acls", "Remove: User:crossed may Read crossed"),
  dialog("set_user_password", "/users", "Add user", { User: "new", Password: "p 1250" }),
  dialog("remove_user", "/users", "Remove crossed", {}, { typed: "crossed" }),
  dialog("set_quotas", "/quotas", "Change producer_byte_rate of user crossed", { Limit: "1.5MiB" }),
  dialog("remove_quotas", "/quotas", "Remove producer_byte_rate of user crossed"),
  dialog("redrive_dead_letters", "/dead-letters/crossed", "Write back", { To: "orders" }),
  dialog("create_delay", "/delays", "Create waiting topic", { Topic: "orders", "Default delay": "1250s" }),
  dialog("pause_delay", "/delays/crossed", "Pause"),
  dialog("delete_delay", "/delays/crossed", "Delete", {}, { typed: "crossed.later" }),
];

async function create() {
  await topic("crossed");
  await post("/topics/crossed/records", { key: "k", value: '{"n":1}' });
  await group("crossed", "crossed");
  await schema("crossed-value");
  await connector("crossed");
  await connector("halted", {}, "STOPPED");
  await sql("CREATE STREAM crossing (n INT) WITH (KAFKA_TOPIC='crossed', VALUE_FORMAT='JSON'); CREATE STREAM copied AS SELECT * FROM crossing;");
  await post("/acls", { principal: "crossed", operations: ["Read"], resource: "crossed" });
  await post("/users", { user: "crossed", password: "secret-of-a-test" });
  await post("/quotas", { user: "crossed", quotas: { producer_byte_rate: "1000000" } });
  await post("/delays/crossed");
  await post("/brokers/1/configs", { set: { "log.retention.ms": "604800000" } });
  const { query } = await eventually(async () => (await get("/queries")).filter((one) => one.query.startsWith("CSAS_COPIED")).reduce((one) => one));
  const named = (text) => text?.replace("CROSSED", query);
  return DIALOGS.map((one) => ({ ...one, button: named(one.button), typed: named(one.typed) }));
}

let created;
/** Returns all dialogs, after it has created their resources once. */
exports.dialogs = () => created ??= create();
