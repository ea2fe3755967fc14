// The list of groups. One group has a module of its own.
import { h, link, path, pill } from "../dom.js";
import { firstStep } from "../command.js";
import { list } from "../list.js";
import { lagText } from "../live.js";
import * as group from "./group.js";

export const json = (rest) => rest.length ? group.json(rest) : "/groups" + location.search;

/** The first names of a list, and how many more there are. */
const names = (all) => all.length > 3 ? `${all.slice(0, 2).join(", ")} and ${all.length - 2} more` : all.join(", ") || "–";

export async function show(rest, signal) {
  if (rest.length) return group.show(rest, signal);
  const groups = list([
    { name: "Group", sort: "name", cell: (g) => link(path("groups", g.group), g.group), class: "name" },
    { name: "State", cell: (g) => pill(g.state || "unknown", g.state === "Stable" ? "good" : null) },
    { name: "Type", cell: (g) => g.type, wide: true }, { name: "Topics", cell: (g) => names(g.topics ?? []), class: "name", wide: true },
    { name: "Lag", sort: "lag", cell: (g) => g.topics && g.total_lag == null ? "unknown" : lagText(g.total_lag, g.topics && g.is_lag_partial, g.is_lag_upper_bound), number: true },
  ], { address: "/groups", rows: "groups", noun: "groups", later: "lag", start: firstStep("A group appears when a consumer joins it, for example:", "ottla consume TOPIC --group readers --from-beginning") });
  await groups.ready;
  return h("div", {}, h("h1", {}, "Groups"), groups.element);
}
