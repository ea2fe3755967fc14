//! `kafka-streams-groups --delete | --delete-offsets`.

use std::collections::{BTreeMap, BTreeSet};

use ottla_client::{Admin, TopicPartition};

use super::{Options, STREAMS};
use crate::deleted_offsets::{self, Wanted};
use crate::exceptions::{exception, nested};
use crate::internal_topics;
use crate::text::{join, print};

pub(super) async fn groups(options: &Options, admin: &Admin) -> anyhow::Result<()> {
    let ids = STREAMS.ids(admin, options.all_groups, &options.group).await?;
    let mut topics = BTreeMap::new();
    for id in ids.iter().filter(|_| options.delete_all_internal_topics) {
        // The coordinator forgets the topology with the group.
        let internal = match internal_topics_of(admin, id).await {
            Err(error) if error.downcast_ref().is_some_and(ottla_client::Error::is_absent_group) => continue,
            internal => internal?,
        };
        topics.insert(id.clone(), internal);
    }
    let deleted = STREAMS.delete(admin, &ids).await?;
    topics.retain(|id, topics| deleted.contains(id) && !topics.is_empty());
    let mut failures = String::new();
    for (id, topics) in &topics {
        for (topic, why) in internal_topics::delete(admin, topics).await? {
            print(&format!("Failed to delete internal topic: {topic}\n"))?;
            failures += &format!(
                "* Internal topics of the streams group '{id}' could not be deleted due to: {}\n",
                exception(&why)
            );
        }
    }
    match () {
        () if !failures.is_empty() => {
            print(&format!("Deletion of some associated internal topics failed:\n{failures}"))
        }
        () if topics.is_empty() => Ok(()),
        () => print(&format!(
            "Deletion of associated internal topics of the streams groups ('{}') was successful.\n",
            join(topics.keys(), "', '")
        )),
    }
}

/// The internal topics of a group, as its topology names them.
pub(super) async fn internal_topics_of(admin: &Admin, group: &str) -> anyhow::Result<Vec<String>> {
    let described = admin.describe_streams_group(group).await?;
    let inputs: BTreeSet<&String> = described.subtopologies.iter().flat_map(|s| &s.source_topics).collect();
    let internal =
        described.subtopologies.iter().flat_map(|s| s.repartition_source_topics.iter().chain(&s.changelog_topics));
    let mut found = Vec::new();
    for topic in internal.filter(|topic| !inputs.contains(topic)) {
        if internal_topics::is_internal(topic, group) {
            found.push(topic.clone());
        } else {
            print(&format!(
                "\nError: The internal topic '{topic}' is not inferred as internal and thus will not be deleted with the group \
                 '{group}'.\n"
            ))?;
        }
    }
    Ok(found)
}

/// The committed offsets of the topics that the application reads, repartition topics aside.
pub(super) async fn input_partitions(admin: &Admin, group: &str) -> anyhow::Result<Vec<TopicPartition>> {
    let described = admin.describe_streams_group(group).await.map_err(|error| nested(&error))?;
    let inputs: BTreeSet<&str> =
        described.subtopologies.iter().flat_map(|s| &s.source_topics).map(String::as_str).collect();
    let committed = admin.group_offsets(group).await?.into_keys();
    Ok(committed.filter(|tp| inputs.contains(&*tp.topic)).collect())
}

pub(super) async fn offsets(options: &Options, admin: &Admin) -> anyhow::Result<()> {
    let group = options.group.first().cloned().unwrap_or_default();
    let wanted = match options.all_input_topics {
        true => Wanted::from(input_partitions(admin, &group).await?),
        false => Wanted::of(admin, &options.input_topic).await?,
    };
    deleted_offsets::delete(admin, &group, &wanted, true).await
}
