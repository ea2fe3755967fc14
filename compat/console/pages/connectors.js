// The life of a connector.
"use strict";
const assert = require("node:assert/strict");
const { act, dialog, fill, judge, lose, post, press, see, texts, until, used, visit } = require("../support/browser.js");
const { connector, topic } = require("../support/resources.js");

module.exports = {
  async connectors() {
    await visit("/connectors", "Connectors");
    await press("Create connector");
    used.add("configure_connector").add("check_connector_config");
    await fill("Name", "walk-file");
    await fill("Class", "org.apache.kafka.connect.file.FileStreamSourceConnector");
    await see("topic", "dialog .properties");
    await judge("dialog configure_connector");
    await fill("topic", "lines");
    await fill("file", process.env.OTTLA_FILE);
    await see("configuration is valid", "dialog");
    await press("Create");
    await see("walk-file", "h1");
    await see("running", "main");
    await judge("/connectors/walk-file");
    await act("Restart", "restart_connector", {}, { verb: "Restart" });
    await act("Pause", "pause_connector", {}, { verb: "Pause" });
    await see("paused", "main");
    await act("Start", "start_connector", {}, { verb: "Start" });
    await see("running", "main");
    await act("Stop", "stop_connector", {}, { verb: "Stop" });
    await see("stopped", "main");
    await act("Reset offsets", "reset_connector_offsets", {}, { verb: "Reset offsets" });
    await act("Delete", "delete_connector", {}, { verb: "Delete", typed: "walk-file" });
    await lose("walk-file");
  },
  async "a failed connector"() {
    const letters = { "errors.deadletterqueue.topic.name": "rejected", "errors.deadletterqueue.topic.replication.factor": "1" };
    await topic("plain");
    await post("/topics/plain/records", { value: '{"n":1}' });
    await connector("failing", { topics: "plain", "value.converter": "org.apache.kafka.connect.json.JsonConverter", ...letters });
    await visit("/connectors/failing", "1 failed");
    assert.equal((await texts("main"))[0].split("schemas.enable").length, 2, "the cause appears once");
    await see("Dead letters: rejected", "main");
    await dialog("Change", "configure_connector");
    await until("the classes of converters", () => document.getElementById("property-value.converter")?.list.options.length > 1);
    await judge("the form of a stored connector");
    await post("/connectors/failing/delete");
  },
};
