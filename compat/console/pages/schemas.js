// Subjects, their versions and their compatibility.
"use strict";
const assert = require("node:assert/strict");
const { act, fill, lose, press, see, texts, used, visit } = require("../support/browser.js");

module.exports = {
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
    await press("Register");
    await see("has no default", "dialog [role=alert]");
    assert.equal((await texts("dialog [role=alert] li")).length, 1, "the refusal has one cause, without the old schema");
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
    await act("Delete permanently", "delete_schema", { Subject: "walk-value" }, { verb: "Delete permanently" });
    await act("Global compatibility", "set_default_schema_level", { Compatibility: "BACKWARD" }, { verb: "Set" });
  },
};
