//! [`Policy`]: the operator's restrictions on statements, and the error handling of queries.
//!
//! The policy comes from the server's configuration alone, so sessions and `ALTER SYSTEM` cannot override it.
//! Restrictions apply to new statements; those in the command topic always replay.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use ottla_client::rights::Operation;
use ottla_client::{Error, ErrorCode};
use ottla_config::ConfigError;
use ottla_pattern::Regex;
use ottla_protocol::messages::metadata_request::{MetadataRequest, MetadataRequestTopic};
use ottla_streams::HandlerResponse;
use ottla_streams::runtime::{Handlers, ProductionExceptionResponse};

use super::access::DENIED;
use super::engine::Engine;
use super::fault::Fault;
use super::internal_topics::{InternalTopics, Usage};
use super::properties::PARTS;
use super::running::is_registry_failure;
use crate::catalog::{Catalog, Change};
use crate::planner::Plan;

const READ_ONLY: &str = "ksql.readonly.topics";
pub(super) const INSERT_VALUES: &str = "ksql.insert.into.values.enabled";
pub(super) const PULL_QUERIES: &str = "ksql.pull.queries.enable";
/// The internal topics of SQL servers, which are always hidden.
const INTERNAL: &str = "_confluent-ksql-.*";

type Properties = BTreeMap<String, String>;

/// The value of a property of [`PARTS`], or its default.
fn value<'p>(properties: &'p Properties, name: &str) -> Option<&'p str> {
    properties.get(name).map(String::as_str).or_else(|| PARTS.iter().find(|row| row.name == name)?.default)
}

fn is(properties: &Properties, name: &str, expected: &str) -> bool {
    value(properties, name).is_some_and(|value| value.eq_ignore_ascii_case(expected))
}

/// The compiled lists of hidden and read-only topics.
#[derive(Debug, Clone)]
pub(super) struct Policy {
    hidden: Vec<Regex>,
    read_only: Vec<Regex>,
    /// These are read-only, whatever the properties say.
    pub(super) internal: Arc<InternalTopics>,
}

impl Policy {
    pub(super) fn new(properties: &Properties) -> Result<Self, ConfigError> {
        let patterns = |name: &str, more: Option<&str>| {
            let items = value(properties, name).into_iter().flat_map(|list| list.split(',')).chain(more);
            let compiled: Result<Vec<_>, _> = items.map(|item| ottla_pattern::whole(item.trim())).collect();
            compiled.map_err(|error| ConfigError::Conflict(format!("invalid regular expression in {name}: {error}")))
        };
        Ok(Self {
            hidden: patterns("ksql.hidden.topics", Some(INTERNAL))?,
            read_only: patterns(READ_ONLY, None)?,
            internal: Arc::default(),
        })
    }

    pub(super) fn is_hidden(&self, topic: &str) -> bool {
        self.hidden.iter().any(|pattern| pattern.is_match(topic))
    }

    /// Fails if a plan writes or deletes a read-only topic, or creates an internal one. Returns the one it writes.
    pub(super) fn check_plan<'p>(&self, plan: &'p Plan, catalog: &'p Catalog) -> Result<Option<&'p String>, Fault> {
        let sink = if let Some(Change::Create { source, .. }) = &plan.change {
            source.is_query_result.then_some(&source.topic.name)
        } else {
            let name = plan.query.as_ref().and_then(|query| query.entry.as_ref()?.sink.as_ref());
            name.and_then(|name| catalog.source(name)).map(|sink| &sink.topic.name)
        };
        plan.topic.iter().try_for_each(|topic| self.check_not_internal(&topic.name))?;
        self.check_writable(sink.map(String::as_str))?;
        self.check_deletable(self.deleted_topic(plan, catalog).map(String::as_str))?;
        Ok(sink)
    }

    /// The topic that a plan deletes. A stored view can have an internal topic, and is then dropped without it.
    pub(super) fn deleted_topic<'p>(&self, plan: &'p Plan, catalog: &Catalog) -> Option<&'p String> {
        let is_view = |name| catalog.source(name).is_some_and(|source| source.is_view());
        let drops_view = matches!(&plan.change, Some(Change::Drop { name }) if is_view(name));
        plan.deleted_topic.as_ref().filter(|topic| !drops_view || self.internal.usage(topic).is_none())
    }

    fn check_not_internal(&self, topic: &str) -> Result<(), Fault> {
        match self.internal.usage(topic) {
            Some(Usage::Internal) => Err(Fault::statement(format!(
                "Topic {topic} is reserved for a broker or a service, so SQL can only read it. Choose another \
                 KAFKA_TOPIC, or DROP without DELETE TOPIC"
            ))),
            Some(Usage::Waiting) | None => Ok(()),
        }
    }

    /// Fails if one of the topics is read-only, or holds delayed records.
    pub(super) fn check_deletable<'t>(&self, topics: impl IntoIterator<Item = &'t str>) -> Result<(), Fault> {
        topics.into_iter().try_for_each(|topic| match self.internal.usage(topic) {
            Some(Usage::Waiting) => Err(Fault::statement(format!(
                "Topic {topic} holds delayed records. DROP without DELETE TOPIC, and use `ottla delay delete`"
            ))),
            Some(Usage::Internal) | None => self.check_writable([topic]),
        })
    }

    /// Fails if one of the topics is read-only.
    pub(super) fn check_writable<'t>(&self, topics: impl IntoIterator<Item = &'t str>) -> Result<(), Fault> {
        for topic in topics {
            self.check_not_internal(topic)?;
            if self.read_only.iter().any(|pattern| pattern.is_match(topic)) {
                return Err(Fault::statement(format!("Topic {topic} is protected by {READ_ONLY}")));
            }
        }
        Ok(())
    }
}

pub(super) fn fails_on_deserialization(properties: &Properties) -> bool {
    is(properties, "ksql.fail.on.deserialization.error", "true")
}

/// How queries handle records that cannot be deserialized or produced. The serde logs the former.
pub(super) fn handlers(properties: &Properties) -> Handlers {
    let fails = fails_on_deserialization(properties);
    let handlers = Handlers::default().on_deserialization_exception(move |_, cause| {
        if fails || is_registry_failure(cause) { HandlerResponse::fail() } else { HandlerResponse::resume() }
    });
    if !is(properties, "ksql.fail.on.production.error", "false") {
        return handlers;
    }
    // Only an invalid record is dropped. A timeout or a missing permission would drop all of them.
    handlers.on_production_exception(|_, error| match (error, error.code()) {
        (Error::RecordTooLarge { .. }, _)
        | (_, Some(ErrorCode::MessageTooLarge | ErrorCode::InvalidRecord | ErrorCode::InvalidTimestamp)) => {
            ProductionExceptionResponse::Continue
        }
        _ => ProductionExceptionResponse::Fail,
    })
}

impl Engine {
    /// Fails if [`INSERT_VALUES`] or [`PULL_QUERIES`] is turned off.
    pub(super) fn check_enabled(&self, name: &str) -> Result<(), Fault> {
        match is(&self.config.properties, name, "true") {
            true => Ok(()),
            false => Err(Fault::statement(format!("The statement is not allowed: this server has {name}=false"))),
        }
    }

    /// Checks the topics that a new statement reads, writes and deletes.
    pub(super) async fn check_topics(&self, plan: &Plan, catalog: &Catalog) -> Result<(), Fault> {
        let mut read = plan.query.as_ref().map(|query| query.topics()).unwrap_or_default();
        if let Some(Change::Create { source, .. }) = &plan.change
            && !source.is_query_result
        {
            read.insert(source.topic.name.clone());
        }
        self.policy.internal.refresh(&self.admin, Duration::ZERO).await;
        let sink = self.policy.check_plan(plan, catalog)?;
        self.validate_access(Operation::Read, read).await?;
        let written = sink.into_iter().cloned().collect();
        self.validate_access(Operation::Write, written).await
    }

    /// With `ksql.access.validator.enable=on`, checks the authorized operations of the server's principal (KIP-430).
    pub(super) async fn validate_access(&self, operation: Operation, topics: BTreeSet<String>) -> Result<(), Fault> {
        if topics.is_empty() || !is(&self.config.properties, "ksql.access.validator.enable", "on") {
            return Ok(());
        }
        let named = topics.iter().map(|name| MetadataRequestTopic { name: Some(name), ..Default::default() });
        let request = MetadataRequest {
            topics: Some(named.collect()),
            allow_auto_topic_creation: false,
            include_topic_authorized_operations: true,
            ..Default::default()
        };
        let response = self.admin.cluster().any_broker().await?.send(&request).await.map_err(Fault::server)?;
        for topic in &response.decode().map_err(Fault::server)?.topics {
            // A broker reports `i32::MIN` if it does not know the operations.
            let allowed = topic.topic_authorized_operations;
            let lacks_operation =
                topic.error_code == 0 && allowed != i32::MIN && allowed & (1 << operation.code()) == 0;
            if lacks_operation || topic.error_code == ErrorCode::TopicAuthorizationFailed.code() {
                let name = topic.name.unwrap_or_default();
                return Err(Fault::new(
                    DENIED,
                    format!("The SQL server has no {operation} permission on topic {name}"),
                ));
            }
        }
        Ok(())
    }
}
