// Enter, validation, navigation and a second click never alter, drop or repeat what was typed. Every request takes 250 ms longer.
"use strict";
const assert = require("node:assert/strict");
const { actions, arrive, button, closed, dialog, each, enter, field, fill, get, latency, open, page, press, see, texts, until, used, valueOf } = require("../support/browser.js");
const { dialogs } = require("../support/dialogs.js");
const { connector, schema, SINK, topic } = require("../support/resources.js");

const LATENCY_MS = 250;

/** From now on, the page's changes are counted in `changes` and refused. Dry runs and checks still reach the server. */
const refuseChanges = (checks) => page.evaluate((checks) => {
  const real = fetch;
  window.changes = 0;
  window.fetch = (address, options) => {
    if (options?.method !== "POST" || JSON.parse(options.body).dry_run || checks.some((end) => address.endsWith(end))) return real(address, options);
    window.changes++;
    return Promise.resolve(Response.json({ error: "the test refuses this" }, { status: 503 }));
  };
}, checks);

const leaveAndReturn = async (path) => {
  await page.click("#nav a[data-page=groups]");
  await see("Groups", "h1");
  await page.goBack();
  await arrive(path);
};

module.exports = {
  /** Also: a failure stays in the dialog with the input, and an edit clears it. */
  async "input in dialogs"() {
    await each(await dialogs(), (one) => one.action, async ({ action, path, button: opener, fields, look, typed }) => {
      await latency(0);
      await open(path);
      await refuseChanges((await actions()).filter((one) => one.reads && one.method === "POST").map((one) => one.path.slice(one.path.lastIndexOf("/"))));
      const opening = await button(opener);
      await latency(LATENCY_MS);
      await opening.evaluate((one) => { one.click(); one.click(); });
      await until("the dialog", (action) => document.querySelector("dialog[open]")?.dataset.action === action, action);
      used.add(action);
      for (const [label, value] of Object.entries(fields)) await fill(label, value);
      if (look) { await press(look); await until("a preview", () => document.querySelector("dialog [role=status]").childNodes.length); }
      if (typed) await fill(`Type ${typed} to confirm`, typed);
      await (await until("the main button", () => document.querySelector("dialog .buttons > .main:enabled"))).click({ count: 2 });
      await see("The test refuses this", "dialog");
      assert.deepEqual(await page.evaluate(() => [document.querySelectorAll("dialog").length, window.changes]), [1, 1], "dialogs and requests");
      for (const [label, value] of Object.entries(fields)) assert.equal(await valueOf(label), value, label);
      const [label, value] = Object.entries(fields).at(-1) ?? [];
      if (!label) return;
      await fill(label, value);
      assert.doesNotMatch((await texts("dialog"))[0], /The test refuses/, "an edit clears the verdict");
    });
  },

  async "input of a connector"() {
    const stored = { "consumer.override.max.poll.records": "7", "value.converter.schemas.enable": "false", "errors.log.enable": "TRUE", note: "a\nb", blank: "" };
    await connector("typed", stored);
    await open("/connectors/typed");
    await latency(LATENCY_MS);
    await dialog("Change", "configure_connector");
    for (const [name, value] of Object.entries(stored)) assert.equal(await valueOf(name), value, name);
    // The response to the first field arrives while the second is being typed.
    await fill("All properties", true);
    await fill("errors.retry.timeout", "1");
    await (await field("errors.retry.delay.max.ms")).type("1250", { delay: LATENCY_MS / 2 });
    await page.keyboard.press("Enter");
    await press("Remove consumer.override.max.poll.records");
    await fill("Other properties, such as transforms", "added=1");
    await see("--config=added=1", "dialog");
    await (await field("Find a property")).type("file\n");
    await see("The configuration is valid", "dialog");
    assert.equal((await get("/connectors/typed")).config.added, undefined, "Enter saves nothing");
    await press("Save");
    await closed();
    const { config } = await get("/connectors/typed"), expected = { ...stored, "consumer.override.max.poll.records": undefined, "errors.retry.delay.max.ms": "1250", added: "1" };
    assert.deepEqual(Object.keys(expected).map((name) => config[name]), Object.values(expected));

    await latency(0);
    await open("/connectors");
    await dialog("Create connector", "configure_connector", { Name: " padded ", Class: SINK, topics: "of-the-sink" });
    await fill("Class", await page.$eval("#connector-class option[value$=DatagenConnector]", (option) => option.value));
    await fill("All properties", true);
    await fill("quickstart", "users");
    assert.match((await texts("dialog .command"))[0], /^(?!.*of-the-sink).* configure padded /s, "another class has its own values");
  },

  async "input of a record"() {
    await topic("typed");
    await schema("typed-value", '{"type":"record","name":"Typed","fields":[{"name":"n","type":"int"},{"name":"tags","type":{"type":"array","items":"string"}}]}');
    await open("/topics/typed/write");
    await latency(LATENCY_MS);
    await (await field("Key")).type("k\n");
    await fill("n", "1");
    await fill("Format of the value", "json");
    assert.equal(await valueOf("Value"), '{"n":1,"tags":[]}');
    await fill("Value", '{"n":2,"other":3}');
    await (await field("Format of the value")).select("form");
    await see("The form cannot hold this text", "main");
    await fill("Value", '{"n":2,"tags":["a"]}');
    await fill("Format of the value", "form");
    assert.equal(await valueOf("n"), "2");
    await fill("n", "3");
    await press("Add header");
    await page.keyboard.type("ns:name");
    await fill("Header value", "source=app");
    await leaveAndReturn("/topics/typed/write");
    const send = await button("Send");
    await latency(0);
    await send.click({ count: 2, delay: 100 });
    await see("Written to partition 0 at offset 0", "main");
    await see("1", ".facts dd");
    const { records } = await get("/topics/typed/records");
    assert.deepEqual(records.map(({ key, value, headers }) => [key.text, value.text, headers]),
      [["k", '{"n":3,"tags":["a"]}', [{ name: "ns:name", value: { text: "source=app" } }]]]);
  },

  async "input of SQL"() {
    const { button: pause } = (await dialogs()).find((one) => one.action === "pause_query");
    const editor = ".editor textarea", text = () => page.$eval(editor, (area) => area.value);
    await open("/sql", "Running queries");
    await latency(LATENCY_MS);
    await enter(editor, "ORDER BY id DESC\nLIMIT 5 SELE");
    await page.keyboard.press("Tab");
    assert.equal(await text(), "ORDER BY id DESC\nLIMIT 5 SELECT", "Enter starts a line, and Tab completes");
    for (const [opener, action, verb] of [[pause, "pause_query", "Pause"], [pause.replace("Pause", "Resume"), "resume_query", "Resume"]]) {
      await dialog(opener, action);
      await press(verb);
      await closed();
    }
    await leaveAndReturn("/sql");
    await page.waitForSelector(editor);
    assert.equal(await text(), "ORDER BY id DESC\nLIMIT 5 SELECT");

    await enter(editor, "DEFINE item = 'tea'; SET 'auto.offset.reset' = 'latest';");
    await press("Run all");
    await see("Property auto.offset.reset is set", ".results");
    assert.equal(await valueOf("Start position for new queries"), "latest");
    await enter(editor, "SELECT COUNT(*) AS n FROM `orders` WHERE item = '${item}';");
    await press("Run");
    await see("1 row, finished", ".results");
    assert.deepEqual(await texts(".results td"), ["5"]);
    await press("Remove item");
    await fill("Start position for new queries", "earliest");

    await enter(editor, "INSERT INTO crossing (n) VALUES (2);");
    await page.keyboard.down("Control");
    for (const _ of [1, 2]) await page.keyboard.press("Enter");
    await page.keyboard.up("Control");
    await see("Done.", ".results");
    assert.equal((await get("/topics/crossed/records")).records.length, 2, "one record was inserted");
  },
};
