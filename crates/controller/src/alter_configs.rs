//! IncrementalAlterConfigs (44, KIP-339) and AlterConfigs (33), of topics, of brokers (KIP-226), of groups (KIP-848)
//! and of subscriptions of client metrics (KIP-714).
//!
//! All changes of a resource succeed or fail together. Resources are independent of each other.

use std::collections::{BTreeMap, BTreeSet};

use ottla_metadata::config;
use ottla_metadata::config::alter::{AlterError, AlterOp};
use ottla_metadata::config::extensions::{protects_topic, starts_service};
use ottla_metadata::image::{ConfigResource, ConfigResourceType};
use ottla_metadata::records::{ConfigRecord, MetadataRecord};
use ottla_protocol::error_code::ErrorCode;
use ottla_protocol::messages::alter_configs_request::AlterConfigsRequest;
use ottla_protocol::messages::alter_configs_response::{self, AlterConfigsResponse};
use ottla_protocol::messages::incremental_alter_configs_request::{AlterableConfig, IncrementalAlterConfigsRequest};
use ottla_protocol::messages::incremental_alter_configs_response::{self, IncrementalAlterConfigsResponse};
use ottla_protocol::writer::EncodeError;

use crate::config_rules::ConfigChange;
use crate::configs::{
    BROKER, CLIENT_METRICS, GROUP, MIN_INSYNC_REPLICAS, TOPIC, check_broker, check_group, check_topic, elr_enabled,
};
use crate::decision::{Decision, RECORDS_PER_REQUEST_MAX, Refusal, View};
use crate::mirror_topics;
use crate::outdated_elr;
use crate::policies::Policies;

type Values = BTreeMap<String, String>;

/// A resource of a request, and the outcome of its change.
struct Altered<'a> {
    kind: i8,
    name: &'a str,
    outcome: Result<Vec<MetadataRecord>, Refusal>,
}

impl Altered<'_> {
    fn error_code(&self) -> i16 {
        self.outcome.as_ref().err().map_or(ErrorCode::None, |r| r.error) as i16
    }

    fn error_message(&self) -> Option<&str> {
        self.outcome.as_ref().err().map(|r| r.message.as_str())
    }
}

/// Changes single properties of resources.
pub(crate) fn incremental_alter(
    view: &View<'_>,
    request: &IncrementalAlterConfigsRequest<'_>,
    version: i16,
) -> Result<Decision, EncodeError> {
    let twice = named_twice(request.resources.iter().map(|r| (r.resource_type, r.resource_name)));
    let checked = check_count(request.resources.iter().map(|r| r.configs.len()));
    let mut policies = Policies::new(view);
    let altered = request.resources.iter().map(|r| {
        let old = checked.clone().and_then(|()| present(view, &twice, (r.resource_type, r.resource_name)));
        let outcome = old.and_then(|old| {
            let (kind, name) = (r.resource_type, r.resource_name);
            let new = apply(kind, &old, &r.configs)?;
            if kind == BROKER {
                // Kafka also refuses to remove a property that is not set.
                let named = r.configs.iter().map(|c| (c.name, c.config_operation == AlterOp::Delete as i8));
                check_min_insync_replicas(view, name, named)?;
            }
            changes(view, &mut policies, (kind, name), &old, &new)
        });
        Altered { kind: r.resource_type, name: r.resource_name, outcome }
    });
    let altered = bounded(view, altered.collect());
    let responses = altered.iter().map(|a| incremental_alter_configs_response::AlterConfigsResourceResponse {
        error_code: a.error_code(),
        error_message: a.error_message(),
        resource_type: a.kind,
        resource_name: a.name,
        ..Default::default()
    });
    let response = IncrementalAlterConfigsResponse { responses: responses.collect(), ..Default::default() };
    let decision = Decision::new(vec![], &response, version)?;
    Ok(Decision { records: records(altered, request.validate_only), ..decision })
}

/// Replaces the properties of resources. A property that the request does not name gets its default.
pub(crate) fn alter(view: &View<'_>, request: &AlterConfigsRequest<'_>, version: i16) -> Result<Decision, EncodeError> {
    let twice = named_twice(request.resources.iter().map(|r| (r.resource_type, r.resource_name)));
    let checked = check_count(request.resources.iter().map(|r| r.configs.len()));
    let mut policies = Policies::new(view);
    let altered = request.resources.iter().map(|r| {
        let set = r.configs.iter().filter_map(|c| c.value.map(|value| (c.name.to_owned(), value.to_owned())));
        let outcome =
            checked.clone().and_then(|()| present(view, &twice, (r.resource_type, r.resource_name))).and_then(|old| {
                changes(view, &mut policies, (r.resource_type, r.resource_name), &old, &replaced(&old, set)?)
            });
        Altered { kind: r.resource_type, name: r.resource_name, outcome }
    });
    let altered = bounded(view, altered.collect());
    let responses = altered.iter().map(|a| alter_configs_response::AlterConfigsResourceResponse {
        error_code: a.error_code(),
        error_message: a.error_message(),
        resource_type: a.kind,
        resource_name: a.name,
        ..Default::default()
    });
    let response = AlterConfigsResponse { responses: responses.collect(), ..Default::default() };
    let decision = Decision::new(vec![], &response, version)?;
    Ok(Decision { records: records(altered, request.validate_only), ..decision })
}

/// The properties after a non-incremental request. Tools that manage a whole configuration do not know of links,
/// policies, mirror topics, delayed topics and delete protection, so these stay unless the request names them.
fn replaced(old: &Values, named: impl Iterator<Item = (String, String)>) -> Result<Values, Refusal> {
    let mut new = old.clone();
    new.retain(|name, _| starts_service(name) || protects_topic(name) || name.starts_with(config::policy::PREFIX));
    new.extend(named);
    mirror_topics::check_unchanged(old, &new)?;
    Ok(new)
}

fn records(altered: Vec<Altered<'_>>, validate_only: bool) -> Vec<MetadataRecord> {
    if validate_only { Vec::new() } else { altered.into_iter().filter_map(|a| a.outcome.ok()).flatten().collect() }
}

/// Checks the number of configs of a request before any of them is decided. `keys` has the number of configs of each
/// resource.
fn check_count(keys: impl Iterator<Item = usize>) -> Result<(), Refusal> {
    let count = keys.fold(0, |sum: usize, keys| sum.saturating_add(keys.max(1)));
    if count > RECORDS_PER_REQUEST_MAX { Err(Refusal::too_many_records("configs", count)) } else { Ok(()) }
}

/// Resources that the request names more than once.
fn named_twice<'r>(resources: impl Iterator<Item = (i8, &'r str)>) -> BTreeSet<(i8, &'r str)> {
    let mut seen = BTreeSet::new();
    resources.filter(|resource| !seen.insert(*resource)).collect()
}

/// Adds the records for the ELR, and refuses the whole request if its records exceed the limit. AlterConfigs removes
/// properties that it does not name, so the number of configs alone does not bound them.
fn bounded<'a>(view: &View<'_>, mut altered: Vec<Altered<'a>>) -> Vec<Altered<'a>> {
    let cleared = outdated_elr::clear(view, altered.iter().flat_map(|a| &a.outcome).flatten());
    if let Some(last) = altered.iter_mut().rev().find_map(|a| a.outcome.as_mut().ok()) {
        last.extend(cleared);
    }
    let total: usize = altered.iter().map(|a| a.outcome.as_ref().map_or(0, Vec::len)).sum();
    if total > RECORDS_PER_REQUEST_MAX {
        altered.iter_mut().for_each(|a| a.outcome = Err(Refusal::too_many_records("configs", total)));
    }
    altered
}

/// The current properties of a resource.
fn present(view: &View<'_>, twice: &BTreeSet<(i8, &str)>, (kind, name): (i8, &str)) -> Result<Values, Refusal> {
    if twice.contains(&(kind, name)) {
        return Err(Refusal::new(ErrorCode::InvalidRequest, "Each resource must appear at most once."));
    }
    if kind == BROKER {
        return of_broker(view, name);
    }
    if kind == GROUP {
        if name.is_empty() {
            return Err(Refusal::new(ErrorCode::InvalidRequest, "Default group resources are not allowed."));
        }
        // The group itself need not exist.
        let resource = ConfigResource { kind: ConfigResourceType::Group, name: name.to_owned() };
        return Ok(view.image.configs.of(&resource).map(|c| (**c).clone()).unwrap_or_default());
    }
    if kind == CLIENT_METRICS {
        if name.is_empty() {
            return Err(Refusal::new(ErrorCode::InvalidRequest, "Subscription name can't be empty"));
        }
        let resource = ConfigResource { kind: ConfigResourceType::ClientMetrics, name: name.to_owned() };
        return Ok(view.image.configs.of(&resource).map(|c| (**c).clone()).unwrap_or_default());
    }
    if kind != TOPIC {
        let message = "Altering logger configs is not supported yet.";
        return Err(Refusal::new(ErrorCode::InvalidRequest, message));
    }
    if view.image.topics.by_name(name).is_none() {
        let message = format!("The topic '{name}' does not exist.");
        return Err(Refusal::new(ErrorCode::UnknownTopicOrPartition, message));
    }
    Ok(view.image.configs.topic(name).map(|c| (**c).clone()).unwrap_or_default())
}

/// The current properties of a broker, or the cluster-wide ones if the name is empty.
fn of_broker(view: &View<'_>, name: &str) -> Result<Values, Refusal> {
    let id = match name {
        "" => None,
        // Properties under a name such as "01" would never be read.
        name => Some(name.parse::<i32>().ok().filter(|id| id.to_string() == name).ok_or_else(|| {
            Refusal::new(ErrorCode::InvalidRequest, "Unable to parse broker name as a base 10 number.")
        })?),
    };
    let is_known = |id: i32| {
        let cluster = &view.image.cluster;
        cluster.broker(id).is_some() || cluster.controllers.contains_key(&id) || id == view.options.node_id
    };
    if let Some(id) = id.filter(|id| !is_known(*id)) {
        let message = format!("No node with id {id} found.");
        return Err(Refusal::new(ErrorCode::BrokerIdNotRegistered, message));
    }
    Ok(view.image.configs.broker(id).map(|c| (**c).clone()).unwrap_or_default())
}

/// Keeps min.insync.replicas equal on all brokers while ELR is enabled (KIP-966). `named` has each property of the
/// request, and whether the request removes it.
fn check_min_insync_replicas<'n>(
    view: &View<'_>,
    broker: &str,
    mut named: impl Iterator<Item = (&'n str, bool)>,
) -> Result<(), Refusal> {
    let refuse = |message: &str| Err(Refusal::new(ErrorCode::InvalidConfig, message));
    match named.find(|(name, _)| *name == MIN_INSYNC_REPLICAS).filter(|_| elr_enabled(view.image)) {
        Some(_) if !broker.is_empty() => {
            refuse("Broker-level min.insync.replicas cannot be altered while ELR is enabled.")
        }
        Some((_, true)) => refuse("Cluster-level min.insync.replicas cannot be removed while ELR is enabled."),
        _ => Ok(()),
    }
}

fn apply(kind: i8, old: &Values, operations: &[AlterableConfig<'_>]) -> Result<Values, Refusal> {
    let mut wanted = Vec::with_capacity(operations.len());
    let mut seen = BTreeSet::new();
    for operation in operations {
        if !seen.insert(operation.name) {
            return Err(Refusal::new(ErrorCode::InvalidRequest, "Error due to duplicate config keys"));
        }
        let name = operation.name;
        let op = AlterOp::from_code(operation.config_operation).ok_or_else(|| {
            let message = format!("Unknown operation {} for {name}", operation.config_operation);
            Refusal::new(ErrorCode::InvalidRequest, message)
        })?;
        wanted.push((name, op, operation.value));
    }
    let kind = ConfigResourceType::from_code(kind).unwrap_or(ConfigResourceType::Topic);
    config::alter::apply(kind, old, wanted).map_err(refusal)
}

fn refusal(error: AlterError) -> Refusal {
    let code = match error {
        AlterError::NoValue(_) => ErrorCode::InvalidRequest,
        AlterError::NotAList(_) => ErrorCode::InvalidConfig,
    };
    Refusal::new(code, error.to_string())
}

/// Validates the new properties and returns the records that change the old ones into them.
fn changes(
    view: &View<'_>,
    policies: &mut Policies<'_>,
    (kind, name): (i8, &str),
    old: &Values,
    new: &Values,
) -> Result<Vec<MetadataRecord>, Refusal> {
    let record = |key: &String, value: Option<&String>| {
        let (resource_name, name, value) = (name.to_owned(), key.clone(), value.cloned());
        MetadataRecord::from(ConfigRecord { resource_type: kind, resource_name, name, value })
    };
    let change = ConfigChange { old, new };
    let min_isr_changes = old.get(MIN_INSYNC_REPLICAS) != new.get(MIN_INSYNC_REPLICAS);
    if kind == BROKER {
        let removed = !new.contains_key(MIN_INSYNC_REPLICAS);
        let changed = min_isr_changes.then_some((MIN_INSYNC_REPLICAS, removed));
        check_min_insync_replicas(view, name, changed.into_iter())?;
        check_broker(name, old, new)?;
        change.check_broker(view)?;
    } else if kind == GROUP {
        check_group(view, name, old, new)?;
        change.check_group(view)?;
    } else if kind == CLIENT_METRICS {
        change.check_client_metrics()?;
    } else {
        check_topic(view, name, old, new)?;
    }
    policies.alter(kind, name, new)?;
    let mut records = Vec::new();
    for (key, value) in new {
        if old.get(key) != Some(value) {
            records.push(record(key, Some(value)));
        }
    }
    records.extend(old.keys().filter(|key| !new.contains_key(*key)).map(|key| record(key, None)));
    Ok(records)
}

#[cfg(test)]
mod tests {
    use ottla_metadata::config::extensions::DELETE_PROTECTION;
    use ottla_metadata::records::{ClearElrRecord, FeatureLevelRecord, PartitionRecord, TopicRecord};
    use ottla_protocol::ids::Uuid;
    use ottla_protocol::messages::alter_configs_request as whole;
    use ottla_protocol::messages::incremental_alter_configs_request::AlterConfigsResource;
    use ottla_protocol::mirror;

    use super::*;
    use crate::brokers::fence;
    use crate::features::ELIGIBLE_LEADER_REPLICAS_VERSION;
    use crate::partitions::broker_back;
    use crate::testing::{Cluster, decode};

    fn cluster() -> Cluster {
        let mut cluster = Cluster::new(1);
        cluster.apply(&[TopicRecord { name: "orders".into(), topic_id: Uuid([9; 16]) }.into()]);
        cluster
    }

    fn of_orders(cluster: &Cluster) -> Values {
        cluster.image.configs.topic("orders").map(|c| (**c).clone()).unwrap_or_default()
    }

    /// Alters `orders` by (name, operation, value); returns the error code.
    fn change(cluster: &mut Cluster, operations: &[(&str, i8, Option<&str>)]) -> i16 {
        change_resource(cluster, TOPIC, "orders", operations)
    }

    fn change_resource(cluster: &mut Cluster, kind: i8, name: &str, operations: &[(&str, i8, Option<&str>)]) -> i16 {
        let configs = operations.iter().map(|(name, config_operation, value)| AlterableConfig {
            name,
            config_operation: *config_operation,
            value: *value,
            ..Default::default()
        });
        let resource = AlterConfigsResource {
            resource_type: kind,
            resource_name: name,
            configs: configs.collect(),
            ..Default::default()
        };
        let request = IncrementalAlterConfigsRequest { resources: vec![resource], ..Default::default() };
        let (body, _) = cluster.run(|view| incremental_alter(view, &request, 1));
        let response: IncrementalAlterConfigsResponse<'_> = decode(&body, 1);
        response.responses[0].error_code
    }

    #[test]
    fn single_properties_are_set_extended_and_taken_back() {
        let mut cluster = cluster();
        assert_eq!(change(&mut cluster, &[("retention.ms", 0, Some("7")), ("cleanup.policy", 2, Some("compact"))]), 0);
        let expected = [("cleanup.policy", "delete,compact"), ("retention.ms", "7")];
        assert!(of_orders(&cluster).iter().map(|(k, v)| (k.as_str(), v.as_str())).eq(expected));
        assert_eq!(change(&mut cluster, &[("retention.ms", 1, None), ("cleanup.policy", 3, Some("delete"))]), 0);
        assert!(of_orders(&cluster).iter().map(|(k, v)| (k.as_str(), v.as_str())).eq([("cleanup.policy", "compact")]));
    }

    #[test]
    fn a_resource_is_changed_as_a_whole_or_not_at_all() {
        let mut cluster = cluster();
        let half = [("retention.ms", 0, Some("7")), ("segment.bytes", 0, Some("many"))];
        assert_eq!(change(&mut cluster, &half), ErrorCode::InvalidConfig as i16);
        assert!(of_orders(&cluster).is_empty());
    }

    #[test]
    fn every_refusal_has_kafkas_code() {
        let mut cluster = cluster();
        let set = [("retention.ms", 0, Some("7"))];
        let invalid = ErrorCode::InvalidRequest as i16;
        assert_eq!(change_resource(&mut cluster, TOPIC, "none", &set), ErrorCode::UnknownTopicOrPartition as i16);
        assert_eq!(change_resource(&mut cluster, 16, "1", &set), invalid);
        assert_eq!(change(&mut cluster, &[("retention.ms", 0, None)]), invalid);
        assert_eq!(change(&mut cluster, &[("retention.ms", 9, Some("7"))]), invalid);
        assert_eq!(change(&mut cluster, &[set[0], set[0]]), invalid);
        assert_eq!(change(&mut cluster, &[("retention.ms", 2, Some("7"))]), ErrorCode::InvalidConfig as i16);
        assert_eq!(change(&mut cluster, &[("retention.mss", 0, Some("7"))]), ErrorCode::InvalidConfig as i16);
    }

    /// Each answer is what the controller of Apache Kafka 4.4.0 was seen to give, but for the property that is not
    /// dynamic, which it leaves to brokers to refuse.
    #[test]
    fn brokers_and_all_of_them_at_once_are_changed() {
        let mut cluster = cluster();
        let stored = |cluster: &Cluster, id| cluster.image.configs.broker(id).map(|c| (**c).clone());
        let set = [("log.retention.ms", 0, Some("7"))];
        assert_eq!(change_resource(&mut cluster, BROKER, "1", &set), 0);
        assert_eq!(change_resource(&mut cluster, BROKER, "", &[("log.cleanup.policy", 2, Some("compact"))]), 0);
        assert_eq!(stored(&cluster, Some(1)), Some([("log.retention.ms".to_owned(), "7".to_owned())].into()));
        let of_all = stored(&cluster, None).unwrap();
        assert_eq!(of_all.get("log.cleanup.policy").map(String::as_str), Some("delete,compact"));
        assert_eq!(change_resource(&mut cluster, BROKER, "1", &[("log.retention.ms", 1, None)]), 0);
        assert_eq!(stored(&cluster, Some(1)), None);
        let invalid = ErrorCode::InvalidRequest as i16;
        assert_eq!(change_resource(&mut cluster, BROKER, "2", &set), ErrorCode::BrokerIdNotRegistered as i16);
        assert_eq!(change_resource(&mut cluster, BROKER, "abc", &set), invalid);
        assert_eq!(change_resource(&mut cluster, BROKER, "01", &set), invalid);
        assert_eq!(change_resource(&mut cluster, BROKER, "1", &[("num.partitions", 0, Some("7"))]), invalid);
        assert_eq!(change_resource(&mut cluster, BROKER, "", &[("cordoned.log.dirs", 0, Some("*"))]), invalid);
    }

    #[test]
    fn min_insync_replicas_is_one_number_while_eligible_leader_replicas_are_kept() {
        let mut cluster = cluster();
        let (set, delete) = ([(MIN_INSYNC_REPLICAS, 0, Some("2"))], [(MIN_INSYNC_REPLICAS, 1, None)]);
        let level = |feature_level| FeatureLevelRecord { name: ELIGIBLE_LEADER_REPLICAS_VERSION.into(), feature_level };
        cluster.apply(&[level(0).into()]);
        assert_eq!(change_resource(&mut cluster, BROKER, "1", &set), 0);
        assert_eq!(change_resource(&mut cluster, BROKER, "1", &delete), 0);
        cluster.apply(&[level(1).into()]);
        let refused = ErrorCode::InvalidConfig as i16;
        assert_eq!(change_resource(&mut cluster, BROKER, "1", &set), refused);
        assert_eq!(change_resource(&mut cluster, BROKER, "1", &delete), refused, "though there is none");
        assert_eq!(change_resource(&mut cluster, BROKER, "", &delete), refused);
        // Apache Kafka 4.4.0 was seen to write the same two records.
        let configs = vec![AlterableConfig { name: MIN_INSYNC_REPLICAS, value: Some("2"), ..Default::default() }];
        let resource = AlterConfigsResource { resource_type: BROKER, configs, ..Default::default() };
        let request = IncrementalAlterConfigsRequest { resources: vec![resource], ..Default::default() };
        let (_, records) = cluster.run(|view| incremental_alter(view, &request, 1));
        assert_eq!(records.len(), 2);
        assert_eq!(records[1], ClearElrRecord::default().into());
    }

    /// The partition had no leader for good: no list named the replica that came back.
    #[test]
    fn a_partition_without_a_leader_keeps_its_elr() {
        let mut cluster = cluster();
        let partition = PartitionRecord {
            partition_id: 0,
            topic_id: Uuid([9; 16]),
            replicas: vec![1],
            isr: vec![1],
            leader: 1,
            directories: vec![Uuid([51; 16])],
            ..Default::default()
        };
        cluster.apply(&[partition.into()]);
        let leader = |cluster: &Cluster| cluster.image.topics.partition("orders", 0).expect("there").leader;
        for (kind, name, value) in [(TOPIC, "orders", "2"), (BROKER, "", "1")] {
            let broker = cluster.image.cluster.broker(1).expect("registered").clone();
            cluster.decide(|view| fence(view, &broker), Clone::clone);
            assert_eq!(leader(&cluster), -1);
            assert_eq!(change_resource(&mut cluster, kind, name, &[(MIN_INSYNC_REPLICAS, 0, Some(value))]), 0);
            let back = cluster.decide(|view| broker_back(view, 1), Clone::clone);
            assert_eq!((back.len(), leader(&cluster)), (1, 1), "{name:?}");
        }
    }

    fn below_minimum() -> PartitionRecord {
        PartitionRecord {
            partition_id: 0,
            topic_id: Uuid([9; 16]),
            replicas: vec![1, 2, 3],
            isr: vec![1],
            leader: 1,
            eligible_leader_replicas: Some(vec![2]),
            directories: vec![Uuid([51; 16]); 3],
            ..Default::default()
        }
    }

    /// The leader may have lost power without being fenced yet. Only the ELR then prevents its election.
    #[test]
    fn a_partition_below_the_new_minimum_keeps_its_elr() {
        let mut cluster = cluster();
        cluster.apply(&[below_minimum().into()]);
        for (kind, name, value, elr) in [
            (BROKER, "", Some("3"), &[2][..]),
            (TOPIC, "orders", Some("2"), &[2]),
            (TOPIC, "orders", None, &[2]),
            (TOPIC, "orders", Some("2"), &[2]),
            (BROKER, "", Some("1"), &[2]),
            (TOPIC, "orders", None, &[]),
        ] {
            let change = [(MIN_INSYNC_REPLICAS, i8::from(value.is_none()), value)];
            assert_eq!(change_resource(&mut cluster, kind, name, &change), 0);
            assert_eq!(cluster.image.topics.partition("orders", 0).expect("there").elr, elr, "{name:?} {value:?}");
        }
    }

    #[test]
    fn the_elr_depends_on_all_changes_of_a_request() {
        let mut cluster = cluster();
        cluster.apply(&[below_minimum().into()]);
        let resources = [(TOPIC, "orders", "1"), (BROKER, "", "3")].map(|(resource_type, resource_name, value)| {
            let configs = vec![AlterableConfig { name: MIN_INSYNC_REPLICAS, value: Some(value), ..Default::default() }];
            AlterConfigsResource { resource_type, resource_name, configs, ..Default::default() }
        });
        let request = IncrementalAlterConfigsRequest { resources: resources.into(), ..Default::default() };
        cluster.decide(|view| incremental_alter(view, &request, 1).unwrap(), |decision| decision.records.clone());
        assert!(cluster.image.topics.partition("orders", 0).expect("there").elr.is_empty());
    }

    /// The search for duplicate names took quadratic time, before the limit was checked.
    #[test]
    fn a_request_that_names_too_much_is_refused_as_a_whole() {
        let mut cluster = cluster();
        let many: Vec<String> = (0..=RECORDS_PER_REQUEST_MAX).map(|n| format!("t{n}")).collect();
        let answers = |cluster: &mut Cluster, resources: Vec<AlterConfigsResource<'_>>| -> BTreeSet<i16> {
            let request = IncrementalAlterConfigsRequest { resources, ..Default::default() };
            let (body, records) = cluster.run(|view| incremental_alter(view, &request, 1));
            assert!(records.is_empty());
            let response: IncrementalAlterConfigsResponse<'_> = decode(&body, 1);
            response.responses.iter().map(|r| r.error_code).collect()
        };
        let refused = BTreeSet::from([ErrorCode::PolicyViolation as i16]);
        let topic = |name| AlterConfigsResource { resource_type: TOPIC, resource_name: name, ..Default::default() };
        assert_eq!(answers(&mut cluster, many.iter().map(|name| topic(name.as_str())).collect()), refused);
        let configs =
            many.iter().map(|name| AlterableConfig { name, value: Some("1"), ..Default::default() }).collect();
        assert_eq!(answers(&mut cluster, vec![AlterConfigsResource { configs, ..topic("orders") }]), refused);
    }

    #[test]
    fn the_older_request_replaces_everything() {
        let mut cluster = cluster();
        change(&mut cluster, &[("retention.ms", 0, Some("7")), ("segment.bytes", 0, Some("1048576"))]);
        let config = whole::AlterableConfig { name: "retention.ms", value: Some("8"), ..Default::default() };
        let resource = whole::AlterConfigsResource {
            resource_type: TOPIC,
            resource_name: "orders",
            configs: vec![config],
            ..Default::default()
        };
        let mut request = AlterConfigsRequest { resources: vec![resource], validate_only: true, ..Default::default() };
        cluster.run(|view| alter(view, &request, 2));
        assert_eq!(of_orders(&cluster).len(), 2, "only validated");
        request.validate_only = false;
        cluster.run(|view| alter(view, &request, 2));
        assert!(of_orders(&cluster).iter().map(|(k, v)| (k.as_str(), v.as_str())).eq([("retention.ms", "8")]));
    }

    #[test]
    fn the_older_request_keeps_mirror_topics_links_and_delete_protection() {
        let values = |names: &[&str], value: &str| Values::from_iter(names.iter().map(|n| ((*n).into(), value.into())));
        let names = ["retention.ms", mirror::OWNER, DELETE_PROTECTION, "ottla.link.east"];
        let after = |named: Values| replaced(&values(&names, "true"), named.into_iter()).ok();
        assert_eq!(after(Values::new()), Some(values(&names[1..], "true")));
        assert_eq!(after(values(&names, "true")), Some(values(&names, "true")));
        assert_eq!(after(values(&[DELETE_PROTECTION], "false")).unwrap()[DELETE_PROTECTION], "false");
        assert_eq!(after(values(&[mirror::FENCED], "true")), None);
        assert!(replaced(&Values::new(), values(&[mirror::OWNER], "promoted").into_iter()).is_err());
    }

    #[test]
    fn values_of_groups_and_client_metrics_get_the_errors_of_kafka() {
        let mut cluster = cluster();
        let mut settings = config::Settings::first_run();
        settings.add_flag("group.share.max.heartbeat.interval.ms=50000").unwrap();
        cluster.options.config = Some(config::BrokerConfig::from_settings(&settings).unwrap().0.into());
        for (kind, name, value, code) in [
            (GROUP, "streams.rack.aware.assignment.tags", "a, b", ErrorCode::None),
            (GROUP, "streams.rack.aware.assignment.tags", "", ErrorCode::None),
            (GROUP, "streams.rack.aware.assignment.tags", "a,,b", ErrorCode::InvalidConfig),
            (GROUP, "streams.rack.aware.assignment.tags", "a, a", ErrorCode::InvalidConfig),
            (GROUP, "errors.deadletterqueue.topic.name", "__a", ErrorCode::InvalidConfig),
            (GROUP, "share.heartbeat.interval.ms", "44999", ErrorCode::None),
            (GROUP, "share.heartbeat.interval.ms", "45000", ErrorCode::InvalidConfig),
            (GROUP, "share.session.timeout.ms", "60000", ErrorCode::None),
            (GROUP, "share.heartbeat.interval.ms", "50000", ErrorCode::None),
            (GROUP, "share.session.timeout.ms", "45000", ErrorCode::None),
            (CLIENT_METRICS, "interval.ms", "often", ErrorCode::InvalidConfig),
            (CLIENT_METRICS, "interval.ms", "99", ErrorCode::InvalidRequest),
            (CLIENT_METRICS, "metrics", "a,,b", ErrorCode::InvalidConfig),
        ] {
            assert_eq!(
                change_resource(&mut cluster, kind, "x", &[(name, 0, Some(value))]),
                code.code(),
                "{name}={value}"
            );
        }
    }

    #[test]
    fn cordoned_directories_need_their_metadata_version() {
        for (feature_level, code) in [(29, ErrorCode::InvalidConfig), (30, ErrorCode::None)] {
            let mut cluster = cluster();
            cluster.apply(&[FeatureLevelRecord { name: "metadata.version".into(), feature_level }.into()]);
            assert_eq!(change_resource(&mut cluster, BROKER, "1", &[("cordoned.log.dirs", 0, Some("*"))]), code.code());
        }
    }
}
