//! Decides whether new stores may replace those in use.
//!
//! New stores must meet every requirement that the current ones meet. A requirement that the current ones fail does not
//! count, so a server with an unusable certificate accepts any successor.

use std::time::Duration;

use ottla_env::time;
use rustls::pki_types::{CertificateDer, UnixTime};

use super::config::{ClientAuth, SslConfig, SslError};
use super::path::Trust;
use super::rejection::Rejection;
use super::restrictions::{Peer, check_validity};
use crate::certificate::Certificate;

/// Who verifies a certificate.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Verifiers {
    /// Clients, whose truststores are unknown.
    Clients,
    /// Clients that trust the same authorities as the server.
    TrustingClients,
    /// Nodes that connect to each other with the same truststore. They reach this one at `host`.
    Nodes { host: String },
    /// The controllers, to which this broker only connects.
    Controllers,
}

/// The content of the stores at one time, so that what is checked is also what is used.
#[derive(Debug, Clone)]
pub struct LoadedStores {
    /// Contains the stores instead of their locations.
    config: SslConfig,
    /// Empty without a keystore.
    chain: Vec<CertificateDer<'static>>,
}

#[derive(Debug, Clone, Copy)]
enum Requirement<'a> {
    OwnDates,
    IssuerDates,
    TrustedAs(Peer<'a>),
}

impl LoadedStores {
    /// Reads the stores. An unreadable truststore is left to those who need it.
    ///
    /// # Errors
    /// If the keystore is unusable.
    pub fn read(config: &SslConfig) -> Result<Self, SslError> {
        let config = config.with_store_contents()?;
        Ok(Self { chain: config.certified_key()?.map(|key| key.cert).unwrap_or_default(), config })
    }

    /// The properties, with the content of the stores.
    #[must_use]
    pub fn config(&self) -> &SslConfig {
        &self.config
    }

    /// Checks that these stores may replace `current`.
    ///
    /// # Errors
    /// The first requirement that only `current` meets.
    pub fn check_replaces(&self, current: &Self, verifiers: &Verifiers) -> Result<(), String> {
        let now_s = time::wall_clock_ms() / 1000;
        let mut requirements = self.requirements(verifiers).into_iter();
        requirements.try_for_each(|requirement| match self.check(requirement, now_s) {
            Some(Err(cause)) if current.check(requirement, now_s) == Some(Ok(())) => Err(cause),
            _ => Ok(()),
        })
    }

    /// Checks that these stores accept a node that still has the `current` ones.
    ///
    /// # Errors
    /// Why they would reject it.
    pub fn check_accepts(&self, current: &Self, verifiers: &Verifiers) -> Result<(), String> {
        self.check_pair(current, self, current, verifiers)
    }

    fn check_pair(&self, shown: &Self, verifying: &Self, current: &Self, verifiers: &Verifiers) -> Result<(), String> {
        let config = SslConfig { trust_store: verifying.config.trust_store.clone(), ..self.config.clone() };
        Self { config, chain: shown.chain.clone() }.check_replaces(current, verifiers)
    }

    /// Checks that a node with these stores and a node with the `current` ones accept each other.
    ///
    /// # Errors
    /// Why one of them would reject the other.
    pub fn check_coexists(&self, current: &Self, verifiers: &Verifiers) -> Result<(), String> {
        self.check_pair(self, current, current, verifiers)?;
        self.check_accepts(current, verifiers)
    }

    fn requirements<'a>(&self, verifiers: &'a Verifiers) -> Vec<Requirement<'a>> {
        let roles = match verifiers {
            Verifiers::Clients => Vec::new(),
            Verifiers::TrustingClients => vec![Peer::Server(None)],
            Verifiers::Controllers => vec![Peer::Client],
            Verifiers::Nodes { host } => {
                let named = self.config.checks_host.then_some(Peer::Server(Some(host)));
                let client = (self.config.client_auth != ClientAuth::None).then_some(Peer::Client);
                [Some(Peer::Server(None)), named, client].into_iter().flatten().collect()
            }
        };
        let dates = [Requirement::OwnDates, Requirement::IssuerDates];
        dates.into_iter().chain(roles.into_iter().map(Requirement::TrustedAs)).collect()
    }

    /// `None` without a certificate.
    fn check(&self, requirement: Requirement<'_>, now_s: i64) -> Option<Result<(), String>> {
        let (own, sent) = self.chain.split_first()?;
        let by_clients = |rejection: Rejection| format!("peers would reject the keystore: {rejection}");
        let by_nodes = |rejection: Rejection| format!("the nodes would reject each other: {rejection}");
        Some(match requirement {
            Requirement::OwnDates => (Certificate::parse(own).ok_or_else(Rejection::malformed))
                .and_then(|own| check_validity(&own, now_s))
                .map_err(by_clients),
            Requirement::IssuerDates => check_issuer_dates(sent, now_s).map_err(by_clients),
            Requirement::TrustedAs(peer) => {
                let now = UnixTime::since_unix_epoch(Duration::from_secs(now_s.unsigned_abs()));
                self.trust().and_then(|trust| trust.verify(own, sent, peer, now).map_err(by_nodes))
            }
        })
    }

    fn trust(&self) -> Result<Trust, String> {
        self.config.provider().and_then(|provider| self.config.trust(&provider)).map_err(|error| error.to_string())
    }
}

/// Each intermediate authority needs one valid certificate. A root is taken from the truststore of the peer.
fn check_issuer_dates(sent: &[CertificateDer<'_>], now_s: i64) -> Result<(), Rejection> {
    let issuers: Vec<_> = sent.iter().filter_map(|encoded| Certificate::parse(encoded)).collect();
    let has_valid = |issuer: &Certificate<'_>| {
        let mut same = issuers.iter().filter(|other| other.canonical_subject() == issuer.canonical_subject());
        same.any(|other| check_validity(other, now_s).is_ok())
    };
    let mut lapsed = issuers.iter().filter(|issuer| !issuer.is_self_issued() && !has_valid(issuer));
    lapsed.try_for_each(|issuer| check_validity(issuer, now_s))
}

#[cfg(test)]
mod tests {
    use rcgen::{
        BasicConstraints, CertificateParams, CertifiedIssuer, DnType, ExtendedKeyUsagePurpose, IsCa, KeyPair,
        date_time_ymd,
    };

    use super::*;

    type Authority = CertifiedIssuer<'static, KeyPair>;

    fn params(name: &str, change: impl FnOnce(&mut CertificateParams)) -> CertificateParams {
        let mut params = CertificateParams::new([name.to_owned()]).unwrap();
        params.distinguished_name.push(DnType::CommonName, name);
        change(&mut params);
        params
    }

    fn of_authority(name: &str) -> CertificateParams {
        params(name, |params| params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained))
    }

    fn authority(name: &str) -> Authority {
        CertifiedIssuer::self_signed(of_authority(name), KeyPair::generate().unwrap()).unwrap()
    }

    fn issue(issuer: &Authority, params: &CertificateParams) -> String {
        let key = KeyPair::generate().unwrap();
        key.serialize_pem() + &params.signed_by(&key, issuer).unwrap().pem() + &issuer.pem()
    }

    fn expire(params: &mut CertificateParams) {
        params.not_after = date_time_ymd(2001, 1, 1);
    }

    fn stores(key: &str, trusted: &[&Authority], client_auth: &str) -> LoadedStores {
        let config = SslConfig::read(|name| match name {
            "ssl.keystore.key" => Some(key.to_owned()),
            "ssl.truststore.certificates" => Some(trusted.iter().map(|authority| authority.pem()).collect()),
            "ssl.client.auth" => Some(client_auth.to_owned()),
            _ => None,
        });
        LoadedStores::read(&config).unwrap()
    }

    #[test]
    fn a_certificate_replaces_another_unless_it_is_worse() {
        let (root, other) = (authority("root"), authority("other"));
        let mut lapsed = of_authority("lapsed");
        expire(&mut lapsed);
        let lapsed = CertifiedIssuer::signed_by(lapsed, KeyPair::generate().unwrap(), &root).unwrap();
        let valid = params("node", |_| {});
        let future = params("node", |params| params.not_before = date_time_ymd(4000, 1, 1));
        let for_servers =
            params("node", |params| params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth]);
        let nodes = || Verifiers::Nodes { host: "node".to_owned() };
        let uses =
            [(Verifiers::Clients, "required"), (nodes(), "none"), (nodes(), "required"), (Verifiers::Controllers, "")];
        for (key, cause, refused) in [
            (issue(&root, &valid), "", [false; 4]),
            (issue(&root, &params("node", expire)), "`CN=node` expired", [true; 4]),
            (issue(&root, &future), "is not valid before", [true; 4]),
            (issue(&lapsed, &valid), "`CN=lapsed` expired", [true; 4]),
            (issue(&other, &valid), "unknown issuer `CN=other`", [false, true, true, true]),
            (issue(&root, &params("elsewhere", |_| {})), "not valid for node", [false, true, true, false]),
            (issue(&root, &for_servers), "clientAuth", [false, false, true, true]),
        ] {
            for ((verifiers, client_auth), is_refused) in uses.iter().zip(refused) {
                let [working, new] = [&issue(&root, &valid), &key].map(|key| stores(key, &[&root], client_auth));
                let refusal = new.check_replaces(&working, verifiers).err();
                assert_eq!(refusal.is_some(), is_refused, "{cause} for {verifiers:?}: {refusal:?}");
                assert!(refusal.as_ref().is_none_or(|refusal| refusal.contains(cause)), "{refusal:?}");
                assert_eq!(working.check_replaces(&new, verifiers), Ok(()));
                assert_eq!(new.check_replaces(&new, verifiers), Ok(()));
            }
        }
    }

    #[test]
    fn an_authority_changes_through_a_truststore_with_both() {
        let (old, new, nodes) = (authority("old"), authority("new"), Verifiers::Nodes { host: "node".to_owned() });
        let [of_old, of_new] = [&old, &new].map(|issuer| issue(issuer, &params("node", |_| {})));
        let steps = [(&of_old, &[&old][..]), (&of_old, &[&old, &new]), (&of_new, &[&old, &new]), (&of_new, &[&new])];
        let steps = steps.map(|(key, trusted)| stores(key, trusted, "required"));
        for (from, current) in steps.iter().enumerate() {
            for (to, next) in steps.iter().enumerate() {
                assert_eq!(next.check_replaces(current, &nodes), Ok(()));
                assert_eq!(next.check_coexists(current, &nodes).is_ok(), from.abs_diff(to) <= 1, "{from} to {to}");
                let is_excluded = to == 3 && from < 2 || to == 0 && from >= 2;
                assert_eq!(next.check_accepts(current, &nodes).is_err(), is_excluded, "{from} to {to}");
            }
        }
        assert!(stores(&of_old, &[&new], "required").check_replaces(&steps[0], &nodes).is_err());
    }
}
