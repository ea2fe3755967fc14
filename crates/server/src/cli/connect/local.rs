//! Decides when a command may use the default ports on localhost.
//!
//! They belong to one cluster. A command that names any other address must therefore name all that it needs.

use std::collections::BTreeMap;

use anyhow::bail;
use ottla_admin::endpoints::without_credentials;
use ottla_client::config::ConfigError;

use super::{ConnectArgs, UrlFlags};
use crate::cli::servers::{SERVICES, Service};

const BROKER_PORT: u16 = 9092;

/// The port of a `HOST:PORT` on localhost.
fn local_port(address: &str) -> Option<u16> {
    let (host, port) = address.rsplit_once(':')?;
    ["localhost", "127.0.0.1", "[::1]"]
        .iter()
        .any(|local| host.eq_ignore_ascii_case(local))
        .then(|| port.parse().ok())?
}

/// Whether comma-separated addresses or URLs are all on localhost, and one of them has this port.
fn is_default(list: &str, port: u16) -> bool {
    let port_of = |entry: &str| local_port(without_credentials(entry.trim()).split('/').nth(2)?);
    let ports: Option<Vec<u16>> = list.split(',').filter(|entry| !entry.trim().is_empty()).map(port_of).collect();
    ports.is_some_and(|ports| ports.contains(&port))
}

/// Whether these are the brokers to which the default ports on localhost belong.
pub(in crate::cli) fn are_default_brokers(list: &str) -> bool {
    is_default(list, BROKER_PORT)
}

/// Whether the properties have a URL for the service other than its default.
fn is_elsewhere(service: &Service, properties: &BTreeMap<String, String>) -> bool {
    properties.get(&service.url_key()).is_some_and(|urls| !is_default(urls, service.port))
}

impl ConnectArgs {
    /// As [`Self::services`], for a command that uses the services in `urls` together with the brokers.
    pub(super) fn services_beside_brokers(&self, urls: &UrlFlags<'_>) -> Result<BTreeMap<String, String>, ConfigError> {
        let services = self.services(urls)?;
        let mut used = SERVICES.iter().filter(|service| urls.iter().any(|(prefix, _)| *prefix == service.prefix));
        if self.profile()?.is_none()
            && self.named_brokers().is_none()
            && let Some(service) = used.find(|service| is_elsewhere(service, &services))
        {
            return Err(ConfigError::Conflict(format!(
                "the {} is not at its default address, so the brokers on localhost may belong to another cluster: add \
                 --bootstrap-server HOST:PORT, or use a profile",
                service.name
            )));
        }
        Ok(services)
    }

    /// Gives each service without a URL its default port on localhost, if the command is for the cluster there. The
    /// service with the prefix `required` must have a URL in the end.
    pub(in crate::cli) fn add_local_services(
        &self,
        services: &mut BTreeMap<String, String>,
        required: Option<&str>,
    ) -> anyhow::Result<()> {
        let other = match self.named_brokers() {
            Some(_) => {
                let brokers = self.bootstrap_server();
                (!are_default_brokers(&brokers)).then(|| format!("the brokers at {brokers}"))
            }
            None => {
                SERVICES.iter().find(|service| is_elsewhere(service, services)).map(|it| format!("this {}", it.name))
            }
        };
        for service in &SERVICES {
            let (key, is_required) = (service.url_key(), required == Some(service.prefix));
            match (self.profile()?, &other) {
                _ if services.contains_key(&key) => {}
                (None, None) => {
                    // A default address gets no credentials, because the user has not named it.
                    services.retain(|name, _| !name.starts_with(service.prefix));
                    services.insert(key, format!("http://localhost:{}", service.port));
                }
                _ if !is_required => {}
                (Some(profile), _) => {
                    bail!("profile {0} has no {key}: add it with `ottla profile set {0} {key}=URL`", profile.name)
                }
                (None, Some(other)) => bail!(
                    "no {} is specified for {other}, and the one on localhost may belong to another cluster: add {}, \
                     or use a profile",
                    service.name,
                    service.usage
                ),
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::is_default;

    #[test]
    fn only_the_default_port_on_localhost_is_the_default() {
        for list in ["localhost:9092", "[::1]:9092", "127.0.0.1:9192, LOCALHOST:9092,", "https://u:p@localhost:9092/a"]
        {
            assert!(is_default(list, 9092), "{list}");
        }
        for list in ["", "a:9092", "localhost:9192", "a:9092,localhost:9092", "http://localhost:9092@a", "localhost"] {
            assert!(!is_default(list, 9092), "{list}");
        }
    }
}
