//! [`Wire`]: reads and writes the messages of a connection.

use std::io;
use std::time::Duration;

use bytes::{Buf as _, BytesMut};
use ottla_env::time;
use ottla_http::Peer;
use pgwire::messages::response::{ErrorResponse, NoticeResponse};
use pgwire::messages::{DecodeContext, Message, PgWireFrontendMessage, ProtocolVersion};

use super::error::{CHANGED_COLUMNS, LIMIT_EXCEEDED, PgError, Result};

/// More than the parser takes.
const MAX_MESSAGE_BYTES: usize = 2 << 20;
/// The size of a read, and of the output at which the server waits for its client.
const BUFFER_BYTES: usize = 32 << 10;
/// The length at which the text of an error or a notice is cut.
const MAX_NOTICE_CHARACTERS: usize = 5_000;
/// How long an unfinished query keeps its memory while its client neither reads nor fetches rows.
pub(super) const STALL_TIMEOUT: Duration = Duration::from_mins(5);

pub(super) struct Wire {
    pub(super) peer: Peer,
    pub(super) context: DecodeContext,
    input: BytesMut,
    output: BytesMut,
}

impl Wire {
    pub(super) fn new(peer: Peer) -> Self {
        let context = DecodeContext::new(ProtocolVersion::PROTOCOL3_0);
        Self { peer, context, input: BytesMut::new(), output: BytesMut::new() }
    }

    /// The next message. Sends the pending output before it waits.
    pub(super) async fn receive(&mut self) -> Result<PgWireFrontendMessage> {
        loop {
            let length = self.input.get(1..5).filter(|_| !self.context.awaiting_frontend_startup);
            if length.is_some_and(|mut length| length.get_u32() as usize > MAX_MESSAGE_BYTES) {
                return Err(
                    PgError::new(LIMIT_EXCEEDED, format!("A message is limited to {MAX_MESSAGE_BYTES} bytes")).fatal()
                );
            }
            self.flush_if_full().await?;
            if let Some(message) = PgWireFrontendMessage::decode(&mut self.input, &self.context)? {
                return Ok(message);
            }
            self.flush().await?;
            if self.input.is_empty() {
                self.input = BytesMut::new();
            }
            self.peer.transport().readable().await?;
            self.input.reserve(BUFFER_BYTES);
            match self.peer.transport().try_read_buf(&mut self.input) {
                Ok(0) => return Err(io::Error::from(io::ErrorKind::UnexpectedEof).into()),
                Err(error) if error.kind() != io::ErrorKind::WouldBlock => return Err(error.into()),
                _ => {}
            }
        }
    }

    /// Whether the client has sent more than has been received as messages.
    pub(super) fn has_input(&self) -> bool {
        !self.input.is_empty()
    }

    pub(super) fn send(&mut self, message: &impl Message) -> Result<()> {
        Ok(message.encode(&mut self.output)?)
    }

    pub(super) fn send_error(&mut self, error: &PgError) -> Result<()> {
        let mut fields = fields(if error.is_fatal { "FATAL" } else { "ERROR" }, error.state, &error.message);
        fields.extend(error.position.map(|position| (b'P', position.to_string())));
        // Drivers prepare a statement again if the error names this routine of PostgreSQL.
        fields.extend((error.message == CHANGED_COLUMNS).then(|| (b'R', "RevalidateCachedQuery".to_owned())));
        self.send(&ErrorResponse::new(fields))
    }

    pub(super) fn send_notice(&mut self, severity: &str, state: &str, message: &str) -> Result<()> {
        self.send(&NoticeResponse::new(fields(severity, state, message)))
    }

    pub(super) fn is_full(&self) -> bool {
        self.output.len() >= BUFFER_BYTES
    }

    pub(super) async fn flush_if_full(&mut self) -> Result<()> {
        if self.is_full() { self.flush().await } else { Ok(()) }
    }

    pub(super) async fn flush(&mut self) -> Result<()> {
        if !self.output.is_empty() {
            let output = std::mem::take(&mut self.output);
            let written = time::timeout(STALL_TIMEOUT, self.peer.transport().write_all(&output)).await;
            written.map_err(|_| io::Error::from(io::ErrorKind::TimedOut))??;
        }
        Ok(())
    }
}

fn fields(severity: &str, state: &str, message: &str) -> Vec<(u8, String)> {
    let message = c_string(&format!("{message:.MAX_NOTICE_CHARACTERS$}"));
    vec![(b'S', severity.to_owned()), (b'V', severity.to_owned()), (b'C', state.to_owned()), (b'M', message)]
}

/// A text for a field that ends at a zero byte. Names and errors can contain the data of records.
pub(super) fn c_string(text: &str) -> String {
    text.replace('\0', "\u{fffd}")
}
