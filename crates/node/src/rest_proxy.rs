//! The REST proxy of a node, if `ottla.rest.listener` names its address. It starts with the first connection.

use std::fmt;
use std::net::IpAddr;
use std::sync::Arc;

use ottla_broker::Broker;
use ottla_console::Node as _;
use ottla_http::{Bearer, HttpConfig, OnDemand, User, url_for_member, url_for_user};
use ottla_rest_proxy::{Connecting, Refusing, RestConfig, RestProxy, UserClient, UserClients};

use crate::budgets::Budgets;
use crate::on_demand::{self, Place};
use crate::schema_registry;
use crate::users::ClusterUsers;

/// Binds the address. `schemas` is the address of the node's schema registry.
pub(crate) async fn start(
    broker: &Arc<Broker>,
    budgets: &Budgets,
    users: &Arc<ClusterUsers>,
    schemas: Option<String>,
) -> anyhow::Result<Option<OnDemand>> {
    let listener = broker.config.ottla_rest_listener.as_ref();
    let place = Place { key: "ottla.rest.listener", listener, needs_tokens: true, serves_console: false, other: None };
    let of_proxy = Arc::clone(users);
    let config = move |broker: &Arc<Broker>, http: &HttpConfig| config(broker, http, &of_proxy, schemas.as_deref());
    on_demand::start::<RestProxy>(broker, budgets, users, place, config, std::future::pending()).await
}

/// The properties of the proxy; `None` while the node is not in the metadata.
fn config(
    broker: &Arc<Broker>,
    http: &HttpConfig,
    users: &Arc<ClusterUsers>,
    schemas: Option<&str>,
) -> Option<RestConfig> {
    let client = schema_registry::client(broker, "rest-proxy")?;
    let own = Own { broker: Arc::clone(broker), users: Arc::clone(users), schemas: schemas.map(str::to_owned) };
    let mut config = RestConfig { client, http: http.clone(), users: Some(Arc::new(own)), ..RestConfig::default() };
    config.set("schema.registry.url", schemas.unwrap_or_default()).ok()?;
    config.set("schema.registry.ignored.rules", crate::schema_subjects::ignored_rules(&broker.config)).ok()?;
    Some(config)
}

/// Each user's own connections to the cluster and to the node's schema registry.
struct Own {
    broker: Arc<Broker>,
    users: Arc<ClusterUsers>,
    /// The address of the registry.
    schemas: Option<String>,
}

impl fmt::Debug for Own {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Own").finish_non_exhaustive()
    }
}

impl UserClients for Own {
    fn of<'u>(&'u self, user: &'u User) -> Connecting<'u> {
        Box::pin(async move {
            let client = self.users.client(&self.broker, user).await?;
            let registry = self.schemas.as_deref().map(|schemas| url_for_user(schemas, &user.name));
            Ok(client.map(|client| UserClient { registry, ..client }))
        })
    }

    fn of_token(&self, user: &User, token: &Bearer, groups: &[String]) -> Result<UserClient, String> {
        let connection = self.users.bearers.connect(token)?;
        let registry = self.schemas.as_deref().map(|schemas| url_for_member(schemas, &user.name, groups));
        Ok(UserClient { until: Some(connection.until()), client: connection.client, registry })
    }

    fn refusal<'u>(&'u self, user: &'u User, groups: &'u [String], local: IpAddr) -> Refusing<'u> {
        self.users.status.host_refusal(&user.name, groups, user.address, local)
    }

    fn admits_everybody(&self) -> bool {
        self.broker.config.authorizer_class_name.is_empty()
    }
}
