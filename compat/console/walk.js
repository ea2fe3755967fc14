// A headless Chromium walks through every page of the console, and uses every action. After each step axe-core looks at the page: in light, in
// dark, and as wide as a phone.
//
// OTTLA_CONSOLE is the address of a console that may change its cluster, with a schema registry, a Connect worker and a SQL server. The worker may
// read the file OTTLA_FILE. OTTLA_SHOTS is a directory for pictures of all pages.
"use strict";
const assert = require("node:assert/strict"), fs = require("node:fs"), puppeteer = require("puppeteer-core");

const base = process.env.OTTLA_CONSOLE, shots = process.env.OTTLA_SHOTS, axe = fs.readFileSync(require.resolve("axe-core/axe.min.js"), "utf8");
const PATIENCE = { timeout: 20000, polling: 100 };
let page, failures = 0, used = new Set();

/** Waits until a function of the page returns something true. */
const until = async (what, test, ...given) => {
  try { return await page.waitForFunction(test, PATIENCE, ...given); } catch { throw new Error(`${what} did not come; the page says: ${(await page.evaluate(() => document.body.innerText)).slice(-600)}`); }
};
const see = (text, where = "body") => until(`"${text}"`, (text, where) => document.querySelector(where)?.innerText.includes(text), text, where);
const lose = (text) => until(`the end of "${text}"`, (text) => !document.querySelector("main").innerText.includes(text), text);

/** Presses the button or link with this text, in the dialog if one is open. */
async function press(text) {
  await until(`the button "${text}"`, (text) => {
    const root = document.querySelector("dialog[open]") ?? document.querySelector("main");
    const found = [...root.querySelectorAll("button, a, summary")].find((one) => (one.innerText.trim() === text || one.getAttribute("aria-label") === text) && !one.disabled && one.offsetParent);
    found?.click();
    return !!found;
  }, text);
}

/** Fills the field with this label. */
async function fill(label, value) {
  await until(`the field "${label}"`, (label, value) => {
    const root = document.querySelector("dialog[open]") ?? document.querySelector("main");
    const found = [...root.querySelectorAll("label")].find((one) => one.innerText.replace(/ (optional|\*)$/, "").trim() === label), control = found && (document.getElementById(found.htmlFor) ?? found.querySelector("input, select, textarea"));
    if (!control || !control.offsetParent) return false;
    if (control.type === "checkbox") control.checked = value;
    else control.value = value;
    for (const name of ["input", "change"]) control.dispatchEvent(new Event(name, { bubbles: true }));
    return true;
  }, label, value);
}

const enter = (selector, text) => page.$eval(selector, (field, text) => { field.value = text; field.dispatchEvent(new Event("input")); }, text);

/** What axe-core says about labels, contrast and structure. */
async function judge(name) {
  for (const mode of ["light", "dark", "phone"]) {
    await page.emulateMediaFeatures([{ name: "prefers-color-scheme", value: mode === "dark" ? "dark" : "light" }]);
    await page.setViewport(mode === "phone" ? { width: 390, height: 800 } : { width: 1280, height: 860 });
    const wide = await page.evaluate(() => document.documentElement.scrollWidth > innerWidth + 1);
    const { violations } = await page.evaluate(() => axe.run(document, { resultTypes: ["violations"] }));
    const found = violations.map((one) => `${one.id}: ${one.nodes[0].target.join(" ")}`);
    if (wide) found.push("the page scrolls sideways");
    if (shots) await page.screenshot({ path: `${shots}/${name.replace(/\W+/g, "-")}-${mode}.png` });
    for (const one of found) { failures++; console.log(`FAULT ${name} (${mode}): ${one}`); }
  }
  await page.setViewport({ width: 1280, height: 860 });
}

/** Opens a page, and judges it once `text` is there. */
async function visit(path, text) {
  await page.goto(base + path, { waitUntil: "domcontentloaded" });
  await page.evaluate(axe);
  await see(text, "main");
  await judge(path);
}

/** Opens the dialog of an action, judges and fills it, and carries it out. */
async function act(button, name, fields = {}, { look, verb, typed } = {}) {
  await press(button);
  await until(`the dialog of ${name}`, () => document.querySelector("dialog[open]"));
  used.add(name);
  for (const [label, value] of Object.entries(fields)) await fill(label, value);
  if (look) { await press(look); await until("a preview", () => document.querySelector("dialog [role=status]")?.childNodes.length); }
  await judge(`dialog ${name}`);
  if (typed) await fill(`Type ${typed} to confirm`, typed);
  await press(verb);
  await until(`the end of ${name}`, () => !document.querySelector("dialog[open]"));
}

async function post(path, body) {
  const response = await fetch(`${base}/api${path}`, { method: "POST", headers: { "Content-Type": "application/json" }, body: JSON.stringify(body) });
  assert.ok(response.ok, await response.text());
}
const texts = (selector) => page.$$eval(selector, (all) => all.map((one) => one.innerText));

/** Presses Ctrl+K, and types a text into the search. */
async function find(text) {
  await page.keyboard.down("Control");
  await page.keyboard.press("k");
  await page.keyboard.up("Control");
  await page.keyboard.type(text);
}
const searched = () => until("all results", () => !document.querySelector(".notes").innerText.includes("Searching"));
const arrive = (path) => until(path, (path) => location.pathname === path, path);

/**
 * Until the page is left, changes the JSON of the addresses that contain `part`. An object is merged into the response,
 * a number becomes the status of an error, and null makes the requests hang.
 */
const alter = (part, change) => page.evaluate((part, change) => {
  const real = window.realFetch ??= fetch;
  window.fetch = async (address, options) => {
    if (!address.includes(part)) return real(address, options);
    if (change === null) return new Promise(() => {});
    if (typeof change === "number") return Response.json({ error: "a failure of the test" }, { status: change });
    return Response.json({ ...await (await real(address, options)).json(), ...change });
  };
}, part, change);

/** Advances the clock of the page. */
const advance = (ms) => page.evaluate((ms) => { const before = Date.now; Date.now = () => before() + ms; }, ms);

const steps = {
  async header() {
    await visit("/quotas", "Quotas");
    await see("Healthy", "#state");
    const down = { id: 7, state: "down", is_broker: true };
    for (const [change, text, kind] of [
      [{ nodes: [down], under_replicated: 2 }, "Node 7 is down", "degraded"],
      [{ offline: 3 }, "3 offline partitions", "offline"],
      [{ hidden_topics: 1 }, "Unknown", "unknown"],
      [{ acls_hide_topics: true }, "Unknown", "unknown"],
      [{ acls_hide_topics: null }, "Unknown", "unknown"],
      [502, "a failure of the test", "unknown"],
      [null, "Waiting for a response", "unknown"],
    ]) {
      await alter("/cluster?", {});
      await advance(400_000);
      await see("Healthy", "#state");
      await alter("/cluster?", change);
      await advance(400_000);
      await see(text, "#state");
      // An outdated report is also unknown, until the response arrives.
      const hasResponse = () => !document.querySelector("#state").title.includes("Waiting");
      if (change !== null) await until("the response", hasResponse);
      assert.equal(await page.$eval("#state", (state) => state.className), kind, text);
      if (text !== "Unknown") await judge(`header ${text}`);
    }
    await visit("/quotas", "Quotas");
    await page.click("#state");
    await see("active brokers", "main");
  },
  async menu() {
    await visit("/delays", "Delayed delivery");
    const visible = () => page.$$eval("#nav a", (all) => all.filter((a) => a.checkVisibility()).map((a) => a.text));
    assert.ok((await visible()).includes("Delayed delivery") && !(await visible()).includes("Quotas"));
    await page.setViewport({ width: 390, height: 800 });
    assert.deepEqual(await visible(), []);
    await page.click("#menu");
    assert.equal((await visible()).length, (await page.$$("#nav a")).length);
    assert.equal(await page.evaluate(() => document.activeElement.text), "Delayed delivery");
    await judge("the open menu");
    await page.setViewport({ width: 390, height: 800 });
    await page.click("#nav a[data-page=quotas]");
    await arrive("/quotas");
    assert.deepEqual(await visible(), []);
    await page.setViewport({ width: 1280, height: 860 });
  },
  async search() {
    for (let i = 0; i < 7; i++) await post("/topics", { topic: `sought-${i}`, partitions: 1 });
    const subject = "sought/<img src=x>";
    await post(`/schemas/${encodeURIComponent(subject)}`, { schema: '"string"' });
    await visit("/doctor", "Doctor");
    await find("SOUGHT");
    await searched();
    await see("5 of 7", "#found");
    assert.equal((await texts("#found [role=option]")).at(-1), subject);
    await judge("search");
    for (const key of ["ArrowUp", "ArrowUp", "Enter"]) await page.keyboard.press(key);
    await see("sought-5", "#found [aria-selected=true]");
    for (const key of ["ArrowDown", "ArrowDown", "Enter"]) await page.keyboard.press(key);
    await see(subject, "h1");

    // Enter waits for the results, but not for those of a later kind.
    await alter("kind=connectors", null);
    await find("walkers");
    await page.keyboard.press("Enter");
    await arrive("/groups/walkers");

    await alter("kind=connectors", 502);
    await page.click("#search");
    await page.keyboard.type("no such name");
    await see("Could not search connectors: a failure of the test", ".notes");
    await see("Nothing was found", ".notes");
    await judge("search without results");
    await page.keyboard.press("Escape");
    await until("the focus", () => document.activeElement.id === "search" && !document.querySelector("dialog"));
    for (let i = 0; i < 7; i++) await post(`/topics/sought-${i}/delete`, {});
  },
  async doctor() {
    await visit("/doctor", "Not checked");
    const finding = (check, on) =>
      ({ check, on, severity: "serious", seen: "it is `<b>`", why: "", remedy: { how: "run", text: "ottla doctor" } });
    await alter("/doctor", { findings: [
      finding("fenced-broker", ["broker 2"]), finding("lagging-voter", ["controller 2"]),
      finding("offline", ["_hidden-0", "orders-0", "orders-1"]), finding("old-metadata", ["node 3"]),
    ] });
    await page.keyboard.press("r");
    await see("2 serious problems", ".health");
    assert.deepEqual(await texts(".finding h2"), ["Node 2 is down serious", "A node has outdated metadata serious"]);
    await see("orders 2 partitions", ".related[open]");
    await see("It is <b>.", ".finding");
    await lose("_hidden");
    await judge("/doctor with a stopped node");
  },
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
    await visit("/topics/walk/write", "Headers");
    await visit("/topics/walk", "record");
    await visit("/topics/orders/keys?key=nobody", "No record has this key");
    await visit("/topics/walk/uses", "walk");
    await act("Delete records", "delete_records", {}, { look: "Preview", verb: "Delete records" });
  },
  async csv() {
    await post("/topics", { topic: "imported", partitions: 1 });
    await visit("/topics/imported/write", "Headers");
    await press("Import a file");
    const choose = (name, text, copies = 1) => page.$eval(".import input[type=file]", (input, name, text, copies) => {
      const transfer = new DataTransfer();
      transfer.items.add(new File([text.repeat(copies)], name));
      input.files = transfer.files;
      input.dispatchEvent(new Event("change", { bubbles: true }));
    }, name, text, copies);
    await choose("large.csv", "x", 3_000_001);
    await see("files of up to 3 MB; compress");
    await choose("sales.json", '[{"id": 1, "kg": 2.50}, {"id": 2}]');
    await see("1\t2.50", ".preview");
    await choose("page.json", '{"data": [{"id": 7, "kg": 0.5}], "next": null}');
    await press("Read the array in data as 1 record");
    await see("7\t0.5", ".preview");
    await fill("Array of records", "");
    await choose("app.log", "[main] started\n");
    await see("[main] started", ".preview");
    await choose("sales.jsonl", '{"id":1}\n{"id":');
    await see("Nothing was written: line 2", ".import [role=alert]");
    await choose("sales.csv", "id,kg\n1,2\n3\n4,5\n");
    await see("use “Lines to skip” 3", ".import [role=alert]");
    const [input, error] = await page.$$eval(".import input[type=file], .import [role=alert]", (all) => all.map((one) => one.getBoundingClientRect().toJSON()));
    assert.ok(error.top - input.bottom < 50 && input.top > 0 && error.bottom < page.viewport().height, "the error is visible beside the file name");
    await judge("import error");
    await choose("sales.csv", "zip;amount\n01067;1.234\n");
    await fill("Key column", "zip");
    await see("in line 2 is ambiguous");
    await fill("Decimal separator", ",");
    await see("01067\t1234", ".preview");
    await judge("CSV import");
    await press("Write 1 record");
    await see("01067", ".records");
  },
  async file() {
    await visit("/topics", "Import a file");
    await press("Import a file");
    await see("New topic");
    await page.$eval(".import input[type=file]", (input) => {
      const row = (day) => [new Date(day * 86400000).toISOString().slice(0, 10), day % 2 ? "Rome" : "=Oslo", ...[8, 17].map((mean) => (mean - 9 * Math.cos(day / 58) + day % 2).toFixed(1))].join(",");
      const transfer = new DataTransfer();
      transfer.items.add(new File([["day,city,low,high", ...Array.from({ length: 1461 }, (_, day) => row(day))].join("\n")], "Météo 1970.csv"));
      input.files = transfer.files;
      input.dispatchEvent(new Event("change", { bubbles: true }));
    });
    await see("1970-01-02\tRome", ".preview");
    await judge("import into a new topic");
    await press("Create topic and write 1,461 records");
    await see("20 rows, finished", ".results");
    await enter("input[type=search]", "meteo");
    await see("1 total");
    await press("Show the columns of meteo_1970");
    await see("HIGH DECIMAL", "td.columns");
    await judge("/sql after an import");
    await enter(".editor textarea", "WITH m AS (SELECT * FROM meteo_1970) SELECT day, city, low, high + 0 FROM m ORDER BY 1;");
    await press("Run");
    await see("1,461 rows, showing the first 1,000, finished", ".results");
    await page.select(".chart-options select", "Line");
    await see("LOW, high + 0 by DAY", ".results");
    assert.deepEqual(await page.$$eval(".results svg path", (all) => all.map((one) => one.getAttribute("d").split("L").length)), [1461, 1461]);
    await judge("/sql with two lines");
    await page.evaluate(() => { URL.createObjectURL = (blob) => (window.saved = blob, "#"); HTMLAnchorElement.prototype.click = () => {}; });
    await press("Download CSV");
    const saved = (await page.evaluate(() => window.saved.text())).trim().split("\r\n");
    assert.deepEqual([saved.length, ...saved.slice(0, 2)], [1462, '"DAY","CITY","LOW","KSQL_COL_0"', `"1970-01-01","'=Oslo",-1.0,8.0`]);
    await enter(".editor textarea", "SELECT QUARTER(day), city, AVG(high) FROM meteo_1970 GROUP BY ALL ORDER BY ALL;");
    await press("Run");
    await see("8 rows, finished", ".results");
    await page.select(".chart-options select", "Line");
    await see("AVG(high) by QUARTER(day)", ".results");
    assert.equal((await page.$$(".results svg path")).length, 2, "a line for each city");
    for (const [position, value] of [[1, "Bar"], [2, "0"], [3, "1"]]) await page.select(`.chart-options label:nth-child(${position}) select`, value);
    assert.deepEqual(await page.$$eval(".results .key", (all) => all.map((one) => one.textContent)), ["=Oslo", "Rome"]);
    assert.doesNotMatch(await page.$$eval(".results svg text", (all) => all.map((one) => one.textContent).join()), /\.\d{3}/);
    await judge("/sql with grouped bars");
  },
  async records() {
    await post("/topics", { topic: "exact", partitions: 1 });
    await post("/topics/exact/records", { key: "k", value: '{"id":9007199254740993,"2":0.10000000000000000010,"to":{"city":"<b>Rome</b>","tags":[1]}}' });
    await visit("/topics/exact", "Rome");
    assert.deepEqual(await texts(".records th"), ["Offset", "Time", "Key", "id", "2", "to", "Size"]);
    assert.deepEqual(await texts(".exact .t-number"), ["9007199254740993", "0.10000000000000000010"]);
    assert.equal((await texts(".facts dd"))[0], "1");
    await press("Columns");
    await fill("to", false);
    await fill("to.city", true);
    await visit(page.url().slice(base.length), "to.city");
    assert.equal((await texts(".row td"))[5], "<b>Rome</b>");
    await press("Record 0:0");
    await see('"id": 9007199254740993', ".json");
    await judge("an opened record");
    await press('"to": {');
    await lose("tags");
    await see("2 fields", ".json");
    await visit("/topics/exact/keys?key=k", '"id": 9007199254740993');
    await visit("/topics/exact?where=value.missing%3D1", "0 records");
    await see("value.missing", ".lost");

    await post("/schemas/exact-value", { schema: '{"type":"record","name":"Exact","fields":[{"name":"id","type":"long"}]}' });
    await post("/topics/exact/records", { value: '{"id":1}', value_subject: "exact-value" });
    await visit("/topics/exact", "exact-value v1 (Avro");
    await press("Follow");
    await post("/topics/exact/records", { value: '{"later":"followed"}' });
    await see("followed", ".row");
    await see("later", ".records thead");
    await press("Delete records");
    await fill("Offset", "9007199254740993");
    await see("--offset=9007199254740993", "dialog");
    const json = '{"a":[-9223372036854775807,1.5,"9007199254740993",null,{}],"":{"__proto__":true}}';
    assert.equal(await page.evaluate((text) => import("/assets/json.js").then(({ parse, stringify }) => stringify(parse(text))), json), json);
  },
  async diagrams() {
    await visit("/", "The node is up");
    await see("active controller", ".racks");
    await enter("input[type=search]", "orders");
    await until("the filter", () => !document.querySelector(".racks").innerText.includes("walk"));
    await press("orders-0, leader");
    await see("High watermark 5", ".log");
    await see("1 segment", ".log");
    await see("4 behind, at 1", ".log");
    await judge("/topics/orders/partitions/0");
    const axes = await page.evaluate(async () => {
      const [{ chart }, { short }] = await Promise.all([import("/assets/chart.js"), import("/assets/dom.js")]);
      return [0, 0.01].map((lag) => {
        const { element, draw } = chart("Lag", [{ name: "lag", value: () => lag }], short);
        draw([{ at_ms: 0 }, { at_ms: 1000 }]);
        return [...element.querySelectorAll("text")].slice(0, 3).map((one) => one.textContent).join();
      });
    });
    const averages = await page.evaluate(async () => {
      const { smooth } = await import("/assets/smooth.js"), points = [4, 0, 8, 2].map((n, at_ms) => ({ at_ms, n }));
      return [false, true].map((skipsZero) => smooth(points, ["n"], 2, skipsZero).map((point) => point.n));
    });
    assert.deepEqual(averages, [[4, 2, 4, 5], [4, 4, 8, 5]]);
    assert.deepEqual(axes, ["0,5,10", "0,0.1,0.2"]);
  },
  async traffic() {
    await visit("/", "Records written");
    await see("Busiest: ", "main");
    await visit("/topics", "walkers");
    await visit("/topics/orders/traffic", " in the last hour");
    await press("Week");
    await see(" in the last week", "main");
    assert.equal((await page.$$(".traffic .column")).length, 1);
    await visit("/flow", "Connections");
    await visit("/flow/orders", "walkers");
    assert.deepEqual(await texts(".flow-node.is-chosen b"), ["orders"]);
    await see("lag 4", ".flow");
    // The texts of clients stay text.
    const markup = "<img src=x>", client = { client_id: markup, user: markup, host: "::1", bytes_per_s: 0, groups: [] };
    await visit("/topics/orders", "orders");
    await alter("/uses", { writers: [client], readers: [client], unknown: ["no response from broker 2"] });
    await press("Producers and consumers");
    await see("No response from broker 2.", "main");
    assert.deepEqual(await texts("td[data-name='Client ID']"), [markup, markup]);
    await judge("uses with markup");
    const status = { verdict: "stalled", reason: "no members", lag: 9 };
    await alter("/group-alerts", { groups: [{ group: markup, status, retention: { orders: "Records were deleted." } }] });
    await page.click("#state");
    await see(`1 group needs attention`, "main");
    await see(markup, ".group-alerts");
    await judge("group alerts");
  },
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
  async schemas() {
    await visit("/schemas", "Schemas");
    const first = '{"type":"record","name":"Walk","fields":[{"name":"a","type":"string"}]}';
    await act("Register a schema", "register_schema", { Subject: "walk-value", Schema: first }, { verb: "Register" });
    await see("walk-value", "h1");
    await press("New version");
    await fill("Schema", first.replace('"string"}', '"string"},{"name":"b","type":"string"}'));
    await press("Check compatibility");
    used.add("try_schema");
    await see("The schema is not compatible", "dialog");
    await fill("Schema", first.replace('"string"}', '"string"},{"name":"b","type":"string","default":""}'));
    await press("Register");
    await see("Version 2");
    await visit("/schemas/walk-value/differences", "differ between versions 1 and 2");
    await see("unchanged lines", ".difference");
    await lose('"record"');
    assert.ok((await texts(".added .t-name")).includes('"default"'));
    await act("Compatibility", "set_schema_level", { Compatibility: "FULL" }, { verb: "Set" });
    await see("FULL:");
    await act("Delete", "delete_schema", {}, { verb: "Delete" });
    await act("Global compatibility", "set_default_schema_level", { Compatibility: "BACKWARD" }, { verb: "Set" });
  },
  async connectors() {
    await visit("/connectors", "Connectors");
    await press("Create connector");
    used.add("configure_connector").add("check_connector_config");
    await fill("Name", "walk-file");
    await fill("Class", "org.apache.kafka.connect.file.FileStreamSourceConnector");
    await see("topic", "dialog .properties");
    await judge("dialog configure_connector");
    await fill("topic", "walk");
    await see("topic", "dialog .properties");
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
  async sql() {
    await visit("/sql", "Running queries");
    const type = async (text) => { await page.evaluate(() => { document.querySelector("textarea").value = ""; }); await page.type("textarea", text); await page.keyboard.press("Escape"); };
    await type("CREATE STREAM walks (id INT KEY, item STRING) WITH (KAFKA_TOPIC='orders', VALUE_FORMAT='JSON');");
    await press("Run");
    used.add("run_sql");
    await see("created", ".results");
    await press("Query WALKS");
    await see("tea", ".results");
    await type("SELECT 9007199254740993 AS n, ARRAY[1234567890.12345678901] AS d FROM walks EMIT CHANGES LIMIT 1;");
    await press("Run");
    await see("9007199254740993\t[1234567890.12345678901]", ".results");
    await type("SELECT id, item FORM walks;");
    used.add("check_sql");
    await until("the place of the error", () => document.querySelector(".editor .wrong"));
    await judge("/sql with an error");
    await type("SELECT '<b>' AS tag, ROWOFFSET AS at_offset, CASE WHEN ROWOFFSET > 0 THEN 12345678901234567.80 END AS total FROM walks ORDER BY 2 LIMIT 3;");
    await press("Run");
    await see("3 rows, finished", ".results");
    await see("skipped", ".results");
    assert.deepEqual(await texts(".results td:nth-child(2)"), ["0", "1", "2"]);
    for (const kind of ["Bar", "Line"]) {
      await page.select(".chart-options select", kind);
      if (kind === "Bar") await page.$$eval(".values input", (boxes) => boxes.forEach((box) => box.click()));
      await see("Omitted 1 null", ".results");
      assert.deepEqual(await page.$$eval(".results svg title", (all) => all.map((one) => one.textContent)), Array(2).fill("<b>: 12345678901234567.80"));
      await judge(`/sql with a ${kind} chart`);
    }
    await type("SELECT EXPLODE(GENERATE_SERIES(1, 1100)) AS n FROM walks EMIT CHANGES LIMIT 1100;");
    await press("Run");
    await see("1,100 rows, showing the last 1,000, finished", ".results");
    await page.select(".chart-options select", "Bar");
    await see("Showing the last 50 of 1,100 rows", ".results");
    await type("SELECT * FROM walks EMIT CHANGES;");
    await press("Run");
    used.add("select_rows");
    await see("tea", ".results");
    await press("Stop");
    await see("stopped", ".results");
    await type("CREATE TABLE counted AS SELECT item, COUNT(*) AS pieces FROM walks GROUP BY item;");
    await press("Run");
    await see("CTAS_COUNTED", "main");
    const id = await page.evaluate(() => /CTAS_COUNTED_\d+/.exec(document.querySelector("main").innerText)[0]);
    await visit(`/sql/${id}`, "Topology");
    await act("Pause", "pause_query", {}, { verb: "Pause" });
    await act("Resume", "resume_query", {}, { verb: "Resume" });
    await act("Terminate", "terminate_query", {}, { verb: "Terminate", typed: id });
  },
  async views() {
    await visit("/sql", "Running queries");
    await page.select("select[aria-label^='Start position']", "latest");
    const create = "CREATE MATERIALIZED VIEW ranked AS SELECT item, COUNT(*) AS pieces, RANK() OVER (ORDER BY COUNT(*) DESC) AS place FROM walks WHERE item <> '<b>' GROUP BY item;";
    await enter(".editor textarea", `EXPLAIN ${create}\n${create}`);
    await press("Run all");
    await see("created", ".results");
    await see("'<b>'", ".results .plan");
    await see("RANKED\tmaterialized view", "main");
    await judge("/sql with the plan of a view");
    await press("RANKED");
    await see("grows without bound", ".plan .unbounded");
    await see("materialized view", "h1");
    await judge("the page of a view");
    await act("Drop view", "run_sql", {}, { verb: "Drop view", typed: "RANKED" });
    await see("Running queries", "main");
    await lose("RANKED");
  },
  async access() {
    await visit("/acls", "ACLs");
    await act("Add ACL", "add_acl", { Principal: "alice", Operations: "Read\nDescribe", Resource: "orders" }, { verb: "Add" });
    await see("User:alice", "main");
    await press("Remove: User:alice may Read orders");
    used.add("remove_acl");
    await press("Remove");
    await lose("User:alice\tallow\tRead");
    await visit("/users", "Users");
    await act("Add user", "set_user_password", { User: "walker", Password: "secret-of-a-test" }, { verb: "Add" });
    await see("walker", "main");
    await act("Remove walker", "remove_user", {}, { verb: "Remove", typed: "walker" });
    await visit("/quotas", "Quotas");
    await act("Set quotas", "set_quotas", { Quotas: "producer_byte_rate=1048576", User: "walker" }, { verb: "Set" });
    await see("1.0 MiB/s written", "main");
    await act("Remove producer_byte_rate of user walker", "remove_quotas", {}, { verb: "Remove" });
  },
  async operations() {
    await visit("/doctor", "Doctor");
    await visit("/transactions", "Transactions");
    await visit("/dead-letters", "dlq.orders");
    await visit("/dead-letters/dlq.orders", "no such column");
    await act("Write back", "redrive_dead_letters", {}, { verb: "Write back" });
    await see("written back");
    await visit("/delays", "No topic has a waiting topic");
    await act("Create waiting topic", "create_delay", { Topic: "dlq.orders", "Default delay": "30m" }, { verb: "Create" });
    await visit("/delays/dlq.orders", "dlq.orders.later");
    await act("Pause", "pause_delay", {}, { verb: "Pause" });
    await act("Resume", "resume_delay", {}, { verb: "Resume" });
    await act("Delete", "delete_delay", {}, { verb: "Delete", typed: "dlq.orders.later" });
    await visit("/links", "no links");
    await visit("/log-dirs", "Total size");
    await lose("_hidden");
    await page.$$eval("main details", (all) => all.forEach((one) => { one.open = true; }));
    await see("_hidden", "main");
    await see("Partition", "main details:last-child");
    await judge("/log-dirs with all replicas");
    await visit("/audit", "Resource");
    await see("Hidden:", "main");
    await fill("Routine events", true);
    await lose("Hidden:");
    await visit("/brokers", "Property");
    await visit("/clients", "Client metrics");
  },
  async end() {
    await visit("/topics/walk/partitions", "Partition");
    await act("Delete topic", "delete_topic", {}, { verb: "Delete topic", typed: "walk" });
    await until("the list of topics", () => location.pathname === "/topics");
    await lose("walk");
  },
  async keyboard() {
    await visit("/", "active brokers");
    await page.keyboard.press("g");
    await page.keyboard.press("t");
    await until("the page of topics", () => location.pathname === "/topics");
    await see("Slowest group", "main");
    await page.keyboard.press("/");
    await page.keyboard.type("dlq");
    // The filter matches dlq.orders, and dlq.orders.later.dlq after the step `operations`.
    await until("the filter", (rows) => document.querySelectorAll("tbody tr").length === rows, used.has("create_delay") ? 2 : 1);
  },
};

(async () => {
  const browser = await puppeteer.launch({ executablePath: process.env.PATH.split(":").map((dir) => `${dir}/chromium`).find((file) => fs.existsSync(file)), args: ["--no-sandbox"], headless: true });
  page = await browser.newPage();
  await page.setBypassCSP(true);
  page.on("pageerror", (error) => { failures++; console.log(`FAULT ${page.url()}: ${error.message}`); });
  const wanted = process.argv.slice(2);
  for (const [name, step] of Object.entries(steps).filter(([name]) => !wanted.length || wanted.includes(name))) {
    const began = Date.now();
    try { await step(); console.log(`STEP ${name} ok ${Date.now() - began} ms`); } catch (error) {
      failures++;
      if (shots) await page.screenshot({ path: `${shots}/failed-${name}.png` });
      console.log(`STEP ${name} fail ${error.message}`);
    }
  }
  if (!wanted.length) {
    // Every change of the list is used, apart from those that need a fault or several brokers, and from records, which have tests of their own.
    const others = ["produce_records", "load_records", "alter_broker_config", "alter_group_config", "abort_transaction", "remove_group_members", "delete_group", "alter_connector_offsets", "cancel_reassignments"];
    const all = await page.evaluate(async () => Object.values((await import("/assets/actions.js")).ACTIONS).filter((action) => !action.reads).map((action) => action.name));
    for (const name of all.filter((name) => !used.has(name) && !others.includes(name))) { failures++; console.log(`FAULT no step uses ${name}`); }
  }
  await browser.close();
  process.exit(failures ? 1 : 0);
})();
