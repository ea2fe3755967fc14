// Hyphens, spaces, percent signs and dots work in every link and generated statement.
"use strict";
const assert = require("node:assert/strict");
const { closed, dialog, each, get, open, page, post, press, see } = require("../support/browser.js");
const { connector, eventually, group, schema, sql, topic } = require("../support/resources.js");

const NAMES = ["..", "low-a 100%2F?#"];

/** Confirms the dialog of a button. */
async function confirm(button, action, typed) {
  await dialog(button, action, typed ? { [`Type ${typed} to confirm`]: typed } : {});
  await (await page.waitForSelector("dialog .main:enabled")).click();
  await closed();
}

/** Each resource is created, opened from its list, and deleted on its page. */
const RESOURCES = [
  ["/groups", group, (name) => confirm("Delete group", "delete_group", name)],
  ["/schemas", schema, () => confirm("Delete", "delete_schema")],
  ["/connectors", connector, (name) => confirm("Delete", "delete_connector", name)],
];

module.exports = {
  async "names in links"() {
    await each(RESOURCES.flatMap((resource) => NAMES.map((name) => [name, ...resource])), ([name, list]) => `${name} in ${list}`, async ([name, list, create, remove]) => {
      await create(name);
      await open(list);
      await press(name);
      await see(name, "h1");
      await open(new URL(page.url()).pathname);
      assert.equal(await page.$eval("h1", (heading) => heading.firstChild.textContent), name);
      assert.ok((await fetch(await page.$eval("#json", (link) => link.href))).ok, "the link to the JSON");
      await remove(name);
    });
    await topic("keyed");
    await each([".", ...NAMES], (name) => `the key and user ${name}`, async (name) => {
      await post("/topics/keyed/records", { key: name, value: `of ${name}` });
      await open(`/topics/keyed/keys?${new URLSearchParams({ key: name })}`, `of ${name}`);
      await post("/users", { user: name, password: "secret-of-a-test" });
      await open("/users");
      await confirm(`Remove ${name}`, "remove_user", name);
    });
    await group("100%");
    await open("/groups/100%", "total lag");
  },

  async "names in statements"() {
    await topic("low-source");
    await sql("CREATE STREAM `low-source` (n INT) WITH (KAFKA_TOPIC='low-source', VALUE_FORMAT='JSON');");
    await sql("CREATE MATERIALIZED VIEW `low-view` AS SELECT n, COUNT(*) AS c FROM `low-source` GROUP BY n;");
    await open("/sql");
    await press("Query low-view");
    await see("0 rows, finished", ".results");
    await page.$$eval("main a", (links) => links.find((link) => link.text === "low-view" && link.pathname.startsWith("/sql/")).click());
    await see("materialized view", "h1");
    await confirm("Pause", "pause_query");
    await confirm("Resume", "resume_query");
    await confirm("Terminate", "terminate_query", await page.$eval("h1", (heading) => heading.firstChild.textContent));
    await open("/sql/views/low-view", "terminated");
    await confirm("Drop view", "run_sql", "low-view");

    for (const resource of ["cluster", "topic:cluster"]) await post("/acls", { principal: "named", operations: ["Describe"], resource });
    await open("/acls", "topic:cluster");
    await confirm("Remove: User:named may Describe topic:cluster", "remove_acl");
    await eventually(async () => assert.deepEqual((await get("/acls?principal=named")).map((acl) => acl.resource_type), ["Cluster"]));
  },
};
