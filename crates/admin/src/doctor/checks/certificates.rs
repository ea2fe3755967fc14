//! Certificates that have expired, or expire within 30 days.

use ottla_security::ssl::expiry::{Expiry, KEYSTORE, date};

use super::super::facts::Facts;
use super::super::finding::Finding;

const CHECK: &str = "certificate-expiry";
/// A truststore entry may be unused, so only a keystore's certificate becomes serious.
const SERIOUS_DAYS: i64 = 7;

pub(super) fn check(facts: &Facts) -> Vec<Finding> {
    let mut findings = Vec::new();
    for of_node in &facts.certificates {
        for expiry in of_node.expiries.iter().filter(|expiry| expiry.is_near(of_node.now_ms)) {
            let (Expiry { store, subject, not_after_s }, days_left) = (expiry, expiry.days_left(of_node.now_ms));
            let verb = if days_left < 0 { "expired" } else { "expires" };
            let seen = format!("the certificate `{subject}` in a {store} {verb} at {}", date(*not_after_s));
            let finding = match *store == KEYSTORE && days_left < SERIOUS_DAYS {
                true => Finding::serious(CHECK, [of_node.node.clone()], seen),
                false => Finding::warning(CHECK, [of_node.node.clone()], seen),
            };
            let effect = match *store == KEYSTORE {
                true => "TLS connections that depend on an expired certificate fail.",
                false => {
                    "A peer that presents an expired certificate is rejected. Ottla still accepts the certificates \
                     that an expired authority has issued, but other programs may not."
                }
            };
            findings.push(finding.because(effect).remedy(
                "renew it, or remove it if it is unused. A node reloads the file that this property names, also with a listener prefix, or logs `certificates_refused` with the cause",
                format!("ssl.{store}.location"),
            ));
        }
    }
    findings
}

#[cfg(test)]
mod tests {
    use ottla_security::ssl::expiry::TRUSTSTORE;

    use super::super::super::facts::Certificates;
    use super::*;

    #[test]
    fn the_severity_depends_on_the_store_and_the_days_left() {
        let severity = |(store, days): (_, i64)| {
            let expiries = [Expiry { not_after_s: days * 86_400, store, subject: "CN=a".into() }].into();
            let certificates = vec![Certificates { expiries, ..Certificates::default() }];
            check(&Facts { certificates, ..Facts::default() }).first().map_or("", |finding| finding.severity.name())
        };
        let cases = [(KEYSTORE, 30), (KEYSTORE, 29), (KEYSTORE, 6), (KEYSTORE, -1), (TRUSTSTORE, -1)];
        assert_eq!(cases.map(severity), ["", "warning", "serious", "serious", "warning"]);
    }
}
