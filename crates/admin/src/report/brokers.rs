//! Sends the same request to all brokers.

use std::time::Duration;

use futures_util::future::join_all;
use ottla_client::{Admin, Error};
use ottla_env::time;

/// Timeout of a request. The reports omit brokers that do not answer.
const PATIENCE: Duration = Duration::from_secs(3);

/// The reports of the unfenced brokers that have one, by broker ID. Without any, fails if a request failed or all
/// timed out.
pub(super) async fn ask_all<T, F>(admin: &Admin, ask: impl Fn(i32) -> F) -> Result<Vec<(i32, T)>, Error>
where
    F: Future<Output = Result<Option<T>, Error>>,
{
    let brokers = admin.describe_cluster().await?.brokers;
    let ids: Vec<i32> = brokers.iter().filter(|broker| !broker.is_fenced).map(|broker| broker.id).collect();
    let requests: Vec<_> = ids.iter().map(|id| time::timeout(PATIENCE, ask(*id))).collect();
    let answers = join_all(requests).await;
    if !answers.is_empty() && answers.iter().all(Result::is_err) {
        return Err(Error::Timeout { what: "asking the brokers".to_owned(), after: PATIENCE, last: None });
    }
    let (mut told, mut refusal) = (Vec::new(), None);
    for (id, answer) in ids.into_iter().zip(answers) {
        match answer.unwrap_or(Ok(None)) {
            Ok(report) => told.extend(report.map(|report| (id, report))),
            Err(error) => refusal = Some(error),
        }
    }
    match refusal {
        Some(error) if told.is_empty() => Err(error),
        _ => Ok(told),
    }
}
