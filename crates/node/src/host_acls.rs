//! [`HostAcls`]: keeps the console and the REST proxy from bypassing the hosts of ACLs.
//!
//! They connect to the cluster as their user, but from the node, so the brokers see the node's address instead of the
//! client's. They refuse a client that would gain a permission from that.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr};
use std::sync::{Arc, Weak};

use ottla_broker::Broker;
use ottla_env::net;
use ottla_metadata::MetadataImage;
use ottla_metadata::acl_hosts::HostRange;
use ottla_protocol::acl::{AclBinding, PermissionType};
use parking_lot::Mutex;
use tokio::sync::OnceCell;

use crate::reach::Reach;

const ANY_HOST: &str = "*";

type Acls = Arc<[Arc<AclBinding>]>;

/// The ACLs that name a host.
#[derive(Debug, Default)]
pub(crate) struct HostAcls {
    /// With the image that has them.
    known: Mutex<Option<(Weak<MetadataImage>, Acls)>>,
    /// The addresses of the advertised listeners.
    advertised: OnceCell<Vec<IpAddr>>,
}

impl HostAcls {
    /// Why a user at the address `client` must not connect through this node, which it reached at `local`.
    pub(crate) async fn refusal(
        &self,
        broker: &Broker,
        reach: &Reach,
        (user, groups): (&str, &[String]),
        (client, local): (IpAddr, IpAddr),
    ) -> Option<String> {
        // A client on this machine can connect from all its addresses.
        if client.is_loopback() || broker.config.authorizer_class_name.is_empty() {
            return None;
        }
        let (image, acls) = self.current(broker);
        let mut principals = Vec::from_iter(groups.iter().map(|group| format!("Group:{group}")));
        principals.push(format!("User:{user}"));
        if broker.config.super_users.iter().any(|super_user| principals.contains(super_user)) {
            return None;
        }
        principals.push("User:*".to_owned());
        let acls = Vec::from_iter(acls.iter().map(|acl| &**acl).filter(|acl| principals.contains(&acl.principal)));
        if acls.is_empty() {
            return None;
        }
        let advertised = self.advertised.get_or_init(|| advertised(broker)).await.iter().copied();
        let own = Vec::from_iter(reach.addresses().chain(advertised).chain([local, Ipv4Addr::LOCALHOST.into()]));
        let has_for_any_host =
            |acl: &AclBinding| image.acls.contains(&Arc::new(AclBinding { host: ANY_HOST.to_owned(), ..acl.clone() }));
        is_bypassed(&acls, client, &own, has_for_any_host).then(|| {
            format!(
                "the ACLs of User:{user} are stricter for the host {client} than for this node, from which this server \
                 connects to the cluster: use a Kafka client, or give both hosts the same ACLs"
            )
        })
    }

    fn current(&self, broker: &Broker) -> (Arc<MetadataImage>, Acls) {
        let (image, mut known) = (broker.image(), self.known.lock());
        let acls = match &*known {
            Some((of, acls)) if Weak::as_ptr(of) == Arc::as_ptr(&image) => Arc::clone(acls),
            _ => image.acls.iter().map(|(_, acl)| acl).filter(|acl| acl.host != ANY_HOST).cloned().collect(),
        };
        *known = Some((Arc::downgrade(&image), Arc::clone(&acls)));
        (image, acls)
    }
}

async fn advertised(broker: &Broker) -> Vec<IpAddr> {
    let mut all = Vec::new();
    for listener in broker.config.broker_listeners() {
        let found = net::resolve(&listener.advertised.host, 0).await.unwrap_or_default();
        all.extend(found.iter().map(|address| address.ip()));
    }
    all
}

/// Whether an ACL allows the node something that it does not allow the client, or denies the client something that it
/// does not deny the node.
fn is_bypassed(
    acls: &[&AclBinding],
    client: IpAddr,
    own: &[IpAddr],
    has_for_any_host: impl Fn(&AclBinding) -> bool,
) -> bool {
    let rules_at = |address: IpAddr| -> BTreeSet<AclBinding> {
        let matching =
            acls.iter().filter(|acl| HostRange::of_acl(&acl.host).is_some_and(|host| host.contains(address)));
        matching.map(|acl| AclBinding { host: String::new(), ..(*acl).clone() }).collect()
    };
    let (of_client, is_denial) =
        (rules_at(client), |acl: &&AclBinding| acl.permission_type == PermissionType::Deny.code());
    own.iter().filter(|own| !own.is_unspecified()).any(|own| {
        let of_node = rules_at(*own);
        let gained = of_node.difference(&of_client).filter(|acl| !is_denial(acl));
        gained.chain(of_client.difference(&of_node).filter(is_denial)).any(|acl| !has_for_any_host(acl))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_client_is_refused_if_the_address_of_the_node_has_more_permissions() {
        let (allow, deny) = (PermissionType::Allow, PermissionType::Deny);
        for (rules, expected) in [
            (&[(allow, "10.0.0.0/8")][..], true),
            (&[(allow, "127.0.0.1")], true),
            (&[(deny, "192.0.2.7")], true),
            (&[(allow, "10.0.0.1"), (allow, "192.0.2.0/24")], false),
            (&[(allow, "192.0.2.7"), (deny, "10.0.0.1")], false),
            (&[(allow, "10.0.0.2"), (deny, "192.0.2.8")], false),
            (&[(deny, "0.0.0.0/0")], false),
        ] {
            let acl = |(permission, host): &(PermissionType, &str)| AclBinding {
                resource_type: 2,
                resource_name: "orders".to_owned(),
                pattern_type: 3,
                principal: "User:alice".to_owned(),
                host: (*host).to_owned(),
                operation: 3,
                permission_type: permission.code(),
            };
            let acls = Vec::from_iter(rules.iter().map(acl));
            let (acls, own) = (Vec::from_iter(&acls), [[10, 0, 0, 1].into(), [127, 0, 0, 1].into()]);
            assert_eq!(is_bypassed(&acls, [192, 0, 2, 7].into(), &own, |_| false), expected, "{rules:?}");
            assert!(!is_bypassed(&acls, [192, 0, 2, 7].into(), &own, |_| true), "{rules:?}");
        }
    }
}
