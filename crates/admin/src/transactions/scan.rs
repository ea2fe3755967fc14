//! Finds the topics with open transactions, with one request for many partitions of a leader.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ottla_client::cluster::{Lane, TopicView};
use ottla_client::{Admin, Error, ErrorCode};
use ottla_env::time;
use ottla_protocol::messages::describe_producers_request::{DescribeProducersRequest, TopicRequest};

const TOPICS_PER_REQUEST: usize = 200;
const RETRIES: usize = 8;
const BACKOFF: Duration = Duration::from_millis(250);

/// For each topic, the partitions that have an open transaction, or why one of its partitions could not be checked.
type Topics = BTreeMap<String, Result<Vec<i32>, Error>>;

/// Scans the topics, and also returns their number. It waits briefly for a leader that is changing, but not for an
/// offline partition. A topic that was deleted meanwhile does not count, unless the user named it.
pub(super) async fn topics(
    admin: &Admin,
    mut listed: Vec<Arc<TopicView>>,
    are_named: bool,
) -> Result<(usize, Topics), Error> {
    let (mut total, mut found) = (listed.len(), once(admin, &listed).await);
    for _ in 0..RETRIES {
        let changing: Vec<String> = found
            .extract_if(.., |_, outcome| outcome.as_ref().is_err_and(is_changing))
            .map(|(topic, _)| topic)
            .collect();
        if changing.is_empty() {
            break;
        }
        time::sleep(BACKOFF).await;
        listed = admin.describe_topics(&changing).await?;
        listed.retain(|topic| are_named || topic.error != ErrorCode::UnknownTopicOrPartition);
        total = (total + listed.len()).saturating_sub(changing.len());
        found.extend(once(admin, &listed).await);
    }
    Ok((total, found))
}

fn is_changing(error: &Error) -> bool {
    matches!(error.code(), Some(ErrorCode::NotLeaderOrFollower | ErrorCode::UnknownTopicOrPartition))
}

async fn once(admin: &Admin, listed: &[Arc<TopicView>]) -> Topics {
    let mut by_leader: BTreeMap<i32, BTreeMap<String, Vec<i32>>> = BTreeMap::new();
    let mut found = Topics::new();
    for topic in listed {
        if topic.error != ErrorCode::None {
            let error = Error::broker(format!("topic {}", topic.name), topic.error.code(), None);
            found.insert(topic.name.to_string(), Err(error));
        }
        for p in &topic.partitions {
            by_leader.entry(p.leader).or_default().entry(topic.name.to_string()).or_default().push(p.partition);
        }
    }
    for (leader, topics) in by_leader {
        let topics = Vec::from_iter(topics);
        if let Err(error) = on_leader(admin, leader, &topics, &mut found).await {
            found.extend(topics.into_iter().map(|(topic, _)| (topic, Err(error.clone()))));
        }
    }
    found
}

async fn on_leader(admin: &Admin, leader: i32, topics: &[(String, Vec<i32>)], found: &mut Topics) -> Result<(), Error> {
    if leader < 0 {
        return Err(Error::broker("a partition", ErrorCode::LeaderNotAvailable.code(), None));
    }
    for batch in topics.chunks(TOPICS_PER_REQUEST) {
        let mut request = DescribeProducersRequest::default();
        for (name, partitions) in batch {
            request.topics.push(TopicRequest { name, partition_indexes: partitions.clone(), ..Default::default() });
        }
        let response = admin.cluster().broker(Lane::General, leader).await?.send(&request).await?;
        for topic in &response.decode()?.topics {
            for p in &topic.partitions {
                if p.error_code != ErrorCode::None.code() {
                    let error = Error::broker(format!("{}-{}", topic.name, p.partition_index), p.error_code, None);
                    found.insert(topic.name.to_owned(), Err(error));
                } else if p.active_producers.iter().any(|producer| producer.current_txn_start_offset >= 0)
                    && let Ok(partitions) = found.entry(topic.name.to_owned()).or_insert(Ok(Vec::new()))
                {
                    partitions.push(p.partition_index);
                }
            }
        }
    }
    Ok(())
}
