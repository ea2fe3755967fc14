//! `ksql.queries.file`: a server that runs the statements of a file, and takes no others. Nothing is written to a
//! command topic.

use std::sync::Arc;

use ottla_client::admin::NewTopic;
use ottla_client::rights::Actor;
use ottla_env::{fs, task};

use super::command::Command;
use super::engine::{Engine, Session};
use super::fault::Fault;
use super::metastore::Metastore;
use crate::ast::Statement;
use crate::parser::{Variables, parse, split};
use crate::planner::LATEST_DEFAULTS;

impl Engine {
    /// Creates the topics of the file's statements, and starts their queries.
    pub(super) async fn load(&self, file: &str) -> Result<(), Fault> {
        let path = file.to_owned();
        let text = task::blocking("queries file", move || ottla_config::text::read(&path, fs::read)).await;
        let text = text.map_err(|error| Fault::request(format!("cannot read {file}: {error}")))?;
        let (mut metastore, mut session) = (Metastore::new(Arc::clone(&self.functions)), Session::new());
        for statement in split(&text).map_err(|error| Fault::statement(error.to_string()))? {
            let refused =
                |fault: Fault| Fault { message: format!("{}\nStatement: {statement}", fault.message), ..fault };
            self.load_one(&mut metastore, &mut session, statement).await.map_err(refused)?;
        }
        self.headless.send_replace(Some(Arc::new(metastore)));
        Ok(())
    }

    /// A query that an earlier release has started keeps the defaults of that time, with which it has built its state.
    /// Any other gets the latest ones, and an empty topic that records this for the next start.
    async fn with_defaults(&self, metastore: &Metastore, command: Command) -> Result<Command, Fault> {
        let mut trial = metastore.clone();
        let Ok((_, id)) = trial.execute(&command.clone().with_latest_defaults()) else { return Ok(command) };
        let Some(query) = id.and_then(|id| trial.queries.get(&id)) else { return Ok(command.with_latest_defaults()) };
        let application = query.application();
        let marker = format!("{application}-defaults-{}", LATEST_DEFAULTS.1);
        // Another server creates the marker before it commits, so the offsets must be read first.
        let has_offsets = !self.admin.group_offsets(&application).await?.is_empty();
        let topics = self.topics().await?;
        if !topics.contains_key(&marker) {
            let prefix = format!("{application}-");
            if has_offsets || topics.keys().any(|topic| topic.starts_with(&prefix)) {
                return Ok(command);
            }
            let topic = NewTopic { name: marker, partitions: Some(1), ..NewTopic::default() };
            self.admin.create_topic_if_missing(topic, true).await?;
        }
        Ok(command.with_latest_defaults())
    }

    async fn load_one(&self, metastore: &mut Metastore, session: &mut Session, text: &str) -> Result<(), Fault> {
        let parsed = parse(text, metastore.catalog.types(), &Variables::new());
        for parsed in parsed.map_err(|error| Fault::statement(error.to_string()))? {
            match &parsed.statement {
                Statement::SetProperty { name, value, is_system: false } => {
                    session.insert(name.clone(), value.clone());
                }
                Statement::UnsetProperty(name) => drop(session.remove(name)),
                Statement::CreateView(_) => {
                    return Err(Fault::statement(
                        "A queries file cannot create a materialized view, whose plan is stored in the command topic",
                    ));
                }
                Statement::CreateSource(_)
                | Statement::CreateAs(_)
                | Statement::InsertInto { .. }
                | Statement::CreateType { .. } => {
                    let (settings, topics, server) = (self.settings(session), self.topics().await?, Actor::server());
                    let parsed = self.complete(Arc::new(metastore.clone()), &parsed, &settings, &server).await?;
                    self.prepare(metastore, &parsed, &settings, &topics, &server).await?;
                    let command = Command::new(parsed.text.clone(), session, settings.properties().clone());
                    let command = self.with_defaults(metastore, command).await?;
                    let (_, query) = metastore.execute(&command)?;
                    if query.is_some() {
                        metastore.count();
                    }
                }
                _ => {
                    return Err(Fault::statement(
                        "A queries file can only create streams, tables and types, and set properties",
                    ));
                }
            }
        }
        Ok(())
    }
}
