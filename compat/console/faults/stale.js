// Lists refresh, a dialog opens with the current value, and an edit that someone else has overtaken is refused.
"use strict";
const assert = require("node:assert/strict");
const { advance, alter, dialog, each, fill, get, lose, open, page, post, press, see, until, valueOf } = require("../support/browser.js");
const { dialogs } = require("../support/dialogs.js");
const { connector, eventually, group, schema, sink, sql, topic } = require("../support/resources.js");

/** Each list, with a function that adds an entry whose name contains "fresh". */
const LISTS = [
  ["/topics", () => topic("fresh")],
  ["/groups", () => group("fresh")],
  ["/schemas", () => schema("fresh")],
  ["/connectors", () => connector("fresh")],
  ["/sql", () => sql("CREATE STREAM `fresh_stream` (n INT) WITH (KAFKA_TOPIC='crossed', VALUE_FORMAT='JSON');"), "fresh_stream"],
  ["/acls", () => post("/acls", { principal: "fresh", operations: ["Read"], resource: "x" })],
  ["/users", () => post("/users", { user: "fresh", password: "secret-of-a-test" })],
  ["/quotas", () => post("/quotas", { user: "fresh", quotas: { producer_byte_rate: "1" } })],
  ["/delays", () => post("/delays/fresh")],
  ["/dead-letters", () => topic("fresh-dlq"), "fresh-dlq"],
];

/** Sets a property, and waits until the broker reports it. */
const property = (address, name) => async (value) => {
  await post(address, { set: { [name]: value } });
  await eventually(async () => assert.equal((await get(address)).find((one) => one.name === name).value, value));
};

/** The dialogs that edit a stored value: how someone else changes it, and three values. */
const EDITS = {
  alter_topic_config: [property("/topics/crossed/configs", "retention.ms"), "100000001", "100000002", "100000003"],
  alter_broker_config: [property("/brokers/1/configs", "log.retention.ms"), "604800001", "604800000", "604800003"],
  alter_group_config: [property("/groups/crossed/configs", "consumer.session.timeout.ms"), "50001", "50002", "50003"],
  set_schema_level: [(level) => post("/schemas/crossed-value/level", { level }), "FULL_TRANSITIVE", "BACKWARD", "NONE"],
  set_default_schema_level: [(level) => post("/schema-level", { level }), "FULL_TRANSITIVE", "BACKWARD", "NONE"],
  set_quotas: [async (rate) => {
    await post("/quotas", { user: "crossed", quotas: { producer_byte_rate: rate } });
    await eventually(async () => assert.ok(JSON.stringify(await get("/quotas")).includes(rate)));
  }, "1000001", "1000002", "1000003"],
};

module.exports = {
  async "stale lists"() {
    await dialogs();
    await each(LISTS, ([path]) => path, async ([path, add, name = "fresh"]) => {
      await open(path);
      const filter = await until("the filter", () => [...document.querySelectorAll("main input[type=search]")].findLast((one) => one.checkVisibility()));
      await filter.type("fres");
      await add();
      await advance(60_000);
      await until(name, (name) => [...document.querySelectorAll("main tbody")].some((body) => body.innerText.includes(name)), name);
      assert.ok(await filter.evaluate((one) => one === document.activeElement && one.value === "fres"), "the filter keeps its text and the focus");
    });
  },

  async "stale dialogs"() {
    await each((await dialogs()).filter((one) => EDITS[one.action]), (one) => one.action, async ({ action, path, button, fields }) => {
      const [change, first, second, own] = EDITS[action], [label] = Object.keys(fields);
      await open(path);
      await change(first);
      await dialog(button, action);
      assert.equal(await valueOf(label), first, "the value is newer than the page");
      await change(second);
      await fill(label, own);
      await see("someone else has changed", "dialog");
      assert.ok(await page.$("dialog .main:disabled"));
    });
  },

  async "stale connector"() {
    await connector("overtaken");
    await open("/connectors/overtaken");
    await post("/connectors/overtaken", { config: sink({ theirs: "1" }) });
    await dialog("Change", "configure_connector", { topics: "mine" });
    assert.equal(await valueOf("theirs"), "1");
    await post("/connectors/overtaken", { config: sink({ theirs: "2" }) });
    await press("Save");
    await see("someone else has changed", "dialog");
    assert.equal((await get("/connectors/overtaken")).config.theirs, "2");
    await post("/connectors/overtaken/delete");
    await fill("topics", "again");
    await lose("someone else", "dialog");
    await press("Save");
    await see("someone else has changed or deleted", "dialog");
    await assert.rejects(get("/connectors/overtaken"));
  },

  async "stale rows"() {
    await topic("stock");
    const write = (key, value) => post("/topics/stock/records", { key, value });
    for (const [key, n] of [["a", 1], ["b", 2], ["c", 3]]) await write(key, JSON.stringify({ n }));
    await open("/topics/stock", "3 records");
    await fill("Where (times without an offset are UTC)", "n = 2");
    await press("Follow");
    await see("Following", "main");
    assert.equal((await page.$$(".records .row")).length, 1, "Follow applies a new condition to the rows that are shown");

    await sql(`CREATE TABLE stock (id STRING PRIMARY KEY, n INT) WITH (KAFKA_TOPIC='stock', VALUE_FORMAT='JSON');
      CREATE MATERIALIZED VIEW stocked AS SELECT id, n FROM stock;`);
    await open("/sql", "STOCKED");
    await fill("SQL statements", "SELECT * FROM stocked EMIT CHANGES;");
    await press("Run");
    await see("3 rows", ".results");
    await page.select(".chart-options select", "Bar");
    await write("a", '{"n":10}');
    await write("b", null);
    await until("the current rows", () => [...document.querySelectorAll(".results svg title")].map((one) => one.textContent).sort().join() === "a: 10,c: 3");

    await open("/", "This node");
    await alter("/live", { node_id: 7 });
    await see("node 7, averaged", "main");
  },
};
