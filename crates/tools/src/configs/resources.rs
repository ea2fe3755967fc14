//! Configurations of topics, brokers, groups and client metrics, and the log levels of brokers.

use std::fmt::Write as _;

use anyhow::ensure;
use ottla_admin::configs::{Place, Property, connection, of_resource, subject};
use ottla_client::admin::ConfigSource;
use ottla_client::{Admin, Error, ErrorCode};
use ottla_protocol::messages::incremental_alter_configs_request::{
    AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest,
};
use ottla_protocol::messages::list_config_resources_request::ListConfigResourcesRequest;

use super::entities::{Entity, EntityType};
use crate::text::{join, listed, print};

/// Operations of IncrementalAlterConfigs.
const SET: i8 = 0;
const DELETE: i8 = 1;

/// Resource type, and the source of values that were set for the resource itself.
fn codes(entity: &Entity) -> (i8, i8) {
    let is_default = entity.name.as_deref().is_none_or(str::is_empty);
    match entity.kind {
        EntityType::Topics => (2, 1),
        EntityType::Brokers => (4, if is_default { 3 } else { 2 }),
        EntityType::BrokerLoggers => (8, 6),
        EntityType::ClientMetrics => (16, 7),
        _ => (32, 8),
    }
}

/// The broker that an entity names. Only that broker knows its own configuration.
fn broker(entity: &Entity) -> Option<i32> {
    let is_broker = matches!(entity.kind, EntityType::Brokers | EntityType::BrokerLoggers);
    entity.name.as_deref().filter(|_| is_broker)?.parse().ok()
}

pub(super) async fn describe(admin: &Admin, entity: &Entity, all: bool) -> anyhow::Result<()> {
    let names = match &entity.name {
        Some(name) => vec![name.clone()],
        None => all_names(admin, entity.kind).await?,
    };
    let mut text = String::new();
    for name in names {
        text += &describe_one(admin, &Entity::new(entity.kind, Some(&name)), all).await?;
    }
    print(&text)
}

async fn all_names(admin: &Admin, kind: EntityType) -> anyhow::Result<Vec<String>> {
    Ok(match kind {
        EntityType::Topics => admin.list_topics().await?.iter().map(|topic| topic.name.to_string()).collect(),
        EntityType::Brokers => {
            let brokers = admin.describe_cluster().await?.brokers;
            brokers.iter().map(|broker| broker.id.to_string()).chain([String::new()]).collect()
        }
        EntityType::BrokerLoggers => {
            admin.describe_cluster().await?.brokers.iter().map(|broker| broker.id.to_string()).collect()
        }
        EntityType::ClientMetrics => client_metrics_names(admin).await?,
        _ => listed(admin.group_listing().await?).into_iter().map(|group| group.id).collect(),
    })
}

/// Names of the subscriptions to client metrics.
pub(crate) async fn client_metrics_names(admin: &Admin) -> anyhow::Result<Vec<String>> {
    // Version 0 lists only subscriptions to client metrics, and older clusters know no other.
    let connection = admin.cluster().any_broker().await?;
    let request = ListConfigResourcesRequest::default();
    let response = connection.send_at(0, &request, admin.cluster().config().request_timeout).await?;
    let decoded = response.decode()?;
    if decoded.error_code != ErrorCode::None.code() {
        return Err(Error::broker("client metrics subscriptions", decoded.error_code, None).into());
    }
    let mut names: Vec<String> = decoded.config_resources.iter().map(|r| r.resource_name.to_owned()).collect();
    names.sort();
    Ok(names)
}

/// The properties of a resource by name: those that were set for itself, or all. `None` if it does not exist.
pub(crate) async fn configs(admin: &Admin, entity: &Entity, all: bool) -> anyhow::Result<Option<Vec<Property>>> {
    let ((resource_type, own), name) = (codes(entity), entity.name.as_deref().unwrap_or_default());
    let mut configs = match of_resource(admin, broker(entity), resource_type, name).await {
        Err(error) if error.code() == Some(ErrorCode::UnknownTopicOrPartition) => return Ok(None),
        configs => configs?,
    };
    configs.retain(|config| all || config.source == own);
    configs.sort_by(|a, b| a.name.cmp(&b.name));
    Ok(Some(configs))
}

async fn describe_one(admin: &Admin, entity: &Entity, all: bool) -> anyhow::Result<String> {
    let name = entity.name.as_deref().unwrap_or_default();
    let Some(configs) = configs(admin, entity, all).await? else {
        return Ok(format!("The topic '{name}' doesn't exist and doesn't have dynamic config.\n"));
    };
    let mut text = match name {
        "" => format!("Default configs for {} in the cluster are:\n", entity.kind.plural()),
        name => format!("{} configs for {} {name} are:\n", if all { "All" } else { "Dynamic" }, entity.kind.singular()),
    };
    let synonym = |s: &Place| {
        format!("{}:{}={}", ConfigSource::from_code(s.source).name(), s.name, s.value.as_deref().unwrap_or("null"))
    };
    for Property { name, value, is_sensitive, places, .. } in configs {
        let (value, synonyms) = (value.as_deref().unwrap_or("null"), join(places.iter().map(synonym), ", "));
        let _ = writeln!(text, "  {name}={value} sensitive={is_sensitive} synonyms={{{synonyms}}}");
    }
    Ok(text)
}

pub(crate) async fn alter(
    admin: &Admin,
    entity: &Entity,
    added: &[(String, String)],
    deleted: &[String],
    has_controllers: bool,
) -> anyhow::Result<()> {
    let name = entity.name.as_deref().unwrap_or_default();
    ensure!(
        !name.is_empty() || entity.kind == EntityType::Brokers,
        "An entity name must be specified with --alter of {}",
        entity.kind.plural()
    );
    let set = added.iter().map(|(name, value)| (name.as_str(), SET, Some(value.as_str())));
    let deleted = deleted.iter().map(|name| (name.as_str(), DELETE, None));
    let configs = set.chain(deleted);
    let config =
        |(name, config_operation, value)| AlterableConfig { name, config_operation, value, ..Default::default() };
    let resource = AlterConfigsResource {
        resource_type: codes(entity).0,
        resource_name: name,
        configs: configs.map(config).collect(),
        ..Default::default()
    };
    let request = IncrementalAlterConfigsRequest { resources: vec![resource], ..Default::default() };
    // The active controller changes the configuration of any broker, including a stopped one.
    let target = if has_controllers && entity.kind == EntityType::Brokers { None } else { broker(entity) };
    let response = connection(admin, target).await?.send(&request).await?;
    for result in &response.decode()?.responses {
        if result.error_code != ErrorCode::None.code() {
            let message = result.error_message.map(with_cause);
            return Err(Error::broker(subject(name), result.error_code, message.as_deref()).into());
        }
    }
    Ok(())
}

/// An Apache Kafka node rejects a property of Ottla as if its name were misspelled.
fn with_cause(message: &str) -> String {
    const CAUSE: &str = "if the name is correct, a node runs Apache Kafka or an older Ottla release";
    if message.contains("config name: ottla.") { format!("{message} ({CAUSE})") } else { message.to_owned() }
}
