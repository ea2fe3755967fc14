//! [`RestProxy`]: a running proxy.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use ottla_http::{HttpServer, Listening, Service};

use crate::config::RestConfig;
use crate::propagation::propagate;
use crate::proxies::Proxies;
use crate::rest::Rest;

/// A running proxy.
#[derive(Debug)]
pub struct RestProxy {
    http: HttpServer,
    proxies: Arc<Proxies>,
}

/// Binds the listeners of the configuration, and serves requests. The cluster is reached when the first request needs
/// it.
///
/// # Errors
/// When an address cannot be bound, or properties are wrong.
pub async fn start(mut config: RestConfig) -> io::Result<RestProxy> {
    if config.propagates_logins {
        propagate(&mut config)?;
    }
    config.http.follow_brokers(&config.client.bootstrap_servers, config.client.security.has_credentials(), None)?;
    let listening = Listening::bind(&config.http.addresses().await?).await?;
    RestProxy::serve(config, listening).await
}

impl Service for RestProxy {
    const NAME: &'static str = "REST proxy";
    type Config = RestConfig;

    async fn serve(config: RestConfig, listening: Listening) -> io::Result<Self> {
        let make = move || Ok(Arc::new(Rest(Arc::new(Proxies::new(config)?))));
        let (http, rest) = HttpServer::serve("rest proxy", listening, make).await?;
        Ok(Self { http, proxies: Arc::clone(&rest.0) })
    }

    async fn end(self) {
        self.stop().await;
    }
}

impl RestProxy {
    /// The address of the first listener.
    #[must_use]
    pub fn address(&self) -> SocketAddr {
        self.http.address()
    }

    /// The URLs of all listeners, for people.
    #[must_use]
    pub fn urls(&self) -> String {
        self.http.urls()
    }

    /// Ends the consumers of clients, which leave their groups, and the server.
    pub async fn stop(self) {
        self.proxies.stop().await;
        self.http.stop().await;
    }
}
