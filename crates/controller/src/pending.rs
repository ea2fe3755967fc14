//! Responses that wait until their records are committed or loaded.

use std::collections::VecDeque;

use ottla_metadata::MetadataRecord;
use ottla_metadata::controller_channel::ChannelError;
use ottla_metadata::records::ConfigRecord;
use ottla_protocol::api::ApiKey;
use tokio::sync::oneshot;

use crate::configs::BROKER;
use crate::stall::LoaderLag;

/// For how long a loader that does not advance delays the responses to other nodes and their clients.
const REMOTE_WAIT_MS: i64 = 500;
/// The same for this node's broker, whose clients expect to find the partitions that they have created.
const LOCAL_WAIT_MS: i64 = 5_000;

/// Sends the response to the caller.
pub(crate) type Reply = oneshot::Sender<Result<Vec<u8>, ChannelError>>;

/// The event that releases a response.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Until {
    /// The commit. For another broker, and for a response without records: it may still describe uncommitted ones.
    Committed,
    /// The publication of the response's records on this node, or their commit if the loader has stalled. `is_local` is
    /// true for a request that came through this node's broker.
    Loaded { is_local: bool },
    /// The publication on this node, however long it takes: the node authenticates and authorizes with published
    /// metadata. See [`Pending::changes_access`].
    Enforced,
}

/// Whether an API changes ACLs or credentials.
pub(crate) fn is_access_api(api: ApiKey) -> bool {
    matches!(
        api,
        ApiKey::CreateAcls
            | ApiKey::DeleteAcls
            | ApiKey::AlterUserScramCredentials
            | ApiKey::CreateDelegationToken
            | ApiKey::RenewDelegationToken
            | ApiKey::ExpireDelegationToken
    )
}

#[derive(Debug)]
struct Response {
    /// The response is sent when every record below this offset is committed, or loaded.
    end_offset: i64,
    reply: Reply,
    body: Vec<u8>,
}

/// All waiting responses, each kind ordered by offset.
#[derive(Debug, Default)]
pub(crate) struct Pending {
    until_committed: VecDeque<Response>,
    local: VecDeque<Response>,
    remote: VecDeque<Response>,
    until_enforced: VecDeque<Response>,
    high_watermark: i64,
}

impl Pending {
    /// Whether a request can grant or revoke access. Broker properties include truststores and JAAS configurations.
    /// A request without records may be the retry of such a change that is not published yet.
    pub(crate) fn changes_access(&self, api_key: i16, records: &[MetadataRecord]) -> bool {
        match ApiKey::from_code(api_key) {
            Some(ApiKey::AlterConfigs | ApiKey::IncrementalAlterConfigs) => {
                let is_of_broker =
                    |record| matches!(record, &MetadataRecord::Config(ConfigRecord { resource_type: BROKER, .. }));
                records.iter().any(is_of_broker) || records.is_empty() && !self.until_enforced.is_empty()
            }
            api => api.is_some_and(is_access_api),
        }
    }

    /// Adds a response that describes records below `end_offset`.
    pub(crate) fn add(&mut self, until: Until, end_offset: i64, reply: Reply, body: Vec<u8>) {
        let waiting = match until {
            Until::Committed => &mut self.until_committed,
            Until::Loaded { is_local: true } => &mut self.local,
            Until::Loaded { is_local: false } => &mut self.remote,
            Until::Enforced => {
                // A stall can outlast any number of callers.
                self.until_enforced.retain(|response| !response.reply.is_closed());
                &mut self.until_enforced
            }
        };
        waiting.push_back(Response { end_offset, reply, body });
    }

    /// Sends the responses whose records below `offset` are committed.
    pub(crate) fn on_committed(&mut self, offset: i64) {
        self.high_watermark = offset;
        answer(&mut self.until_committed, offset);
    }

    /// Sends the responses whose records below `offset` are loaded.
    pub(crate) fn on_loaded(&mut self, offset: i64) {
        answer(&mut self.local, offset);
        answer(&mut self.remote, offset);
        answer(&mut self.until_enforced, offset);
    }

    /// When [`Self::on_tick`] has responses to send.
    pub(crate) fn next_deadline_ms(&self, lag: &LoaderLag) -> Option<i64> {
        let due_ms = |(waiting, limit_ms): (&VecDeque<Response>, i64)| {
            waiting.front().filter(|first| first.end_offset <= self.high_watermark).and(lag.reaches_ms(limit_ms))
        };
        [(&self.local, LOCAL_WAIT_MS), (&self.remote, REMOTE_WAIT_MS)].into_iter().filter_map(due_ms).min()
    }

    /// Sends the responses whose records are committed, if the loader has stalled.
    pub(crate) fn on_tick(&mut self, lag: &LoaderLag, now_ms: i64) {
        for (waiting, limit_ms) in [(&mut self.local, LOCAL_WAIT_MS), (&mut self.remote, REMOTE_WAIT_MS)] {
            if lag.exceeds(limit_ms, now_ms) {
                answer(waiting, self.high_watermark);
            }
        }
    }

    /// Answers every waiting request with NOT_CONTROLLER: this controller lost leadership, so its records may be
    /// truncated.
    pub(crate) fn fail_all(&mut self) {
        let queues = [&mut self.until_committed, &mut self.local, &mut self.remote, &mut self.until_enforced];
        for response in queues.into_iter().flat_map(|waiting| waiting.drain(..)) {
            // A caller that has gone away needs no response.
            let _ = response.reply.send(Err(ChannelError::NotController));
        }
    }
}

fn answer(waiting: &mut VecDeque<Response>, offset: i64) {
    while let Some(Response { reply, body, .. }) = waiting.pop_front_if(|response| response.end_offset <= offset) {
        // A caller that has gone away needs no response.
        let _ = reply.send(Ok(body));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn abandoned_access_changes_do_not_accumulate() {
        let mut pending = Pending::default();
        (1..100).for_each(|end_offset| pending.add(Until::Enforced, end_offset, oneshot::channel().0, Vec::new()));
        assert_eq!(pending.until_enforced.len(), 1);
    }

    #[test]
    fn a_stalled_loader_releases_only_committed_responses() {
        let (mut pending, mut lag) = (Pending::default(), LoaderLag::default());
        let mut responses = [(false, 1), (true, 2), (false, 3)].map(|(is_local, end_offset)| {
            let (reply, response) = oneshot::channel();
            pending.add(Until::Loaded { is_local }, end_offset, reply, Vec::new());
            response
        });
        pending.on_committed(2);
        lag.update(0, 2, 0);
        for (now_ms, sent, next_ms) in [
            (499, [false, false, false], Some(500)),
            (500, [true, false, false], Some(5_000)),
            (5_000, [false, true, false], None),
        ] {
            pending.on_tick(&lag, now_ms);
            assert_eq!(responses.each_mut().map(|response| response.try_recv().is_ok()), sent);
            assert_eq!(pending.next_deadline_ms(&lag), next_ms);
        }
        pending.on_committed(3);
        assert_eq!(pending.next_deadline_ms(&lag), Some(500), "later responses do not wait again");
    }
}
