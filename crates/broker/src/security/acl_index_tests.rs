//! The index decides as the documented meaning of ACLs, for random ACLs and actions.

use std::net::Ipv6Addr;

use ottla_protocol::acl::CLUSTER_NAME;
use proptest::prelude::*;

use super::super::ruling::{Action, Ruling};
use super::*;

const PRINCIPALS: [&str; 5] = ["User:a", "User:ab", "User:*", "Group:a", "User:a:b"];
const NAMES: [&str; 8] = ["a", "ab", "abc", "abd", "b", "bc", "*", "aé"];
const HOSTS: [&str; 7] = ["*", "10.0.0.1", "10.0.0.2", "0:0:0:0:0:0:0:1", "::1", "10.0.0.2/31", "::/0"];
const KINDS: [ResourceType; 2] = [ResourceType::Topic, ResourceType::Group];

fn acl() -> impl Strategy<Value = AclBinding> {
    let operation = prop_oneof![Just(2i8), 3i8..12];
    let of = (0..KINDS.len(), 0..NAMES.len(), 3i8..=4, 0..PRINCIPALS.len(), 0..HOSTS.len(), operation, 2i8..=3);
    of.prop_map(|(kind, name, pattern_type, principal, host, operation, permission_type)| AclBinding {
        resource_type: KINDS[kind].code(),
        resource_name: NAMES[name].into(),
        pattern_type,
        principal: PRINCIPALS[principal].into(),
        host: HOSTS[host].into(),
        operation,
        permission_type,
    })
}

fn id(number: usize) -> Uuid {
    Uuid((number as u128).to_be_bytes())
}

/// All actions on the names above.
fn actions() -> impl Iterator<Item = Action<'static>> {
    let addresses = [IpAddr::from([10, 0, 0, 1]), IpAddr::from([10, 0, 0, 3]), Ipv6Addr::LOCALHOST.into()];
    let operations = [Operation::Read, Operation::Write, Operation::Describe, Operation::DescribeConfigs];
    PRINCIPALS.into_iter().flat_map(move |principal| {
        addresses.into_iter().flat_map(move |address| {
            operations.into_iter().flat_map(move |operation| {
                let on = move |name| Action { principal, address: Some(address), operation, kind: KINDS[0], name };
                NAMES.into_iter().map(on)
            })
        })
    })
}

/// Compares every decision of an index with the ruling by the same ACLs.
fn compare_all(index: &AclIndex, acls: &[AclBinding]) -> Result<(), TestCaseError> {
    for action in actions() {
        let principal: Principal = action.principal.parse().expect("a principal");
        let requester = Requester { principal: &principal, address: action.address.expect("an address") };
        let decided = index.decide(requester, action.operation, action.kind, action.name);
        let expected = match Ruling::of(acls, &action) {
            Ruling::Denied(_) | Ruling::NoMatch => Some(false),
            Ruling::Allowed(_) => Some(true),
            Ruling::NoAcl => None,
        };
        prop_assert_eq!(decided, expected, "{:?}", action);
    }
    Ok(())
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 100, ..ProptestConfig::default() })]

    #[test]
    fn the_index_decides_as_documented(acls in prop::collection::vec(acl(), 0..12), removed in 0usize..12) {
        let mut index = AclIndex::default();
        for (number, acl) in acls.iter().enumerate() {
            index.add(id(number), acl);
        }
        compare_all(&index, &acls)?;
        let removed = removed.min(acls.len());
        for (number, acl) in acls.iter().enumerate().take(removed) {
            index.remove(id(number), acl);
        }
        compare_all(&index, &acls[removed..])?;
    }
}

#[test]
fn an_index_is_empty_after_its_last_acl() {
    let acl = AclBinding {
        resource_type: ResourceType::Cluster.code(),
        resource_name: CLUSTER_NAME.into(),
        pattern_type: PatternType::Literal.code(),
        principal: "User:a".into(),
        host: WILDCARD.into(),
        operation: Operation::Alter.code(),
        permission_type: PermissionType::Allow.code(),
    };
    let mut index = AclIndex::default();
    index.add(id(1), &acl);
    assert_eq!((index.principals.len(), index.counts.literal.len()), (1, 1));
    index.remove(id(1), &acl);
    assert!(index.principals.is_empty() && index.counts.is_empty());
}

#[test]
fn addresses_are_written_as_java_does() {
    for (address, text) in [
        ("127.0.0.1", "127.0.0.1"),
        ("::ffff:127.0.0.1", "127.0.0.1"),
        ("::1", "0:0:0:0:0:0:0:1"),
        ("2001:db8::ff00:42:8329", "2001:db8:0:0:0:ff00:42:8329"),
    ] {
        assert_eq!(host_address(address.parse().expect("an address")), text);
    }
}
