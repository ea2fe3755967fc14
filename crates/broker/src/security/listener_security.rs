//! [`ListenerSecurity`]: how one listener identifies its clients.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use ottla_env::net::TcpStream;
use ottla_env::time;
use ottla_metadata::config::Settings;
use ottla_security::sasl::Mechanism;
use ottla_security::sasl::kerberos::KerberosService;
use ottla_security::ssl::served::ServedCertificate;
use ottla_security::{Secret, Transport};

use super::bearer::BearerTokens;
use super::logins::{kerberos, mechanism, plain_users};
use super::node_security::Cause;
use super::tls::ServerTls;
use super::{Authentication, Principal};

/// Longest TLS handshake, and longest time until a client has authenticated with SASL.
pub(crate) const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);

/// TLS and SASL of an open listener.
#[derive(Debug, Default)]
pub(crate) struct ListenerSecurity {
    pub(super) tls: Option<Arc<ServerTls>>,
    pub(crate) sasl: Option<Arc<ListenerSasl>>,
}

/// SASL of one listener.
#[derive(Debug)]
pub(crate) struct ListenerSasl {
    pub(crate) mechanisms: Vec<Mechanism>,
    /// Users of PLAIN with their passwords.
    pub(crate) users: BTreeMap<String, Secret>,
    /// `connections.max.reauth.ms` by mechanism; 0 for no limit.
    pub(crate) max_reauth_ms: BTreeMap<Mechanism, i64>,
    /// Verifies the tokens of OAUTHBEARER.
    pub(crate) bearer: Option<Arc<BearerTokens>>,
    /// Accepts the tickets of GSSAPI.
    pub(crate) kerberos: Option<Arc<KerberosService>>,
}

impl ListenerSecurity {
    /// The certificate that new connections get.
    pub(crate) fn certificate(&self) -> Option<&ServedCertificate> {
        self.tls.as_ref()?.side.certificate.as_ref()
    }

    /// Does the TLS handshake, if the listener has TLS. Returns the principal of the client's certificate.
    ///
    /// # Errors
    /// Errors of the connection and of the handshake.
    pub(crate) async fn accept(&self, stream: TcpStream) -> io::Result<(Transport, Principal, Authentication)> {
        let anonymous = |transport| (transport, Principal::anonymous(), Authentication::None);
        let Some(tls) = &self.tls else { return Ok(anonymous(stream.into())) };
        // A client that sends nothing is no failed handshake.
        let began = time::timeout(HANDSHAKE_TIMEOUT, stream.readable()).await;
        began.map_err(|_| io::Error::from(io::ErrorKind::ConnectionAborted))??;
        let accepting = Transport::accept(stream, Arc::clone(&tls.side.server));
        let transport = time::timeout(HANDSHAKE_TIMEOUT, accepting).await;
        let transport =
            transport.map_err(|_| io::Error::new(io::ErrorKind::TimedOut, "the TLS handshake timed out"))??;
        match transport.peer_certificate() {
            // With SASL, the certificate is not the identity.
            Some(certificate) if self.sasl.is_none() => {
                let name = tls.side.mapper.name_of(&certificate);
                let name = name.map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))?;
                Ok((transport, Principal::user(&name), Authentication::Credentials))
            }
            _ => Ok(anonymous(transport)),
        }
    }
}

impl ListenerSasl {
    /// The properties that [`Self::read`] depends on. A new token verifier trusts the truststore for its provider.
    pub(super) fn inputs(settings: &Settings, listener: &str) -> Vec<(String, Secret)> {
        let of_listener = settings.of_listener(listener);
        let relevant =
            of_listener.iter().filter(|(key, _)| key.contains("sasl.") || key.starts_with("ssl.truststore."));
        relevant.map(|(key, value)| (key.to_owned(), Secret::from(value))).collect()
    }

    /// Keeps the token verifier that is in use, with the keys that it has fetched.
    pub(super) fn read(settings: &Settings, listener: &str, in_use: Option<&Self>) -> Result<Self, Cause> {
        let of_listener = settings.of_listener(listener);
        let names = of_listener.or_default("sasl.enabled.mechanisms").unwrap_or_default();
        let names = names.split(',').map(str::trim).filter(|name| !name.is_empty());
        let mechanisms = names.map(mechanism).collect::<Result<Vec<_>, _>>()?;
        let max_reauth_ms = |mechanism: &Mechanism| {
            let name = "connections.max.reauth.ms";
            let text = of_listener.of_mechanism(mechanism.name(), name).or_else(|| of_listener.get(name));
            (*mechanism, text.and_then(|text| text.trim().parse().ok()).unwrap_or(0))
        };
        let bearer = match in_use.and_then(|sasl| sasl.bearer.clone()) {
            _ if !mechanisms.contains(&Mechanism::OAuthBearer) => None,
            None => Some(Arc::new(BearerTokens::read(settings, listener)?)),
            known => known,
        };
        Ok(Self {
            bearer,
            max_reauth_ms: mechanisms.iter().map(max_reauth_ms).collect(),
            users: plain_users(settings, listener, &mechanisms)?,
            kerberos: kerberos(settings, listener, &mechanisms)?,
            mechanisms,
        })
    }
}
