//! `test --deep`: every test, in parts that take minutes. A part that fails does not end the run.
//!
//! ```text
//!   part ──passes──> memory.rs ──> target/deep/passed
//!                                      │  the same tree: the next run goes on with the parts that are left
//!                                      └─ another tree, or --again: it begins anew
//! ```
//! `workspace.rs` cuts the tests of the workspace, `xtask/src/compat/parts.rs` the clients.

mod memory;
mod runner;
mod workspace;

use std::time::Instant;

use anyhow::{Result, bail};

use crate::compat::operators;
use crate::compat::pipelines::{self, Pipelines};
use crate::compat::queries;
use crate::count::Count;
use crate::prepare::{self, Prepared};
use crate::shell::Cmd;
use crate::suites::{Build, cargo_test, prepared};
use crate::{check, compat, instructions, macos, package, publishable, simulation, weight};
use memory::Memory;
use runner::{Deep, Shard};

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
}
