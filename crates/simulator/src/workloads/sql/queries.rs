//! Pull queries, whose results are compared with the model.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{bail, ensure};

use super::model::{KEYS, Numbers};
use super::server::SqlServer;
use super::{Service, TABLES};
use crate::{clients::read_topic, laws::Law, servers::Role, world::seconds};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Form {
    /// Reads all state stores.
    All,
    Lookup(usize),
    /// Waits for the persistent query, and reads its output topic.
    Scan,
}

/// Runs a pull query, and checks the safety of its result.
async fn select(service: &Service, server: &SqlServer, index: usize, form: Form) -> anyhow::Result<Numbers> {
    let (clause, keys) = match form {
        Form::All => (String::new(), 0..KEYS),
        Form::Lookup(key) => (format!(" WHERE id = '{key}'"), key..key + 1),
        Form::Scan => (" ORDER BY id".to_owned(), 0..KEYS),
    };
    let query = format!("SELECT * FROM t{index}{clause};");
    let (before, acknowledged) = (service.tables[index].lock().clone(), service.input.lock().acknowledged);
    let (rows, warnings) = server.select(&query).await?;
    let origin = format!("`{query}` on {}", server.process.name);
    let numbers = service.input.lock().check(&rows, service.settings.is_exactly_once, &origin);
    let is_outdated = form == Form::Scan && warnings.is_none() && !covers(&numbers, &acknowledged);
    let topic = format!("sql-t{index}-{}", before.generation);
    let is_wrong = is_outdated && !has_late_writes(service, &topic, &numbers, &acknowledged).await?;
    let table = &mut *service.tables[index].lock();
    if before.query.is_none() || table.generation != before.generation {
        bail!("the table was dropped");
    }
    let has_all_rows = !numbers[keys].contains(&0);
    if before.is_filled && !has_all_rows && (form != Form::Scan || warnings.is_none()) {
        Law::Safety.violated("a pull query omits rows", format_args!("{origin}: {rows:?}, warnings: {warnings:?}"));
    }
    if is_wrong {
        let details = format_args!("{origin}: {numbers:?} instead of {acknowledged:?}");
        Law::Safety.violated("a scan is out of date without a warning", details);
    } else if form == Form::Scan && warnings.is_none() {
        // A server that is cut off answers from its stores, which can be older than the first commit.
        table.is_filled |= has_all_rows && service.servers().iter().all(|server| service.is_healthy(server));
    }
    Ok(numbers)
}

/// Whether each outdated row of a scan follows a current one in the output topic. Without transactions, nothing fences
/// a delayed Produce request of a task's previous owner.
async fn has_late_writes(service: &Service, topic: &str, found: &Numbers, expected: &Numbers) -> anyhow::Result<bool> {
    if service.settings.is_exactly_once || !service.world.faults.lock().may_have_delayed(Role::Sql) {
        return Ok(false);
    }
    let mut written = <[Vec<u64>; KEYS]>::default();
    for record in read_topic(service.world.admin().await, service.world.consumer(&[]).await, topic).await? {
        let row: serde_json::Value = serde_json::from_slice(&record.value.unwrap_or_default())?;
        written[str::from_utf8(&record.key.unwrap_or_default())?.parse::<usize>()?].extend(row["HIGHEST"].as_u64());
    }
    let is_late = |key: usize| written[key].iter().skip_while(|n| **n < expected[key]).any(|n| *n == found[key]);
    Ok((0..KEYS).all(|key| found[key] >= expected[key] || is_late(key)))
}

fn covers(numbers: &Numbers, expected: &Numbers) -> bool {
    numbers.iter().zip(expected).all(|(number, expected)| number >= expected)
}

/// Every healthy server must answer from the stores, even if its own queries have failed.
pub(super) async fn read_repeatedly(service: &Service, server: Arc<SqlServer>) {
    let (activity, mut dice) = (service.activity(Law::Progress, "pull queries"), service.world.dice(&server.address));
    while service.world.next_input(Duration::from_millis(dice.below(2_000))).await {
        let existing = Vec::from_iter((0..TABLES).filter(|index| service.tables[*index].lock().query.is_some()));
        if existing.is_empty() || !service.is_healthy(&server) || !service.can_run_queries() {
            activity.succeeded();
        }
        let Some(index) = dice.sample(&existing, 1).pop() else { continue };
        let form = if dice.one_in(2) { Form::All } else { Form::Lookup(dice.below(KEYS as u64) as usize) };
        match select(service, &server, index, form).await {
            // A lookup needs only one partition.
            Ok(_) if form != Form::All => {}
            outcome => drop(activity.record(outcome)),
        }
    }
}

/// The output of a query that is not paused must keep up with its input.
pub(super) async fn scan_repeatedly(service: &Service, index: usize) {
    let activity = service.activity(Law::Progress, "persistent queries");
    let (mut dice, mut expected) = (service.world.dice(&format!("scan {index}")), service.input.lock().acknowledged);
    while service.world.next_input(seconds(5)).await {
        let table = service.tables[index].lock().clone();
        if table.query.is_none() || table.is_paused || table.is_changing || !service.can_run_queries() {
            activity.succeeded();
        }
        if table.query.is_none() {
            continue;
        }
        match select(service, &service.pick_server(&mut dice), index, Form::Scan).await {
            Ok(numbers) if covers(&numbers, &expected) => {
                activity.succeeded();
                expected = service.input.lock().acknowledged;
            }
            Ok(numbers) => activity.failed(format_args!("t{index} has {numbers:?} instead of {expected:?}")),
            Err(error) => activity.failed(error),
        }
    }
}

/// Succeeds if the stores and the output topics reflect all input.
pub(super) async fn check_final(service: &Service, server: &SqlServer) -> anyhow::Result<()> {
    for index in (0..TABLES).filter(|index| service.tables[*index].lock().query.is_some()) {
        for form in [Form::All, Form::Scan] {
            let numbers = select(service, server, index, form).await?;
            let expected = service.input.lock().acknowledged;
            ensure!(covers(&numbers, &expected), "{form:?} of t{index} has {numbers:?} instead of {expected:?}");
        }
    }
    Ok(())
}
