// The first page, the diagrams, and the reports about the cluster.
"use strict";
const assert = require("node:assert/strict");
const { alter, enter, judge, lose, page, press, see, texts, until, visit } = require("../support/browser.js");

module.exports = {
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
  async diagrams() {
    await visit("/", "The node is up");
    await see("active controller", ".racks");
    await enter("input[type=search]", "orders");
    await until("the filter", () => !document.querySelector(".racks").innerText.includes("_hidden"));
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
  async reports() {
    await visit("/doctor", "Doctor");
    await visit("/transactions", "Transactions");
    await visit("/links", "no links");
    await visit("/log-dirs", "Total size");
    await lose("_hidden");
    await page.$$eval("main details", (all) => all.forEach((one) => { one.open = true; }));
    await see("_hidden", "main");
    await see("Partition", "main details:last-child");
    await judge("/log-dirs with all replicas");
    await visit("/brokers", "Property");
    await visit("/clients", "Client metrics");
  },
};
