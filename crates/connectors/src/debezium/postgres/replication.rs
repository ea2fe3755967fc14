//! [`Replication`]: a connection in the mode of replication, up to the start of a stream.

use ottla_connect_api::DataError;

use super::address::Address;
use super::connection::{Connection, Row};
use super::frames::Frames;

/// The answer to START_REPLICATION: both sides send data from now on.
const COPY_BOTH: u8 = b'W';
/// The form of texts that the stream has.
const PARAMETERS: [(&str, &str); 7] = [
    ("replication", "database"),
    ("DateStyle", "ISO"),
    ("IntervalStyle", "postgres"),
    ("TimeZone", "UTC"),
    ("extra_float_digits", "3"),
    ("bytea_output", "hex"),
    ("lc_monetary", "C"),
];

/// A connection in the mode of replication, from the login to the start of a stream.
#[derive(Debug)]
pub(super) struct Replication(Connection);

impl Replication {
    pub(super) async fn connect(address: &Address) -> Result<Self, DataError> {
        Connection::open(address, &PARAMETERS).await.map(Self)
    }

    /// Runs a command with a small result.
    pub(super) async fn query(&mut self, command: &str) -> Result<Vec<Row>, DataError> {
        self.0.query(command).await
    }

    /// Runs START_REPLICATION. The messages that follow are the stream's.
    pub(super) async fn start(mut self, command: &str) -> Result<Frames, DataError> {
        self.0.send(command).await?;
        self.0.expect(COPY_BOTH).await?;
        Ok(self.0.0)
    }
}
