//! What runs: [`connector`]s, which make tasks, and the tasks of [`source`] and [`sink`] connectors.
//!
//! ```text
//!   source task ──poll──> transformations ──> converters ──> producer ──acknowledged──> offsets
//!   consumer ──poll──> converters ──> transformations ──put, flush──> sink task ──written──> commit
//! ```

mod connector;
mod diagnostics;
mod errors;
mod fencing;
mod pipeline;
mod sink;
mod source;
mod stall;
mod task_error;
mod topics;

use std::sync::Arc;
use std::time::Duration;

use ottla_config::secrets::Secrets;
use ottla_connect_api::connector::Direction;
use ottla_env::time::{self, Instant};
use ottla_env::watch;

use super::access;
use super::context::Context;
use super::definitions::STALL_TIMEOUT;
use super::failures::Restarts;
use super::plan::Spec;
use super::secrets;
use super::state::{Target, Unit, UnitState};
pub(crate) use fencing::fence;
use stall::Stalls;
use task_error::{TaskError, catch_panic};

/// What the herder wants of a unit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Wish {
    Be(Target),
    /// Finish, and return.
    End,
}

impl From<Target> for Wish {
    fn from(target: Target) -> Self {
        Self::Be(target)
    }
}

/// Runs a unit until it shall end. After errors that may pass, it runs again.
pub(crate) async fn run(context: Arc<Context>, unit: Unit, spec: Spec, mut wishes: watch::Receiver<Wish>) {
    context.failures.forgive(&unit);
    // Diagnostics outlast a run, so its secrets do too.
    let mut secrets = Arc::<Secrets>::default();
    loop {
        let began = Instant::now();
        // A panic of a connector must not take the others along.
        let Err(error) = catch_panic(run_once(&context, &unit, &spec, wishes.clone(), &mut secrets)).await else {
            return;
        };
        let trace = secrets.redact(&error.to_string());
        if *wishes.borrow_and_update() == Wish::End {
            tracing::warn!(%unit, error = trace, "connector or task failed while stopping");
            return;
        }
        let restarts = match error {
            TaskError::LeaseExpired => Some(Restarts::AFTER_LEASE_EXPIRY),
            TaskError::Failed(error) => Restarts::new(&spec.connector).ok().filter(|_| error.allows_restart()),
        };
        let wait = context.failures.add(&unit, &trace, began.elapsed(), restarts);
        diagnostics::publish(&context, &unit, &secrets, None);
        context.report(&unit, UnitState::Failed, Some(trace.clone())).await;
        let Some(wait) = wait else {
            tracing::error!(%unit, error = trace, "connector or task failed; it must be restarted manually");
            return;
        };
        tracing::error!(%unit, error = trace, ?wait, "connector or task failed; the worker will restart it");
        let may_restart = async {
            time::sleep(wait).await;
            context.lease.renewed(Duration::ZERO).await;
        };
        tokio::select! {
            biased;
            // A pause or a resume ends the wait, and the worker restarts the unit at once.
            changed = wishes.changed() => if changed.is_err() || *wishes.borrow() == Wish::End {
                return;
            },
            () = may_restart => {}
        }
        context.failures.begin(&unit);
    }
}

/// Sets `secrets` as soon as they are known, so that the caller has them after a panic, too.
async fn run_once(
    context: &Context,
    unit: &Unit,
    spec: &Spec,
    wishes: watch::Receiver<Wish>,
    secrets: &mut Arc<Secrets>,
) -> Result<(), TaskError> {
    let plugin = context.plugins.of(&spec.connector).map_err(TaskError::needs_operator)?;
    let connector = context.providers.resolve(&spec.connector).await?;
    *secrets = secrets::register(secrets::of(context.plugins, &spec.connector, &connector));
    let allowed = access::check_references(context, &spec.connector, &spec.connector, &connector).await;
    allowed.map_err(TaskError::needs_operator)?;
    let Some(task) = &spec.task else {
        return tokio::select! {
            biased;
            outcome = connector::run(context, unit, plugin, &spec.connector, &connector, wishes) => outcome,
            never = diagnostics::watch(context, unit, secrets, None) => match never {},
        };
    };
    let (references, task) = (task, context.providers.resolve(task).await?);
    access::check_references(context, &spec.connector, references, &task).await.map_err(TaskError::needs_operator)?;
    let task = access::without_host_identity(&context.config, plugin, task);
    let (guard, configs) = (access::guard(context, &spec.connector, plugin.files(&task)), (&connector, &task));
    let timeout = Duration::from_millis(connector.long(&STALL_TIMEOUT)?.unsigned_abs());
    let stalls = Stalls::new(timeout);
    let watching = stalls.watch(context, unit, secrets, wishes.clone());
    let running = Box::pin(async {
        let checks = (guard, &stalls);
        match plugin.direction() {
            Direction::Source => source::run(context, unit, plugin, configs, checks, spec.generation, wishes).await,
            Direction::Sink => sink::run(context, unit, plugin, configs, checks, wishes).await,
        }
    });
    tokio::select! {
        biased;
        outcome = running => outcome,
        never = watching, if !timeout.is_zero() => match never {},
        never = diagnostics::watch(context, unit, secrets, Some(&stalls)) => match never {},
    }
}
