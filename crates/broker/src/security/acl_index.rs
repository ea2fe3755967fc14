//! [`AclIndex`]: finds the ACLs that apply to a request, without a scan and without an allocation.
//!
//! ```text
//!   principal ─┬─> literal patterns by (type, name) ──────┐
//!   User:*    ─┴─> prefixed patterns by (type, beginning) ─┴─> rules: allowed and denied operations as bits, by host
//! ```
//!
//! A clone shares all unchanged data, so a change of one ACL among many copies little.

use std::cmp::Ordering;
use std::net::IpAddr;
use std::ops::BitOrAssign;
use std::sync::Arc;

use ottla_metadata::acl_hosts::HostRange;
pub use ottla_metadata::acl_hosts::host_address;
use ottla_metadata::chunked_map::ChunkedMap;
use ottla_protocol::Uuid;
use ottla_protocol::acl::{AclBinding, Operation, PatternType, PermissionType, ResourceType, WILDCARD};

use super::Principal;
use super::authorizer::Requester;

/// The principal of ACLs for everybody.
const EVERYONE: &str = "User:*";

/// Allowed and denied operations, as bits by Kafka's codes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
struct Operations {
    allowed: u16,
    denied: u16,
}

fn bit(operation: Operation) -> u16 {
    1 << operation.code()
}

impl Operations {
    /// The operations of an ACL. One that allows Read also allows Describe; one that denies Read denies nothing else.
    fn of(operation: Operation, permission: PermissionType) -> Self {
        let bits = match operation {
            Operation::All => u16::MAX,
            other => bit(other),
        };
        match (permission, operation) {
            (PermissionType::Deny, _) => Self { allowed: 0, denied: bits },
            (_, Operation::Read | Operation::Write | Operation::Delete | Operation::Alter) => {
                Self { allowed: bits | bit(Operation::Describe), denied: 0 }
            }
            (_, Operation::AlterConfigs) => Self { allowed: bits | bit(Operation::DescribeConfigs), denied: 0 },
            _ => Self { allowed: bits, denied: 0 },
        }
    }

    fn allows(self, operation: Operation) -> bool {
        !self.denies(operation) && self.allowed & bit(operation) != 0
    }

    fn denies(self, operation: Operation) -> bool {
        self.denied & bit(operation) != 0
    }
}

impl BitOrAssign for Operations {
    fn bitor_assign(&mut self, other: Self) {
        self.allowed |= other.allowed;
        self.denied |= other.denied;
    }
}

/// One ACL of a principal on a pattern.
#[derive(Debug, Clone, Copy)]
struct Rule {
    id: Uuid,
    /// `None` for every host.
    host: Option<HostRange>,
    operations: Operations,
}

/// The ACLs of a principal on a pattern.
#[derive(Debug, Clone, Default)]
struct Rules {
    /// Operations from every host.
    of_all_hosts: Operations,
    /// ACLs that name addresses first.
    rules: Vec<Rule>,
}

impl Rules {
    fn add(&mut self, rule: Rule) {
        let at = if rule.host.is_some() { 0 } else { self.rules.len() };
        self.rules.insert(at, rule);
        self.refresh();
    }

    fn remove(&mut self, id: Uuid) {
        self.rules.retain(|rule| rule.id != id);
        self.refresh();
    }

    fn refresh(&mut self) {
        self.of_all_hosts = Operations::default();
        for rule in self.rules.iter().filter(|rule| rule.host.is_none()) {
            self.of_all_hosts |= rule.operations;
        }
    }

    fn operations(&self, address: IpAddr) -> Operations {
        let mut operations = self.of_all_hosts;
        for rule in self.rules.iter().take_while(|rule| rule.host.is_some()) {
            if rule.host.is_some_and(|range| range.contains(address)) {
                operations |= rule.operations;
            }
        }
        operations
    }
}

type Pattern = (ResourceType, Box<str>);

/// Values by resource pattern.
#[derive(Debug, Clone)]
struct Patterns<V> {
    literal: ChunkedMap<Pattern, V>,
    prefixed: ChunkedMap<Pattern, V>,
}

impl<V> Default for Patterns<V> {
    fn default() -> Self {
        Self { literal: ChunkedMap::default(), prefixed: ChunkedMap::default() }
    }
}

fn order(pattern: &Pattern, kind: ResourceType, name: &[u8]) -> Ordering {
    pattern.0.cmp(&kind).then_with(|| pattern.1.as_bytes().cmp(name))
}

impl<V: Clone + Default> Patterns<V> {
    fn map(&mut self, pattern: PatternType) -> &mut ChunkedMap<Pattern, V> {
        match pattern {
            PatternType::Literal => &mut self.literal,
            PatternType::Prefixed => &mut self.prefixed,
        }
    }

    /// Changes the value of a pattern, and removes it if `change` returns false.
    fn change(&mut self, pattern: PatternType, key: Pattern, change: impl FnOnce(&mut V) -> bool) {
        let map = self.map(pattern);
        let mut value = map.get(&key).cloned().unwrap_or_default();
        if change(&mut value) {
            map.insert(key, value);
        } else {
            map.remove(&key);
        }
    }

    fn is_empty(&self) -> bool {
        self.literal.is_empty() && self.prefixed.is_empty()
    }

    /// Calls `found` for each pattern that matches the name.
    fn for_each_match(&self, kind: ResourceType, name: &str, mut found: impl FnMut(&V)) {
        let literal = |name: &str| self.literal.get_by(|pattern| order(pattern, kind, name.as_bytes()));
        literal(name).into_iter().for_each(&mut found);
        if name != WILDCARD {
            literal(WILDCARD).into_iter().for_each(&mut found);
        }
        self.for_each_prefix(kind, name, found);
    }

    /// Calls `found` for each prefixed pattern that matches the name, the longest first. In sorted order the beginnings
    /// of a name precede it. Names between them diverge from it somewhere, and the search continues at that place.
    fn for_each_prefix(&self, kind: ResourceType, name: &str, mut found: impl FnMut(&V)) {
        let name = name.as_bytes();
        let (mut limit, mut is_included) = (name, true);
        loop {
            let before_limit = |pattern: &Pattern| match order(pattern, kind, limit) {
                Ordering::Equal if !is_included => Ordering::Greater,
                order => order,
            };
            let Some((pattern, value)) = self.prefixed.last_by(before_limit).filter(|(pattern, _)| pattern.0 == kind)
            else {
                return;
            };
            let common = pattern.1.bytes().zip(name).take_while(|(a, b)| a == *b).count();
            is_included = common < pattern.1.len();
            limit = name.get(..common).unwrap_or_default();
            if !is_included {
                found(value);
            }
            if common == 0 {
                return;
            }
        }
    }

    /// The patterns of a type, with their names.
    fn of_kind(map: &ChunkedMap<Pattern, V>, kind: ResourceType) -> impl Iterator<Item = (&str, &V)> {
        map.iter().filter(move |(pattern, _)| pattern.0 == kind).map(|(pattern, value)| (&*pattern.1, value))
    }
}

type OfPrincipal = Patterns<Arc<Rules>>;

/// All ACLs, ready for decisions.
#[derive(Debug, Clone, Default)]
pub struct AclIndex {
    /// Patterns of each principal, by its text such as `User:alice`.
    principals: ChunkedMap<Box<str>, OfPrincipal>,
    /// Patterns of `User:*`.
    everyone: OfPrincipal,
    /// Number of ACLs on each pattern.
    counts: Patterns<u32>,
}

impl AclIndex {
    /// Adds an ACL. One with a code that this release does not know has no effect, as in Kafka.
    pub fn add(&mut self, id: Uuid, acl: &AclBinding) {
        let Some((key, pattern)) = pattern_of(acl) else { return };
        self.counts.change(pattern, key.clone(), |count| {
            *count += 1;
            true
        });
        let Some(rule) = rule_of(id, acl) else { return };
        self.change_principal(&acl.principal, |patterns| {
            patterns.change(pattern, key, |rules| {
                Arc::make_mut(rules).add(rule);
                true
            });
        });
    }

    /// Removes an ACL that was added.
    pub fn remove(&mut self, id: Uuid, acl: &AclBinding) {
        let Some((key, pattern)) = pattern_of(acl) else { return };
        self.counts.change(pattern, key.clone(), |count| {
            *count = count.saturating_sub(1);
            *count > 0
        });
        self.change_principal(&acl.principal, |patterns| {
            patterns.change(pattern, key, |rules| {
                Arc::make_mut(rules).remove(id);
                !rules.rules.is_empty()
            });
        });
    }

    fn change_principal(&mut self, principal: &str, change: impl FnOnce(&mut OfPrincipal)) {
        if principal == EVERYONE {
            return change(&mut self.everyone);
        }
        let mut patterns = self.principals.get(principal).cloned().unwrap_or_default();
        change(&mut patterns);
        if patterns.is_empty() {
            self.principals.remove(principal);
        } else {
            self.principals.insert(principal.into(), patterns);
        }
    }

    /// The patterns that apply to a principal and its groups.
    fn patterns_of<'a>(
        &'a self,
        principal: &'a Principal,
        groups: &'a [Principal],
    ) -> impl Iterator<Item = &'a OfPrincipal> {
        let principals = std::iter::once(principal).chain(groups);
        let own = principals.filter_map(|principal| self.principals.get_by(|text| compare(text, principal)));
        std::iter::once(&self.everyone).chain(own)
    }

    /// Whether the ACLs allow an operation; `None` if the resource has no ACL at all.
    #[must_use]
    pub fn decide(
        &self,
        requester: Requester<'_>,
        operation: Operation,
        kind: ResourceType,
        name: &str,
    ) -> Option<bool> {
        self.decide_member(requester, &[], operation, kind, name)
    }

    /// As [`Self::decide`], for a requester with groups. An ACL that denies any of them decides.
    pub(super) fn decide_member(
        &self,
        requester: Requester<'_>,
        groups: &[Principal],
        operation: Operation,
        kind: ResourceType,
        name: &str,
    ) -> Option<bool> {
        let mut operations = Operations::default();
        for patterns in self.patterns_of(requester.principal, groups) {
            patterns.for_each_match(kind, name, |rules| operations |= rules.operations(requester.address));
        }
        if operations != Operations::default() {
            return Some(operations.allows(operation));
        }
        let mut has_acls = false;
        self.counts.for_each_match(kind, name, |_| has_acls = true);
        has_acls.then_some(false)
    }

    /// Whether the ACLs allow an operation on at least one resource of a type. As in Kafka, only ACLs for the operation
    /// itself and for All count, and one that denies all names decides.
    #[must_use]
    pub fn allows_any(&self, requester: Requester<'_>, operation: Operation, kind: ResourceType) -> bool {
        self.allows_member_any(requester, &[], operation, kind)
    }

    /// As [`Self::allows_any`], for a requester with groups.
    pub(super) fn allows_member_any(
        &self,
        requester: Requester<'_>,
        groups: &[Principal],
        operation: Operation,
        kind: ResourceType,
    ) -> bool {
        let address = requester.address;
        let of_wildcard = self.operations_on(requester, groups, |patterns, found| {
            let rules = patterns.literal.get_by(|pattern| order(pattern, kind, WILDCARD.as_bytes()));
            rules.into_iter().for_each(found);
        });
        if of_wildcard.denies(operation) || of_wildcard.allows(operation) {
            return of_wildcard.allows(operation);
        }
        self.patterns_of(requester.principal, groups).any(|patterns| {
            let is_allowed = |rules: &Rules| rules.operations(address).allowed & bit(operation) != 0;
            let mut literal = Patterns::of_kind(&patterns.literal, kind).filter(|(_, rules)| is_allowed(rules));
            let mut prefixed = Patterns::of_kind(&patterns.prefixed, kind).filter(|(_, rules)| is_allowed(rules));
            let denied = |name: &str, is_literal: bool| {
                let on_name = self.operations_on(requester, groups, |patterns, found| match is_literal {
                    true => patterns.for_each_match(kind, name, found),
                    false => patterns.for_each_prefix(kind, name, found),
                });
                on_name.denies(operation)
            };
            literal.any(|(name, _)| !denied(name, true)) || prefixed.any(|(name, _)| !denied(name, false))
        })
    }

    /// Operations of all rules that `find` finds among the patterns of the requester.
    fn operations_on(
        &self,
        requester: Requester<'_>,
        groups: &[Principal],
        find: impl Fn(&OfPrincipal, &mut dyn FnMut(&Arc<Rules>)),
    ) -> Operations {
        let mut operations = Operations::default();
        for patterns in self.patterns_of(requester.principal, groups) {
            find(patterns, &mut |rules| operations |= rules.operations(requester.address));
        }
        operations
    }
}

/// Compares a text such as `User:alice` with a principal.
fn compare(text: &str, principal: &Principal) -> Ordering {
    let (text, kind) = (text.as_bytes(), principal.kind.as_bytes());
    let beginning = text.get(..kind.len()).unwrap_or(text);
    let rest = text.get(kind.len()..).unwrap_or_default();
    beginning.cmp(kind).then_with(|| match rest.split_first() {
        None => Ordering::Less,
        Some((colon, name)) => colon.cmp(&b':').then_with(|| name.cmp(principal.name.as_bytes())),
    })
}

fn pattern_of(acl: &AclBinding) -> Option<(Pattern, PatternType)> {
    let kind = ResourceType::from_code(acl.resource_type)?;
    Some(((kind, acl.resource_name.as_str().into()), PatternType::from_code(acl.pattern_type)?))
}

/// The rule of an ACL. `None` if it can match no request.
fn rule_of(id: Uuid, acl: &AclBinding) -> Option<Rule> {
    let host = match acl.host.as_str() {
        WILDCARD => None,
        text => Some(HostRange::of_acl(text)?),
    };
    let operations =
        Operations::of(Operation::from_code(acl.operation)?, PermissionType::from_code(acl.permission_type)?);
    Some(Rule { id, host, operations })
}

#[cfg(test)]
#[path = "acl_index_tests.rs"]
mod tests;
