//! Derives the properties file of a new node from the settings of an existing one. Pure.
//!
//! Every setting is copied unless it is specific to one node. A setting that cannot be copied is an error, or a warning
//! if the node is safe without it.

use std::collections::BTreeMap;
use std::path::Path;

use anyhow::{Context as _, bail, ensure};
use ottla_admin::voters::AUTO_JOIN;
use ottla_metadata::config::Settings;
use ottla_metadata::config::listeners::Address;
use ottla_metadata::config::settings::has_reference;
use ottla_tools::mismatch;

use super::{Overrides, Template};
use crate::properties_file::lines;
use crate::serve::configuration::AUTO_FORMAT;

pub(super) const VOTERS: &str = "controller.quorum.voters";
pub(super) const BOOTSTRAP_SERVERS: &str = "controller.quorum.bootstrap.servers";
const RACK: &str = "broker.rack";

/// Properties of one node for which the new node has values of its own.
const REPLACED: [&str; 9] = [
    "process.roles",
    "node.id",
    "broker.id",
    RACK,
    "listeners",
    "advertised.listeners",
    "log.dir",
    "log.dirs",
    AUTO_JOIN,
];
/// Optional directories of one node.
const DIRECTORIES: [&str; 4] = ["ottla.audit.log.dir", "metadata.log.dir", "cordoned.log.dirs", "ottla.sql.state.dir"];
/// Addresses of the HTTP servers of one node. Each is also the prefix of its server's properties.
pub(super) const HTTP_LISTENERS: [&str; 4] =
    ["ottla.http.listener", "ottla.schema.registry.listener", "ottla.rest.listener", "ottla.sql.listener"];
/// Suffixes of the properties that name a file.
pub(super) const FILES: [&str; 3] = [".location", ".file", ".login.config"];

pub(super) type Properties = BTreeMap<String, String>;

pub(super) fn is_node_specific(name: &str) -> bool {
    REPLACED.contains(&name) || DIRECTORIES.contains(&name) || HTTP_LISTENERS.contains(&name)
}

/// Whether only this machine can reach a host.
pub(in crate::cli) fn is_loopback(host: &str) -> bool {
    address(host, 0).is_loopback()
}

pub(super) fn address(host: &str, port: u16) -> Address {
    Address { host: host.trim_matches(['[', ']']).to_owned(), port }
}

/// The host of `host:port` or `id@host:port`.
fn host_of(endpoint: &str) -> &str {
    let address = endpoint.trim().rsplit('@').next().unwrap_or_default();
    address.rsplit_once(':').map_or(address, |(host, _)| host)
}

/// Fails with the most similar name if a node does not read this property.
fn check_known(name: &str) -> anyhow::Result<()> {
    if name != AUTO_FORMAT {
        Settings::empty().add_flag(&format!("{name}="))?;
    }
    Ok(())
}

/// Everything that the operator must correct, so that one attempt shows all of it.
#[derive(Default)]
struct Obstacles(Vec<String>);

impl Obstacles {
    fn add(&mut self, obstacle: impl ToString) {
        self.0.push(obstacle.to_string());
    }
}

/// A node that joins a cluster.
pub(in crate::cli) struct NewNode<'a> {
    pub(in crate::cli) id: i32,
    pub(in crate::cli) host: &'a str,
    /// Port for clients; a controller listens on the next one.
    pub(in crate::cli) port: u16,
    pub(in crate::cli) is_controller: bool,
    /// Whether a controller adds itself to the voters.
    pub(in crate::cli) auto_join: bool,
    /// Directory of the node on its machine.
    pub(in crate::cli) dir: &'a Path,
    /// Properties that name a file in `dir`, with the file names.
    pub(in crate::cli) files: &'a [(&'a str, &'a str)],
    pub(in crate::cli) overrides: &'a Overrides,
}

impl NewNode<'_> {
    /// Returns the validated text of `server.properties`, and warnings for the operator.
    pub(in crate::cli) fn properties(&self, template: &Template) -> anyhow::Result<(String, Vec<String>)> {
        let mut obstacles = Obstacles::default();
        let mut own = self.own(template, &mut obstacles)?;
        self.check_quorum(|name| own.get(name).map(String::as_str).or_else(|| template.get(name)), &mut obstacles);
        let mut notes = template.notes.clone();
        self.add_services(template, &mut own, &mut notes);
        let copied = self.copied(template, &own, &mut notes, &mut obstacles);
        match &obstacles.0[..] {
            [] => {}
            [only] => bail!("{only}"),
            all => bail!("the node cannot be configured for {} reasons:\n- {}", all.len(), all.join("\n- ")),
        }
        let changed = self.overrides.set.iter().filter(|(name, value)| template.get(name) != Some(value.trim()));
        for name in changed.map(|(name, _)| name).chain(&self.overrides.unset) {
            if mismatch::is_compared(name) || name == mismatch::AUTHORIZER {
                notes.push(format!(
                    "warning: {name} must be the same on all brokers, or this node can delete, reject or expose records"
                ));
            }
        }
        let text = format!("# Settings of this node.\n{}\n# Copied from the cluster.\n{}", lines(&own), lines(&copied));
        super::config(&text).context("the new node cannot use these settings; change them with --set or --unset")?;
        Ok((text, notes))
    }

    fn own(&self, template: &Template, obstacles: &mut Obstacles) -> anyhow::Result<Properties> {
        let is_host = |c: char| c.is_alphanumeric() || "-_.:[]%".contains(c);
        ensure!(!self.host.is_empty() && self.host.chars().all(is_host), "--host is not a host name or an IP address");
        let dir = self.dir.to_str().filter(|dir| !dir.contains(','));
        let dir = dir.context("the directory path must be UTF-8 without commas")?;
        let roles = if self.is_controller { "broker,controller" } else { "broker" };
        let mut own = vec![("process.roles", roles.to_owned()), ("node.id", self.id.to_string())];
        let is_set = |name: &str| self.overrides.set.iter().any(|(key, _)| key == name);
        if !is_set("log.dir") {
            own.push(("log.dirs", format!("{dir}/data")));
        }
        if !is_set("listeners") || !is_set("advertised.listeners") {
            match self.listeners(template) {
                Ok(listeners) => own.extend(listeners),
                Err(error) => obstacles.add(error),
            }
        }
        own.extend(self.files.iter().map(|(name, file)| (*name, format!("{dir}/{file}"))));
        own.extend(self.overrides.rack.clone().map(|rack| (RACK, rack)));
        if self.is_controller && (self.auto_join || template.get(AUTO_JOIN) == Some("true")) {
            own.push((AUTO_JOIN, "true".to_owned()));
        }
        own.retain(|(name, _)| !self.is_unset(name));
        for (name, value) in &self.overrides.set {
            if ["node.id", "broker.id", "process.roles"].contains(&name.as_str()) {
                obstacles.add(format!("--set {name}: use --node and --controller instead"));
            } else if !template.values.contains_key(name)
                && let Err(error) = check_known(name)
            {
                obstacles.add(format!("{error:#}"));
            }
            own.push((name, value.clone()));
        }
        let own: Properties = own.into_iter().map(|(name, value)| (name.to_owned(), value)).collect();
        if let Some(rack) = template.get(RACK).filter(|_| !own.contains_key(RACK) && !self.is_unset(RACK)) {
            obstacles.add(format!(
                "the cluster uses racks, such as {RACK}={rack}: specify the rack of the new node with --rack"
            ));
        }
        Ok(own)
    }

    pub(super) fn is_unset(&self, name: &str) -> bool {
        self.overrides.unset.iter().any(|unset| unset == name)
    }

    /// The listeners have the names of the existing node's, and bind all interfaces only if that node does.
    fn listeners(&self, template: &Template) -> anyhow::Result<[(&'static str, String); 2]> {
        let controllers = template.get("controller.listener.names").unwrap_or("CONTROLLER");
        let controllers: Vec<&str> = controllers.split(',').map(str::trim).collect();
        let existing = template.get("listeners").unwrap_or("PLAINTEXT://:9092");
        let named = existing.split(',').filter_map(|listener| listener.trim().split_once("://"));
        let of_broker = named.filter(|(name, _)| !controllers.iter().any(|other| other.eq_ignore_ascii_case(name)));
        let [(name, endpoint)] = of_broker.collect::<Vec<_>>()[..] else {
            bail!(
                "the brokers have the listeners {existing}, but --port configures only one: add --set listeners=… \
                 and --set advertised.listeners=…"
            );
        };
        let advertised = address(self.host, self.port);
        let bind =
            if address(host_of(endpoint), 0).is_wildcard() { address("", self.port) } else { advertised.clone() };
        let controller = match controllers.first().filter(|_| self.is_controller) {
            Some(name) => {
                let port = self.port.checked_add(1).context("--port leaves no port for the controller")?;
                format!(",{name}://{}", address(self.host, port))
            }
            None => String::new(),
        };
        let list = |address: Address| format!("{name}://{address}{controller}");
        Ok([("listeners", list(bind)), ("advertised.listeners", list(advertised))])
    }

    fn check_quorum<'v>(&self, get: impl Fn(&str) -> Option<&'v str>, obstacles: &mut Obstacles) {
        let Some(controllers) = get(VOTERS).or_else(|| get(BOOTSTRAP_SERVERS)) else {
            return obstacles.add("the cluster did not return its controllers");
        };
        if !is_loopback(self.host) && controllers.split(',').map(host_of).all(is_loopback) {
            obstacles.add(format!(
                "the controllers have the address {controllers}, which {} cannot reach: on the other nodes, use a \
                 reachable host name in `listeners`, `advertised.listeners` and `{}`, and restart them",
                self.host,
                if get(VOTERS).is_some() { VOTERS } else { BOOTSTRAP_SERVERS }
            ));
        }
        if self.is_controller && get(VOTERS).is_some() {
            obstacles.add(format!(
                "the voters are fixed by {VOTERS}; omit --controller, or upgrade kraft.version to 1 first (ottla \
                 kafka-features --bootstrap-server HOST:PORT upgrade --feature kraft.version=1)"
            ));
        }
    }

    fn copied(
        &self,
        template: &Template,
        own: &Properties,
        notes: &mut Vec<String>,
        obstacles: &mut Obstacles,
    ) -> Properties {
        for name in self.overrides.unset.iter().filter(|n| !template.values.contains_key(*n) && *n != AUTO_JOIN) {
            obstacles.add(format!("--unset {name}: the existing node does not set this property"));
        }
        let (mut copied, mut references) = (Properties::new(), Vec::new());
        let [mut hidden, mut keys, mut specific, mut unknown, mut files] = [const { Vec::<&str>::new() }; 5];
        for (name, value) in &template.values {
            let is_of_disabled_server = HTTP_LISTENERS.iter().any(|s| name.starts_with(s) && !own.contains_key(*s));
            match value {
                _ if own.contains_key(name) || REPLACED.contains(&name.as_str()) || self.is_unset(name) => {}
                _ if is_node_specific(name) || is_of_disabled_server => specific.push(name),
                Some(value) if has_reference(value) => {
                    references.push(name.as_str());
                    copied.insert(name.clone(), value.clone());
                }
                _ if name.ends_with("ssl.keystore.key") => keys.push(name),
                None if check_known(name).is_err() => unknown.push(name),
                None => hidden.push(name),
                Some(value) => {
                    files.extend(FILES.iter().any(|suffix| name.ends_with(suffix)).then_some(name.as_str()));
                    copied.insert(name.clone(), value.clone());
                }
            }
        }
        if !keys.is_empty() {
            obstacles.add(format!("private keys are not copied: use --set or --unset for {}", keys.join(", ")));
        }
        let (dynamic, of_file) = hidden.into_iter().partition(|name| template.dynamic.contains(*name));
        let for_file = match template.has_file {
            true => "because the file of --from-file does not set them",
            false => "or pass a broker's properties file to `ottla cluster join` with --from-file",
        };
        let for_dynamic = "or use --from-broker with a broker that has no dynamic value for them";
        let hidden: [(Vec<&str>, _); 2] = [(of_file, for_file), (dynamic, for_dynamic)];
        for (names, alternative) in hidden.into_iter().filter(|(names, _)| !names.is_empty()) {
            let names = names.join(", ");
            obstacles
                .add(format!("the cluster hides the values of {names}: set each with --set KEY=VALUE, {alternative}"));
        }
        let lists = [
            ("not copied because they are specific to one node (use --set to add them)", specific),
            ("not copied because they are unknown and their values are hidden", unknown),
            ("these properties refer to files that must exist on the new machine", files),
            ("config providers must supply the values of these properties on the new machine", references),
        ];
        let lists = lists.into_iter().filter(|(_, names)| !names.is_empty());
        notes.extend(lists.map(|(reason, names)| format!("{reason}: {}", names.join(", "))));
        copied
    }
}
