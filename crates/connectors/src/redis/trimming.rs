//! [`Trimming`]: detects stream entries that were removed before the consumer group read them.
//!
//! XREADGROUP skips such entries silently. Since Redis 7.0, XINFO has counters that reveal them until the next read.

use std::time::Duration;

use ottla_connect_api::DataError;
use ottla_env::time::Instant;

use super::abandoned::text;
use super::connection::Reply;
use super::nodes::Nodes;
use super::settings::StreamSettings;
use crate::warnings;

const INTERVAL: Duration = Duration::from_secs(1);

pub(super) struct Trimming {
    /// `None` if the server or the user's permissions do not allow the check.
    check_at: Option<Instant>,
    /// The group's position at the last reported gap.
    reported: Option<(u64, u64)>,
}

impl Trimming {
    pub(super) fn new() -> Self {
        Self { check_at: Some(Instant::now()), reported: None }
    }

    pub(super) async fn check(&mut self, nodes: &mut Nodes, settings: &StreamSettings) -> Result<(), DataError> {
        if self.check_at.is_none_or(|at| Instant::now() < at) {
            return Ok(());
        }
        let key = &settings.stream;
        // In this order, entries that another task reads between the two commands do not appear to be missing.
        let stream = nodes.reply(key, &["XINFO", "STREAM", key].map(str::as_bytes)).await?;
        let groups = nodes.reply(key, &["XINFO", "GROUPS", key].map(str::as_bytes)).await?;
        self.check_at = number(&stream, "entries-added").map(|_| Instant::now() + INTERVAL);
        let is_own = |group: &&Reply| field(group, "name").and_then(text) == Some(settings.group.as_str());
        let group = groups.as_sequence().unwrap_or_default().iter().find(is_own);
        if let Some(position) = group.and_then(|group| gap(&stream, group))
            && self.reported.replace(position) != Some(position)
        {
            warnings::REDIS_TRIMMED.report(key);
        }
        Ok(())
    }
}

/// The position of a group, if it precedes all entries and more entries were removed than the group has read.
fn gap(stream: &Reply, group: &Reply) -> Option<(u64, u64)> {
    let (position, length) = (id(group, "last-delivered-id")?, number(stream, "length")?);
    let next = id(stream, if length == 0 { "last-generated-id" } else { "recorded-first-entry-id" })?;
    let removed = number(stream, "entries-added")?.saturating_sub(length);
    (position < next && removed > number(group, "entries-read")?).then_some(position)
}

fn field<'r>(reply: &'r Reply, name: &str) -> Option<&'r Reply> {
    reply.as_sequence()?.as_chunks().0.iter().find(|[key, _]| text(key) == Some(name)).map(|[_, value]| value)
}

fn number(reply: &Reply, name: &str) -> Option<i64> {
    if let Reply::Int(number) = field(reply, name)? { Some(*number) } else { None }
}

fn id(reply: &Reply, name: &str) -> Option<(u64, u64)> {
    let (ms, sequence) = text(field(reply, name)?)?.split_once('-')?;
    ms.parse().ok().zip(sequence.parse().ok())
}
