// An error is a sentence with the cause and the remedy, and a user is not offered what would be refused.
"use strict";
const assert = require("node:assert/strict");
const { asUser, dialog, each, isOffered, open, page, post, press, see, texts, until } = require("../support/browser.js");
const { dialogs } = require("../support/dialogs.js");
const { eventually } = require("../support/resources.js");

/** Kafka's error codes, and the traces of JavaScript. */
const RAW = /[A-Z_]{8,} \(\d+\)|TypeError|\bundefined\b|\[object|dynamically imported/;

async function check(path) {
  await open(path);
  await until("all responses", () => !window.pendingRequests);
  assert.doesNotMatch((await texts("main"))[0], RAW);
}

const allow = (resource, ...operations) => post("/acls", { principal: "rita", operations, resource });

module.exports = {
  async "errors of a restricted user"() {
    const all = await dialogs();
    await post("/users", { user: "rita", password: "secret-of-a-test" });
    await allow("crossed", "Read", "DescribeConfigs");
    await allow("group:crossed", "Describe");
    await asUser("rita", "secret-of-a-test", async () => {
      await see("rita", "header");
      const pages = await page.$$eval("#nav a", (links) => links.map((link) => link.pathname));
      await open("/groups", "crossed");
      assert.equal(await page.$(".notice.warn:not([hidden])"), null, "a warning about the offsets topic");
      const offered = await page.$$eval("#nav a:not([hidden])", (links) => links.map((link) => link.pathname));
      assert.deepEqual(["/topics", "/groups", "/acls", "/users", "/connectors"].filter((path) => offered.includes(path)), ["/topics", "/groups"]);
      await each(new Set([...pages, ...all.map((one) => one.path), "/topics/crossed", "/topics/crossed/uses", "/topics/orders"]), (path) => `rita at ${path}`, async (path) => {
        await check(path);
        for (const { button } of all.filter((one) => one.path === path)) assert.ok(!await isOffered(button), `${button} is offered`);
      });
      await see("permission denied; ask an administrator for Describe on the topic", "main");

      await allow("crossed", "Write", "Delete");
      await eventually(async () => { await open("/topics/crossed"); assert.ok(await isOffered("Write")); });
      await dialog("Delete records", "delete_records");
      await post("/acls/remove", { principal: "rita", operations: ["Delete"], resource: "crossed" });
      await press("Preview");
      await press("Delete records");
      await see("permission denied; ask an administrator for Delete on the topic", "dialog");
    });
  },

  async "errors of missing resources"() {
    const paths = ["topics", "topics/nothing/partitions/0", "groups", "schemas", "connectors", "sql", "delays", "dead-letters", "flow"].map((path) => `/${path}${path.includes("/") ? "" : "/nothing"}`);
    await each(paths, (path) => path, async (path) => {
      await open(path);
      const [sentence] = await texts("main [role=alert]");
      assert.match(sentence, /^[^\n]{10,200}$/);
      assert.doesNotMatch(sentence, RAW);
    });
  },

  async "errors of a stopped console"() {
    await open("/quotas");
    await page.setOfflineMode(true);
    await page.click("#nav a[data-page=doctor]");
    await see("The console is not responding", "main").finally(() => page.setOfflineMode(false));
    await page.keyboard.press("r");
    await see("Not checked", "main");
  },
};
