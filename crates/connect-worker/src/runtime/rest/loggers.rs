//! `/admin/loggers`: the log levels of this worker. They last until the process ends.

use ottla_env::log_levels::{Level, ROOT, log_levels};
use ottla_http::Answer;
use serde::Deserialize;
use serde_json::{Map, Value, json};

use super::Call;
use crate::runtime::fault::Fault;

/// The body that sets a level.
#[derive(Deserialize)]
struct Asked {
    level: Option<String>,
}

/// Answers below `/admin/loggers`.
pub(super) fn answer(call: &Call<'_>) -> Result<Answer, Fault> {
    let levels = log_levels();
    match (call.method.as_str(), call.path.get(2..).unwrap_or_default()) {
        ("GET", []) => {
            let shown = levels.own().into_iter().map(|(logger, level)| (logger, shown(level)));
            Ok(Answer::ok(Value::Object(shown.collect::<Map<_, _>>())))
        }
        ("GET", [logger]) if levels.exists(logger) => Ok(Answer::ok(shown(levels.of(logger)))),
        ("GET", [logger]) => Err(Fault::new(404, format!("Logger {logger} not found."))),
        ("PUT", [logger]) => set(call, logger),
        (_, [] | [_]) => Err(Fault::no_method()),
        _ => Err(Fault::no_address()),
    }
}

fn shown(level: Level) -> Value {
    json!({ "level": level.name(), "last_modified": null })
}

/// Sets the level of a logger and of those below it. The answer names all of them.
fn set(call: &Call<'_>, logger: &str) -> Result<Answer, Fault> {
    let Asked { level } = call.read()?;
    let level = level.ok_or_else(|| Fault::new(400, "Desired 'level' parameter was not specified in request."))?;
    let known = if level.eq_ignore_ascii_case("FATAL") { Some(Level::Error) } else { Level::of(&level) };
    let known = known.ok_or_else(|| Fault::new(404, format!("invalid log level '{level}'.")))?;
    if call.query.get("scope").is_some_and(|scope| scope.eq_ignore_ascii_case("cluster")) {
        return Err(Fault::new(501, "Log levels can only be set on one worker at a time"));
    }
    let levels = log_levels();
    if !levels.exists(logger) {
        return Err(Fault::new(404, format!("Logger {logger} not found.")));
    }
    let is_below = |name: &str| {
        logger == ROOT || name.strip_prefix(logger).is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
    };
    let affected: Vec<String> = levels.all().into_keys().filter(|name| is_below(name)).collect();
    levels.set(affected.iter().map(|name| (name.as_str(), Some(known))));
    Ok(Answer::ok(json!(affected)))
}
