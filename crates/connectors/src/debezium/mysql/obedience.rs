//! What [`Changes`] do as signals say: they read tables in chunks beside the binary log, or at once.

use ottla_env::time;

use super::super::names::TableId;
use super::super::records::Position as _;
use super::super::signals::{Request, Signal, Step, Tables as _};
use super::super::source::Marker;
use super::changes::Changes;
use super::chunks::Chunks;
use super::error::CaptureError;
use super::place::Place;
use super::snapshot;
use super::watermark::Watermark;
use crate::warnings;

impl Changes<'_> {
    /// Does what a signal says.
    pub(super) async fn obey(&mut self, signal: &Signal) -> Result<(), CaptureError> {
        let (server, settings, source) = (self.server, self.settings, &self.records.source);
        let mut tables = Chunks {
            server,
            settings,
            source,
            known: self.known.tables(),
            tracker: self.tracker,
            last: &mut self.last,
        };
        let step = self.snapshots.obey(signal, &mut tables).await?;
        self.take_step(step).await
    }

    /// Reads a table again after `ALTER TABLE`. The offset does not pass the statement before it has the snapshot.
    pub(super) fn repeat_snapshot(&mut self, id: &TableId) -> Result<(), CaptureError> {
        if self.known.tables().get(id).is_none_or(|layout| layout.key().is_empty()) {
            warnings::TABLE_ALTERED.report_and_log(&id.to_string());
        } else if self.settings.common.repeats_snapshot(id, self.settings.snapshot)? {
            self.snapshots.repeat(id);
            self.note();
        }
        Ok(())
    }

    /// Takes the blocking snapshot of an altered table once the stream has caught up, so that one snapshot follows
    /// several statements, and few older changes follow it.
    async fn read_altered(&mut self) -> Result<(), CaptureError> {
        while let Some(id) = self.snapshots.blocking().filter(|_| self.tracker.is_between_transactions()).cloned() {
            let high = match self.watermark.take() {
                Some(high) => high,
                None => Watermark::high(&mut self.server.connect().await?, self.server, self.tracker).await?,
            };
            if !high.is_reached(self.server, self.tracker) {
                self.watermark = Some(high);
                break;
            }
            self.take_step(Step::ReadAlone(vec![id.clone()], Request::default())).await?;
            self.snapshots.forget(&id);
            self.note();
            let (stored, _) = tokio::sync::oneshot::channel();
            self.records.keep(&self.tracker.position(), Some(stored)).await?;
        }
        Ok(())
    }

    async fn take_step(&mut self, step: Step) -> Result<(), CaptureError> {
        let (server, settings) = (self.server, self.settings);
        match step {
            Step::Done => {}
            Step::Emit => self.emit().await?,
            Step::ReadAlone(ids, request) => {
                self.last.xa.snapshots += 1;
                let position = self.tracker.position();
                let read =
                    snapshot::read_alone(server, self.known.tables(), &ids, &request, self.records, position, settings)
                        .await;
                if let Err(error) = read {
                    let cause = Chunks::refusal(&error).ok_or(error)?;
                    tracing::error!(cause, "blocking snapshot ended early");
                    warnings::SNAPSHOT_INCOMPLETE.report("");
                }
            }
            Step::Log(message) => {
                let offset = serde_json::to_string(&self.tracker.position().store()).unwrap_or_default();
                tracing::info!("{}", message.replace("{}", &offset));
            }
        }
        self.note();
        Ok(())
    }

    /// Lets offsets have the progress of snapshots.
    fn note(&mut self) {
        let progress = self.snapshots.progress();
        if progress.tables.is_empty() {
            // Nobody needs its connection for a while.
            let last = std::mem::take(&mut self.last);
            self.last.xa = last.xa;
        }
        self.tracker.change(|position| position.snapshots = progress);
    }

    /// Reads a chunk if one is due, and emits a read-only chunk once the stream has reached its high watermark.
    pub(super) async fn continue_snapshot(&mut self) -> Result<(), CaptureError> {
        if self.snapshots.uses_positions() && !self.tracker.is_between_transactions() {
            return Ok(());
        }
        self.read_altered().await?;
        if self.snapshots.is_due() {
            self.read_chunk().await?;
        }
        if self.snapshots.awaits_position()
            && self.watermark.as_ref().is_some_and(|high| high.is_reached(self.server, self.tracker))
        {
            self.emit().await?;
            self.note();
        }
        Ok(())
    }

    /// Reads the next chunk of a table.
    async fn read_chunk(&mut self) -> Result<(), CaptureError> {
        let _wait = self.records.output.health.wait("a query of an incremental snapshot has not returned");
        let (server, settings, source) = (self.server, self.settings, &self.records.source);
        let mut tables = Chunks {
            server,
            settings,
            source,
            known: self.known.tables(),
            tracker: self.tracker,
            last: &mut self.last,
        };
        self.snapshots.read(&mut tables).await?;
        if self.snapshots.awaits_position() {
            self.watermark = Some(Watermark::high(tables.connection().await?, server, self.tracker).await?);
        }
        self.note();
        Ok(())
    }

    /// Passes on the rows of a chunk. The last one has the position after them.
    async fn emit(&mut self) -> Result<(), CaptureError> {
        let Some((table, rows)) = self.snapshots.take() else { return Ok(()) };
        let time_us = time::wall_clock_ms() * 1_000;
        let place = Place { marker: Some(Marker::Incremental), query: None, time_us, ..self.place(0) };
        let last = rows.len().saturating_sub(1);
        let mut position = self.tracker.position();
        for (number, row) in rows.into_iter().enumerate() {
            if number == last {
                position.snapshots = self.snapshots.progress();
            }
            let source = place.source(self.settings, &table.id, &position);
            let common = &self.settings.common;
            self.records.read(common, &table.shape, row.row, source, &position, row.bytes).await?;
        }
        Ok(())
    }
}
