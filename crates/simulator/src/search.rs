//! Runs many seeds. Each gets a process, so that no state of one run reaches the next, and a deadlock can be ended.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc;
use std::time::Duration;

use anyhow::ensure;
use ottla_env::sim::hunt;
use ottla_env::task;
use ottla_env::time::Instant;
use parking_lot::Mutex;

use crate::coverage::Coverage;
use crate::laws::FAILED;
use crate::plan::{Plan, Selection};
use crate::planted;

/// A run that takes this much real time is in a deadlock or a busy loop.
const TIMEOUT: Duration = Duration::from_secs(900);

/// The start of a failure that the run itself has not reported.
const UNREPORTED: &str = "timeout or crash";

/// The result of one seed.
pub(crate) struct Report {
    pub(crate) output: String,
    failure: Option<String>,
}

impl Report {
    pub(crate) fn of(seed: u64, selection: &Selection) -> Self {
        let mut command = Command::new(std::env::current_exe().expect("the program has a path"));
        command.args(["replay", &seed.to_string()]).args(selection.flags()).stdout(Stdio::piped());
        let mut child = command.spawn().expect("the program starts");
        let (stdout, (sender, read)) = (child.stdout.take().expect("a pipe"), mpsc::sync_channel(1));
        let reader = task::thread("output", move || drop(sender.send(std::io::read_to_string(stdout))));
        let output = read.recv_timeout(TIMEOUT).or_else(|_| {
            child.kill().expect("the process is a child");
            read.recv()
        });
        reader.expect("a thread").join().expect("no panic");
        let (status, output) = (child.wait().expect("a status"), output.expect("it was sent").expect("text"));
        let cause = output.lines().find_map(|line| line.strip_prefix(FAILED));
        let failure =
            (!status.success()).then(|| cause.map_or_else(|| format!("{UNREPORTED}: {status}"), str::to_owned));
        Self { output, failure }
    }

    /// The law and the subject of the failure.
    pub(crate) fn kind(&self) -> Option<&str> {
        self.failure.as_ref()?.split(": ").next()
    }
}

/// Starts seeds until the time is over. With planted bugs, it stops when each has been detected.
pub(crate) fn run(seeds: Range<u64>, time: Duration, jobs: Option<usize>, selection: &Selection) -> anyhow::Result<()> {
    let (began, first, seeds) = (Instant::now(), seeds.start, Mutex::new(seeds));
    let (coverage, failures) = (Mutex::new(Coverage::default()), Mutex::new(BTreeMap::<String, Vec<u64>>::new()));
    let is_planted = !selection.planted.is_empty();
    let undetected = Mutex::new(VecDeque::from(selection.planted.clone()));
    // Attributing a failure costs a run for each halving, so a seed gets only as many bugs as tend to pass.
    let bugs_per_seed = AtomicUsize::new(4);
    let work = || {
        while began.elapsed() < time && (!is_planted || !undetected.lock().is_empty()) {
            let Some(seed) = seeds.lock().next() else { return };
            let count = bugs_per_seed.load(Ordering::Relaxed);
            let selection = &Selection { planted: planted::next(&mut undetected.lock(), count), ..selection.clone() };
            let report = Report::of(seed, selection);
            let next_count = if report.failure.is_some() { count.div_ceil(2) } else { count + count.div_ceil(2) };
            bugs_per_seed.store(next_count.min(undetected.lock().len()), Ordering::Relaxed);
            coverage.lock().add(&Plan::new(seed, selection).features, &report.output);
            let (Some(kind), Some(failure)) = (report.kind(), &report.failure) else { continue };
            if !is_planted {
                println!("seed {seed} after {:.0?}: {failure:.400}", began.elapsed());
                failures.lock().entry(kind.to_owned()).or_default().push(seed);
                continue;
            }
            let run =
                |bugs: &[String]| Report::of(seed, &Selection { planted: bugs.to_vec(), ..selection.clone() }).failure;
            if let Some(failure) = run(&[]) {
                println!("seed {seed} fails without a planted bug: {failure:.400}");
                failures.lock().entry("without a planted bug".to_owned()).or_default().push(seed);
            } else if let Some((bug, failure)) = planted::cause(&selection.planted, Some(failure.clone()), &run) {
                // Another process, such as the OOM killer, may have ended the run.
                if failure.starts_with(UNREPORTED) && run(std::slice::from_ref(bug)).is_none() {
                    continue;
                }
                println!("seed {seed} after {:.0?} detects \"{bug}\": {failure:.200}", began.elapsed());
                undetected.lock().retain(|other| other != bug);
            }
        }
    };
    let started = AtomicUsize::new(0);
    hunt::on_all_cores(|| {
        if jobs.is_none_or(|jobs| started.fetch_add(1, Ordering::Relaxed) < jobs) {
            work();
        }
    });
    let (count, failures) = (seeds.into_inner().start - first, failures.into_inner());
    println!("{count} seeds from {first} in {:.0?}", began.elapsed());
    ensure!(count > 0, "no seed has run");
    print!("{}", coverage.into_inner());
    if is_planted {
        let undetected = undetected.into_inner();
        ensure!(failures.is_empty(), "seeds failed: {failures:?}; undetected bugs: {undetected:?}");
        ensure!(undetected.is_empty(), "no seed detected {undetected:?}");
        return Ok(());
    }
    failures.iter().for_each(|(kind, seeds)| println!("{kind}: {seeds:?}"));
    let flags = selection.flags().join(" ");
    ensure!(failures.is_empty(), "seeds failed; continue with `cargo xtask sim deployment reduce SEED {flags}`");
    Ok(())
}
