// The state of the cluster, the menu and the search, which every page has.
"use strict";
const assert = require("node:assert/strict");
const { advance, alter, arrive, judge, page, post, see, texts, until, visit } = require("../support/browser.js");
const { group } = require("../support/resources.js");

/** Presses Ctrl+K, and types a text into the search. */
async function find(text) {
  await page.keyboard.down("Control");
  await page.keyboard.press("k");
  await page.keyboard.up("Control");
  await page.keyboard.type(text);
}
const searched = () => until("all results", () => !document.querySelector(".notes").innerText.includes("Searching"));

module.exports = {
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
    await group("seekers");
    await find("seekers");
    await page.keyboard.press("Enter");
    await arrive("/groups/seekers");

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
};
