//! Creates, pauses, resumes and deletes waiting topics, with the permissions of the caller.

use ottla_client::admin::{ConfigChange, ConfigResource, OffsetSpec};
use ottla_client::cluster::TopicView;
use ottla_client::{Admin, ErrorCode, TopicPartition};
use ottla_env::time;

use crate::checkpoint::{BROKER_OWNER, Checkpoint, Offsets, Rules, Slot};
use crate::error::Error;
use crate::status;
use crate::topics::{self, LOG_APPEND_TIME, Names, REQUIRED, TIMESTAMP_TYPE, TOPICS_PROPERTY, is_listed};

/// The options of [`create`]. A setting that is `None` keeps its current or default value.
#[derive(Debug, Clone, Copy, Default)]
pub struct Options {
    /// See [`Rules::default_delay_ms`].
    pub default_delay_ms: Option<Option<i64>>,
    /// See [`Rules::max_delay_ms`].
    pub max_delay_ms: Option<i64>,
    /// See [`Rules::retention_ms`].
    pub retention_ms: Option<i64>,
    /// For existing records without a checkpoint: those that were due before this time count as delivered.
    pub due_since_ms: Option<i64>,
    /// Whether a standalone server delivers instead of the brokers.
    pub standalone: bool,
}

impl Options {
    fn rules(&self, current: Option<Rules>) -> Result<Rules, Error> {
        let base = current.unwrap_or_default();
        let rules = Rules {
            default_delay_ms: self.default_delay_ms.unwrap_or(base.default_delay_ms),
            max_delay_ms: self.max_delay_ms.unwrap_or(base.max_delay_ms),
            retention_ms: self.retention_ms.unwrap_or(base.retention_ms),
        };
        let default_delay_ms = rules.default_delay_ms.unwrap_or(0);
        let reason = if current.is_some_and(|current| current != rules) {
            "the waiting topic exists with other settings, which cannot be changed: delete it when no records wait"
        } else if default_delay_ms.min(rules.max_delay_ms).min(rules.retention_ms) < 0 {
            "durations must not be negative"
        } else if rules.max_delay_ms == 0 {
            "the maximum delay must be greater than 0"
        } else if default_delay_ms > rules.max_delay_ms {
            "the default delay must not exceed the maximum delay"
        } else {
            return Ok(rules);
        };
        Err(Error::Invalid(reason.to_owned()))
    }
}

/// Gives a topic a waiting topic, and starts delivery. Repeating it restores missing topics and required properties,
/// and does not end a pause. Returns whether delivery is paused.
///
/// # Errors
/// When the target does not exist, the options are invalid, or the cluster rejects a step.
pub async fn create(admin: &Admin, names: &Names, options: &Options) -> Result<bool, Error> {
    let target = topics::require(admin, &names.target).await?;
    let append = || ConfigChange::Append(names.target.clone());
    if !options.standalone {
        change_list(admin, append(), true).await?;
    }
    let required = REQUIRED.map(|(name, value, _)| (name.to_owned(), value.to_owned()));
    let checkpoints = if let Some(waiting) = topics::find(admin, &names.waiting).await? {
        let checkpoints = missing_checkpoints(admin, names, &waiting, options).await?;
        let changes = required.map(|(name, value)| (name, ConfigChange::Set(value)));
        admin.alter_configs(&ConfigResource::Topic(names.waiting.clone()), &changes, false).await?;
        checkpoints
    } else {
        let mut checkpoint = Checkpoint::new(options.rules(None)?, time::wall_clock_ms());
        checkpoint.partitions = target.partitions.len();
        let mut waiting = topics::modeled_on(admin, &target, &names.waiting).await?;
        waiting.configs.extend(required);
        // This fails if stale metadata has hidden the topic, whose checkpoints must not be overwritten.
        admin.create_topics(&[waiting], false).await?.into_values().next().transpose()?;
        let partitions = target.partitions.iter().map(|p| TopicPartition::new(names.waiting.as_str(), p.partition));
        partitions.map(|partition| (partition, checkpoint.encode())).collect()
    };
    if !checkpoints.is_empty() {
        admin.alter_group_offsets(&names.group, &checkpoints).await?;
    }
    topics::create_dead_letters(admin, names, &target).await?;
    let is_paused = checkpoints.is_empty() && status::describe(admin, &names.target).await?.paused == Some(true);
    if !options.standalone && !is_paused {
        change_list(admin, append(), false).await?;
    }
    Ok(is_paused)
}

/// New checkpoints for the partitions of an existing waiting topic that have lost theirs.
async fn missing_checkpoints(
    admin: &Admin,
    names: &Names,
    waiting: &TopicView,
    options: &Options,
) -> Result<Offsets, Error> {
    let committed = admin.group_offsets(&names.group).await?;
    let (mut current, mut missing) = (None, Vec::new());
    for partition in &waiting.partitions {
        let partition = TopicPartition::new(names.waiting.as_str(), partition.partition);
        match Checkpoint::find(&committed, names, partition.partition) {
            Ok(checkpoint) => current = Some(checkpoint.rules),
            Err(Error::NoCheckpoint(_)) => missing.push(partition),
            Err(error) => return Err(error),
        }
    }
    let rules = options.rules(current)?;
    if missing.is_empty() && options.due_since_ms.is_some() {
        return Err(Error::Invalid("--due-since applies only to a waiting topic without a checkpoint".to_owned()));
    }
    // Other settings would change the due times, so that waiting records could count as delivered.
    let has_rules = current.is_some() || options.default_delay_ms.is_some() && options.max_delay_ms.is_some();
    let starts = status::offsets(admin, waiting, OffsetSpec::Earliest).await?;
    let ends = status::offsets(admin, waiting, OffsetSpec::Latest).await?;
    let timestamp_type = topics::properties(admin, &names.waiting).await?.remove(TIMESTAMP_TYPE);
    if starts != ends && timestamp_type.as_deref() != Some(LOG_APPEND_TIME) && !missing.is_empty() {
        let waiting = &names.waiting;
        return Err(Error::Invalid(format!(
            "{waiting} contains records with their producers' timestamps. Delays would count from those, so records \
             could be delivered early, or be skipped by --due-since: delete the topic, or accept that with \
             `ottla topic alter {waiting} --set {TIMESTAMP_TYPE}={LOG_APPEND_TIME}`"
        )));
    }
    let initial = |partition: TopicPartition| {
        let range = starts.get(&partition.partition).zip(ends.get(&partition.partition));
        let (&start, &end) = range.ok_or_else(|| Error::Invalid(format!("{partition} has no leader")))?;
        let mut checkpoint = Checkpoint::new(rules, time::wall_clock_ms());
        (checkpoint.start, checkpoint.read, checkpoint.partitions) = (start, start, waiting.partitions.len());
        if start < end {
            let since_ms = options.due_since_ms.filter(|_| has_rules).ok_or_else(|| {
                Error::Invalid(format!(
                    "{partition} contains records, and no checkpoint shows which were delivered: add --due-since TIME \
                     to deliver those that are due from that time on, and the original --default-delay (or `none`) and \
                     --max-delay (31d by default), which the log event delay_started contains"
                ))
            })?;
            checkpoint.finished.add(end, Slot::last_at(since_ms.saturating_sub(1)));
        }
        Ok((partition, checkpoint.encode()))
    };
    missing.into_iter().map(initial).collect()
}

/// Stops delivery by the brokers. Producers can still write to the waiting topic.
///
/// # Errors
/// When the brokers do not deliver to the target, a standalone server continues, or the cluster rejects the change.
pub async fn pause(admin: &Admin, names: &Names) -> Result<(), Error> {
    if !is_listed(admin, names).await? {
        return Err(Error::Invalid(format!(
            "{} is not in the cluster's {TOPICS_PROPERTY}: delivery is already paused, or runs in a standalone server",
            names.target
        )));
    }
    change_list(admin, ConfigChange::Subtract(names.target.clone()), false).await?;
    // Pausing does not require the permission to describe the topic.
    let partitions = status::describe(admin, &names.target).await.map(|status| status.partitions).unwrap_or_default();
    match partitions.into_iter().filter_map(|partition| partition.owner).find(|owner| !owner.starts_with(BROKER_OWNER))
    {
        Some(owner) => Err(Error::Invalid(format!(
            "the brokers are paused, but the standalone {owner} delivers until you stop it"
        ))),
        None => Ok(()),
    }
}

/// Starts delivery by the brokers from the stored checkpoints.
///
/// # Errors
/// When there is no waiting topic or no checkpoint, or the cluster rejects the change.
pub async fn resume(admin: &Admin, names: &Names) -> Result<(), Error> {
    topics::require(admin, &names.waiting).await?;
    let committed = admin.group_offsets(&names.group).await?;
    Checkpoint::find(&committed, names, 0)?;
    change_list(admin, ConfigChange::Append(names.target.clone()), false).await
}

/// Deletes the waiting topic, and with it the checkpoints. The target and the dead-letter topic remain.
///
/// # Errors
/// When records may be waiting and `force` is not set, or the cluster rejects a step.
pub async fn delete(admin: &Admin, names: &Names, force: bool) -> Result<(), Error> {
    let is_listed = match is_listed(admin, names).await {
        // The user of a standalone server needs no permission on the cluster.
        Err(Error::Client(error)) if error.is_unsupported_or_denied() => false,
        outcome => outcome?,
    };
    let subtract = || ConfigChange::Subtract(names.target.clone());
    if is_listed {
        change_list(admin, subtract(), true).await?;
    }
    if !is_listed || topics::find(admin, &names.waiting).await?.is_some() {
        if !force {
            check_empty(admin, names).await?;
        }
        admin.delete_topics(std::slice::from_ref(&names.waiting)).await?.into_values().next().transpose()?;
    }
    // The coordinator eventually removes a group without offsets itself.
    let _ = admin.delete_group(&names.group).await;
    if is_listed { change_list(admin, subtract(), false).await } else { Ok(()) }
}

/// Checks that no record waits.
///
/// # Errors
/// When records wait or may wait.
pub async fn check_empty(admin: &Admin, names: &Names) -> Result<(), Error> {
    let total = status::describe(admin, &names.target).await?.total;
    let is_offline = topics::require(admin, &names.waiting).await?.partitions.iter().any(|p| p.leader < 0);
    let reason = match total.waiting.saturating_add(total.unread) {
        0 if is_offline => "has an offline partition, which may contain waiting records".to_owned(),
        0 => return Ok(()),
        records => format!("contains waiting records (up to {records})"),
    };
    Err(Error::Invalid(format!("{} {reason}: add --force to discard them", names.waiting)))
}

/// Changes the brokers' list of targets. Brokers that do not know the property reject a list operation on it.
async fn change_list(admin: &Admin, change: ConfigChange, validate_only: bool) -> Result<(), Error> {
    let changes = [(TOPICS_PROPERTY.to_owned(), change)];
    match admin.alter_configs(&ConfigResource::Broker(None), &changes, validate_only).await {
        Err(error) if error.code() == Some(ErrorCode::InvalidConfig) => Err(Error::Invalid(format!(
            "these brokers cannot deliver delayed records: use `ottla delay create --standalone` and \
             `ottla delay server` ({error})"
        ))),
        outcome => Ok(outcome?),
    }
}
