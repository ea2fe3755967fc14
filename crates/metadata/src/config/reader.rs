//! [`Reader`]: reads typed values from [`Settings`] and collects all problems.

use ottla_config::secrets::PROVIDER_SUFFIXES;

use crate::config::broker;
use crate::config::listeners::HttpListener;
use crate::config::of_listener;
use crate::config::row::{Row, Served};
use crate::config::settings::{Origin, Setting, Settings, has_reference, is_prefixed};
use crate::config::suggest::Hint;
use crate::config::value::Value;
use crate::config::warning::{CONFIGURATION_REMARK, UNKNOWN_PROPERTY, Warning};

/// Problems and warnings of a configuration.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Findings {
    /// Problems that prevent the start.
    pub(crate) problems: Vec<String>,
    /// Warnings.
    pub(crate) warnings: Vec<Warning>,
}

/// Properties that are set to other values than their defaults, and have no effect.
#[derive(Debug, Default)]
struct Ignored {
    unserved: Vec<&'static str>,
    /// With the reasons.
    unneeded: Vec<String>,
}

/// Reads typed values from settings.
#[derive(Debug)]
pub(crate) struct Reader<'s> {
    pub(crate) settings: &'s Settings,
    pub(crate) findings: Findings,
}

impl<'s> Reader<'s> {
    /// Checks every setting against its row.
    pub(crate) fn new(settings: &'s Settings) -> Self {
        let mut reader = Self::quiet(settings);
        settings.remarks().iter().for_each(|remark| reader.warn(CONFIGURATION_REMARK, "", remark.clone()));
        let mut ignored = Ignored::default();
        let is_unresolved = !settings.is_resolved && !reader.list("config.providers").is_empty();
        for (key, setting) in settings.iter() {
            match broker::row(key) {
                _ if is_unresolved && has_reference(&setting.value) => {
                    reader.problem(format!("{}: this program does not resolve config providers", reader.at(key)));
                }
                Some(row) => reader.check(key, row, setting, &mut ignored),
                None if is_prefixed(key) || reader.is_of_remote_storage(key) => {
                    reader.check_prefixed(key, setting, &mut ignored)
                }
                None if key.starts_with("ottla.policy.") => {
                    let remedy = "a topic policy is enforced only if it is set for the cluster with kafka-configs";
                    reader.warn(UNKNOWN_PROPERTY, key, format!("{}: ignoring `{key}`: {remedy}", setting.origin));
                }
                None => {
                    let hint = Hint::for_broker(key);
                    let origin = &setting.origin;
                    reader.warn(UNKNOWN_PROPERTY, key, format!("{origin}: ignoring unknown property `{key}`{hint}"));
                }
            }
        }
        if !ignored.unserved.is_empty() {
            reader.warn(
                "unsupported_properties",
                "",
                format!("ignoring properties that are not supported yet: {}", ignored.unserved.join(", ")),
            );
        }
        if !ignored.unneeded.is_empty() {
            reader.warn(
                "unneeded_properties",
                "",
                format!("ignoring properties that Ottla does not need: {}", ignored.unneeded.join("; ")),
            );
        }
        reader
    }

    /// Creates a reader for settings that are already checked.
    pub(crate) fn quiet(settings: &'s Settings) -> Self {
        Self { settings, findings: Findings::default() }
    }

    fn check(&mut self, key: &str, row: &'static Row, setting: &Setting, ignored: &mut Ignored) {
        let origin = &setting.origin;
        if let Err(invalid) = row.parse(&setting.value) {
            return self.problem(format!("{origin}: {invalid}"));
        }
        match row.served {
            Served::Yes { .. } | Served::Moot => {}
            _ if row.is_default(&setting.value) => {}
            // Nobody has chosen a default, so it needs no warning.
            Served::Warn | Served::Unneeded(_) if self.settings.is_default(key) => {}
            Served::Warn => ignored.unserved.push(row.name),
            Served::Unneeded(reason) => ignored.unneeded.push(format!("{} ({reason})", row.name)),
            Served::Refuse(sentence) => self.problem(format!("{origin}: `{key}`: {sentence}")),
        }
    }

    /// Checks properties of one listener, such as `listener.name.external.ssl.keystore.location`, and of plugins.
    fn check_prefixed(&mut self, key: &str, setting: &Setting, ignored: &mut Ignored) {
        match of_listener::row(key) {
            Some(row) if of_listener::listener_of(key).is_some_and(|name| !self.uses_listener(name)) => {
                let known = self.findings.problems.len();
                self.check(key, row, setting, ignored);
                for problem in self.findings.problems.split_off(known) {
                    self.warn(CONFIGURATION_REMARK, key, format!("{problem} (this node has no such listener)"));
                }
            }
            Some(row) => self.check(key, row, setting, ignored),
            None if self.is_of_remote_storage(key) => {}
            None if key.starts_with("config.providers.") && PROVIDER_SUFFIXES.iter().any(|end| key.ends_with(end)) => {}
            None => self.warn(
                UNKNOWN_PROPERTY,
                key,
                format!("{}: `{key}` is not supported yet and has no effect", setting.origin),
            ),
        }
    }

    /// Whether the node has a listener, or connects to the controllers through it.
    fn uses_listener(&self, name: &str) -> bool {
        let mut named = self.list("listeners").into_iter().chain(self.list("controller.listener.names"));
        named.any(|item| item.split("://").next().is_some_and(|own| own.trim().eq_ignore_ascii_case(name)))
    }

    /// Whether the key belongs to the remote storage manager or to the remote log metadata manager. They check it.
    fn is_of_remote_storage(&self, key: &str) -> bool {
        let prefixes = ["remote.log.storage.manager.impl.prefix", "remote.log.metadata.manager.impl.prefix"];
        self.boolean("remote.log.storage.system.enable")
            && prefixes.iter().any(|prefix| key.starts_with(&self.string(prefix)))
    }

    pub(crate) fn problem(&mut self, sentence: String) {
        self.findings.problems.push(sentence);
    }

    pub(crate) fn warn(&mut self, code: &'static str, property: &str, sentence: String) {
        self.findings.warnings.push((code, property.to_owned(), sentence));
    }

    /// The start of a message about a property: `` server.properties:3: `key` ``, or `` `key` `` for a default.
    pub(crate) fn at(&self, key: &str) -> String {
        match self.settings.get(key) {
            Some(setting) => format!("{}: `{key}`", setting.origin),
            None => format!("`{key}`"),
        }
    }

    pub(crate) fn is_set(&self, key: &str) -> bool {
        self.settings.get(key).is_some()
    }

    /// The value that is set, else the default. Invalid values have been reported before.
    fn value(&self, key: &'static str) -> Option<Value> {
        let row = broker::row(key).expect("only keys of the table are asked for");
        let set = self.settings.get(key).and_then(|setting| row.parse(&setting.value).ok());
        // A default, such as the empty list of voters, need not pass the check.
        set.or_else(|| row.parse_type(row.default?).ok())
    }

    /// A number that may be absent.
    pub(crate) fn maybe_number(&self, key: &'static str) -> Option<i64> {
        match self.value(key) {
            Some(Value::Whole(n)) => Some(n),
            _ => None,
        }
    }

    /// A number that can only be set dynamically. As in Kafka, the value of a properties file is ignored.
    pub(crate) fn dynamic_number(&self, key: &'static str) -> Option<i64> {
        let is_dynamic = |setting: &&Setting| matches!(setting.origin, Origin::Dynamic { .. });
        let setting = self.settings.get(key).filter(is_dynamic)?;
        match broker::dynamic_row(key)?.parse(&setting.value) {
            Ok(Value::Whole(n)) => Some(n),
            Ok(_) | Err(_) => None,
        }
    }

    /// A number. Its type in the table guarantees the range of `N`.
    pub(crate) fn number<N: TryFrom<i64>>(&self, key: &'static str) -> N {
        // Kafka's table has no lower bound for some counts; a negative count means zero.
        N::try_from(self.signed(key)).or_else(|_| N::try_from(0)).ok().expect("every number type has a zero")
    }

    /// A number without a declared default.
    pub(crate) fn number_or<N: TryFrom<i64>>(&self, key: &'static str, unset: N) -> N {
        self.maybe_number(key).and_then(|number| N::try_from(number).ok()).unwrap_or(unset)
    }

    /// The size of a socket's buffer. `None` leaves it to the system: for the default and for -1.
    pub(crate) fn buffer(&self, key: &'static str) -> Option<usize> {
        let default = broker::row(key)?.default?.parse().ok();
        usize::try_from(self.signed(key)).ok().filter(|size| Some(*size) != default)
    }

    /// A number whose negative values have a meaning.
    pub(crate) fn signed(&self, key: &'static str) -> i64 {
        self.maybe_number(key).expect("the table has a default for it")
    }

    pub(crate) fn double(&self, key: &'static str) -> f64 {
        match self.value(key) {
            Some(Value::Double(number)) => number,
            _ => 0.0,
        }
    }

    pub(crate) fn boolean(&self, key: &'static str) -> bool {
        matches!(self.value(key), Some(Value::Boolean(true)))
    }

    pub(crate) fn text(&self, key: &'static str) -> Option<String> {
        match self.value(key) {
            Some(Value::Text(text)) => Some(text),
            _ => None,
        }
    }

    /// The listener of an HTTP server; none if it is empty.
    pub(crate) fn http_listener(&self, key: &'static str) -> Option<HttpListener> {
        HttpListener::parse(self.text(key)?.trim())
    }

    /// A text that is empty if it is not set.
    pub(crate) fn string(&self, key: &'static str) -> String {
        self.text(key).unwrap_or_default()
    }

    /// Texts separated by semicolons, because they may contain commas.
    pub(crate) fn parts(&self, key: &'static str) -> Vec<String> {
        let text = self.string(key);
        text.split(';').map(str::trim).filter(|part| !part.is_empty()).map(str::to_owned).collect()
    }

    pub(crate) fn list(&self, key: &'static str) -> Vec<String> {
        match self.value(key) {
            Some(Value::List(items)) => items,
            _ => Vec::new(),
        }
    }
}
