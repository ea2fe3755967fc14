//! Code that the simulator runs must not depend on tokio's random numbers, which no seed controls.

use super::source::{Tree, is_test};
use super::walls::code;

/// Code that never runs in a simulation, and the wrapper of the `watch` channel.
const EXEMPT: [&str; 9] = [
    "crates/connectors/",
    "crates/server/",
    "crates/tools/",
    "crates/testkit/src/guests",
    "crates/http/src/websocket.rs",
    "crates/env/src/real/",
    "crates/env/src/watch.rs",
    "crates/env/src/sim/watch.rs",
    // Only threads wait for its stop signal, and each is a task of its own.
    "crates/env/src/sim/task.rs",
];

pub(super) fn check(tree: &Tree) -> Vec<String> {
    let is_simulated = |path: &str| {
        !EXEMPT.iter().any(|exempt| path.starts_with(exempt)) && (!is_test(path) || path.contains("/tests/sim_"))
    };
    let mut complaints = Vec::new();
    for (path, text) in tree.rust("crates/").filter(|(path, _)| is_simulated(path)) {
        let mut lines = code(text).peekable();
        while let Some((number, line)) = lines.next() {
            let has_word = |word: &str| line.split(|c: char| !c.is_alphanumeric() && c != '_').any(|own| own == word);
            // A barrier waits on a `watch` channel.
            if line.contains("tokio::sync::") && (has_word("watch") || has_word("Barrier")) {
                complaints
                    .push(format!("{path}:{number}: tokio wakes waiters in a random order: use ottla_env::watch"));
            }
            if line.ends_with("select! {") && lines.peek().is_none_or(|(_, next)| next.trim() != "biased;") {
                complaints.push(format!("{path}:{number}: select! polls in a random order: begin with `biased;`"));
            }
        }
    }
    complaints
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_simulated_code_must_avoid_random_orders() {
        let complaints = |path, text| check(&Tree::of(&[(path, text)])).len();
        for text in ["use tokio::sync::{mpsc, watch};\n", "tokio::select! {\n    () = a => {}\n}\n"] {
            assert_eq!(complaints("crates/broker/src/a.rs", text), 1);
            assert_eq!(complaints("crates/simulator/tests/sim_cluster/a.rs", text), 1);
            assert_eq!(complaints("crates/server/src/a.rs", text), 0);
        }
        assert_eq!(complaints("crates/broker/src/a.rs", "use ottla_env::watch;\nselect! {\n    biased;\n}\n"), 0);
    }
}
