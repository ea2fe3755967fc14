//! Planted bugs: each patch applies to today's source, and a test looks for each bug.

use super::source::{Tree, is_test, without_tests};
use crate::planted::{apply, bugs, is_patch, target_of};

pub(super) fn check(tree: &Tree) -> Vec<String> {
    let mut complaints = Vec::new();
    for (path, patch) in tree.iter().filter(|(path, _)| is_patch(path)) {
        let applied = match target_of(patch).and_then(|source| tree.get(source)) {
            Some(source) => apply(patch, source).map(drop),
            None => Err("it names no file of the tree".to_owned()),
        };
        complaints.extend(applied.err().map(|complaint| format!("{path}: {complaint}")));
        // `sim deployment planted` takes its list from the patches.
        for bug in bugs(patch).filter(|_| !path.starts_with("crates/simulator/")) {
            let named = format!("\"{bug}\"");
            if !tree.rust("crates/").any(|(path, text)| is_test(path) && text.contains(&named)) {
                complaints.push(format!("{path}: no test looks for the planted bug {named}: name it in a test's list"));
            }
        }
    }
    for (path, text) in tree.rust("crates/").filter(|(path, _)| !is_test(path) && !path.starts_with("crates/env/")) {
        if without_tests(text).contains("planted::is(\"") {
            complaints.push(format!("{path}: a planted bug stands in the product: make it a patch in tests/planted/ of the crate whose test finds it"));
        }
    }
    complaints
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_patch_that_does_not_apply_and_a_bug_without_a_test_are_complaints() {
        let patch = "--- crates/a/src/lib.rs\n@@\n-f();\n+if !planted::is(\"no f\") { f(); }\n";
        let path = "crates/a/tests/planted/lib.patch";
        let with = |source, test| {
            check(&Tree::of(&[(path, patch), ("crates/a/src/lib.rs", source), ("crates/a/tests/sim_a.rs", test)]))
        };
        assert_eq!(with("f();\n", "const BUGS: [&str; 1] = [\"no f\"];\n"), Vec::<String>::new());
        assert!(with("g();\n", "\"no f\"")[0].contains("fits nowhere"));
        assert!(with("f();\n", "")[0].contains("no test looks for"));
    }
}
