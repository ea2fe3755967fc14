// Files that become records, and the queries and charts that follow.
"use strict";
const assert = require("node:assert/strict");
const { choose, enter, fill, judge, page, post, press, see, visit } = require("../support/browser.js");

module.exports = {
  async csv() {
    await post("/topics", { topic: "imported", partitions: 1 });
    await visit("/topics/imported/write", "Headers");
    await press("Import a file");
    await choose("large.csv", "x".repeat(3_000_001));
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
    const row = (day) => [new Date(day * 86400000).toISOString().slice(0, 10), day % 2 ? "Rome" : "=Oslo", ...[8, 17].map((mean) => (mean - 9 * Math.cos(day / 58) + day % 2).toFixed(1))].join(",");
    await choose("Météo 1970.csv", ["day,city,low,high", ...Array.from({ length: 1461 }, (_, day) => row(day))].join("\n"));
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
};
