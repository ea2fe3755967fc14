//! Flags with the servers beside a cluster.

use clap::Args;
use ottla_actions::Servers;
use ottla_admin::endpoints::{CONNECT, Endpoints, SCHEMA_REGISTRY, SQL};
use ottla_client::ClientConfig;

use super::connect::ConnectArgs;
use crate::output;

/// An HTTP service that commands connect to.
pub(super) struct Service {
    /// Prefix of its client properties.
    pub(super) prefix: &'static str,
    /// Its default port.
    pub(super) port: u16,
    /// The command that manages it.
    noun: &'static str,
    /// Its name in messages.
    pub(super) name: &'static str,
    /// How a command line specifies its URL.
    pub(super) usage: &'static str,
}

impl Service {
    pub(super) fn url_key(&self) -> String {
        format!("{}url", self.prefix)
    }
}

pub(super) const SERVICES: [Service; 3] = [
    Service {
        prefix: SCHEMA_REGISTRY,
        port: 8081,
        noun: "schema",
        name: "schema registry",
        usage: "--schema-registry URL",
    },
    Service { prefix: CONNECT, port: 8083, noun: "connector", name: "Connect worker", usage: "--connect URL" },
    Service { prefix: SQL, port: 8088, noun: "query", name: "SQL server", usage: "--sql-server URL (`ottla sql URL`)" },
];

/// The prefix of the service that the commands of a noun require.
pub(super) fn service_of(noun: &str) -> Option<&'static str> {
    SERVICES.iter().find(|service| service.noun == noun).map(|service| service.prefix)
}

/// The servers beside a cluster. A login stands before the host: `http://USER:PASSWORD@HOST:PORT`.
#[derive(Debug, Clone, Default, Args)]
pub(crate) struct ServerArgs {
    /// Schema registry URL. URLs can include credentials: `http://USER:PASSWORD@HOST:PORT`
    #[arg(long, value_name = "URL", help_heading = "Servers")]
    schema_registry: Option<String>,
    /// Kafka Connect worker URL
    #[arg(long = "connect", value_name = "URL", help_heading = "Servers")]
    connect_worker: Option<String>,
    /// SQL server or ksqlDB URL
    #[arg(long, value_name = "URL", help_heading = "Servers")]
    sql_server: Option<String>,
}

impl ServerArgs {
    /// The endpoints in the client properties, with the URLs that these flags override.
    pub(super) fn endpoints(&self, connect: &ConnectArgs) -> anyhow::Result<Endpoints> {
        Ok(connect.endpoints(&[], &self.urls())?)
    }

    /// The prefix of each service, with the value of its flag.
    pub(super) fn urls(&self) -> [(&str, Option<&str>); 3] {
        [
            (SCHEMA_REGISTRY, self.schema_registry.as_deref()),
            (CONNECT, self.connect_worker.as_deref()),
            (SQL, self.sql_server.as_deref()),
        ]
    }

    fn with_defaults(&self, connect: &ConnectArgs, required: Option<&str>) -> anyhow::Result<Endpoints> {
        if let Some(prefix) = required {
            return connect.service_endpoints(prefix, &self.urls());
        }
        let mut endpoints = self.endpoints(connect)?;
        connect.add_local_services(&mut endpoints.services, None)?;
        Ok(endpoints)
    }

    /// The clients of a command. `required` is the prefix of the service that it cannot run without.
    pub(super) fn resolve(
        &self,
        connect: &ConnectArgs,
        required: Option<&str>,
    ) -> anyhow::Result<(ClientConfig, Servers)> {
        let endpoints = self.with_defaults(connect, required)?;
        let servers = Servers::of(&endpoints)?;
        Ok((endpoints.kafka, servers))
    }

    /// Names each service of the cluster that a command cannot have asked, because its URL is unknown.
    pub(super) fn unchecked(&self, connect: &ConnectArgs) -> anyhow::Result<Vec<String>> {
        let known = self.with_defaults(connect, None)?.services;
        let unknown = SERVICES.iter().map(Service::url_key).filter(|key| !known.contains_key(key));
        Ok(unknown.map(|key| format!("{key} is not set, so that service was not checked")).collect())
    }

    /// As [`ConnectArgs::confirm_at_terminal`], but names the service with this prefix, which may belong to another
    /// cluster.
    pub(super) fn confirm(
        &self,
        connect: &ConnectArgs,
        prefix: Option<&str>,
        question: &str,
        yes: bool,
    ) -> anyhow::Result<()> {
        let Some(prefix) = prefix else { return connect.confirm_at_terminal(question, yes) };
        let client = self.with_defaults(connect, Some(prefix))?.client(prefix)?;
        let url = client.as_ref().map(|client| client.url()).unwrap_or_default();
        let profile = connect.profile()?.filter(|_| !connect.overrides_url(prefix, &self.urls()));
        let profile = profile.map(|profile| format!(" (profile {})", profile.name)).unwrap_or_default();
        output::confirm_at_terminal(&format!("Server: {url}{profile}\n{question}"), yes)
    }
}
