//! [`Connection`]: the login, and commands with their rows.

use bytes::{Bytes, BytesMut};
use ottla_connect_api::DataError;
use ottla_env::time;
use postgres_protocol::authentication::md5_hash;
use postgres_protocol::authentication::sasl::{ChannelBinding, SCRAM_SHA_256, ScramSha256};
use postgres_protocol::message::{backend, frontend};

use super::address::{Address, CONNECT_TIMEOUT};
use super::frames::{Frame, Frames};
use super::reader::{Malformed, Reader};
use crate::database::postgres::is_retriable;
use crate::database::server_error;

/// The SQLSTATE of an object that another connection uses.
const IN_USE: &str = "55006";
/// The SQLSTATE class for insufficient resources, and the code of a canceled statement.
const LIMITS: [&str; 2] = ["53", "57014"];

/// The fields of a row as the server writes them; `None` for null.
pub(super) type Row = Vec<Option<Bytes>>;

/// The text of a field. `None` for null.
pub(super) fn text(row: &[Option<Bytes>], place: usize) -> Option<&str> {
    str::from_utf8(row.get(place)?.as_ref()?).ok()
}

/// A connection to the server. All values are text.
#[derive(Debug)]
pub(super) struct Connection(pub(super) Frames);

impl From<Malformed> for DataError {
    fn from(malformed: Malformed) -> Self {
        Self::needs_operator(malformed)
    }
}

const LOCK_NOT_AVAILABLE: &str = "55P03";

/// The error of a command, with its kind.
#[derive(Debug)]
pub(super) struct QueryError {
    pub(super) error: DataError,
    /// Whether the command has exceeded a resource or time limit of the server.
    pub(super) exceeds_limit: bool,
    /// Whether it has waited for `lock_timeout`.
    pub(super) is_locked: bool,
}

impl<E: Into<DataError>> From<E> for QueryError {
    fn from(error: E) -> Self {
        Self { error: error.into(), exceeds_limit: false, is_locked: false }
    }
}

impl Connection {
    /// Connects, with the settings that the connection has from its start on.
    pub(super) async fn open(address: &Address, parameters: &[(&str, &str)]) -> Result<Self, DataError> {
        let opened = time::timeout(CONNECT_TIMEOUT, Self::begin(address, parameters)).await;
        let outcome = opened.unwrap_or_else(|_| Err(DataError::retriable("no response")));
        outcome.map_err(|error| address.named(error))
    }

    async fn begin(address: &Address, parameters: &[(&str, &str)]) -> Result<Self, DataError> {
        let mut connection = Self(Frames::new(address.socket().await?));
        let own = [
            ("user", address.user.as_str()),
            ("database", &address.database),
            ("application_name", "ottla"),
            ("client_encoding", "UTF8"),
        ];
        let mut message = BytesMut::new();
        frontend::startup_message(own.into_iter().chain(parameters.iter().copied()), &mut message)?;
        connection.0.send(&message).await?;
        connection.login(address).await?;
        connection.expect(backend::READY_FOR_QUERY_TAG).await?;
        Ok(connection)
    }

    /// Proves the user's password in the way that the server asks for.
    async fn login(&mut self, address: &Address) -> Result<(), DataError> {
        let (user, password) = (address.user.as_bytes(), address.password.reveal().as_bytes());
        let mut scram = None;
        loop {
            let mut body = Reader(self.expect(backend::AUTHENTICATION_TAG).await?);
            let mut answer = BytesMut::new();
            match (body.u32()?, &mut scram) {
                (0, None) => return Ok(()),
                (3, _) => frontend::password_message(password, &mut answer)?,
                (5, _) => {
                    let salt = body.u32()?.to_be_bytes();
                    frontend::password_message(md5_hash(user, password, salt).as_bytes(), &mut answer)?;
                }
                (10, _) if offers(&mut body, SCRAM_SHA_256)? => {
                    let client = ScramSha256::new(password, ChannelBinding::unsupported());
                    frontend::sasl_initial_response(SCRAM_SHA_256, client.message(), &mut answer)?;
                    scram = Some(client);
                }
                (11, Some(client)) => {
                    client.update(&body.0)?;
                    frontend::sasl_response(client.message(), &mut answer)?;
                }
                (12, Some(client)) => {
                    client.finish(&body.0)?;
                    scram = None;
                }
                _ => {
                    let cause = "the server requires an authentication method other than SCRAM-SHA-256 or password";
                    return Err(DataError::needs_operator(cause));
                }
            }
            if !answer.is_empty() {
                self.0.send(&answer).await?;
            }
        }
    }

    /// The next message that is no notice; an error of the server is returned as one.
    async fn next(&mut self) -> Result<Frame, DataError> {
        loop {
            let frame = self.0.next().await?;
            match frame.tag {
                backend::ERROR_RESPONSE_TAG => return Err(error(Reader(frame.body))),
                backend::NOTICE_RESPONSE_TAG | backend::PARAMETER_STATUS_TAG | backend::BACKEND_KEY_DATA_TAG => {}
                _ => return Ok(frame),
            }
        }
    }

    pub(super) async fn expect(&mut self, tag: u8) -> Result<bytes::Bytes, DataError> {
        let frame = self.next().await?;
        if frame.tag == tag { Ok(frame.body) } else { Err(Malformed.into()) }
    }

    /// Sends a command. [`Self::row`] reads its rows.
    pub(super) async fn send(&mut self, command: &str) -> Result<(), DataError> {
        let mut message = BytesMut::new();
        frontend::query(command, &mut message)?;
        Ok(self.0.send(&message).await?)
    }

    /// The next row of a command, or `None` at its end. `columns` are the names of its columns. An error is returned
    /// when the server is ready for the next command.
    pub(super) async fn row(&mut self, columns: &mut Vec<String>) -> Result<Option<Row>, DataError> {
        self.next_row(columns).await.map_err(|failed| failed.error)
    }

    async fn next_row(&mut self, columns: &mut Vec<String>) -> Result<Option<Row>, QueryError> {
        let mut failure = None;
        loop {
            let frame = self.0.next().await?;
            match frame.tag {
                backend::DATA_ROW_TAG if failure.is_none() => return Ok(Some(fields(Reader(frame.body))?)),
                backend::ROW_DESCRIPTION_TAG => *columns = names(Reader(frame.body))?,
                backend::ERROR_RESPONSE_TAG => failure = failure.or(Some(query_error(Reader(frame.body)))),
                backend::READY_FOR_QUERY_TAG => return failure.map_or(Ok(None), Err),
                _ => {}
            }
        }
    }

    /// Runs a command with a small result.
    pub(super) async fn query(&mut self, command: &str) -> Result<Vec<Row>, DataError> {
        self.query_classified(command).await.map_err(|failed| failed.error)
    }

    /// Like [`Self::query`], with the kind of an error.
    pub(super) async fn query_classified(&mut self, command: &str) -> Result<Vec<Row>, QueryError> {
        self.send(command).await?;
        let (mut rows, mut columns) = (Vec::new(), Vec::new());
        while let Some(row) = self.next_row(&mut columns).await? {
            rows.push(row);
        }
        Ok(rows)
    }
}

/// Whether a list of texts has one.
fn offers(body: &mut Reader, wanted: &str) -> Result<bool, Malformed> {
    loop {
        match body.text()?.as_str() {
            "" => return Ok(false),
            mechanism if mechanism == wanted => return Ok(true),
            _ => {}
        }
    }
}

/// The names of the columns of a result.
fn names(mut body: Reader) -> Result<Vec<String>, Malformed> {
    let count = body.u16()?;
    let name = |_| {
        let name = body.text()?;
        // Table, column, type, length, modifier, form.
        body.take(18)?;
        Ok(name)
    };
    (0..count).map(name).collect()
}

fn fields(mut body: Reader) -> Result<Row, Malformed> {
    let count = usize::from(body.u16()?);
    let mut fields = Vec::with_capacity(count.min(body.0.len()));
    for _ in 0..count {
        fields.push(match body.i32()? {
            -1 => None,
            length => Some(body.take(usize::try_from(length).map_err(|_| Malformed)?)?),
        });
    }
    Ok(fields)
}

/// An error of the server: texts, each after the letter of its kind.
pub(super) fn error(body: Reader) -> DataError {
    query_error(body).error
}

fn query_error(mut body: Reader) -> QueryError {
    let (mut message, mut code, mut detail) = (String::new(), String::new(), String::new());
    while let Ok(kind) = body.u8()
        && let Ok(text) = body.text()
    {
        match kind {
            b'M' => message = text,
            b'C' => code = text,
            b'D' => detail = format!(" {text}"),
            _ => {}
        }
    }
    // A slot may still be in use by a connection that is ending.
    let is_retriable = is_retriable(&code) || code == IN_USE;
    let error = server_error(is_retriable, format!("{message}{detail} (SQLSTATE {code})"));
    QueryError {
        error,
        exceeds_limit: LIMITS.iter().any(|prefix| code.starts_with(prefix)),
        is_locked: code == LOCK_NOT_AVAILABLE,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_sqlstate_identifies_an_exceeded_limit() {
        let exceeds = |code| query_error(Reader(format!("C{code}\0M(SQLSTATE 53200)\0\0").into())).exceeds_limit;
        assert_eq!(["53400", "57014", "57P01", "55006"].map(exceeds), [true, true, false, false]);
    }

    #[test]
    fn errors_and_rows_of_the_server_are_read() {
        let body = b"SERROR\0C55006\0Mslot is active\0DPID 7\0\0";
        let read = error(Reader(Bytes::from_static(body)));
        assert_eq!(read.message, "slot is active PID 7 (SQLSTATE 55006)");
        for length in 0..body.len() {
            let _ = error(Reader(Bytes::copy_from_slice(&body[..length])));
        }
        let row = b"\0\x02\0\0\0\x01a\xff\xff\xff\xff";
        assert_eq!(fields(Reader(Bytes::from_static(row))), Ok(vec![Some(Bytes::from_static(b"a")), None]));
        assert!((0..row.len()).all(|length| fields(Reader(Bytes::copy_from_slice(&row[..length]))).is_err()));
        let described = [b"\0\x01id\0".as_slice(), &[0; 18]].concat();
        assert_eq!(names(Reader(Bytes::copy_from_slice(&described))), Ok(vec!["id".to_owned()]));
        assert!(
            (0..described.len()).all(|length| names(Reader(Bytes::copy_from_slice(&described[..length]))).is_err())
        );
        assert_eq!(offers(&mut Reader(Bytes::from_static(b"A\0SCRAM-SHA-256\0\0")), SCRAM_SHA_256), Ok(true));
        assert_eq!(offers(&mut Reader(Bytes::from_static(b"A\0\0")), SCRAM_SHA_256), Ok(false));
        assert_eq!(offers(&mut Reader(Bytes::from_static(b"A\0")), SCRAM_SHA_256), Err(Malformed));
    }
}
