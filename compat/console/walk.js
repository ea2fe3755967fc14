// A headless Chromium uses the console. The steps in pages/ use every page and every action, and those in faults/ cross one kind of fault with
// every page or dialog that it applies to. Any other file here, or in these directories, that exports functions adds them as steps.
//
// OTTLA_CONSOLE is the address of a console that may change its cluster, with a schema registry, a Connect worker, a SQL server, an authorizer and
// a listener for SCRAM. The worker may use the file OTTLA_FILE and its directory. OTTLA_SHOTS is a directory for pictures of all pages.
// The arguments are the names of the steps to run; without any, all run.
"use strict";
const fs = require("node:fs"), path = require("node:path");
const { actions, failures, page, screenshot, start, used } = require("./support/browser.js");

/** Changes that need a fault, a running consumer or several brokers. */
const UNUSED = ["abort_transaction", "remove_group_members", "cancel_reassignments", "throttle_moves", "remove_node"];

const files = ["pages", "faults", "."].flatMap((dir) => fs.globSync(path.join(__dirname, dir, "*.js")).sort()).filter((file) => file !== __filename);
const steps = files.flatMap((file) => Object.entries(require(file)));

(async () => {
  const browser = await start(), wanted = process.argv.slice(2);
  for (const [name, step] of steps.filter(([name]) => !wanted.length || wanted.includes(name))) {
    const began = Date.now();
    try {
      await step();
      console.log(`STEP ${name} ok ${Date.now() - began} ms`);
    } catch (error) {
      failures.add(`step ${name}: ${error.message}`);
      await screenshot(`failed-${name}`);
    }
    await page.emulateNetworkConditions(null);
  }
  if (!wanted.length) {
    const unused = (await actions()).filter(({ name, reads }) => !reads && !used.has(name) && !UNUSED.includes(name));
    for (const { name } of unused) failures.add(`no step uses ${name}`);
  }
  await browser.close();
  process.exit(failures.count ? 1 : 0);
})();
