//! [`Audit`]: the audit log, as lines of JSON in a file or as records of a topic.
//!
//! The console writes a line before an action begins, and a line with its outcome. Without the first line it refuses
//! the action.

use std::fmt::Display;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use hyper::StatusCode;
use ottla_actions::Fault;
use ottla_actions::catalog::{Action, without_secrets};
use ottla_actions::parameters::{Arguments, Kind, Parameter};
use ottla_client::{ClientConfig, Cluster, Producer, ProducerConfig, ProducerRecord};
use ottla_config::secrets::{HIDDEN, Secrets, is_secret, secret_at};
use ottla_env::{fs, task, time};
use parking_lot::Mutex;
use serde_json::{Map, Value, json};

use super::config::ConsoleConfig;

/// Most bytes of a text in a line.
const LONGEST: usize = 8 << 10;
/// Properties of the producer. Users wait until the record is written.
const PATIENCE: [(&str, &str); 3] =
    [("max.block.ms", "8000"), ("request.timeout.ms", "4000"), ("delivery.timeout.ms", "8000")];
const WAIT: Duration = Duration::from_secs(10);

/// The audit log. Without a file and a topic, the console writes the lines to its own log.
pub(crate) struct Audit {
    /// The path. The lock keeps the lines apart.
    file: Option<Arc<Mutex<String>>>,
    topic: Option<(String, Producer)>,
}

impl Audit {
    /// Opens the log that the properties name.
    pub(crate) fn open(config: &ConsoleConfig) -> io::Result<Self> {
        let file = Some(&config.audit_file).filter(|path| !path.is_empty());
        if let Some(path) = file {
            append(path, b"")?;
        }
        let wanted = |name: &str| config.audit_cluster.is_empty() || config.audit_cluster == name;
        let mut clusters = config.clusters();
        let topic = match clusters.find(|(name, _)| !config.audit_topic.is_empty() && wanted(name)) {
            Some((_, cluster)) => Some((config.audit_topic.clone(), producer(&cluster.client)?)),
            None => None,
        };
        Ok(Self { file: file.map(|path| Arc::new(Mutex::new(path.clone()))), topic })
    }

    /// Adds a line, and returns when it is durable.
    pub(crate) async fn write(&self, entry: &Value) -> Result<(), Fault> {
        let line = entry.to_string();
        if let Some(file) = &self.file {
            let (file, line) = (Arc::clone(file), format!("{line}\n"));
            task::blocking("audit", move || append(&file.lock(), line.as_bytes())).await.map_err(unwritten)?;
        }
        if let Some((topic, producer)) = &self.topic {
            let written = async {
                producer.send(ProducerRecord::new(topic, line.as_bytes())).await?.wait().await?;
                Ok::<_, ottla_client::Error>(())
            };
            time::timeout(WAIT, written).await.map_err(|_| unwritten("timed out"))?.map_err(unwritten)?;
        }
        if self.file.is_none() && self.topic.is_none() {
            tracing::info!(event = "console_audit", entry = line, "a console user is modifying a cluster");
        }
        Ok(())
    }
}

fn unwritten(cause: impl Display) -> Fault {
    let reason = format!("the change was rejected because the audit log cannot be written: {cause}");
    Fault::new(StatusCode::SERVICE_UNAVAILABLE, reason)
}

fn producer(client: &ClientConfig) -> io::Result<Producer> {
    let mut config = ProducerConfig { client: client.clone(), ..ProducerConfig::default() };
    PATIENCE.iter().try_for_each(|(name, value)| config.set(name, value)).map_err(io::Error::other)?;
    let cluster = Cluster::lazy(&config.client).map_err(io::Error::other)?;
    Producer::with_cluster(config, cluster).map_err(io::Error::other)
}

/// Adds bytes to a file. Opens the file each time, because another program may have renamed it.
fn append(path: &str, bytes: &[u8]) -> io::Result<()> {
    let is_new = !fs::exists(path);
    let file = fs::File::create(path)?;
    if is_new {
        fs::make_private(path)?;
    }
    file.write_all_at(bytes, file.len()?)?;
    file.sync_data()
}

/// The arguments of an action without its secrets.
pub(crate) fn shown(action: &Action, arguments: &Arguments, secrets: &Secrets) -> Value {
    let mut values = arguments.values().clone();
    // A plan is a digest of the arguments, from which a weak password in them could be guessed.
    values.remove("plan");
    let mut shown = of_all(action.parameters, &values);
    if let Some(config) = shown.get_mut("config").filter(|config| config.is_object()) {
        *config = without_secrets(config, secrets);
    }
    // A variable can stand for any part of a statement, such as a password.
    if let Some(Value::Object(variables)) = shown.get_mut("variables") {
        variables.values_mut().for_each(|value| *value = json!(HIDDEN));
    }
    shown
}

fn of_all(parameters: &[Parameter], values: &Map<String, Value>) -> Value {
    let one = |(name, value): (&String, &Value)| {
        let kind = parameters.iter().find(|parameter| parameter.name() == name).map(Parameter::kind);
        (name.clone(), of_one(kind, value))
    };
    Value::Object(values.iter().map(one).collect())
}

fn of_one(kind: Option<Kind>, value: &Value) -> Value {
    match (kind, value) {
        (Some(Kind::Secret) | None, _) => json!(HIDDEN),
        (Some(Kind::Map), Value::Object(entries)) => {
            let entry = |(name, value): (&String, &Value)| {
                let is_secret = is_secret(name, value.as_str().unwrap_or_default());
                (name.clone(), if is_secret { json!(HIDDEN) } else { of_text(value) })
            };
            Value::Object(entries.iter().map(entry).collect())
        }
        (Some(Kind::Objects(parameters, _)), Value::Array(objects)) => objects
            .iter()
            .map(|object| object.as_object().map_or(Value::Null, |object| of_all(parameters, object)))
            .collect(),
        (_, Value::Array(values)) => values.iter().map(of_text).collect(),
        (_, value) => of_text(value),
    }
}

/// A text up to its first possible secret, such as a statement with the password of a connector.
fn of_text(value: &Value) -> Value {
    let Some(text) = value.as_str() else { return value.clone() };
    let end = secret_at(text).into_iter().chain(private_part_at(text)).fold(text.len().min(LONGEST), usize::min);
    let end = (0..=end).rev().find(|end| text.is_char_boundary(*end)).unwrap_or_default();
    match text.split_at(end) {
        (_, "") => value.clone(),
        (start, _) if end == LONGEST => json!(format!("{start}…")),
        (start, _) => json!(format!("{start}{HIDDEN}")),
    }
}

/// Position of the first connector properties or inserted values in SQL statements.
pub(super) fn private_part_at(text: &str) -> Option<usize> {
    let lowercase = text.to_ascii_lowercase();
    let values = lowercase.match_indices("values").find_map(|(at, word)| {
        let rest = &text[at + word.len()..];
        let is_keyword = !text[..at].ends_with(|last: char| last.is_alphanumeric() || last == '_')
            && (rest.starts_with("--") || rest.starts_with(|next: char| next.is_whitespace() || "(/".contains(next)));
        is_keyword.then_some(at + word.len())
    });
    // A value can also be in a variable, or follow a misspelled keyword.
    let literal = text.find('\'').filter(|_| lowercase.contains("insert"));
    values.into_iter().chain(literal).chain(connector_properties_at(text)).min()
}

/// Position of the properties in a `CREATE CONNECTOR` statement. The console does not parse SQL, so it hides them all.
fn connector_properties_at(text: &str) -> Option<usize> {
    let text = text.to_ascii_lowercase();
    ["create", "connector", "("].iter().try_fold(0, |at, word| Some(at + text.get(at..)?.find(word)? + word.len()))
}

#[cfg(test)]
mod tests {
    use ottla_actions::catalog;

    use super::*;

    fn logged(action: &str, arguments: &Value) -> Value {
        let action = catalog::find(action).unwrap();
        shown(action, &Arguments::read(action.parameters, arguments).unwrap(), &Secrets::default())
    }

    #[test]
    fn inserted_values_are_hidden() {
        assert_eq!(of_text(&json!("INSERT INTO s VALUES ('a');")), "INSERT INTO s VALUES[hidden]");
        assert_eq!(of_text(&json!("INSERT INTO s VALUES-- first\n('a');")), "INSERT INTO s VALUES[hidden]");
        assert_eq!(of_text(&json!("DEFINE v='a'; INSERT INTO s VALUES ('${v}');")), "DEFINE v=[hidden]");
        for text in ["values-by-day", "DROP STREAM sensor_values DELETE TOPIC;"] {
            assert_eq!(of_text(&json!(text)), text);
        }
    }

    #[test]
    fn secrets_are_hidden() {
        let config = json!({ "topics": "orders", "database.password": "pw", "url": "http://ada:pw@host/x" });
        let shown = logged("configure_connector", &json!({ "connector": "c", "config": config }));
        let expected = json!({ "topics": "orders", "database.password": HIDDEN, "url": HIDDEN });
        assert_eq!(shown, json!({ "connector": "c", "config": expected }));
        let statement = "CREATE SINK CONNECTOR c WITH ('connection.password'='pw');";
        let shown = logged("run_sql", &json!({ "statements": statement }));
        assert_eq!(shown["statements"], "CREATE SINK CONNECTOR c WITH ([hidden]");
        let long = logged("run_sql", &json!({ "statements": "ä".repeat(LONGEST) }));
        assert_eq!(long["statements"].as_str().unwrap().len(), LONGEST + "…".len());
        let user = catalog::find("set_user_password").unwrap();
        assert!(user.parameters.iter().any(|parameter| matches!(parameter.kind(), Kind::Secret)));
    }

    #[test]
    fn readers_of_a_connector_see_no_passwords() {
        let config = json!({
            "topics": "tokens", "database.password": "pw", "connection.url": "jdbc:x://ada:pw@host/x",
            "http.headers": "Authorization: Bearer x", "tasks.max": "1",
        });
        let expected = json!({
            "topics": "tokens", "database.password": HIDDEN, "connection.url": HIDDEN, "http.headers": HIDDEN,
            "tasks.max": "1",
        });
        let passwords = [(String::new(), [].into())].into();
        let secrets = Secrets::of_connector(&serde_json::from_value(config.clone()).unwrap(), &passwords);
        assert_eq!(without_secrets(&config, &secrets), expected);
    }

    #[test]
    fn lines_follow_each_other() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("audit.log").display().to_string();
        append(&path, b"").unwrap();
        append(&path, b"a\n").unwrap();
        append(&path, b"b\n").unwrap();
        assert_eq!(fs::read_to_string(&path).unwrap(), "a\nb\n");
    }
}
