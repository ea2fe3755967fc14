//! The status that each server reports must converge to what runs on all servers.

use std::sync::Arc;

use anyhow::{Context, ensure};

use super::Service;
use super::server::SqlServer;
use crate::laws::Law;
use crate::plan::Fault;
use crate::world::seconds;

pub(super) const SUBJECT: &str = "status of SQL queries";

pub(super) async fn watch(service: &Service, server: Arc<SqlServer>) {
    let activity = service.activity(Law::Truth, SUBJECT);
    while service.world.next_input(seconds(8)).await {
        let is_exempt = !service.is_healthy(&server) || service.tables.iter().any(|table| table.lock().is_changing);
        activity.record(if is_exempt { Ok(()) } else { check(service, &server).await });
    }
}

pub(super) async fn check(service: &Service, asked: &SqlServer) -> anyhow::Result<()> {
    let response = asked.execute("SHOW QUERIES EXTENDED;", seconds(10)).await?;
    let listed = response["queryDescriptions"].as_array().context("no list")?;
    let tables = service.tables.iter().map(|table| table.lock().clone());
    let queries = Vec::from_iter(tables.filter_map(|table| Some((table.query?, table.is_paused))));
    ensure!(listed.len() == queries.len(), "{} lists {} queries instead of {queries:?}", asked.address, listed.len());
    for server in service.servers() {
        let faults = service.world.faults.lock().of(&server.process);
        let is_down = faults.iter().any(|fault| matches!(fault, Fault::Crash | Fault::PowerFailure | Fault::Freeze));
        let mut failed = 0;
        for (id, is_paused) in &queries {
            let query = listed.iter().find(|query| query["id"] == *id).with_context(|| format!("{id} is missing"))?;
            let state = query["ksqlHostQueryStatus"][&server.address].as_str();
            failed += usize::from(state == Some("ERROR"));
            let is_true = match state {
                _ if is_down => matches!(state, None | Some("UNRESPONSIVE")),
                _ if !service.is_healthy(&server) => true,
                Some("ERROR") => server.is_small,
                _ => state == Some(if *is_paused { "PAUSED" } else { "RUNNING" }),
            };
            ensure!(
                is_true,
                "{} shows {id} on {} as {state:?}: {}",
                asked.address,
                server.address,
                response["warnings"]
            );
        }
        if service.is_healthy(&server) {
            let actual = server.status.lock().figures().context("the server is starting")?.queries["ERROR"];
            ensure!(failed == actual, "{} shows {failed} of {actual} failures on {}", asked.address, server.address);
        }
    }
    Ok(())
}
