// Dead letters and delayed delivery.
"use strict";
const assert = require("node:assert/strict");
const { act, fill, post, press, see, texts, visit } = require("../support/browser.js");

module.exports = {
  async letters() {
    await visit("/dead-letters", "dlq.orders");
    await see("dlq.orders\t1\t", "main");
    await visit("/dead-letters/dlq.orders", "no such column");
    await act("Write back", "redrive_dead_letters", {}, { verb: "Write back" });
    await see("written back");
    await see("no dead letters left", "main");
    await press("Write back");
    await fill("From beginning", true);
    await see("Writes 1 dead letter", "dialog");
  },
  async delays() {
    await visit("/delays", "No topic has a waiting topic");
    await act("Create waiting topic", "create_delay", { Topic: "dlq.orders", "Default delay": "30m" }, { verb: "Create" });
    for (const [id, name, value] of [["past", "at", String(Date.now() - 1000)], ["future", "after", "1h"]]) {
      await post("/topics/dlq.orders.later/records", { key: "k", value: "v", headers: [[`ottla-deliver-${name}`, value], ["ottla-deliver-id", id]] });
    }
    await visit("/delays/dlq.orders", "no longer waiting");
    assert.deepEqual(await texts("td[data-name=State], td[data-name=Actions]"), ["waiting", "Cancel delivery", "no longer waiting", "–"]);
    assert.match((await texts("td[data-name=Due]"))[1], /^\d{4}-\d\d-\d\d /);
    await act("Cancel delivery", "produce_records", {}, { verb: "Cancel delivery" });
    await see("canceled", "td[data-name=State]");
    await act("Pause", "pause_delay", {}, { verb: "Pause" });
    await act("Resume", "resume_delay", {}, { verb: "Resume" });
    await act("Delete", "delete_delay", { Force: true }, { verb: "Delete", typed: "dlq.orders.later" });
  },
};
