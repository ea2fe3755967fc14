//! The file that collects the results of all runs: one JSON object a line, for each outage and for each check.

use std::collections::BTreeMap;
use std::fmt;
use std::fs::{File, OpenOptions};
use std::io::Write;
use std::path::Path;

use anyhow::{Context, Result};
use serde_json::Value;

/// The results so far, those of earlier runs too.
pub(super) struct Results {
    file: File,
    lines: Vec<Value>,
}

impl Results {
    pub(super) fn open(path: &Path) -> Result<Self> {
        let known = if path.exists() { std::fs::read_to_string(path)? } else { String::new() };
        let lines = known.lines().map(serde_json::from_str).collect::<Result<_, _>>();
        let lines = lines.with_context(|| format!("{} is no file of results", path.display()))?;
        let file = OpenOptions::new().create(true).append(true).open(path);
        Ok(Self { file: file.with_context(|| path.display().to_string())?, lines })
    }

    pub(super) fn add(&mut self, line: &Value) -> Result<()> {
        writeln!(self.file, "{line}")?;
        self.lines.push(line.clone());
        Ok(())
    }

    /// The last line.
    pub(super) fn last(&self) -> String {
        self.lines.last().map(Value::to_string).unwrap_or_default()
    }
}

impl fmt::Display for Results {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", summary(&self.lines))
    }
}

/// The distribution of the outages by cluster and fault, and the sums of events and violations.
fn summary(lines: &[Value]) -> String {
    let mut outages: BTreeMap<(String, String), Vec<i64>> = BTreeMap::new();
    let (mut events, mut violations) = (BTreeMap::new(), BTreeMap::new());
    for line in lines {
        if let (Some(fault), Some(gap_ms)) = (line["fault"].as_str(), line["partition_gap_ms"].as_i64()) {
            let fault = if line["again"] == true { format!("{fault} again") } else { fault.to_owned() };
            outages.entry((failed_node(line), fault)).or_default().push(gap_ms);
        }
        for (sums, key) in [(&mut events, "events"), (&mut violations, "violations")] {
            for (name, count) in line[key].as_object().into_iter().flatten() {
                *sums.entry(name.as_str()).or_insert(0) += count.as_u64().unwrap_or(0);
            }
        }
    }
    let mut text = "longest time without an acknowledgement in one partition, in ms:\n".to_owned();
    text += &format!("{:<28} fault        count    p50    p90    p99    max\n", "node");
    for ((node, fault), mut gaps) in outages {
        gaps.sort_unstable();
        let at = |percent: usize| gaps[(gaps.len() * percent / 100).min(gaps.len() - 1)];
        let (count, [p50, p90, p99, max]) = (gaps.len(), [50, 90, 99, 100].map(at));
        text += &format!("{node:<28} {fault:<11} {count:>6} {p50:>6} {p90:>6} {p99:>6} {max:>6}\n");
    }
    let told =
        |sums: BTreeMap<&str, u64>| sums.iter().map(|(name, n)| format!("{n} {name}")).collect::<Vec<_>>().join(", ");
    let none = violations.is_empty();
    text + &format!("events: {}\nviolations: {}", told(events), if none { "none".to_owned() } else { told(violations) })
}

/// Whose node failed, in which cluster. The first nodes are those of Apache Kafka.
fn failed_node(line: &Value) -> String {
    let [node, kafkas] = ["node", "kafkas"].map(|key| line[key].as_u64().unwrap_or(0));
    match kafkas {
        0 => "Ottla".to_owned(),
        _ => format!("{}, with {kafkas} of Kafka", if node <= kafkas { "Kafka" } else { "Ottla" }),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn results_of_several_runs_add_up() {
        let outage = |fault: &str, ms: i64| json!({ "fault": fault, "partition_gap_ms": ms });
        let mut lines: Vec<Value> = (1..=100).map(|ms| outage("kill", ms)).collect();
        lines.extend([outage("cut", 900), json!({ "fault": "cut", "partition_gap_ms": 2000, "again": true })]);
        lines.extend([json!({ "events": { "sent": 3 }, "violations": {} }), json!({ "events": { "sent": 4 } })]);
        lines.extend([1, 2].map(|node| json!({ "fault": "cut", "partition_gap_ms": node, "node": node, "kafkas": 1 })));
        let told = summary(&lines);
        assert!(told.contains("Kafka, with 1 of Kafka       cut              1      1      1"), "{told}");
        assert!(told.contains("Ottla, with 1 of Kafka       cut              1      2      2"), "{told}");
        assert!(told.contains("kill           100     51     91    100    100"), "{told}");
        assert!(told.contains("cut              1    900    900    900    900"), "{told}");
        assert!(told.contains("cut again        1   2000"), "{told}");
        assert!(told.ends_with("events: 7 sent\nviolations: none"), "{told}");
        lines.push(json!({ "violations": { "lost": 2 } }));
        assert!(summary(&lines).ends_with("violations: 2 lost"));
    }
}
