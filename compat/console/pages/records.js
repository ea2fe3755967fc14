// The table of records.
"use strict";
const assert = require("node:assert/strict");
const { base, fill, judge, lose, page, post, press, see, texts, visit } = require("../support/browser.js");

module.exports = {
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
};
