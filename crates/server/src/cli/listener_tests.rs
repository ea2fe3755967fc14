//! The listeners of a node and of the commands that are servers: who comes in, as whom, and within which bounds.
//! `OTTLA_WRITE_DOCS=1` (`cargo xtask docs`) writes them into `docs/operate/security.md`. A listener or a bound that
//! the program has and this table has not fails a test.

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::path::{Path, PathBuf};

use clap::CommandFactory as _;
use ottla_env::share::{Limits, Share};
use ottla_http::Budget;
use ottla_metadata::config::broker;
use ottla_metadata::config::row::Served;

use crate::Ottla;

/// A listener, or those of one kind.
struct Listener {
    serves: &'static str,
    /// The property with its address in a node.
    property: Option<&'static str>,
    /// The commands that have it by themselves.
    commands: &'static [&'static str],
    /// The code that opens it.
    opened_in: &'static [&'static str],
    /// Who may come in.
    admits: &'static str,
    /// As whom a request acts.
    acts_as: &'static str,
}

const LISTENERS: &[Listener] = &[
    Listener {
        serves: "Kafka clients and brokers",
        property: Some("listeners"),
        commands: &[],
        opened_in: &["node/src/listeners.rs"],
        admits: "depends on the listener's protocol: anyone (PLAINTEXT, SSL), clients with a certificate (`ssl.client.auth=required`), or authenticated users (SASL)",
        acts_as: "`User:ANONYMOUS`, the name in the certificate, or the user",
    },
    Listener {
        serves: "the controller quorum",
        property: Some("controller.listener.names"),
        commands: &[],
        opened_in: &["node/src/listeners.rs"],
        admits: "as above",
        acts_as: "as above; requests between nodes require ClusterAction",
    },
    Listener {
        serves: "health checks: `/livez`, `/readyz`, `/healthz`",
        property: Some(CONSOLE),
        commands: &[],
        opened_in: &["console/src/server.rs"],
        admits: "anyone",
        acts_as: "none: it only reports the node's state",
    },
    Listener {
        serves: "metrics",
        property: Some(CONSOLE),
        commands: &[],
        opened_in: &["console/src/server.rs"],
        admits: "Kafka's users, or [anyone](../operate/http-servers.md#metrics) if you configured the listener so",
        acts_as: "none: it only reports the node's state",
    },
    Listener {
        serves: "the console",
        property: Some(CONSOLE),
        commands: &[],
        opened_in: &["console/src/server.rs"],
        admits: "Kafka's users, under one of the node's host names (`ottla.console.hosts`); `ottla.console.access` limits what they can do",
        acts_as: "the browser's user, through one of the node's Kafka listeners",
    },
    Listener {
        serves: "the schema registry",
        property: Some("ottla.schema.registry.listener"),
        commands: &[],
        opened_in: &["schema-registry/src/registry.rs"],
        admits: GUARDED,
        acts_as: "the user, or the node if authentication is not configured",
    },
    Listener {
        serves: "the REST proxy",
        property: Some("ottla.rest.listener"),
        commands: &[],
        opened_in: &["node/src/rest_proxy.rs"],
        admits: GUARDED,
        acts_as: "the user, or the node if authentication is not configured",
    },
    Listener {
        serves: "SQL",
        property: Some("ottla.sql.listener"),
        commands: &[],
        opened_in: &["node/src/sql.rs"],
        admits: GUARDED,
        acts_as: "the user, or the node if authentication is not configured; persistent queries run as the node",
    },
    Listener {
        serves: "PostgreSQL clients of SQL",
        property: Some("ottla.sql.postgres.listener"),
        commands: &[],
        opened_in: &["node/src/sql.rs"],
        admits: "as above; a password requires TLS or loopback",
        acts_as: "as above",
    },
    Listener {
        serves: "standalone schema registry, REST proxy and SQL server",
        property: None,
        commands: &["schema-registry", "rest-proxy", "sql-server"],
        opened_in: &["schema-registry/src/registry.rs", "rest-proxy/src/server.rs", "sql/src/server/mod.rs"],
        admits: "anyone, or authenticated users if authentication is configured",
        acts_as: "the Kafka user in the server's properties",
    },
    Listener {
        serves: "the REST API of a Connect worker",
        property: None,
        commands: &["connect"],
        opened_in: &["connect-worker/src/runtime/worker.rs"],
        admits: "anyone, or authenticated users if authentication is configured",
        acts_as: "the Kafka user in the worker's properties",
    },
    Listener {
        serves: "the [embedded Connect worker](../use/connect.md#embedded-worker) of a development node",
        property: None,
        commands: &[],
        opened_in: &["connect-worker/src/runtime/embedded.rs"],
        admits: "anyone on the same host",
        acts_as: "`User:ANONYMOUS`",
    },
    Listener {
        serves: "metrics and health of a standalone server for delayed delivery",
        property: None,
        commands: &["delay server"],
        opened_in: &["delay/src/server.rs"],
        admits: "anyone, or authenticated users if authentication is configured",
        acts_as: "none: it only reports the server's state",
    },
    Listener {
        serves: "the multi-cluster console",
        property: None,
        commands: &["console"],
        opened_in: &["console/src/clusters.rs"],
        admits: "users from `users.file` or the identity provider; local browsers if `listeners` is not set",
        acts_as: "the Kafka user in the cluster's properties, restricted by the console user's roles",
    },
    Listener {
        serves: "the services of a development cluster",
        property: None,
        commands: &["dev", "demo"],
        opened_in: &["server/src/cli/dev/forwarder.rs"],
        admits: "those on the same host whom the service of the node admits",
        acts_as: "as in that service",
    },
    Listener {
        serves: "machines joining a secured cluster",
        property: None,
        commands: &["security invite"],
        opened_in: &["server/src/cli/security/invite.rs"],
        admits: "one machine with the token, while the command runs",
        acts_as: "the cluster's CA, which signs a certificate for one node",
    },
];

const CONSOLE: &str = "ottla.http.listener";

/// Who gets into a server of a node that is a client of the cluster.
const GUARDED: &str = "authenticated users, clients with a certificate, or [anyone](../operate/http-servers.md#servers-without-users) if a Kafka listener at that address admits anyone";

/// Files that bind a port only to see whether it is free, or to test a handshake.
const PROBES: [&str; 4] = [
    "node/src/http_config.rs",
    "server/src/cli/migrate/peers.rs",
    "server/src/free_ports.rs",
    "server/src/serve/founding.rs",
];

/// What opens a listener.
const OPENINGS: [&str; 5] =
    ["TcpListener::bind", "Listening::bind(", "HttpServer::start(", "HttpServer::serve(", "on_demand::start::<"];

/// A bound of the Kafka listeners: what is counted, and the properties that limit it.
const KAFKA_BOUNDS: &[(&str, &[&str])] = &[
    ("connections", &["max.connections"]),
    ("connections per IP address", &["max.connections.per.ip", "max.connections.per.ip.overrides"]),
    ("new connections per second", &["max.connection.creation.rate"]),
    ("idle time", &["connections.max.idle.ms"]),
    ("time until a client must reauthenticate", &["connections.max.reauth.ms"]),
    ("bytes per request", &["socket.request.max.bytes"]),
    ("total bytes of requests and responses", &["queued.max.request.bytes"]),
    ("partitions per request", &["max.request.partition.size.limit"]),
    ("fetch sessions", &["max.incremental.fetch.session.cache.slots"]),
];

/// Properties with these words limit what clients take from a Kafka listener.
const LIMITING: [&str; 5] = ["max.connection", "connections.max", "queued.max", "socket.request.max", "max.request."];

/// What is counted of each HTTP server in a node, by the names of the metric `ottla_http_server_in_use`.
const HTTP_BOUNDS: &[(&str, &str)] = &[
    (
        "connections",
        "1/32 of the process's file descriptors, up to 512. The longest-idle connection is closed to make room for a new one",
    ),
    ("request bytes", "64 MiB for request bodies"),
    (
        "memory bytes",
        "`memory.max.bytes` prefixed with the listener property, such as `ottla.sql.listener.memory.max.bytes`",
    ),
    ("client connections", "1/32 of the file descriptors for connections that the server opens"),
    ("blocking tasks", "8"),
    ("threads", "32"),
];

/// Around the tables in the page.
const BEGIN: &str = "<!-- listeners: written by cargo xtask docs -->\n";
const END: &str = "<!-- end of the listeners -->\n";

fn tables() -> String {
    let mut text = "| listener | who can connect | principal for requests |\n|---|---|---|\n".to_owned();
    for Listener { serves, property, commands, admits, acts_as, .. } in LISTENERS {
        let commands = commands.iter().map(|command| format!("ottla {command}"));
        let names = property.map(str::to_owned).into_iter().chain(commands);
        let names = names.map(|name| format!("`{name}`")).collect::<Vec<_>>().join(", ");
        let names = if names.is_empty() { names } else { format!(" ({names})") };
        writeln!(text, "| {serves}{names} | {admits} | {acts_as} |").unwrap();
    }
    text.push_str("\n| limit on Kafka listeners | property | default |\n|---|---|---|\n");
    for (counted, properties) in KAFKA_BOUNDS {
        let names = properties.iter().map(|name| format!("`{name}`")).collect::<Vec<_>>().join(", ");
        let default = broker::row(properties[0]).expect("a property").default_in_words();
        writeln!(text, "| {counted} | {names} | {default} |").unwrap();
    }
    text.push_str("\n| resource per embedded HTTP server | limit |\n|---|---|\n");
    for (counted, most) in HTTP_BOUNDS {
        writeln!(text, "| {counted} | {most} |").unwrap();
    }
    text
}

#[test]
#[allow(clippy::disallowed_methods, reason = "a test reads and writes the tree")]
fn the_page_of_security_has_the_listeners() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/operate/security.md");
    let page = std::fs::read_to_string(&path).unwrap();
    let (before, rest) = page.split_once(BEGIN).expect("the page has a place for the tables");
    let (written, after) = rest.split_once(END).expect("the place has an end");
    if std::env::var_os("OTTLA_WRITE_DOCS").is_some() {
        std::fs::write(&path, [before, BEGIN, "\n", &tables(), "\n", END, after].concat()).unwrap();
        return;
    }
    assert!(
        written.trim() == tables().trim(),
        "docs/operate/security.md differs from the listeners: run `cargo xtask docs`"
    );
}

#[test]
fn every_listener_of_a_node_and_every_command_has_its_row() {
    let properties: BTreeSet<&str> = LISTENERS.iter().filter_map(|listener| listener.property).collect();
    let is_listener = |name: &str| name.starts_with("ottla.") && name.ends_with(".listener");
    for name in broker::rows().map(|row| row.name).filter(|name| is_listener(name)) {
        assert!(properties.contains(name), "{name} has no row");
    }
    assert!(properties.iter().all(|name| broker::row(name).is_some()));
    let program = Ottla::command();
    for command in LISTENERS.iter().flat_map(|listener| listener.commands) {
        let found = command.split(' ').try_fold(&program, |program, word| program.find_subcommand(word));
        assert!(found.is_some(), "there is no `ottla {command}`");
    }
}

/// Reads the code: whatever opens a listener has to be in the table.
#[test]
fn every_place_that_opens_a_listener_has_its_row() {
    let crates = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let known: BTreeSet<&str> =
        LISTENERS.iter().flat_map(|listener| listener.opened_in).chain(&PROBES).copied().collect();
    let mut found = BTreeSet::new();
    for file in sources(&crates) {
        let name = file.strip_prefix(&crates).unwrap().display().to_string();
        // `env` has the sockets, `http` the servers, and the testkit is no part of the program.
        let is_below = ["env/", "http/", "testkit/"].iter().any(|part| name.starts_with(part));
        if is_below || name.contains("tests") || name == "connectors/src/testing.rs" {
            continue;
        }
        let text = ottla_env::fs::read_to_string(&file).unwrap();
        let code = text.split("#[cfg(test)]").next().unwrap_or_default();
        if OPENINGS.iter().any(|opening| code.contains(opening)) {
            assert!(known.contains(&*name), "{name} opens a listener that has no row");
            found.insert(name);
        }
    }
    let gone: Vec<&&str> = known.iter().filter(|name| !found.contains(**name)).collect();
    assert!(gone.is_empty(), "these open no listener: {gone:?}");
}

/// The sources of all crates.
fn sources(crates: &Path) -> Vec<PathBuf> {
    let mut found = Vec::new();
    let mut left: Vec<PathBuf> =
        ottla_env::fs::read_dir(crates).unwrap().into_iter().map(|entry| crates.join(entry.name).join("src")).collect();
    while let Some(directory) = left.pop() {
        for entry in ottla_env::fs::read_dir(&directory).unwrap_or_default() {
            let path = directory.join(&entry.name);
            if entry.is_dir {
                left.push(path);
            } else if entry.name.ends_with(".rs") {
                found.push(path);
            }
        }
    }
    found
}

#[test]
fn every_bound_has_its_row() {
    let named: BTreeSet<&str> = KAFKA_BOUNDS.iter().flat_map(|(_, properties)| *properties).copied().collect();
    let limits = |name: &str| LIMITING.iter().any(|words| name.starts_with(words));
    for row in broker::rows().filter(|row| limits(row.name) && matches!(row.served, Served::Yes { .. })) {
        assert!(named.contains(row.name), "{} limits clients and has no row", row.name);
    }
    for name in named {
        let served = broker::row(name).map(|row| row.served);
        assert!(matches!(served, Some(Served::Yes { .. })), "{name} has no effect");
    }
    let share = Share::new("a server", Limits { blocking: 1, connections: 1, threads: 1 });
    let counted: Vec<&str> = Budget::new(share, 1 << 20).in_use().iter().map(|row| row.resource).collect();
    assert_eq!(HTTP_BOUNDS.iter().map(|(counted, _)| *counted).collect::<Vec<_>>(), counted);
}
