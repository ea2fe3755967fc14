//! The arguments that are times, durations or sizes. A name has the same meaning in all actions, so the console, the
//! command line and assistants accept the same notations, and actions receive only one.

use ottla_admin::date_time::{Utc, millis, timestamp, zoned_timestamp};
use ottla_admin::units::{property_value, size};
use serde_json::Value;

/// Whether the argument with this name is a point in time.
pub(super) fn is_time(name: &str) -> bool {
    ["time", "at"].contains(&name)
}

/// Converts a time to a UTC date, which shows what was understood, and durations and sizes to plain numbers. Converting
/// the result again does not change it.
pub(super) fn normalize(name: &str, value: &mut Value) -> Result<(), String> {
    if let ("set" | "configs" | "quotas", Value::Object(properties)) = (name, &mut *value) {
        for (key, value) in properties {
            if let Value::String(text) = value {
                *text = property_value(key, text).map_err(|cause| format!("{key}: {cause}"))?;
            }
        }
    }
    let text = match &*value {
        Value::String(text) => text.clone(),
        Value::Number(number) => number.to_string(),
        _ => return Ok(()),
    };
    *value = match name {
        _ if is_time(name) => Utc(timestamp(&text)?).to_string().into(),
        "due_since" => Utc(zoned_timestamp(&text)?).to_string().into(),
        "default_delay" if text == "none" => return Ok(()),
        "default_delay" | "max_delay" | "retention" => millis(&text)?.to_string().into(),
        "throttle" => size(&text)?.into(),
        _ => return Ok(()),
    };
    Ok(())
}
