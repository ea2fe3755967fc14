//! SASL on a connection: SaslHandshake chooses the mechanism, SaslAuthenticate carries its messages (KIP-152).
//!
//! A broker can limit the lifetime of a session (KIP-368). The client then authenticates again on the same connection
//! before the session ends. Other requests wait meanwhile.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use ottla_env::{random, task, time};
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::sasl_authenticate_request::SaslAuthenticateRequest;
use ottla_protocol::messages::sasl_handshake_request::SaslHandshakeRequest;
use ottla_security::ClientSecurity;
use ottla_security::sasl::{Mechanism, SaslClient, SaslError};

use super::shared::{Ended, Queue};
use super::{Address, Connection};
use crate::error::ConnectionError;

/// The client authenticates again after 85 to 95 percent of the session's lifetime, as Kafka's clients do.
const RENEW_AFTER_PERCENT: (u64, u64) = (85, 10);

impl Connection {
    /// Authenticates, if the options ask for it, and again before the session ends.
    pub(super) async fn authenticate(&self) -> Result<(), ConnectionError> {
        let Some(security) = self.inner.shared.options.security.clone() else { return Ok(()) };
        let Some((client, first)) = self.begin(&security).await? else { return Ok(()) };
        let Some(lifetime) = self.exchange(client, first).await? else { return Ok(()) };
        let inner = Arc::downgrade(&self.inner);
        let renewing = task::spawn("client-authenticate", async move {
            let mut lifetime = lifetime;
            loop {
                time::sleep(renewal(lifetime)).await;
                let Some(inner) = inner.upgrade() else { return };
                let connection = Connection { inner };
                match connection.authenticate_again(&security).await {
                    Ok(Some(next)) => lifetime = next,
                    Ok(None) => return,
                    Err(error) => return connection.inner.shared.close(&error.to_string(), Ended::Lost),
                }
            }
        });
        *self.inner.authenticating.lock() = Some(renewing.abort_on_drop());
        Ok(())
    }

    /// Authenticates while other requests wait.
    async fn authenticate_again(&self, security: &ClientSecurity) -> Result<Option<Duration>, ConnectionError> {
        // A KDC may be slow to give a ticket. Requests go on meanwhile.
        let Some((client, first)) = self.begin(security).await? else { return Ok(None) };
        self.inner.shared.hold();
        let lifetime = self.exchange(client, first).await;
        self.inner.shared.release();
        lifetime
    }

    /// Makes the first message.
    async fn begin(&self, security: &ClientSecurity) -> Result<Option<(SaslClient, Vec<u8>)>, ConnectionError> {
        let address = self.address();
        let host = Address::parse(address).map_or_else(|| address.to_owned(), |address| address.host);
        let client = security.begin(&host).await.map_err(|error| match error.kind() {
            // Another attempt may reach the KDC or the identity provider.
            io::ErrorKind::HostUnreachable => {
                ConnectionError::Connect { address: address.to_owned(), source: Arc::new(error) }
            }
            _ => ConnectionError::authentication(address, error.to_string()),
        });
        let Some(mut client) = client? else { return Ok(None) };
        let first = client.first().await.map_err(|error| self.refused(error))?;
        Ok(Some((client, first)))
    }

    fn refused(&self, error: SaslError) -> ConnectionError {
        let (address, cause) = (self.address().to_owned(), error.to_string());
        match error {
            SaslError::Kerberos { is_transient: true, .. } => {
                ConnectionError::Connect { address, source: Arc::new(io::Error::other(cause)) }
            }
            _ => ConnectionError::authentication(address, cause),
        }
    }

    /// Carries out one authentication. Returns the lifetime of the session, if it has one.
    async fn exchange(
        &self,
        mut client: SaslClient,
        mut message: Vec<u8>,
    ) -> Result<Option<Duration>, ConnectionError> {
        let failed = |cause: String| ConnectionError::authentication(self.address(), cause);
        let timeout = self.inner.shared.options.request_timeout;
        let mechanism = client.mechanism_name();
        let handshake = SaslHandshakeRequest { mechanism, ..Default::default() };
        let response = self.send_in(Queue::Authentication, 1, &handshake, timeout).await?;
        let decoded = response.decode()?;
        match ErrorCode::from_code(decoded.error_code) {
            Some(ErrorCode::None) => {}
            Some(ErrorCode::UnsupportedSaslMechanism) => {
                let offered = decoded.mechanisms.join(", ");
                return Err(failed(format!("the listener does not accept {mechanism}, only {offered}")));
            }
            Some(ErrorCode::IllegalSaslState) => {
                return Err(failed(
                    "the listener does not use SASL; `security.protocol` should be PLAINTEXT or SSL".to_owned(),
                ));
            }
            _ => return Err(failed(format!("SaslHandshake failed with error code {}", decoded.error_code))),
        }
        let version = self.version::<SaslAuthenticateRequest<'_>>()?;
        loop {
            let request = SaslAuthenticateRequest { auth_bytes: &message, ..Default::default() };
            let response = self.send_in(Queue::Authentication, version, &request, timeout).await?;
            let decoded = response.decode()?;
            if decoded.error_code != ErrorCode::None.code() {
                let code = ErrorCode::from_code(decoded.error_code).unwrap_or(ErrorCode::UnknownServerError);
                let cause = decoded.error_message.map_or_else(|| code.to_string(), str::to_owned);
                // Amazon MSK reports its connection rate limit as a failed authentication.
                if cause.ends_with("Too many connects") {
                    let source = Arc::new(io::Error::other(cause));
                    return Err(ConnectionError::Connect { address: self.address().to_owned(), source });
                }
                // The broker's sentence about a token is only `{"status":"invalid_token"}`.
                let is_token = mechanism == Mechanism::OAuthBearer.name();
                return Err(failed(if is_token { format!("the broker rejected the token: {cause}") } else { cause }));
            }
            match client.respond(decoded.auth_bytes).await.map_err(|error| self.refused(error))? {
                Some(next) => message = next,
                None => {
                    let lifetime = u64::try_from(decoded.session_lifetime_ms).unwrap_or(0);
                    return Ok((lifetime > 0).then(|| Duration::from_millis(lifetime)));
                }
            }
        }
    }
}

/// Time until the next authentication.
fn renewal(lifetime: Duration) -> Duration {
    let percent = RENEW_AFTER_PERCENT.0 + random::below(RENEW_AFTER_PERCENT.1 + 1);
    Duration::from_millis(u64::try_from(lifetime.as_millis()).unwrap_or(u64::MAX) / 100 * percent)
}
