//! Retry backoff and expiration in share groups: throughput, crashes and clock steps.

use ottla_client::AcknowledgeType;

use super::*;

const BROKERS: &str = "share.coordinator.state.topic.num.partitions=2\n";
const LETTERS: &str = "dlq.numbers";
const DAY_MS: i64 = 86_400_000;

/// A member with further properties of its group and of its client.
async fn member(admin: &Admin, group: &str, of_group: &[(&str, &str)], own: &[(&str, &str)]) -> ShareConsumer {
    let of_group = [of_group, &[("share.partition.max.record.locks", "100")]].concat();
    alter(admin, ConfigResource::Group(group.to_owned()), &of_group).await.expect("a valid change");
    let own = [&SHORT_CLIENT_TIMEOUTS[..], &[("max.poll.records", "50")], own].concat();
    share_consumer(admin, group, NUMBERS, &own).await
}

/// Writes records to partition 0. Every seventh one is two days old.
async fn produce(count: i64) {
    let (producer, mut deliveries) = (producer(&[("batch.size", "600")]).await, Vec::new());
    for offset in 0..count {
        let timestamp_ms = time::wall_clock_ms() - if offset % 7 == 0 { 2 * DAY_MS } else { 0 };
        let record = ProducerRecord::new(NUMBERS, b"job").with_partition(0).with_timestamp_ms(timestamp_ms);
        deliveries.push(producer.send(record).await.expect("room"));
    }
    for delivery in deliveries {
        delivery.wait().await.expect("written");
    }
}

/// Works for 60 s, at 10 ms per record. Returns the numbers of first deliveries and of retries.
async fn work(mut consumer: ShareConsumer, fails: fn(i64) -> bool) -> (u32, u32) {
    let (mut first, mut retried, mut started) = (0, 0, Instant::now());
    while started.elapsed() < Duration::from_secs(60) {
        let records = consumer.poll(POLL).await.expect("the group can be read");
        if first == 0 {
            started = Instant::now();
        }
        sleep_ms(10 * records.len() as u64).await;
        for shared in records {
            *(if shared.delivery_count == 1 { &mut first } else { &mut retried }) += 1;
            if shared.delivery_count == 1 && fails(shared.record.offset) {
                consumer.acknowledge(&shared.record, AcknowledgeType::Release);
            }
        }
    }
    (first, retried)
}

#[test]
fn other_records_keep_their_throughput_while_one_percent_wait_for_30_s() {
    with_cluster(BROKERS, async |_, admin| {
        create_numbers(admin, &[]).await;
        produce(6_200).await;
        let plain = work(member(admin, "plain", &[], &[]).await, |_| false);
        let backoff = [("ottla.retry.backoff.ms", "30000")];
        let failing = work(member(admin, "failing", &backoff, &[]).await, |n| n % 100 == 0);
        let ((plain, _), (failing, retried)) = futures_util::future::join(plain, failing).await;
        assert!(plain > 5_000 && failing * 10 >= plain * 9, "{plain} and {failing} first deliveries");
        assert!((25..=31).contains(&retried), "{retried} retries");
    });
}

/// The consumer must not wait for `metadata.max.age.ms`: by default, its group skips records before the first fetch.
#[test]
fn a_share_consumer_reads_an_added_partition() {
    with_cluster(BROKERS, async |_, admin| {
        create_numbers(admin, &[]).await;
        produce(1).await;
        let mut consumer = member(admin, "workers", &[], &[("metadata.max.age.ms", "300000")]).await;
        within("the first record arrives", poll_until_record_of(&mut consumer, 0)).await;
        // Errors during the start of the group can still cause a refresh of the metadata.
        consumer.poll(Duration::from_secs(5)).await.expect("the group can be read");
        let totals = BTreeMap::from([(NUMBERS.to_owned(), PARTITIONS + 1)]);
        assert!(admin.create_partitions(&totals).await.expect("a response").values().all(Result::is_ok));
        // All brokers learn of the partition in this time.
        time::sleep(Duration::from_secs(1)).await;
        send(&producer(&[]).await, ProducerRecord::new(NUMBERS, b"job").with_partition(PARTITIONS)).await.unwrap();
        within("the record of the added partition arrives", poll_until_record_of(&mut consumer, PARTITIONS)).await;
    });
}

async fn poll_until_record_of(consumer: &mut ShareConsumer, partition: i32) {
    while !consumer.poll(POLL).await.unwrap_or_default().iter().any(|shared| shared.record.partition == partition) {}
}

const RECORDS: i64 = 600;

/// Releases every 25th record twice, and checks its backoffs. Returns the accepted offsets once the lag is 0.
async fn retry_until_done(admin: &Admin, mut consumer: ShareConsumer) -> BTreeSet<i64> {
    let (mut accepted, mut released) = (BTreeSet::new(), BTreeMap::new());
    loop {
        let records = consumer.poll(POLL).await.unwrap_or_default();
        let mut releases = Vec::new();
        for shared in &records {
            let (offset, count) = (shared.record.offset, shared.delivery_count);
            assert!(released.get(&(offset, count - 1)).is_none_or(|due| Instant::now() >= *due), "{offset} is early");
            if offset % 25 == 0 && count < 3 {
                consumer.acknowledge(&shared.record, AcknowledgeType::Release);
                releases.push(((offset, count), Instant::now() + Duration::from_secs(1 << count)));
            } else {
                accepted.insert(offset);
            }
        }
        // A release that failed can end with the session instead, which starts no backoff.
        if consumer.commit().await.is_ok() {
            released.extend(releases);
        }
        if is_finished(admin, "workers").await {
            assert!(!released.is_empty());
            return accepted;
        }
        time::sleep(POLL).await;
    }
}

/// The source offsets of all dead letters, which must name expiration as their cause.
async fn expired() -> BTreeSet<i64> {
    let mut offsets = BTreeSet::new();
    for letter in read_all(LETTERS).await {
        let header = |name: &str| {
            let (_, value) = letter.headers.iter().find(|(key, _)| key == name).expect("a header");
            String::from_utf8_lossy(value.as_deref().unwrap_or_default()).into_owned()
        };
        assert_eq!(header("__dlq.errors.message"), "Record expired.");
        offsets.insert(header("__dlq.errors.offset").parse().expect("an offset"));
    }
    offsets
}

/// Starts a cluster with this many records, and a member of a group with a backoff and a maximum age of one day.
async fn start(records: i64) -> (Cluster, Admin, ShareConsumer) {
    let (cluster, admin) = (Voters::Combined.start(BROKERS), admin().await);
    create_numbers(&admin, &[]).await;
    let configs = [("errors.deadletterqueue.group.enable", "true")];
    create_topic(&admin, NewTopic { partitions: Some(1), ..new_topic(LETTERS, &[], &configs) }).await;
    produce(records).await;
    let properties = [
        ("ottla.retry.backoff.ms", "2000"),
        ("ottla.record.max.age.ms", "86400000"),
        ("share.delivery.count.limit", "10"),
        ("errors.deadletterqueue.topic.name", LETTERS),
    ];
    let consumer = member(&admin, "workers", &properties, &[]).await;
    (cluster, admin, consumer)
}

async fn crashes_and_clock_steps() {
    let (cluster, admin, consumer) = start(RECORDS).await;
    let is_done = Cell::new(false);
    let faults = async {
        time::sleep(Duration::from_secs(5)).await;
        let first = random::below(NODES as u64) as usize;
        for node in (first..first + 2 * NODES).map(|n| n % NODES).take_while(|_| !is_done.get()) {
            cluster.hosts.iter().for_each(|host| host.step_clock(random::below(240_000) as i64 - 120_000));
            sleep_ms(random::below(2_000)).await;
            cluster.kill(node);
            sleep_ms(random::below(2_000)).await;
            cluster.run(node);
            time::sleep(Duration::from_secs(1)).await;
            create_numbers(&admin, &[]).await;
        }
    };
    let worker = async {
        let accepted = time::timeout(Duration::from_secs(300), retry_until_done(&admin, consumer)).await;
        is_done.set(true);
        accepted.expect("the group finishes every record")
    };
    let ((), accepted) = futures_util::future::join(faults, worker).await;
    let (old, fresh): (BTreeSet<i64>, BTreeSet<i64>) = (0..RECORDS).partition(|offset| offset % 7 == 0);
    assert_eq!(accepted, fresh);
    assert_eq!(expired().await, old);
}

/// A clock step does not end a backoff, but the record has expired when the next leader is about to deliver it.
#[test]
fn a_record_expires_during_its_backoff() {
    with_seed(1, async {
        let (cluster, admin, mut consumer) = start(3).await;
        let mut records = Vec::new();
        while records.is_empty() {
            records = consumer.poll(POLL).await.expect("the group can be read");
        }
        consumer.acknowledge(&records[0].record, AcknowledgeType::Release);
        consumer.commit().await.expect("stored");
        cluster.hosts.iter().for_each(|host| host.step_clock(DAY_MS));
        assert!(consumer.poll(POLL).await.expect("the group can be read").is_empty());
        let (leader, _) = leadership(&admin, NUMBERS).await.expect("described");
        assert!(!is_finished(&admin, "workers").await);
        cluster.kill(leader as usize - 1);
        within("the record expires", async {
            while !is_finished(&admin, "workers").await {
                assert!(consumer.poll(POLL).await.unwrap_or_default().is_empty());
            }
            assert_eq!(expired().await, [0, 1].into());
        })
        .await;
    });
}

#[test]
fn retries_and_expiration_survive_crashes_and_clock_steps() {
    simulate(1, crashes_and_clock_steps);
}

#[test]
#[ignore = "deep: many seeds"]
fn retries_and_expiration_survive_many_crashes_and_clock_steps() {
    simulate(20, crashes_and_clock_steps);
}
