//! Fails each kind of call that a node makes to its disks or to the object store, and then lets it work again.
//!
//! Once the failures have ended, and after a restart if a log directory went offline, every acknowledged record and
//! offset must be served, and nothing may be reported as lost.
//!
//! `CALLS=TEXT|TEXT` selects the cases whose description contains one of the texts, where `&` joins several that are
//! all required. `CALLS_STEP=N` runs every Nth of those, from an offset that depends on the seed.

mod calls;
mod history;

use calls::{Failure, Interceptor, Kind, Lasting};
use history::{History, TOPICS};
use ottla_env::sim::calls::Errno;
use ottla_env::sim::hunt::{on_all_cores, once};
use ottla_env::sim::{Sim, seeds};

use super::*;

const PROPERTIES: &str = "# default timeouts
offsets.topic.num.partitions=1
transaction.state.log.num.partitions=1
rlmm.config.remote.log.metadata.topic.num.partitions=1
remote.log.manager.task.interval.ms=1000
log.roll.ms=1500
log.index.interval.bytes=200
log.cleaner.backoff.ms=1000
log.cleaner.min.cleanable.ratio=0.01
log.cleaner.dedupe.buffer.size=2097152
log.initial.task.delay.ms=500
log.retention.check.interval.ms=1000
log.segment.delete.delay.ms=500
log.flush.offset.checkpoint.interval.ms=3000
ottla.log.scrub.interval.ms=8000
metadata.log.max.snapshot.interval.ms=2000
metadata.log.segment.ms=2000
metadata.max.retention.ms=2000
";
const OTHER_DIR: &str = "/more";
/// Only the calls of this node fail. It is a voter, and the preferred leader of all topics with records.
const VICTIM: usize = 0;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Replicas {
    One,
    /// With `log.flush.interval.messages=1`. Otherwise a failed sync can lose the only copy of a record.
    OneSynced,
    Three,
}

impl Replicas {
    fn ids(self) -> &'static [i32] {
        if self == Self::Three { ALL } else { &[1] }
    }

    fn deployment(self) -> Deployment {
        let (count, min_isr) = if self == Self::Three { (3, 2) } else { (1, 1) };
        let synced = if self == Self::OneSynced { "log.flush.interval.messages=1\n" } else { "" };
        let replication = format!(
            "min.insync.replicas={min_isr}\noffsets.topic.replication.factor={count}\n\
             transaction.state.log.replication.factor={count}\ntransaction.state.log.min.isr={min_isr}\n\
             rlmm.config.remote.log.metadata.topic.replication.factor={count}\n"
        );
        Deployment {
            brokers: self.ids(),
            voters: self.ids(),
            log_dirs: &[DATA, OTHER_DIR],
            properties: format!("{PROPERTIES}{replication}{synced}"),
            ..Deployment::default()
        }
    }

    fn covers(self, kind: &Kind) -> bool {
        self == Self::Three || (self == Self::OneSynced) == (kind.operation == "sync")
    }
}

/// Writes and reads records while the node scrubs, compacts, deletes, moves, uploads, recovers and repairs its logs.
async fn steps(cluster: &Cluster, history: &mut History, replicas: Replicas) {
    history.write(3).await;
    history.delete_records().await;
    history.move_replicas().await;
    history.write(2).await;
    history.read().await;
    if replicas == Replicas::One {
        cluster.kill(VICTIM);
    } else {
        cluster.cut_power(VICTIM);
    }
    cluster.vacate(VICTIM).await;
    cluster.run(VICTIM);
    history.await_leader().await;
    history.write(2).await;
    history.read().await;
    cluster.stop(VICTIM).await;
    if replicas == Replicas::Three {
        damage(&cluster.hosts[VICTIM]);
    }
    cluster.run(VICTIM);
    history.await_leader().await;
    history.read().await;
    history.write(2).await;
}

fn all_files(host: &Host) -> files::Files {
    host.enter(|| copy_of(DATA).into_iter().chain(copy_of(OTHER_DIR)).collect())
}

/// Deletes a segment of each topic that keeps its records, and corrupts the next one.
fn damage(host: &Host) {
    let all = all_files(host);
    for topic in [EVENTS, TABLE] {
        let is_segment = |path: &str| path.contains(&format!("/{topic}-0/")) && path.ends_with(".log");
        let segments = Vec::from_iter(all.iter().filter(|(path, bytes)| is_segment(path) && !bytes.is_empty()));
        if let [.., (deleted, _), (corrupt, bytes), _] = segments[..] {
            // In a failed directory, a manifest may be missing or outdated. A first segment then counts as expired.
            let (dir, _) = deleted.split_once(&format!("/{topic}-0/")).expect("a segment of the topic");
            if all.contains_key(&format!("{dir}/.kafka_cleanshutdown")) {
                Damage::Deleted.apply(host, deleted, None);
            }
            host.rot_file(corrupt, bytes.len() as u64 - 3, &[0x55]).expect("the file exists");
        }
    }
}

/// Runs the steps with a failure, and checks the law. Returns how often the node made each kind of call.
async fn run(replicas: Replicas, failure: Option<Failure>) -> BTreeMap<Kind, u64> {
    let (cluster, _) = Cluster::start_tiered(replicas.deployment());
    let mut history = History::start(replicas.ids()).await;
    cluster.allow_exits(VICTIM);
    let interceptor = Interceptor::install(&cluster.hosts[VICTIM], failure);
    steps(&cluster, &mut history, replicas).await;
    let counts = interceptor.end().await;

    let is_served = async || {
        let dirs = history.admin.describe_log_dirs(1).await.map_err(|error| error.to_string())?;
        if dirs.iter().any(|dir| dir.error.is_some()) {
            cluster.restart(VICTIM).await;
        }
        history.check().await
    };
    eventually(is_served).await;
    eventually(async || history.write_once().await).await;
    eventually(async || history.check().await).await;
    eventually(async || check_reports(&history.admin, replicas).await).await;
    assert!(!cluster.has_reached("a broker reports lost records"), "records were reported as lost");
    if replicas != Replicas::Three {
        assert!(!cluster.has_reached("a broker finds damaged records"), "records count as damaged");
        let all = all_files(&cluster.hosts[VICTIM]).into_iter().filter(|(_, bytes)| !bytes.is_empty());
        let set_aside = all.map(|(path, _)| path).find(|path| path.contains("-stray/") && path.ends_with(".log"));
        assert!(set_aside.is_none(), "records were set aside in {set_aside:?}");
    }
    counts
}

/// Succeeds if all replicas are in sync, and `doctor` reports no damage.
async fn check_reports(admin: &Admin, replicas: Replicas) -> Result<(), String> {
    for topic in TOPICS {
        let state = leadership(admin, topic).await;
        if state.is_none_or(|(_, in_sync)| in_sync < replicas.ids().len()) {
            return Err(format!("the leader and the size of the ISR of {topic} are {state:?}"));
        }
    }
    let facts = collect::cluster(admin).await.map_err(|error| error.to_string())?.facts;
    let checks = ["damaged-replicas", "unreadable-records", "intact-copy", "compaction"];
    let damaged = checks::run(&facts).into_iter().find(|finding| checks.contains(&finding.check));
    damaged.map_or(Ok(()), |finding| Err(finding.seen))
}

/// Repeats a check for three minutes, which covers the longest backoff. Panics with its last error.
async fn eventually(mut check: impl AsyncFnMut() -> Result<(), String>) {
    let began = Instant::now();
    while let Err(error) = check().await {
        assert!(began.elapsed() < 3 * HEALING, "{error}");
        sleep_ms(1_000).await;
    }
}

fn cases(seed: u64, replicas: Replicas) -> Vec<Failure> {
    let counts = Sim::new(seed).untraced().run(Box::pin(run(replicas, None)));
    let mut cases = Vec::new();
    for (kind, count) in counts.into_iter().filter(|(kind, _)| replicas.covers(kind)) {
        for nth in BTreeSet::from([1, 2.min(count), count.div_ceil(2), count]) {
            for lasting in [Lasting::Once, Lasting::Twice, Lasting::Minute] {
                cases.extend(kind.errors().iter().map(|&errno| Failure { kind: kind.clone(), nth, lasting, errno }));
            }
        }
    }
    cases
}

/// Runs every `step`th of the cases that `selected` describes.
fn sweep(all: &[Replicas], selected: &str, step: usize) {
    print_log();
    let selected = std::env::var("CALLS").unwrap_or(selected.to_owned());
    let step = std::env::var("CALLS_STEP").map_or(step, |step| step.parse().expect("a number"));
    let failures = Mutex::new(Vec::new());
    for (seed, &replicas) in seeds(1).into_iter().flat_map(|seed| all.iter().map(move |replicas| (seed, replicas))) {
        let name = |failure: &Failure| format!("{replicas:?}: {failure}");
        let is_selected = |name: String| selected.split('|').any(|all| all.split('&').all(|text| name.contains(text)));
        let cases = Vec::from_iter(cases(seed, replicas).into_iter().filter(|case| is_selected(name(case))));
        let chosen = Vec::from_iter(cases.iter().skip(seed as usize % step).step_by(step));
        let next = Mutex::new(chosen.iter().copied());
        on_all_cores(|| {
            for case in std::iter::from_fn(|| next.lock().next()) {
                let scenario = |sim: &Sim| drop(sim.run(Box::pin(run(replicas, Some(case.clone())))));
                if let Err(failure) = once(&Sim::new(seed).untraced(), scenario) {
                    eprintln!("{}: {failure}", name(case));
                    failures.lock().push(format!("seed {seed}, {}", name(case)));
                }
            }
        });
        println!("seed {seed}, {replicas:?}: {} of {} cases", chosen.len(), cases.len());
    }
    assert!(failures.lock().is_empty(), "{}", failures.into_inner().join("\n"));
}

#[test]
fn some_calls_with_one_replica() {
    sweep(&[Replicas::One, Replicas::OneSynced], "", 997);
}

#[test]
fn some_calls_with_three_replicas() {
    sweep(&[Replicas::Three], "", 2_999);
}

#[test]
fn calls_whose_failure_once_lost_records() {
    let selected =
        "log-scrubber read .log,&Twice, EIO|log-cleaner stat .log.swap&Twice, EIO|rename future&Once, ENOSPC";
    sweep(&[Replicas::One], selected, 1);
}

#[test]
#[ignore = "deep: a node for each of thousands of cases"]
fn every_kind_of_call_with_one_replica() {
    sweep(&[Replicas::One, Replicas::OneSynced], "", 7);
}

#[test]
#[ignore = "deep: a cluster for each of a thousand cases"]
fn every_kind_of_call_with_three_replicas() {
    sweep(&[Replicas::Three], "", 17);
}
