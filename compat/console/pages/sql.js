// The SQL editor, queries and views.
"use strict";
const assert = require("node:assert/strict");
const { act, enter, fill, judge, lose, page, press, see, texts, until, used, visit } = require("../support/browser.js");

module.exports = {
  async sql() {
    await visit("/sql", "Running queries");
    const type = (text) => enter(".editor textarea", text);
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
    await page.evaluate(() => {
      const real = fetch, lines = '{"columnNames":["N"]}\n[77]\n{"message":"the connection was lost"}\n';
      window.fetch = (address, options) => address.endsWith("/sql/rows") ? (window.fetch = real, Promise.resolve(new Response(lines))) : real(address, options);
    });
    await press("Run");
    await see("The connection was lost", ".results");
    assert.deepEqual(await texts(".results td"), ["77"], "the rows stay after a failure");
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
    await (await page.waitForSelector("td[data-name=Name] a")).evaluate((link) => link.click());
    await see("grows without bound", ".plan .unbounded");
    await see("materialized view", "h1");
    await judge("the page of a view");
    await act("Terminate", "terminate_query", {}, { verb: "Terminate", typed: page.url().split("/").at(-1) });
    await see("RANKED terminated", "main");
    await page.$eval("td[data-name=Name] a", (link) => link.click());
    await see("no longer updated", "main");
    await judge("the page of a terminated view");
    await act("Drop view", "run_sql", {}, { verb: "Drop view", typed: "RANKED" });
    await see("Running queries", "main");
    await lose("RANKED");
  },
  /** The queries above have caused routine events. */
  async audit() {
    await visit("/audit", "Resource");
    await see("Hidden:", "main");
    await fill("Routine events", true);
    await lose("Hidden:");
  },
};
