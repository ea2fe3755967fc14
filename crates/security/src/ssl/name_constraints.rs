//! Enforces the `nameConstraints` extension of an authority (RFC 5280, section 4.2.1.10).

use std::mem::discriminant;

use rustls::CertificateError::NotValidForName;
use x509_parser::asn1_rs::Any;
use x509_parser::extensions::GeneralName::{self, DNSName, DirectoryName, IPAddress, RFC822Name, URI};
use x509_parser::oid_registry::OID_X509_EXT_NAME_CONSTRAINTS;

use super::rejection::Rejection;
use super::restrictions::Peer;
use crate::certificate::{CanonicalName, Certificate, canonical, elements, extension, fields, is_complete, octets};
use crate::log_text::printable;

/// The limit for the names of one certificate, multiplied by the constraints of one authority.
const MAX_COMPARISONS: usize = 100_000;

/// Whether a common name counts as a host name or IP address.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum CommonName {
    /// For the constraints of an intermediate, as in Java.
    Constrained,
    /// For those of a truststore entry, which Java ignores. DNS constraints must not reject a user such as `CN=alice`.
    Ignored,
}

/// A name or constraint, prepared for repeated comparisons.
struct Name<'a> {
    general: &'a GeneralName<'a>,
    /// `None` unless it is a well-formed directory name.
    directory: Option<CanonicalName>,
}

impl<'a> Name<'a> {
    fn new(general: &'a GeneralName<'a>) -> Self {
        let directory = match general {
            DirectoryName(name) if is_complete(name) => Some(canonical(name)),
            _ => None,
        };
        Self { general, directory }
    }
}

/// Checks the certificates below an authority. The first one is the peer's.
pub(super) fn check(
    authority: &Certificate<'_>,
    below: &[&Certificate<'_>],
    peer: Peer<'_>,
    rule: CommonName,
) -> Result<(), Rejection> {
    let encoded = authority.extensions().iter().find(|extension| extension.oid == OID_X509_EXT_NAME_CONSTRAINTS);
    let Some(encoded) = encoded else { return Ok(()) };
    // The parser omits a list that it cannot read.
    let lists = extension!(authority, NameConstraints)
        .map(|all| [all.permitted_subtrees.as_deref(), all.excluded_subtrees.as_deref()])
        .filter(|lists| lists.iter().flatten().count() == fields(encoded.value).count())
        .filter(|_| {
            fields(encoded.value).all(|list| elements(list.data).is_some_and(|all| all.iter().all(is_unbounded)))
        })
        .map(|lists| lists.map(Option::unwrap_or_default))
        .filter(|lists| !lists.iter().copied().flatten().any(|tree| matches!(tree.base, GeneralName::Invalid(..))));
    let Some(lists) = lists else {
        return Err(Rejection::new(
            NotValidForName,
            authority,
            "has malformed or unsupported nameConstraints; reissue it",
        ));
    };
    let [permitted, excluded] = lists.map(|list| list.iter().map(|tree| Name::new(&tree.base)).collect::<Vec<_>>());
    for (at, certificate) in below.iter().enumerate().filter(|(at, issued)| *at == 0 || !issued.is_self_issued()) {
        let common_name = certificate.common_name().filter(|_| rule == CommonName::Constrained).unwrap_or_default();
        let address = octets(&common_name);
        let mut names = names(certificate, &common_name, address.as_deref());
        // A wildcard or common name must not cover a host that the authority could not name directly.
        if let (0, Peer::Server(Some(host))) = (at, peer)
            && octets(host).is_none()
        {
            names.push(DNSName(host));
        }
        if names.len().saturating_mul(permitted.len() + excluded.len()) > MAX_COMPARISONS {
            let problem = "has too many names to check against nameConstraints; reissue it with fewer";
            return Err(Rejection::new(NotValidForName, certificate, problem));
        }
        if let Some(name) = names.iter().find(|name| !is_allowed(&Name::new(name), &permitted, &excluded)) {
            let (name, authority) = (printable(&name.to_string()), authority.label());
            let problem = format!("violates the nameConstraints of `{authority}` with {name}; use another authority");
            return Err(Rejection::new(NotValidForName, certificate, problem));
        }
    }
    Ok(())
}

/// Whether a subtree has no maximum, and no minimum other than 0. The parser drops both fields.
fn is_unbounded(subtree: &Any<'_>) -> bool {
    elements(subtree.data).is_some_and(|all| all.iter().skip(1).all(|field| field.tag().0 == 0 && field.data == [0]))
}

/// The constrained names. As in Java, parts of the subject count if there is no alternative name of their kind.
fn names<'a>(
    certificate: &'a Certificate<'a>,
    common_name: &'a str,
    address: Option<&'a [u8]>,
) -> Vec<GeneralName<'a>> {
    let mut names = certificate.alternative_names().to_vec();
    if names.is_empty() {
        names.extend(certificate.subject.iter_email().map(|email| RFC822Name(email.as_str().unwrap_or_default())));
    }
    let is_label = |label: &str| {
        label.starts_with(|c: char| c.is_ascii_alphanumeric())
            && label.chars().all(|c| c.is_ascii_alphanumeric() || c == '-')
    };
    let implied =
        address.map(IPAddress).or_else(|| common_name.split('.').all(is_label).then_some(DNSName(common_name)));
    let implied = implied.filter(|implied| names.iter().all(|name| discriminant(name) != discriminant(implied)));
    names.extend(implied);
    if certificate.subject.iter().next().is_some() {
        names.push(DirectoryName(certificate.subject.clone()));
    }
    names
}

fn is_allowed(name: &Name<'_>, permitted: &[Name<'_>], excluded: &[Name<'_>]) -> bool {
    let applies = |base: &&Name<'_>| discriminant(base.general) == discriminant(name.general);
    let mut permitted = permitted.iter().filter(applies).peekable();
    !matches!(name.general, GeneralName::Invalid(..))
        && excluded.iter().filter(applies).all(|base| is_within(name, base) == Some(false))
        && (permitted.peek().is_none() || permitted.any(|base| is_within(name, base) == Some(true)))
}

/// Returns `None` if the names cannot be compared.
fn is_within(name: &Name<'_>, base: &Name<'_>) -> Option<bool> {
    Some(match (name.general, base.general) {
        (DNSName(name), DNSName(base)) => {
            base.is_empty() || is_in_domain(name, base) || is_in_domain(name, &format!(".{base}"))
        }
        (RFC822Name(name), RFC822Name(base)) if base.contains('@') => name.eq_ignore_ascii_case(base),
        (RFC822Name(name), RFC822Name(base)) => is_in_domain(name.rsplit_once('@')?.1, base),
        (URI(name), URI(base)) => is_in_domain(name.parse::<hyper::Uri>().ok()?.host()?, base),
        (IPAddress(address), IPAddress(base)) => {
            let (network, mask) = base.split_at(base.len() / 2);
            base.len() == 2 * address.len()
                && address.iter().zip(network).zip(mask).all(|((own, network), mask)| own & mask == network & mask)
        }
        (DirectoryName(_), DirectoryName(_)) => is_in_directory(name.directory.as_ref()?, base.directory.as_ref()?)?,
        _ => return None,
    })
}

/// Returns `None` if the names differ only in elements that Java's Unicode normalization or trimming could make equal.
fn is_in_directory(name: &CanonicalName, base: &CanonicalName) -> Option<bool> {
    if name.starts_with(base) {
        return Some(true);
    }
    let is_plain = |part: &[String]| part.iter().all(|text| text.bytes().all(|byte| matches!(byte, b' '..=b'~')));
    let differs = name.iter().zip(base).any(|(own, other)| own != other && is_plain(own) && is_plain(other));
    (differs || name.len() < base.len()).then_some(false)
}

/// A base with a leading dot matches subdomains. Any other base matches only itself.
fn is_in_domain(host: &str, base: &str) -> bool {
    let (host, base) = (host.trim_end_matches('.').to_ascii_lowercase(), base.to_ascii_lowercase());
    if base.starts_with('.') { host.ends_with(&base) } else { host == base }
}
