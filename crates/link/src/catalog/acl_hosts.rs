//! [`AclHosts`]: keeps an ACL whose host matches no client in the source from taking effect in a copy.
//!
//! Before KIP-1276, Kafka stores any text as a host and compares it as a string. Ottla reads a host with a slash as an
//! address range, and rejects it if it is not one.

use ottla_client::{Admin, Error};
use ottla_metadata::acl_hosts::{HostRange, respelled};
use ottla_metadata::features::{CIDR_ACLS_SINCE, METADATA_VERSION};
use ottla_protocol::acl::AclBinding;
use ottla_protocol::messages::api_versions_request::ApiVersionsRequest;

use super::acls::{Acl, is_denial};
use super::{Note, Subject};

/// A host that every cluster accepts, and that matches no client.
const NO_HOST: &str = "none.invalid";

/// How the hosts of a source's ACLs are copied.
#[doc(hidden)]
#[derive(Debug, Clone, Copy)]
pub struct AclHosts {
    /// Whether the source supports address ranges; `None` if that is unknown.
    pub supports_ranges: Option<bool>,
    /// Whether the target may have `allow.everyone.if.no.acl.found=true`. Even an ACL that matches no client closes
    /// its resource there, so it is copied with a placeholder host instead of being omitted.
    pub may_allow_everyone: bool,
}

impl AclHosts {
    /// Asks the source whether it supports address ranges. `None` if none of its `acls` grants access to one.
    ///
    /// # Errors
    /// When the source is unavailable.
    pub async fn read_support(source: &Admin, acls: &[Acl]) -> Result<Option<bool>, Error> {
        if !acls.iter().any(|acl| is_range_grant(&acl.0)) {
            return Ok(None);
        }
        // The features in a connection's handshake are outdated after an upgrade of the source.
        let request = ApiVersionsRequest {
            client_software_name: "ottla-link",
            client_software_version: env!("CARGO_PKG_VERSION"),
            ..Default::default()
        };
        let response = source.cluster().any_broker().await?.send(&request).await?;
        let decoded = response.decode()?;
        let version = decoded.finalized_features.iter().find(|feature| feature.name == METADATA_VERSION);
        Ok(Some(version.is_some_and(|version| version.max_version_level >= CIDR_ACLS_SINCE)))
    }

    /// The ACLs to copy instead of the source's. A denial of a valid range is kept, because it cannot widen access.
    #[must_use]
    pub fn adapt(self, acls: &[Acl]) -> Vec<Acl> {
        let adapt = |acl: &Acl| match self.obstacle(&acl.0) {
            None => Some(acl.clone()),
            Some(_) => self.may_allow_everyone.then(|| Acl(AclBinding { host: NO_HOST.to_owned(), ..acl.0.clone() })),
        };
        acls.iter().filter_map(adapt).collect()
    }

    /// Reports the ACLs that [`Self::adapt`] changes or omits, and the grants that it cannot check.
    #[must_use]
    pub fn notes(self, acls: &[Acl]) -> Vec<Note> {
        let text = |Acl(acl): &Acl| match self.obstacle(acl) {
            Some(reason) if self.may_allow_everyone => {
                Some(format!("\"{acl}\" is copied with the host {NO_HOST}, which matches no client: {reason}"))
            }
            Some(reason) => Some(format!("\"{acl}\" is not copied: {reason}")),
            None if !is_denial(acl) && respelled(&acl.host).is_some() => Some(format!(
                "\"{acl}\" allows that address here; delete it if it had no effect in the source, because Kafka 4.4.0 \
                 and Ottla 0.5 do not match this spelling"
            )),
            None => (self.supports_ranges.is_none() && is_range_grant(acl)).then(|| {
                format!(
                    "\"{acl}\" allows an address range here; delete it if the source's metadata.version was below \
                     4.4-IV1, because it had no effect there"
                )
            }),
        };
        acls.iter().filter_map(text).map(|text| Subject::Acls.skipped(text)).collect()
    }

    fn obstacle(self, acl: &AclBinding) -> Option<&'static str> {
        if acl.host.is_empty() || acl.host.contains('/') && HostRange::from_cidr(&acl.host).is_err() {
            return Some("its host is not a valid address or range");
        }
        (self.supports_ranges == Some(false) && is_range_grant(acl))
            .then_some("it has no effect in the source, which does not support address ranges")
    }
}

fn is_range_grant(acl: &AclBinding) -> bool {
    !is_denial(acl) && HostRange::from_cidr(&acl.host).is_ok()
}
