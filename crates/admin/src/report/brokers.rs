//! Sends the same request to all brokers.

use std::time::Duration;

use futures_util::future::join_all;
use ottla_client::{Admin, Error};
use ottla_env::time;

/// Timeout of a request.
const PATIENCE: Duration = Duration::from_secs(3);

/// The reports by broker ID, and a sentence that names the brokers whose request failed or timed out.
type Reports<T> = (Vec<(i32, T)>, Option<String>);

/// The reports of the unfenced brokers that have one. Without any, fails if a request failed or timed out.
pub(super) async fn ask_all<T, F>(admin: &Admin, ask: impl Fn(i32) -> F) -> Result<Reports<T>, Error>
where
    F: Future<Output = Result<Option<T>, Error>>,
{
    let brokers = admin.describe_cluster().await?.brokers;
    let ids: Vec<i32> = brokers.iter().filter(|broker| !broker.is_fenced).map(|broker| broker.id).collect();
    let requests: Vec<_> = ids.iter().map(|id| time::timeout(PATIENCE, ask(*id))).collect();
    let answers = join_all(requests).await;
    let (mut told, mut missing, mut last) = (Vec::new(), Vec::new(), None);
    for (id, answer) in ids.into_iter().zip(answers) {
        if let Ok(Ok(report)) = answer {
            told.extend(report.map(|report| (id, report)));
        } else {
            missing.push(format!("broker {id}"));
            last = answer.ok().and_then(Result::err).or(last);
        }
    }
    if missing.is_empty() {
        return Ok((told, None));
    }
    let what = format!("the request to {}", missing.join(", "));
    let error = match last {
        Some(Error::Broker { code, message, .. }) => Error::Broker { context: what, code, message },
        last => Error::Timeout { what, after: PATIENCE, last: last.map(Box::new) },
    };
    if told.is_empty() { Err(error) } else { Ok((told, Some(format!("the report may be incomplete: {error}")))) }
}
