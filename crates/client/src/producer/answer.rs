//! Decides what to do with a batch after the response to its request. Pure.

use ottla_protocol::ErrorCode;

use super::batch::Acknowledged;
use crate::error::Error;

/// A partition's part of a Produce response, owned.
#[derive(Debug, Clone)]
pub(super) struct PartitionAnswer {
    pub(super) code: i16,
    pub(super) message: Option<String>,
    pub(super) acknowledged: Acknowledged,
    /// How many records of the batch the broker has named as invalid (KIP-467).
    pub(super) invalid_records: usize,
}

/// The decision for a batch.
#[derive(Debug)]
pub(super) enum Verdict {
    /// The broker has written it.
    Written(Acknowledged),
    /// Send it again; metadata may be stale.
    Retry(Error),
    /// The broker expects another sequence: an earlier batch is missing, or the broker has written this one and dropped
    /// its producer state.
    OutOfLine(Error),
    /// Split it and send the parts: it is too large, or may have valid records beside an invalid one.
    Split(Error),
    /// The broker has not written it and never will.
    Lost(Error),
}

/// Decides from the response for a batch with this number of `records`.
pub(super) fn judge(answer: PartitionAnswer, records: i32, what: impl FnOnce() -> String) -> Verdict {
    let code = ErrorCode::from_code(answer.code).unwrap_or(ErrorCode::UnknownServerError);
    let error = || Error::broker(what(), answer.code, answer.message.as_deref());
    match code {
        ErrorCode::None => Verdict::Written(answer.acknowledged),
        // A duplicate of a batch whose offset the broker no longer has.
        ErrorCode::DuplicateSequenceNumber => {
            Verdict::Written(Acknowledged { base_offset: -1, log_append_time_ms: -1 })
        }
        // UNKNOWN_PRODUCER_ID: brokers before Kafka 2.5, after retention has deleted all records of the producer.
        ErrorCode::OutOfOrderSequenceNumber | ErrorCode::UnknownProducerId => Verdict::OutOfLine(error()),
        ErrorCode::MessageTooLarge | ErrorCode::RecordListTooLarge => Verdict::Split(error()),
        ErrorCode::InvalidRecord | ErrorCode::InvalidTimestamp if answer.invalid_records < records as usize => {
            Verdict::Split(error())
        }
        // The coordinator still completes the last transaction of this producer.
        ErrorCode::ConcurrentTransactions => Verdict::Retry(error()),
        code if code.is_retriable() => Verdict::Retry(error()),
        _ => Verdict::Lost(error()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn verdict(code: ErrorCode) -> Verdict {
        verdict_of_three(code, 0)
    }

    fn verdict_of_three(code: ErrorCode, invalid_records: usize) -> Verdict {
        let acknowledged = Acknowledged { base_offset: 7, log_append_time_ms: -1 };
        judge(PartitionAnswer { code: code.code(), message: None, acknowledged, invalid_records }, 3, || {
            "t-0".to_owned()
        })
    }

    #[test]
    fn only_what_may_succeed_later_is_sent_again() {
        assert!(matches!(verdict(ErrorCode::None), Verdict::Written(a) if a.base_offset == 7));
        assert!(matches!(verdict(ErrorCode::DuplicateSequenceNumber), Verdict::Written(a) if a.base_offset == -1));
        assert!(matches!(verdict(ErrorCode::NotLeaderOrFollower), Verdict::Retry(_)));
        assert!(matches!(verdict(ErrorCode::MessageTooLarge), Verdict::Split(_)));
        assert!(matches!(verdict(ErrorCode::TopicAuthorizationFailed), Verdict::Lost(_)));
        assert!(matches!(verdict(ErrorCode::OutOfOrderSequenceNumber), Verdict::OutOfLine(_)));
        assert!(matches!(verdict(ErrorCode::InvalidProducerEpoch), Verdict::Lost(_)), "another producer has this id");
    }

    #[test]
    fn a_batch_fails_as_invalid_only_if_the_broker_names_all_its_records() {
        for code in [ErrorCode::InvalidRecord, ErrorCode::InvalidTimestamp] {
            assert!(matches!(verdict_of_three(code, 0), Verdict::Split(_)));
            assert!(matches!(verdict_of_three(code, 2), Verdict::Split(_)));
            assert!(matches!(verdict_of_three(code, 3), Verdict::Lost(_)));
        }
    }
}
