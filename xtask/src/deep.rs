//! `test --deep`: every test, in parts that take minutes. A part that fails does not end the run.
//!
//! ```text
//!   part ──passes──> memory.rs ──> target/deep/passed
//!                                      │  the same tree: the next run goes on with the parts that are left
//!                                      └─ another tree, or --again: it begins anew
//! ```
//! `workspace.rs` cuts the tests of the workspace, `xtask/src/compat/parts.rs` the clients.

mod memory;
mod workspace;

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::{Duration, Instant};

use anyhow::{Result, anyhow, bail};

use crate::compat::operators;
use crate::compat::pipelines::{self, Pipelines};
use crate::compat::queries;
use crate::count::Count;
use crate::prepare::{self, Prepared};
use crate::shell::Cmd;
use crate::suites::{Build, cargo_test, prepared};
use crate::{check, compat, instructions, macos, package, publishable, semver, simulation, weight};
use memory::{Memory, Passed};

/// One line of the summary.
struct Line {
    name: String,
    verdict: &'static str,
    took: Duration,
}

/// A run of the deep tests.
struct Deep {
    memory: Memory,
    total: Count,
    lines: Vec<Line>,
    /// Whether the release build is that of this tree.
    has_release: bool,
    /// Only parts whose names contain one of these words run, unless there is none.
    words: Vec<String>,
    shard: Option<Shard>,
}

/// One of several disjoint sets of parts, such as the second of four.
#[derive(Debug, Clone, Copy)]
struct Shard {
    number: u64,
    total: u64,
}

impl Shard {
    fn parse(flag: &str) -> Option<Self> {
        let (number, total) = flag.strip_prefix("--shard=")?.split_once('/')?;
        let (number, total) = (number.parse().ok()?, total.parse().ok()?);
        (1..=total).contains(&number).then_some(Self { number, total })
    }

    fn contains(self, part: &str) -> bool {
        part.bytes().map(u64::from).sum::<u64>() % self.total + 1 == self.number
    }
}

/// Runs the parts that are left: with `--again` all of them, with words those whose names contain one.
pub(crate) fn run(args: &[String]) -> Result<()> {
    let start = Instant::now();
    let (flags, words): (Vec<String>, Vec<String>) = args.iter().cloned().partition(|arg| arg.starts_with('-'));
    let again = flags.iter().any(|flag| flag == "--again");
    if let Some(other) = flags.iter().find(|flag| *flag != "--again" && Shard::parse(flag).is_none()) {
        bail!("no flag {other}; --again, --shard=K/N and words that name parts may follow");
    }
    let shard = flags.iter().find_map(|flag| Shard::parse(flag));
    let memory = Memory::open(again);
    let mut deep = Deep { memory, total: Count::default(), lines: Vec::new(), has_release: false, words, shard };
    let prepared = prepared(prepare::everything);
    prepare::server_versions::check(&mut deep.total);
    deep.all(&prepared);
    if deep.lines.is_empty() {
        bail!("no part is called {:?}", deep.words);
    }
    deep.total.report_skips();
    println!("parts of the deep tests:");
    for line in &deep.lines {
        println!("    {:6.0} s  {:13} {}", line.took.as_secs_f64(), line.verdict, line.name);
    }
    println!("this run: {:.0} s", start.elapsed().as_secs_f64());
    println!("{}", deep.total);
    if deep.total.failed > 0 {
        bail!("{} failed; `cargo xtask test --deep` repeats the parts that have not passed", deep.total.failed);
    }
    Ok(())
}

impl Deep {
    fn all(&mut self, prepared: &Prepared) {
        self.part("checks", |count| {
            check::beside_lints(count);
            Ok(())
        });
        // Never left out: the clients need the binary of this tree, whatever was built since.
        self.has_release = self.run("release build", |_| Build::Release.make()).is_some();
        workspace::tests(self, prepared);
        // With the compiler of the other tests, so that no crate is built twice.
        let examples = Cmd::cargo(["test", "--workspace", "--doc"]).with_clippy();
        self.part("documentation tests", |count| cargo_test(count, examples));
        self.part("bench", |count| {
            cargo_test(count, Cmd::cargo_on_bench(["test", "--no-fail-fast"]).args(["--", "--show-output"]))
        });
        for part in simulation::deep() {
            self.part(&part.name(), |count| part.run(count));
        }
        self.part("semver", semver::check);
        self.part("publishable crates", publishable::verify);
        self.part("macos", macos::gate);
        self.part("counted instructions", instructions::gate);
        self.part_of_release("weights", weight::gate);
        self.part("package", |count| package::check(count, package::Profile::Release));
        self.part_of_release("chaos", |count| compat::chaos::run(count, 1.0));
        self.part("operators: unit tests", operators::unit_tests);
        for seed in operators::DEEP_SEEDS {
            let name = format!("{}: seed {seed}", operators::NAME);
            self.part_of_release(&name, |count| operators::run(count, Build::Release, &[seed]));
        }
        self.part("pipelines: unit tests", |count| Pipelines::install()?.unit_tests(count));
        for seeds in pipelines::DEEP_SEEDS {
            let name = format!("{}: seeds {seeds}", pipelines::NAME);
            self.part_of_release(&name, |count| Pipelines::install()?.run(count, Build::Release, &[seeds]));
        }
        for generator in &queries::GENERATORS {
            self.part(&format!("{}: unit tests", generator.name), |count| generator.unit_tests(count));
            for &seeds in generator.deep_seeds {
                let name = format!("{}: seeds {seeds}", generator.name);
                self.part_of_release(&name, |count| generator.run(count, Build::Release, &[seeds]));
            }
        }
        for options in compat::parts::all(prepared) {
            self.part_of_release(&options.title(), |count| {
                count.add(compat::run(&options, prepared)?);
                Ok(())
            });
        }
    }

    /// Runs a part that has not passed yet, and remembers it if it passes.
    fn part(&mut self, name: &str, work: impl FnOnce(&mut Count) -> Result<()>) {
        if !self.wants(name) || self.has_passed(name) {
            return;
        }
        if let Some(passed) = self.run(name, work) {
            self.memory.keep(name, passed);
        }
    }

    fn wants(&self, name: &str) -> bool {
        let is_named = self.words.is_empty() || self.words.iter().any(|word| name.contains(word.as_str()));
        is_named && self.shard.is_none_or(|shard| shard.contains(name))
    }

    /// A part that needs the release build.
    fn part_of_release(&mut self, name: &str, work: impl FnOnce(&mut Count) -> Result<()>) {
        let has_release = self.has_release;
        self.part(name, |count| if has_release { work(count) } else { bail!("it needs the release build") });
    }

    /// Counts a part that an earlier run has passed.
    fn has_passed(&mut self, name: &str) -> bool {
        let Some(passed) = self.memory.passed(name) else { return false };
        self.total.add(passed.count.clone());
        self.lines.push(Line { name: name.to_owned(), verdict: "passed before", took: passed.took });
        true
    }

    /// Runs a part. `None` if it failed, even if it could not run at all.
    fn run(&mut self, name: &str, work: impl FnOnce(&mut Count) -> Result<()>) -> Option<Passed> {
        println!("==> {name}");
        let start = Instant::now();
        let mut count = Count::default();
        let result = catch_unwind(AssertUnwindSafe(|| work(&mut count)));
        if let Err(e) = result.unwrap_or_else(|_| Err(anyhow!("it panicked"))) {
            println!("{name} FAILED: {e:#}");
            // Failed tests have been counted one by one; a part that broke elsewhere must not look green.
            count.failed = count.failed.max(1);
        }
        let took = start.elapsed();
        println!("<== {name}: {:.1} s, {count}", took.as_secs_f64());
        let passed = Passed { count, took };
        self.total.add(passed.count.clone());
        let verdict = passed.verdict();
        self.lines.push(Line { name: name.to_owned(), verdict, took });
        (passed.count.failed == 0).then_some(passed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_part_is_in_exactly_one_shard() {
        let shards: Vec<Shard> = (0..9).filter_map(|number| Shard::parse(&format!("--shard={number}/4"))).collect();
        assert_eq!(shards.len(), 4);
        for part in simulation::deep() {
            assert_eq!(shards.iter().filter(|shard| shard.contains(&part.name())).count(), 1);
        }
    }

    #[test]
    fn a_run_goes_on_with_the_parts_that_have_not_passed() {
        if !crate::shell::has("git") || !crate::shell::root().join(".git").exists() {
            return println!("NOT RUN: resuming the deep tests requires a Git checkout");
        }
        let dir = std::env::temp_dir().join(format!("deep-parts-{}", std::process::id()));
        let run = |again| {
            let state = memory::state().expect("the tests run in a checkout");
            let memory = Memory::of(&dir.join("passed"), state, again).expect("a file");
            let words = Vec::new();
            let mut deep =
                Deep { memory, total: Count::default(), lines: Vec::new(), has_release: false, words, shard: None };
            let mut ran = Vec::new();
            deep.part("passes", |count| {
                ran.push("passes");
                count.passed += 1;
                Ok(())
            });
            deep.part("fails", |_| {
                ran.push("fails");
                bail!("as it must")
            });
            deep.part("panics", |_| {
                ran.push("panics");
                panic!("as it must")
            });
            deep.part_of_release("needs the release build", |_| Ok(()));
            (ran, deep.total.to_string())
        };
        let total = "1 passed, 3 failed, 0 skipped".to_owned();
        assert_eq!(run(false), (vec!["passes", "fails", "panics"], total.clone()));
        assert_eq!(run(false), (vec!["fails", "panics"], total.clone()));
        assert_eq!(run(true), (vec!["passes", "fails", "panics"], total));
        std::fs::remove_dir_all(&dir).expect("the directory goes");
    }
}
