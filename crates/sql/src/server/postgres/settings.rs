//! [`Settings`]: what `SET` changes in a session. PostgreSQL's settings are obeyed or refused; a name with a period is
//! a property of the SQL server.

use std::collections::BTreeMap;
use std::time::Duration;

use super::error::{INVALID_VALUE, LIMIT_EXCEEDED, NOT_SUPPORTED, PgError, Result};
use crate::server::engine::Session;
use crate::server::session;
use crate::server::system::FIXED;

pub(super) const APPLICATION_NAME: &str = "application_name";
pub(super) const READ_ONLY: &str = "default_transaction_read_only";
const IDLE_TIMEOUT: &str = "idle_in_transaction_session_timeout";
const MIN_MESSAGES: &str = "client_min_messages";
const TIMEOUT: &str = "statement_timeout";

/// The settings that a session can change, with their defaults. There are no locks to wait for.
const VARIABLE: [(&str, &str); 6] = [
    (APPLICATION_NAME, ""),
    (IDLE_TIMEOUT, "0"),
    (MIN_MESSAGES, "notice"),
    (READ_ONLY, "off"),
    ("lock_timeout", "0"),
    (TIMEOUT, "0"),
];
const LEVELS: [&str; 9] = ["debug5", "debug4", "debug3", "debug2", "debug1", "log", "notice", "warning", "error"];

const MAX_PROPERTIES: usize = 100;
const MAX_SETTING_BYTES: usize = 1_000;

#[derive(Debug, Clone, Default, PartialEq)]
pub(super) struct Settings {
    changed: BTreeMap<&'static str, String>,
    pub(super) properties: Session,
}

fn duration(text: &str) -> Option<Duration> {
    let (number, unit) = text.split_at(text.find(|c: char| !c.is_ascii_digit()).unwrap_or(text.len()));
    let units = [("", 1), ("ms", 1), ("s", 1_000), ("min", 60_000), ("h", 3_600_000), ("d", 86_400_000)];
    let (_, ms) = units.into_iter().find(|(name, _)| *name == unit.trim())?;
    Some(Duration::from_millis(u64::from(number.parse::<u32>().ok()?) * ms))
}

fn unknown(name: &str) -> PgError {
    PgError::new("42704", format!("unrecognized configuration parameter \"{name:.100}\""))
}

impl Settings {
    /// Changes a setting. Without a value, it gets the one in `initial`.
    pub(super) fn set(&mut self, name: &str, value: Option<&str>, initial: &Self) -> Result<()> {
        let Some(value) = value else {
            if name.contains('.') && !initial.properties.contains_key(name) {
                self.properties.remove(name);
                return Ok(());
            }
            return self.set(name, Some(&initial.get(name)?.1), initial);
        };
        if name.len() + value.len() > MAX_SETTING_BYTES {
            return Err(PgError::new(LIMIT_EXCEEDED, format!("A setting is limited to {MAX_SETTING_BYTES} bytes")));
        }
        if name.contains('.') {
            session::check_statement(name, value)?;
            if self.properties.len() >= MAX_PROPERTIES && !self.properties.contains_key(name) {
                return Err(PgError::new(
                    LIMIT_EXCEEDED,
                    format!("A session can set at most {MAX_PROPERTIES} properties"),
                ));
            }
            self.properties.insert(name.to_owned(), value.to_owned());
            return Ok(());
        }
        let lower = value.to_lowercase();
        if let Some(fixed) = FIXED.iter().find(|fixed| fixed.name.eq_ignore_ascii_case(name)) {
            let is_accepted = fixed.value.eq_ignore_ascii_case(value) || fixed.accepted.contains(&lower.as_str());
            let message = || format!("{} = '{value}' is not supported: it is always '{}'", fixed.name, fixed.value);
            return if is_accepted { Ok(()) } else { Err(PgError::new(NOT_SUPPORTED, message())) };
        }
        let (name, _) =
            VARIABLE.into_iter().find(|(known, _)| known.eq_ignore_ascii_case(name)).ok_or_else(|| unknown(name))?;
        let valid = match (name, lower.as_str()) {
            (APPLICATION_NAME, _) => Some(value),
            (MIN_MESSAGES, level) => LEVELS.contains(&level).then_some(level),
            (READ_ONLY, "on" | "true" | "yes" | "1") => Some("on"),
            (READ_ONLY, other) => matches!(other, "off" | "false" | "no" | "0").then_some("off"),
            (_, time) => duration(time).map(|_| time),
        };
        let valid = valid.ok_or_else(|| {
            PgError::new(INVALID_VALUE, format!("invalid value for parameter \"{name}\": \"{value}\""))
        })?;
        self.changed.insert(name, valid.to_owned());
        Ok(())
    }

    fn value(&self, name: &str) -> &str {
        let default = || VARIABLE.into_iter().find(|(known, _)| *known == name).map_or("", |(_, default)| default);
        self.changed.get(name).map_or_else(default, String::as_str)
    }

    pub(super) fn all(&self) -> Vec<(String, String)> {
        let variable = VARIABLE.into_iter().map(|(name, _)| (name, self.value(name)));
        let variable = variable.chain([("transaction_read_only", self.value(READ_ONLY))]);
        let own = FIXED.iter().map(|fixed| (fixed.name, fixed.value)).chain(variable);
        own.map(|(name, value)| (name.to_owned(), value.to_owned())).chain(self.properties.clone()).collect()
    }

    /// The exact name of a setting, and its value.
    pub(super) fn get(&self, name: &str) -> Result<(String, String)> {
        self.all().into_iter().find(|(known, _)| known.eq_ignore_ascii_case(name)).ok_or_else(|| unknown(name))
    }

    pub(super) fn application_name(&self) -> &str {
        self.value(APPLICATION_NAME)
    }

    pub(super) fn timeout(&self) -> Option<Duration> {
        duration(self.value(TIMEOUT)).filter(|timeout| !timeout.is_zero())
    }

    pub(super) fn idle_timeout(&self) -> Option<Duration> {
        duration(self.value(IDLE_TIMEOUT)).filter(|timeout| !timeout.is_zero())
    }

    pub(super) fn is_read_only(&self) -> bool {
        self.value(READ_ONLY) == "on"
    }

    /// Whether the client wants messages of a severity.
    pub(super) fn shows(&self, severity: &str) -> bool {
        let rank = |level: &str| LEVELS.iter().position(|known| known.eq_ignore_ascii_case(level));
        rank(severity) >= rank(self.value(MIN_MESSAGES))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_setting_is_obeyed_or_refused() {
        let (mut settings, initial) = (Settings::default(), Settings::default());
        let mut state =
            |name: &str, value: &str| settings.set(name, Some(value), &initial).err().map(|error| error.state);
        assert_eq!([state("timezone", "Etc/UTC"), state("statement_timeout", "2 min")], [None, None]);
        assert_eq!([state("timezone", "Europe/Oslo"), state("work_mem", "1")], [Some(NOT_SUPPORTED), Some("42704")]);
        assert_eq!(state("statement_timeout", "soon"), Some(INVALID_VALUE));
        assert_eq!(state(APPLICATION_NAME, &"a".repeat(MAX_SETTING_BYTES)), Some(LIMIT_EXCEEDED));
        assert!(state("ksql.service.id", "other").is_some());
        assert_eq!(settings.timeout(), Some(Duration::from_secs(120)));
        settings.set(TIMEOUT, None, &initial).unwrap();
        assert_eq!(settings.timeout(), None);
    }
}
