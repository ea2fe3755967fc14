//! Walls: what a crate must not name. clippy.toml bans the calls; here are the crates, and the ways around clippy.

use super::source::{Tree, is_test, without_tests};

/// A word that must not appear in the code (tests apart) below a folder, and why.
const WALLS: [(&str, &[&str], &str); 9] = [
    ("crates/protocol/src/", &["tokio", "std::fs", "std::net::Tcp"], "protocol is bytes in, bytes out: it never waits"),
    (
        "crates/coordinator/src/",
        &["tokio", "ottla_env", "std::fs", "std::net::Tcp"],
        "coordinators decide and never do",
    ),
    (
        "crates/controller/src/raft/",
        &["tokio", "ottla_env", "ottla_storage", "std::fs", "std::net::Tcp", "tracing::"],
        "the KRaft core is a pure state machine",
    ),
    (
        "crates/metadata/src/",
        &["tokio", "ottla_env", "std::fs", "std::net::Tcp"],
        "metadata is what a node knows, not what it does",
    ),
    (
        "crates/storage/src/",
        &["tokio", "ottla_metadata"],
        "storage knows offsets and batches; never requests, replicas, groups or raft",
    ),
    ("crates/client/src/", &["ottla_broker", "ottla_storage"], "the client knows the wire only"),
    ("crates/broker/src/", &["ottla_controller"], "the broker reaches a controller through ControllerChannel alone"),
    ("crates/actions/src/", &["HttpServer", "Incoming"], "front ends serve requests; actions take arguments"),
    (
        "crates/server/src/",
        &["ottla_console::"],
        "the command line and MCP use ottla_actions, and only start the console",
    ),
];

/// Files that may use one word of [`WALLS`].
const EXEMPT: [(&str, &str); 1] = [("crates/server/src/cli/console.rs", "ottla_console::")];

/// Where the bans of clippy.toml may be lifted: `env`, what is not part of the product, and the one reader to
/// which a short read is welcome.
const LIFTED: [&str; 7] = [
    "crates/env/",
    "xtask/",
    "crates/testkit/",
    "fuzz/",
    "bench/",
    "crates/protocol-gen/",
    "crates/protocol/src/compression/decompressor.rs",
];

/// Where a regular expression is compiled, after a budget has paid for it.
const BUDGETED: [&str; 1] = ["crates/pattern/"];

pub(super) fn check(tree: &Tree) -> Vec<String> {
    let mut complaints = Vec::new();
    for (below, words, why) in WALLS {
        for (path, text) in tree.rust(below).filter(|(path, _)| !is_test(path)) {
            for (number, line) in code(without_tests(text)).filter(|(_, line)| !is_probe(line)) {
                for word in words.iter().filter(|word| line.contains(**word) && !EXEMPT.contains(&(path, **word))) {
                    complaints.push(format!("{path}:{number}: {word}: {why}"));
                }
            }
        }
    }
    complaints.extend(lifted_bans(tree));
    complaints.extend(unbounded_patterns(tree));
    complaints.extend(oracle(tree));
    complaints
}

/// A probe has no effect on its caller, so pure code may have one.
fn is_probe(line: &str) -> bool {
    line.trim_start().starts_with("ottla_env::probe")
}

/// `allow(clippy::disallowed_...)` outside `env`.
fn lifted_bans(tree: &Tree) -> Vec<String> {
    let product =
        |path: &str| !LIFTED.iter().any(|free| path.starts_with(free)) && !is_test(path) && !path.ends_with("build.rs");
    let mut complaints = Vec::new();
    for (path, text) in tree.rust("").filter(|(path, _)| product(path)) {
        for (number, line) in code(without_tests(text)).filter(|(_, line)| line.contains("clippy::disallowed_")) {
            complaints.push(format!("{path}:{number}: a ban of clippy.toml is lifted: {}", line.trim()));
        }
    }
    complaints
}

/// Regular expressions that are compiled without a budget of `ottla-pattern`.
fn unbounded_patterns(tree: &Tree) -> Vec<String> {
    let is_compiling = |line: &str| line.contains("Regex::new") || line.contains("RegexBuilder");
    let product = |path: &str| !BUDGETED.iter().any(|place| path.starts_with(place)) && !is_test(path);
    let mut complaints = Vec::new();
    for (path, text) in tree.rust("crates/").filter(|(path, _)| product(path)) {
        for (number, _) in code(without_tests(text)).filter(|(_, line)| is_compiling(line)) {
            complaints.push(format!("{path}:{number}: ottla-pattern compiles regular expressions, within a budget"));
        }
    }
    complaints
}

/// The oracle of the codec is a dev-dependency of protocol, and nothing else anywhere.
fn oracle(tree: &Tree) -> Vec<String> {
    let mut complaints = Vec::new();
    for (path, text) in tree.iter().filter(|(path, _)| path.ends_with("/Cargo.toml")) {
        let mut section = "";
        for line in text.lines() {
            if line.starts_with('[') {
                section = line;
            }
            let fine = path == "crates/protocol/Cargo.toml" && section == "[dev-dependencies]";
            if line.starts_with("kafka-protocol") && !fine {
                complaints.push(format!(
                    "{path}: kafka-protocol is the codec's oracle in protocol's tests, and nothing else"
                ));
            }
        }
    }
    complaints
}

/// Lines that are not comments, numbered from 1.
pub(super) fn code(text: &str) -> impl Iterator<Item = (usize, &str)> {
    text.lines().enumerate().map(|(i, line)| (i + 1, line)).filter(|(_, line)| !line.trim_start().starts_with("//"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_command_that_starts_the_console_imports_it() {
        let complaints = |path: &str| check(&Tree::of(&[(path, "use ottla_console::Options;\n")])).len();
        assert_eq!(complaints("crates/server/src/cli/console.rs"), 0);
        assert_eq!(complaints("crates/server/src/cli/audit.rs"), 1);
        assert_eq!(complaints("crates/server/src/cli/mcp/tools.rs"), 1);
    }

    #[test]
    fn a_wall_stops_code_and_lets_comments_and_tests_pass() {
        let tree = Tree::of(&[
            (
                "crates/coordinator/src/a.rs",
                "//! no tokio here\nuse tokio::sync;\n#[cfg(test)]\nmod tests {\nuse tokio::x;\n}\n",
            ),
            ("crates/coordinator/src/tests.rs", "use tokio::sync;\n"),
            ("crates/broker/src/b.rs", "#[allow(clippy::disallowed_methods)]\n"),
            ("crates/broker/src/d.rs", "let regex = Regex::new(text);\n"),
            ("crates/pattern/src/e.rs", "let regex = Regex::new(text);\n"),
            ("crates/env/src/c.rs", "#[allow(clippy::disallowed_methods)]\n"),
            ("crates/broker/Cargo.toml", "[dev-dependencies]\nkafka-protocol.workspace = true\n"),
            ("crates/protocol/Cargo.toml", "[dev-dependencies]\nkafka-protocol.workspace = true\n"),
        ]);
        let complaints = check(&tree);
        assert_eq!(complaints.len(), 4, "{complaints:?}");
        assert!(complaints[0].starts_with("crates/coordinator/src/a.rs:2: tokio"));
        assert!(complaints[1].starts_with("crates/broker/src/b.rs:1"));
        assert!(complaints[2].starts_with("crates/broker/src/d.rs:1: ottla-pattern"));
        assert!(complaints[3].starts_with("crates/broker/Cargo.toml"));
    }
}
