//! [`TokenUsers`]: verifies the bearer tokens of HTTP requests, and connects to the cluster with them.

use std::sync::Arc;
use std::time::Duration;

use ottla_client::ClientConfig;
use ottla_env::cache::Cache;
use ottla_env::time::{self, Instant};
use ottla_http::{Bearer, Tokens};
use ottla_security::ClientSecurity;
use ottla_security::sasl::jwt::TokenError;
use parking_lot::Mutex;

use crate::status::Status;
use crate::users::patient;

/// Maximum number of users with a connection.
const MAX_USERS: usize = 1_000;

/// A listener, a user and the groups.
type Key = (String, String, Arc<[String]>);

/// The connection of a user. It stays the same when the token is renewed, so that the user's consumers continue.
#[derive(Debug, Clone)]
pub(crate) struct Connection {
    pub(crate) client: ClientConfig,
    security: Arc<ClientSecurity>,
    expires_ms: i64,
}

/// Verifies the bearer tokens of HTTP requests, and connects to the cluster with them.
#[derive(Debug)]
pub(crate) struct TokenUsers {
    status: Arc<Status>,
    /// The lock makes concurrent requests of a user share one connection.
    connections: Mutex<Connections>,
}

impl TokenUsers {
    pub(crate) fn new(status: &Arc<Status>) -> Arc<Self> {
        Arc::new(Self { status: Arc::clone(status), connections: Mutex::new(Connections::new()) })
    }

    /// The connection of the user of a token. Later authentications use the user's token that expires last.
    pub(crate) fn connect(&self, bearer: &Bearer) -> Result<Connection, String> {
        let Bearer { token, identity, groups, listener: Some(listener) } = bearer else {
            // No listener has verified the token yet.
            return self.connect(&self.verify(bearer.token.reveal()).map_err(|error| error.to_string())?);
        };
        let key = (listener.clone(), identity.user.clone(), Arc::clone(groups));
        let connections = self.connections.lock();
        let mut connection = connections.0.get(&key).map_or_else(|| self.open(listener), Ok)?;
        if identity.expires_ms >= connection.expires_ms {
            connection.security.set_bearer_token(token.clone());
            connection.expires_ms = identity.expires_ms;
        }
        connections.insert(key, connection.clone(), time::wall_clock_ms());
        Ok(connection)
    }

    fn open(&self, listener: &str) -> Result<Connection, String> {
        let unusable = || format!("the listener {listener} requires a client certificate in addition to the token");
        let (address, security) = self.status.connection_to(listener).ok_or_else(unusable)?;
        let (mut client, security) = (ClientConfig::default(), Arc::new(security));
        client.security.set_security(Some(Arc::clone(&security)));
        let client = client
            .set("bootstrap.servers", address)
            .and_then(|()| patient(client))
            .map_err(|error| error.to_string())?;
        Ok(Connection { client, security, expires_ms: i64::MIN })
    }
}

/// The connections of at most [`MAX_USERS`] users. An evicted user gets a new one with the next request.
#[derive(Debug)]
struct Connections(Cache<Key, Connection>);

impl Connections {
    fn new() -> Self {
        Self(Cache::new(MAX_USERS, MAX_USERS))
    }

    fn insert(&self, key: Key, connection: Connection, now_ms: i64) {
        if self.0.entry_count() >= MAX_USERS {
            self.0.retain(|_, other| other.expires_ms > now_ms);
        }
        self.0.put(key, connection, 0);
    }
}

impl Connection {
    /// When the token expires, but at most a day from now.
    #[cfg_attr(not(feature = "rest-proxy"), expect(dead_code, reason = "only the REST proxy keeps consumers"))]
    pub(crate) fn until(&self) -> Instant {
        let left_ms = self.expires_ms.saturating_sub(time::wall_clock_ms()).clamp(0, 86_400_000);
        Instant::now() + Duration::from_millis(left_ms.unsigned_abs())
    }
}

impl Tokens for TokenUsers {
    fn verify(&self, token: &str) -> Result<Bearer, TokenError> {
        let mut first_error = None;
        for (listener, verifier) in self.status.token_verifiers() {
            match verifier.verify(token) {
                Ok((identity, groups)) => {
                    return Ok(Bearer { token: token.into(), identity, groups, listener: Some(listener.to_owned()) });
                }
                Err(error) => first_error = first_error.or(Some(error)),
            }
        }
        Err(first_error.unwrap_or(TokenError::UnknownKey))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn connections_are_limited_and_expired_ones_are_evicted_first() {
        let (connections, client) = (Connections::new(), ClientConfig::default());
        let key = |user: usize| -> Key { (String::new(), user.to_string(), Arc::default()) };
        let has = |user| connections.0.get(&key(user)).is_some();
        let connect = |user, expires_ms| {
            let connection = Connection { client: client.clone(), security: Arc::default(), expires_ms };
            connections.insert(key(user), connection, 100);
        };
        for user in 0..=MAX_USERS {
            connect(user, if user == 7 { 100 } else { 200 });
        }
        assert_eq!(Vec::from_iter((0..=MAX_USERS).filter(|user| !has(*user))), [7]);
        for user in MAX_USERS + 1..MAX_USERS + 100 {
            connect(user, 200);
            assert!(has(user));
            assert_eq!(connections.0.entry_count(), MAX_USERS);
        }
    }
}
