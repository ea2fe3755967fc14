//! Copies the ACLs of a link without changing who can access the target's other topics.

use std::collections::BTreeSet;

use anyhow::Context as _;
use ottla_client::Admin;
use ottla_metadata::config::link::STATE_TOPIC;

use super::coordinator::Coordinator;
use super::store::{Key, Value};
use super::{loss, topic_property};
use crate::catalog::{self, Acl, AclPlan, Filter, Note, Topic};
use crate::definition::Phase;
use crate::status::{self, Status};
use crate::target::OWNER;

const KEPT: &str = "the source has deleted or recreated it, so it keeps revoked ACLs, and gets new grants only \
    by prefix or wildcard; ACLs of groups and transactional IDs that the source no longer has are removed";
const OPEN: &str =
    "this cluster has allow.everyone.if.no.acl.found=true, so everyone can access topics and groups without ACLs";

const NOT_COMPARED: &str = "super.users and allow.everyone.if.no.acl.found are neither copied nor compared; check that \
    they are the same as in the source";

/// Returns the selected ACLs of the source.
pub(super) async fn copy(
    coordinator: &Coordinator<'_>,
    source: &Admin,
    filter: &Filter,
    selected: &[Topic],
    status: &Status,
    notes: &mut Vec<Note>,
) -> anyhow::Result<Vec<Acl>> {
    let Coordinator { running, link, target, .. } = coordinator;
    let (image, definition) = (running.image(), &link.definition);
    let mut copies: BTreeSet<&str> = selected.iter().map(|topic| topic.name.as_str()).collect();
    let (mut others, mut detached) = (Vec::new(), Vec::new());
    for topic in image.topics.iter() {
        let name = &*topic.name;
        if definition.releases(topic.id) {
            detached.push(name);
        } else if topic_property(&image, name, OWNER) == Some(&running.owner) {
            copies.insert(name);
        } else if copies.remove(name) || !name.starts_with("__") {
            others.push(name);
        }
    }
    // This confines wildcards, which would otherwise also apply to topics that are created later.
    if running.options.allows_everyone || !definition.selection.topics.is_empty() {
        others.push(STATE_TOPIC);
    }
    let topics: Vec<_> = copies.iter().map(|name| Topic { name: (*name).to_owned(), ..Topic::default() }).collect();
    let originals = catalog::read_acls(source, filter, &topics, notes).await;
    let originals =
        originals.context("cannot read them in the source; `ottla link alter --no-acls` continues without them")?;
    let Some(originals) = originals else { return Ok(Vec::new()) };
    let vanished = loss::vanished_topics(running, source, status).await?;
    notes.extend(vanished.iter().map(|name| Note::skipped(&format!("topic {name}"), KEPT)));
    notes.extend(running.options.allows_everyone.then(|| Note::skipped("ACLs", OPEN)));
    notes.push(Note::skipped("ACLs", NOT_COMPARED));
    let acls = catalog::confine_acls(&originals, &Vec::from_iter(copies), &others, notes);
    let stored = running.store.acls(&running.id);
    let mut owned = stored.clone();
    if definition.is_reversed {
        // The former source has the originals of these ACLs, which must follow revocations too.
        owned.extend(acls.iter().map(Acl::digest));
        let known: BTreeSet<u64> = originals.iter().map(Acl::digest).chain(owned.iter().copied()).collect();
        let mut leftovers = catalog::read_acls(target, filter, &topics, notes).await?.unwrap_or_default();
        leftovers.retain(|acl| !known.contains(&acl.digest()) && acl.note_of_leftover().is_some());
        let copied =
            if leftovers.is_empty() { BTreeSet::new() } else { copied_before_promotion(source, &link.name).await };
        for acl in leftovers {
            if copied.contains(&acl.digest()) && !others.iter().any(|topic| acl.covers(topic)) {
                owned.insert(acl.digest());
            } else {
                notes.extend(acl.note_of_leftover());
            }
        }
    }
    // Brokers are super users, which no copied ACL can restrict.
    let mut plan = AclPlan::read(target, &acls, &owned, &[], notes).await?;
    plan.keep_for(&detached);
    plan.freeze(&vanished);
    if plan.owned != stored {
        running.store.put(vec![(Key::Acls(running.id.clone()), Value::Acls(plan.owned.clone()))]).await?;
    }
    plan.apply(target).await?;
    Ok(originals)
}

/// Digests of the ACLs that the promoted link had created. Those that its cluster lacks now were revoked there.
async fn copied_before_promotion(promoted: &Admin, name: &str) -> BTreeSet<u64> {
    let mut links = status::overview(promoted).await.unwrap_or_default().links.into_iter();
    let found =
        links.find(|status| status.link.name == name && matches!(status.link.definition.phase, Phase::Promoted { .. }));
    found.map(|status| status.copied_acls).unwrap_or_default()
}
