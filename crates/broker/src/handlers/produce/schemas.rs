//! Schemas of produced records: topics with `confluent.value.schema.validation` or `confluent.key.schema.validation`
//! take only records whose schema is registered under the right subject.
//!
//! * A record with a refused schema, or without one: INVALID_RECORD. The producer does not try again.
//! * The schema registry does not answer: NOT_ENOUGH_REPLICAS, which all producers retry.
//! * The broker has no schema registry: INVALID_CONFIG.
//!
//! Schemas in the cache are checked at once. For others, later requests of the connection wait until the schema
//! registry has answered. An invalid batch is left to the log, which refuses it.

use std::collections::{BTreeMap, BTreeSet};

use ottla_env::log_limit::LogLimit;
use ottla_metadata::config::SchemaValidation;
use ottla_protocol::ErrorCode;
use ottla_protocol::record_batch::{BatchHeader, check_crc};
use ottla_protocol::schema_id::{SchemaId, Side};

use super::{Outcome, PartitionPlan, Plan, Unwritten};
use crate::context::BrokerRequest;
use crate::replica::partition::Partition;
use crate::schema_checks::batch::{BatchSchemas, SCHEMAS_MAX, messages, record_errors};
use crate::schema_checks::{Question, Registration, SchemaChecks, Subject, Unanswered};

/// Most characters of a subject in an error: the name of a record may be long.
const SUBJECT_SHOWN: usize = 250;

/// Lines about a schema registry that does not answer.
static UNANSWERED: LogLimit = LogLimit::new();

/// What the schema registry says of schemas that the topic does not take.
type Refused = BTreeMap<(Side, SchemaId, Option<Vec<u8>>), Registration>;

/// Checks the records of a partition with the cache.
pub(super) fn check(
    cx: &BrokerRequest,
    partition: &PartitionPlan,
    replica: &Partition,
    validation: SchemaValidation,
) -> Result<(), Unwritten> {
    let Some(records) = Records::of(cx, partition, replica, validation) else { return Ok(()) };
    let Some(schemas) = BatchSchemas::read(records.batch, validation, records.limit) else { return Ok(()) };
    if schemas.ids.len() > SCHEMAS_MAX {
        return Err(records.too_many().into());
    }
    let checks = &cx.broker.schema_checks;
    let questions = schemas.ids.iter().filter_map(|(side, schema)| records.question(*side, *schema, None));
    let (mut refused, mut unknown) = cached(checks, questions);
    if !schemas.has_unnamed && refused.is_empty() && unknown.is_empty() {
        let messages = records.messages(checks, schemas.ids).ok_or_else(|| records.too_many())?;
        (refused, unknown) = cached(checks, messages);
    }
    if schemas.has_unnamed || !refused.is_empty() {
        let Some(outcome) = records.refuse(&refused) else { return Ok(()) };
        replica.traffic.failed_produce_requests.add(1);
        return Err(outcome.into());
    }
    if unknown.is_empty() { Ok(()) } else { Err(Unwritten::Unchecked(unknown)) }
}

/// Returns what the cache refuses, and the questions that it cannot answer.
fn cached(checks: &SchemaChecks, questions: impl IntoIterator<Item = Question>) -> (Refused, Vec<Question>) {
    let (mut refused, mut unknown) = (Refused::new(), Vec::new());
    for question in questions {
        match checks.known(&question) {
            Some(Registration::Registered) => {}
            Some(registration) => {
                refused.insert((question.side, question.schema, question.message), registration);
            }
            None => unknown.push(question),
        }
    }
    (refused, unknown)
}

/// The questions about the Protobuf messages of a partition, once its schemas are known.
fn message_questions(cx: &BrokerRequest, plan: &Plan, i: usize) -> Option<Result<Vec<Question>, Outcome>> {
    let (partition, replica) = (plan.partitions.get(i)?, plan.replica(cx, i)?);
    let records = Records::of(cx, partition, &replica, replica.schemas.get()?)?;
    let schemas = BatchSchemas::read(records.batch, records.validation, records.limit)?;
    Some(records.messages(&cx.broker.schema_checks, schemas.ids).ok_or_else(|| records.too_many()))
}

/// Asks the schema registry about the schemas of these partitions. Returns the results of those that are refused.
pub(super) async fn ask_registry(
    cx: &BrokerRequest,
    plan: &mut Plan,
    unchecked: BTreeMap<usize, Vec<Question>>,
) -> Vec<(usize, Outcome)> {
    let (mut refused, mut unanswered) = (Vec::new(), None);
    for (i, questions) in unchecked {
        let is_of_schemas = questions.iter().any(|question| question.message.is_none());
        let mut answer = match &unanswered {
            None => ask(&cx.broker.schema_checks, questions).await,
            // Other partitions would wait for the same schema registry.
            Some(cause) => Err(Unanswered::clone(cause)),
        };
        if is_of_schemas && answer.as_ref().is_ok_and(Refused::is_empty) {
            match message_questions(cx, plan, i) {
                Some(Ok(questions)) => answer = ask(&cx.broker.schema_checks, questions).await,
                Some(Err(outcome)) => {
                    refused.push((i, outcome));
                    continue;
                }
                None => {}
            }
        }
        if let Some(outcome) = outcome(cx, plan, i, &answer) {
            refused.push((i, outcome));
        } else if let Some(partition) = plan.partitions.get_mut(i) {
            partition.has_checked_schemas = true;
        }
        unanswered = unanswered.or(answer.err());
    }
    refused
}

/// Asks about schemas, until one is refused.
async fn ask(checks: &SchemaChecks, questions: Vec<Question>) -> Result<Refused, Unanswered> {
    for question in questions {
        let registration = checks.ask(&question).await?;
        if registration != Registration::Registered {
            return Ok([((question.side, question.schema, question.message), registration)].into());
        }
    }
    Ok(Refused::new())
}

/// The result of a partition after the schema registry has answered, or has not; `None` if its records can be appended,
/// or the log refuses them.
fn outcome(cx: &BrokerRequest, plan: &Plan, i: usize, answer: &Result<Refused, Unanswered>) -> Option<Outcome> {
    let (partition, replica) = (plan.partitions.get(i)?, plan.replica(cx, i)?);
    let records = Records::of(cx, partition, &replica, replica.schemas.get()?)?;
    let outcome = match answer {
        Ok(refused) if refused.is_empty() => return None,
        Ok(refused) => records.refuse(refused)?,
        Err(Unanswered::NoRegistry) => {
            let message = format!(
                "topic {} accepts only records with registered schemas, but broker {} has no schema registry: set \
                 `confluent.schema.registry.url` in its properties",
                replica.topic, cx.broker.config.node_id
            );
            Outcome::explained(ErrorCode::InvalidConfig, message)
        }
        Err(Unanswered::Failed(cause)) => {
            if let Some(suppressed) = UNANSWERED.allow("schema registry") {
                tracing::warn!(topic = %replica.topic, cause, suppressed,
                    "cannot validate the schemas of produced records; producers will retry");
            }
            if let Ok(header) = BatchHeader::read(records.batch)
                && header.has_producer_id()
            {
                // Later batches of the producer are on their way, and the schema registry may answer by then.
                replica.log().await_batch(&header);
            }
            let message = format!("topic {}: cannot validate the record schemas: {cause}", replica.topic);
            Outcome::explained(ErrorCode::NotEnoughReplicas, message)
        }
    };
    replica.traffic.failed_produce_requests.add(1);
    Some(outcome)
}

/// The records of a partition whose topic asks for schemas.
struct Records<'r> {
    topic: &'r str,
    batch: &'r [u8],
    validation: SchemaValidation,
    /// The maximum decompressed size.
    limit: usize,
}

impl<'r> Records<'r> {
    /// `None` if the log refuses the records in any case.
    fn of(
        cx: &'r BrokerRequest,
        partition: &PartitionPlan,
        replica: &'r Partition,
        validation: SchemaValidation,
    ) -> Option<Self> {
        let batch = cx.frame.get(partition.records.clone()?)?;
        let config = replica.log().config();
        let is_refused = replica.check_leader(-1).is_err() || batch.len() > config.max_message_bytes;
        let limit = config.max_decompressed_batch_bytes();
        (!is_refused).then_some(Self { topic: &replica.topic, batch, validation, limit })
    }

    fn question(&self, side: Side, schema: SchemaId, message: Option<Vec<u8>>) -> Option<Question> {
        Some(Question { side, subject: Subject::of(self.topic, side, self.validation)?, schema, message })
    }

    /// A question for each Protobuf message that names a subject. `None` if there are too many.
    fn messages(&self, checks: &SchemaChecks, mut ids: BTreeSet<(Side, SchemaId)>) -> Option<Vec<Question>> {
        ids.retain(|(side, id)| self.question(*side, *id, None).is_some_and(|schema| checks.has_messages(&schema)));
        let found = messages(self.batch, self.validation, self.limit, &ids);
        let question = |(side, id, indexes)| self.question(side, id, Some(indexes));
        (found.len() <= SCHEMAS_MAX).then(|| found.into_iter().filter_map(question).collect())
    }

    fn too_many(&self) -> Outcome {
        let message = format!("topic {}: a batch cannot have more than {SCHEMAS_MAX} schemas", self.topic);
        Outcome::explained(ErrorCode::InvalidRecord, message)
    }

    /// The result with an error for each record that has no schema or a refused one; `None` if the batch is damaged.
    fn refuse(&self, refused: &Refused) -> Option<Outcome> {
        if !check_crc(self.batch) {
            return None;
        }
        let judge = |side: Side, schema: Option<SchemaId>, indexes: &[u8]| match schema {
            None => Some(self.sentence(side, None, format_args!("this {} has no schema ID", side.name()))),
            Some(id) => refused
                .get(&(side, id, None))
                .or_else(|| refused.get(&(side, id, Some(indexes.to_vec()))))
                .map(|registration| self.reason(side, id, registration)),
        };
        let record_errors = record_errors(self.batch, self.validation, self.limit, judge);
        let message = record_errors.first().map(|(_, message)| message.clone());
        Some(Outcome { message, record_errors, ..Outcome::error(ErrorCode::InvalidRecord) })
    }

    fn reason(&self, side: Side, id: SchemaId, registration: &Registration) -> String {
        match registration {
            Registration::Elsewhere { subject } => {
                self.sentence(side, Some(subject), format_args!("schema {id} is not registered under that subject"))
            }
            Registration::NoRecord => self.sentence(side, None, format_args!("schema {id} does not describe a record")),
            Registration::Unknown | Registration::Registered => {
                self.sentence(side, None, format_args!("the schema registry has no schema {id}"))
            }
        }
    }

    /// Names the topic and the subject before the cause.
    fn sentence(&self, side: Side, subject: Option<&str>, cause: std::fmt::Arguments<'_>) -> String {
        let (topic, side_name) = (self.topic, side.name());
        let subject = match (subject, Subject::of(topic, side, self.validation)) {
            (Some(subject), _) => subject.chars().take(SUBJECT_SHOWN).collect::<String>(),
            (None, Some(Subject::Named(subject))) => subject,
            (None, _) => "that is named after its record".to_owned(),
        };
        format!("topic {topic} requires {side_name}s with a schema from the subject {subject}: {cause}")
    }
}
