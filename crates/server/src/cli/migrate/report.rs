//! [`Report`]: the result of `migrate check`.

use std::fmt::Write as _;

use ottla_admin::units::visible;
use serde::{Deserialize, Serialize};

/// The most lines of a remedy in the text.
const PRINTED_MAX: usize = 5;

/// What a finding means for the migration.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Effect {
    /// The node would not start, would admit other clients, or must not stop now.
    Blocks,
    Changes,
    Stops,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Finding {
    pub(super) effect: Effect,
    /// The name of the check, which does not change between releases.
    pub(super) check: String,
    pub(super) seen: String,
    pub(super) remedy: Option<Remedy>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Remedy {
    how: String,
    /// Commands, or lines of a properties file.
    pub(super) text: String,
}

impl Finding {
    /// Adds a remedy that `how` introduces.
    pub(super) fn remedy(&mut self, how: impl Into<String>, text: impl Into<String>) {
        self.remedy = Some(Remedy { how: how.into(), text: text.into() });
    }

    pub(super) fn run(&mut self, command: impl Into<String>) {
        self.remedy("run", command);
    }

    pub(super) fn set(&mut self, lines: impl Into<String>) {
        self.remedy("add to the properties file", lines);
    }
}

#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Report {
    /// What was checked, such as `node 1`.
    pub(super) subject: String,
    /// The cluster of a node's directories.
    pub(super) cluster_id: Option<String>,
    pub(super) findings: Vec<Finding>,
    pub(super) not_checked: Vec<String>,
    /// The nodes that have not changed yet, in the recommended order.
    pub(super) next_nodes: Vec<i32>,
    pub(super) drop_in: Option<String>,
}

impl Report {
    pub(super) fn add(&mut self, effect: Effect, check: &str, seen: impl Into<String>) -> &mut Finding {
        self.findings.push(Finding { effect, check: check.to_owned(), seen: seen.into(), remedy: None });
        self.findings.last_mut().expect("one was just added")
    }

    /// Adds findings without a remedy.
    pub(super) fn add_all(&mut self, effect: Effect, check: &str, all: impl IntoIterator<Item = impl Into<String>>) {
        for seen in all {
            self.add(effect, check, seen);
        }
    }

    pub(super) fn is_blocked(&self) -> bool {
        self.findings.iter().any(|finding| finding.effect == Effect::Blocks)
    }

    /// Sorts the findings, and completes each line of their remedies.
    pub(super) fn finish(&mut self, complete: impl Fn(&str) -> String) {
        self.findings.sort_by_key(|finding| finding.effect);
        for remedy in self.findings.iter_mut().filter_map(|finding| finding.remedy.as_mut()) {
            remedy.text = remedy.text.lines().map(&complete).collect::<Vec<_>>().join("\n");
        }
    }

    pub(super) fn text(&self, colours: bool) -> String {
        let mut text = String::new();
        let mut line = |line: String| text.extend([&line, "\n"]);
        for Finding { effect, seen, remedy, .. } in &self.findings {
            let (label, colour) = match effect {
                Effect::Blocks => ("blocks", "31;1"),
                Effect::Changes => ("changes", "33;1"),
                Effect::Stops => ("stops working", "33;1"),
            };
            let label = if colours { format!("\x1b[{colour}m{label}\x1b[0m") } else { label.to_owned() };
            line(format!("{label}: {}", visible(seen)));
            if let Some(Remedy { how, text }) = remedy {
                line(format!("  {how}{}", if text.is_empty() { "" } else { ":" }));
                text.lines().take(PRINTED_MAX).for_each(|command| line(format!("    {}", visible(command))));
                if let more @ 1.. = text.lines().count().saturating_sub(PRINTED_MAX) {
                    line(format!("    # and {more} more, which --output json lists"));
                }
            }
            line(String::new());
        }
        self.not_checked.iter().for_each(|subject| line(format!("not checked: {}", visible(subject))));
        if let Some(drop_in) = &self.drop_in {
            line(format!("\n{drop_in}"));
        }
        if let Some((next, later)) = self.next_nodes.split_first() {
            let later = if later.is_empty() { String::new() } else { format!(", then {}", listed(later)) };
            line(format!("next node: {next}{later}"));
        }
        let count = |effect| self.findings.iter().filter(|finding| finding.effect == effect).count();
        let [blocks, changes, stops] = [Effect::Blocks, Effect::Changes, Effect::Stops].map(count);
        let _ = write!(text, "{}: {blocks} blocking, {changes} changing, {stops} no longer working", self.subject);
        let _ = writeln!(text, "; {} not checked", self.not_checked.len());
        text
    }
}

/// Names the first items of a list.
pub(super) fn listed(items: impl IntoIterator<Item = impl ToString>) -> String {
    ottla_admin::doctor::finding::named(&items.into_iter().map(|item| item.to_string()).collect::<Vec<_>>())
}

/// Quotes a word for a POSIX shell.
pub(super) fn quoted(word: &str) -> String {
    let is_plain = !word.is_empty() && word.chars().all(|c| c.is_ascii_alphanumeric() || "-_./:,=@".contains(c));
    if is_plain { word.to_owned() } else { format!("'{}'", word.replace('\'', r"'\''")) }
}
