//! Redis stores bytes, and the records of its sources have strings. Data that a record cannot hold is refused.

use ottla_connect_api::DataError;

use super::connection::Reply;
use crate::warnings;

/// Whether all strings of a reply are UTF-8.
pub(super) fn is_text(reply: &Reply) -> bool {
    match reply {
        Reply::BulkString(bytes) => str::from_utf8(bytes).is_ok(),
        Reply::Array(elements) => elements.iter().all(is_text),
        _ => true,
    }
}

/// Why a record cannot hold binary data.
pub(super) const BINARY: &str = "has data that is not valid UTF-8";

/// Fails for a key or an entry that a record cannot hold. With `errors.tolerance=all` it reports that the caller skips
/// it.
pub(super) fn refuse(cause: &str, is_tolerant: bool) -> Result<(), DataError> {
    if is_tolerant {
        tracing::error!(cause, "skipped Redis data that a record cannot hold");
        warnings::RECORD_SKIPPED.report("");
        return Ok(());
    }
    Err(DataError::needs_operator(format!(
        "{cause}. With errors.tolerance=all it is skipped, and is lost to the topic"
    )))
}
