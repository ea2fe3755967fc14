//! [`Channels`]: the signals that do not come with the changes of a table.

use std::collections::VecDeque;

use ottla_connect_api::warnings::diagnostics;
use ottla_env::task;
use tokio::sync::{mpsc, oneshot};

use super::settings::SignalSettings;
use super::signal::Signal;
use super::{file, topic};

/// Signals that wait for the connector.
const WAITING: usize = 1;

/// A signal on its way to the connector.
#[derive(Debug)]
pub(super) struct Sent {
    signal: Signal,
    /// Is notified when the connector has handled the signal, and the worker has stored the position after it.
    kept: Option<oneshot::Sender<()>>,
}

/// Signals that were sent, each with the place behind it. A restart needs them until they are kept.
#[derive(Debug)]
pub(super) struct Pending<P>(pub(super) VecDeque<(P, oneshot::Receiver<()>)>);

impl<P> Default for Pending<P> {
    fn default() -> Self {
        Self(VecDeque::new())
    }
}

impl<P> Pending<P> {
    /// Sends a signal that ends at a place.
    pub(super) async fn send(&mut self, signals: &mpsc::Sender<Sent>, signal: Signal, end: P) {
        let (kept, hears) = oneshot::channel();
        self.0.push_back((end, hears));
        // Without a receiver, the connector has ended.
        let _ = signals.send(Sent { signal, kept: Some(kept) }).await;
    }

    /// The position after the last signal that is stored together with all earlier signals, if it has changed.
    pub(super) fn kept(&mut self) -> Option<P> {
        let mut last = None;
        while self.0.front_mut().is_some_and(|(_, kept)| kept.try_recv().is_ok()) {
            last = self.0.pop_front().map(|(end, _)| end);
        }
        last
    }
}

/// The signals that do not come with the changes of a table.
#[derive(Debug)]
pub(crate) struct Channels {
    _readers: [task::AbortOnDrop; 2],
    signals: mpsc::Receiver<Sent>,
    /// The signal that is being obeyed.
    current: Option<Sent>,
}

impl Channels {
    /// Begins to read the file and the topic that the configuration names.
    pub(crate) fn new(settings: &SignalSettings) -> Self {
        let (sender, signals) = mpsc::channel(WAITING);
        let of_file = task::spawn("signal-file", diagnostics().scope(file::follow(settings.clone(), sender.clone())));
        let of_topic = task::spawn("signal-topic", diagnostics().scope(topic::follow(settings.clone(), sender)));
        Self { signals, current: None, _readers: [of_file.abort_on_drop(), of_topic.abort_on_drop()] }
    }

    /// The next signal. It comes again until it is [done](Self::done). Dropping the future loses none.
    pub(crate) async fn next(&mut self) -> Signal {
        if self.current.is_none() {
            self.current = self.signals.recv().await;
        }
        match &self.current {
            Some(sent) => sent.signal.clone(),
            None => std::future::pending().await,
        }
    }

    /// Notes that the connector has handled the signal. The file or the topic keeps the signal until the returned
    /// sender reports that the worker has stored the position after it.
    pub(crate) fn done(&mut self) -> Option<oneshot::Sender<()>> {
        self.current.take()?.kept
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;
    use std::time::Duration;

    use ottla_connect_api::config::Config;
    use ottla_env::task::Runtime;
    use ottla_env::{fs, time};

    use super::*;

    fn channels(path: &Path) -> Channels {
        let file = path.display().to_string();
        let config = Config::from([
            ("signal.enabled.channels", "file"),
            ("signal.file", &file),
            ("signal.poll.interval.ms", "1"),
        ]);
        Channels::new(&SignalSettings::new(&config).unwrap())
    }

    async fn has(path: &Path, expected: &str) {
        while fs::read_to_string(path).unwrap() != expected {
            time::sleep(Duration::from_millis(2)).await;
        }
    }

    #[test]
    fn a_file_has_each_signal_until_it_is_kept() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("signals");
        let (log, pause) = ("{\"id\":\"1\",\"type\":\"log\"}\n\nno signal\n", "{\"type\":\"pause-snapshot\"}");
        Runtime::new(1).unwrap().block_on(async {
            fs::write_atomically(&path, format!("{log}{pause}")).unwrap();
            let mut first = channels(&path);
            assert_eq!(first.next().await.kind, "log");
            assert_eq!(first.next().await.kind, "log", "the database was lost meanwhile");
            let kept = first.done().unwrap();
            assert_eq!(first.next().await.kind, "pause-snapshot", "it does not wait for the worker");
            drop((first, kept));
            let mut second = channels(&path);
            assert_eq!(second.next().await.kind, "log", "the worker has died before it stored a position");
            second.done().unwrap().send(()).unwrap();
            assert_eq!(second.next().await.kind, "pause-snapshot");
            // The line without a signal goes with the next one.
            has(&path, &format!("\nno signal\n{pause}")).await;
            second.done().unwrap().send(()).unwrap();
            has(&path, "").await;
            assert!(time::timeout(Duration::from_millis(20), second.next()).await.is_err());
        });
    }
}
