//! Connectors and tasks that have failed, make no progress, or change data.

use std::collections::{BTreeMap, BTreeSet};

use ottla_env::diagnostic::Diagnostic;

use super::super::facts::{ConnectorFailure, Facts};
use super::super::finding::{Finding, named};
use crate::units::visible;

pub(super) fn check(facts: &Facts) -> Vec<Finding> {
    let (mut findings, mut groups) = (Vec::new(), BTreeMap::<_, Vec<_>>::new());
    for entry in &facts.connector_failures {
        if let Some(found) = &entry.diagnostic {
            groups.entry((&entry.connector, &found.code, &found.remedy)).or_default().push((entry, found));
            continue;
        }
        let cause = visible(entry.trace.lines().next().unwrap_or("its state is FAILED"));
        findings.push(
            Finding::serious("connector-failed", [unit(entry)], cause)
                .because("Records are not being copied, and their source may delete them in the meantime.")
                .run(describe_command(entry)),
        );
    }
    findings.extend(groups.values().filter_map(|group| folded(group)));
    findings
}

/// One finding for diagnostics of a connector that have the same code and remedy.
fn folded(group: &[(&ConnectorFailure, &Diagnostic)]) -> Option<Finding> {
    let (entry, first) = group.first()?;
    let mut on = Vec::from_iter(group.iter().map(|(entry, _)| unit(entry)));
    on.dedup();
    let count = group.iter().map(|(_, found)| found.count).fold(0, u64::saturating_add);
    let mut others = BTreeSet::from_iter(group.iter().map(|(_, found)| found.subject.clone()));
    others.remove(&first.subject);
    let also = if others.is_empty() { String::new() } else { format!(", also for {}", named(&Vec::from_iter(others))) };
    let seen = format!("{first} ({}, count: {count}{also})", first.code);
    let finding = Finding::warning("connector-diagnostic", on, visible(&seen));
    Some(finding.because("The copy can be incomplete, or differ from what you expect.").run(describe_command(entry)))
}

fn unit(entry: &ConnectorFailure) -> String {
    let name = visible(&entry.connector);
    entry.task.map_or_else(|| format!("connector {name}"), |task| format!("task {task} of connector {name}"))
}

fn describe_command(entry: &ConnectorFailure) -> String {
    let name = visible(&entry.connector).replace('\'', r"'\''");
    format!("ottla connector describe '{name}' --connect {}", entry.worker)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tasks_and_subjects_with_the_same_remedy_share_a_finding() {
        let entries = [
            ("a", 0, "x", "cast"),
            ("a", 0, "y", "cast"),
            ("a", 1, "x", "cast"),
            ("a", 1, "z", "widen"),
            ("b", 0, "x", "cast"),
        ];
        let entries = entries.map(|(connector, task, subject, remedy)| ConnectorFailure {
            worker: String::new(),
            connector: connector.to_owned(),
            task: Some(task),
            trace: String::new(),
            diagnostic: Some(Diagnostic::warning("rounded", subject, subject).with_remedy(remedy).with_count(2)),
        });
        let findings = check(&Facts { connector_failures: entries.into(), ..Facts::default() });
        assert_eq!(
            Vec::from_iter(findings.iter().map(|finding| finding.seen.as_str())),
            ["x; cast (rounded, count: 6, also for y)", "z; widen (rounded, count: 2)", "x; cast (rounded, count: 2)"]
        );
        assert_eq!(findings[0].on, ["task 0 of connector a", "task 1 of connector a"]);
    }
}
