//! Re-encoding of batches for a topic whose `compression.type` names a codec. No other append creates new batches.
//! Kafka class: `LogValidator`.

use ottla_protocol::record_batch::{self, BatchHeader, Recompressed};

use crate::config::LogConfig;
use crate::error::AppendError;
use crate::validator::{self, AppendOrigin};

/// Re-encodes validated batches in the topic's codec. None if there is nothing to do. Control batches stay as they
/// are.
pub(super) fn repacked(
    batches: &[u8],
    origin: AppendOrigin,
    config: &LogConfig,
) -> Result<Option<Vec<u8>>, AppendError> {
    let Some((codec, level)) = config.compression.filter(|_| origin != AppendOrigin::RaftLeader) else {
        return Ok(None);
    };
    let is_other = |header: &BatchHeader| !header.is_control() && header.compression() != Ok(codec);
    if !record_batch::batches(batches).flatten().any(|(header, _)| is_other(&header)) {
        return Ok(None);
    }
    let limit = config.max_decompressed_batch_bytes();
    let mut all = Vec::with_capacity(batches.len());
    for (header, batch) in record_batch::batches(batches).flatten() {
        if !is_other(&header) {
            all.extend_from_slice(batch);
            continue;
        }
        // Check the size again, as Kafka does: re-encoding may enlarge the batch.
        let max = config.max_message_bytes;
        match record_batch::recompress(batch, codec, level, limit, max).map_err(|e| validator::refused(&e, limit))? {
            Recompressed::Batch(batch) => all.extend(batch),
            Recompressed::TooLarge { size } => return Err(AppendError::MessageTooLarge { size, max }),
        }
    }
    Ok(Some(all))
}
