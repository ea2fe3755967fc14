//! Checks the validity periods and extensions of a certification path (RFC 5280, section 6.1), as Java does.

use std::collections::BTreeSet;

use rustls::CertificateError::{
    BadEncoding, Expired, InvalidPurpose, NotValidForName, NotValidYet, UnhandledCriticalExtension,
};
use x509_parser::extensions::ParsedExtension;
use x509_parser::oid_registry::OID_X509_EXT_CERT_TYPE;
use x509_parser::x509::X509Version;

use super::expiry::date;
use super::name_constraints::{self, CommonName};
use super::rejection::Rejection;
use crate::certificate::{Certificate, extension};

const ANY_POLICY: &[u8] = &[0x55, 0x1d, 0x20, 0];

/// The role of the peer in a handshake.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Peer<'a> {
    Client,
    /// With the host that the certificate must name, unless host name verification is disabled.
    Server(Option<&'a str>),
}

pub(super) fn check_validity(certificate: &Certificate<'_>, now_s: i64) -> Result<(), Rejection> {
    let (from_s, to_s) = (certificate.validity.not_before.timestamp(), certificate.validity.not_after.timestamp());
    if now_s < from_s {
        let problem = format!("is not valid before {}; check the clocks", date(from_s));
        return Err(Rejection::new(NotValidYet, certificate, problem));
    }
    if now_s > to_s {
        return Err(Rejection::new(Expired, certificate, format!("expired at {}; renew it", date(to_s))));
    }
    Ok(())
}

pub(super) fn check_host(certificate: &Certificate<'_>, peer: Peer<'_>) -> Result<(), Rejection> {
    match peer {
        Peer::Server(Some(host)) if !certificate.is_for_host(host) => {
            let problem = format!("is not valid for {host}; add that host to its subject alternative names");
            Err(Rejection::new(NotValidForName, certificate, problem))
        }
        _ => Ok(()),
    }
}

/// Checks a path whose signatures are valid. It starts with the peer's certificate, and excludes the truststore entry.
pub(super) fn check_path(
    path: &[&Certificate<'_>],
    anchor: &Certificate<'_>,
    peer: Peer<'_>,
    now_s: i64,
) -> Result<(), Rejection> {
    check_anchor(anchor)?;
    name_constraints::check(anchor, path, peer, CommonName::Ignored)?;
    for (at, certificate) in path.iter().enumerate() {
        check_validity(certificate, now_s)?;
        check_extensions(certificate)?;
        check_extended_usage(certificate, peer)?;
        if at == 0 {
            check_own_usage(certificate, peer)?;
            continue;
        }
        check_authority(certificate)?;
        let limit = extension!(certificate, BasicConstraints).and_then(|basic| basic.path_len_constraint);
        let below = path[1..at].iter().filter(|intermediate| !intermediate.is_self_issued()).count();
        let problem = "has more authorities below it than its pathlen allows; use a shorter chain";
        require(limit.is_none_or(|limit| below <= limit as usize), certificate, problem)?;
        name_constraints::check(certificate, &path[..at], peer, CommonName::Constrained)?;
    }
    check_policies(path)
}

fn require(holds: bool, certificate: &Certificate<'_>, problem: &str) -> Result<(), Rejection> {
    if holds { Ok(()) } else { Err(Rejection::new(InvalidPurpose, certificate, problem)) }
}

/// Checks that a truststore entry may issue certificates.
pub(super) fn check_anchor(anchor: &Certificate<'_>) -> Result<(), Rejection> {
    // A version 1 root has no extension that could mark it as an authority.
    if anchor.version == X509Version::V1 && anchor.is_self_issued() { Ok(()) } else { check_authority(anchor) }
}

pub(super) fn check_authority(certificate: &Certificate<'_>) -> Result<(), Rejection> {
    let may_issue = matches!(certificate.basic_constraints(), Ok(Some(basic)) if basic.value.ca)
        && certificate.key_usage().is_ok_and(|usage| usage.is_none_or(|usage| usage.value.key_cert_sign()));
    let problem = "may not issue certificates; use an authority with basicConstraints=CA:TRUE and keyUsage=keyCertSign";
    require(may_issue, certificate, problem)
}

fn check_extensions(certificate: &Certificate<'_>) -> Result<(), Rejection> {
    /// keyUsage, subjectAltName, basicConstraints, nameConstraints, policyConstraints and extendedKeyUsage, below
    /// 2.5.29. Ignoring a malformed one would lift its restriction.
    const RESTRICTING: [u8; 6] = [15, 17, 19, 30, 36, 37];
    let mut seen = BTreeSet::new();
    for extension in certificate.extensions() {
        let (oid, parsed) = (&extension.oid, extension.parsed_extension());
        let is_restricting = matches!(oid.as_bytes(), [0x55, 0x1d, last] if RESTRICTING.contains(last));
        if !seen.insert(oid.as_bytes())
            || certificate.version != X509Version::V3
            || (is_restricting && parsed.error().is_some())
        {
            let problem = format!("has the malformed or repeated extension {oid}; reissue it");
            return Err(Rejection::new(BadEncoding, certificate, problem));
        }
        let is_supported = match parsed {
            ParsedExtension::CertificatePolicies(all) => all.iter().all(|policy| policy.policy_qualifiers.is_none()),
            ParsedExtension::PolicyMappings(_) | ParsedExtension::InhibitAnyPolicy(_) => true,
            _ => is_restricting,
        };
        if extension.critical && !is_supported {
            let problem = format!("has the unsupported critical extension {oid}; reissue it without the critical flag");
            return Err(Rejection::new(UnhandledCriticalExtension, certificate, problem));
        }
    }
    let has_critical_names = matches!(certificate.subject_alternative_name(), Ok(Some(names)) if names.critical);
    let problem = "has neither a subject nor a critical subjectAltName; reissue it with a subject";
    require(certificate.subject.iter().next().is_some() || has_critical_names || seen.is_empty(), certificate, problem)
}

/// Unlike in Java, this also applies to intermediates, so that an authority for servers cannot create users.
fn check_extended_usage(certificate: &Certificate<'_>, peer: Peer<'_>) -> Result<(), Rejection> {
    let Some(usage) = extension!(certificate, ExtendedKeyUsage) else { return Ok(()) };
    let (is_allowed, problem) = match peer {
        Peer::Client => (usage.client_auth, "is not for TLS clients; add clientAuth to its extendedKeyUsage"),
        Peer::Server(_) => (usage.server_auth, "is not for TLS servers; add serverAuth to its extendedKeyUsage"),
    };
    require(is_allowed || usage.any, certificate, problem)
}

fn check_own_usage(certificate: &Certificate<'_>, peer: Peer<'_>) -> Result<(), Rejection> {
    let may_sign = extension!(certificate, KeyUsage).is_none_or(|usage| usage.digital_signature());
    require(may_sign, certificate, "may not sign a handshake; add digitalSignature to its keyUsage")?;
    let has_type = match extension!(certificate, NSCertType) {
        Some(kind) if peer == Peer::Client => kind.ssl_client(),
        Some(kind) => kind.ssl_server(),
        None => certificate.extensions().iter().all(|extension| extension.oid != OID_X509_EXT_CERT_TYPE),
    };
    require(has_type, certificate, "has an nsCertType that is malformed or for another purpose; reissue it without one")
}

/// Enforces `requireExplicitPolicy`. Every policy is acceptable, so the lowest level of the policy tree is sufficient.
fn check_policies(path: &[&Certificate<'_>]) -> Result<(), Rejection> {
    let mut expected = BTreeSet::from([ANY_POLICY]);
    // The number of certificates until a policy is required, mappings are forbidden, and anyPolicy is ignored.
    let (mut explicit, mut mapping, mut any) = (u32::MAX, u32::MAX, u32::MAX);
    for (at, certificate) in path.iter().enumerate().rev() {
        let is_counted = at == 0 || !certificate.is_self_issued();
        let policies = extension!(certificate, CertificatePolicies).into_iter().flatten();
        let mut valid: BTreeSet<&[u8]> = policies.map(|policy| policy.policy_id.as_bytes()).collect();
        let inherits = valid.remove(ANY_POLICY) && (any > 0 || !is_counted);
        valid.retain(|policy| expected.contains(policy) || expected.contains(ANY_POLICY));
        if inherits {
            valid.append(&mut expected);
        }
        let mappings = extension!(certificate, PolicyMappings).filter(|_| at > 0 && !valid.is_empty());
        let mut mapped = BTreeSet::new();
        expected.clone_from(&valid);
        for pair in mappings.into_iter().flat_map(|all| &all.mappings) {
            let (from, to) = (pair.issuer_domain_policy.as_bytes(), pair.subject_domain_policy.as_bytes());
            require(from != ANY_POLICY && to != ANY_POLICY, certificate, "maps anyPolicy; remove that mapping")?;
            expected.remove(from);
            if mapping > 0 && (valid.contains(from) || valid.contains(ANY_POLICY)) {
                mapped.insert(to);
            }
        }
        expected.append(&mut mapped);
        let next =
            |left: u32, limit: Option<u32>| left.saturating_sub(is_counted.into()).min(limit.unwrap_or(u32::MAX));
        let constraints = extension!(certificate, PolicyConstraints);
        explicit = next(explicit, constraints.and_then(|limits| limits.require_explicit_policy));
        mapping = next(mapping, constraints.and_then(|limits| limits.inhibit_policy_mapping));
        // Java ignores this extension unless it is critical.
        let inhibit = certificate.inhibit_anypolicy().ok().flatten().filter(|limit| limit.critical);
        any = next(any, inhibit.map(|limit| limit.value.skip_certs));
        let problem = "lacks a policy that its chain requires; add the issuer's policy to its certificatePolicies";
        require(explicit > 0 || !expected.is_empty(), certificate, problem)?;
    }
    Ok(())
}
