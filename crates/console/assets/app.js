// Chooses the page by the address, and handles links and keys.
import { watchCluster } from "./cluster-state.js";
import { showClusters } from "./clusters.js";
import { about, api, empty, failed, home, loading, NO_RESPONSE, pill, redraw, segments, shownPage, within, ZONE } from "./dom.js";
import { hideForbiddenPages, markPage } from "./menu.js";
import { PAGES, RESOURCES, usualJson } from "./pages.js";
import { openSearch } from "./search.js";

const main = document.getElementById("main");
let leaving = new AbortController(), module = null, lacksModule = false;

document.getElementById("place").textContent = location.host;
document.getElementById("zone").textContent = `Time zone: ${ZONE}`;
for (const link of document.querySelectorAll("header a")) link.href = within("/");

const parts = () => segments(location.pathname.slice(home.length));

function address() {
  const [first = "", ...rest] = parts();
  document.getElementById("json").href = home + "/api" + (module?.json?.(rest) ?? usualJson(first, rest));
}

/** Finds out what the user may do on a page, which offers nothing else. `names` has the resource that the page is about. */
async function permissions(names) {
  const known = await about();
  return known.denied && (await api(`/console?${new URLSearchParams(names)}`)).denied;
}

/** Browsers remember that a module has failed to load, until the document is loaded again. */
async function load(page) {
  if (lacksModule) {
    await api("/console");
    location.reload();
  }
  return page?.load().catch(() => {
    lacksModule = true;
    throw new Error(NO_RESPONSE);
  });
}

/** Replaces the page with a newer version of itself, and keeps what was typed into its filters. */
function renew(content) {
  const filters = () => [...main.querySelectorAll("input[type=search]")], typed = new Map(filters().map((one) => [one.placeholder, one.value]));
  redraw(main, () => main.replaceChildren(content));
  for (const filter of filters().filter((one) => (typed.get(one.placeholder) ?? one.value) !== one.value)) {
    filter.value = typed.get(filter.placeholder);
    filter.dispatchEvent(new Event("input"));
  }
}

async function show(isNew) {
  leaving.abort();
  leaving = new AbortController();
  const { signal } = leaving, [first = "", ...rest] = parts(), page = Object.hasOwn(PAGES, first) ? PAGES[first] : undefined;
  const names = RESOURCES[first] && rest.length ? { [RESOURCES[first]]: rest[0] } : {}, hadFocus = main.contains(document.activeElement);
  markPage(first);
  document.title = [rest.at(0), page?.name, "Ottla"].filter(Boolean).join(" · ");
  main.ariaBusy = "true";
  // A fast answer needs no sign that something loads.
  const slow = setTimeout(() => { if (!signal.aborted && (isNew || !module)) main.replaceChildren(loading()); }, 150);
  let content;
  try {
    const [loaded, denied] = await Promise.all([load(page), permissions(names).catch(() => null)]);
    if (signal.aborted) return;
    Object.assign(shownPage, { signal, names, denied });
    hideForbiddenPages();
    module = loaded;
    address();
    content = page ? await loaded.show(rest, signal) : empty("Page not found.");
  } catch (error) { content = failed(error); }
  clearTimeout(slow);
  if (signal.aborted) return;
  if (isNew) main.replaceChildren(content); else renew(content);
  main.ariaBusy = null;
  if (isNew || hadFocus && !main.contains(document.activeElement)) main.focus({ preventScroll: true });
  if (isNew) scrollTo(0, 0);
}

const go = (href) => { history.pushState(null, "", within(href)); show(true); };

document.addEventListener("click", (event) => {
  const link = event.target.closest("a");
  if (!link || event.defaultPrevented || event.button || event.metaKey || event.ctrlKey || event.shiftKey || event.altKey) return;
  const url = new URL(link.href);
  if (url.origin !== location.origin || !url.pathname.startsWith(home + "/") || url.pathname.startsWith(home + "/api") || url.hash) return;
  event.preventDefault();
  go(url.pathname + url.search);
});
// The second click of a double click would repeat an action that has already finished, and so would a key that is held.
document.addEventListener("click", (event) => {
  if (event.detail > 1 && event.target.closest("button.main, button[data-once]")) { event.preventDefault(); event.stopPropagation(); }
}, true);
document.addEventListener("keydown", (event) => {
  if (event.key !== "Enter" || event.target.matches("textarea") && !event.ctrlKey && !event.metaKey) return;
  // In a long form, Enter in a field must not send what is only half filled in.
  if (event.repeat || event.target.matches("form[data-long] :is(input:not([type=file]), select)")) { event.preventDefault(); event.stopPropagation(); }
}, true);
addEventListener("popstate", () => show(true));
document.addEventListener("address", address);
document.addEventListener("reload", () => show(false));
document.addEventListener("go", (event) => go(event.detail));

const isMac = /Mac|iPhone|iPad/.test(navigator.platform);
if (isMac) document.querySelector("#search kbd").dataset.keys = "⌘ K";
document.getElementById("search").addEventListener("click", openSearch);

let isGoing = false;
document.addEventListener("keydown", (event) => {
  if (event.key === "k" && (isMac ? event.metaKey : event.ctrlKey) && !event.altKey) {
    event.preventDefault();
    if (!document.querySelector("dialog[open]")) openSearch();
    return;
  }
  if (event.metaKey || event.ctrlKey || event.altKey || /^(INPUT|TEXTAREA|SELECT)$/.test(event.target.tagName)) {
    if (event.key === "Escape" && !event.defaultPrevented && !event.target.closest("dialog")) event.target.blur();
    return;
  }
  if (document.querySelector("dialog[open]")) return;
  const page = isGoing && Object.entries(PAGES).find(([, { key }]) => key === event.key);
  isGoing = !isGoing && event.key === "g";
  if (page) go("/" + page[0]);
  else if (event.key === "r") show(false);
  else if (event.key === "/") {
    const search = main.querySelector("[data-search]");
    event.preventDefault();
    if (search) search.focus(); else openSearch();
  }
});

// The history would restore a page with its records after the user has logged out.
addEventListener("pageshow", (event) => { if (event.persisted) { main.replaceChildren(); location.reload(); } });

show(false);
watchCluster();
about().then((known) => {
  if (known.read_only) document.getElementById("search").before(pill("read-only"));
}, () => {});
showClusters(document.getElementById("place"), () => parts()[0] ?? "").catch(() => {});
