//! One run of a plan.

use futures_util::future::join_all;
use ottla_env::sim::{self, Sim};
use ottla_env::{task, time};
use tracing_subscriber::fmt::format::Writer;

use crate::laws::{self, Law, progress, truth};
use crate::plan::{Action, Plan, Selection, Step, name};
use crate::workloads::{self, Workloads};
use crate::world::{Input, World, event, seconds};
use crate::{cluster, faults, operations};

/// Runs a seed in this process, which exits at the first violation or panic. `log` filters the servers' log lines.
pub(crate) fn replay(seed: u64, selection: &Selection, log: Option<&str>) {
    std::panic::set_hook(Box::new(|panic| {
        let place = panic.location().map(ToString::to_string).unwrap_or_default();
        laws::fail(&format!("panic at {place}"), panic.payload_as_str().unwrap_or_default());
    }));
    if let Some(filter) = log {
        let place: fn(&mut Writer<'_>) -> std::fmt::Result = |out| {
            let (host, now_ms) = sim::place();
            write!(out, "{:>8.3} {host}", now_ms as f64 / 1000.0)
        };
        tracing_subscriber::fmt().with_env_filter(filter).with_timer(place).with_ansi(false).init();
    }
    let plan = Plan::new(seed, selection);
    println!("{plan}");
    let sim = Sim::with_planted(seed, &selection.planted.join("|"));
    sim.untraced().with_descriptors(4096).run(async {
        if time::timeout(seconds(1800), Box::pin(run(World::new(plan)))).await.is_err() {
            Law::Progress.violated("the run does not end", "30 minutes have passed");
        }
        event!("passed");
        // Nothing needs a cleanup, and dropping all tasks takes time.
        std::process::exit(0)
    })
}

async fn run(world: &'static World) {
    cluster::start(world);
    Law::Progress.eventually("first start", || cluster::check_replicated(world)).await;
    let workloads = workloads::start(world).await;
    task::spawn("progress", progress::monitor(world));
    progress::all_succeed(world).await;

    join_all(world.plan.steps.iter().map(|step| take(world, &workloads, step.clone()))).await;

    event!("all steps have ended");
    progress::all_succeed(world).await;
    world.input.send_replace(Input::Ended);
    Law::Progress.eventually("recovery", || cluster::check_replicated(world)).await;
    join_all(workloads.iter().map(|(_, workload)| workload.verify())).await;
    Law::Safety.eventually("managed topics", || operations::check_topics(world)).await;
    Law::Truth.eventually("false alarm", || truth::check_healthy(world)).await;
    progress::check_idle(world).await;
}

async fn take(world: &'static World, workloads: &Workloads, step: Step) {
    time::sleep(step.at).await;
    match step.action {
        Action::Fault(fault) => faults::inject(world, fault, step).await,
        Action::Operation(operation) => operations::perform(world, operation, step).await,
        Action::Manage(feature) => {
            event!("step {}: manage {}", step.number, name(&feature));
            let (_, workload) = workloads.iter().find(|(own, _)| *own == Some(feature)).expect("it has started");
            workload.manage(step.dice).await;
        }
    }
}
