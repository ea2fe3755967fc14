//! Adds the replicas that an internal topic lacks because a worker created it before the other brokers started.
//!
//! The creator stores the topic's ID and replicas in the status topic, where Kafka's workers skip unknown keys. A topic
//! that no longer matches this record was recreated or reassigned by someone else, and is left alone.

use std::sync::Arc;

use ottla_client::admin::{Candidate, NewTopic, ReplicaRetries};
use ottla_client::cluster::TopicView;
use ottla_client::{Admin, Error};
use ottla_env::time;

use super::create::definition;
use crate::runtime::config::StorageTopic;
use crate::runtime::context::Context;
use crate::runtime::journal::Scope;
use crate::runtime::record::{Placement, Record};

/// Creates a missing topic with one replica on each broker if the cluster is too small for it, and returns the record
/// of that. Any other case, including a refusal, is left to [`super::ensure`].
pub(super) async fn create_reduced(admin: &Admin, topic: &StorageTopic) -> Result<Option<Record>, Error> {
    let (name, configured, wanted) = (&topic.name, topic.replication_factor, definition(topic));
    let replicas = admin.possible_replicas(&wanted).await?;
    if replicas == wanted.replication_factor {
        return Ok(None);
    }
    let mut outcomes = match admin.create_topics(&[NewTopic { replication_factor: replicas, ..wanted }], false).await {
        Err(error) if error.is_unsupported_or_denied() => return Ok(None),
        outcomes => outcomes?,
    };
    let Some(Ok(created)) = outcomes.remove(name) else { return Ok(None) };
    tracing::warn!(
        event = "replication_factor_reduced",
        topic = name,
        replicas,
        configured,
        "the cluster has too few brokers for the topic; the workers add replicas once it has enough"
    );
    let view = admin.cluster().topic(name, false, admin.cluster().config().default_api_timeout).await?;
    let placement = Placement { topic_id: created.id.to_string(), ..placement_of(&view) };
    Ok(Some(Record::Reduced { topic: name.clone(), placement: Some(placement) }))
}

fn placement_of(view: &TopicView) -> Placement {
    let replicas = view.partitions.iter().map(|partition| partition.replicas.clone()).collect();
    Placement { topic_id: view.id.to_string(), replicas }
}

fn wanted_replicas(topic: &StorageTopic) -> usize {
    usize::try_from(topic.replication_factor).unwrap_or_default()
}

/// Completes the reduced topics whenever this worker leads its group.
pub(crate) async fn complete_replicas(context: Arc<Context>, admin: Admin) {
    let (config, mut state) = (&context.config, context.journal.subscribe());
    let topics = [&config.config_topic, &config.offset_topic, &config.status_topic];
    let mut retries = ReplicaRetries::default();
    loop {
        if state.wait_for(|state| topics.iter().any(|topic| state.reduced(&topic.name).is_some())).await.is_err() {
            return;
        }
        time::sleep(retries.end_round()).await;
        for topic in topics {
            let is_leader = context.role.borrow().is_leader;
            if !is_leader || context.problem().is_some() {
                break;
            }
            if let Ok(Err(error)) = context.lease.hold(complete(&context, &admin, topic, retries.attempt())).await {
                retries.failed("connect_replicas_incomplete", &topic.name, wanted_replicas(topic), &error);
            }
        }
    }
}

/// Starts the reassignment of a reduced topic if enough brokers are active, and updates or deletes its record.
async fn complete(context: &Context, admin: &Admin, topic: &StorageTopic, attempt: usize) -> Result<(), Error> {
    let (journal, name) = (&context.journal, &topic.name);
    if journal.state().reduced(name).is_none() {
        return Ok(());
    }
    let wanted = wanted_replicas(topic);
    let mut brokers = admin.describe_cluster().await?.brokers;
    brokers.retain(|broker| !broker.is_fenced);
    // A previous leader may have deleted the record.
    if brokers.len() < wanted || journal.refresh(Scope::Connectors).await.is_err() {
        return Ok(());
    }
    let Some(stored) = journal.state().reduced(name).cloned() else { return Ok(()) };
    let described = admin.describe_topics(std::slice::from_ref(name)).await?;
    let Some(view) = described.first().filter(|view| !view.partitions.is_empty()) else { return Ok(()) };
    let (mut placement, mut outcome) = (stored.clone(), Ok(()));
    if placement_of(view) == stored {
        let candidates = Vec::from_iter(brokers.iter().map(Candidate::from));
        outcome = admin.add_replicas(name, &mut placement.replicas, wanted, &candidates, attempt).await;
    }
    if placement != stored {
        tracing::info!(topic = name, replicas = wanted, "adding the missing replicas of an internal Connect topic");
    }
    let remaining = outcome.is_err().then_some(placement);
    if remaining != Some(stored) {
        journal.write(vec![Record::Reduced { topic: name.clone(), placement: remaining }]).await;
    }
    outcome
}
