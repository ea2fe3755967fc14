//! [`Plan`]: the changes that lead from the state of a cluster to the declared one.

use std::collections::{BTreeMap, BTreeSet};

use ottla_client::admin::acl::{AclBinding, CLUSTER_NAME, Operation, ResourceType};
use ottla_env::diagnostic::Diagnostic;
use ottla_metadata::acl_hosts::HostRange;
use ottla_metadata::acl_ruling::{Action, Ruling};
use ottla_metadata::config::extensions::DELETE_PROTECTION;
use ottla_metadata::config::topic;

use super::change::{Change, Differences, Risk, Step, is_denial};
use super::state::{Existing, State};
use super::{Declared, NODE_USERS, Topic, User, is_preserved};
use crate::configs::can_delete_records;
use crate::doctor::finding::named;
use crate::security::acl_warning;

#[derive(Debug, Default)]
pub struct Plan {
    /// In the order of execution.
    pub steps: Vec<Step>,
    /// Why the plan must not be executed, each with its file and line.
    pub errors: Vec<String>,
    pub warnings: Vec<Diagnostic>,
    pub undeclared_topics: Vec<String>,
}

fn differences<T: Clone + PartialEq>(old: &BTreeMap<String, T>, new: &BTreeMap<String, T>) -> Differences<T> {
    let changed = old.keys().chain(new.keys()).filter(|key| old.get(*key) != new.get(*key));
    changed.map(|key| (key.clone(), (old.get(key).cloned(), new.get(key).cloned()))).collect()
}

/// Whether two texts are the same value, as `0.50` and `0.5` are.
fn is_same(property: &str, old: &str, new: &str) -> bool {
    topic::row(property)
        .is_some_and(|row| matches!((row.parse_type(old), row.parse_type(new)), (Ok(a), Ok(b)) if a == b))
}

/// `None` is an unknown default.
fn endangers_records(property: &str, old: Option<&str>, new: Option<&str>) -> bool {
    let number = |value: Option<&str>| value?.trim().parse::<i64>().ok();
    let is = |value: Option<&str>, wanted: &str| value.is_some_and(|value| is_same(property, value, wanted));
    match property {
        "delete.retention.ms" | "min.compaction.lag.ms" | "max.compaction.lag.ms" => {
            number(new).unwrap_or(0) < number(old).unwrap_or(i64::MAX)
        }
        "unclean.leader.election.enable" => !is(old, "true") && !is(new, "false"),
        DELETE_PROTECTION => is(old, "true"),
        _ => can_delete_records(property, old, new),
    }
}

impl Plan {
    /// `rotated` has the users whose passwords are set even if they have one.
    pub fn new(declared: &Declared, state: &State, rotated: &[String]) -> Self {
        let mut plan = Self { undeclared_topics: state.undeclared_topics.clone(), ..Self::default() };
        for (name, (wanted, origin)) in &declared.topics {
            let changes = match state.topics.get(name) {
                Some(existing) => topic_changes(wanted, existing, &state.defaults),
                None => Ok(vec![(Change::CreateTopic(wanted.clone()), None)]),
            };
            plan.add("topic", name, origin, changes);
        }
        plan.warn_of_properties(declared, state);
        for (name, (wanted, origin)) in &declared.users {
            let mut changes = user_changes(name, wanted, state, rotated.contains(name));
            // Exports of 0.3.0 declare the active account, and remain valid while they add nothing to it.
            if NODE_USERS.contains(&name.as_str()) {
                let cause =
                    "is reserved for the nodes, and is a super user after `ottla security init`; remove or rename it";
                if changes
                    .iter()
                    .flatten()
                    .any(|(change, _)| !matches!(change, Change::RemoveAcl(_) | Change::RemovePassword))
                {
                    changes = Err(cause.to_owned());
                } else {
                    plan.warnings.push(Diagnostic::warning(
                        "node_account",
                        name,
                        format!("{origin}: user {name} {cause}"),
                    ));
                }
            }
            plan.add("user", name, origin, changes);
            for warning in BTreeSet::from_iter(wanted.acls.iter().filter_map(acl_warning)) {
                plan.warnings.push(Diagnostic::warning("suspicious_acl", name, format!("{origin}: {warning}")));
            }
            if !wanted.has_password && state.sha_256_users.contains(name) {
                let message =
                    format!("{origin}: {name} keeps a SCRAM-SHA-256 password, which `ottla user remove` removes");
                plan.warnings.push(Diagnostic::warning("password_kept", name, message));
            }
        }
        let warning =
            "running reassignments are unknown, and can distort replica counts; that needs Describe on the cluster";
        plan.warnings
            .extend(state.has_unknown_moves.then(|| Diagnostic::warning("reassignments_unknown", "", warning)));
        plan.steps.sort_by_key(|step| step.change.phase());
        plan.errors.extend(lockout(&plan.steps, state));
        plan
    }

    fn warn_of_properties(&mut self, declared: &Declared, state: &State) {
        let mirrors = Vec::from_iter(declared.topics.iter().filter_map(|(name, (wanted, _))| {
            let mirror = state.topics.get(name).filter(|existing| existing.owner().is_some())?;
            mirror.has_undeclared_properties(wanted).then(|| name.clone())
        }));
        if !mirrors.is_empty() {
            let message = format!(
                "mirror topics keep their undeclared properties until their link or restore ends: {}",
                named(&mirrors)
            );
            self.warnings.push(Diagnostic::warning("mirror_properties_kept", "", message));
        }
        let is_risky = self.steps.iter().any(|step| step.risk == Some(Risk::RecordDeletion));
        if let Some(error) = state.defaults_error.as_ref().filter(|_| is_risky) {
            let message = format!(
                "a removed limit counts as a shorter one, because the brokers' defaults are unknown; reading them needs \
                 DescribeConfigs on the cluster, and running brokers ({error})"
            );
            self.warnings.push(Diagnostic::warning("defaults_unknown", "", message));
        }
    }

    fn add(&mut self, kind: &str, name: &str, origin: &str, changes: Changes) {
        let step = |(change, risk)| Step { name: name.to_owned(), change, risk, origin: origin.to_owned() };
        match changes {
            Ok(changes) => self.steps.extend(changes.into_iter().map(step)),
            Err(cause) => self.errors.push(format!("{origin}: {kind} {name} {cause}")),
        }
    }
}

/// The changes of one resource, or the end of a sentence that says why there can be none.
type Changes = Result<Vec<(Change, Option<Risk>)>, String>;

fn topic_changes(wanted: &Topic, existing: &Existing, defaults: &BTreeMap<String, String>) -> Changes {
    let Existing { topic, inherited } = existing;
    if let Some(count) = wanted.replicas.filter(|count| Some(*count) != topic.replicas) {
        let current = topic.replicas.map_or_else(|| "mixed".to_owned(), |count| count.to_string());
        return Err(format!("has replication factor {current}, not {count}; change it with `ottla cluster reassign`"));
    }
    let mut changes = Vec::new();
    match topic.partitions.zip(wanted.partitions) {
        Some((from, to)) if to < from => return Err(format!("has {from} partitions, which cannot be reduced to {to}")),
        Some((from, to)) if to > from => changes.push((Change::AddPartitions { from, to }, Some(Risk::MorePartitions))),
        _ => {}
    }
    let mut altered = differences(&topic.configs, &wanted.configs);
    altered.retain(|property, values| match values {
        (Some(old), Some(new)) => !is_same(property, old, new),
        (_, new) => new.is_some() || !is_preserved(property) && existing.owner().is_none(),
    });
    let is_risky = altered.iter().any(|(property, (old, new))| {
        let (old, new) = (old.as_ref().or(inherited.get(property)), new.as_ref().or(defaults.get(property)));
        endangers_records(property, old.map(String::as_str), new.map(String::as_str))
    });
    changes.extend(
        (!altered.is_empty()).then_some((Change::AlterTopic(altered), is_risky.then_some(Risk::RecordDeletion))),
    );
    match existing.owner().filter(|_| !changes.is_empty()) {
        Some(owner) => Err(format!("is a mirror topic of {owner}; finish the restore or promote the link first")),
        None => Ok(changes),
    }
}

fn user_changes(name: &str, wanted: &User, state: &State, is_rotated: bool) -> Changes {
    if state.acls.is_none() && !wanted.acls.is_empty() {
        return Err("has ACLs, but the cluster has no authorizer".to_owned());
    }
    let absent = User::default();
    let (current, revocation) = (state.users.get(name).unwrap_or(&absent), Some(Risk::Revocation));
    // The user may be a member of any group.
    let may_apply =
        |acl: &AclBinding| acl.principal.strip_prefix("User:").is_none_or(|user| [name, "*"].contains(&user));
    let has_access = || name == "*" || state.acls.iter().flatten().any(|acl| !is_denial(acl) && may_apply(acl));
    let mut changes = Vec::new();
    for acl in wanted.acls.difference(&current.acls) {
        // Where no ACL means access for everyone, the first one ends it.
        let revokes = is_denial(acl) && has_access() || state.may_allow_everyone && is_first(acl, state);
        changes.push((Change::AddAcl(acl.clone()), revocation.filter(|_| revokes)));
    }
    let removed = current.acls.difference(&wanted.acls);
    changes.extend(removed.map(|acl| (Change::RemoveAcl(acl.clone()), revocation)));
    if state.broker_users.contains(name) && changes.iter().any(|(_, risk)| risk.is_some()) {
        return Err("is the login of the brokers; withdraw its permissions with `ottla acl`".to_owned());
    }
    let quotas = differences(&current.quotas, &wanted.quotas);
    changes.extend((!quotas.is_empty()).then_some((Change::AlterQuotas(quotas), None)));
    let password = match (current.has_password, wanted.has_password) {
        (true, false) => (Change::RemovePassword, revocation),
        (false, true) if !is_rotated && state.sha_256_users.contains(name) => {
            return Err("has a SCRAM-SHA-256 password, which only `ottla apply --rotate-password` replaces".to_owned());
        }
        (has_password, true) if is_rotated || !has_password => (Change::SetPassword, None),
        _ => return Ok(changes),
    };
    if state.caller.as_deref() == Some(name) || state.broker_users.contains(name) {
        return Err("is the login of this command or of the brokers; change its password with `ottla user`".to_owned());
    }
    changes.push(password);
    Ok(changes)
}

fn is_first(acl: &AclBinding, state: &State) -> bool {
    let resource = |acl: &AclBinding| (acl.resource_type, acl.pattern_type);
    !state
        .acls
        .iter()
        .flatten()
        .any(|known| resource(known) == resource(acl) && known.resource_name == acl.resource_name)
}

/// Finds a step after which the caller could not complete or undo the plan. Without a password login, the caller's
/// principal is unknown, and may be any that can alter the cluster.
fn lockout(steps: &[Step], state: &State) -> Option<String> {
    let is_on_cluster = |acl: &AclBinding| acl.resource_type == ResourceType::Cluster.code();
    let mut acls = BTreeSet::from_iter(state.acls.iter().flatten().filter(|acl| is_on_cluster(acl)));
    let may_manage = |acls: &BTreeSet<&AclBinding>, principal: &str| {
        let addresses = BTreeSet::from_iter(
            acls.iter().map(|acl| HostRange::of_acl(&acl.host).map(HostRange::address)).chain([None]),
        );
        let may = |address, operation| {
            let action = Action { principal, address, operation, kind: ResourceType::Cluster, name: CLUSTER_NAME };
            match Ruling::of(acls.iter().copied(), &action) {
                Ruling::NoAcl => state.may_allow_everyone,
                ruling => matches!(ruling, Ruling::Allowed(_)),
            }
        };
        let needed = [Operation::Alter, Operation::Describe, Operation::DescribeConfigs];
        addresses.into_iter().any(|address| needed.into_iter().all(|operation| may(address, operation)))
    };
    let mut callers: BTreeSet<String> = match &state.caller {
        Some(name) => [format!("User:{name}")].into(),
        None => acls.iter().map(|acl| acl.principal.clone()).chain(["User:*".to_owned()]).collect(),
    };
    callers.retain(|caller| may_manage(&acls, caller));
    steps.iter().find_map(|step| {
        match &step.change {
            Change::AddAcl(acl) if is_on_cluster(acl) => acls.insert(acl),
            Change::RemoveAcl(acl) if is_on_cluster(acl) => acls.remove(acl),
            _ => return None,
        };
        let caller = callers.iter().find(|caller| !may_manage(&acls, caller))?;
        Some(format!(
            "{}: {step}: this could lock out the caller, because {caller} could no longer manage ACLs; make this change \
             with `ottla acl`",
            step.origin
        ))
    })
}
