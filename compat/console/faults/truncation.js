// An export is complete, and a shortened value says so and is never written back.
"use strict";
const assert = require("node:assert/strict");
const { base, each, fill, get, open, page, post, press, see, texts } = require("../support/browser.js");
const { schema, topic } = require("../support/resources.js");

const LONG = "x".repeat(20_047);
/** Records whose bytes a form could change. */
const RECORDS = [
  { key: "long", value: LONG, headers: [["long", LONG]] },
  { key: "tombstone", value: null },
  { key: "", value: "", headers: [["ns:name", " padded "], ["none", null], ["binary", { hex: "00ff" }], ["lines", "a\nb"], ["twice", "1"], ["twice", "2"]] },
  { key: "a\nb", value: "a\r\nb\r\n" },
  { value: "a\r\nb\nc\r" },
  { key: "ff00", value: "00".repeat(20_000) + "ff", hex: true },
];

const whole = async (name, offset) => {
  const [{ key, value, headers }] = (await get(`/topics/${name}/records?from=offset&offset=${offset}&limit=1&whole=1`)).records;
  return { key, value, headers };
};

/** Writes a record like the one at an offset, without an edit, and compares both. */
async function copy(name, offset) {
  await open(`/topics/${name}?from=offset&offset=${offset}`);
  await press(`Record 0:${offset}`);
  await press("Write a similar record");
  await press("Send");
  await see("Written to partition 0", "main");
  const [written] = (await texts("main")).join().match(/(?<=at offset )\d+/);
  assert.deepEqual(await whole(name, written), await whole(name, offset));
}

module.exports = {
  async "truncated records"() {
    await topic("shortened");
    for (const record of RECORDS) await post("/topics/shortened/records", record);
    await each(RECORDS.keys(), (offset) => `a record like ${offset}`, (offset) => copy("shortened", offset));
    await open("/topics/shortened?from=earliest");
    await press("Record 0:0");
    assert.equal((await texts(".detail .truncated")).length, 2, "the value and the header");
    await open("/topics/shortened/keys?key=long", "truncated from 19.6 KiB");

    await topic("versioned");
    await schema("versioned-value", '{"type":"record","name":"V","fields":[{"name":"a","type":"int"}]}');
    await post("/topics/versioned/records", { value: '{"a":1}', value_subject: "versioned-value" });
    await schema("versioned-value", '{"type":"record","name":"V","fields":[{"name":"b","type":"int","default":0}]}');
    await copy("versioned", 0);
  },

  async "truncated exports"() {
    const COUNT = 10_500;
    await topic("exported");
    const rows = Array.from({ length: COUNT }, (_, n) => JSON.stringify({ n, who: { name: n ? "Ola" : "Åse" } }));
    await post("/topics/exported/records/file", { file: { base64: Buffer.from(rows.join("\n")).toString("base64"), options: { format: "json" } } });
    const file = async (format) => (await (await fetch(base + await page.$eval(`a[data-format=${format}]`, (link) => link.getAttribute("href")))).text()).trim().split(/\r?\n/);
    await open("/topics/exported?column=value.n&column=value.who.name", "50 records");
    assert.deepEqual((await file("jsonl")).map((line) => JSON.parse(line).value), rows);
    const [header, ...lines] = await file("csv");
    assert.deepEqual([header, lines.length], ['partition,offset,time,key,"value.n","value.who.name",value,headers', COUNT]);
    assert.match(lines.at(-1), /,"0","Åse",/);
    await fill("Contains", "åse");
    await press("Search");
    await see("1 record, newest first, of 10,500 read", "main");
    assert.equal((await file("jsonl")).length, 1);
  },
};
