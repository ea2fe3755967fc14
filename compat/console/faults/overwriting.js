// Add never replaces, and a file is previewed before it is written.
"use strict";
const assert = require("node:assert/strict");
const { choose, dialog, each, fill, get, open, press, see, used } = require("../support/browser.js");
const { dialogs } = require("../support/dialogs.js");
const { topic } = require("../support/resources.js");

/** The dialogs that add something under a name, with the field of the name. */
const ADDITIONS = { create_topic: ["Name", "Create"], configure_connector: ["Name", "Create"], set_user_password: ["User"] };

module.exports = {
  async "overwriting by name"() {
    await each((await dialogs()).filter((one) => ADDITIONS[one.action]), (one) => one.action, async ({ action, path, button, fields }) => {
      const [label, verb] = ADDITIONS[action];
      await open(path);
      await dialog(button, action, { ...fields, [label]: "crossed" });
      if (verb) await press(verb);
      await see("already exists", "dialog [role=alert]");
    });
  },

  async "overwriting by a file"() {
    await topic("loaded");
    const values = async () => (await get("/topics/loaded/records?from=earliest")).records.map((record) => record.value.text), input = ".saved input[type=file]";
    await open("/topics/loaded/write");
    await press("Write records from a file");
    await choose("data.jsonl", '{"id":1,"value":10,"unit":"kg"}\n', input);
    await see('Line 1: the field "id" would be lost', ".saved");
    await choose("saved.jsonl", '{"key":"a","value":"first"}\n{"key":"b","value":"second"}\n', input);
    await see("a\tfirst", ".saved .preview");
    assert.deepEqual(await values(), []);
    await press("Write 2 records");
    used.add("load_records");
    await see("2 of 2 records written", ".saved");
    assert.deepEqual(await values(), ["first", "second"]);

    await open("/topics?import");
    await fill("New topic", "loaded");
    await choose("sales.csv", "id,kg\n1,2\n");
    await see("already exists", ".import [role=alert]");
  },
};
