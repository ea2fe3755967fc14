//! [`Propagation`]: the logins of requests are those of the proxy's clients
//! (`confluent.rest.auth.propagate.method=SASL`). So the cluster checks the passwords, and its ACLs decide what each
//! user may do.

use std::io;
use std::sync::Arc;

use ottla_client::config::ConfigError;
use ottla_client::{ClientConfig, Cluster};
use ottla_http::{Checking, Login, Logins, User};

use crate::config::RestConfig;
use crate::proxies::{Connecting, UserClient, UserClients};

/// The logins of requests are those of the proxy's clients (`confluent.rest.auth.propagate.method=SASL`). It has
/// the properties of the proxy's own connection, but for the login.
#[derive(Debug)]
struct Propagation(ClientConfig);

/// Lets the users of a proxy log in at its cluster.
///
/// # Errors
/// When the properties leave a way to the cluster with another login.
pub(crate) fn propagate(config: &mut RestConfig) -> io::Result<()> {
    let is_login = |name: &&String| name.starts_with("sasl.") || name.starts_with("security.");
    let own = config.producer.keys().chain(config.consumer.keys()).find(is_login);
    let cause = match own {
        _ if !config.http.authentication.needs_logins() || config.http.authentication.is_bearer => {
            Some("requires authentication.method=BASIC without java.security.auth.login.config".to_owned())
        }
        _ if !config.client.security.has_password() => Some(
            "requires client.security.protocol with SASL, and client.sasl.mechanism with PLAIN or SCRAM".to_owned(),
        ),
        Some(name) => Some(format!("requires the same login settings for all clients: set client.{name}")),
        None => None,
    };
    if let Some(cause) = cause {
        return Err(io::Error::new(
            io::ErrorKind::InvalidInput,
            format!("confluent.rest.auth.propagate.method {cause}"),
        ));
    }
    let users = Arc::new(Propagation(config.client.clone()));
    config.http.authentication.set_logins(Arc::clone(&users) as _);
    config.users = Some(users);
    Ok(())
}

impl Propagation {
    fn client(&self, user: &str, password: &str) -> Result<ClientConfig, ConfigError> {
        let mut client = self.0.clone();
        client.set("sasl.username", user)?;
        client.set("sasl.password", password)?;
        Ok(client)
    }
}

impl Logins for Propagation {
    fn check<'l>(&'l self, login: &'l Login) -> Checking<'l> {
        Box::pin(async move {
            let client = self.client(&login.user, &login.password).map_err(|error| error.to_string())?;
            Cluster::accepts_login(&client)
                .await
                .map_err(|error| format!("the cluster cannot check the password: {error}"))
        })
    }
}

impl UserClients for Propagation {
    fn of<'u>(&'u self, user: &'u User) -> Connecting<'u> {
        Box::pin(async move {
            let password = user.password.as_ref().ok_or("the user's password is unknown")?;
            let client = self.client(&user.name, password.reveal()).map_err(|error| error.to_string())?;
            Ok(Some(UserClient { client, registry: None, until: None }))
        })
    }

    fn admits_everybody(&self) -> bool {
        false
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_connection_needs_the_login_of_a_request() {
        let complete = [
            ("authentication.method", "BASIC"),
            ("client.security.protocol", "SASL_PLAINTEXT"),
            ("client.sasl.mechanism", "PLAIN"),
        ];
        let propagated = |properties: &[(&str, &str)]| {
            let mut config = RestConfig::default();
            properties.iter().for_each(|(name, value)| config.set(name, value).unwrap());
            propagate(&mut config).map(|()| config.users.is_some()).map_err(|error| error.to_string())
        };
        assert_eq!(propagated(&complete), Ok(true));
        assert!(propagated(&complete[1..]).unwrap_err().contains("requires authentication.method=BASIC"));
        assert!(propagated(&complete[..1]).unwrap_err().contains("requires client.security.protocol"));
        let tickets = [&complete[..2], &[("client.sasl.mechanism", "GSSAPI")]].concat();
        assert!(propagated(&tickets).unwrap_err().contains("PLAIN or SCRAM"));
        let own = [&complete[..], &[("producer.sasl.username", "proxy")]].concat();
        assert!(propagated(&own).unwrap_err().contains("set client.sasl.username"));
    }
}
