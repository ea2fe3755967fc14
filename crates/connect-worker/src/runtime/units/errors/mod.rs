//! [`Errors`]: what happens to records that cannot be handled (`errors.*`).

mod dead_letters;

use std::sync::Arc;

use ottla_client::ConsumerRecord;
use ottla_connect_api::DataError;
use ottla_connect_api::config::{Config, InvalidConfig};
use ottla_connect_api::warnings::Warning;

use super::super::context::Context;
use super::super::counters::TaskCounters;
use super::super::definitions::{LOG_ERRORS, LOG_MESSAGES, TOLERANCE};
use super::super::state::Unit;
use super::task_error::TaskError;
use dead_letters::DeadLetters;

pub(super) const SKIPPED: Warning = Warning {
    code: "record_skipped",
    message: "skipped a record that could not be converted, transformed or written",
    remedy: "set errors.log.enable=true to log the cause, or errors.tolerance=none to fail the task",
};

/// The step of a task that failed, by Kafka's names.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Stage {
    KeyConverter,
    ValueConverter,
    HeaderConverter,
    Transformation,
    KafkaProduce,
    TaskPut,
}

impl Stage {
    fn name(self) -> &'static str {
        match self {
            Self::KeyConverter => "KEY_CONVERTER",
            Self::ValueConverter => "VALUE_CONVERTER",
            Self::HeaderConverter => "HEADER_CONVERTER",
            Self::Transformation => "TRANSFORMATION",
            Self::KafkaProduce => "KAFKA_PRODUCE",
            Self::TaskPut => "TASK_PUT",
        }
    }
}

/// A record that cannot be handled.
#[derive(Debug, Clone)]
pub(super) struct Failure {
    pub(super) stage: Stage,
    /// The class of the converter, transformation or connector.
    pub(super) class: String,
    pub(super) error: DataError,
}

/// What happens to records that cannot be handled (`errors.*`).
#[derive(Debug)]
pub(super) struct Errors {
    unit: Unit,
    is_tolerant: bool,
    logs: bool,
    logs_origin: bool,
    dead_letters: Option<DeadLetters>,
    pub(super) counters: Arc<TaskCounters>,
}

impl Errors {
    /// Reads the properties of a connector.
    pub(super) fn new(unit: &Unit, connector: &Config) -> Result<Self, InvalidConfig> {
        Ok(Self {
            unit: unit.clone(),
            is_tolerant: connector.string(&TOLERANCE)?.eq_ignore_ascii_case("all"),
            logs: connector.boolean(&LOG_ERRORS)?,
            logs_origin: connector.boolean(&LOG_MESSAGES)?,
            dead_letters: None,
            counters: Arc::default(),
        })
    }

    /// The same with the counters of the task.
    pub(super) fn with_counters(self, counters: Arc<TaskCounters>) -> Self {
        Self { counters, ..self }
    }

    /// The same with the dead letter queue of a sink connector, if it has one.
    pub(super) async fn with_dead_letters(mut self, context: &Context, connector: &Config) -> Result<Self, DataError> {
        self.dead_letters = DeadLetters::open(context, &self.unit, connector).await?;
        Ok(self)
    }

    /// Whether records are skipped that cannot be handled.
    pub(super) fn is_tolerant(&self) -> bool {
        self.is_tolerant
    }

    /// Whether records that cannot be handled are skipped without a dead letter.
    pub(super) fn discards(&self) -> bool {
        self.is_tolerant && self.dead_letters.is_none()
    }

    /// Skips a record that a sink has rejected after the worker released it.
    pub(super) fn skip_unknown(&self, failure: &Failure) -> Result<(), TaskError> {
        self.judge(failure, || "a record of unknown origin".to_owned())
    }

    /// Skips a record of a source connector, or returns the error that fails the task.
    pub(super) fn skip(&self, failure: &Failure, topic: &str) -> Result<(), TaskError> {
        self.judge(failure, || format!("a record for topic {topic}"))
    }

    /// Skips a record of a topic after the dead letter queue has it, or returns the error that fails the task.
    pub(super) async fn divert(&self, failure: &Failure, record: &ConsumerRecord) -> Result<(), TaskError> {
        self.judge(failure, || format!("{}-{} at offset {}", record.topic, record.partition, record.offset))?;
        match &self.dead_letters {
            Some(dead_letters) => Ok(dead_letters.send(failure, record).await?),
            None => Ok(()),
        }
    }

    fn judge(&self, failure: &Failure, origin: impl Fn() -> String) -> Result<(), TaskError> {
        let Failure { stage, class, error } = failure;
        self.counters.errors.add(1);
        if !self.is_tolerant || !error.is_invalid_record() {
            let message = format!("{} failed for {}: {error} ({class})", stage.name(), origin());
            return Err(DataError { message, ..*error }.into());
        }
        self.counters.skipped.add(1);
        if self.dead_letters.is_none() {
            SKIPPED.report(TOLERANCE.name);
        }
        if self.logs {
            let origin = if self.logs_origin { origin() } else { "a record".to_owned() };
            tracing::error!(unit = %self.unit, stage = stage.name(), class, %error, "skipped {origin}");
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests;
