//! The nodes of a simulated cluster, and their configuration.

use ottla_metadata::config::{BrokerConfig, Settings};

use crate::dice::Dice;
use crate::plan::{Feature, Plan};

/// Properties of every node. They make maintenance happen within a run, and change no timeout.
const COMMON: &str = "controller.listener.names=CONTROLLER
ottla.console.access=none
default.replication.factor=3
min.insync.replicas=2
auto.create.topics.enable=false
offsets.topic.num.partitions=3
transaction.state.log.num.partitions=2
share.coordinator.state.topic.num.partitions=2
log.cleaner.backoff.ms=3000
log.cleaner.dedupe.buffer.size=16777216
log.retention.check.interval.ms=5000
log.segment.delete.delay.ms=1000
offsets.retention.check.interval.ms=10000
";

const SHORT_TIMEOUTS: &str = "ottla.failover.timeout.ms=3000
replica.lag.time.max.ms=3000
log.dir.failure.timeout.ms=10000
leader.imbalance.check.interval.seconds=20
";

const LITTLE_MEMORY: &str = "queued.max.request.bytes=16777216
socket.request.max.bytes=16777216
ottla.delay.memory.max.bytes=4096
";

const FREQUENT_SNAPSHOTS: &str = "metadata.log.max.snapshot.interval.ms=10000
metadata.log.segment.ms=10000
metadata.max.retention.ms=10000
";

const REMOTE_STORAGE: &str = "remote.log.storage.system.enable=true
remote.log.storage.manager.class.name=of.the.Simulation
remote.log.manager.task.interval.ms=3000
rlmm.config.remote.log.metadata.topic.num.partitions=2
";

const RACK_AWARE: &str = "replica.selector.class=org.apache.kafka.common.replica.RackAwareReplicaSelector\n";

#[derive(Debug)]
pub(crate) struct Deployment {
    /// The first brokers have the IDs from 1 to this number.
    pub(crate) brokers: i32,
    pub(crate) voters: &'static [i32],
    pub(crate) is_dynamic: bool,
    has_racks: bool,
    /// Each directory is on a device of its own.
    pub(crate) log_dirs: &'static [&'static str],
    pub(crate) metadata_dir: &'static str,
    pub(crate) can_preallocate: bool,
    fetchers: u32,
    has_little_memory: bool,
    has_frequent_snapshots: bool,
    pub(crate) has_default_timeouts: bool,
}

impl Deployment {
    pub(crate) fn new(seed: u64) -> Self {
        let mut dice = Dice::new(seed, "deployment");
        Self {
            brokers: dice.pick(&[3, 3, 3, 4, 5]),
            voters: dice.pick::<&[i32]>(&[
                &[1, 2, 3],
                &[1, 2, 3],
                &[1, 2, 3],
                &[21],
                &[21, 22, 23],
                &[1, 2, 3, 21, 22],
            ]),
            is_dynamic: dice.one_in(2),
            has_racks: dice.one_in(2),
            log_dirs: dice.pick::<&[&str]>(&[&["/data"], &["/data"], &["/data", "/more"]]),
            metadata_dir: dice.pick(&["/data", "/metadata"]),
            can_preallocate: !dice.one_in(4),
            has_little_memory: dice.one_in(2),
            has_frequent_snapshots: dice.one_in(2),
            has_default_timeouts: !dice.one_in(3),
            fetchers: dice.pick(&[1, 1, 4]),
        }
    }
}

/// Dedicated controllers have higher IDs than all brokers.
pub(crate) fn is_broker(id: i32) -> bool {
    id <= 20
}

pub(crate) fn rack(id: i32) -> String {
    format!("rack-{}", id % 3)
}

pub(crate) fn config(plan: &Plan, id: i32) -> BrokerConfig {
    let deployment = &plan.deployment;
    let (broker, controller) = (format!("PLAINTEXT://node-{id}:9092"), format!("CONTROLLER://node-{id}:9093"));
    let is_voter = deployment.voters.contains(&id);
    let (roles, listeners) = match (is_broker(id), is_voter) {
        (true, true) => ("broker,controller", format!("{broker},{controller}")),
        (true, false) => ("broker", broker),
        (false, _) => ("controller", controller),
    };
    let voters = |entry: fn(&i32) -> String| deployment.voters.iter().map(entry).collect::<Vec<_>>().join(",");
    let mut text = format!(
        "{COMMON}node.id={id}\nprocess.roles={roles}\nlisteners={listeners}\nottla.http.listener=node-{id}:8080\n\
         log.dirs={}\nmetadata.log.dir={}\n",
        deployment.log_dirs.join(","),
        deployment.metadata_dir,
    );
    let mut add = |applies: bool, lines: &str| text.extend(applies.then_some(lines));
    let (addresses, entries) = (voters(|id| format!("node-{id}:9093")), voters(|id| format!("{id}@node-{id}:9093")));
    add(deployment.is_dynamic, &format!("controller.quorum.bootstrap.servers={addresses}\n"));
    add(deployment.is_dynamic && is_voter, "controller.quorum.auto.join.enable=true\n");
    add(!deployment.is_dynamic, &format!("controller.quorum.voters={entries}\n"));
    add(deployment.has_racks || plan.has(Feature::FollowerFetching), &format!("broker.rack={}\n", rack(id)));
    add(deployment.fetchers > 1, &format!("num.replica.fetchers={}\n", deployment.fetchers));
    add(deployment.has_little_memory, LITTLE_MEMORY);
    add(deployment.has_frequent_snapshots, FREQUENT_SNAPSHOTS);
    add(!deployment.has_default_timeouts, SHORT_TIMEOUTS);
    add(plan.has(Feature::Tiered), REMOTE_STORAGE);
    add(plan.has(Feature::FollowerFetching), RACK_AWARE);
    add(plan.syncs_everything(), "log.flush.interval.messages=1\n");
    let mut settings = Settings::empty();
    settings.add_file("server.properties", text.as_bytes()).expect("properties");
    BrokerConfig::from_settings(&settings).expect("a valid configuration").0
}
