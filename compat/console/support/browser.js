// What the steps do in the browser: open pages, press buttons, type, wait, and let axe-core judge the result.
"use strict";
const assert = require("node:assert/strict"), fs = require("node:fs"), puppeteer = require("puppeteer-core");

const base = process.env.OTTLA_CONSOLE, shots = process.env.OTTLA_SHOTS, axe = fs.readFileSync(require.resolve("axe-core/axe.min.js"), "utf8");
const PATIENCE = { timeout: 20000, polling: 50 }, DESKTOP = { width: 1280, height: 860 };
/** Longer texts are inserted at once, as by pasting. */
const MAX_TYPED = 40;

let browser, tab;
/** The tab in which the steps run. */
const page = new Proxy({}, { get: (_, name) => typeof tab[name] === "function" ? tab[name].bind(tab) : tab[name] });
/** The names of the actions that steps have used. */
const used = new Set();
const failures = { count: 0, add(text) { failures.count++; console.log(`FAULT ${text}`); } };

/** Opens a tab with cookies of its own. */
async function newTab() {
  const opened = await (await browser.createBrowserContext()).newPage();
  await opened.setBypassCSP(true);
  await opened.setViewport(DESKTOP);
  await opened.evaluateOnNewDocument(() => {
    const real = fetch;
    window.pendingRequests = 0;
    window.fetch = (...given) => (window.pendingRequests++, real(...given).finally(() => setTimeout(() => window.pendingRequests--, 50)));
  });
  opened.on("pageerror", (error) => failures.add(`${opened.url()}: ${error.message}`));
  return opened;
}

async function start() {
  const executablePath = process.env.PATH.split(":").map((dir) => `${dir}/chromium`).find((file) => fs.existsSync(file));
  browser = await puppeteer.launch({ executablePath, args: ["--no-sandbox"], headless: true });
  tab = await newTab();
  return browser;
}

/** Runs `work` in another browser, in which a user has logged in. */
async function asUser(user, password, work) {
  const before = tab;
  tab = await newTab();
  try {
    await page.goto(`${base}/login`);
    await page.type("[name=user]", user);
    await Promise.all([page.waitForNavigation(), page.type("[name=password]", `${password}\n`)]);
    await work();
  } finally {
    await tab.browserContext().close();
    tab = before;
  }
}

/** Delays every request until the step ends, or until it is called with 0. */
const latency = (ms) => page.emulateNetworkConditions(ms ? { latency: ms, download: -1, upload: -1 } : null);

/** Waits until a function of the page returns something true. */
async function until(what, test, ...given) {
  try { return await page.waitForFunction(test, PATIENCE, ...given); } catch {
    const text = await page.evaluate(() => (document.querySelector("dialog[open]") ?? document.querySelector("main")).innerText);
    throw new Error(`${what} did not come; ${page.url()} says: ${text.slice(-600)}`);
  }
}
const see = (text, where = "body") => until(`"${text}"`, (text, where) => document.querySelector(where)?.innerText.includes(text), text, where);
const lose = (text, where = "main") => until(`the end of "${text}"`, (text, where) => !document.querySelector(where).innerText.includes(text), text, where);
const arrive = (path) => until(path, (path) => location.pathname === path, path);
const texts = (selector) => page.$$eval(selector, (all) => all.map((one) => one.innerText));

/** Runs in the page: the enabled button or link with this text, in the dialog if one is open. Clicks it if asked to. */
function findButton(text, isClicked) {
  const root = document.querySelector("dialog[open]") ?? document.querySelector("main:not([aria-busy])");
  const found = [...root?.querySelectorAll("button, a, summary") ?? []]
    .find((one) => (one.innerText.trim() === text || one.ariaLabel === text) && !one.disabled && !one.ariaDisabled && one.checkVisibility());
  if (isClicked) found?.click();
  return found;
}
const button = (text) => until(`the button "${text}"`, findButton, text, false);
const press = (text) => until(`the button "${text}"`, findButton, text, true);
const isOffered = async (text) => !!(await page.evaluateHandle(findButton, text, false)).asElement();

/** The field with this label. */
const field = (label) => until(`the field "${label}"`, (label) => {
  const root = document.querySelector("dialog[open]") ?? document.querySelector("main:not([aria-busy])");
  const isNamed = (control) => control.ariaLabel === label
    || [...control.labels].some((one) => [one.innerText, one.firstChild.textContent].some((text) => text.replace(/ (optional|\*)$/, "").trim() === label));
  return [...root?.querySelectorAll("input, select, textarea") ?? []].find((control) => control.checkVisibility() && isNamed(control));
}, label);
const valueOf = async (label) => (await field(label)).evaluate((control) => control.type === "checkbox" ? control.checked : control.value);

/** Replaces the text of a control with real keys, and leaves the focus in it. */
async function type(control, text) {
  await control.evaluate((one) => { one.focus(); one.select(); });
  if (!text) await page.keyboard.press("Backspace");
  else await (text.length > MAX_TYPED ? page.keyboard.sendCharacter(text) : page.keyboard.type(text));
}
const enter = async (selector, text) => type(await page.waitForSelector(selector), text);

/** Fills the field with this label, and leaves it. */
async function fill(label, value) {
  const control = await field(label), kind = await control.evaluate((one) => one.type);
  if (kind === "checkbox") await control.evaluate((one, value) => one.checked === value || one.click(), value);
  else if (kind === "select-one") assert.deepEqual(await control.select(value), [value], `the choices of ${label}`);
  else {
    await type(control, value);
    await control.evaluate((one) => one.blur());
  }
}

/** Chooses a file with this content. */
const choose = (name, text, selector = ".import input[type=file]") => page.$eval(selector, (input, name, text) => {
  const transfer = new DataTransfer();
  transfer.items.add(new File([text], name));
  input.files = transfer.files;
  input.dispatchEvent(new Event("change", { bubbles: true }));
}, name, text);

const screenshot = async (name) => shots && page.screenshot({ path: `${shots}/${name.replace(/\W+/g, "-")}.png` });

/** What axe-core says about labels, contrast and structure: in light, in dark, and as wide as a phone. */
async function judge(name) {
  if (!await page.evaluate(() => !!window.axe)) await page.evaluate(axe);
  for (const mode of ["dark", "phone", "light"]) {
    await page.emulateMediaFeatures([{ name: "prefers-color-scheme", value: mode === "dark" ? "dark" : "light" }]);
    await page.setViewport(mode === "phone" ? { width: 390, height: 800 } : DESKTOP);
    const wide = await page.evaluate(() => document.documentElement.scrollWidth > innerWidth + 1);
    // A theme changes only the colors.
    const { violations } = await page.evaluate((only) => axe.run(document, { resultTypes: ["violations"], ...only }), mode === "dark" ? { runOnly: "color-contrast" } : {});
    const found = violations.map((one) => `${one.id}: ${one.nodes[0].target.join(" ")}`);
    if (wide) found.push("the page scrolls sideways");
    await screenshot(`${name}-${mode}`);
    for (const one of found) failures.add(`${name} (${mode}): ${one}`);
  }
}

/** Opens a page, and waits for `text`, if there is one. */
async function open(path, text) {
  await page.goto(base + path, { waitUntil: "domcontentloaded" });
  await until(path, () => document.querySelector("main:not([aria-busy]) > :not(noscript)"));
  if (text) await see(text, "main");
}

/** Opens a page, and judges it once `text` is there. */
async function visit(path, text) {
  await open(path, text);
  await judge(path);
}

/** Opens the dialog of an action, and fills it. */
async function dialog(button, name, fields = {}) {
  await press(button);
  await until(`the dialog of ${name}`, (name) => document.querySelector("dialog[open]")?.dataset.action === name, name);
  for (const [label, value] of Object.entries(fields)) await fill(label, value);
}
const closed = () => until("the end of the dialog", () => !document.querySelector("dialog[open]"));

/** Opens the dialog of an action, judges and fills it, and carries it out. */
async function act(button, name, fields = {}, { look, verb, typed } = {}) {
  await dialog(button, name, fields);
  used.add(name);
  if (look) { await press(look); await until("a preview", () => document.querySelector("dialog [role=status]")?.childNodes.length); }
  await judge(`dialog ${name}`);
  if (typed) await fill(`Type ${typed} to confirm`, typed);
  await press(verb);
  await closed();
}

/** Uses the API as another user would. */
async function request(path, options) {
  const response = await fetch(`${base}/api${path}`, options), text = await response.text();
  assert.ok(response.ok, `${path}: ${text}`);
  return JSON.parse(text);
}
const get = (path) => request(path);
const post = (path, body = {}) => request(path, { method: "POST", headers: { "Content-Type": "application/json" }, body: JSON.stringify(body) });

/** The catalog of actions. */
const actions = () => page.evaluate(async () => Object.values((await import("/assets/actions.js")).ACTIONS));

/**
 * Until the page is left, changes the JSON that is read from the addresses that contain `part`. An object is merged into the response,
 * a number becomes the status of an error, and null makes the requests hang.
 */
const alter = (part, change) => page.evaluate((part, change) => {
  const real = window.realFetch ??= fetch;
  window.fetch = async (address, options) => {
    if (!address.includes(part) || options?.method === "POST") return real(address, options);
    if (change === null) return new Promise(() => {});
    if (typeof change === "number") return Response.json({ error: "a failure of the test" }, { status: change });
    return Response.json({ ...await (await real(address, options)).json(), ...change });
  };
}, part, change);

/** Advances the clock of the page. */
const advance = (ms) => page.evaluate((ms) => { const before = Date.now; Date.now = () => before() + ms; }, ms);

/** Runs `check` for each case, and reports the failure of one without skipping the others. */
async function each(cases, nameOf, check) {
  for (const one of cases) await check(one).catch((error) => failures.add(`${nameOf(one)}: ${error.message}`));
}

module.exports = {
  act, actions, advance, alter, arrive, asUser, base, button, choose, closed, dialog, each, enter, failures, field, fill, get, isOffered, judge,
  latency, lose, open, page, post, press, screenshot, see, start, texts, type, until, used, valueOf, visit,
};
