//! [`Proxies`]: a [`Proxy`] for each user, whose clients have that user's permissions in the cluster.
//!
//! ```text
//!   request ── its user ──┬── UserClients ── a proxy with clients of the user's own
//!                         └── without UserClients: the proxy for all
//! ```
//!
//! Consumer instances belong to the user who has created them. Limits on memory and instances hold for all users
//! together.

use std::fmt;
use std::io;
use std::net::IpAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use ottla_client::{ClientConfig, Cluster};
use ottla_env::time::Instant;
use ottla_http::{Bearer, Caller, Memory, User};
use parking_lot::Mutex;
use tokio::sync::Semaphore;

use crate::config::RestConfig;
use crate::fault::{AUTHENTICATION, Fault};
use crate::proxy::Proxy;
use crate::traffic::Traffic;

/// Bytes of requests in memory. Their records take up to 16 times as much while they are read.
const REQUEST_BYTES: usize = 64 << 20;
/// Bytes of records in responses that are not sent yet.
const RESPONSE_BYTES: usize = if cfg!(test) { 10_000 } else { 128 << 20 };
/// Most consumer instances.
pub(crate) const MAX_INSTANCES: usize = 512;
/// Most users with clients of their own.
const MAX_USERS: usize = if cfg!(test) { 2 } else { 128 };
/// The clients of a user who sends no requests for this long are closed, unless consumers are among them.
const IDLE: Duration = Duration::from_secs(600);
/// The minimum time between checks whether the cluster still accepts another password of a user.
const RECHECK: Duration = Duration::from_secs(5);

/// How a user reaches the cluster.
#[derive(Debug, Clone)]
pub struct UserClient {
    /// The connection with the user's permissions.
    pub client: ClientConfig,
    /// `schema.registry.url` for requests in the user's name; `None` for that of the proxy.
    pub registry: Option<String>,
    /// When to ask for the connection again; `None` for never. Consumers go on if it is the same then, and end if
    /// another one takes its place.
    pub until: Option<Instant>,
}

/// The connection of a user; `None` for that of the proxy. The error says why there is none.
pub type Connecting<'u> = Pin<Box<dyn Future<Output = Result<Option<UserClient>, String>> + Send + 'u>>;

/// The reason for refusing a request, if there is one.
pub type Refusing<'u> = Pin<Box<dyn Future<Output = Option<String>> + Send + 'u>>;

/// Knows how the users of a proxy reach the cluster with their own permissions.
pub trait UserClients: fmt::Debug + Send + Sync + 'static {
    /// The connection of a user.
    fn of<'u>(&'u self, user: &'u User) -> Connecting<'u>;

    /// The connection of a user with a bearer token. It is requested again for each request, with the current token.
    ///
    /// # Errors
    /// The reason why there is no connection.
    #[doc(hidden)]
    fn of_token(&self, _user: &User, _token: &Bearer, _groups: &[String]) -> Result<UserClient, String> {
        Err("bearer tokens cannot be passed on to the cluster".to_owned())
    }

    /// Why the connection of a user must not serve a request that arrived at the address `local`, if it must not.
    fn refusal<'u>(&'u self, _user: &'u User, _groups: &'u [String], _local: IpAddr) -> Refusing<'u> {
        Box::pin(async { None })
    }

    /// Whether a client without a login may use the connection of the proxy.
    fn admits_everybody(&self) -> bool;
}

/// Limits and counts that hold for all users together.
#[derive(Debug, Clone)]
pub(crate) struct Limits {
    pub(crate) requests: Memory,
    pub(crate) responses: Memory,
    /// Places for consumer instances.
    pub(crate) instances: Arc<Semaphore>,
    /// The records of all users.
    pub(crate) traffic: Arc<Traffic>,
}

/// Requests with equal identities share their clients and consumers.
#[derive(Debug, Clone)]
struct Identity {
    user: User,
    /// The groups of a bearer token. They stay the same when the token is renewed.
    groups: Option<Arc<[String]>>,
}

/// The proxy of a user.
#[derive(Debug)]
struct Own {
    identity: Identity,
    proxy: Arc<Proxy>,
    used: Instant,
    until: Option<Instant>,
    /// When a request with another password last caused a check of this one.
    checked: Option<Instant>,
}

/// A [`Proxy`] for each user, whose clients have that user's permissions in the cluster.
#[derive(Debug)]
pub(crate) struct Proxies {
    pub(crate) config: RestConfig,
    /// For requests whose sender has no connection of his own; `None` where each needs one.
    common: Option<Arc<Proxy>>,
    limits: Limits,
    own: Mutex<Vec<Own>>,
}

impl Own {
    fn is_of(&self, other: &Identity) -> bool {
        let Identity { user, groups } = &self.identity;
        user.name == other.user.name && user.password == other.user.password && *groups == other.groups
    }

    /// Whether it has consumers under another password of this user, which is due for a check.
    fn needs_check(&self, other: &User) -> bool {
        let user = &self.identity.user;
        user.name == other.name
            && user.password.is_some()
            && user.password != other.password
            && self.checked.is_none_or(|checked| checked.elapsed() >= RECHECK)
            && self.proxy.consumers.count() > 0
    }

    fn is_over(&self) -> bool {
        self.until.is_some_and(|until| until <= Instant::now())
    }
}

fn unavailable(cause: String) -> Fault {
    Fault::new(503, cause)
}

impl Proxies {
    pub(crate) fn new(config: RestConfig) -> io::Result<Self> {
        let limits = Limits {
            requests: Memory::new(REQUEST_BYTES),
            responses: Memory::new(RESPONSE_BYTES),
            instances: Arc::new(Semaphore::new(MAX_INSTANCES)),
            traffic: Arc::default(),
        };
        let common = match config.users.as_ref().is_none_or(|users| users.admits_everybody()) {
            true => Some(Arc::new(Proxy::new(config.clone(), limits.clone())?)),
            false => None,
        };
        Ok(Self { config, common, limits, own: Mutex::default() })
    }

    /// The records of all users.
    pub(crate) fn traffic(&self) -> &Traffic {
        &self.limits.traffic
    }

    /// The proxy for a request.
    pub(crate) async fn of(&self, caller: &Caller) -> Result<Arc<Proxy>, Fault> {
        let (Caller::User(user), Some(clients)) = (caller, &self.config.users) else { return self.common() };
        join_all(self.begin_checks(user).into_iter().map(|proxy| self.close_if_revoked(proxy))).await;
        let identity = Identity { user: user.clone(), groups: None };
        if let Some(known) = self.known(&identity) {
            return Ok(known);
        }
        let Some(found) = clients.of(user).await.map_err(unavailable)? else { return self.common() };
        self.with_client(&identity, found)
    }

    /// The proxies whose password may have been replaced by that of this authenticated user.
    fn begin_checks(&self, user: &User) -> Vec<Arc<Proxy>> {
        let mut due = Vec::new();
        for own in self.own.lock().iter_mut().filter(|own| own.needs_check(user)) {
            own.checked = Some(Instant::now());
            due.push(Arc::clone(&own.proxy));
        }
        due
    }

    /// Closes consumers that nobody can reach any more, so that their groups can reassign the partitions.
    ///
    /// They are not transferred to the new password: with PLAIN, a cluster can derive the principal from the password.
    async fn close_if_revoked(&self, proxy: Arc<Proxy>) {
        if matches!(Cluster::accepts_login(&proxy.config.client).await, Ok(false)) {
            self.own.lock().retain(|own| !Arc::ptr_eq(&own.proxy, &proxy));
            proxy.consumers.stop().await;
        }
    }

    /// The proxy for a request with a bearer token.
    pub(crate) fn of_token(&self, user: &User, token: &Bearer, groups: Arc<[String]>) -> Result<Arc<Proxy>, Fault> {
        let Some(clients) = &self.config.users else { return self.common() };
        let found = clients.of_token(user, token, &groups).map_err(unavailable)?;
        self.with_client(&Identity { user: user.clone(), groups: Some(groups) }, found)
    }

    fn common(&self) -> Result<Arc<Proxy>, Fault> {
        self.common.clone().ok_or_else(|| Fault::new(AUTHENTICATION, "The request requires authentication."))
    }

    fn with_client(&self, user: &Identity, found: UserClient) -> Result<Arc<Proxy>, Fault> {
        if let Some(renewed) = self.renewed(user, &found) {
            return Ok(renewed);
        }
        let mut config = self.config.clone();
        config.client = found.client;
        if let Some(url) = found.registry {
            config.registry.insert("schema.registry.url".to_owned(), url);
        }
        let proxy = Proxy::new(config, self.limits.clone()).map_err(|error| unavailable(error.to_string()))?;
        self.add(user, Arc::new(proxy), found.until)
    }

    fn known(&self, user: &Identity) -> Option<Arc<Proxy>> {
        let mut own = self.own.lock();
        let known = own.iter_mut().find(|own| own.is_of(user) && !own.is_over())?;
        known.used = Instant::now();
        Some(Arc::clone(&known.proxy))
    }

    /// The proxy of a user whose connection got another login. Its consumers go on.
    fn renewed(&self, user: &Identity, found: &UserClient) -> Option<Arc<Proxy>> {
        let mut own = self.own.lock();
        let known =
            own.iter_mut().find(|own| own.is_of(user) && own.proxy.config.client.security == found.client.security)?;
        (known.used, known.until) = (Instant::now(), found.until);
        Some(Arc::clone(&known.proxy))
    }

    /// Remembers the proxy of a user. It takes the place of one that is not used any more.
    fn add(&self, user: &Identity, proxy: Arc<Proxy>, until: Option<Instant>) -> Result<Arc<Proxy>, Fault> {
        let mut own = self.own.lock();
        // Another request of the user may have been faster.
        if let Some(known) = own.iter().find(|own| own.is_of(user) && !own.is_over()) {
            return Ok(Arc::clone(&known.proxy));
        }
        own.retain(|own| own.proxy.consumers.count() > 0 || own.used.elapsed() < IDLE && !own.is_over());
        if own.len() >= MAX_USERS {
            let idle = own.iter().enumerate().filter(|(_, own)| own.proxy.consumers.count() == 0);
            let oldest = idle.max_by_key(|(_, own)| own.used.elapsed()).map(|(place, _)| place);
            let full = || Fault::new(503, format!("{MAX_USERS} users have consumer instances. Try again later."));
            own.swap_remove(oldest.ok_or_else(full)?);
        }
        own.push(Own { identity: user.clone(), proxy: Arc::clone(&proxy), used: Instant::now(), until, checked: None });
        Ok(proxy)
    }

    /// Ends the consumers of all users, which leave their groups.
    pub(crate) async fn stop(&self) {
        let own: Vec<Own> = std::mem::take(&mut *self.own.lock());
        let all = own.iter().map(|own| &own.proxy).chain(&self.common);
        join_all(all.map(|proxy| proxy.consumers.stop())).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_evicted_user_gets_new_clients_with_the_same_identity() {
        ottla_env::task::Runtime::new(1).unwrap().block_on(async {
            let mut config = RestConfig::default();
            let unused = ottla_env::net::TcpListener::bind("127.0.0.1:0".parse().unwrap()).await.unwrap();
            config.set("bootstrap.servers", &unused.local_addr().unwrap().to_string()).unwrap();
            let proxies = Proxies::new(config).unwrap();
            for name in ["a", "b", "c", "a", "c", "b"] {
                let user = User { name: name.to_owned(), address: [127, 0, 0, 1].into(), password: None };
                let mut client = proxies.config.client.clone();
                client.set("client.id", name).unwrap();
                let proxy = proxies
                    .with_client(&Identity { user, groups: None }, UserClient { client, registry: None, until: None });
                assert_eq!(proxy.unwrap().config.client.client_id, name);
                assert!(proxies.own.lock().len() <= MAX_USERS);
            }
        });
    }
}
