//! How [`Changes`] follows signals, and reads tables beside the stream.

use super::super::super::records::Position as _;
use super::super::super::signals::{Signal, Step, Tables as _};
use super::super::super::source::Marker;
use super::super::chunks::Chunks;
use super::super::error::CaptureError;
use super::super::place::Place;
use super::super::position::Position;
use super::super::{snapshot, watermark};
use super::Changes;
use crate::warnings;

impl Changes<'_> {
    /// Does what a signal says.
    pub(super) async fn obey(&mut self, signal: &Signal) -> Result<(), CaptureError> {
        let (settings, source) = (self.settings, &self.records.source);
        let mut tables = Chunks { session: self.session, settings, source, last: &mut self.last };
        let step = self.snapshots.obey(signal, &mut tables).await?;
        match step {
            Step::Done => {}
            Step::Emit => self.emit().await?,
            Step::ReadAlone(ids, request) => {
                let (session, records) = (&mut *self.session, &mut *self.records);
                let read = snapshot::read_alone(session, &ids, &request, records, self.position, settings).await;
                if let Err(error) = read {
                    let cause = Chunks::refusal(&error).ok_or(error)?;
                    tracing::error!(cause, "blocking snapshot ended early");
                    warnings::SNAPSHOT_INCOMPLETE.report("");
                    self.session.execute("ROLLBACK").await?;
                }
            }
            Step::Log(message) => {
                let offset = serde_json::to_string(&self.position.store()).unwrap_or_default();
                tracing::info!("{}", message.replace("{}", &offset));
            }
        }
        self.position.snapshots = self.snapshots.progress();
        Ok(())
    }

    /// Reads a chunk if one is due, and emits a read-only chunk once the stream has reached its high watermark.
    pub(super) async fn continue_snapshot(&mut self) -> Result<(), CaptureError> {
        if self.snapshots.uses_positions() && self.is_in_transaction {
            return Ok(());
        }
        for id in self.altered.take(self.idle.max(self.position.lsn), &mut self.position.definitions) {
            if self.records.catch_up.is_none() && self.settings.common.repeats_snapshot(&id, self.settings.snapshot)? {
                self.snapshots.repeat(&id);
                self.position.snapshots = self.snapshots.progress();
            }
        }
        if self.snapshots.is_due() {
            self.read_chunk().await?;
        }
        if self.snapshots.awaits_position() && self.idle.max(self.position.lsn) >= self.watermark {
            self.emit().await?;
            self.position.snapshots = self.snapshots.progress();
        }
        Ok(())
    }

    async fn read_chunk(&mut self) -> Result<(), CaptureError> {
        let _wait = self.records.output.health.wait("a query of an incremental snapshot has not returned");
        let (settings, source) = (self.settings, &self.records.source);
        let mut tables = Chunks { session: self.session, settings, source, last: &mut self.last };
        self.snapshots.read(&mut tables).await?;
        if self.snapshots.awaits_position() {
            self.watermark = watermark::high(self.session).await?;
        }
        self.position.snapshots = self.snapshots.progress();
        Ok(())
    }

    /// Passes on the rows of a chunk. The last one has the position after them.
    async fn emit(&mut self) -> Result<(), CaptureError> {
        let Some((table, rows)) = self.snapshots.take() else { return Ok(()) };
        let place = Place { settings: self.settings, marker: Some(Marker::Incremental), origin: None };
        let last = rows.len().saturating_sub(1);
        let shown = Position { time_us: None, ..self.position.clone() };
        for (number, row) in rows.into_iter().enumerate() {
            if number == last {
                self.position.snapshots = self.snapshots.progress();
            }
            let source = place.source(&shown, Some(&table.id));
            let (common, position) = (&self.settings.common, &*self.position);
            self.records.read(common, &table.shape, row.row, source, position, row.bytes).await?;
        }
        Ok(())
    }
}
