// The pages by the first part of their address, in the order of the menu: name, key after `g`, section, the action
// that reads their data, and module. A module has `show(rest, signal)`, which returns the content of the page, and
// `json(rest)`, the address of its data.
import { path } from "./dom.js";

const page = (name, key, section, reads, file) =>
  ({ name, key, section, reads, load: () => import(`./pages/${file}.js`) });

export const PAGES = {
  "": page("Cluster", "c", "Data", "describe_cluster", "cluster"),
  topics: page("Topics", "t", "Data", "list_topics", "topics"),
  groups: page("Groups", "g", "Data", "list_groups", "groups"),
  flow: page("Flow", "f", "Data", "describe_topic_flow", "flow"),
  schemas: page("Schemas", "s", "Data", "search_schemas", "schemas"),
  connectors: page("Connectors", "o", "Data", "list_connectors", "connectors"),
  sql: page("SQL", "q", "Data", "list_queries", "sql"),
  doctor: page("Doctor", "h", "Operations", "check_cluster", "doctor"),
  maintenance: page("Maintenance", "e", "Operations", "list_moves", "maintenance"),
  "client-traffic": page("Clients", "r", "Operations", "list_clients", "client-traffic"),
  "log-dirs": page("Storage", "l", "Operations", "list_log_dirs", "storage"),
  brokers: page("Configuration", "b", "Operations", "describe_broker_config", "configuration"),
  audit: page("Audit log", "i", "Operations", "search_audit_log", "audit"),
  acls: page("ACLs", "a", "Access", "list_acls", "acls"),
  users: page("Users", "u", "Access", "list_users", "users"),
  quotas: page("Quotas", "k", "Access", "list_quotas", "quotas"),
  transactions: page("Transactions", "x", "More", "list_transactions", "transactions"),
  delays: page("Delayed delivery", "w", "More", "list_delays", "delays"),
  "dead-letters": page("Dead letters", "d", "More", "list_dead_letter_topics", "letters"),
  links: page("Cluster links", "n", "More", "list_links", "links"),
  clients: page("Client metrics", "m", "More", "list_client_metrics", "clients"),
};

/** The type of resource that the second part of an address names. */
export const RESOURCES = { topics: "topic", flow: "topic", "dead-letters": "topic", groups: "group", schemas: "subject" };

/** The sections that are collapsed until the user opens them or one of their pages. */
export const COLLAPSED = ["Access", "More"];

/** The address of the JSON of a page whose module has none. */
export const usualJson = (first, rest) => path(first, ...rest);
