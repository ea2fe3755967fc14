// ACLs.
import { api, empty, h, may, pill } from "../dom.js";
import { act, button } from "../act.js";
import { liveTable } from "../live.js";

const OPERATIONS = ["All", "Read", "Write", "Create", "Delete", "Alter", "Describe", "ClusterAction", "DescribeConfigs", "AlterConfigs", "IdempotentWrite"];
const KINDS = { Topic: "", Group: "group:", TransactionalId: "transactional-id:", DelegationToken: "delegation-token:", User: "user:" };
/** The resource as actions name it. A topic needs its type only if its name could mean something else. */
const resource = ({ resource_type: type, name }) => type === "Cluster" ? "cluster"
  : `${type === "Topic" && /^cluster$|:/.test(name) ? "topic:" : KINDS[type] ?? `${type}:`}${name}`;

export const show = () => acls().catch((error) => {
  if (!/authorizer/i.test(error.message)) throw error;
  return h("div", {}, h("h1", {}, "ACLs"), empty("This cluster has no authorizer (authorizer.class.name), so all clients have full access. `ottla security init DIR` sets up a node with users and ACLs."));
});

async function acls() {
  const remove = (acl) => act("remove_acl", {
    principal: acl.principal, operations: [acl.operation], resource: resource(acl), ...(acl.pattern_type === "Prefixed" && { prefixed: true }), ...(acl.permission === "Deny" && { deny: true }), host: acl.host,
  }, { verb: "Remove", fields: { prefixed: null, deny: null }, before: h("p", {}, sentence(acl)) });
  const add = button("Add ACL", "add_acl", {}, { main: true, verb: "Add", message: ({ warning }) => warning && `The ACL is added, but ${warning}.`, fields: { principal: { placeholder: "alice" }, operations: { placeholder: OPERATIONS.slice(1, 4).join("\n") }, resource: { placeholder: "orders" }, host: { placeholder: "*" } } });
  return h("div", {}, h("div", { class: "head" }, h("h1", {}, "ACLs"), add), await liveTable([
    { name: "Principal", value: (a) => a.principal, class: "name" }, { name: "Permission", value: (a) => a.permission, cell: (a) => pill(a.permission.toLowerCase(), a.permission === "Deny" ? "bad" : "good") },
    { name: "Operation", value: (a) => a.operation }, { name: "Resource", value: resource, cell: (a) => [resource(a), a.pattern_type === "Prefixed" && h("span", { class: "muted" }, " (prefix)")], class: "name" },
    { name: "From", value: (a) => a.host, cell: (a) => a.host === "*" ? "everywhere" : a.host, wide: true },
    ...(!may("remove_acl") ? [] : [{ name: "Actions", cell: (a) => h("button", { type: "button", class: "small", "aria-label": `Remove: ${sentence(a)}`, click: () => remove(a) }, "Remove") }]),
  ], () => api("/acls"), { filter: "Filter ACLs", start: add && empty("Add an ACL to grant a user access. A consumer needs Read on its topic and its group; a producer needs Write on its topic.") }));
}

const sentence = (acl) => `${acl.principal} ${acl.permission === "Deny" ? "may not" : "may"} ${acl.operation} ${resource(acl)}`;
