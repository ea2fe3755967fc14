//! An administrator sets and deletes values of each kind of metadata. In the end, every broker must return the
//! acknowledged ones.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, ensure};
use futures_util::future::LocalBoxFuture;
use ottla_client::admin::acl::{AclBinding, Operation, PatternType, PermissionType, ResourceType};
use ottla_client::admin::{ConfigChange, ConfigResource, ITERATIONS_MIN, ScramMechanism, Secret};
use ottla_client::connection::Connection;
use ottla_client::{Admin, Error, ErrorCode, TopicPartition};
use ottla_env::task::{self, JoinHandle};
use ottla_env::{random, time};
use ottla_protocol::messages::alter_client_quotas_request::{AlterClientQuotasRequest, EntityData, EntryData, OpData};
use ottla_protocol::messages::describe_client_quotas_request::DescribeClientQuotasRequest;
use ottla_protocol::messages::describe_configs_request::{DescribeConfigsRequest, DescribeConfigsResource};
use ottla_protocol::messages::describe_user_scram_credentials_request::DescribeUserScramCredentialsRequest;
use ottla_protocol::messages::metadata_request::{MetadataRequest, MetadataRequestTopic};
use parking_lot::Mutex;

use super::Workload;
use crate::clients::{commit_offset, new_topic};
use crate::laws::Law;
use crate::plan::Feature;
use crate::world::World;
use crate::{cluster, requests};

/// A request that is answered this quickly was not repeated, so no copy of it can arrive later.
const UNREPEATED: Duration = Duration::from_millis(30);
const TOPIC: &str = "numbers";

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Kind {
    /// The value is the number of partitions.
    Topic,
    TopicProperty,
    BrokerProperty,
    GroupProperty,
    Quota,
    Credential,
    Offset,
    /// It allows another user to use a topic, and so denies that to all others. Its only value is 1.
    Acl,
}

type Key = (Kind, u64);
/// From 1 to 4; `None` if deleted.
type Value = Option<i32>;

/// The values that a key may have.
#[derive(Debug, Default)]
struct Register {
    current: Value,
    /// Those of requests that can still take effect.
    late: BTreeSet<Value>,
}

struct Administrator {
    world: &'static World,
    registers: Mutex<BTreeMap<Key, Register>>,
    tasks: Mutex<Vec<JoinHandle<()>>>,
}

pub(super) async fn start(world: &'static World) -> Box<dyn Workload> {
    use Kind::{Acl, BrokerProperty, Credential, GroupProperty, Offset, Quota, Topic, TopicProperty};
    let administrator = Arc::new(Administrator { world, registers: Mutex::default(), tasks: Mutex::default() });
    let kinds = [Topic, TopicProperty, BrokerProperty, GroupProperty, Quota, Credential, Offset, Acl];
    for kind in kinds.into_iter().filter(|kind| *kind != Acl || world.plan.has(Feature::Authorizer)) {
        let task = task::spawn("administrator", Arc::clone(&administrator).change(kind, world.admin().await));
        administrator.tasks.lock().push(task);
    }
    for node in cluster::brokers(world).into_iter().filter(|_| world.plan.is_busy) {
        task::spawn("filler", fill_log(world, node));
    }
    Box::new(administrator)
}

/// Writes many records through one broker, so that a controller that is cut off gets a long uncommitted tail.
async fn fill_log(world: &World, node: i32) {
    while world.next_input(world.pause(1_000, 1)).await {
        let names: Vec<_> = (0..1 << random::below(6)).map(|index| format!("filler-{index}")).collect();
        let entry = |name| EntryData {
            entity: vec![EntityData { entity_type: "client-id", entity_name: Some(name), ..Default::default() }],
            ops: vec![OpData {
                key: "consumer_byte_rate",
                value: (1 + random::below(1 << 30)) as f64,
                ..Default::default()
            }],
            ..Default::default()
        };
        let request = AlterClientQuotasRequest {
            entries: names.iter().map(String::as_str).map(entry).collect(),
            ..Default::default()
        };
        let _ = time::timeout(world.pause(1_000, 1), async {
            anyhow::Ok(requests::connect(node).await?.send(&request).await?)
        })
        .await;
    }
}

impl Administrator {
    /// Most keys are changed a few times and then left alone, so that a later change does not hide a loss.
    async fn change(self: Arc<Self>, kind: Kind, admin: Admin) {
        let mut round = 0;
        while self.world.next_input(self.world.pause(if kind == Kind::Topic { 4_000 } else { 1_200 }, 30_000)).await {
            let key = match kind {
                Kind::TopicProperty | Kind::BrokerProperty => (kind, random::below(2)),
                _ if random::below(3) == 0 => (kind, 1_000 + round),
                _ => (kind, round / 3 + random::below(3)),
            };
            let value = (random::below(3) > 0).then(|| if kind == Kind::Acl { 1 } else { 1 + random::below(4) as i32 });
            // The same change by a second client finds the first one uncommitted.
            if random::below(4) == 0 {
                let _ =
                    time::timeout(UNREPEATED * 2, async { write(&self.world.admin().await, key, value).await }).await;
                self.registers.lock().entry(key).or_default().late.insert(value);
            }
            let (began, outcome) = (time::Instant::now(), write(&admin, key, value).await);
            tracing::info!(?key, ?value, ?outcome, took = ?began.elapsed(), "changed metadata");
            let mut registers = self.registers.lock();
            let register = registers.entry(key).or_default();
            let is_answered =
                outcome.as_ref().err().is_none_or(|error| error.code().is_some() && !error.is_retriable());
            if !is_answered || began.elapsed() > UNREPEATED {
                register.late.insert(value);
            }
            if outcome.is_ok() {
                register.current = value;
            }
            round += 1;
        }
    }

    async fn check(&self) -> anyhow::Result<()> {
        ensure!(self.tasks.lock().iter().all(JoinHandle::is_finished), "a request is pending");
        let (admin, keys) = (self.world.admin().await, Vec::from_iter(self.registers.lock().keys().copied()));
        let mut first = BTreeMap::new();
        for node in cluster::brokers(self.world) {
            let connection = requests::connect(node).await?;
            for key in &keys {
                let value = read(&admin, &connection, *key).await.with_context(|| format!("{key:?} on node-{node}"))?;
                let register = &self.registers.lock()[key];
                let is_possible = register.current == value || register.late.contains(&value);
                ensure!(is_possible, "{key:?} is {value:?} on node-{node}, not {register:?}");
                ensure!(*first.entry(key).or_insert(value) == value, "{key:?} differs on node-{node}");
            }
        }
        Ok(())
    }
}

impl Workload for Arc<Administrator> {
    fn verify(&self) -> LocalBoxFuture<'_, ()> {
        Box::pin(async {
            Law::Safety.eventually("metadata", || self.check()).await;
            // Nobody consumes in these groups, so they would rightly raise the alert for consumer lag.
            let (admin, registers) = (self.world.admin().await, std::mem::take(&mut *self.registers.lock()));
            for key in registers.into_keys().filter(|(kind, _)| *kind == Kind::Offset) {
                let _ = admin.delete_group(&name(key)).await;
            }
        })
    }
}

fn name((kind, index): Key) -> String {
    format!("{kind:?}-{index}").to_lowercase()
}

/// The resource, its type and name in the protocol, the property, and the number that is added to its values.
fn property(key: Key) -> (ConfigResource, (i8, String), &'static str, i32) {
    let of = |names: [&'static str; 2]| names[key.1 as usize];
    match key.0 {
        Kind::TopicProperty => {
            let property = of(["file.delete.delay.ms", "segment.index.bytes"]);
            (ConfigResource::Topic(TOPIC.to_owned()), (2, TOPIC.to_owned()), property, 1_000_000)
        }
        Kind::BrokerProperty => (
            ConfigResource::Broker(None),
            (4, String::new()),
            of(["max.connections", "max.connections.per.ip"]),
            1_000_000,
        ),
        _ => (ConfigResource::Group(name(key)), (32, name(key)), "consumer.session.timeout.ms", 50_000),
    }
}

async fn write(admin: &Admin, key: Key, value: Value) -> Result<(), Error> {
    let name = name(key);
    match (key.0, value) {
        (Kind::Topic, None) => admin.delete_topics(&[name]).await?.into_values().try_for_each(|result| result),
        (Kind::Topic, Some(count)) => {
            match admin.create_topics(&[new_topic(&name, count, &[])], false).await?.remove(&name).expect("a result") {
                Err(error) if error.code() == Some(ErrorCode::TopicAlreadyExists) => {
                    admin.create_partitions(&[(name, count)].into()).await?.into_values().try_for_each(|result| result)
                }
                created => created.map(drop),
            }
        }
        (Kind::TopicProperty | Kind::BrokerProperty | Kind::GroupProperty, _) => {
            let (resource, _, property, base) = property(key);
            let change = value.map_or(ConfigChange::Delete, |value| ConfigChange::Set((base + value).to_string()));
            admin.alter_configs(&resource, &[(property.to_owned(), change)], false).await
        }
        (Kind::Quota, _) => {
            let change = [("producer_byte_rate".to_owned(), value.map(f64::from))].into();
            admin.alter_client_quotas(&[("client-id".to_owned(), Some(name))].into(), &change).await
        }
        (Kind::Credential, None) => admin.remove_credentials(&name, &[ScramMechanism::Sha256]).await,
        (Kind::Credential, Some(value)) => {
            admin
                .set_password(&name, &Secret::from("password"), &[ScramMechanism::Sha256], ITERATIONS_MIN + value)
                .await
        }
        (Kind::Offset, None) if random::below(2) == 0 => admin.delete_group(&name).await,
        (Kind::Offset, None) => admin.delete_group_offsets(&name, &[TopicPartition::new(TOPIC, 0)].into()).await,
        (Kind::Offset, Some(value)) => commit_offset(admin, &name, TOPIC, value.into()).await,
        (Kind::Acl, _) => {
            let acl = AclBinding {
                resource_type: ResourceType::Topic.code(),
                resource_name: format!("{name}."),
                pattern_type: [PatternType::Literal, PatternType::Prefixed][key.1 as usize % 2].code(),
                principal: "User:other".to_owned(),
                host: "*".to_owned(),
                operation: Operation::All.code(),
                permission_type: PermissionType::Allow.code(),
            };
            match value {
                Some(_) => admin.create_acls(&[acl]).await?.remove(0),
                None => admin.delete_acls(&acl.to_filter()).await.map(drop),
            }
        }
    }
}

async fn read(admin: &Admin, connection: &Connection, key: Key) -> anyhow::Result<Value> {
    let name = name(key);
    Ok(match key.0 {
        Kind::Topic | Kind::Acl => {
            let name = if key.0 == Kind::Acl { format!("{name}.") } else { name };
            let topics = Some(vec![MetadataRequestTopic { name: Some(&name), ..Default::default() }]);
            let response = connection.send(&MetadataRequest { topics, ..Default::default() }).await?;
            let topic = response.decode()?.topics.pop().context("no topic")?;
            let is_denied = topic.error_code == ErrorCode::TopicAuthorizationFailed.code();
            Some(topic.partitions.len() as i32 + i32::from(is_denied)).filter(|count| *count > 0)
        }
        Kind::TopicProperty | Kind::BrokerProperty | Kind::GroupProperty => {
            let (_, (resource_type, name), property, base) = property(key);
            let configuration_keys = Some(vec![property]);
            let resource = DescribeConfigsResource {
                resource_type,
                resource_name: &name,
                configuration_keys,
                ..Default::default()
            };
            let response =
                connection.send(&DescribeConfigsRequest { resources: vec![resource], ..Default::default() }).await?;
            let result =
                response.decode()?.results.pop().filter(|result| result.error_code == 0).context("an error")?;
            let value = result.configs.first().and_then(|config| config.value?.parse::<i32>().ok());
            value.map(|value| value - base).filter(|value| (1..=4).contains(value))
        }
        Kind::Quota => {
            let response = connection.send(&DescribeClientQuotasRequest::default()).await?;
            let entries = response.decode()?.entries.context("an error")?;
            let own = entries.iter().find(|entry| entry.entity.iter().any(|part| part.entity_name == Some(&name)));
            own.and_then(|entry| entry.values.first()).map(|quota| quota.value as i32)
        }
        Kind::Credential => {
            let response = connection.send(&DescribeUserScramCredentialsRequest::default()).await?;
            let own = response.decode()?.results.into_iter().find(|result| result.user == name);
            own.and_then(|user| user.credential_infos.first().map(|info| info.iterations - ITERATIONS_MIN))
        }
        Kind::Offset => admin.group_offsets(&name).await?.into_values().next().map(|found| found.offset as i32),
    })
}
