//! Tests whether a listener accepts the credentials with which its own node connects to other nodes.

use ottla_env::net::TcpStream;
use ottla_security::ClientSecurity;
use ottla_security::sasl::Mechanism;

use super::node_security::NodeSecurity;

impl NodeSecurity {
    /// Checks the PLAIN password of `client`, and runs its TLS handshake with the listener over the two ends of a
    /// connection. `host` is the name by which other nodes reach the listener.
    ///
    /// # Errors
    /// Why the connection fails.
    #[doc(hidden)]
    pub async fn check_own_client(
        &self,
        listener: &str,
        client: &ClientSecurity,
        host: &str,
        [connected, accepted]: [TcpStream; 2],
    ) -> Result<(), String> {
        let Some(own) = self.listener(listener) else { return Ok(()) };
        if let Some((sasl, login)) = own.sasl.as_ref().zip(client.password_login())
            && login.mechanism == Mechanism::Plain
            && sasl.users.get(&login.user) != Some(&login.password)
        {
            return Err(format!("its PLAIN users do not include {} with the node's password", login.user));
        }
        if own.tls.is_some() {
            let (connected, accepted) = tokio::join!(client.secure(connected, host), own.accept(accepted));
            connected
                .map(drop)
                .and(accepted.map(drop))
                .map_err(|error| format!("the TLS handshake failed: {error}"))?;
        }
        Ok(())
    }
}
