//! Structured log lines on stderr, as text or JSON.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::io::{self, IsTerminal};

use clap::{Args, ValueEnum};
use ottla_env::log_levels::{Apply, Level, Levels, log_levels};
use ottla_env::time;
use ottla_tools::date_time::Utc;
use tracing::subscriber::set_global_default;
use tracing_subscriber::EnvFilter;
use tracing_subscriber::fmt::format::Writer;
use tracing_subscriber::fmt::time::FormatTime;
use tracing_subscriber::reload;

use crate::loggers::{AUTHORIZER, LOGGERS};

/// The library of HTTP/2 warns of each client that takes back many requests. A client could fill the log.
const QUIET: &str = "h2=error";

/// Format of log lines.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum LogFormat {
    /// Plain text.
    Text,
    /// One JSON object per line.
    Json,
}

/// Flags of every command.
#[derive(Debug, Args)]
pub(crate) struct LoggingArgs {
    /// Log format
    #[arg(long, global = true, value_enum, default_value = "text", help_heading = "Logging")]
    log_format: LogFormat,
    /// Log level: error, warn, info, debug or trace; can be set per module, as in info,ottla_broker=debug [default:
    /// info for the server, warn otherwise]
    #[arg(long, global = true, value_name = "LEVEL", help_heading = "Logging")]
    log_level: Option<String>,
}

/// Sets logging up, once per process. Later, [`log_levels`] changes the levels.
///
/// # Errors
/// When the level is unknown.
pub(crate) fn start(args: &LoggingArgs, default_level: &str) -> anyhow::Result<()> {
    let level = args.log_level.as_deref().unwrap_or(default_level);
    let filter = EnvFilter::try_new(format!("{QUIET},{level}")).map_err(|e| {
        anyhow::anyhow!("invalid log level `{level}` ({e}): expected error, warn, info, debug or trace")
    })?;
    let writer = io::stderr;
    #[cfg(feature = "connect")]
    let writer = {
        use tracing_subscriber::fmt::writer::MakeWriterExt as _;
        let format = args.log_format;
        (move || Redacting(format)).with_filter(|line| line.target().starts_with("ottla_connect")).or_else(writer)
    };
    // Reporting a failed write would panic if standard error is a closed pipe.
    let lines = tracing_subscriber::fmt()
        .log_internal_errors(false)
        .with_env_filter(filter)
        .with_writer(writer)
        .with_timer(Clock);
    // `init` would also forward the `log` records of dependencies.
    let apply = match args.log_format {
        LogFormat::Text => {
            let lines = lines.with_ansi(io::stderr().is_terminal()).with_filter_reloading();
            let apply = applying(lines.reload_handle());
            set_global_default(lines.finish())?;
            apply
        }
        LogFormat::Json => {
            let lines = lines.json().flatten_event(true).with_filter_reloading();
            let apply = applying(lines.reload_handle());
            set_global_default(lines.finish())?;
            apply
        }
    };
    log_levels().start(&LOGGERS, levels(level), apply);
    Ok(())
}

/// Writes log lines to stderr without the secrets of connectors. Each write is a whole line.
#[cfg(feature = "connect")]
struct Redacting(LogFormat);

#[cfg(feature = "connect")]
impl io::Write for Redacting {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        use ottla_connect_worker::runtime::redact;
        use serde_json::{Map, Value};
        let redacted = match self.0 {
            LogFormat::Text => redact(String::from_utf8_lossy(line).trim_end()),
            LogFormat::Json => {
                let mut fields: Map<String, Value> = serde_json::from_slice(line)?;
                for (name, value) in &mut fields {
                    if let Value::String(text) = value
                        && !["timestamp", "level", "target"].contains(&name.as_str())
                    {
                        *text = redact(text);
                    }
                }
                Value::Object(fields).to_string()
            }
        };
        io::stderr().write_all((redacted + "\n").as_bytes()).map(|()| line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Replaces the filter of the log lines when a level changes.
fn applying<S: 'static>(filter: reload::Handle<EnvFilter, S>) -> Apply {
    Box::new(move |levels| {
        // The handle fails only when the process writes no log lines any more.
        let _ = filter.reload(EnvFilter::new(directives(levels)));
    })
}

/// The levels that the flag `--log-level` sets. Directives for spans and fields count until the first change.
fn levels(flag: &str) -> Levels {
    let mut levels = Levels { root: Level::Error, own: BTreeMap::new() };
    for directive in flag.split(',').map(str::trim).filter(|directive| !directive.contains(['[', '{'])) {
        let (logger, level) = match (directive.split_once('='), Level::of(directive)) {
            (Some((logger, level)), _) => (logger, Level::of(level)),
            (None, Some(level)) => {
                levels.root = level;
                continue;
            }
            // A logger without a level writes everything.
            (None, None) => (directive, Some(Level::Trace)),
        };
        levels.own.extend(level.map(|level| (logger.replace("::", "."), level)));
    }
    levels
}

/// Directives of a filter. A directive also counts for every module whose name begins with it, and the longest one
/// wins: `ottla` would set the level of `ottla_broker` too. So every logger has one.
fn directives(levels: &Levels) -> String {
    let loggers: BTreeSet<&str> = LOGGERS.iter().copied().chain(levels.own.keys().map(String::as_str)).collect();
    let target = |logger: &str| if logger == AUTHORIZER { logger.to_owned() } else { logger.replace('.', "::") };
    let own = loggers.iter().map(|logger| format!(",{}={}", target(logger), levels.of(logger)));
    [QUIET.to_owned(), format!(",{}", levels.root)].into_iter().chain(own).collect()
}

/// Time of day from the clock of `env`, as `2026-11-24T19:07:21.042Z`.
struct Clock;

impl FormatTime for Clock {
    fn format_time(&self, w: &mut Writer<'_>) -> fmt::Result {
        write!(w, "{}", Utc(time::wall_clock_ms()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_flag_sets_levels_of_the_root_and_of_loggers() {
        let levels = levels("info, ottla_broker=debug,ottla_storage::log=TRACE,hyper");
        assert_eq!((levels.root, levels.of("ottla_broker.share")), (Level::Info, Level::Debug));
        assert_eq!((levels.of("ottla_storage.log"), levels.of("hyper")), (Level::Trace, Level::Trace));
        assert_eq!(super::levels("off").root, Level::Off);
    }

    #[test]
    fn a_level_does_not_spread_to_loggers_that_begin_alike() {
        let own = BTreeMap::from([("ottla".to_owned(), Level::Trace), ("ottla_storage.log".to_owned(), Level::Debug)]);
        let directives = directives(&Levels { root: Level::Info, own });
        let has = |directive: &str| directives.split(',').any(|found| found == directive);
        assert!(has("ottla=TRACE") && has("ottla::serve=TRACE") && has("ottla_broker=INFO"), "{directives}");
        assert!(has("ottla_storage::log=DEBUG") && has("ottla_storage::log_dir=INFO"), "{directives}");
        assert!(has("INFO") && has(QUIET), "{directives}");
    }
}
