//! `kafka-streams-groups --reset-offsets`.

use std::collections::BTreeMap;

use anyhow::ensure;
use ottla_admin::offsets::{commit, committed};
use ottla_client::{Admin, ErrorCode, TopicPartition};

use super::delete::{input_partitions, internal_topics_of};
use super::{Options, STREAMS};
use crate::exceptions::message;
use crate::internal_topics;
use crate::new_offsets::{Offsets, Scope, may_reset, partitions};
use crate::text::print;

/// The least widths of the columns.
const WIDTHS: [usize; 4] = [30, 30, 10, 15];

pub(super) async fn run(options: &Options, admin: &Admin) -> anyhow::Result<()> {
    let target = &options.reset;
    let mut reset = BTreeMap::new();
    for group in STREAMS.ids(admin, options.all_groups, &options.group).await? {
        let state = match admin.describe_streams_group(&group).await {
            Err(error) if error.code() == Some(ErrorCode::GroupIdNotFound) => None,
            described => Some(described?.state),
        };
        if !may_reset(&group, state.as_deref())? {
            reset.insert(group, Offsets::new());
            continue;
        }
        let scope = scope(options, admin, &group).await?;
        let offsets = target.offsets(admin, scope).await?;
        if target.execute {
            commit(admin, &group, false, &offsets).await?;
            // With a mistyped group, the topics belong to another application, which may be running.
            if state.is_some() && !offsets.is_empty() {
                delete_internal_topics(options, admin, &group).await?;
            } else if options.delete_all_internal_topics || !options.delete_internal_topic.is_empty() {
                eprintln!(
                    "WARN: No internal topics were deleted, because '{group}' is not a streams group with offsets."
                );
            }
        }
        reset.insert(group, offsets);
    }
    target.print(&reset, &WIDTHS)
}

async fn scope<'g>(options: &Options, admin: &Admin, group: &'g str) -> anyhow::Result<Scope<'g>> {
    let committed = committed(admin, group, false).await?;
    let partitions: Vec<TopicPartition> = match () {
        () if options.reset.has_file() => Vec::new(),
        () if options.all_input_topics => input_partitions(admin, group).await?,
        () => {
            ensure!(
                !options.input_topic.is_empty(),
                "One of the reset scopes should be defined: --all-input-topics, --input-topic."
            );
            let wanted = partitions(admin, &options.input_topic).await?;
            if wanted.iter().all(|tp| committed.contains_key(tp)) {
                wanted
            } else {
                print(&format!("\nError: One or more topics are not part of the group '{group}'.\n"))?;
                Vec::new()
            }
        }
    };
    Ok(Scope { group, is_only_group: options.group.len() == 1, partitions, committed })
}

async fn delete_internal_topics(options: &Options, admin: &Admin, group: &str) -> anyhow::Result<()> {
    let topics = match options.delete_all_internal_topics {
        true => internal_topics_of(admin, group).await?,
        false => options.delete_internal_topic.clone(),
    };
    let failures = internal_topics::delete(admin, &topics).await?;
    let (missing, others): (Vec<_>, Vec<_>) =
        failures.into_iter().partition(|(_, why)| why.code() == Some(ErrorCode::UnknownTopicOrPartition));
    if !missing.is_empty() {
        print(&format!(
            "\nError: Deleting internal topics for group '{group}' failed because the topics do not exist.\n"
        ))?;
    }
    for (topic, why) in &others {
        let why = message(why);
        print(&format!("\nError: Deleting internal topics for group '{group}' failed due to {topic}: {why}\n"))?;
    }
    Ok(())
}
