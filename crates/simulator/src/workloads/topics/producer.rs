//! The idempotent or transactional producer of a topic.

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use ottla_client::{Error, Producer, ProducerRecord};
use ottla_env::{random, time};

use super::model::{self, Outcome};
use super::{Kind, NUMBER, PARTITIONS, Topic};
use crate::laws::Law;
use crate::laws::progress::Activity;
use crate::servers::Role;
use crate::world::seconds;

/// The partition, offset and number of a written record.
type Written = (usize, i64, u64);

pub(super) async fn run(topic: Arc<Topic>) {
    let name = format!("producer of {}", topic.name);
    let activity = Activity::new(topic.world, Law::Progress, &name, Role::Node, seconds(5));
    let mut next = 0;
    while let Err(error) = run_instance(&topic, &activity, &mut next).await {
        activity.failed(error);
        time::sleep(Duration::from_millis(200)).await;
    }
    topic.is_written.store(true, Relaxed);
}

/// Writes until the input ends, or until an error after which an application would restart.
async fn run_instance(topic: &Topic, activity: &Activity, next: &mut u64) -> Result<(), Error> {
    let id = topic.is_transactional.then_some(("transactional.id", topic.name.as_str()));
    let producer = topic.world.producer(id.as_slice()).await;
    if topic.is_transactional {
        producer.init_transactions().await?;
    }
    let mut commits = true;
    while topic.world.next_input(Duration::from_millis(200 + random::below(2_000))).await {
        let numbers = *next..*next + 1 + random::below(5) / 3;
        *next = numbers.end;
        if topic.is_transactional {
            // Consumers must see progress, so two transactions in a row never abort.
            commits = !commits || random::below(3) > 0;
            transact(topic, &producer, numbers, commits).await?;
        } else {
            set_outcome(topic, &numbers, Outcome::Unknown);
            send(topic, &producer, numbers, |written| acknowledge(topic, written)).await?;
        }
        activity.succeeded();
    }
    Ok(())
}

async fn transact(topic: &Topic, producer: &Producer, numbers: Range<u64>, commits: bool) -> Result<(), Error> {
    producer.begin_transaction()?;
    set_outcome(topic, &numbers, Outcome::Uncommitted);
    let mut all = Vec::new();
    send(topic, producer, numbers.clone(), |written| all.push(written)).await?;
    time::sleep(Duration::from_millis(random::below(1_500))).await;
    if !commits {
        return producer.abort_transaction().await;
    }
    set_outcome(topic, &numbers, Outcome::Unknown);
    producer.commit_transaction().await?;
    all.into_iter().for_each(|written| acknowledge(topic, written));
    Ok(())
}

/// Sends the records to every partition, with several requests in flight.
async fn send(
    topic: &Topic,
    producer: &Producer,
    numbers: Range<u64>,
    mut done: impl FnMut(Written),
) -> Result<(), Error> {
    let name = if topic.kind == Kind::Delayed { format!("{}.later", topic.name) } else { topic.name.clone() };
    let (due_ms, mut deliveries) = ((time::wall_clock_ms() + 2_000).to_string(), Vec::new());
    for number in numbers {
        let (key, value, header) = (model::key(number).to_be_bytes(), topic.value(number), number.to_be_bytes());
        // Only a waiting topic interprets the second header.
        let headers = [(NUMBER, Some(&header[..])), ("ottla-deliver-at", Some(due_ms.as_bytes()))];
        for partition in 0..PARTITIONS {
            let record = ProducerRecord { topic: &name, value: value.as_deref(), ..Default::default() };
            let record = record.with_key(&key).with_headers(&headers).with_partition(partition as i32);
            deliveries.push((partition, number, producer.send(record).await?));
        }
        time::sleep(Duration::from_millis(random::below(12))).await;
    }
    let mut outcome = Ok(());
    for (partition, number, delivery) in deliveries {
        outcome = outcome.and(delivery.wait().await.map(|written| done((partition, written.offset, number))));
    }
    outcome
}

fn set_outcome(topic: &Topic, numbers: &Range<u64>, outcome: Outcome) {
    for partition in topic.model.lock().iter_mut() {
        partition.sent.extend(numbers.clone().map(|number| (number, outcome)));
    }
}

fn acknowledge(topic: &Topic, (partition, offset, number): Written) {
    let model = &mut topic.model.lock()[partition];
    model.sent.insert(number, Outcome::Acknowledged);
    // The response to an old duplicate has no offset, and that of a delayed record has the one in the waiting topic.
    if offset >= 0 && topic.kind != Kind::Delayed {
        topic.require(partition, "producer", model.observe(offset, number));
    }
}
