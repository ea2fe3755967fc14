//! What the tools for groups have in common: their actions, and the lists and deletions of groups of one type.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{bail, ensure};
use clap::Args;
use ottla_client::admin::ListedGroup;
use ottla_client::{Admin, Error, ErrorCode, TopicPartition};
use ottla_protocol::messages::find_coordinator_request::FindCoordinatorRequest;

use crate::exceptions::{Failure, exception};
use crate::options::{Exit, check_one_action};
use crate::text::{join, listed, padded, print};

/// Flags of the actions.
#[derive(Debug, Args)]
pub(crate) struct Actions {
    /// List groups
    #[arg(long)]
    list: bool,
    /// Describe groups
    #[arg(long)]
    describe: bool,
    /// Delete empty groups
    #[arg(long)]
    delete: bool,
    /// Reset offsets
    #[arg(long)]
    reset_offsets: bool,
    /// Delete offsets
    #[arg(long)]
    delete_offsets: bool,
}

/// What a tool does.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Action {
    List,
    Describe,
    Delete,
    ResetOffsets,
    DeleteOffsets,
}

impl Actions {
    /// The one action of the command line.
    pub(crate) fn chosen(&self) -> anyhow::Result<Action> {
        let all = [
            (self.list, Action::List),
            (self.describe, Action::Describe),
            (self.delete, Action::Delete),
            (self.reset_offsets, Action::ResetOffsets),
            (self.delete_offsets, Action::DeleteOffsets),
        ];
        let names = "--list, --describe, --delete, --reset-offsets, --delete-offsets";
        check_one_action(&all.map(|(is_chosen, _)| is_chosen), names)?;
        Ok(all.into_iter().find_map(|(is_chosen, action)| is_chosen.then_some(action)).unwrap_or(Action::List))
    }
}

/// The end of a tool, which prints an error of the cluster. The exit code is then that of Kafka's tool.
pub(crate) fn outcome(done: anyhow::Result<()>, kind: &str, code: u8) -> anyhow::Result<()> {
    match done {
        Err(error) if error.downcast_ref::<ottla_client::Error>().is_some() || error.is::<Failure>() => {
            let why = error.downcast_ref().map_or_else(|| error.to_string(), exception);
            print(&format!("\nError: Executing {kind} group command failed due to {why}\n"))?;
            if code == 0 { Ok(()) } else { Err(Exit(code).into()) }
        }
        Err(error) if error.downcast_ref::<std::io::Error>().is_none() && error.downcast_ref::<Exit>().is_none() => {
            eprintln!("{error:#}");
            Err(Exit(1).into())
        }
        done => done,
    }
}

/// The flags that choose groups, and those that not every action takes.
#[derive(Debug)]
pub(crate) struct Chosen<'a> {
    pub(crate) groups: &'a [String],
    pub(crate) all_groups: bool,
    pub(crate) topics: &'a [String],
    pub(crate) state: Option<&'a str>,
}

impl Chosen<'_> {
    /// Refuses what Kafka's tools for groups refuse before they connect.
    pub(crate) fn check(&self, action: Action) -> anyhow::Result<()> {
        if action == Action::List {
            ensure!(self.groups.is_empty(), "Option \"[group]\" can't be used with option \"[list]\"");
            return Ok(());
        }
        let has_groups = self.all_groups || !self.groups.is_empty();
        ensure!(has_groups, "Option takes one of these options: --all-groups, --group");
        if action == Action::Describe {
            let has_states = self.state.is_some_and(|state| !state.is_empty());
            ensure!(!has_states, "Option [describe] does not take a value for [state]");
            ensure!(self.topics.is_empty(), "Option [describe] does not take topics");
        }
        Ok(())
    }

    /// The group of an action that takes only one.
    pub(crate) fn only_group(&self) -> anyhow::Result<String> {
        match self.groups {
            [group] => Ok(group.clone()),
            _ => bail!(Failure("Found multiple arguments for option group, but you asked for only one".to_owned())),
        }
    }
}

/// A type of groups that has a tool of its own.
#[derive(Debug)]
pub(crate) struct GroupType {
    /// `share` or `streams`.
    pub(crate) name: &'static str,
    /// The name at the begin of a sentence.
    pub(crate) title: &'static str,
    /// What follows the id of an unknown group.
    pub(crate) unknown: &'static str,
    /// States of such groups.
    pub(crate) states: &'static [&'static str],
}

impl GroupType {
    /// All groups of the type.
    pub(crate) async fn groups(&self, admin: &Admin) -> anyhow::Result<Vec<ListedGroup>> {
        let mut groups = listed(admin.group_listing().await?);
        groups.retain(|group| group.group_type.eq_ignore_ascii_case(self.name));
        Ok(groups)
    }

    /// The ids of `--group`, or of all groups with `--all-groups`.
    pub(crate) async fn ids(&self, admin: &Admin, all: bool, given: &[String]) -> anyhow::Result<Vec<String>> {
        if all {
            return Ok(self.groups(admin).await?.into_iter().map(|group| group.id).collect());
        }
        let mut ids = Vec::with_capacity(given.len());
        for id in given {
            if !ids.contains(id) {
                ids.push(id.clone());
            }
        }
        Ok(ids)
    }

    /// Prints the ids of the groups; with `--state`, the states, too.
    pub(crate) async fn list(&self, admin: &Admin, state: Option<&str>) -> anyhow::Result<()> {
        let states = chosen(state, self.states, "state")?;
        let mut groups = self.groups(admin).await?;
        if state.is_none() {
            return print(&groups.iter().map(|group| format!("{}\n", group.id)).collect::<String>());
        }
        groups.retain(|group| states.is_empty() || states.iter().any(|state| state.eq_ignore_ascii_case(&group.state)));
        let width = groups.iter().map(|group| group.id.chars().count()).chain([15]).max().unwrap_or_default();
        let line = |id: &str, state: &str| format!("{}\n", padded(&[id, state], &[width]));
        let lines = groups.iter().map(|group| line(&group.id, &group.state));
        print(&std::iter::once(line("GROUP", "STATE")).chain(lines).collect::<String>())
    }

    /// Deletes groups without members, prints what became of each, and returns the deleted ones.
    pub(crate) async fn delete(&self, admin: &Admin, ids: &[String]) -> anyhow::Result<Vec<String>> {
        let (name, title) = (self.name, self.title);
        let states: BTreeMap<String, String> =
            self.groups(admin).await?.into_iter().map(|group| (group.id, group.state)).collect();
        let (mut deleted, mut failures) = (Vec::new(), String::new());
        for id in ids {
            let outcome = match states.get(id).map(String::as_str) {
                None => Err(format!("java.lang.IllegalArgumentException: Group '{id}' {}.", self.unknown)),
                Some("Empty") => admin.delete_group(id).await.map_err(|error| exception(&error)),
                Some(_) => {
                    let why = format!("{title} group '{id}' is not EMPTY.");
                    Err(exception(&Error::broker(id, ErrorCode::NonEmptyGroup.code(), Some(&why))))
                }
            };
            match outcome {
                Ok(()) => deleted.push(id.clone()),
                Err(why) => failures += &format!("* Group '{id}' could not be deleted due to: {why}\n"),
            }
        }
        let (names, end) = self.quoted(&deleted);
        if failures.is_empty() {
            print(&format!("Deletion of requested {name} groups ({names}) was successful.\n"))?;
            return Ok(deleted);
        }
        print(&format!("\nError: Deletion of some {name} groups failed:\n{failures}"))?;
        if !deleted.is_empty() {
            print(&format!("\nThese {name} groups were deleted successfully: {names}{end}\n"))?;
        }
        Ok(deleted)
    }

    /// Ids in quotes, and the end of the sentence that lists deleted groups. Kafka's tools differ in both.
    fn quoted(&self, ids: &[String]) -> (String, &'static str) {
        match self.name {
            "streams" => (format!("'{}'", ids.join("', '")), "."),
            _ => (join(ids.iter().map(|id| format!("'{id}'")), ", "), ""),
        }
    }

    /// Says what an operator should know before the description of a group. Returns whether the group exists.
    pub(crate) fn tell_state(&self, id: &str, state: &str) -> anyhow::Result<bool> {
        match state {
            "Dead" => print(&format!("\nError: {} group '{id}' does not exist.\n", self.title))?,
            "Empty" => eprintln!("\n{} group '{id}' has no active members.", self.title),
            _ => {}
        }
        Ok(state != "Dead")
    }
}

/// The coordinator of a group, as `host:port  (id)`.
pub(crate) async fn coordinator(admin: &Admin, group: &str) -> anyhow::Result<String> {
    let request = FindCoordinatorRequest { coordinator_keys: vec![group], ..Default::default() };
    let response = admin.cluster().any_broker().await?.send(&request).await?;
    let decoded = response.decode()?;
    let found = decoded.coordinators.first();
    Ok(found.map_or_else(|| "-".to_owned(), |c| format!("{}:{}  ({})", c.host, c.port, c.node_id)))
}

/// The items of a list; all must be known.
pub(crate) fn chosen(list: Option<&str>, known: &[&str], what: &str) -> anyhow::Result<Vec<String>> {
    let items: Vec<String> = list
        .unwrap_or_default()
        .split(',')
        .map(|item| item.trim().to_owned())
        .filter(|item| !item.is_empty())
        .collect();
    if items.iter().any(|item| !known.iter().any(|known| known.eq_ignore_ascii_case(item))) {
        bail!("Invalid {what} list '{}'. Valid {what} are: {}", list.unwrap_or_default(), known.join(", "));
    }
    Ok(items)
}

/// The partitions of each topic: `orders:0,1;payments:0`.
pub(crate) fn by_topic(partitions: &BTreeSet<TopicPartition>) -> String {
    let mut topics: BTreeMap<&str, Vec<i32>> = BTreeMap::new();
    for tp in partitions {
        topics.entry(&tp.topic).or_default().push(tp.partition);
    }
    join(topics.into_iter().map(|(topic, partitions)| format!("{topic}:{}", join(partitions, ","))), ";")
}
