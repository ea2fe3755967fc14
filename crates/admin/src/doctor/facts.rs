//! [`Facts`]: what the checks of `ottla doctor` judge. Plain values, which `collect` reads and tests write down.

use std::collections::{BTreeMap, BTreeSet};

use ottla_client::admin::{BrokerLogin, QuorumDescription};
use ottla_coordinator::share::dead_letter_field::DeadLetterCounts;
use ottla_security::ssl::expiry::Expiry;
use ottla_security::ssl::served::ServedCertificate;

use crate::report::LostMajority;

/// All facts of a run. What was not read is empty.
#[derive(Debug, Clone, Default)]
pub struct Facts {
    pub cluster_id: String,
    /// Whether the bootstrap servers are on this machine.
    pub is_local: bool,
    /// Brokers, as the cluster describes them.
    pub brokers: Vec<Broker>,
    /// Configurations of brokers, or of a properties file.
    pub nodes: Vec<Node>,
    pub topics: Vec<Topic>,
    /// The waiting topics of delayed delivery, each with the time at which it was described.
    pub delays: Vec<(ottla_delay::status::Status, i64)>,
    /// Why groups are unavailable, if `topics` lacks their internal topic because the user may not describe it.
    pub group_outage: Option<String>,
    /// Why dead letters are dropped, by share group.
    pub dead_letter_problems: BTreeMap<String, String>,
    /// The dead letters since each broker started, by share group and broker.
    pub dead_letters: BTreeMap<(String, i32), DeadLetterCounts>,
    pub ignored_properties: BTreeSet<IgnoredProperties>,
    /// For a property and a node, the nodes with another value. Brokers do not disclose these values.
    pub differences: BTreeMap<(String, i32), Vec<i32>>,
    /// The partition and first offset of each hanging transaction.
    pub hanging_transactions: Vec<(ottla_client::TopicPartition, i64)>,
    /// The topics with each violation of a topic policy.
    pub policy_violations: BTreeMap<String, BTreeSet<String>>,
    pub connector_failures: Vec<ConnectorFailure>,
    pub quorum: Option<QuorumDescription>,
    /// Set while no controller is active.
    pub lost_majority: Option<LostMajority>,
    /// The SCRAM logins of the brokers, by their IDs.
    pub logins: BTreeMap<i32, BrokerLogin>,
    /// The property with the inter-broker login, for the brokers on which it has a dynamic value.
    pub dynamic_logins: BTreeMap<i32, String>,
    /// The user who runs the checks.
    pub user: Option<String>,
    pub acls: Vec<ottla_protocol::acl::AclBinding>,
    pub clocks: Vec<Clock>,
    pub certificates: Vec<Certificates>,
    pub moves: crate::moves::Moves,
    /// The metrics without labels whose value is a positive integer, by broker.
    pub flags: BTreeMap<i32, BTreeSet<String>>,
    pub disks: Vec<Disk>,
    pub remote_problems: Vec<RemoteProblem>,
    pub damaged_replicas: Vec<DamagedReplica>,
    /// Replicas with offsets for which the disk returns an error.
    pub unreadable_replicas: Vec<DamagedReplica>,
    pub intact_copies: Vec<IntactCopy>,
    /// Nodes, each with a replica whose log it cannot open.
    pub unopened_replicas: Vec<(String, String)>,
    /// Nodes, each with a sentence about a directory or log that it cannot use.
    pub unusable_directories: Vec<(String, String)>,
    /// Nodes, each with a sentence about a listener that cannot use its dynamic properties.
    pub unusable_listeners: Vec<(String, String)>,
    /// Running nodes of this machine.
    pub processes: Vec<Process>,
    /// Settings of this machine's kernel; only if a node has its data here.
    pub kernel: Option<Kernel>,
    /// Problems and warnings that a start with the properties file would report.
    pub start: Option<Start>,
}

impl Facts {
    /// The names of the brokers on which a metric is positive.
    pub fn flagged(&self, metric: &'static str) -> impl Iterator<Item = [String; 1]> {
        self.flags.iter().filter(move |(_, flags)| flags.contains(metric)).map(|(id, _)| [broker(*id)])
    }

    /// Number of brokers; of a properties file the number of voters, which it names.
    pub fn cluster_size(&self) -> usize {
        let voters = |node: &Node| node.config.list("controller.quorum.voters").len();
        let named = self.nodes.iter().map(voters).max().unwrap_or_default();
        if self.brokers.is_empty() { named } else { self.brokers.len() }
    }
}

/// The properties in use that a registered node does not implement.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct IgnoredProperties {
    pub node: i32,
    pub is_broker: bool,
    pub names: Vec<String>,
}

/// A problem that a broker has with the remote storage of a partition.
#[derive(Debug, Clone)]
pub struct RemoteProblem {
    pub broker: i32,
    /// The label `problem` of the metric `ottla_remote_log_problem_partitions`.
    pub kind: String,
    /// Such as `orders-0`.
    pub partition: String,
    pub cause: String,
}

/// A replica with missing or corrupt records.
#[derive(Debug, Clone)]
pub struct DamagedReplica {
    pub broker: i32,
    pub topic: String,
    pub partition: i32,
    /// `plain`, `compacted` or `tiered`.
    pub kind: String,
    /// The first range of unreadable offsets; empty if the broker does not know it.
    pub offsets: std::ops::Range<i64>,
}

/// A file in a `-stray` directory with valid records that a replica has lost.
#[derive(Debug, Clone)]
pub struct IntactCopy {
    pub broker: i32,
    pub topic: String,
    pub partition: i32,
    pub offsets: std::ops::Range<i64>,
    pub file: String,
    /// The directory of the replica.
    pub directory: String,
}

/// A connector or task with the state `FAILED`, or with a diagnostic.
#[derive(Debug, Clone)]
pub struct ConnectorFailure {
    /// The URL of the worker that was asked, without credentials.
    pub worker: String,
    pub connector: String,
    pub task: Option<u32>,
    pub trace: String,
    /// Set if this entry is about a diagnostic instead of the state.
    pub diagnostic: Option<ottla_env::diagnostic::Diagnostic>,
}

/// A broker as clients find it.
#[derive(Debug, Clone, Default)]
pub struct Broker {
    pub id: i32,
    /// Advertised host.
    pub host: String,
    /// Advertised port.
    pub port: u16,
    pub rack: Option<String>,
    pub is_fenced: bool,
    pub reach: Reach,
}

/// The result of a connection to an advertised address.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum Reach {
    #[default]
    Reached,
    /// The name has no address here.
    UnknownName,
    /// The connection was refused.
    Refused(String),
    /// No answer in time.
    Silent,
    /// TLS or SASL failed, or the peer speaks no Kafka.
    Failed(String),
    /// Another broker answers there.
    OtherBroker(String),
}

/// A node by its configuration.
#[derive(Debug, Clone)]
pub struct Node {
    pub source: Source,
    pub config: Config,
}

/// The source of a configuration, which is also the place of a remedy.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Source {
    /// A running broker.
    Broker(i32),
    /// A properties file.
    File(String),
}

impl Source {
    pub fn name(&self) -> String {
        match self {
            Self::Broker(id) => broker(*id),
            Self::File(path) => path.clone(),
        }
    }
}

/// `broker 1`.
pub fn broker(id: i32) -> String {
    format!("broker {id}")
}

/// Effective values of properties by name. Secrets are missing.
#[derive(Debug, Clone, Default)]
pub struct Config(pub BTreeMap<String, String>);

impl Config {
    pub fn get(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(|value| value.trim()).filter(|value| !value.is_empty())
    }

    pub fn number(&self, name: &str) -> Option<i64> {
        self.get(name)?.parse().ok()
    }

    pub fn is(&self, name: &str, value: &str) -> bool {
        self.get(name).is_some_and(|found| found.eq_ignore_ascii_case(value))
    }

    pub fn list(&self, name: &str) -> Vec<&str> {
        self.get(name).unwrap_or_default().split(',').map(str::trim).filter(|part| !part.is_empty()).collect()
    }
}

/// A topic.
#[derive(Debug, Clone, Default)]
pub struct Topic {
    pub name: String,
    pub is_internal: bool,
    pub partitions: Vec<Partition>,
    /// Effective values of the properties that checks read.
    pub config: Config,
}

impl Topic {
    /// The smallest number of replicas.
    pub fn replication_factor(&self) -> usize {
        self.partitions.iter().map(|partition| partition.replicas.len()).min().unwrap_or_default()
    }
}

/// A partition.
#[derive(Debug, Clone, Default)]
pub struct Partition {
    pub number: i32,
    /// Broker id of the leader; -1 for a partition without a leader.
    pub leader: i32,
    /// Broker ids, the preferred leader first. Without replicas that a reassignment adds.
    pub replicas: Vec<i32>,
    pub in_sync: Vec<i32>,
    /// Whether one of those lacks records, and awaits a repair.
    pub awaits_repair: bool,
}

/// The clock of a node.
#[derive(Debug, Clone)]
pub struct Clock {
    /// Such as `broker 1`.
    pub node: String,
    /// Its time less the time here.
    pub ahead_ms: i64,
    /// Error of the measurement.
    pub tolerance_ms: i64,
}

/// The certificates of a broker or a properties file.
#[derive(Debug, Clone, Default)]
pub struct Certificates {
    pub node: String,
    /// When they were read.
    pub now_ms: i64,
    pub expiries: BTreeSet<Expiry>,
    /// What the listeners of a running broker present.
    pub served: Vec<ServedCertificate>,
    pub not_checked: Vec<String>,
}

/// A log directory.
#[derive(Debug, Clone, Default)]
pub struct Disk {
    /// The node that has it.
    pub node: String,
    pub path: String,
    /// Why the broker cannot use it.
    pub error: Option<String>,
    /// Whether an append or a sync has been waiting for it for seconds.
    pub is_stalled: bool,
    /// Size of the file system; `None` if the broker is too old to say.
    pub total: Option<u64>,
    pub available: Option<u64>,
    /// Type of the file system; only on this machine.
    pub file_system: Option<String>,
    /// A mount point at or above the directory that should be mounted and is not; only on this machine.
    pub not_mounted: Option<String>,
}

/// A running node of this machine.
#[derive(Debug, Clone, Default)]
pub struct Process {
    pub node: String,
    pub pid: u32,
    /// Whether it is a JVM, which maps indexes into memory and suffers from swapping.
    pub is_java: bool,
    pub open_files: Option<u64>,
    pub open_files_max: Option<u64>,
    /// Memory maps.
    pub maps: Option<u64>,
}

/// Settings of the kernel.
#[derive(Debug, Clone, Default)]
pub struct Kernel {
    /// `vm.max_map_count`.
    pub max_map_count: Option<u64>,
    /// `vm.swappiness`.
    pub swappiness: Option<u64>,
    pub has_swap: bool,
}

/// What a start of Ottla with a properties file would report.
#[derive(Debug, Clone, Default)]
pub struct Start {
    pub file: String,
    /// Reasons to refuse the start.
    pub problems: Vec<String>,
    pub warnings: Vec<ottla_env::diagnostic::Diagnostic>,
    /// A first start of a node in a cluster of several.
    pub first: Option<FirstStart>,
}

/// A node whose log directories are all empty, and that does not begin a cluster of its own.
#[derive(Debug, Clone, Default)]
pub struct FirstStart {
    /// That a disk may be missing, and what it costs to format the node then.
    pub warning: String,
    /// Whether the other controllers know this node.
    pub is_known: bool,
}
