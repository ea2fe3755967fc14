//! Aborts the open transactions of stopped processes whose tasks have moved to this process. The tasks cannot begin
//! earlier, because committed offsets and changelogs can be read only up to the open transaction.
//!
//! The transaction coordinator would abort them after `producer.transaction.timeout.ms`.

use std::time::Duration;

use ottla_client::{Admin, Error, Producer};
use ottla_env::time;

use crate::runtime::application::Application;

/// Timeout of the search for these transactions. Then the tasks wait for the transaction coordinator.
const PATIENCE: Duration = Duration::from_secs(5);
/// The state of an open transaction.
const OPEN: &str = "Ongoing";
/// Length of a process id of this crate.
const OWN_ID: usize = 22;
/// Length of a process id of Kafka Streams in Java: a UUID.
const JAVA_ID: usize = 36;

/// Aborts the open transactions of processes that the group has removed.
pub(super) async fn abort(application: &Application) {
    let late = || Error::Timeout { what: "aborting their transactions".to_owned(), after: PATIENCE, last: None };
    let outcome = time::timeout(PATIENCE, try_abort(application)).await;
    if let Err(error) = outcome.unwrap_or_else(|_| Err(late())) {
        tracing::info!(%error, "new tasks wait until the transaction coordinator ends the open transactions of their previous owners");
    }
}

async fn try_abort(application: &Application) -> Result<(), Error> {
    let (admin, id) = (Admin::with_cluster(application.cluster.clone()), &application.config.application_id);
    let listed = admin.available_transactions().await?;
    let open = listed.iter().filter(|found| found.state == OPEN).map(|found| found.transactional_id.as_str());
    let open = open.filter_map(|transaction| Some((transaction, process_of(transaction, id)?)));
    let of_others: Vec<(&str, &str)> = open.filter(|(_, process)| *process != application.process_id).collect();
    if of_others.is_empty() {
        return Ok(());
    }
    // The list of members is newer than that of transactions, so it has every process that could open one.
    let members = admin.describe_streams_group(id).await?.members;
    for (transaction, process) in of_others {
        if members.iter().any(|member| member.process_id == process) {
            continue;
        }
        tracing::info!(transaction, "aborting the transaction of a process that the group has removed");
        let config = application.config.producer(Some(transaction))?;
        Producer::with_cluster(config, application.cluster.clone())?.init_transactions().await?;
    }
    Ok(())
}

/// The process that has a transactional id `APPLICATION-PROCESS-THREAD`. Ids of another application can begin with the
/// same words.
fn process_of<'t>(transaction: &'t str, application: &str) -> Option<&'t str> {
    let (process, thread) = transaction.strip_prefix(application)?.strip_prefix('-')?.rsplit_once('-')?;
    let is_uuid = || {
        process.bytes().enumerate().all(|(place, byte)| match place {
            8 | 13 | 18 | 23 => byte == b'-',
            _ => byte.is_ascii_hexdigit(),
        })
    };
    let is_process = process.len() == OWN_ID || process.len() == JAVA_ID && is_uuid();
    (is_process && thread.parse::<u32>().is_ok()).then_some(process)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_transactional_id_names_the_process_of_one_application() {
        let (own, java) = ("J8qY-2RLQ_-wfUCdV0x5-A", "0f0e7a4c-9a3e-4b54-8f0e-5d1f3c0d2b11");
        assert_eq!(process_of(&format!("shop-{own}-1"), "shop"), Some(own));
        assert_eq!(process_of(&format!("shop-{java}-12"), "shop"), Some(java));
        for other in [format!("shop-eu-{own}-1"), format!("shop-eu-{java}-1"), format!("shop-{own}"), "shop".to_owned()]
        {
            assert_eq!(process_of(&other, "shop"), None, "{other}");
        }
    }
}
