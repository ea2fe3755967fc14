//! [`capture`]: reads what exists, then each change, and begins again after a lost connection or an election.
//!
//! ```text
//!   stored offset ──> Position ──> Stream ──events──> records ──> worker
//!        │                ^            └── the token of the last event, after a failure
//!        └─ none: Copier ─┘
//! ```

use std::sync::Arc;
use std::time::Duration;

use ottla_connect_api::DataError;
use ottla_connect_api::connector::OffsetReader;
use ottla_env::time::{self, Instant};

use super::copy::Copier;
use super::events::{COPY, Maker, TOKEN, copy_offset, offset, token};
use super::fragments::{self, Fragments};
use super::settings::{Existing, Settings, Start};
use super::stream::{self, Position};
use crate::capture_task::{Closed, Output};
use crate::mongodb::bson::{Bson, Document};
use crate::mongodb::client::{Client, Cursor, MongoError};
use crate::warnings;

/// The database of a sharded cluster does not exist yet.
const NO_NAMESPACE: i64 = 26;
/// The server does not have what follows the resume token: it is not valid, or the oplog is too short.
const LOST: [i64; 3] = [260, 280, 286];
/// An event exceeds 16 MB. The server still has it, and all later ones.
const TOO_LARGE: i64 = 10_334;
const UNKNOWN_STAGE: i64 = 40_324;

const LOST_ADVICE: &str = "the server cannot resume at the stored offset. If the hosts or the pipeline have changed, \
    restore them. Otherwise, reset the connector's offsets and set startup.mode=copy_existing, which copies the current \
    documents but loses deletes and intermediate values. errors.tolerance=all skips to the current time, and loses all \
    changes since the stored offset";
const TOO_LARGE_ADVICE: &str = "a change event exceeds 16 MB, and the server cannot split it. No change is lost yet. \
    Use MongoDB 6.0.9 or newer, or remove large fields with an $unset stage in the property pipeline, which leaves them \
    out of all records";

/// The wait before a stream is opened again after a failure.
const PAUSE: Duration = Duration::from_millis(200);
/// The most that timeouts multiply the time for a reply: from 50 seconds to 14 hours by default.
const MAX_TIMEOUT_FACTOR: u32 = 1_024;

/// Why the work ends.
#[derive(Debug)]
pub(super) enum CaptureError {
    /// The worker wants no more records.
    Closed,
    Failed(MongoError),
    /// A record cannot be made.
    Data(DataError),
}

impl From<Closed> for CaptureError {
    fn from(_: Closed) -> Self {
        Self::Closed
    }
}

impl From<MongoError> for CaptureError {
    fn from(failure: MongoError) -> Self {
        Self::Failed(failure)
    }
}

impl From<DataError> for CaptureError {
    fn from(error: DataError) -> Self {
        Self::Data(error)
    }
}

struct Work {
    settings: Settings,
    client: Client,
    maker: Maker,
    output: Output,
    position: Position,
    /// Whether the task has added the stage that splits large events. Not all servers support it.
    splits: bool,
    /// Doubles after each timeout. The server replies only at an event or at the end of the oplog, and a new cursor
    /// starts that scan again.
    timeout_factor: u32,
    /// When the next heartbeat is due, and the last one.
    beat_at: Instant,
    last_beat: Option<Document>,
}

/// Reads what exists, then each change, and begins again after a lost connection or an election. Ends when the
/// worker wants no more records.
///
/// # Errors
/// When the servers stay out of reach, refuse the stream, or no longer have the next change.
pub(super) async fn capture(
    settings: Settings,
    offsets: Arc<dyn OffsetReader>,
    output: Output,
) -> Result<(), DataError> {
    let stored = offsets.offset(&settings.partition).await?;
    let token = match stored.as_ref().and_then(|offset| Some((offset.get(TOKEN)?.as_str()?, offset.get(COPY)))) {
        Some((token, None)) => Some(Document::from_json(token)?),
        _ => None,
    };
    let mut work = Work {
        client: Client::new(settings.access.clone()),
        maker: Maker::new(settings.records.clone(), settings.is_tolerant),
        output,
        position: Position::Now,
        splits: false,
        timeout_factor: 1,
        beat_at: Instant::now(),
        last_beat: None,
        settings,
    };
    work.client.guard = work.output.guard();
    let copies = match (token, work.settings.start.clone()) {
        (Some(token), _) => {
            work.position = Position::After(token);
            None
        }
        (None, Start::Copy(existing)) => Some(existing),
        (None, Start::At(timestamp)) => {
            work.position = Position::At(Bson::Timestamp(timestamp));
            None
        }
        (None, Start::Latest) => None,
    };
    match work.run(copies).await {
        CaptureError::Closed => Ok(()),
        CaptureError::Failed(failure) if LOST.contains(&failure.code) => {
            work.output.need_user();
            Err(DataError::new(format!("{failure}: {LOST_ADVICE}")))
        }
        CaptureError::Failed(failure)
            if failure.code == TOO_LARGE || (work.splits && failure.code == UNKNOWN_STAGE) =>
        {
            work.output.need_user();
            Err(DataError::new(format!("{failure}: {TOO_LARGE_ADVICE}")))
        }
        CaptureError::Failed(failure) => Err(failure.into()),
        CaptureError::Data(error) => Err(error),
    }
}

impl Work {
    async fn run(&mut self, copies: Option<Existing>) -> CaptureError {
        if let Some(existing) = copies
            && let Err(error) = self.copy(&existing).await
        {
            return error;
        }
        loop {
            match self.follow().await {
                Ok(()) => {}
                Err(CaptureError::Failed(failure)) if failure.is_retriable() => {
                    self.output.health.blocked(&failure);
                    tracing::warn!(%failure, "resuming the change stream after its last event");
                    time::sleep(PAUSE).await;
                }
                Err(CaptureError::Failed(failure)) if failure.code == TOO_LARGE && !self.splits => {
                    tracing::info!(%failure, "reopening the change stream to read large events in fragments");
                    self.settings
                        .stages
                        .push(Bson::Document(Document::default().with(fragments::STAGE, Document::default())));
                    self.splits = true;
                }
                Err(CaptureError::Failed(failure)) if self.settings.is_tolerant && LOST.contains(&failure.code) => {
                    tracing::error!(%failure, "skipping the change stream to the current time; all changes since its offset are lost");
                    warnings::MONGODB_GAP.report("");
                    self.position = Position::Now;
                }
                Err(error) => return error,
            }
        }
    }

    /// Opens the stream. It waits for a database that does not exist yet.
    async fn open(&mut self) -> Result<Cursor, CaptureError> {
        loop {
            let opened = tokio::select! {
                () = self.output.closed() => return Err(CaptureError::Closed),
                opened = stream::open(&mut self.client, &self.settings, &self.position) => opened,
            };
            match opened {
                Ok(mut stream) => {
                    self.reached(stream.next().await?.and_then(|first| first.token));
                    return Ok(stream);
                }
                Err(failure) if failure.code == NO_NAMESPACE => {
                    tracing::debug!(%failure, "the change stream is waiting for its database");
                    // The first change after this answer is the first of the stream.
                    if let (Position::Now, Some(at)) = (&self.position, failure.at) {
                        self.position = Position::At(at);
                    }
                    tokio::select! {
                        () = self.output.closed() => return Err(CaptureError::Closed),
                        () = time::sleep(self.settings.wait) => {}
                    }
                }
                // The client has looked for a server for long enough.
                Err(error) => {
                    let cause = DataError::needs_operator(&error);
                    return Err(MongoError { cause, ..error }.into());
                }
            }
        }
    }

    fn reached(&mut self, token: Option<Document>) {
        if let Some(token) = token {
            self.position = Position::After(token);
        }
    }

    /// Passes on events until the stream ends.
    async fn follow(&mut self) -> Result<(), CaptureError> {
        let mut stream = self.open().await?;
        // A connector that stops before the first change goes on here.
        self.store().await?;
        let (mut fragments, configured) = (Fragments::default(), *stream.timeout());
        loop {
            let (began, timeout) = (Instant::now(), configured.saturating_mul(self.timeout_factor));
            *stream.timeout() = timeout;
            let batch = tokio::select! {
                () = self.output.closed() => return Err(CaptureError::Closed),
                batch = stream.next() => batch,
            };
            if began.elapsed() >= timeout {
                self.timeout_factor = (self.timeout_factor * 2).min(MAX_TIMEOUT_FACTOR);
            } else if batch.is_ok() && began.elapsed() < configured {
                self.timeout_factor = self.timeout_factor.div_ceil(2);
            }
            // The stream ends with its collection.
            let Some(batch) = batch? else { return Ok(()) };
            self.output.health.working();
            let mut is_quiet = true;
            for event in batch.documents {
                // Fragments that the configured pipeline asks for are published as they are.
                let event = if self.splits { fragments.add(event)? } else { Some(event) };
                let Some(event) = event else { continue };
                let Some(token) = token(&event) else {
                    let cause = "an event has no _id: the pipeline must preserve it because it is the resume token";
                    return Err(DataError::new(cause).into());
                };
                let token = match &self.position {
                    Position::After(previous) if !fragments.can_resume_at(&token) => previous.clone(),
                    _ => token,
                };
                if let Some(record) = self.maker.record(&event)? {
                    is_quiet = false;
                    self.output.push(record, || offset(&token), size(&event)).await?;
                }
                self.position = Position::After(token);
            }
            self.reached(batch.token.filter(|token| fragments.can_resume_at(token)));
            if is_quiet {
                self.beat().await?;
            }
            self.store().await?;
        }
    }

    /// Passes on what is published, with the position after it.
    async fn store(&mut self) -> Result<(), CaptureError> {
        if let Position::After(token) = &self.position {
            self.output.flush(|| offset(token)).await?;
            self.output.pass(offset(token)).await?;
        }
        Ok(())
    }

    /// Writes a record while nothing changes, if a heartbeat is due.
    async fn beat(&mut self) -> Result<(), CaptureError> {
        let (Some((interval, topic)), Position::After(token)) = (&self.settings.heartbeat, &self.position) else {
            return Ok(());
        };
        if Instant::now() < self.beat_at || self.last_beat.as_ref() == Some(token) {
            return Ok(());
        }
        let (record, offset) = self.maker.heartbeat(topic, token);
        self.beat_at = Instant::now() + *interval;
        self.last_beat = Some(token.clone());
        Ok(self.output.push(record, || offset, 0).await?)
    }

    /// Passes on the documents that exist. The stream after them begins where the copy has begun. Until its position is
    /// stored, a task that starts again copies everything once more.
    async fn copy(&mut self, existing: &Existing) -> Result<(), CaptureError> {
        self.open().await?;
        let mut last: Option<Document> = None;
        let mut copier = Copier::new(&mut self.client, &self.settings, existing).await?;
        loop {
            let events = tokio::select! {
                () = self.output.closed() => return Err(CaptureError::Closed),
                events = copier.next(&mut self.client, &self.settings, existing) => events?,
            };
            let Some(events) = events else { break };
            for event in events {
                if let Some(record) = self.maker.record(&event)? {
                    self.output.push(record, || copy_offset(&event), size(&event)).await?;
                    last = Some(event);
                }
            }
            if let Some(event) = &last {
                self.output.flush(|| copy_offset(event)).await?;
            }
        }
        tracing::info!("finished copying existing documents");
        self.store().await?;
        Ok(self.output.request_commit().await?)
    }
}

/// Roughly the bytes of a value in memory.
fn size(event: &Document) -> usize {
    fn of(value: &Bson) -> usize {
        match value {
            Bson::String(text) | Bson::Code(text) | Bson::Symbol(text) => text.len(),
            Bson::Binary(binary) => binary.bytes.len(),
            Bson::Document(document) => size(document),
            Bson::Array(elements) => elements.iter().map(of).sum(),
            _ => size_of::<Bson>(),
        }
    }
    event.0.iter().map(|(name, value)| name.len() + of(value)).sum()
}
