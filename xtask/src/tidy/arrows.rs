//! Arrows: which crate may use which, read from the manifests.

use super::source::Tree;

/// Each crate with those of ours that it may depend on, beside those that have a rule of their own (below).
/// The order is that of the layers; an entry here without a crate in the tree, and the reverse, is a complaint.
const ARROWS: [(&str, &[&str]); 43] = [
    ("protocol", &[]),
    ("protocol-gen", &[]),
    ("env", &[]),
    ("metrics", &[]),
    ("config", &[]),
    ("pattern", &[]),
    ("gssapi", &[]),
    ("audit", &[]),
    ("security", &["gssapi"]),
    ("storage", &[]),
    ("metadata", &[]),
    ("client", &["security"]),
    ("http", &["audit", "security"]),
    ("object-store", &["http", "security"]),
    ("remote-log", &["client", "object-store", "security"]),
    ("journal", &["client"]),
    ("link", &["client", "metadata", "security"]),
    ("delay", &["client", "http"]),
    ("schemas", &[]),
    ("records", &["client", "connect-api", "registry-client", "schemas"]),
    ("admin", &["balance", "delay", "coordinator", "metadata", "client", "http", "security"]),
    ("actions", &["admin", "audit", "balance", "delay", "link", "records", "client", "http"]),
    ("console", &["actions", "admin", "audit", "records", "client", "http", "security"]),
    ("schema-registry", &["audit", "client", "http", "journal", "schemas"]),
    ("connect-api", &["schemas"]),
    ("registry-client", &["connect-api", "client", "http", "schemas"]),
    ("rest-proxy", &["admin", "audit", "connect-api", "registry-client", "client", "http", "schemas"]),
    ("connectors", &["connect-api", "client", "http", "object-store", "schemas", "security"]),
    ("connect-worker", &["audit", "connect-api", "connectors", "registry-client", "client", "http", "schemas"]),
    ("connect", &["connect-worker", "connect-api", "client", "schemas"]),
    ("streams", &["client"]),
    ("serde", &["streams", "connect-api", "registry-client", "schemas", "client"]),
    ("sql", &["audit", "streams", "connect-api", "registry-client", "schemas", "client", "http", "journal"]),
    ("backup", &["client", "link", "object-store", "schema-registry", "storage"]),
    ("balance", &["client"]),
    ("tools", &["admin", "balance", "metadata", "client", "security"]),
    ("coordinator", &["metadata"]),
    ("controller", &["metadata", "storage", "client", "security"]),
    ("broker", &["audit", "coordinator", "remote-log", "storage", "metadata", "client", "security"]),
    (
        "node",
        &[
            "admin",
            "audit",
            "delay",
            "link",
            "balance",
            "broker",
            "remote-log",
            "console",
            "schema-registry",
            "registry-client",
            "rest-proxy",
            "sql",
            "http",
            "controller",
            "storage",
            "metadata",
            "client",
            "security",
        ],
    ),
    (
        "server",
        &[
            "actions",
            "admin",
            "audit",
            "node",
            "delay",
            "link",
            "backup",
            "balance",
            "broker",
            "console",
            "schema-registry",
            "rest-proxy",
            "sql",
            "connect",
            "connect-api",
            "connect-worker",
            "records",
            "registry-client",
            "remote-log",
            "serde",
            "streams",
            "http",
            "tools",
            "controller",
            "coordinator",
            "storage",
            "metadata",
            "client",
            "security",
        ],
    ),
    (
        "simulator",
        &[
            "node",
            "admin",
            "sql",
            "streams",
            "connect",
            "connect-api",
            "delay",
            "remote-log",
            "controller",
            "storage",
            "metadata",
            "client",
            "http",
            "security",
            "testkit",
        ],
    ),
    (
        "testkit",
        &[
            "server",
            "node",
            "broker",
            "console",
            "schema-registry",
            "rest-proxy",
            "sql",
            "connect",
            "connect-api",
            "tools",
            "controller",
            "coordinator",
            "storage",
            "metadata",
            "client",
            "security",
        ],
    ),
];

pub(super) fn check(tree: &Tree) -> Vec<String> {
    let mut complaints = Vec::new();
    for name in tree.crates() {
        let Some(allowed) = allowed(name) else {
            complaints.push(format!("crates/{name}: no arrows are drawn for it in xtask/src/tidy/arrows.rs"));
            continue;
        };
        let manifest = tree.get(&format!("crates/{name}/Cargo.toml")).unwrap_or_default();
        for (section, dependency) in dependencies(manifest) {
            if !may(name, &allowed, section, dependency) {
                complaints
                    .push(format!("crates/{name}/Cargo.toml: [{section}] ottla-{dependency} goes against the arrows"));
            }
        }
    }
    complaints
}

fn allowed(name: &str) -> Option<Vec<&'static str>> {
    let own = ARROWS.iter().find(|(crate_name, _)| *crate_name == name)?.1;
    let mut allowed = own.to_vec();
    if !["protocol", "protocol-gen", "env", "metrics", "config", "pattern"].contains(&name) {
        allowed.extend(["protocol", "metrics", "config", "pattern", "env"]);
    }
    Some(allowed)
}

fn may(name: &str, allowed: &[&str], section: &str, dependency: &str) -> bool {
    match (section, dependency) {
        // The generator is for protocol alone: at build time, and in the test that reads the definitions again.
        (_, "protocol-gen") => name == "protocol" && section != "dependencies",
        ("build-dependencies", _) => false,
        // Tests may use the testkit and whatever lies below their own crate's layer.
        ("dev-dependencies", "testkit" | "env" | "protocol") => true,
        // Its tests enable its own optional features.
        ("dev-dependencies", "serde") if name == "serde" => true,
        // A worker runs the connectors that are tested.
        ("dev-dependencies", "connect") if name == "connectors" => true,
        // Fixed plans back up and restore whole nodes, and link clusters.
        ("dev-dependencies", "backup" | "link") if name == "simulator" => true,
        _ => allowed.contains(&dependency),
    }
}

/// The `ottla-...` lines of a manifest with the section that they stand in.
pub(super) fn dependencies(manifest: &str) -> Vec<(&str, &str)> {
    let mut section = "";
    let mut found = Vec::new();
    for line in manifest.lines().map(str::trim) {
        if let Some(name) = line.strip_prefix('[') {
            section = name.trim_end_matches(']').rsplit('.').next().unwrap_or_default();
        } else if section.ends_with("dependencies")
            && let Some(rest) = line.strip_prefix("ottla-")
        {
            found.push((section, rest.split(['.', ' ', '=']).next().unwrap_or_default()));
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    fn complain(name: &str, manifest: &str) -> Vec<String> {
        check(&Tree::of(&[(&format!("crates/{name}/Cargo.toml"), manifest)]))
    }

    #[test]
    fn an_arrow_may_point_down_only() {
        assert!(complain("broker", "[dependencies]\nottla-storage.workspace = true\n").is_empty());
        assert!(complain("storage", "[dependencies]\nottla-env.workspace = true\n").is_empty());
        assert_eq!(complain("storage", "[dependencies]\nottla-broker.workspace = true\n").len(), 1);
        assert_eq!(complain("broker", "[dependencies]\nottla-testkit.workspace = true\n").len(), 1);
        assert!(complain("broker", "[dev-dependencies]\nottla-testkit.workspace = true\n").is_empty());
        assert_eq!(complain("env", "[target.'cfg(unix)'.dependencies]\nottla-protocol = { path = \"x\" }\n").len(), 1);
        assert_eq!(complain("attic", "").len(), 1, "a crate that nobody drew");
    }
}
