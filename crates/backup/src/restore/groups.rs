//! Restores the group offsets and group properties that the cluster does not have.

use std::collections::BTreeMap;

use anyhow::{Context as _, Result, ensure};
use ottla_client::admin::{ConfigResource, ConfigSource};
use ottla_client::{Admin, TopicPartition};
use ottla_env::diagnostic::Diagnostic;
use ottla_link::catalog::{self, Group, GroupOffset, Note, NoteKind};

use super::select::Scope;
use crate::itemize;

/// The groups with offsets or properties to set. Fails if one has members, which would start at `auto.offset.reset`
/// instead.
pub(super) async fn pending(admin: &Admin, scope: &Scope, warnings: &mut Vec<Diagnostic>) -> Result<Vec<Group>> {
    if scope.groups.is_empty() {
        return Ok(Vec::new());
    }
    let listing = admin.group_listing().await?;
    listing.check().context("cannot list the groups; --no-groups omits all groups")?;
    let (is_partial, listed) = (listing.warning.is_some(), listing.items);
    let states: BTreeMap<&str, &str> = listed.iter().map(|group| (group.id.as_str(), group.state.as_str())).collect();
    let is_renamed = |offset: &GroupOffset| {
        scope.topics.get(&offset.topic).is_some_and(|saved| saved.definition.name != offset.topic)
    };

    let (mut pending, mut active) = (Vec::new(), Vec::new());
    for mut group in scope.groups.iter().cloned() {
        let state = states.get(group.id.as_str());
        let kept = remove_existing(admin, &mut group, state.is_some() || is_partial, warnings).await;
        if kept.with_context(|| format!("cannot read group {}; --no-groups omits all groups", group.id))? {
            let text = "keeps the offsets that it already has, instead of the saved ones";
            warnings.push(warning("offsets_kept", &group, text));
        }

        match state {
            _ if group.offsets.is_empty() => pending.extend((!group.configs.is_empty()).then_some(group)),
            None | Some(&("Empty" | "Dead")) => pending.push(group),
            // Its members are reading the original topic.
            Some(_) if group.offsets.iter().all(is_renamed) => {
                warnings.push(warning("group_omitted", &group, "is omitted, because it has members"))
            }
            Some(_) => active.push(group.id),
        }
    }
    ensure!(
        active.is_empty(),
        "offsets cannot be restored while a group has members; add --no-groups, or stop the consumers of:{}",
        itemize(&active)
    );
    Ok(pending)
}

fn warning(code: &'static str, group: &Group, text: &str) -> Diagnostic {
    Diagnostic::warning(code, format!("group {}", group.id), format!("group {}: {text}", group.id))
}

/// Removes the offsets and properties that the group has in the cluster. Returns whether such an offset differs.
async fn remove_existing(
    admin: &Admin,
    group: &mut Group,
    may_exist: bool,
    warnings: &mut Vec<Diagnostic>,
) -> Result<bool> {
    let committed: BTreeMap<TopicPartition, i64> = if !may_exist || group.offsets.is_empty() {
        BTreeMap::new()
    } else if group.is_share {
        let offsets = match admin.share_group_offsets(&group.id).await {
            Err(error) if error.is_absent_group() => BTreeMap::new(),
            offsets => offsets?,
        };
        offsets.into_iter().filter_map(|(partition, share)| Some((partition, share.start_offset?))).collect()
    } else {
        admin.group_offsets(&group.id).await?.into_iter().map(|(partition, own)| (partition, own.offset)).collect()
    };
    let current = |saved: &GroupOffset| committed.get(&TopicPartition::new(saved.topic.as_str(), saved.partition));
    let differs = group.offsets.iter().any(|saved| current(saved).is_some_and(|current| *current != saved.offset));
    group.offsets.retain(|saved| current(saved).is_none());
    if !group.configs.is_empty() {
        let entries = admin.describe_configs(&ConfigResource::Group(group.id.clone())).await?;
        let own = entries.into_iter().filter(|entry| entry.source == ConfigSource::Group);
        let own: BTreeMap<_, _> = own.filter_map(|entry| Some((entry.name, entry.value?))).collect();
        // An interrupted restore leaves a part of the saved properties.
        let has_others = own.iter().any(|(name, value)| group.configs.get(name) != Some(value));
        if has_others {
            let text = "keeps the properties that it already has, instead of the saved ones";
            warnings.push(warning("properties_kept", group, text));
        }
        if has_others || own == group.configs {
            group.configs.clear();
        }
    }
    Ok(differs)
}

/// Commits the pending offsets, and returns the number of their groups.
pub(super) async fn commit(admin: &Admin, scope: &Scope, warnings: &mut Vec<Diagnostic>) -> Result<usize> {
    let ends = scope.logs().map(|(partition, log)| (partition, log.end())).collect();
    let (groups, mut notes) = (pending(admin, scope, warnings).await?, Vec::new());
    catalog::apply_groups(admin, &groups, &ends, &mut notes).await;
    let has_failed = notes.iter().any(|note| note.kind == NoteKind::Failed);
    warnings.extend(super::warnings_of("group_differs", &notes));
    let notes: Vec<String> = notes.iter().map(Note::to_string).collect();
    ensure!(!has_failed, "cannot commit group offsets; --no-groups omits them:{}", itemize(&notes));
    Ok(groups.len())
}
