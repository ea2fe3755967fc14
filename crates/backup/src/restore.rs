//! [`Restore`]: writes a restore point into a cluster.
//!
//! ```text
//!   prepare: select ──> check the target ──> verify the data           does not change the cluster
//!   run:     schemas ──> mirror topics ──> ACLs ──> records ──> groups ──> finish the topics
//! ```
//! Every step can be repeated. The topics reject producers until the last one, and their owner identifies the restore,
//! so the cluster contains all that is needed to resume.

mod appends;
mod fill;
mod groups;
mod schemas;
mod select;
mod topics;

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context as _, Result, bail, ensure};
use ottla_client::admin::NewTopic;
use ottla_client::{Admin, ErrorCode};
use ottla_env::diagnostic::Diagnostic;
use ottla_link::catalog::{self, AclHosts, AclPlan, Note, NoteKind, confine_acls};
use ottla_link::target::Target;
use serde::{Serialize, Serializer};
use serde_json::json;

use crate::pack::Chunk;
use crate::point::Point;
use crate::repository::{Damage, Repository, Series};
use crate::scan::scan_intact;
use crate::verify::AppendRules;
use crate::{Choice, History, Progress, itemize};
use schemas::Schemas;
use select::Scope;
pub use topics::apply_retention;
pub(crate) use topics::restore_point;

/// What to restore.
#[derive(Debug, Clone, Default)]
pub struct RestoreOptions {
    /// The restore point.
    pub choice: Choice,
    /// Topics with their saved and their new names. If empty, the whole cluster is restored.
    pub topics: Vec<(String, String)>,
    /// Topics to omit from the whole cluster.
    pub excluded: Vec<String>,
    /// Whether to restore group offsets.
    pub groups: bool,
    /// Whether to restore ACLs.
    pub acls: bool,
    /// Whether to restore schemas.
    pub schemas: bool,
    /// Whether to accept a restore point that lacks some of the selected data.
    pub allows_incomplete: bool,
    /// Overrides the saved replication factors.
    pub replication_factor: Option<i16>,
    /// Overrides saved topic properties.
    pub configs: BTreeMap<String, String>,
}

/// What a restore will do, or has done.
#[derive(Debug, Clone, Default, Serialize)]
pub struct Report {
    /// The number of the restore point.
    pub point: u64,
    /// The time of the restore point.
    pub time_ms: i64,
    /// Whether an earlier run was interrupted.
    pub resumed: bool,
    /// The topics.
    pub topics: Vec<RestoredTopic>,
    /// Size of the batches that this run reads.
    pub bytes: u64,
    /// Number of groups that receive offsets.
    pub groups: usize,
    /// Number of new ACLs.
    pub acls: usize,
    /// Number of schema versions that are added to the cluster's own schemas topic.
    pub schemas: usize,
    /// Partitions and first offsets of the transactions that were open at the restore point.
    pub aborted_transactions: Vec<String>,
    /// How the result differs from the source cluster.
    #[serde(flatten, serialize_with = "serialize_warnings")]
    pub warnings: Vec<Diagnostic>,
}

/// Writes the texts as `warnings`, and again with their codes as `diagnostics`.
fn serialize_warnings<S: Serializer>(warnings: &[Diagnostic], serializer: S) -> Result<S::Ok, S::Error> {
    let texts = Vec::from_iter(warnings.iter().map(|w| json!(w.to_string())));
    let objects = warnings.iter().map(|w| json!({ "code": w.code, "subject": w.subject, "message": w.to_string() }));
    serializer.collect_map([("warnings", texts), ("diagnostics", objects.collect())])
}

fn warnings_of(code: &'static str, notes: &[Note]) -> Vec<Diagnostic> {
    notes.iter().map(|note| Diagnostic::warning(code, &note.subject, note.to_string())).collect()
}

/// A topic of a [`Report`].
#[derive(Debug, Clone, Serialize)]
pub struct RestoredTopic {
    /// The name in the cluster.
    pub name: String,
    /// The name in the backup.
    pub source: String,
    /// Number of partitions.
    pub partitions: usize,
    /// Sum of the lengths of the partitions' offset ranges.
    pub offsets: i64,
    /// The saved properties that are replaced to suspend retention and compaction.
    pub suspended_retention: BTreeMap<String, String>,
}

/// A verified restore that has not written anything yet.
#[derive(Debug)]
pub struct Restore {
    repository: Repository,
    admin: Admin,
    target: Target,
    options: RestoreOptions,
    scope: Scope,
    missing: Vec<NewTopic>,
    /// The topics that an earlier run has created.
    started: Vec<NewTopic>,
    /// Whether an earlier run was interrupted in its last step.
    is_finishing: bool,
    schemas: Schemas,
    acls: AclPlan,
    report: Report,
}

impl Restore {
    /// Checks that the restore can succeed, and reads all data that it needs.
    ///
    /// # Errors
    /// With [`crate::Damage`] if the backup is damaged. Otherwise if it is incomplete, or conflicts with the cluster.
    pub async fn prepare(
        repository: Repository,
        admin: Admin,
        options: RestoreOptions,
        progress: Progress<'_>,
    ) -> Result<Self> {
        check_support(&admin).await?;
        let choice = match options.choice {
            Choice::Latest => {
                topics::interrupted_point(&repository, &admin, &options).await?.map_or(Choice::Latest, Choice::Point)
            }
            choice => choice,
        };
        let mut point = Point::read(&repository, choice.resolve(&repository).await?).await?;
        // Messages must not recommend a pruned restore point.
        let oldest = repository.numbers(Series::Points).await?.first().copied().unwrap_or(0);
        point.deleted.retain(|_, last| *last >= oldest);
        let mut report = Report { point: point.number, time_ms: point.time_ms, ..Report::default() };
        report.warnings.extend(
            point
                .notes(NoteKind::Skipped)
                .map(|note| Diagnostic::warning("not_in_backup", "", format!("not in the backup: {note}"))),
        );
        let scope = Scope::new(point, &options, &mut report.warnings)?;
        report.warnings.extend(warnings_of("cluster_differs", &cluster_differences(&admin, &scope).await));
        let mut restore = Self {
            target: Target::new(admin.cluster().clone(), &scope.owner()),
            repository,
            admin,
            options,
            scope,
            missing: Vec::new(),
            started: Vec::new(),
            is_finishing: false,
            schemas: Schemas::default(),
            acls: AclPlan::default(),
            report,
        };
        restore.check_completeness().await?;
        let started = restore.plan_topics().await?;
        // A run that only finishes the topics must still report the omitted ACLs.
        restore.plan_acls().await?;
        if !restore.is_finishing {
            topics::reconfigure(&restore.admin, &restore.started, &restore.options, true).await?;

            restore.report.groups =
                groups::pending(&restore.admin, &restore.scope, &mut restore.report.warnings).await?.len();
            let hold = restore.hold().await?;
            let verified = restore.verify(&started, progress).await;
            if !restore.report.resumed {
                restore.repository.release(hold).await;
            }
            verified?;
        }

        Ok(restore)
    }

    /// What [`Self::run`] will do.
    #[must_use]
    pub fn report(&self) -> &Report {
        &self.report
    }

    /// Writes to the cluster.
    ///
    /// # Errors
    /// If the cluster or the store fails. The topics then keep rejecting producers, and the same restore resumes.
    pub async fn run(mut self, progress: Progress<'_>) -> Result<Report> {
        let hold = self.hold().await?;
        let names: Vec<String> = self.scope.topics.keys().cloned().collect();
        if !self.is_finishing {
            self.import_schemas(false).await?;
            topics::create(&self.admin, &self.missing, false).await?;
            topics::reconfigure(&self.admin, &self.started, &self.options, false).await?;
            // ACLs precede the records that they protect.
            self.acls.apply(&self.admin).await.context("cannot create the ACLs; --no-acls omits them")?;
            fill::fill(&self.repository, &self.target, &self.scope, progress).await?;
            self.report.groups = groups::commit(&self.admin, &self.scope, &mut self.report.warnings).await?;
        }
        for (partition, state) in self.target.finish(&names).await? {
            let aborted =
                state.open_transactions.iter().map(|open| format!("{partition} at offset {}", open.first_offset));
            self.report.aborted_transactions.extend(aborted);
        }
        self.repository.release(hold).await;
        let mut seen = BTreeSet::new();
        self.report.warnings.retain(|warning| seen.insert(warning.to_string()));
        Ok(self.report)
    }

    async fn hold(&self) -> Result<Option<String>> {
        let holder = self.scope.owner() + &self.admin.describe_cluster().await?.cluster_id;
        self.repository.hold(self.report.point, crc_fast::crc32_iscsi(holder.as_bytes())).await
    }

    async fn check_completeness(&mut self) -> Result<()> {
        let (problems, number) = (self.scope.problems(&self.options), self.report.point);
        if !problems.is_empty() && !self.options.allows_incomplete {
            let earlier = History::last_complete(&self.repository, number).await?;
            let advice =
                earlier.map(|earlier| format!("--point {} selects the last complete one, and ", earlier.point));
            bail!(
                "restore point {number} is incomplete; {}--allow-incomplete restores what it has:{}",
                advice.unwrap_or_default(),
                itemize(&problems)
            );
        }
        self.report.warnings.extend(
            problems
                .iter()
                .map(|problem| Diagnostic::warning("backup_incomplete", "", format!("incomplete: {problem}"))),
        );
        Ok(())
    }

    /// Decides which topics to create. Returns those that an earlier run has created.
    async fn plan_topics(&mut self) -> Result<Vec<String>> {
        let (owner, schemas_topic) = (self.scope.owner(), self.scope.point.schemas_topic.clone());
        let mut existing = topics::existing(&self.admin, self.scope.topics.keys()).await?;
        // A registry that is in use keeps its topic, and receives the saved schemas as new records.
        match existing.get(&schemas_topic).map(topics::owner) {
            Some(other) if self.scope.is_whole && other != Some(&owner) => {
                self.scope.topics.remove(&schemas_topic);
            }
            Some(None) if self.options.schemas => self.scope.merge_schemas(),
            _ => {}
        }
        existing.retain(|name, _| self.scope.topics.contains_key(name));
        self.is_finishing = topics::check_existing(&existing, &owner, &schemas_topic)?;
        self.report.resumed = !existing.is_empty();
        for topic in existing.values() {
            let (name, replicas) = (&topic.name, topic.replication_factor);
            ensure!(
                self.options.replication_factor.is_none_or(|wanted| wanted == replicas),
                "an earlier run has created topic {name} with {replicas} replicas; omit --replication-factor, or delete the topic"
            );
        }

        let (destination, mut notes) = (topics::Destination::read(&self.admin, &self.scope.point).await?, Vec::new());
        for (name, saved) in &self.scope.topics {
            let (new, suspended_retention) =
                topics::define(name, &saved.definition, &owner, &destination, &self.options, &mut notes);
            if existing.contains_key(name) {
                self.started.push(new)
            } else {
                self.missing.push(new)
            }
            self.report.topics.push(RestoredTopic {
                name: name.clone(),
                source: saved.definition.name.clone(),
                partitions: saved.partitions.len(),
                offsets: saved.partitions.iter().map(|saved| saved.log.end() - saved.log.start).sum(),
                suspended_retention,
            });
        }
        self.report.warnings.extend(warnings_of("topic_differs", &notes));
        topics::create(&self.admin, &self.missing, true).await?;
        Ok(existing.into_keys().collect())
    }

    /// Saved ACLs must not change who can access the topics that the cluster already has.
    async fn plan_acls(&mut self) -> Result<()> {
        let hosts = AclHosts { supports_ranges: self.scope.point.supports_acl_ranges, may_allow_everyone: true };
        let mut notes = hosts.notes(&self.scope.acls);
        let (topics, restored) =
            (self.admin.list_topics().await?, Vec::from_iter(self.scope.topics.keys().map(String::as_str)));
        let is_own = |name: &&str| !name.starts_with("__") && !self.scope.topics.contains_key(*name);
        let own: Vec<&str> = topics.iter().map(|topic| &*topic.name).filter(is_own).collect();
        let acls = confine_acls(&hosts.adapt(&self.scope.acls), &restored, &own, &mut notes);
        let plan = AclPlan::read(&self.admin, &acls, &BTreeSet::new(), &[], &mut notes).await;
        self.acls = plan.context("cannot read the cluster's ACLs; --no-acls omits them")?;
        self.report.acls = self.acls.owned.len();
        self.report.warnings.extend(warnings_of("acls_differ", &notes));
        Ok(())
    }

    /// Reads the records that remain to be written, and checks that their schemas can be imported.
    async fn verify(&mut self, started: &[String], progress: Progress<'_>) -> Result<()> {
        if self.options.schemas {
            self.schemas = Schemas::read(&self.repository, &self.scope).await?;
        }
        let spans = fill::remaining(&self.scope, &fill::positions(&self.target, &self.scope, started).await?);
        let mut rules = AppendRules::new(&spans);
        let check = async |chunks: Vec<Chunk>| {
            self.report.bytes += rules.check(&chunks, progress).await?;
            self.schemas.select_used(&chunks)
        };
        scan_intact(&self.repository, &self.scope.point, spans, check).await?;
        let rejected = Vec::from_iter(rules.rejected.into_values());
        ensure!(
            rejected.is_empty(),
            Damage(format!("the source had invalid batches; omit these topics:{}", itemize(&rejected)))
        );
        self.import_schemas(true).await
    }

    async fn import_schemas(&mut self, dry_run: bool) -> Result<()> {
        let (versions, warnings) = self.schemas.import(&self.admin, dry_run).await?;
        self.report.schemas = versions;
        self.report.warnings.extend(warnings);
        Ok(())
    }
}

/// The users that the cluster lacks, its other defaults of group properties, and the offsets that are lowered.
async fn cluster_differences(admin: &Admin, scope: &Scope) -> Vec<Note> {
    let ends = scope.logs().map(|(partition, log)| (partition, log.end())).collect();
    let mut notes: Vec<_> = scope.groups.iter().filter_map(|group| group.note_of_lowered_offset(&ends)).collect();
    if scope.is_whole || !scope.acls.is_empty() {
        notes.extend(catalog::note_missing_users(admin, scope.point.users.as_ref(), &scope.acls).await);
    }
    if scope.is_whole && scope.point.acls.is_some() || !scope.acls.is_empty() {
        let text = "super.users and allow.everyone.if.no.acl.found are not in the backup; set them as in the source";
        notes.push(Note { kind: NoteKind::Skipped, subject: "ACLs".to_owned(), text: text.to_owned() });
    }
    if scope.is_whole || !scope.groups.is_empty() {
        notes.extend(catalog::note_group_defaults(admin, &scope.point.group_defaults).await);
    }
    notes
}

async fn check_support(admin: &Admin) -> Result<()> {
    let checked = Target::new(admin.cluster().clone(), select::OWNER_PREFIX).check_support().await;
    ensure!(
        checked.as_ref().err().and_then(ottla_client::Error::code) != Some(ErrorCode::UnsupportedVersion),
        "a restore requires a cluster of Ottla 0.2 or later, because Apache Kafka cannot write records at given offsets"
    );
    Ok(checked?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn warnings_remain_strings_in_json() {
        let warnings = vec![Diagnostic::warning("topic_omitted", "topic t", "omitted").with_remedy("select it")];
        let report = json!(Report { warnings, ..Report::default() });
        assert_eq!(report["warnings"], json!(["omitted; select it"]));
        assert_eq!(report["diagnostics"][0]["code"], "topic_omitted");
    }
}
