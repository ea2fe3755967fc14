//! [`adopt`]: entries of a stream that tasks have read and not acknowledged, and that no task reads again because the
//! connector has fewer tasks now, or another group.

use ottla_connect_api::DataError;

use super::connection::{Reply, error};
use super::nodes::Nodes;
use super::settings::StreamSettings;
use crate::warnings;

/// Entries that change their consumer at a time.
const COUNT: &str = "1000";

pub(super) fn text(reply: &Reply) -> Option<&str> {
    if let Reply::BulkString(text) = reply { std::str::from_utf8(text).ok() } else { None }
}

fn elements(reply: Reply) -> Vec<Reply> {
    if let Reply::Array(elements) = reply { elements } else { Vec::new() }
}

/// The names of consumers in the answer to XINFO CONSUMERS, which lists names and values of each.
fn names(reply: Reply) -> Vec<String> {
    let name = |consumer: Reply| {
        let consumer = elements(consumer);
        let place = consumer.iter().position(|name| text(name) == Some("name"))?;
        consumer.get(place + 1).and_then(text).map(str::to_owned)
    };
    elements(reply).into_iter().filter_map(name).collect()
}

/// Gives the entries of consumers without a task to this task.
pub(super) async fn adopt(nodes: &mut Nodes, settings: &StreamSettings) -> Result<(), DataError> {
    let StreamSettings { stream, group, consumer, .. } = settings;
    let known = nodes.run(stream, &["XINFO", "CONSUMERS", stream, group].map(str::as_bytes)).await?;
    for name in names(known).iter().filter(|name| settings.is_abandoned(name)) {
        loop {
            let pending = ["XPENDING", stream, group, "-", "+", COUNT, name].map(str::as_bytes);
            let pending = elements(nodes.run(stream, &pending).await?).into_iter();
            let ids: Vec<String> =
                pending.filter_map(|entry| elements(entry).first().and_then(text).map(str::to_owned)).collect();
            if ids.is_empty() {
                break;
            }
            tracing::info!(
                stream,
                consumer = name,
                "the first task is claiming {} entries from an earlier task",
                ids.len()
            );
            let mut words = ["XCLAIM", stream, group, consumer, "0"].map(str::as_bytes).to_vec();
            words.extend(ids.iter().map(String::as_bytes));
            words.push(b"JUSTID");
            // XCLAIM omits entries that were deleted.
            let deleted = ids.len().saturating_sub(elements(nodes.run(stream, &words).await?).len());
            if deleted > 0 {
                warnings::REDIS_DELETED.report_many(stream, deleted as u64);
            }
        }
    }
    Ok(())
}

/// The milliseconds and the sequence number of an entry as one number.
fn number(id: &str) -> Option<u128> {
    let (ms, sequence) = id.split_once('-')?;
    Some(u128::from(ms.parse::<u64>().ok()?) << 64 | u128::from(sequence.parse::<u64>().ok()?))
}

/// The start of the connector's group, or an earlier ID if `previous` has unacknowledged entries up to it.
pub(super) async fn before_pending(
    nodes: &mut Nodes,
    settings: &StreamSettings,
    previous: &str,
) -> Result<String, DataError> {
    let StreamSettings { stream, start, .. } = settings;
    let summary = nodes.reply(stream, &["XPENDING", stream, previous].map(str::as_bytes)).await?;
    match error(&summary) {
        Some(error) if error.starts_with("NOGROUP") || error.starts_with("NOPERM") && settings.is_alone() => {}
        Some(error) => return Err(nodes.refusal(error).context(format_args!("cannot continue from group {previous}"))),
        None => {}
    }
    let first = elements(summary).get(1).and_then(text).and_then(number);
    Ok(match first.filter(|first| Some(*first) <= number(start)).map(|first| first.saturating_sub(1)) {
        Some(before) => format!("{}-{}", before >> 64, before & u128::from(u64::MAX)),
        None => start.clone(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn consumers_are_known_by_name() {
        let text = |text: &'static str| Reply::BulkString(text.into());
        let consumer = |name| Reply::Array(vec![text("name"), text(name), text("pending"), Reply::Int(2)]);
        assert_eq!(names(Reply::Array(vec![consumer("a"), consumer("name"), Reply::Nil])), ["a", "name"]);
    }
}
