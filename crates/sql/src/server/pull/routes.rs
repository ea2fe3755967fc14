//! Assigns each partition of a table to the one server that is asked for its rows.

use std::collections::{BTreeMap, BTreeSet};

use crate::server::query_report::{QueryReport, TaskState};
use crate::server::running::Running;

/// The partitions to request from each `HOST:PORT`.
pub(super) type Routes = BTreeMap<String, BTreeSet<i32>>;

/// Routes `partitions` by the assignment that the server `own` has last received, corrected by the servers' reports.
/// If some partitions have no server, it also returns the explanation.
pub(super) fn routes(
    running: &Running,
    own: &str,
    partitions: &BTreeSet<i32>,
    reports: &[(&str, &QueryReport)],
) -> (Routes, Option<String>) {
    let mut owners = BTreeMap::new();
    if let Ok(streams) = &running.streams {
        for endpoint in streams.endpoints().iter() {
            let host = format!("{}:{}", endpoint.host, endpoint.port);
            let inputs =
                endpoint.active.iter().filter(|input| running.sources.iter().any(|topic| **topic == *input.topic));
            owners.extend(inputs.map(|input| (input.partition, host.clone())));
        }
    }
    owners.retain(|_, host| host != own);
    let mut claims = Vec::new();
    for (host, report) in reports {
        let active = report.tasks.iter().filter(|task| task.state != TaskState::Standby);
        let held = BTreeMap::from_iter(active.filter_map(|task| Some((task.partition?, task.state))));
        owners.retain(|partition, owner| owner != host || held.contains_key(partition));
        claims.extend(held.into_iter().map(|(partition, state)| (partition, *host, state)));
    }
    // A server that is cut off from the brokers still claims tasks that have moved, so only a sole claim is followed.
    for (partition, host, _) in &claims {
        if *host != own && claims.iter().filter(|(other, ..)| other == partition).count() == 1 {
            owners.entry(*partition).or_insert_with(|| (*host).to_owned());
        }
    }
    let (mut routes, mut missing) = (Routes::new(), BTreeSet::new());
    for partition in partitions {
        match owners.remove(partition) {
            Some(host) => routes.entry(host).or_default().insert(*partition),
            None => missing.insert(*partition),
        };
    }
    (routes, (!missing.is_empty()).then(|| unavailable(&running.query.plan.id, &missing, reports)))
}

/// Explains why partitions of the table of the query `id` cannot be read.
pub(super) fn unavailable(id: &str, partitions: &BTreeSet<i32>, reports: &[(&str, &QueryReport)]) -> String {
    let mut causes = vec![format!("the partitions {:?} are unavailable", Vec::from_iter(partitions))];
    for (host, report) in reports {
        let restoring =
            report.tasks.iter().filter(|task| matches!(task.state, TaskState::Created | TaskState::Restoring));
        let restoring =
            Vec::from_iter(restoring.filter_map(|task| task.partition).filter(|found| partitions.contains(found)));
        if !restoring.is_empty() {
            causes.push(format!("Server {host} is restoring the state of {restoring:?}"));
        }
        if let Some(error) = &report.error {
            causes.push(format!(
                "On {host}, its query {id} is in the state {}, and its last error is: {error}",
                report.state
            ));
        }
    }
    causes.join(". ")
}
