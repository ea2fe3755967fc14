// Chooses the page by the address, and handles links and keys.
import { watchCluster } from "./cluster-state.js";
import { showClusters } from "./clusters.js";
import { about, empty, failed, h, home, loading, pill, within } from "./dom.js";
import { hideForbiddenPages, markPage } from "./menu.js";
import { PAGES, usualJson } from "./pages.js";
import { openSearch } from "./search.js";

const main = document.getElementById("main");
let leaving = new AbortController(), module = null;

document.getElementById("place").textContent = location.host;
for (const link of document.querySelectorAll("header a")) link.href = within("/");

const parts = () => location.pathname.slice(home.length).split("/").filter(Boolean).map(decodeURIComponent);

function address() {
  const [first = "", ...rest] = parts();
  document.getElementById("json").href = home + "/api" + (module?.json?.(rest) ?? usualJson(first, rest));
}

async function show(isNew) {
  leaving.abort();
  leaving = new AbortController();
  const { signal } = leaving, [first = "", ...rest] = parts(), page = PAGES[first];
  markPage(first);
  document.title = [rest.at(0), page?.name, "Ottla"].filter(Boolean).join(" · ");
  // A fast answer needs no sign that something loads.
  const slow = setTimeout(() => main.replaceChildren(loading()), 150);
  let content, loaded = null;
  try {
    // The pages offer only what the user may do.
    [loaded] = await Promise.all([page?.load(), about().then(hideForbiddenPages, () => {})]);
    if (signal.aborted) return;
    module = loaded;
    address();
    content = page ? await loaded.show(rest, signal) : empty("Page not found.");
  } catch (error) { content = failed(error); }
  clearTimeout(slow);
  if (signal.aborted) return;
  main.replaceChildren(content);
  if (isNew) { main.focus({ preventScroll: true }); scrollTo(0, 0); }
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
