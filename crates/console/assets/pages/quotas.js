// Quotas of users, clients and addresses.
import { api, bytes, count, empty, h, may } from "../dom.js";
import { act, button } from "../act.js";
import { stringify } from "../json.js";
import { liveTable } from "../live.js";

const KINDS = { user: "user", "client-id": "client_id", ip: "ip" };
const NAMES = ["producer_byte_rate", "consumer_byte_rate", "request_percentage", "controller_mutation_rate", "connection_creation_rate"];
const MEANS = { producer_byte_rate: (n) => `${bytes(n)}/s written`, consumer_byte_rate: (n) => `${bytes(n)}/s read`, request_percentage: (n) => `${count(n)}% of thread time`, controller_mutation_rate: (n) => `${count(n)} partition changes/s`, connection_creation_rate: (n) => `${count(n)} new connections/s` };
const given = (entity) => Object.fromEntries(Object.entries(entity).map(([kind, name]) => [KINDS[kind] ?? kind, name ?? "<default>"]));
const OTHERS = { user: "all other users", "client-id": "all other client IDs", ip: "all other addresses" };
const named = (entity) => Object.entries(entity).map(([kind, name]) => name == null ? OTHERS[kind] ?? kind : `${kind} ${name}`).join(", ");

const read = async () => (await api("/quotas")).flatMap(({ entity, quotas }) => Object.entries(quotas).map(([name, value]) => ({ entity, name, value })));

const change = ({ entity, name }) => act("set_quotas", given(entity), {
  title: `Change ${name} of ${named(entity)}`, verb: "Set", values: ({ limit }) => ({ quotas: { [name]: limit } }),
  parameters: [{ name: "limit", kind: "text", required: true, doc: "A rate of bytes can include a unit, such as 1MiB." }],
  current: async () => ({ limit: (await read()).find((row) => row.name === name && stringify(row.entity) === stringify(entity))?.value }),
});

export async function show() {
  const fields = { quotas: { placeholder: "producer_byte_rate=1048576", doc: `Names: ${NAMES.join(", ")}` } };
  const remove = (row) => act("remove_quotas", { ...given(row.entity), names: [row.name] }, { verb: "Remove", fields: { user: null, client_id: null, ip: null }, before: h("p", {}, `${row.name} of ${named(row.entity)}`) });
  const small = (action, text, row, click) => may(action) && h("button", { type: "button", class: "small", "aria-label": `${text} ${row.name} of ${named(row.entity)}`, click }, text);
  return h("div", {}, h("div", { class: "head" }, h("h1", {}, "Quotas"), button("Set quotas", "set_quotas", {}, { main: true, verb: "Set", fields })), await liveTable([
    { name: "Entity", value: (r) => named(r.entity), class: "name" }, { name: "Quota", value: (r) => r.name, class: "name mono" }, { name: "Limit", value: (r) => r.value, cell: (r) => MEANS[r.name]?.(r.value) ?? count(r.value), number: true },
    ...(!may("set_quotas") && !may("remove_quotas") ? [] : [{ name: "Actions", cell: (r) => h("div", { class: "buttons" }, small("set_quotas", "Change", r, () => change(r)), small("remove_quotas", "Remove", r, () => remove(r))) }]),
  ], read, { filter: "Filter quotas", start: may("set_quotas") && empty("Set a quota to limit a user or client. For example, `producer_byte_rate=1048576` allows 1 MiB/s per broker.") }));
}
