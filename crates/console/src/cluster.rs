//! [`Cluster`]: a cluster that the console shows, with the clients of its users.

use std::collections::VecDeque;
use std::sync::Arc;

use ottla_actions::{ANONYMOUS, Fault};
use ottla_admin::report::GroupHistory;
use ottla_audit::Outcome;
use ottla_client::config::ConfigError;
use ottla_client::rights::{Actor, Operation, ResourceType};
use ottla_client::{Admin, ClientConfig};
use ottla_http::{Auditor, Incoming, LocalAddress, Request, StatusCode, ValidLogins, Verified, url_for_member};
use ottla_records::{Decoder, Records, Schemas};
use parking_lot::Mutex;

use crate::history::History;
use crate::node::Node;
use crate::user::{Route, User};

/// Timeout of an operation with all its retries. A user waits for it.
const PATIENCE_MS: &str = "8000";

/// Users whose connections stay open.
const MAX_CLIENTS: usize = 16;

/// A cluster that the console shows, with the clients of its users.
pub(crate) struct Cluster {
    /// The node that serves the console. For `ottla console` it has the flags or the properties instead.
    pub(crate) node: Arc<dyn Node>,
    pub(crate) history: Arc<Mutex<History>>,
    /// Verifies the passwords of the cluster's users.
    pub(crate) logins: Option<Arc<ValidLogins>>,
    /// Shows the trend of groups whose coordinator does not report it.
    pub(crate) groups: GroupHistory,
    /// The oldest first.
    clients: Mutex<VecDeque<Client>>,
}

/// The client of one user.
struct Client {
    route: Route,
    /// The URL of the schema registry that decodes the records, with the identity of the user.
    registry: Option<String>,
    records: Records,
}

impl std::fmt::Debug for Cluster {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Cluster").field("node_id", &self.node.node_id()).finish_non_exhaustive()
    }
}

impl Cluster {
    pub(crate) fn new(node: Arc<dyn Node>, history: Arc<Mutex<History>>) -> Self {
        let logins = node.logins().map(ValidLogins::of);
        Self { node, history, logins, groups: GroupHistory::default(), clients: Mutex::default() }
    }

    /// Identifies the user of a request, and refuses a client that Kafka would not admit at its address. The cluster
    /// verifies a password that the HTTP server has not verified.
    pub(crate) async fn identify(&self, request: &Request<Incoming>) -> Result<User, Fault> {
        let mut user = User::of(request, &*self.node).await;
        if let Some((login, logins)) = user.claimed_login().zip(self.logins.as_ref()) {
            let groups = logins.groups(login).await.map_err(unavailable)?;
            groups.ok_or_else(|| Fault::login("invalid username or password"))?;
            Verified::of(request).set(logins, login);
            user.name = Some(login.user.clone());
            Auditor { user: user.name.clone(), ..Auditor::of(request) }.login("Basic", Outcome::Success);
        }
        if user.name.is_none() && !user.admission.anonymous {
            // The route tells whether a login is possible.
            user.route()?;
            return Err(Fault::login("log in as a Kafka user"));
        }
        Ok(user)
    }

    /// As [`Self::identify`], for a request that the console serves with the user's own connection.
    pub(crate) async fn user(&self, request: &Request<Incoming>) -> Result<User, Fault> {
        let user = self.identify(request).await?;
        let name = user.name.as_deref().unwrap_or(ANONYMOUS);
        match self.node.host_refusal(name, &user.groups, user.address, LocalAddress::of(request)).await {
            Some(reason) => Err(Fault::new(StatusCode::FORBIDDEN, reason)),
            None => Ok(user),
        }
    }

    /// The permissions of a user who may see what the node knows without a Kafka request, such as its metrics.
    pub(crate) fn observer(&self, user: &User) -> Result<Actor, Fault> {
        let rights = self.node.rights();
        if rights.is_none() && self.node.has_authorizer() {
            return Err(unavailable("the node has not loaded its ACLs yet".to_owned()));
        }
        let actor = Actor::new(rights.as_ref(), Some((user.name.as_deref(), user.address)));
        let actor = actor.with_groups(Arc::clone(&user.groups));
        match actor.sees_resource(Operation::Describe, ResourceType::Cluster, "") {
            true => Ok(actor),
            false => Err(Fault::new(StatusCode::FORBIDDEN, "the metrics require Describe permission on the cluster")),
        }
    }

    /// The records that a user may read and write.
    pub(crate) fn records(&self, user: &User) -> Result<Records, Fault> {
        let (route, name) = (user.route()?, user.name.as_deref().unwrap_or(ANONYMOUS));
        let as_user =
            |url: String| if self.node.has_authorizer() { url_for_member(&url, name, &user.groups) } else { url };
        let registry = self.node.schema_registry().map(as_user);
        let mut known = self.clients.lock();
        if let Some(client) = known.iter().find(|client| client.route == *route && client.registry == registry) {
            return Ok(client.records.clone());
        }
        let config = match route {
            Route::Listener(entrance, login) => entrance.client(login.as_ref()).map_err(invalid)?,
            Route::Client(config) => ClientConfig::clone(config),
        };
        let admin = Admin::with_cluster(ottla_client::Cluster::lazy(&patient(config)?)?);
        let records = Records::new(&admin, Decoder::new(registry.as_deref().and_then(|url| schemas(&*self.node, url))));
        if known.len() == MAX_CLIENTS {
            known.pop_front();
        }
        known.push_back(Client { route: route.clone(), registry, records: records.clone() });
        Ok(records)
    }
}

fn schemas(node: &dyn Node, url: &str) -> Option<Arc<Schemas>> {
    let mut properties = node.schema_registry_properties();
    properties.insert("schema.registry.url".to_owned(), url.to_owned());
    let schemas = Schemas::new(&properties).inspect_err(|error| {
        tracing::warn!(%error, "the console cannot use the schema registry; records are shown without schema decoding");
    });
    schemas.ok().flatten().map(Arc::new)
}

fn unavailable(cause: String) -> Fault {
    Fault::new(StatusCode::SERVICE_UNAVAILABLE, cause)
}

fn invalid(error: ConfigError) -> Fault {
    Fault::invalid(error.to_string())
}

fn patient(mut config: ClientConfig) -> Result<ClientConfig, Fault> {
    let properties =
        [("client.id", "ottla-console"), ("default.api.timeout.ms", PATIENCE_MS), ("request.timeout.ms", PATIENCE_MS)];
    properties.into_iter().try_for_each(|(name, value)| config.set(name, value)).map_err(invalid)?;
    Ok(config)
}
