//! A connector: divides its work among tasks, again whenever the source or the target system changes.

use std::sync::Arc;

use ottla_connect_api::DataError;
use ottla_connect_api::config::Config;
use ottla_connect_api::connector::{Connector, Direction, Plugin};
use ottla_env::watch;

use super::Wish;
use super::fencing::keep_fenced;
use super::task_error::TaskError;
use crate::runtime::change;
use crate::runtime::context::Context;
use crate::runtime::definitions::{TASKS_MAX, TASKS_MAX_ENFORCE, TOPICS, TOPICS_REGEX, warn_unserved};
use crate::runtime::plugins::task_class;
use crate::runtime::providers::with_references;
use crate::runtime::record::MAX_TASKS;
use crate::runtime::state::{State, Target, Unit, UnitState};

pub(super) async fn run(
    context: &Context,
    unit: &Unit,
    plugin: &'static dyn Plugin,
    config: &Arc<Config>,
    resolved: &Config,
    wishes: watch::Receiver<Wish>,
) -> Result<(), TaskError> {
    let follow = follow(context, unit, plugin, config, resolved, wishes);
    if plugin.direction() == Direction::Sink {
        return follow.await;
    }
    tokio::select! {
        biased;
        outcome = follow => outcome,
        fenced = keep_fenced(context, unit, resolved) => fenced.map(|never| match never {}),
    }
}

async fn follow(
    context: &Context,
    unit: &Unit,
    plugin: &'static dyn Plugin,
    config: &Arc<Config>,
    resolved: &Config,
    mut wishes: watch::Receiver<Wish>,
) -> Result<(), TaskError> {
    loop {
        let wish = *wishes.borrow_and_update();
        match wish {
            Wish::End => return Ok(()),
            Wish::Be(Target::Paused) => context.report(unit, UnitState::Paused, None).await,
            Wish::Be(Target::Stopped) => context.report(unit, UnitState::Stopped, None).await,
            Wish::Be(Target::Started) => {
                let single = resolved.check(plugin.properties()).into_iter();
                let wrong = single.chain(plugin.check(resolved)).chain(plugin.refused(resolved)).next();
                if let Some(wrong) = wrong {
                    return Err(wrong.into());
                }
                warn_unserved(plugin, resolved);
                let mut connector = plugin.connector(resolved.clone()).map_err(TaskError::needs_operator)?;
                let make = make_tasks(context, unit, plugin, (config, resolved), &mut *connector);
                tokio::select! {
                    biased;
                    _ = wishes.changed() => {}
                    failed = make => return failed,
                }
                continue;
            }
        }
        if wishes.changed().await.is_err() {
            return Ok(());
        }
    }
}

/// Makes tasks whenever the connector asks for it. Returns only an error.
async fn make_tasks(
    context: &Context,
    unit: &Unit,
    plugin: &'static dyn Plugin,
    (config, resolved): (&Arc<Config>, &Config),
    connector: &mut dyn Connector,
) -> Result<(), TaskError> {
    let most = usize::try_from(resolved.int(&TASKS_MAX)?).unwrap_or(1).min(MAX_TASKS);
    loop {
        let mut tasks = connector.task_configs(most).await?;
        if tasks.len() > most && (tasks.len() > MAX_TASKS || resolved.boolean(&TASKS_MAX_ENFORCE)?) {
            let cause = format!("the connector generated {} tasks, but tasks.max is {most}", tasks.len());
            return Err(TaskError::needs_operator(cause));
        }
        for task in &mut tasks {
            with_references(task, config, resolved);
            complete(task, plugin, config);
        }
        let (name, made_with, has_tasks) = (Arc::clone(&unit.connector), Arc::clone(config), !tasks.is_empty());
        let written = context.journal.change(move |state| change::tasks(state, &name, &made_with, &tasks)).await;
        written.map_err(|fault| DataError::new(fault.message))?;
        context.report(unit, UnitState::Running, None).await;
        // The herder does not restart the connector if it reads a change together with its reversal, such as a stop
        // and a resume, or a deletion and a creation.
        let lacks_tasks = |state: &Arc<State>| {
            state.connector(&unit.connector).is_some_and(|(stored, current)| {
                !stored.has_current_tasks() && stored.target == Target::Started && current == config
            })
        };
        let mut states = context.journal.subscribe();
        tokio::select! {
            biased;
            () = connector.changed() => {}
            _ = states.wait_for(lacks_tasks), if has_tasks => {}
        }
    }
}

/// Adds what a Java worker expects in the configuration of a task.
fn complete(task: &mut Config, plugin: &dyn Plugin, connector: &Config) {
    task.0.insert("task.class".to_owned(), task_class(plugin));
    if plugin.direction() == Direction::Sink {
        for key in [TOPICS, TOPICS_REGEX] {
            if let Some(topics) = connector.0.get(key.name) {
                task.0.insert(key.name.to_owned(), topics.clone());
            }
        }
    }
}
