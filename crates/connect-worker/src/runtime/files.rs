//! Files and programs of a worker's machine that connectors may use.

use std::collections::BTreeSet;
use std::path::{Component, Path};

use ottla_client::config::{SecurityConfig, providers};
use ottla_connect_api::config::Config;
use ottla_connect_api::connector::Plugin;
#[cfg(feature = "connectors")]
use ottla_connectors::public_files;

use super::config::WorkerConfig;

/// The worker's property with the directories, separated by commas.
pub(crate) const ALLOWED: &str = "connector.allowed.paths";
/// The maximum number of truststores and schemas outside these directories that one check reads.
const MAX_PUBLIC_FILES: usize = 16;

/// Without the built-in connectors, a truststore must be in an allowed directory, like any other file.
#[cfg(not(feature = "connectors"))]
mod public_files {
    pub(super) fn named(_: &dyn super::Plugin, _: &super::Config) -> Vec<String> {
        Vec::new()
    }

    pub(super) fn has_public_content(_: &str) -> bool {
        false
    }
}

/// A file or program that a connector is not allowed to use.
#[derive(Debug)]
pub(crate) struct Refusal {
    /// The property that names it.
    pub(crate) property: String,
    pub(crate) message: String,
}

/// Refuses a connector that chooses a program, or names a file outside the allowed directories. `resolved` is `given`
/// with its references resolved. Each entry of `exempt` allows one use of a file.
pub(crate) fn check(
    worker: &WorkerConfig,
    plugin: &dyn Plugin,
    (given, resolved): (&Config, &Config),
    mut exempt: Vec<String>,
) -> Result<(), Refusal> {
    for (name, value) in &resolved.0 {
        if SecurityConfig::program(name, value).is_some_and(|path| worker.own_programs.iter().all(|own| own != path)) {
            let message = format!(
                "Connectors are not allowed to choose a program: remove {name}, or set sasl.kerberos.kinit.cmd to the \
                 same value on the worker"
            );
            return Err(Refusal { property: name.clone(), message });
        }
    }
    let (all, public) = (named(plugin, resolved), public_files::named(plugin, resolved));
    let mut verified = BTreeSet::new();
    let mut is_public = |path: &String| {
        // Any other use of the same file could overwrite it.
        let uses = |files: &[String]| files.iter().filter(|file| *file == path).count();
        let is_new = !verified.contains(path) && verified.len() < MAX_PUBLIC_FILES;
        if is_new && uses(&all) == uses(&public) && public_files::has_public_content(path) {
            verified.insert(path.clone());
        }
        verified.contains(path)
    };
    for path in all.iter().cloned() {
        if let Some(index) = exempt.iter().position(|known| *known == path) {
            exempt.swap_remove(index);
        } else if !is_below(&path, &worker.allowed_paths) && (worker.is_embedded || !is_public(&path)) {
            let source = resolved.0.iter().find(|(_, value)| value.contains(&path));
            let property = source.map_or("connector.class", |(name, _)| name).to_owned();
            // What a config provider returns may be a secret.
            let shown = if named(plugin, given).contains(&path) { path } else { format!("in {property}") };
            return Err(Refusal { property, message: not_allowed(worker, &shown) });
        }
    }
    Ok(())
}

pub(super) fn not_allowed(worker: &WorkerConfig, path: &str) -> String {
    let remedy = if worker.is_embedded {
        format!("use an absolute path, and start the server with --set ottla.connect.{ALLOWED}=DIRECTORY")
    } else {
        format!("add its directory to {ALLOWED} on the worker")
    };
    format!("Connectors are not allowed to use the file {path}: {remedy}")
}

/// The files of a connector, and those of its Kafka, schema registry and HTTP clients.
pub(super) fn named(plugin: &dyn Plugin, config: &Config) -> Vec<String> {
    let of_clients = config.0.iter().flat_map(|(name, value)| SecurityConfig::files(name, value));
    plugin.files(config).into_iter().chain(of_clients).collect()
}

/// The files that an existing connector keeps through unchanged properties. A file cannot move to another property,
/// where a keystore could become a file to copy or overwrite.
pub(super) fn kept(plugin: &dyn Plugin, old: &Config, new: &Config) -> Vec<String> {
    let (mut unchanged, before) = (old.clone(), named(plugin, old));
    unchanged.0.retain(|name, value| new.0.get(name) == Some(value));
    named(plugin, &unchanged).into_iter().filter(|path| before.contains(path)).collect()
}

pub(super) fn is_below(path: &str, allowed: &[String]) -> bool {
    let has_parent = Path::new(path).components().any(|component| component == Component::ParentDir);
    Path::new(path).is_absolute() && !has_parent && providers::is_below(path, allowed)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[cfg(feature = "connectors")]
    #[test]
    fn an_existing_connector_keeps_a_file_only_in_the_same_property() {
        let plugin = &ottla_connectors::file::FileStreamSource;
        let old = Config([("producer.override.ssl.keystore.location".to_owned(), "/keys/a".to_owned())].into());
        for (name, is_allowed) in [("topic", true), ("file", false)] {
            let mut new = old.clone();
            new.0.insert(name.to_owned(), "/keys/a".to_owned());
            let outcome = check(&WorkerConfig::default(), plugin, (&new, &new), kept(plugin, &old, &new));
            assert_eq!(outcome.is_ok(), is_allowed, "{name}");
        }
    }

    #[test]
    fn a_file_is_below_an_allowed_directory_or_refused() {
        let allowed = ["/data/in".to_owned(), "/data/out/".to_owned()];
        assert!(["/data/in/a.txt", "/data/out/b/c"].iter().all(|path| is_below(path, &allowed)));
        for refused in ["/data/inner/a", "/data/in/../secret", "data/in/a", "/etc/shadow", ""] {
            assert!(!is_below(refused, &allowed), "{refused}");
        }
        assert!(!is_below("/data/in/a.txt", &[]), "no directory is allowed by default");
    }
}
