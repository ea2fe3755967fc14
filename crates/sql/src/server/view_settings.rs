//! The properties in which a materialized view differs from other persistent queries.

use std::collections::BTreeMap;
use std::sync::OnceLock;

use ottla_streams::runtime::{ProcessingGuarantee, StreamsConfig};

use super::command::STREAMS;
use super::fault::Fault;
use crate::functions::{EXPRESSION_VERSION, LATEST_VERSION};
use crate::planner::Settings;
use crate::relational::MAX_RECORD_BYTES;

/// The default of `commit.interval.ms` for all other queries, as in ksqlDB.
pub(super) const DEFAULT_COMMIT_INTERVAL: &str = "2000";
/// The properties that a view always has, each with the values that a session may set and the reason.
const REQUIRED: [(&str, &[&str], &str); 4] = [
    ("auto.offset.reset", &["earliest"], "reads its sources from the beginning"),
    ("processing.guarantee", &["exactly_once_v2", "exactly_once", "exactly_once_beta"], "must count each change once"),
    ("isolation.level", &["read_committed"], "reads only committed records"),
    (EXPRESSION_VERSION, &[LATEST_VERSION], "has the latest rules for expressions"),
];

/// Called before a view starts, so that the process can adapt its allocator.
#[doc(hidden)]
pub static BEFORE_VIEW: OnceLock<fn()> = OnceLock::new();

/// The value of a Streams property, with or without its prefix.
fn streams_property<'s>(settings: &'s Settings, name: &str) -> Option<&'s str> {
    settings.get(name).or_else(|| settings.get(&format!("{STREAMS}{name}")))
}

/// Applies what a view requires, and its own defaults. `settings` includes those of the server.
pub(super) fn configure(config: &mut StreamsConfig, settings: &Settings) {
    config.processing_guarantee = ProcessingGuarantee::ExactlyOnceV2;
    (config.retained_output, config.prefers_stream_time) = (None, false);
    // Every stage delays a change by the commit interval, so ksqlDB's default of two seconds does not apply.
    if streams_property(settings, "commit.interval.ms") == Some(DEFAULT_COMMIT_INTERVAL)
        && settings.get("commit.interval.ms").is_none()
    {
        config.commit_interval = None;
    }
    // One record from a wrong clock would make all later ones late.
    config.watermark_future_ignore |=
        config.watermark_enable && streams_property(settings, "watermark.future.ignore").is_none();
    config.topic_configs.entry("max.message.bytes".to_owned()).or_insert_with(|| MAX_RECORD_BYTES.to_owned());
    if !settings.properties().keys().any(|name| name.ends_with("max.request.size")) {
        let _ = config.set("producer.max.request.size", MAX_RECORD_BYTES);
    }
}

/// The properties of a session for a new view.
pub(super) fn view_session(session: &BTreeMap<String, String>) -> Result<BTreeMap<String, String>, Fault> {
    for (name, value) in session {
        let required =
            REQUIRED.iter().find(|(required, ..)| name == required || name.ends_with(&format!(".{required}")));
        if let Some((_, allowed, reason)) = required
            && !allowed.iter().any(|allowed| allowed.eq_ignore_ascii_case(value.trim()))
        {
            return Err(Fault::statement(format!(
                "{name}={value} does not apply to a materialized view, which {reason}. Run UNSET '{name}'; first."
            )));
        }
    }
    let fixed = [REQUIRED[0], REQUIRED[3]].map(|(name, allowed, _)| (name.to_owned(), allowed[0].to_owned()));
    // Without its prefix, the interval of a session differs from the server's default even if it has the same value.
    let interval =
        session.get(&format!("{STREAMS}commit.interval.ms")).map(|ms| ("commit.interval.ms".to_owned(), ms.clone()));
    Ok(interval.into_iter().chain(session.clone()).chain(fixed).collect())
}
