//! Enforces the `nameConstraints` extension of an authority (RFC 5280, section 4.2.1.10).

use std::mem::discriminant;

use rustls::CertificateError::NotValidForName;
use x509_parser::extensions::GeneralName::{self, DNSName, DirectoryName, IPAddress, RFC822Name, URI};
use x509_parser::extensions::GeneralSubtree;
use x509_parser::oid_registry::OID_X509_EXT_NAME_CONSTRAINTS;

use super::rejection::Rejection;
use super::restrictions::Peer;
use crate::certificate::{Certificate, canonical, extension, fields, octets};
use crate::log_text::printable;

/// The limit for the names of one certificate, multiplied by the constraints of one authority.
const MAX_COMPARISONS: usize = 100_000;

/// Checks the certificates below an authority. The first one is the peer's.
pub(super) fn check(authority: &Certificate<'_>, below: &[&Certificate<'_>], peer: Peer<'_>) -> Result<(), Rejection> {
    let encoded = authority.extensions().iter().find(|extension| extension.oid == OID_X509_EXT_NAME_CONSTRAINTS);
    let Some(encoded) = encoded else { return Ok(()) };
    // The parser omits a list that it cannot read.
    let lists = extension!(authority, NameConstraints)
        .map(|all| [all.permitted_subtrees.as_deref(), all.excluded_subtrees.as_deref()])
        .filter(|lists| lists.iter().flatten().count() == fields(encoded.value).count())
        .map(|lists| lists.map(Option::unwrap_or_default))
        .filter(|lists| !lists.iter().copied().flatten().any(|tree| matches!(tree.base, GeneralName::Invalid(..))));
    let Some([permitted, excluded]) = lists else {
        return Err(Rejection::new(NotValidForName, authority, "has malformed nameConstraints; reissue it"));
    };
    for (at, certificate) in below.iter().enumerate().filter(|(at, issued)| *at == 0 || !issued.is_self_issued()) {
        let common_name = certificate.common_name().unwrap_or_default();
        let address = octets(&common_name);
        let mut names = names(certificate, &common_name, address.as_deref());
        // A wildcard must not cover a host that the authority could not name directly.
        if let (0, Peer::Server(Some(host))) = (at, peer)
            && octets(host).is_none()
        {
            names.push(DNSName(host));
        }
        if names.len().saturating_mul(permitted.len() + excluded.len()) > MAX_COMPARISONS {
            let problem = "has too many names to check against nameConstraints; reissue it with fewer";
            return Err(Rejection::new(NotValidForName, certificate, problem));
        }
        if let Some(name) = names.iter().find(|name| !is_allowed(name, permitted, excluded)) {
            let (name, authority) = (printable(&name.to_string()), authority.label());
            let problem = format!("violates the nameConstraints of `{authority}` with {name}; use another authority");
            return Err(Rejection::new(NotValidForName, certificate, problem));
        }
    }
    Ok(())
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

fn is_allowed(name: &GeneralName<'_>, permitted: &[GeneralSubtree<'_>], excluded: &[GeneralSubtree<'_>]) -> bool {
    let applies = |tree: &&GeneralSubtree<'_>| discriminant(&tree.base) == discriminant(name);
    let mut permitted = permitted.iter().filter(applies).peekable();
    !matches!(name, GeneralName::Invalid(..))
        && excluded.iter().filter(applies).all(|tree| is_within(name, &tree.base) == Some(false))
        && (permitted.peek().is_none() || permitted.any(|tree| is_within(name, &tree.base) == Some(true)))
}

/// Returns `None` if the names cannot be compared.
fn is_within(name: &GeneralName<'_>, base: &GeneralName<'_>) -> Option<bool> {
    Some(match (name, base) {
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
        (DirectoryName(name), DirectoryName(base)) => canonical(name).starts_with(&canonical(base)),
        _ => return None,
    })
}

/// A base with a leading dot matches subdomains. Any other base matches only itself.
fn is_in_domain(host: &str, base: &str) -> bool {
    let (host, base) = (host.trim_end_matches('.').to_ascii_lowercase(), base.to_ascii_lowercase());
    if base.starts_with('.') { host.ends_with(&base) } else { host == base }
}
