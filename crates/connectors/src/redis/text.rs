//! Redis stores bytes, and the records of its sources have strings. Data that is not UTF-8 is skipped or refused.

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

/// Logs that the caller skips a key or stream entry that is not UTF-8.
pub(super) fn log_binary(item: &str) {
    tracing::error!(item, "skipped Redis data that is not valid UTF-8");
    warnings::RECORD_SKIPPED.report("");
}

/// Fails for a stream entry that is not UTF-8. With `errors.tolerance=all` it logs that the caller skips it.
pub(super) fn refuse_binary(item: &str, is_tolerant: bool) -> Result<(), DataError> {
    if is_tolerant {
        log_binary(item);
        return Ok(());
    }
    Err(DataError::needs_operator(format!(
        "{item} has data that is not valid UTF-8, which a record cannot hold. With errors.tolerance=all it is skipped, \
         and is lost to the topic"
    )))
}
