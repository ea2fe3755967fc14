//! The example applications are short, and their guides show them unchanged.

use super::source::Tree;

const MAX_LINES: usize = 60;

/// Each program, and the page that shows it.
const GUIDES: [(&str, &str); 3] = [
    ("examples/applications/src/bin/concurrent_consumer.rs", "docs/use/rust-client.md"),
    ("examples/applications/src/bin/order_totals.rs", "docs/use/typed-records.md"),
    ("examples/applications/src/bin/custom_sink.rs", "docs/use/custom-connectors.md"),
];

pub(super) fn check(tree: &Tree) -> Vec<String> {
    GUIDES.iter().filter_map(|(program, page)| complaint(tree, program, page)).collect()
}

fn complaint(tree: &Tree, program: &str, page: &str) -> Option<String> {
    let Some(code) = tree.get(program) else { return Some(format!("{program}: no such file")) };
    let lines = code.lines().count();
    if lines > MAX_LINES {
        return Some(format!("{program}: {lines} lines, at most {MAX_LINES}"));
    }
    let is_shown = tree.get(page).is_some_and(|text| text.contains(&format!("```rust\n{code}```\n")));
    (!is_shown).then(|| format!("{page}: no Rust block equals {program}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_program_must_be_short_and_equal_to_a_block_of_its_page() {
        let accepts = |lines: usize, shown: usize| {
            let (code, page) = ("x\n".repeat(lines), format!("```rust\n{}```\n", "x\n".repeat(shown)));
            complaint(&Tree::of(&[("a.rs", &code), ("a.md", &page)]), "a.rs", "a.md").is_none()
        };
        assert!(accepts(MAX_LINES, MAX_LINES));
        assert!(!accepts(MAX_LINES + 1, MAX_LINES + 1));
        assert!(!accepts(2, 1) && !accepts(2, 3));
    }
}
