//! The recent rebalances of a group as a tagged field of DescribeGroups (KIP-482). Apache Kafka's protocol does not
//! carry them.
//!
//! The field of the request is empty. That of a group has the rebalances, the oldest first: `started_ms` (int64),
//! `duration_ms` (int64) and `reason` (compact string). Only a request with the field gets it, so that responses to
//! other clients are those of Apache Kafka.

use ottla_protocol::reader::Reader;
use ottla_protocol::writer::Writer;

use super::rebalances::Rebalance;

/// Tag of the field in the request and in each group of the response.
pub const TAG: u32 = ottla_protocol::tagged_fields::REBALANCES;
/// Duration of a rebalance that goes on.
const RUNNING: i64 = -1;

/// Encodes the field of a group.
#[must_use]
pub fn encode(rebalances: &[Rebalance]) -> Vec<u8> {
    let mut w = Writer::new();
    for rebalance in rebalances {
        w.i64(rebalance.started_ms);
        w.i64(rebalance.duration_ms.unwrap_or(RUNNING));
        w.bytes(true, rebalance.reason.as_bytes());
    }
    w.into_bytes()
}

/// Decodes the field of a group; `None` if it is malformed.
#[must_use]
pub fn decode(field: &[u8]) -> Option<Vec<Rebalance>> {
    let (mut r, mut rebalances) = (Reader::new(field), Vec::new());
    while r.remaining() > 0 {
        rebalances.push(Rebalance {
            started_ms: r.i64().ok()?,
            duration_ms: Some(r.i64().ok()?).filter(|ms| *ms != RUNNING),
            reason: r.string(true, "reason").ok()?.to_owned(),
        });
    }
    Some(rebalances)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rebalances_survive_a_round_trip() {
        let rebalance = |duration_ms| Rebalance { started_ms: 5, duration_ms, reason: "member ä joined".to_owned() };
        for rebalances in [vec![], vec![rebalance(Some(0)), rebalance(None)]] {
            assert_eq!(decode(&encode(&rebalances)), Some(rebalances));
        }
        assert_eq!(decode(b"too short"), None);
    }
}
