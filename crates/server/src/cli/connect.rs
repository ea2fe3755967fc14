//! Connects the tools to a cluster.

pub(super) mod local;
mod selection;

use std::collections::BTreeMap;
use std::ops::Deref;
use std::path::{Path, PathBuf};

use clap::Args;
use ottla_admin::endpoints::{Endpoints, SCHEMA_REGISTRY, is_service_property, with_service_prefix};
pub(super) use ottla_admin::units::key_value;
use ottla_client::config::ConfigError;
use ottla_client::{Admin, ClientConfig, Cluster, ConsumerConfig, ProducerConfig};
use ottla_config::secrets::Secrets;
use ottla_records::Schemas;
use ottla_tools::client_file;

use super::servers::SERVICES;
use crate::output::{self, Waiting, announced, waiting};
pub(super) use selection::profile_in_use;

/// Environment variable with the default of `--bootstrap-server`.
pub(super) const BOOTSTRAP_VARIABLE: &str = "OTTLA_BOOTSTRAP_SERVER";
/// Default of `default.api.timeout.ms` and `max.block.ms`. Kafka's clients wait for a minute, which is long for a user.
const PATIENCE_MS: &str = "15000";

/// A connected [`Admin`]. It announces a wait of more than two seconds for an answer.
#[derive(Debug)]
pub(super) struct Session {
    admin: Admin,
    _waiting: Waiting,
}

impl Deref for Session {
    type Target = Admin;

    fn deref(&self) -> &Admin {
        &self.admin
    }
}

/// Flags of every command that connects to a cluster.
#[derive(Debug, Clone, Default, Args)]
pub(crate) struct ConnectArgs {
    /// Comma-separated bootstrap brokers [default: $OTTLA_BOOTSTRAP_SERVER, those of the profile, or localhost:9092]
    #[arg(long, short = 'b', value_name = "HOST:PORT", help_heading = "Connection")]
    bootstrap_server: Option<String>,
    #[command(flatten)]
    source: ProfileArgs,
    /// Set a Kafka client property; repeatable
    #[arg(long = "property", short = 'X', value_name = "KEY=VALUE", value_parser = key_value, help_heading = "Connection")]
    properties: Vec<(String, String)>,
}

/// Flags that select the client properties file.
#[derive(Debug, Clone, Default, Args)]
pub(crate) struct ProfileArgs {
    /// Connection profile [default: $OTTLA_PROFILE or the selected profile, unless brokers or a file are specified]
    #[arg(long, value_name = "NAME", conflicts_with = "command_config", help_heading = "Connection")]
    profile: Option<String>,
    /// Client properties file, as used by Kafka's tools. Other flags override it
    #[arg(long, value_name = "FILE", help_heading = "Connection")]
    command_config: Option<PathBuf>,
}

#[cfg(feature = "sql")]
impl ProfileArgs {
    /// Endpoints with a URL for the service that has this prefix, for a command that does not connect to brokers.
    pub(super) fn service(&self, prefix: &str, url: Option<&str>) -> anyhow::Result<Endpoints> {
        let connect = ConnectArgs { source: self.clone(), ..ConnectArgs::default() };
        let mut endpoints = Endpoints { services: connect.services(&[(prefix, url)])?, ..Endpoints::default() };
        if let Some(file) = &self.command_config {
            let key = format!("{prefix}url");
            anyhow::ensure!(endpoints.services.contains_key(&key), "{} has no {key}", file.display());
        }
        connect.add_local_services(&mut endpoints.services, Some(prefix))?;
        Ok(endpoints)
    }
}

/// The prefixes of HTTP services, each with the value of its URL flag.
type UrlFlags<'a> = [(&'a str, Option<&'a str>)];

/// The brokers in `OTTLA_BOOTSTRAP_SERVER`.
pub(super) fn servers_in_environment() -> Option<String> {
    std::env::var(BOOTSTRAP_VARIABLE).ok().filter(|servers| !servers.trim().is_empty())
}

/// A client that connects when it is first used.
pub(super) fn lazy(mut config: ClientConfig) -> anyhow::Result<Admin> {
    // An operation must live longer than a request without an answer, which closes a dead connection.
    config.request_timeout = config.request_timeout.min(config.default_api_timeout * 2 / 3);
    Ok(Admin::with_cluster(Cluster::lazy(&config)?))
}

impl ConnectArgs {
    /// The client properties file: the profile's, or `--command-config`.
    fn file(&self) -> Result<Option<&Path>, ConfigError> {
        Ok(self.profile()?.map(|profile| profile.path.as_path()).or(self.source.command_config.as_deref()))
    }

    /// Whether the command line names a cluster.
    pub(super) fn is_explicit(&self) -> bool {
        let ProfileArgs { profile, command_config } = &self.source;
        self.bootstrap_server.is_some() || profile.is_some() || command_config.is_some() || !self.properties.is_empty()
    }

    /// As [`output::confirm`], and names the cluster.
    pub(super) fn confirm(&self, question: &str, yes: bool) -> anyhow::Result<()> {
        self.confirm_at_terminal(question, yes || !output::is_typed())
    }

    /// As [`output::confirm_at_terminal`], and names the cluster.
    pub(super) fn confirm_at_terminal(&self, question: &str, yes: bool) -> anyhow::Result<()> {
        let profile = self.profile()?.map(|profile| format!(" (profile {})", profile.name)).unwrap_or_default();
        output::confirm_at_terminal(&format!("Cluster: {}{profile}\n{question}", self.bootstrap_server()), yes)
    }

    /// The brokers in the flags, the file or the environment.
    fn named_brokers(&self) -> Option<String> {
        let from_file = || {
            let properties = client_file::read(self.file().ok()??).ok()?;
            Some(properties.into_iter().rfind(|property| property.key == "bootstrap.servers")?.value)
        };
        let given = self.properties.iter().rfind(|(key, _)| key == "bootstrap.servers").map(|(_, value)| value);
        given.or(self.bootstrap_server.as_ref()).cloned().or_else(from_file).or_else(servers_in_environment)
    }

    /// The servers that the command uses, for messages.
    fn bootstrap_server(&self) -> String {
        let (file, servers) = (self.file().ok().flatten(), self.named_brokers().unwrap_or_else(Self::default_server));
        // Suggested commands contain the address, and a shell would expand a reference.
        let providers = client_file::providers(file, &self.properties).unwrap_or_default();
        providers.resolve(&servers, &mut Secrets::default()).unwrap_or(servers)
    }

    fn default_server() -> String {
        servers_in_environment().unwrap_or_else(|| "localhost:9092".to_owned())
    }

    /// Sets the defaults of a tool, then the properties of the file, then those of the command line.
    fn apply(
        &self,
        defaults: &[(&str, &str)],
        mut set: impl FnMut(&str, &str) -> Result<(), ConfigError>,
    ) -> Result<(), ConfigError> {
        let providers = client_file::providers(self.file()?, &self.properties)?;
        // Properties of HTTP services belong to other clients.
        let mut set = |key: &str, value: &str| {
            if is_service_property(key) { Ok(()) } else { providers.set(key, value, &mut set) }
        };
        if self.profile()?.is_none() {
            self.check_default_brokers().map_err(|error| ConfigError::Conflict(format!("{error:#}")))?;
            set("bootstrap.servers", &Self::default_server())?;
        }
        set("client.id", "ottla-cli")?;
        set("default.api.timeout.ms", PATIENCE_MS)?;
        if let Some(path) = self.file()? {
            client_file::apply_shared(path, &mut set)?;
        }
        if let Some(servers) = &self.bootstrap_server {
            set("bootstrap.servers", servers)?;
        }
        let given = self.properties.iter().map(|(key, value)| (key.as_str(), value.as_str()));
        defaults.iter().copied().chain(given).try_for_each(|(key, value)| set(key, value))
    }

    pub(super) fn producer(&self, defaults: &[(&str, &str)]) -> Result<ProducerConfig, ConfigError> {
        let mut config = ProducerConfig::default();
        config.set("max.block.ms", PATIENCE_MS)?;
        self.apply(defaults, |key, value| config.set(key, value))?;
        Ok(config)
    }

    pub(super) fn consumer(&self, defaults: &[(&str, &str)]) -> Result<ConsumerConfig, ConfigError> {
        let mut config = ConsumerConfig::default();
        self.apply(defaults, |key, value| config.set(key, value))?;
        Ok(config)
    }

    /// The properties of a command that both produces and consumes. Each applies to the clients that have it.
    pub(super) fn producer_and_consumer(
        &self,
        mut producer: ProducerConfig,
    ) -> Result<(ProducerConfig, ConsumerConfig), ConfigError> {
        let mut consumer = ConsumerConfig::default();
        producer.set("max.block.ms", PATIENCE_MS)?;
        self.apply(&[], |key, value| match (producer.set(key, value), consumer.set(key, value)) {
            (outcome, Err(ConfigError::Unknown { .. })) | (Err(ConfigError::Unknown { .. }), outcome) => outcome,
            (first, second) => first.and(second),
        })?;
        Ok((producer, consumer))
    }

    pub(super) async fn admin(&self) -> anyhow::Result<Session> {
        self.admin_with(&[]).await
    }

    /// As [`Self::admin`], with other defaults.
    pub(super) async fn admin_with(&self, defaults: &[(&str, &str)]) -> anyhow::Result<Session> {
        self.session(&self.client(defaults)?).await
    }

    pub(super) async fn session(&self, config: &ClientConfig) -> anyhow::Result<Session> {
        let admin = self.announced(Admin::connect(config)).await?;
        let _waiting = waiting(format!("a response from the cluster at {}", self.bootstrap_server()));
        Ok(Session { admin, _waiting })
    }

    /// The schemas of the registry at an address, or at `schema.registry.url`; `None` without an address.
    pub(super) fn schemas(&self, url: Option<&str>) -> anyhow::Result<Option<Schemas>> {
        Ok(Schemas::new(&self.services_beside_brokers(&[(SCHEMA_REGISTRY, url)])?)?)
    }

    /// As [`Self::schemas`], but the brokers on localhost fall back to the registry there.
    pub(super) fn schemas_or_local(&self, url: Option<&str>) -> anyhow::Result<Option<Schemas>> {
        let mut services = self.services_beside_brokers(&[(SCHEMA_REGISTRY, url)])?;
        self.add_local_services(&mut services, None)?;
        Ok(Schemas::new(&services)?)
    }

    /// As [`Self::schemas_or_local`], but a cluster without a registry is an error.
    pub(super) fn required_schemas(&self, url: Option<&str>) -> anyhow::Result<Option<Schemas>> {
        let mut services = self.services_beside_brokers(&[(SCHEMA_REGISTRY, url)])?;
        self.add_local_services(&mut services, Some(SCHEMA_REGISTRY))?;
        Ok(Schemas::new(&services)?)
    }

    /// How to reach the cluster and its HTTP services. `defaults` are properties of the Kafka client.
    pub(super) fn endpoints(&self, defaults: &[(&str, &str)], urls: &UrlFlags<'_>) -> Result<Endpoints, ConfigError> {
        Ok(Endpoints { kafka: self.client(defaults)?, services: self.services_beside_brokers(urls)? })
    }

    /// As [`Self::endpoints`], for a command that works on one service, and uses the brokers only if that service
    /// reports their cluster ID.
    pub(super) fn service_endpoints(&self, prefix: &str, urls: &UrlFlags<'_>) -> anyhow::Result<Endpoints> {
        let mut endpoints = Endpoints { kafka: self.client(&[])?, services: self.services(urls)? };
        self.add_local_services(&mut endpoints.services, Some(prefix))?;
        Ok(endpoints)
    }

    fn client(&self, defaults: &[(&str, &str)]) -> Result<ClientConfig, ConfigError> {
        let mut config = ClientConfig::default();
        self.apply(defaults, |key, value| config.set(key, value))?;
        Ok(config)
    }

    /// Whether the command line specifies the URL of the service with this prefix.
    pub(super) fn overrides_url(&self, prefix: &str, urls: &UrlFlags<'_>) -> bool {
        urls.iter().any(|(service, url)| *service == prefix && url.is_some())
            || self.properties.iter().any(|(key, _)| key.strip_prefix(prefix) == Some("url"))
    }

    /// The properties for clients of HTTP services.
    fn services(&self, urls: &UrlFlags<'_>) -> Result<BTreeMap<String, String>, ConfigError> {
        let mut found = BTreeMap::new();
        let providers = client_file::providers(self.file()?, &self.properties)?;
        let mut insert = |key: &str, value: &str| {
            found.insert(with_service_prefix(key).to_owned(), value.to_owned());
            Ok(())
        };
        let mut add = |key: &str, value: &str| {
            if is_service_property(key) { providers.set(key, value, &mut insert) } else { Ok(()) }
        };
        // A URL on the command line gets credentials only from a file or profile that is named there too.
        let is_named = self.source.profile.is_some() || self.source.command_config.is_some();
        let applies = |key: &str| {
            let key = with_service_prefix(key);
            is_named || !SERVICES.iter().any(|s| key.starts_with(s.prefix) && self.overrides_url(s.prefix, urls))
        };
        if let Some(path) = self.file()? {
            client_file::apply_shared(path, |key, value| if applies(key) { add(key, value) } else { Ok(()) })?;
        }
        self.properties.iter().try_for_each(|(key, value)| add(key, value))?;
        found.extend(urls.iter().filter_map(|&(prefix, url)| Some((format!("{prefix}url"), url?.to_owned()))));
        Ok(found)
    }

    /// Completes a shell line of `ottla` commands for the same cluster. Kafka's tools have no default address.
    pub(super) fn complete(&self, line: &str) -> String {
        let profile = self.profile().ok().flatten().map(|profile| format!(" --profile {}", profile.name));
        let file = self.file().ok().flatten().map(|file| format!(" --command-config {}", file.display()));
        let complete = |command: &str| {
            let command = command.trim();
            let is_own = !command.starts_with("ottla kafka-");
            let source = profile.as_deref().filter(|_| is_own).or(file.as_deref()).unwrap_or_default();
            let has_property = self.properties.iter().any(|(key, _)| key == "bootstrap.servers");
            let is_default = self.bootstrap_server.is_none() && !has_property && is_own;
            let server =
                if is_default { String::new() } else { format!(" --bootstrap-server {}", self.bootstrap_server()) };
            match command.starts_with("ottla ") && (!is_own || connects(command)) {
                true => format!("{command}{server}{source}"),
                false => command.to_owned(),
            }
        };
        line.split("&&").map(complete).collect::<Vec<_>>().join(" && ")
    }

    /// Awaits the first connection, and announces a long wait for it.
    pub(super) async fn announced<T>(&self, connecting: impl Future<Output = T>) -> T {
        announced(|| format!("a broker at {}", self.bootstrap_server()), connecting).await
    }
}

/// Whether an `ottla` command line accepts the flags of [`ConnectArgs`].
fn connects(line: &str) -> bool {
    let program = <crate::Ottla as clap::CommandFactory>::command();
    let mut words = line.split_whitespace().skip(1);
    let path = std::iter::successors(Some(&program), |command| command.find_subcommand(words.next()?));
    path.flat_map(clap::Command::get_arguments).any(|flag| flag.get_long() == Some("bootstrap-server"))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The commands in the string literals of a source file, with `1` for each variable.
    fn commands_in(source: &str) -> Vec<String> {
        let mut commands = Vec::new();
        for literal in source.split('"').filter(|literal| literal.starts_with("ottla ")) {
            let value = |word| match word {
                "{unregister}" => "",
                "{property}" => "a=1",
                "{KEY}=false" => "a=false",
                "NODE" | "N" => "1",
                word if word.starts_with('{') => "1",
                word => word,
            };
            let lines = literal.split("\\n").flat_map(|line| line.split("&&"));
            commands.extend(lines.map(|line| line.split_whitespace().map(value).collect::<Vec<_>>().join(" ")));
        }
        commands.retain(|command| command.starts_with("ottla "));
        commands
    }

    #[test]
    fn every_command_that_doctor_prints_is_valid() {
        use clap::Parser as _;
        use ottla_env::fs;

        let checks = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("../admin/src/doctor/checks");
        let files = fs::read_dir(&checks).unwrap().into_iter().map(|file| checks.join(file.name));
        let sources = files.chain([checks.with_extension("rs")]).map(|file| fs::read_to_string(file).unwrap());
        let commands: Vec<_> = sources.flat_map(|source| commands_in(&source)).collect();
        assert!(commands.len() > 25, "{commands:?}");
        let mut args = ConnectArgs { bootstrap_server: Some("a:1".to_owned()), ..ConnectArgs::default() };
        args.source.command_config = Some("c".into());
        let is_valid = |line: &String| match line.split(' ').nth(1).and_then(ottla_tools::find) {
            // A tool rejects an invalid flag before it reaches `--help`.
            Some(tool) => {
                let words: Vec<_> = line.split(' ').skip(2).chain(["--help"]).map(Into::into).collect();
                tool.run(&words).unwrap() == std::process::ExitCode::SUCCESS
            }
            None => crate::Ottla::try_parse_from(line.split(' ')).is_ok(),
        };
        let invalid: Vec<_> = commands.iter().map(|line| args.complete(line)).filter(|line| !is_valid(line)).collect();
        assert!(invalid.is_empty(), "{invalid:#?}");
    }

    #[test]
    fn commands_of_hints_reach_the_same_cluster() {
        let mut args = ConnectArgs::default();
        let line = "ottla topic list && ottla kafka-topics --list && ss -ltn";
        assert!(args.complete(line).starts_with("ottla topic list && ottla kafka-topics --list --bootstrap-server "));
        args.bootstrap_server = Some("a:1".to_owned());
        args.source.command_config = Some("c".into());
        assert_eq!(args.complete("ottla topic list"), "ottla topic list --bootstrap-server a:1 --command-config c");
    }
}
