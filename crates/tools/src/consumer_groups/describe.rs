//! `kafka-consumer-groups --describe`: offsets, members or state of groups.

use std::collections::{BTreeMap, BTreeSet};

use ottla_client::admin::{ConsumerGroupDescription, DescribedGroup, DescribedMember, OffsetSpec};
use ottla_client::{Admin, TopicPartition};

use super::Options;
use crate::group_actions::{by_topic, coordinator};
use crate::text::{head, print, table};

const MISSING: &str = "-";

pub(super) async fn run(options: &Options, admin: &Admin) -> anyhow::Result<()> {
    let mut groups = super::groups(options, admin).await?;
    groups.sort();
    let mut described = Vec::with_capacity(groups.len());
    for id in &groups {
        described.push(admin.describe_group(id).await?);
    }
    for group in described {
        let epochs = if options.verbose { epochs(admin, &group.id).await? } else { None };
        let text = match () {
            () if options.members => members(&group, options.verbose, epochs.as_ref()),
            () if options.state.is_some() => state(admin, &group, options.verbose, epochs.as_ref()).await?,
            () => offsets(admin, &group, options.verbose).await?,
        };
        tell_state(&group)?;
        print(&text)?;
    }
    Ok(())
}

/// The same group with its epochs. A group of the classic protocol has none.
async fn epochs(admin: &Admin, group: &str) -> anyhow::Result<Option<ConsumerGroupDescription>> {
    match admin.describe_consumer_group(group).await {
        Err(error) if error.is_absent_group() => Ok(None),
        described => Ok(Some(described?)),
    }
}

/// Says what an operator should know before the table.
fn tell_state(group: &DescribedGroup) -> anyhow::Result<()> {
    let id = &group.id;
    match group.state.as_str() {
        "Dead" => print(&format!("\nError: Consumer group '{id}' does not exist.\n"))?,
        "Empty" => eprintln!("\nConsumer group '{id}' has no active members."),
        "Stable" => {}
        _ => eprintln!("\nWarning: Consumer group '{id}' is rebalancing."),
    }
    Ok(())
}

/// The cells of a row, of which one is only in a verbose table.
fn cells<T>(mut row: Vec<T>, only_verbose: usize, verbose: bool) -> Vec<T> {
    if !verbose {
        row.remove(only_verbose);
    }
    row
}

async fn offsets(admin: &Admin, group: &DescribedGroup, verbose: bool) -> anyhow::Result<String> {
    let committed = admin.group_offsets(&group.id).await?;
    let mut owners: BTreeMap<&TopicPartition, &DescribedMember> = BTreeMap::new();
    for member in &group.members {
        owners.extend(member.assigned.iter().map(|tp| (tp, member)));
    }
    let partitions: BTreeSet<&TopicPartition> = committed.keys().chain(owners.keys().copied()).collect();
    let wanted = partitions.iter().map(|tp| ((*tp).clone(), OffsetSpec::Latest)).collect();
    let ends = admin.list_offsets(&wanted).await?;
    let titles = [
        "GROUP",
        "TOPIC",
        "PARTITION",
        "LEADER-EPOCH",
        "CURRENT-OFFSET",
        "LOG-END-OFFSET",
        "LAG",
        "CONSUMER-ID",
        "HOST",
        "CLIENT-ID",
    ];
    let mut rows = vec![cells(head(&titles), 3, verbose)];
    let or_missing = |number: Option<i64>| number.map_or_else(|| MISSING.to_owned(), |number| number.to_string());
    let mut row = |tp: Option<&TopicPartition>, member: Option<&DescribedMember>| {
        let committed = tp.and_then(|tp| committed.get(tp));
        let epoch = committed.map(|committed| i64::from(committed.leader_epoch)).filter(|epoch| *epoch >= 0);
        let offset = committed.map(|committed| committed.offset);
        let end = tp.and_then(|tp| ends.get(tp)?.as_ref().ok()).map(|end| end.offset);
        let text = |text: Option<&str>| text.unwrap_or(MISSING).to_owned();
        let row = vec![
            group.id.clone(),
            text(tp.map(|tp| &*tp.topic)),
            or_missing(tp.map(|tp| i64::from(tp.partition))),
            or_missing(epoch),
            or_missing(offset),
            or_missing(end),
            or_missing(end.zip(offset).map(|(end, offset)| end - offset)),
            text(member.map(|member| member.id.as_str())),
            member.map_or_else(|| MISSING.to_owned(), host),
            text(member.map(|member| member.client_id.as_str())),
        ];
        rows.push(cells(row, 3, verbose));
    };
    for member in &group.members {
        member.assigned.iter().for_each(|tp| row(Some(tp), Some(member)));
        if member.assigned.is_empty() {
            row(None, Some(member));
        }
    }
    partitions.into_iter().filter(|tp| !owners.contains_key(tp)).for_each(|tp| row(Some(tp), None));
    let is_empty = rows.len() == 1;
    let text = table(&rows, &cells(vec![15, 15, 10, 15, 15, 15, 15, 15, 15], 3, verbose));
    Ok(if is_empty { String::new() } else { text + "\n" })
}

/// As Java prints an address.
fn host(member: &DescribedMember) -> String {
    format!("/{}", member.client_host)
}

fn members(group: &DescribedGroup, verbose: bool, epochs: Option<&ConsumerGroupDescription>) -> String {
    let has_instances = group.members.iter().any(|member| member.instance_id.is_some());
    let mut titles = vec!["GROUP", "CONSUMER-ID"];
    let mut widths = vec![15, 15];
    if has_instances {
        titles.push("GROUP-INSTANCE-ID");
        widths.push(17);
    }
    titles.extend(["HOST", "CLIENT-ID", "#PARTITIONS"]);
    widths.extend([15, 15, 15]);
    if verbose {
        titles.extend(["CURRENT-EPOCH", "CURRENT-ASSIGNMENT", "TARGET-EPOCH", "TARGET-ASSIGNMENT"]);
        widths.extend([15, 20, 15, 20]);
    } else {
        titles.push("");
    }
    let mut rows = vec![head(&titles)];
    for member in &group.members {
        let mut row = vec![group.id.clone(), member.id.clone()];
        row.extend(has_instances.then(|| member.instance_id.clone().unwrap_or_default()));
        row.extend([host(member), member.client_id.clone(), member.assigned.len().to_string()]);
        if verbose {
            row.extend(assignments(member, epochs));
        } else {
            row.push(String::new());
        }
        rows.push(row);
    }
    table(&rows, &widths) + "\n"
}

/// Epoch and partitions of a member, now and in the target assignment.
fn assignments(member: &DescribedMember, epochs: Option<&ConsumerGroupDescription>) -> [String; 4] {
    let missing = || MISSING.to_owned();
    let found = epochs.and_then(|group| Some((group, group.members.iter().find(|known| known.id == member.id)?)));
    let (current, target_epoch, target) = found.map_or_else(
        || (missing(), missing(), missing()),
        |(group, known)| (known.epoch.to_string(), group.assignment_epoch.to_string(), assignment(&known.target)),
    );
    [current, assignment(&member.assigned), target_epoch, target]
}

fn assignment(partitions: &BTreeSet<TopicPartition>) -> String {
    if partitions.is_empty() { MISSING.to_owned() } else { by_topic(partitions) }
}

async fn state(
    admin: &Admin,
    group: &DescribedGroup,
    verbose: bool,
    epochs: Option<&ConsumerGroupDescription>,
) -> anyhow::Result<String> {
    let at = coordinator(admin, &group.id).await?;
    let strategy = if group.protocol.is_empty() { MISSING } else { &group.protocol };
    let mut titles = head(&["GROUP", "COORDINATOR (ID)", "ASSIGNMENT-STRATEGY", "STATE"]);
    let mut row = vec![group.id.clone(), at, strategy.to_owned(), group.state.clone()];
    if verbose {
        titles.extend(head(&["GROUP-EPOCH", "TARGET-ASSIGNMENT-EPOCH"]));
        let known = epochs.map(|group| [group.epoch, group.assignment_epoch].map(|epoch| epoch.to_string()));
        row.extend(known.unwrap_or_else(|| [MISSING.to_owned(), MISSING.to_owned()]));
    }
    titles.push("#MEMBERS".to_owned());
    row.push(group.members.len().to_string());
    Ok(table(&[titles, row], if verbose { &[15, 25, 20, 20, 15, 25] } else { &[15, 25, 20, 20] }) + "\n")
}
