// The console works with the keyboard alone, and the focus is never lost.
"use strict";
const assert = require("node:assert/strict");
const { arrive, button, closed, each, get, open, page, see, until } = require("../support/browser.js");
const { dialogs } = require("../support/dialogs.js");

const MAX_TABS = 150;

const hasFocus = (text) => [document.activeElement.innerText.trim(), document.activeElement.ariaLabel].includes(text);

/** Presses Tab until the element with this text or label has the focus. */
async function reach(text) {
  for (let tabs = 0; tabs < MAX_TABS; tabs++) {
    if (await page.evaluate(hasFocus, text)) return;
    await page.keyboard.press("Tab");
  }
  throw new Error(`Tab does not reach ${text}`);
}

async function activate(text) {
  await button(text);
  await reach(text);
  await page.keyboard.press("Enter");
}

module.exports = {
  async "keyboard in a task"() {
    await open("/", "active brokers");
    await page.keyboard.type("gt");
    await activate("Create topic");
    await page.waitForSelector("dialog[open]");
    await page.keyboard.type("by-keys\n");
    await arrive("/topics/by-keys/partitions");
    await activate("Write");
    await button("Send");
    await reach("Value");
    await page.keyboard.type("typed");
    await activate("Send");
    await activate("Show record");
    await activate("Record 0:0");
    await see("typed", ".detail");

    await activate("Add partitions");
    await page.waitForSelector("dialog .main:enabled");
    await page.keyboard.press("Enter");
    await see("2 partitions", "h1");
    await until("the focus on the button of the new page", hasFocus, "Add partitions");

    await page.keyboard.type("gt");
    await see("Slowest group", "main");
    await page.keyboard.type("/by-k");
    await until("the filter", () => document.querySelectorAll("tbody tr").length === 1);
    await activate("by-keys");
    await activate("Delete topic");
    await page.waitForSelector("dialog[open]");
    await page.keyboard.type("by-keys");
    await page.waitForSelector("dialog .main:enabled");
    await page.keyboard.press("Enter");
    await arrive("/topics");
    await assert.rejects(get("/topics/by-keys"));
  },

  async "keyboard in dialogs"() {
    await each(Map.groupBy(await dialogs(), (one) => one.path), ([path]) => path, async ([path, all]) => {
      await open(path);
      for (const { action, button: text } of all) {
        await (await button(text)).focus();
        await page.keyboard.press("Enter");
        await until(`the focus in ${action}`, () => document.activeElement.closest("dialog[open]"));
        await reach("Cancel");
        await page.keyboard.press("Escape");
        await closed();
        await until(`the focus on ${text}`, hasFocus, text);
      }
    });
  },
};
