// Routine work on nodes, and the list of clients. The cluster has one node, so the moves and the cordon are made up.
"use strict";
const assert = require("node:assert/strict");
const { act, alter, closed, dialog, enter, fill, judge, page, press, see, texts, visit } = require("../support/browser.js");

const MOVE = { topic: "orders", partition: 0, from: [1], to: [2], bytes: 4096, bytes_copied: 1024, written_per_s: 0, throttle: 2 ** 20, remaining_ms: 180_000 };

/** Opens a dialog, and closes it after its refusal. */
async function refused(open, text) {
  await open();
  await see(text, "dialog");
  await page.keyboard.press("Escape");
  await closed();
}

module.exports = {
  async maintenance() {
    await visit("/maintenance", "No reassignment is in progress.");
    await press("May it stop?");
    await see("Stopping node 1 causes downtime.");
    await see("The quorum of 1 voter would have no leader");
    await refused(() => dialog("Remove", "remove_node"), "voter");

    await alter("/moves", { summary: "2 partitions left", moves: [MOVE, { ...MOVE, partition: 1, remaining_ms: null, problem: "slower than <b>" }] });
    await see("1 move cannot complete: slower than <b>.");
    await see("3 min");
    await judge("/maintenance with moves");
    await refused(async () => {
      await dialog("Throttle", "throttle_moves");
      await fill("Throttle", "5");
      await press("Throttle");
    }, "nothing was throttled");
    await act("Remove throttle", "unthrottle_moves", {}, { verb: "Remove throttle" });
    await act("Cancel all", "cancel_moves", {}, { verb: "Cancel all" });

    await alter("/cordons", { cordoned: [1] });
    await see("Continue removal");
    await act("Cancel removal", "cancel_node_removal", {}, { verb: "Cancel removal" });
  },
  async clients() {
    await visit("/client-traffic", "User:ANONYMOUS");
    const client = { client_id: "<b>", user: null, host: null, requests: { Fetch: 1, Metadata: 9 }, errors: 2, last_error: "NOT_COORDINATOR", throttled_ms: 3000 };
    await alter("/client-traffic", { clients: [client, { ...client, client_id: "other" }], unknown: ["no response from broker 2"] });
    await see("No response from broker 2.");
    await enter("input[type=search]", "<b>");
    const cells = await texts("tbody td");
    assert.deepEqual([cells.length, cells[0], cells[1], cells[6], cells[10]], [11, "<b>", "(others)", "Metadata", "3 s"]);
    await judge("/client-traffic with errors");
  },
};
