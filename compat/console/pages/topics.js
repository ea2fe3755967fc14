// The life of a topic.
"use strict";
const { act, fill, judge, lose, post, see, until, visit } = require("../support/browser.js");

module.exports = {
  async topics() {
    await visit("/", "active brokers");
    await visit("/topics", "Topics");
    await see("1\t7 d", "main");
    await lose("_hidden");
    await fill("Internal topics", true);
    await see("_hidden", "main");
    await act("Create topic", "create_topic", { Name: "walk", Partitions: "2", "Cleanup policy": "delete", "Retention time": "7", "Retention size": "2", "Other properties": "segment.ms=3h" }, { look: "Check", verb: "Create" });
    await see("2 partitions");
    await see("7 d or 2 GiB per partition", ".facts");
    await judge("/topics/walk/partitions");
    await act("Reassign replicas", "reassign_partitions", { "Replication factor": "1" }, { look: "Preview", verb: "Reassign" });
    await post("/topics/walk/configs", { set: { "leader.replication.throttled.replicas": "*" } });
    await visit("/topics/walk/partitions", "is throttled");
    await act("Remove throttle", "remove_replication_throttle", {}, { verb: "Remove throttle" });
    await lose("is throttled");
    await act("Add partitions", "add_partitions", { Partitions: "3" }, { verb: "Add partitions" });
    await see("3 partitions");
    await visit("/topics/walk/configs", "604800000");
    await see("10800000 (3 h)", "main");
    await act("Change retention.ms", "alter_topic_config", { Value: "1d" }, { verb: "Change" });
    await see("86400000", "main");
    await visit("/topics/walk/write", "Add header");
    await visit("/topics/walk", "record");
    await visit("/topics/orders/keys?key=nobody", "No record has this key");
    await visit("/topics/walk/uses", "walk");
    await act("Delete records", "delete_records", {}, { look: "Preview", verb: "Delete records" });
    await visit("/topics/walk/partitions", "Partition");
    await act("Delete topic", "delete_topic", {}, { verb: "Delete topic", typed: "walk" });
    await until("the list of topics", () => location.pathname === "/topics");
    await lose("walk");
  },
};
