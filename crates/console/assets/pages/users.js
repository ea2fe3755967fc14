// Users who log in with SCRAM.
import { api, empty, h, may } from "../dom.js";
import { act, button } from "../act.js";
import { liveTable } from "../live.js";

export async function show() {
  const message = ({ warning }) => warning && `The password is set, but ${warning}.`;
  const password = (user) => act("set_user_password", { user }, { title: `New password for ${user}`, verb: "Set", fields: { create_only: null }, message });
  const remove = (user) => act("remove_user", { user }, { verb: "Remove", type: user });
  const small = (action, text, label, click) => may(action) && h("button", { type: "button", class: "small", "aria-label": label, click }, text);
  return h("div", {}, h("div", { class: "head" }, h("h1", {}, "Users", h("small", {}, "with SCRAM credentials")), button("Add user", "set_user_password", { create_only: true }, { main: true, description: "Adds a user with a password for SCRAM-SHA-256 and SCRAM-SHA-512, or for one of them.", title: "Add a user", verb: "Add", message })), await liveTable([
    { name: "User", value: (u) => u.user, class: "name" }, { name: "Mechanisms", value: (u) => u.credentials.map((c) => c.mechanism).join(", ") },
    { name: "Iterations", value: (u) => u.credentials[0]?.iterations, number: true, wide: true },
    ...(!may("set_user_password") && !may("remove_user") ? [] : [{ name: "Actions", cell: (u) => h("div", { class: "buttons" }, small("set_user_password", "Password", `New password for ${u.user}`, () => password(u.user)), small("remove_user", "Remove", `Remove ${u.user}`, () => remove(u.user))) }]),
  ], () => api("/users"), { filter: "Filter users", start: may("set_user_password") && empty("Add a user with a password. Users log in at a listener with SCRAM, which `ottla security init DIR` sets up.") }));
}
