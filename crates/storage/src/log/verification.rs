//! Guards for the time in which a broker asks the transaction coordinator about a producer (KIP-890). A marker may end
//! the transaction meanwhile: records that came before it would open a transaction that nobody ends. Kafka class:
//! `VerificationGuard`.

use std::sync::Arc;

use ottla_env::time;
use ottla_protocol::record_batch::BatchHeader;

use super::Log;

/// Watches for markers of a producer while the broker asks the transaction coordinator about it. The first records of
/// the transaction are appended while the guard is alive.
#[derive(Debug)]
pub struct Verification {
    log: Arc<Log>,
    producer_id: i64,
}

impl Log {
    /// Watches for markers of a producer. Until the guard is dropped, the log refuses to begin a transaction of the
    /// producer after one.
    #[must_use]
    pub fn begin_verification(self: &Arc<Self>, producer_id: i64) -> Verification {
        self.appender.lock().producers.begin_verification(producer_id);
        Verification { log: Arc::clone(self), producer_id }
    }

    /// A batch was refused because the coordinator did not answer, and its producer sends it again. The log refuses the
    /// batches after it until then, although it knows no sequence of the producer.
    pub fn await_batch(&self, header: &BatchHeader) {
        self.appender.lock().producers.await_batch(header, time::wall_clock_ms());
    }
}

impl Verification {
    /// Whether the coordinator must be asked again: a marker has arrived that may belong to an earlier transaction.
    #[doc(hidden)]
    #[must_use]
    pub fn is_inconclusive(&self) -> bool {
        self.log.appender.lock().producers.is_verification_inconclusive(self.producer_id)
    }
}

impl Drop for Verification {
    fn drop(&mut self) {
        self.log.appender.lock().producers.end_verification(self.producer_id);
    }
}
