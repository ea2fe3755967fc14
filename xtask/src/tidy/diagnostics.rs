//! `docs/reference/diagnostics.md` has exactly the diagnostic codes that the crates can report. `OTTLA_WRITE_DOCS=1`
//! (`cargo xtask docs`) writes it from `diagnostics.txt` and the sources, which keeps the texts out of the binary.
//!
//! In `diagnostics.txt`, a line `@code | meaning | remedy` becomes a table row, and other lines are copied. A row
//! without a remedy gets those of the `Warning` constants with its code.

use std::collections::{BTreeMap, BTreeSet};

use super::source::{Tree, is_test, without_tests};

const PAGE: &str = "docs/reference/diagnostics.md";
const TEMPLATE: &str = include_str!("diagnostics.txt");
const CONSTRUCTORS: [&str; 4] = ["Diagnostic::warning(", "Finding::serious(", "Finding::warning(", "Finding::advice("];
/// The functions and methods whose first argument is a code.
const FUNCTIONS: [&str; 7] = ["warning(", "serious(", "advice(", "warn(", "warnings(", "warnings_of(", "difference("];
const METHODS: [&str; 3] = [".report(", ".report_many(", ".with_deletion_code("];
/// The files that pass a variable to a constructor. Its value comes from another process, from one of the calls above,
/// from a `code` field, or from the first element of a tuple in the same file.
const INDIRECT: [&str; 14] = [
    "crates/admin/src/doctor/checks/queues.rs",
    "crates/admin/src/doctor/collect/connectors.rs",
    "crates/backup/src/restore.rs",
    "crates/backup/src/restore/groups.rs",
    "crates/backup/src/restore/select.rs",
    "crates/connect-api/src/warnings.rs",
    "crates/env/src/diagnostic.rs",
    "crates/schema-registry/src/import.rs",
    "crates/schema-registry/src/import/settings.rs",
    "crates/server/src/config_providers.rs",
    "crates/sql/src/causes.rs",
    "crates/sql/src/server/pull/checks.rs",
    "crates/sql/src/server/reports.rs",
    "crates/sql/src/server/warnings.rs",
];

/// The codes in the sources.
#[derive(Default)]
struct Codes<'a> {
    all: BTreeSet<&'a str>,
    /// The messages and remedies of the `Warning` constants.
    remedies: BTreeMap<&'a str, Vec<(&'a str, &'a str)>>,
    /// The files whose codes may have been missed.
    unreadable: Vec<&'a str>,
}

impl<'a> Codes<'a> {
    fn read(tree: &'a Tree) -> Self {
        let sources = tree.rust("crates/").filter(|(path, _)| path.contains("/src/") && !is_test(path));
        let sources: Vec<(&str, &str)> = sources.map(|(path, text)| (path, without_tests(text))).collect();
        let mut codes = Self::default();
        for &(path, text) in &sources {
            let code = |rest: &'a str| argument(rest, text, &sources);
            for function in FUNCTIONS {
                codes.all.extend(after(text, function, is_identifier).filter_map(code));
            }
            for method in METHODS {
                // The argument of `SOME_WARNING.report` is a subject.
                codes.all.extend(after(text, method, |last| last.is_ascii_uppercase()).filter_map(code));
            }
            if text.contains("Warning") || text.contains("Diagnostic") {
                for rest in after(text, "code: ", is_identifier) {
                    if let Some(found) = code(rest) {
                        codes.add_constant(found, rest.split("};").next().unwrap_or_default());
                    }
                }
            }
            if INDIRECT.contains(&path) {
                let tuples = after(text, "(", |last| is_identifier(last) || last == '!').filter_map(literal);
                codes.all.extend(tuples.filter(|first| is_code(first) && first.contains(['_', '-'])));
            } else if CONSTRUCTORS.iter().any(|call| text.split(*call).skip(1).any(|rest| code(rest).is_none())) {
                codes.unreadable.push(path);
            }
        }
        codes
    }

    fn add_constant(&mut self, code: &'a str, fields: &'a str) {
        self.all.insert(code);
        let field = |name: &str| literal(fields.split_once(name)?.1);
        if let (Some(message), Some(remedy)) = (field("message:"), field("remedy:")) {
            self.remedies.entry(code).or_default().push((message, remedy));
        }
    }

    /// The remedy of a code's constants, or each message with its remedy if they differ.
    fn remedy(&self, code: &str) -> Option<String> {
        let all = self.remedies.get(code)?;
        let first = all.first()?.1;
        if all.iter().all(|(_, remedy)| *remedy == first) {
            return Some(markdown(first));
        }
        let causes: Vec<String> =
            all.iter().map(|(message, remedy)| format!("*{}:* {}", markdown(message), markdown(remedy))).collect();
        Some(causes.join("<br>"))
    }
}

fn is_identifier(character: char) -> bool {
    character.is_ascii_alphanumeric() || character == '_'
}

fn is_code(text: &str) -> bool {
    text.starts_with(|first: char| first.is_ascii_lowercase())
        && text.chars().all(|c| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '_' || c == '-')
}

/// The text after each occurrence of `marker`, unless the character before it is excluded.
fn after<'a>(text: &'a str, marker: &'static str, is_excluded: fn(char) -> bool) -> impl Iterator<Item = &'a str> {
    text.match_indices(marker)
        .filter(move |(at, _)| !text[..*at].ends_with(is_excluded))
        .map(move |(at, _)| &text[at + marker.len()..])
}

/// The string literal with which a text begins.
fn literal(text: &str) -> Option<&str> {
    text.trim_start().strip_prefix('"')?.split('"').next()
}

/// The code with which `rest` begins: a literal, or a constant of the same file or else of any other.
fn argument<'a>(rest: &'a str, file: &'a str, sources: &[(&'a str, &'a str)]) -> Option<&'a str> {
    let constant = || {
        let path = rest.trim_start().split(|c: char| !is_identifier(c) && c != ':').next()?;
        let name = path.rsplit(':').next()?;
        if name.is_empty() || !name.chars().all(|c| c.is_ascii_uppercase() || c == '_') {
            return None;
        }
        let definition = format!("const {name}: &str =");
        let mut files = std::iter::once(file).chain(sources.iter().map(|(_, text)| *text));
        literal(files.find_map(|text| text.split_once(definition.as_str()))?.1)
    };
    literal(rest).or_else(constant).filter(|text| is_code(text))
}

/// Puts the names of properties in backticks, and joins the lines of a continued literal.
fn markdown(text: &str) -> String {
    let words = text.split_whitespace().filter(|word| *word != "\\").map(|word| {
        let name = word.trim_end_matches([',', ';']);
        if name.contains(['.', '=', '_']) && !text.contains('`') {
            format!("`{name}`{}", &word[name.len()..])
        } else {
            word.to_owned()
        }
    });
    words.collect::<Vec<_>>().join(" ")
}

/// The page, and the differences between the template and the sources.
fn generate(template: &str, codes: &Codes<'_>) -> (String, Vec<String>) {
    let (mut page, mut problems) = (String::new(), Vec::new());
    let mut listed = BTreeSet::new();
    for line in template.lines() {
        let Some(row) = line.strip_prefix('@') else {
            page.push_str(line);
            page.push('\n');
            continue;
        };
        if page.ends_with("\n\n") {
            page.push_str("| Code | Meaning | Remedy |\n|---|---|---|\n");
        }
        let mut cells = row.splitn(3, " | ");
        let (code, meaning) = (cells.next().unwrap_or_default(), cells.next().unwrap_or_default());
        let remedy = cells.next().map(str::to_owned).or_else(|| codes.remedy(code)).unwrap_or_default();
        if !codes.all.contains(code) {
            problems.push(format!("nothing reports {code}"));
        } else if meaning.is_empty() || remedy.is_empty() {
            problems.push(format!("{code} needs a meaning and a remedy"));
        }
        listed.insert(code);
        page += &format!("| `{code}` | {meaning} | {remedy} |\n");
    }
    problems.extend(codes.all.iter().filter(|code| !listed.contains(**code)).map(|code| format!("{code} has no row")));
    problems.extend(codes.unreadable.iter().map(|path| format!("{path}: use a literal or a constant as the code")));
    (page, problems)
}

#[test]
fn the_page_has_the_codes_of_the_program() {
    let root = crate::shell::root();
    let tree = Tree::read(&root).expect("the tree can be read");
    let (page, problems) = generate(TEMPLATE, &Codes::read(&tree));
    assert!(problems.is_empty(), "xtask/src/tidy/diagnostics.txt differs from the program:\n{}", problems.join("\n"));
    if std::env::var_os("OTTLA_WRITE_DOCS").is_some() {
        std::fs::write(root.join(PAGE), &page).expect("the page can be written");
    } else {
        assert!(tree.get(PAGE) == Some(page.as_str()), "{PAGE} is out of date: run `cargo xtask docs`");
    }
}

#[test]
fn missing_unused_and_unreadable_codes_are_problems() {
    let source = r#"
        const LATE: &str = "late";
        const CUT: Warning = Warning { code: "cut", message: "was cut", remedy: "set a.b=1, or wait" };
        fn f() { all.report(LATE, "", describe); CUT.report("subject"); Diagnostic::warning(name, "", ""); }
    "#;
    let tree = Tree::of(&[("crates/a/src/lib.rs", source), ("crates/a/src/tests.rs", r#"warning("test")"#)]);
    let (page, problems) = generate("# Codes\n\n@cut | too long\n@gone | old | none\n", &Codes::read(&tree));
    assert!(page.contains("|---|\n| `cut` | too long | set `a.b=1`, or wait |\n"), "{page}");
    let unreadable = "crates/a/src/lib.rs: use a literal or a constant as the code";
    assert_eq!(problems, ["nothing reports gone", "late has no row", unreadable]);
}
