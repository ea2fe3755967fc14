// Consumer groups and their offsets.
"use strict";
const assert = require("node:assert/strict");
const { act, see, texts, visit } = require("../support/browser.js");

module.exports = {
  async groups() {
    await visit("/topics/orders/uses", "walkers");
    assert.deepEqual(await texts("td[data-name=Lag]"), ["4"]);
    await visit("/groups", "walkers");
    await visit("/groups/walkers", "total lag");
    await see("The group has no members", "main");
    await act("Reset offsets", "reset_group_offsets", { "New position": "latest" }, { look: "Preview", verb: "Reset offsets" });
    await act("Delete offsets", "delete_group_offsets", { Topics: "orders" }, { verb: "Delete offsets" });
    await visit("/groups/walkers/configs", "Property");
  },
};
