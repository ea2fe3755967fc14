// The header: shows the user, and in a console for several clusters chooses the cluster.
import { about, h, home, loginPage, path } from "./dom.js";

/** Fills the place in the header. `page` returns the first part of the page's address. */
export async function showClusters(place, page) {
  const { cluster, clusters, user, has_session, can_log_in } = await about();
  if (!home && user == null && !can_log_in) return;
  const choose = home && h("select", { "aria-label": "Cluster", change() { location.assign(path("clusters", choose.value) + "/" + page()); } },
    clusters.map((name) => h("option", { value: name, selected: name === cluster }, name)));
  const button = (text, click) => h("button", { type: "button", class: "small", click }, text);
  place.className = "place";
  place.replaceChildren(...[
    choose,
    user != null && h("span", { class: "muted", title: "Logged in as" }, user),
    has_session && button("Log out", async () => { sessionStorage.clear(); await fetch("/logout", { method: "POST" }); location.assign("/logout"); }),
    user == null && can_log_in && button("Log in", () => location.assign(loginPage())),
  ].filter(Boolean));
}
