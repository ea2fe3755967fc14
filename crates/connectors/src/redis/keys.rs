//! Keys as records: all of them first, then each that changes.
//!
//! ```text
//!   SCAN ──────────────┐
//!   notification ──> changed ──> values ──> topic
//! ```
//! Redis remembers no notification. The subscription therefore outlives failures of the connection that reads values.
//! If the subscription is lost, all keys are read again.

use std::collections::{BTreeSet, VecDeque};

use futures_util::FutureExt as _;
use ottla_connect_api::DataError;
use ottla_connect_api::connector::SourceKey;
use ottla_env::time;
use redis::Msg;
use tokio::sync::mpsc::Receiver;

use super::connection::{Connection, KEEPALIVE, Reply, command};
use super::nodes::Nodes;
use super::session::{End, Session, reconnect};
use super::settings::KeysSettings;
use super::value::{Key, Values};
use crate::capture_task::Output;
use crate::warnings;

/// Changed keys that wait to be read. Beyond them, the server keeps the notifications.
const MAX_CHANGED: usize = 100_000;
/// The classes of `notify-keyspace-events` for strings, lists, sets, hashes, sorted sets, streams and module types.
const TYPE_CLASSES: &str = "$lshztd";
/// The classes for deleted, expired and evicted keys.
const REMOVAL_CLASSES: &str = "gxe";

/// Changed keys, each once and oldest first, so that keys that change all the time do not starve the others.
#[derive(Default)]
struct Changed {
    queue: VecDeque<Key>,
    queued: BTreeSet<Key>,
}

impl Changed {
    fn add(&mut self, key: Option<Key>) {
        self.queue.extend(key.filter(|key| self.queued.insert(key.clone())));
    }

    fn remove_oldest(&mut self, count: usize) {
        self.queue.drain(..count).for_each(|key| _ = self.queued.remove(&key));
    }
}

/// Reads keys for the worker.
struct Reader {
    settings: KeysSettings,
    values: Values,
    output: Output,
    changed: Changed,
    notifications: Option<Receiver<Msg>>,
    /// The cursor of the scan, until it ends.
    cursor: Option<String>,
    /// The run ID of the server with the subscription.
    server: Option<String>,
}

/// Reads keys until the worker wants no more.
pub(super) async fn run(settings: KeysSettings, output: Output) -> Result<(), DataError> {
    let values = Values::new(settings.topic.clone(), settings.is_tolerant);
    reconnect(Reader {
        settings,
        values,
        output,
        changed: Changed::default(),
        notifications: None,
        cursor: None,
        server: None,
    })
    .await
}

/// The key in a notification, whose channel is `__keyspace@0__:KEY`.
fn key(notification: &Msg) -> Option<Key> {
    let channel: Vec<u8> = notification.get_channel().unwrap_or_default();
    let end = channel.windows(2).position(|end| end == b"_:");
    end.and_then(|end| channel.get(end + 2..)).map(<[u8]>::to_vec)
}

/// The classes that a value of `notify-keyspace-events` lacks. Fails if it disables keyspace notifications.
fn missing_classes(events: &str) -> Result<String, DataError> {
    let has = |class: char| events.contains(['A', class]);
    if !events.contains('K') {
        return Err(DataError::needs_operator(format!(
            "keyspace notifications are disabled on the server: set notify-keyspace-events to KEA instead of '{events}'"
        )));
    }
    Ok(TYPE_CLASSES.chars().chain(REMOVAL_CLASSES.chars()).filter(|class| !has(*class)).collect())
}

/// Identifies a server process. `None` without permission for INFO.
async fn run_id(connection: &mut Connection) -> Result<Option<String>, DataError> {
    let reply = connection.ask(vec![command(&[b"INFO", b"server"])]).await?.pop();
    let Some(Reply::BulkString(info)) = reply else { return Ok(None) };
    Ok(String::from_utf8_lossy(&info).lines().find_map(|line| line.strip_prefix("run_id:")).map(str::to_owned))
}

impl Session for Reader {
    fn output(&self) -> &Output {
        &self.output
    }

    async fn read(&mut self, has_read: &mut bool) -> Result<End, End> {
        let mut nodes = Nodes::new(self.settings.access.clone(), self.output.guard());
        if self.notifications.is_none() {
            let mut connection = nodes.open(0).await?;
            self.server = run_id(&mut connection).await?;
            self.notifications = Some(self.subscribe(connection).await?);
            // Notifications come already, so that no change is lost behind the scan.
            self.cursor = self.settings.has_snapshot.then(|| "0".to_owned());
        }
        self.take_notifications()?;
        let mut connection = self.connect(&mut nodes).await?;
        loop {
            self.take_notifications()?;
            if self.output.closed().now_or_never().is_some() {
                return Ok(End::Closed);
            }
            // Changes and the scan take turns, so that the scan also ends on a busy server.
            let changed: Vec<Key> = self.changed.queue.iter().take(self.settings.batch_size).cloned().collect();
            self.pass_on(&mut connection, &changed).await?;
            // After an error they stay for the next connection: nobody tells their changes again.
            self.changed.remove_oldest(changed.len());
            *has_read |= !changed.is_empty();
            if let Some(from) = &self.cursor {
                let (next, keys) = self.scan(&mut connection, from).await?;
                self.pass_on(&mut connection, &keys).await?;
                self.cursor = Some(next).filter(|next| next != "0");
                *has_read = true;
            }
            self.output.health.working();
            if self.cursor.is_none()
                && changed.is_empty()
                && let Some(notifications) = &mut self.notifications
            {
                tokio::select! {
                    () = self.output.closed() => return Ok(End::Closed),
                    notification = notifications.recv() => self.notice(notification)?,
                    () = time::sleep(KEEPALIVE) => if connection.ask(vec![command(&[b"PING"])]).await.is_err() {
                        connection = self.connect(&mut nodes).await?;
                    },
                }
            }
        }
    }
}

impl Reader {
    /// Opens the connection that reads values. Ends the subscription if the address now leads to another server.
    async fn connect(&mut self, nodes: &mut Nodes) -> Result<Connection, DataError> {
        let mut connection = nodes.open(0).await?;
        if self.server.is_some() && run_id(&mut connection).await? != self.server {
            self.take_notifications()?;
            self.notice(None)?;
        }
        Ok(connection)
    }

    /// Queues the keys of the notifications that have arrived.
    fn take_notifications(&mut self) -> Result<(), DataError> {
        while self.changed.queue.len() < MAX_CHANGED
            && let Some(notifications) = &mut self.notifications
            && let Some(notification) = tokio::task::unconstrained(notifications.recv()).now_or_never()
        {
            self.notice(notification)?;
        }
        Ok(())
    }

    /// Queues the key of a notification. `None` means that the subscription is lost.
    fn notice(&mut self, notification: Option<Msg>) -> Result<(), DataError> {
        let Some(notification) = notification else {
            self.notifications = None;
            warnings::REDIS_SUBSCRIPTION.report("");
            let lost = if self.settings.has_snapshot { "deletions" } else { "changes" };
            let cause =
                format!("the subscription has lost its connection; {lost} of keys are lost until it is restored");
            return Err(DataError::retriable(cause));
        };
        self.changed.add(key(&notification));
        Ok(())
    }

    async fn subscribe(&self, mut connection: Connection) -> Result<Receiver<Msg>, DataError> {
        // The user may lack the permission to ask.
        if let Ok(Reply::Array(setting)) = connection.run(&[b"CONFIG", b"GET", b"notify-keyspace-events"]).await
            && let Some(Reply::BulkString(events)) = setting.get(1)
        {
            let missing = missing_classes(&String::from_utf8_lossy(events))?;
            if !missing.is_empty() {
                tracing::warn!(
                    missing,
                    "notify-keyspace-events is missing event classes; key changes in those classes are lost"
                );
                warnings::REDIS_CLASSES.report("");
            }
        }
        let channel = format!("__keyspace@{}__:{}", self.settings.access.database, self.settings.pattern);
        connection.subscribe(&channel).await
    }

    /// The next keys after a cursor, and the cursor after them.
    async fn scan(&self, connection: &mut Connection, from: &str) -> Result<(String, Vec<Key>), DataError> {
        let count = self.settings.batch_size.to_string();
        let words = ["SCAN", from, "MATCH", &self.settings.pattern, "COUNT", &count].map(str::as_bytes);
        let malformed = || DataError::needs_operator("the SCAN reply contains no key list");
        let Reply::Array(parts) = connection.run(&words).await? else { return Err(malformed()) };
        let Ok([Reply::BulkString(next), Reply::Array(keys)]) = <[Reply; 2]>::try_from(parts) else {
            return Err(malformed());
        };
        let key = |key| if let Reply::BulkString(key) = key { Some(key) } else { None };
        Ok((String::from_utf8_lossy(&next).into_owned(), keys.into_iter().filter_map(key).collect()))
    }

    async fn pass_on(&mut self, connection: &mut Connection, keys: &[Key]) -> Result<(), End> {
        if keys.is_empty() {
            return Ok(());
        }
        let records = self.values.records(connection, keys).await;
        if records.as_ref().is_err_and(|error| !error.allows_restart()) {
            self.output.need_user();
        }
        for record in records? {
            // Nothing can be read from a position on.
            self.output.push_with(record, SourceKey::new(), 0).await?;
        }
        Ok(self.output.send().await?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_notification_names_its_key() {
        let text = |text: &'static str| Reply::BulkString(text.into());
        let notification = |channel| Reply::Array(vec![text("pmessage"), text("x"), text(channel), text("set")]);
        let key = |channel| key(&Msg::from_owned_value(notification(channel)).unwrap());
        assert_eq!(key("__keyspace@0__:a_:b"), Some(b"a_:b".to_vec()));
        assert_eq!(key("other"), None);
    }

    #[test]
    fn each_class_of_events_needs_its_letter() {
        for events in ["", "AE"] {
            assert!(missing_classes(events).is_err(), "{events}");
        }
        assert_eq!(missing_classes("K$").unwrap(), "lshztdgxe");
        assert_eq!(missing_classes("AKE").unwrap(), "");
        assert_eq!(missing_classes("g$hxK").unwrap(), "lsztde");
    }
}
