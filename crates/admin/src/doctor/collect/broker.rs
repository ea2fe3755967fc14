//! A look at one broker: its address, its configuration, its disks and its clock.

use std::collections::BTreeSet;
use std::time::Duration;

use ottla_balance::hidden_topics;
use ottla_balance::mismatch::AUTHORIZER;
use ottla_client::admin::{BrokerLogin, DescribedBroker};
use ottla_client::cluster::Lane;
use ottla_client::connection::{Address, Connection};
use ottla_client::{Admin, ClientConfig, ConnectionError, Error, ErrorCode};
use ottla_env::time;
use ottla_protocol::messages::describe_log_dirs_request::DescribeLogDirsRequest;
use ottla_protocol::tagged_fields;

use super::super::facts::{
    self, Broker, Certificates, Clock, DamagedReplica, Disk, IgnoredProperties, IntactCopy, Node, Reach, RemoteProblem,
    Source,
};
use super::outages::{self, Outages};
use super::{Collected, certificates};
use crate::configs;
use crate::node_http;

/// The subjects of the checks that need metrics.
const FROM_METRICS: &str = "clock, disk stalls, stray logs, compaction, audit log and identity provider";

/// A disk that hangs must not delay the report for long.
const DISK_TIMEOUT: Duration = Duration::from_secs(10);

/// The first version of DescribeLogDirs with tagged fields.
const TAGS_SINCE: i16 = 2;

/// What a look has found.
#[derive(Default)]
pub(super) struct Seen {
    broker: Broker,
    node: Option<Node>,
    disks: Vec<Disk>,
    remote_problems: Vec<RemoteProblem>,
    /// `None` if the broker has not reported them.
    damaged_replicas: Option<Vec<DamagedReplica>>,
    unreadable_replicas: Vec<DamagedReplica>,
    intact_copies: Vec<IntactCopy>,
    ignored_properties: Vec<IgnoredProperties>,
    outages: Outages,
    login: Option<BrokerLogin>,
    dynamic_login: Option<String>,
    clock: Option<Clock>,
    certificates: Certificates,
    flags: BTreeSet<String>,
    not_checked: Vec<String>,
}

impl Seen {
    pub(super) fn add_to(self, collected: &mut Collected) {
        let facts = &mut collected.facts;
        facts.flags.insert(self.broker.id, self.flags);
        facts.logins.extend(self.login.map(|login| (self.broker.id, login)));
        facts.dynamic_logins.extend(self.dynamic_login.map(|property| (self.broker.id, property)));
        let node = || facts::broker(self.broker.id);
        let closed = self.outages.closed_listeners.iter();
        facts.unusable_listeners.extend(closed.map(|name| (node(), format!("listener {name} is closed"))));
        facts.unopened_replicas.extend(self.outages.unopened_replicas.into_iter().map(|replica| (node(), replica)));
        facts.brokers.push(self.broker);
        facts.nodes.extend(self.node);
        facts.disks.extend(self.disks);
        facts.remote_problems.extend(self.remote_problems);
        facts.damaged_replicas.extend(self.damaged_replicas.into_iter().flatten());
        facts.unreadable_replicas.extend(self.unreadable_replicas);
        facts.intact_copies.extend(self.intact_copies);
        facts.ignored_properties.extend(self.ignored_properties);
        facts.clocks.extend(self.clock);
        collected.not_checked.extend(self.not_checked);
        collected.not_checked.extend(self.certificates.not_checked.clone());
        facts.certificates.push(self.certificates);
    }
}

/// Looks at a broker of a cluster. `is_local` says that the client is on the same machine as the bootstrap servers.
pub(super) async fn look(admin: Admin, found: DescribedBroker, is_local: bool) -> Seen {
    let DescribedBroker { id, address, rack, is_fenced } = found;
    let broker = Broker { id, host: address.host.clone(), port: address.port, rack, is_fenced, reach: Reach::Reached };
    let mut seen = Seen { broker, ..Seen::default() };
    if is_fenced {
        return seen;
    }
    let connection = match admin.cluster().at(Lane::General, &address).await {
        Ok(connection) => connection,
        Err(error) => {
            seen.broker.reach = not_reached(&error);
            return seen;
        }
    };
    seen.read_config(&connection).await;
    if seen.broker.reach == Reach::Reached {
        let mechanism = seen.node.as_ref().and_then(|node| node.config.get("sasl.mechanism.inter.broker.protocol"));
        if mechanism.is_some_and(|name| name.starts_with("SCRAM")) {
            match BrokerLogin::of(&connection).await {
                Ok(login) => seen.login = login,
                Err(error) => seen.skip("login", &error),
            }
        }
        seen.read_disks(&connection).await;
        if !seen.disks.is_empty() {
            match outages::of_broker(&connection).await {
                Ok(outages) => seen.outages = outages,
                Err(error) => seen.skip("listeners and logs", &error),
            }
        }
        if !seen.disks.is_empty() && seen.node.as_ref().is_none_or(|node| !node.config.list(AUTHORIZER).is_empty()) {
            match hidden_topics::on_broker(&admin, id).await.map(|names| hidden_topics::summary(&names)) {
                Ok(None) => {}
                Ok(Some(hidden)) => seen.skip("replicas", &hidden),
                Err(error) => seen.skip("replicas", &error),
            }
        }
        let config = admin.cluster().config();
        let metrics = seen.read_metrics(&address, is_local, config).await.unwrap_or_default();
        seen.flags.extend(metrics.lines().filter_map(flag));
        seen.skip_unreported_damage(&metrics);
        seen.mark_stalled_disks(&metrics);
        seen.certificates = certificates::of_broker(&admin, id, seen.node.as_ref(), &metrics, &address).await;
    }
    seen
}

/// The name of a metric without labels, if its value is a positive integer.
fn flag(line: &str) -> Option<String> {
    let mut words = line.split(' ');
    let (name, value) = (words.next()?, words.next()?.parse::<u64>().ok()?);
    (value > 0 && !name.contains('{')).then(|| name.to_owned())
}

fn ignored_properties(line: &str) -> Option<IgnoredProperties> {
    let mut words = line.split(' ');
    let (is_broker, node) = (words.next()? == "broker", words.next()?.parse().ok()?);
    Some(IgnoredProperties { node, is_broker, names: words.map(str::to_owned).collect() })
}

fn not_reached(error: &Error) -> Reach {
    match error {
        Error::Connection(error) if error.is_authentication_failure() => Reach::Failed(error.to_string()),
        Error::Connection(error @ ConnectionError::Connect { source, .. }) if error.is_misrouted() => {
            Reach::OtherBroker(source.to_string())
        }
        Error::Connection(ConnectionError::Resolve { .. }) => Reach::UnknownName,
        Error::Connection(ConnectionError::Connect { source, .. }) => Reach::Refused(source.to_string()),
        Error::Connection(ConnectionError::ConnectTimeout { .. }) => Reach::Silent,
        other => Reach::Failed(other.to_string()),
    }
}

impl Seen {
    fn skip(&mut self, what: &str, error: &dyn std::fmt::Display) {
        self.not_checked.push(format!("{what} of {}: {error}", facts::broker(self.broker.id)));
    }

    /// Only the broker itself describes its configuration, so this also shows whether another one answers at its
    /// address.
    async fn read_config(&mut self, connection: &Connection) {
        match configs::of_node(connection, self.broker.id).await {
            Ok(properties) => {
                self.dynamic_login = crate::security::dynamic_login(&properties);
                self.node = Some(Node { source: Source::Broker(self.broker.id), config: super::config(properties) });
            }
            Err(Error::Broker { code: ErrorCode::InvalidRequest, message, .. }) => {
                self.broker.reach = Reach::OtherBroker(message.unwrap_or_default());
            }
            Err(error) => self.skip("configuration", &error),
        }
    }

    async fn read_disks(&mut self, connection: &Connection) {
        // No topics: the directories alone.
        let mut request = DescribeLogDirsRequest { topics: Some(Vec::new()), ..Default::default() };
        if connection.version::<DescribeLogDirsRequest<'_>>().is_ok_and(|version| version >= TAGS_SINCE) {
            // The tags are in ascending order.
            let _ = request.unknown_tagged_fields.push(tagged_fields::REMOTE_STORAGE_PROBLEMS, &[]);
            let _ = request.unknown_tagged_fields.push(tagged_fields::DAMAGED_REPLICAS, &[]);
            let _ = request.unknown_tagged_fields.push(tagged_fields::IGNORED_PROPERTIES, &[]);
        }
        let response = match connection.request(&request, DISK_TIMEOUT).await {
            Ok(response) => response,
            Err(error) => return self.skip("log directories", &error),
        };
        let decoded = match response.decode() {
            Ok(decoded) => decoded,
            Err(error) => return self.skip("log directories", &error),
        };
        if decoded.error_code != ErrorCode::None.code() {
            let error = Error::broker("describing them", decoded.error_code, None);
            return self.skip("log directories", &error);
        }
        self.read_remote_problems(decoded.unknown_tagged_fields.get(tagged_fields::REMOTE_STORAGE_PROBLEMS));
        if let Some(field) = decoded.unknown_tagged_fields.get(tagged_fields::DAMAGED_REPLICAS) {
            self.read_damage(&String::from_utf8_lossy(field));
        }
        let ignored = decoded.unknown_tagged_fields.get(tagged_fields::IGNORED_PROPERTIES).unwrap_or_default();
        self.ignored_properties = String::from_utf8_lossy(ignored).lines().filter_map(ignored_properties).collect();
        let size = |bytes: i64| u64::try_from(bytes).ok();
        for dir in &decoded.results {
            let error = ErrorCode::from_code(dir.error_code).filter(|code| *code != ErrorCode::None);
            self.disks.push(Disk {
                node: facts::broker(self.broker.id),
                path: dir.log_dir.to_owned(),
                error: error.map(|code| code.to_string()),
                total: size(dir.total_bytes),
                available: size(dir.usable_bytes),
                ..Disk::default()
            });
        }
    }

    fn read_remote_problems(&mut self, field: Option<&[u8]>) {
        let is_tiered =
            self.node.as_ref().is_some_and(|node| node.config.is("remote.log.storage.system.enable", "true"));
        if is_tiered && field.is_none() {
            self.skip("remote storage", &"the broker does not report its state");
        }
        let broker = self.broker.id;
        let problem = |line: &str| {
            let mut parts = line.split('\t').map(str::to_owned);
            Some(RemoteProblem { broker, kind: parts.next()?, partition: parts.next()?, cause: parts.next()? })
        };
        self.remote_problems = String::from_utf8_lossy(field.unwrap_or_default()).lines().filter_map(problem).collect();
    }

    fn read_damage(&mut self, field: &str) {
        let broker = self.broker.id;
        let replica = |line: &str| {
            let mut words = line.split(' ');
            let (topic, partition) = (words.next()?.to_owned(), words.next()?.parse().ok()?);
            let kind = words.next()?.to_owned();
            let offsets = words.next()?.parse().ok()?..words.next()?.parse().ok()?;
            Some(DamagedReplica { broker, topic, partition, kind, offsets })
        };
        let copy = |line: &str| {
            let mut words = line.splitn(5, ' ');
            let (topic, partition) = (words.next()?.to_owned(), words.next()?.parse().ok()?);
            let offsets = words.next()?.parse().ok()?..words.next()?.parse().ok()?;
            let (file, directory) = words.next()?.split_once('\t')?;
            Some(IntactCopy {
                broker,
                topic,
                partition,
                offsets,
                file: file.to_owned(),
                directory: directory.to_owned(),
            })
        };
        let lines = |prefix: &'static str| field.lines().filter_map(move |line| line.strip_prefix(prefix));
        let replicas: Vec<_> = lines("replica ").filter_map(replica).collect();
        self.unreadable_replicas = lines("unreadable ").filter_map(replica).collect();
        self.intact_copies = lines("copy ").filter_map(copy).collect();
        let all = replicas.iter().chain(&self.unreadable_replicas);
        let listed = all.map(|replica| (&replica.topic, replica.partition)).collect::<BTreeSet<_>>().len();
        let count = |line: &str| line.strip_prefix("metric ottla_log_damaged_replicas ")?.parse::<usize>().ok();
        if let Some(count) = field.lines().find_map(count).filter(|count| *count > listed) {
            self.skip("further damaged replicas", &format_args!("it lists only {listed} of {count}"));
        }
        self.flags.extend(field.lines().filter_map(|line| flag(line.strip_prefix("metric ")?)));
        self.damaged_replicas = Some(replicas);
    }

    /// Older releases report damage only in their metrics, and Apache Kafka does not report it.
    fn skip_unreported_damage(&mut self, metrics: &str) {
        if self.damaged_replicas.is_none() && !metrics.contains("ottla_log_damaged_replicas ") {
            self.skip("damaged records", &"it did not report them; run `ottla log verify LOG_DIR` on the broker");
        }
    }

    fn mark_stalled_disks(&mut self, metrics: &str) {
        let stalled = metrics
            .lines()
            .filter_map(|line| line.strip_prefix("ottla_log_dir_stalled{log_dir=\"")?.strip_suffix("\"} 1"));
        for path in stalled {
            // The broker may have been unable to describe the directory.
            match self.disks.iter_mut().find(|disk| disk.path == path) {
                Some(disk) => disk.is_stalled = true,
                None => self.disks.push(Disk {
                    node: facts::broker(self.broker.id),
                    path: path.to_owned(),
                    is_stalled: true,
                    ..Disk::default()
                }),
            }
        }
    }

    /// Reads the metrics, including the time, from the HTTP address. Apache Kafka has none.
    async fn read_metrics(&mut self, address: &Address, is_local: bool, config: &ClientConfig) -> Option<String> {
        let listener = self.node.as_ref().and_then(|node| node.config.get("ottla.http.listener")).unwrap_or_default();
        let Some(target) = node_http::target(listener, &address.host, is_local) else {
            if self.node.is_none() {
                self.skip(FROM_METRICS, &"its configuration cannot be read");
            } else if self.damaged_replicas.is_some()
                || self.node.as_ref().is_some_and(|node| node.config.0.keys().any(|name| name.starts_with("ottla.")))
            {
                self.skip(FROM_METRICS, &"it has no ottla.http.listener that is reachable from here");
            }
            return None;
        };
        let asked_ms = time::wall_clock_ms();
        let metrics = target.get("/metrics", config).await.unwrap_or_default();
        let answered_ms = time::wall_clock_ms();
        let seconds = metrics.lines().find_map(|line| line.strip_prefix("ottla_time_seconds ")?.parse::<f64>().ok());
        if seconds.is_none() {
            self.skip(FROM_METRICS, &"its metrics cannot be read");
        }
        self.clock = seconds.map(|seconds| Clock {
            node: facts::broker(self.broker.id),
            ahead_ms: (seconds * 1000.0) as i64 - i64::midpoint(asked_ms, answered_ms),
            tolerance_ms: (answered_ms - asked_ms) / 2 + 1,
        });
        Some(metrics)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn damage_is_either_reported_or_listed_as_not_checked() {
        for (field, metrics, not_checked) in [
            (None, "", 1),
            (None, "ottla_log_damaged_replicas 0\n", 0),
            (Some("metric ottla_log_damaged_replicas 1\nreplica t 0 plain 3 5 more\nother\n"), "", 0),
            (Some("metric ottla_log_damaged_replicas 2\nreplica t 0 plain 3 5\nreplica t x\n"), "", 1),
        ] {
            let mut seen = Seen::default();
            field.into_iter().for_each(|field| seen.read_damage(field));
            seen.skip_unreported_damage(metrics);
            assert_eq!(seen.not_checked.len(), not_checked, "{field:?} {metrics}");
        }
    }
}
