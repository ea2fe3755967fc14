//! A keeper against a node of ours, which runs as a process.

use std::collections::BTreeMap;

use ottla_client::ClientConfig;
use ottla_env::polling::{TEST_TIMEOUT, eventually};
use ottla_testkit::fixture::with_server;

use super::*;
use crate::{Freshness, Journal, Reads};

/// All keys, in the order of their records.
#[derive(Debug, Clone, Default, PartialEq)]
struct Keys(Vec<String>);

impl Replayed for Keys {
    fn replay(&mut self, record: &ConsumerRecord) {
        self.0.push(String::from_utf8_lossy(record.key.as_deref().unwrap_or_default()).into_owned());
    }
}

fn entry(key: &'static str) -> Entry {
    Entry { key: key.into(), value: Some("value".into()) }
}

fn open(name: &str, replication_factor: i16, client: &ClientConfig) -> (Journal<Keys>, Keeper<Keys>) {
    let configs = BTreeMap::from([("cleanup.policy".to_owned(), "compact".to_owned())]);
    let (topic, client) = (TopicOptions { name: name.to_owned(), replication_factor, configs }, client.clone());
    Journal::new(topic, name.to_owned(), Keys::default(), Box::new(move || Some(client.clone())))
}

/// Runs a scenario with a function that makes journals of one topic.
fn with_node<F: Future<Output = ()>>(
    scenario: impl FnOnce(Box<dyn Fn() -> (Journal<Keys>, Keeper<Keys>)>, ClientConfig) -> F,
) {
    with_server(&[], |server| async move {
        let client = server.clients().client();
        let config = client.clone();
        scenario(Box::new(move || open("keys", 1, &config)), client).await;
        drop(server);
    });
}

async fn add(journal: &Journal<Keys>, key: &'static str) {
    journal.change(move |_| Ok::<_, JournalError>((vec![entry(key)], ()))).await.unwrap();
}

#[test]
fn a_topic_that_was_created_again_is_read_anew() {
    with_node(|journal, client| async move {
        let ((first, keeper), (second, other_keeper)) = (journal(), journal());
        let running = [keeper, other_keeper].map(|keeper| ottla_env::task::spawn("keeper", keeper.run()));
        add(&first, "a").await;
        Admin::connect(&client).await.unwrap().delete_topics(&["keys".to_owned()]).await.unwrap();
        for key in ["b", "c", "d"] {
            add(&second, key).await;
        }
        first.refresh().await.unwrap();
        assert_eq!(first.state().0, ["b", "c", "d"]);
        drop((first, second));
        for keeper in running {
            keeper.await.unwrap();
        }
    });
}

#[test]
fn servers_that_write_at_once_take_turns() {
    const SERVERS: [[&str; 8]; 5] = [
        ["a0", "a1", "a2", "a3", "a4", "a5", "a6", "a7"],
        ["b0", "b1", "b2", "b3", "b4", "b5", "b6", "b7"],
        ["c0", "c1", "c2", "c3", "c4", "c5", "c6", "c7"],
        ["d0", "d1", "d2", "d3", "d4", "d5", "d6", "d7"],
        ["e0", "e1", "e2", "e3", "e4", "e5", "e6", "e7"],
    ];
    with_node(|journal, _| async move {
        let (reader, keeper) = journal();
        let reading = ottla_env::task::spawn("keeper", keeper.run());
        let mut running = Vec::new();
        for keys in SERVERS {
            let (writer, keeper) = journal();
            running.push(ottla_env::task::spawn("keeper", keeper.run()));
            running.push(ottla_env::task::spawn("server", async move {
                for key in keys {
                    add(&writer, key).await;
                }
            }));
        }
        for task in running {
            task.await.unwrap();
        }
        reader.refresh().await.unwrap();
        let mut keys = reader.state().0.clone();
        keys.sort_unstable();
        assert_eq!(keys, SERVERS.concat(), "each change is written once");
        drop(reader);
        reading.await.unwrap();
    });
}

#[test]
fn a_keeper_finds_out_whether_a_change_was_committed() {
    with_node(|journal, _| async move {
        let (_journal, mut keeper) = journal();
        keeper.producer = Some(keeper.writer().await.unwrap());
        for commits in [true, false] {
            let producer = keeper.producer.take().unwrap();
            producer.begin_transaction().unwrap();
            let record = ProducerRecord::new("keys", b"value").with_key(b"a").with_partition(0);
            let delivery = producer.send(record).await.unwrap();
            producer.flush().await;
            let offset = delivery.wait().await.unwrap().offset;
            if commits {
                producer.commit_transaction().await.unwrap();
            }
            assert_eq!(keeper.settle(offset).await.unwrap(), commits);
            assert_eq!(keeper.published.borrow().state.0, ["a"]);
        }
    });
}

#[test]
fn a_server_that_crashed_while_it_wrote_does_not_stop_the_readers() {
    with_node(|journal, _| async move {
        let (_journal, mut keeper) = journal();
        drop(keeper.writer().await.unwrap());
        // The transaction outlasts the timeout of `refresh`, which therefore has to abort it.
        let mut config = ProducerConfig::default();
        config.set("transactional.id", &keeper.transactional_id).unwrap();
        config.set("transaction.timeout.ms", "900000").unwrap();
        let crashed = Producer::with_cluster(config, keeper.cluster().unwrap()).unwrap();
        crashed.init_transactions().await.unwrap();
        crashed.begin_transaction().unwrap();
        let record = ProducerRecord::new("keys", b"value").with_key(b"a").with_partition(0);
        crashed.send(record).await.unwrap().wait().await.unwrap();
        drop(crashed);
        keeper.refresh().await.unwrap();
        assert!(keeper.published.borrow().state.0.is_empty());
    });
}

#[test]
fn a_read_waits_for_acknowledged_changes_unless_the_topic_is_unreachable() {
    with_node(|journal, client| async move {
        let ((writer, keeper), (reader, mut idle)) = (journal(), journal());
        let _writing = ottla_env::task::spawn("keeper", keeper.run());
        add(&writer, "a").await;
        idle.refresh().await.unwrap();
        let (reads, own) = (Arc::new(Reads::default()), reader.clone());
        let served = Arc::clone(&reads);
        let _reading = ottla_env::task::spawn("reads", async move { served.run(&own).await }).abort_on_drop();
        // A check can time out on a busy machine.
        let is_current = async || reads.catch_up().await.unwrap() == Freshness::Current;
        // The reader's keeper does not run, so this would time out if it needed the keeper.
        eventually("a read is current", is_current).await;
        add(&writer, "b").await;
        let serve = async {
            while let Some(Command::Refresh(done)) = idle.commands.recv().await {
                let _ = done.send(idle.refresh().await);
            }
        };
        tokio::select! {
            () = eventually("a read is current again", is_current) => {}
            () = serve => panic!("expected a refresh"),
        }
        assert_eq!(reader.state().0, ["a", "b"]);
        Admin::connect(&client).await.unwrap().delete_topics(&["keys".to_owned()]).await.unwrap();
        while reads.catch_up().await.unwrap() != Freshness::Unreachable {}
        assert_eq!(reader.state().0, ["a", "b"]);
    });
}

#[test]
fn a_reader_reloads_only_if_it_may_have_missed_tombstones() {
    with_node(|journal, _| async move {
        let ((writer, keeper), (reader, paused)) = (journal(), journal());
        let _writing = ottla_env::task::spawn("keeper", keeper.run());
        let check = |_: &mut Keys, published: &Keys| assert_eq!(published.0, ["a", "deleted", "b", "c"]);
        let mut paused = paused.with_inheritance(|_, _| panic!("the state was emptied"), check);
        add(&writer, "a").await;
        paused.refresh().await.unwrap();
        // A key whose record and tombstone have both been removed.
        paused.published.send_modify(|published| Arc::make_mut(&mut published.state).0.push("deleted".to_owned()));
        add(&writer, "b").await;
        paused.refresh().await.unwrap();
        assert_eq!(reader.state().0, ["a", "deleted", "b"]);
        paused.checkpoint.wall_clock_ms -= 86_400_000;
        for key in ["c", "d"] {
            add(&writer, key).await;
            paused.refresh().await.unwrap();
            assert_eq!(reader.state(), writer.state());
        }
    });
}

#[test]
fn a_slow_load_does_not_cause_another() {
    with_node(|journal, _| async move {
        let ((writer, keeper), (reader, slow)) = (journal(), journal());
        let _writing = ottla_env::task::spawn("keeper", keeper.run());
        let mut slow = slow.with_inheritance(|_, _| {}, |state, _| state.0.push("reloaded".to_owned()));
        for (keys, expected) in [(["a", "b"], "a b"), (["c", "d"], "a b c reloaded d")] {
            add(&writer, keys[0]).await;
            let mut read = slow.read_to_end().await.unwrap().unwrap();
            read.wall_clock_ms -= 600_000;
            slow.checkpoint.wall_clock_ms -= 600_000;
            slow.advance_checkpoint(read).await.unwrap();
            add(&writer, keys[1]).await;
            slow.refresh().await.unwrap();
            assert_eq!(reader.state().0.join(" "), expected);
        }
    });
}

#[test]
fn the_last_known_retention_applies_while_it_cannot_be_read() {
    with_node(|journal, client| async move {
        let ((_journal, mut keeper), admin) = (journal(), Admin::connect(&client).await.unwrap());
        keeper.topic.configs.insert("delete.retention.ms".to_owned(), "7000".to_owned());
        keeper.topic.create(&admin, "keys", false).await.unwrap();
        eventually("the retention is known", async || {
            keeper.retention_requested_at = None;
            keeper.update_retention(&admin).await;
            keeper.retention.as_secs() == 7
        })
        .await;
        (keeper.topic.name, keeper.retention_requested_at) = ("missing".to_owned(), None);
        keeper.update_retention(&admin).await;
        let requested_at = keeper.retention_requested_at;
        keeper.update_retention(&admin).await;
        assert_eq!((keeper.retention.as_secs(), keeper.retention_requested_at), (7, requested_at));
    });
}

#[test]
fn only_an_explicit_factor_is_completed_after_a_restart() {
    with_server(&[], |first| async move {
        let client = first.clients().client();
        let admin = Admin::connect(&client).await.unwrap();
        let start = |name: &str, is_explicit| {
            let (journal, keeper) = open(name, 2, &client);
            (journal, task::spawn("keeper", keeper.with_explicit_factor(is_explicit).run()))
        };
        let topics = [("default", false), ("explicit", true)];
        for (name, is_explicit) in topics {
            let (journal, keeper) = start(name, is_explicit);
            add(&journal, "a").await;
            drop(journal);
            keeper.await.unwrap();
        }
        let replicas = async |name: &str| {
            let views = admin.describe_topics(&[name.to_owned()]).await.unwrap();
            views[0].partitions[0].replicas.clone()
        };
        assert_eq!(replicas("explicit").await, [1]);

        let second = first.add_broker(2, &[]).await;
        let running = topics.map(|(name, is_explicit)| start(name, is_explicit));
        eventually("the replica is added", async || replicas("explicit").await == [1, 2]).await;
        let connect: Connect = Box::new(move || Some(client.clone()));
        let completion = replicas::complete("explicit".to_owned(), 2, Arc::new(connect));
        time::timeout(TEST_TIMEOUT, completion).await.expect("the checks end once the topic is complete");
        assert_eq!(replicas("default").await, [1]);
        drop((running, second, first));
    });
}
