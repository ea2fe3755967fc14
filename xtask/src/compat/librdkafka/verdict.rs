//! How a test ended, and whether the list of exceptions allows it.

use std::collections::BTreeMap;
use std::path::Path;

use anyhow::{Context, Result, bail};

/// How one test ended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Verdict {
    Passed,
    /// With the runner's reason.
    Failed(String),
    /// The runner skipped it, with its reason.
    Skipped(String),
    /// It was not started, because an exception says so.
    LeftOut,
}

impl Verdict {
    pub(super) fn is_failure(&self) -> bool {
        matches!(self, Self::Failed(_))
    }
}

/// Reads what the runner printed about these tests: the table at its end, or the failure that ended it early.
pub(super) fn read(text: &str, tests: &[String], ended: Option<&str>) -> BTreeMap<String, Verdict> {
    let text = without_colors(text);
    let mut verdicts: BTreeMap<String, Verdict> = BTreeMap::new();
    for row in text.lines().filter(|line| line.starts_with("| ")) {
        let cells: Vec<&str> = row.split('|').map(str::trim).collect();
        let [_, name, state, _, reason, ..] = cells[..] else { continue };
        let verdict = match state {
            "PASSED" => Verdict::Passed,
            "SKIPPED" => Verdict::Skipped(reason.to_owned()),
            _ => Verdict::Failed(reason.to_owned()),
        };
        verdicts.insert(name.to_owned(), verdict);
    }
    let mut verdict = |test: &str| verdicts.remove(test).unwrap_or_else(|| without_table(&text, test, ended));
    tests.iter().map(|test| (test.clone(), verdict(test))).collect()
}

/// The verdict of a test whose runner ended before its table. It does so when any test fails with open clients.
fn without_table(text: &str, test: &str, ended: Option<&str>) -> Verdict {
    let failure = |after: &str| after.lines().skip(1).take(2).collect::<Vec<_>>().join(" ");
    let failures: Vec<String> = text.split("TEST FAILURE").skip(1).map(failure).collect();
    let is_of = |failure: &str, name: &str| [' ', '"'].iter().any(|end| failure.contains(&format!("\"{name}{end}")));
    let own = failures.iter().find(|failure| is_of(failure, test));
    // Threads that are left at the end are a failure of all tests, unless one has failed before.
    let has_culprit = failures.iter().any(|failure| !is_of(failure, "<MAIN>"));
    if own.is_none() && has_culprit && text.contains(&format!("= Test {test} PASSED =")) {
        return Verdict::Passed;
    }
    let why = own.or(failures.first()).map(String::as_str).or(ended);
    Verdict::Failed(why.unwrap_or("the runner ended without a verdict").to_owned())
}

fn without_colors(text: &str) -> String {
    let mut parts = text.split("\u{1b}[");
    let first = parts.next().unwrap_or_default().to_owned();
    parts.fold(first, |plain, part| plain + part.split_once('m').map_or(part, |(_, rest)| rest))
}

/// Why a test is on the list.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kind {
    Fails,
    Skips,
    LeftOut,
}

/// The tests that cannot pass, each with its reason.
#[derive(Debug)]
pub(super) struct Exceptions(BTreeMap<String, (Kind, String)>);

impl Exceptions {
    pub(super) fn read(path: &Path) -> Result<Self> {
        Self::parse(&std::fs::read_to_string(path)?)
    }

    fn parse(text: &str) -> Result<Self> {
        let mut listed = BTreeMap::new();
        for line in text.lines().filter(|line| !line.starts_with('#') && !line.trim().is_empty()) {
            let mut words = line.splitn(3, ' ');
            let kind = match words.next() {
                Some("fails") => Kind::Fails,
                Some("skips") => Kind::Skips,
                Some("left-out") => Kind::LeftOut,
                _ => bail!("an exception begins with fails, skips or left-out: {line}"),
            };
            let test = words.next().unwrap_or_default();
            let reason = words.next().with_context(|| format!("an exception without a reason: {line}"))?;
            listed.insert(test.to_owned(), (kind, reason.trim().to_owned()));
        }
        Ok(Self(listed))
    }

    fn is(&self, test: &str, kind: Kind) -> bool {
        self.0.get(test).is_some_and(|(found, _)| *found == kind)
    }

    pub(super) fn is_left_out(&self, test: &str) -> bool {
        self.is(test, Kind::LeftOut)
    }

    pub(super) fn fails(&self, test: &str) -> bool {
        self.is(test, Kind::Fails)
    }

    /// `Ok` with the reason of the exception if there is one; `Err` if the test and the list disagree.
    pub(super) fn judge(&self, test: &str, verdict: Verdict) -> Result<Option<String>, String> {
        let listed = self.0.get(test);
        match (verdict, listed) {
            (Verdict::Passed, None) => Ok(None),
            (Verdict::Failed(_), Some((Kind::Fails, reason)))
            | (Verdict::Skipped(_), Some((Kind::Skips, reason)))
            | (_, Some((Kind::LeftOut, reason))) => Ok(Some(reason.clone())),
            (Verdict::Passed, Some(_)) => Err("it passes: take it off the list of exceptions".to_owned()),
            (Verdict::Failed(why), _) => Err(why),
            (Verdict::Skipped(why), _) => Err(format!("the runner skips it: {why}")),
            (Verdict::LeftOut, _) => Err("it was left out without an exception".to_owned()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_table_of_the_runner_is_read_without_its_colors() {
        let table = "noise\n|\u{1b}[32m 0001_multiobj   |     PASSED |   1.790s \u{1b}[0m|\n\
                     |\u{1b}[36m 0053_stats     |    SKIPPED |   0.000s \u{1b}[0m|\u{1b}[36m no JSON\u{1b}[0m\n";
        let tests = ["0001_multiobj", "0053_stats"].map(str::to_owned);
        let verdicts = read(table, &tests, None);
        assert_eq!(verdicts["0001_multiobj"], Verdict::Passed);
        assert_eq!(verdicts["0053_stats"], Verdict::Skipped("no JSON".to_owned()));
    }

    #[test]
    fn a_runner_that_ended_early_fails_its_tests() {
        let tests = ["0055_latency".to_owned()];
        let verdicts = read("[0055] TEST FAILURE\n### at line 7 ###\ntoo slow\n", &tests, None);
        assert_eq!(verdicts["0055_latency"], Verdict::Failed("### at line 7 ### too slow".to_owned()));
        let verdicts = read("", &tests, Some("killed"));
        assert_eq!(verdicts["0055_latency"], Verdict::Failed("killed".to_owned()));
    }

    #[test]
    fn the_failure_of_one_test_does_not_fail_the_others_of_its_number() {
        let tests = ["0045_a", "0045_a_b"].map(str::to_owned);
        let (passed, failed) = ("=== Test 0045_a PASSED ===\n", "TEST FAILURE\n### Test \"0045_a_b (x)\"\nwrong\n");
        let at_the_end = "TEST FAILURE\n### Test \"<MAIN>\" failed\nthreads\n";
        let verdicts = read(&[passed, failed, at_the_end].concat(), &tests, None);
        assert_eq!(verdicts["0045_a"], Verdict::Passed);
        assert_eq!(verdicts["0045_a_b"], Verdict::Failed("### Test \"0045_a_b (x)\" wrong".to_owned()));
        assert!(read(&[passed, at_the_end].concat(), &tests, None)["0045_a"].is_failure());
    }

    #[test]
    fn the_list_of_exceptions_must_agree_with_each_test() {
        let exceptions = Exceptions::parse("# why\n\nfails 0002_b no such thing\nskips 0003_c no TLS\n").unwrap();
        let failed = || Verdict::Failed("x".to_owned());
        assert_eq!(exceptions.judge("0001_a", Verdict::Passed), Ok(None));
        assert_eq!(exceptions.judge("0002_b", failed()), Ok(Some("no such thing".to_owned())));
        assert!(exceptions.judge("0001_a", failed()).is_err());
        assert!(exceptions.judge("0002_b", Verdict::Passed).unwrap_err().contains("take it off"));
        assert!(exceptions.judge("0003_c", failed()).is_err());
        assert!(Exceptions::parse("fails 0002_b").is_err(), "without a reason");
    }
}
