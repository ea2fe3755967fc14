//! The clients that have recently written or read topics. Each of Ottla's brokers reports its own; Apache Kafka ignores
//! the question.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use ottla_client::cluster::TopicView;
use ottla_client::{Admin, Error};
use ottla_env::time;
use ottla_protocol::messages::describe_producers_request::{DescribeProducersRequest, TopicRequest};
use ottla_protocol::topic_clients::{self as field, RECENT_MS, TAG};
use serde::Serialize;

use super::incomplete::names;
use super::polling::{ask_each, brokers, quick_connection};
use crate::units::{count, duration};

/// The shortest period over which a rate is averaged, so that a single request does not look like a high rate.
const MIN_RATE_MS: i64 = 10_000;

/// A writer or a reader of a topic.
#[derive(Debug, Clone, Serialize)]
#[doc(hidden)]
pub struct TopicClient {
    pub client_id: String,
    pub user: String,
    pub host: String,
    /// Name and version of the client library, if it has sent them.
    pub software: Option<String>,
    /// Over the last minute. Brokers do not count the records of readers.
    pub records_per_s: Option<f64>,
    pub bytes_per_s: f64,
    /// Unix time in milliseconds.
    pub last_use_ms: i64,
}

/// The clients of one topic.
#[derive(Debug, Clone, Default)]
#[doc(hidden)]
pub struct ClientsOfTopic {
    /// The most recent first.
    pub writers: Vec<TopicClient>,
    pub readers: Vec<TopicClient>,
    /// The brokers that have reported their clients.
    pub brokers: BTreeSet<i32>,
    /// The period that all of them cover, if they have a replica; `None` if no such broker has reported.
    pub period_ms: Option<i64>,
    /// Why clients of that period may be missing.
    pub unknown: Vec<String>,
    /// Records and bytes per second of all writers; `None` if some may be missing.
    pub written_per_s: Option<(f64, f64)>,
    /// Records that the listed writers have written in the last minute.
    pub(super) recent_records: i64,
    /// Whether a client was last seen before the period.
    has_earlier: bool,
}

impl ClientsOfTopic {
    /// A sentence with the number of clients, the period and the brokers.
    #[must_use]
    pub fn summary(&self) -> String {
        let Some((period_ms, brokers)) = self.period_ms.zip(names(&self.brokers)) else {
            return "The writers and readers of this topic are not known.".to_owned();
        };
        let found = match (self.writers.len(), self.readers.len()) {
            (0, 0) => "no writer and no reader".to_owned(),
            (writers, readers) => format!("{} and {}", count(writers, "writer"), count(readers, "reader")),
        };
        // Rounded down, so that it claims no more than the brokers have seen.
        let unit_ms = if period_ms < 48 * 3_600_000 { 3_600_000 } else { 24 * 3_600_000 };
        let period = duration(if period_ms < 2 * 3_600_000 { period_ms } else { period_ms - period_ms % unit_ms });
        let others = if self.unknown.is_empty() { "" } else { " There may be others." };
        let period = if self.has_earlier { format!("{period}, and partly before") } else { period };
        format!("In the last {period}, {brokers} saw {found} of this topic.{others}")
    }
}

/// The responses of all brokers.
#[derive(Debug)]
#[doc(hidden)]
pub struct Clients {
    /// By broker and topic; `None` from a broker that does not know the field.
    responses: BTreeMap<i32, Option<BTreeMap<String, field::TopicClients>>>,
    silent: BTreeSet<i32>,
    now_ms: i64,
}

impl Clients {
    /// Asks every broker, because partitions may have moved. Topics that the user may not read are not reported.
    pub async fn read(admin: &Admin, topics: &[&str]) -> Result<Self, Error> {
        let active = brokers(admin).await?;
        let (responses, silent) = ask_each(admin, &active, |broker| ask(admin, broker, topics)).await;
        Ok(Self { responses, silent, now_ms: time::wall_clock_ms() })
    }

    /// Merges the reports about one topic.
    #[must_use]
    pub fn of(&self, topic: &TopicView) -> ClientsOfTopic {
        let replicas: BTreeSet<i32> = topic.partitions.iter().flat_map(|p| p.replicas.iter().copied()).collect();
        let reports = self.responses.iter().filter_map(|(id, topics)| Some((*id, topics.as_ref()?.get(&*topic.name)?)));
        let reports: BTreeMap<i32, &field::TopicClients> = reports.collect();
        let period_ms = reports.iter().filter(|(id, _)| replicas.contains(id)).map(|(_, r)| r.period_ms).min();
        let omitted_age_ms = reports.values().filter_map(|report| report.omitted_age_ms).min();
        let mut of_topic = ClientsOfTopic {
            brokers: reports.keys().copied().collect(),
            period_ms,
            unknown: self.missing_brokers(&replicas, &reports),
            ..ClientsOfTopic::default()
        };
        if let Some(age_ms) = omitted_age_ms {
            let age = duration(age_ms);
            of_topic.unknown.push(format!("a broker had too many clients and omits some, the last used {age} ago"));
        }
        let counted_ms = reports.values().map(|report| report.period_ms).max().unwrap_or(RECENT_MS);
        let (mut total, mut recent_age_ms) = (field::Client::default(), 0);
        for client in merge(reports.values().flat_map(|report| &report.clients)) {
            if client.is_writer && client.last_age_ms < RECENT_MS {
                total.recent_records += client.recent_records;
                total.recent_bytes += client.recent_bytes;
                recent_age_ms = client.first_age_ms.max(recent_age_ms);
            }
            of_topic.has_earlier |= period_ms.is_some_and(|period_ms| client.last_age_ms > period_ms);
            let list = if client.is_writer { &mut of_topic.writers } else { &mut of_topic.readers };
            list.push(self.client(client, counted_ms));
        }
        // A broker that has failed or restarted may have led a partition within the minute.
        let covers_rate = |id: &i32| reports.get(id).is_some_and(|r| r.period_ms >= recent_age_ms.min(RECENT_MS));
        if replicas.iter().all(covers_rate)
            && !reports.is_empty()
            && omitted_age_ms.is_none_or(|age_ms| age_ms > RECENT_MS)
        {
            let rates = (per_second(total.recent_records, counted_ms), per_second(total.recent_bytes, counted_ms));
            of_topic.written_per_s = Some(rates);
        }
        of_topic.recent_records = total.recent_records;
        of_topic
    }

    fn missing_brokers(&self, replicas: &BTreeSet<i32>, reports: &BTreeMap<i32, &field::TopicClients>) -> Vec<String> {
        let (mut silent, mut unsupported, mut refused) = (self.silent.clone(), BTreeSet::new(), BTreeSet::new());
        for id in replicas.iter().filter(|id| !reports.contains_key(id)) {
            match self.responses.get(id) {
                None => silent.insert(*id),
                Some(None) => unsupported.insert(*id),
                Some(Some(_)) => refused.insert(*id),
            };
        }
        let causes = [
            names(&silent).map(|names| format!("no response from {names}")),
            names(&unsupported).map(|names| format!("{names} cannot list them; this is a feature of Ottla")),
            names(&refused).map(|names| format!("{names} did not list them, which requires Read on the topic")),
        ];
        causes.into_iter().flatten().collect()
    }

    fn client(&self, client: field::Client, counted_ms: i64) -> TopicClient {
        TopicClient {
            client_id: client.client_id,
            user: client.user,
            host: client.host,
            software: Some(client.software).filter(|software| !software.is_empty()),
            records_per_s: client.is_writer.then(|| per_second(client.recent_records, counted_ms)),
            bytes_per_s: per_second(client.recent_bytes, counted_ms),
            last_use_ms: self.now_ms - client.last_age_ms,
        }
    }
}

/// The rate in the last minute, from brokers that have been counting for `counted_ms`.
fn per_second(recent: i64, counted_ms: i64) -> f64 {
    recent as f64 * 1_000.0 / counted_ms.clamp(MIN_RATE_MS, RECENT_MS) as f64
}

/// One entry for each client, the most recent first. Active clients are ordered by their traffic.
fn merge<'c>(clients: impl Iterator<Item = &'c field::Client>) -> Vec<field::Client> {
    let mut merged: BTreeMap<_, field::Client> = BTreeMap::new();
    for client in clients {
        let key = (client.is_writer, &client.client_id, &client.user, &client.host, &client.software);
        let add = |known: &mut field::Client| {
            known.first_age_ms = known.first_age_ms.max(client.first_age_ms);
            known.last_age_ms = known.last_age_ms.min(client.last_age_ms);
            known.recent_records += client.recent_records;
            known.recent_bytes += client.recent_bytes;
        };
        merged.entry(key).and_modify(add).or_insert_with(|| client.clone());
    }
    let mut merged: Vec<field::Client> = merged.into_values().collect();
    merged.sort_by_key(|client| (client.last_age_ms.max(RECENT_MS), Reverse(client.recent_bytes)));
    merged
}

async fn ask(
    admin: &Admin,
    broker: i32,
    topics: &[&str],
) -> Result<Option<BTreeMap<String, field::TopicClients>>, Error> {
    let connection = quick_connection(admin, broker).await?;
    if connection.version::<DescribeProducersRequest<'_>>().is_err() {
        return Ok(None);
    }
    let mut request = DescribeProducersRequest::default();
    // The only unknown field cannot be out of order.
    let _ = request.unknown_tagged_fields.push(TAG, &[]);
    // Apache Kafka would log a denial for each topic that the user may not read, so the first request has none.
    if connection.send(&request).await?.decode()?.unknown_tagged_fields.get(TAG).is_none() {
        return Ok(None);
    }
    request.topics = topics.iter().map(|name| TopicRequest { name, ..TopicRequest::default() }).collect();
    let response = connection.send(&request).await?;
    let decoded = response.decode()?;
    let reports = decoded.topics.iter().filter_map(|topic| {
        Some((topic.name.to_owned(), field::TopicClients::decode(topic.unknown_tagged_fields.get(TAG)?)?))
    });
    Ok(Some(reports.collect()))
}
