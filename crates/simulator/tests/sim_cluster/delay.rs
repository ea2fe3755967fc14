//! Delayed records that are replaced, canceled or invalid, a standalone server, and changes of the topics. The laws of
//! generated runs check that each other record arrives once and never early.

use ottla_client::ClientConfig;
use ottla_delay::manage::{self, Options};
use ottla_delay::status::{self, Status};
use ottla_delay::{Names, Service};
use ottla_link::target::Target;

use super::*;

const WAITING: &str = "numbers.later";

async fn start() -> (Cluster, Admin) {
    let (cluster, admin) = (Voters::Apart.start(""), admin().await);
    create_numbers(&admin, &[]).await;
    create(&admin).await;
    (cluster, admin)
}

fn names() -> Names {
    Names::of(NUMBERS).expect("a valid target")
}

async fn create(admin: &Admin) {
    // All brokers learn of the latest change in this time.
    sleep_ms(500).await;
    let options = Options { retention_ms: Some(1000), ..Options::default() };
    manage::create(admin, &names(), &options).await.expect("a healthy cluster");
}

fn restart_standalone(admin: &Admin) {
    start_standalone(admin.cluster().config().clone());
}

fn start_standalone(client: ClientConfig) {
    let host = host("standalone");
    host.kill();
    host.spawn("standalone", async move {
        let service = Service::new(format!("server {}", time::monotonic_ms()), 1 << 20);
        service.assign(&client, &(0..PARTITIONS).map(|partition| (names(), partition)).collect()).expect("started");
        std::future::pending::<()>().await;
    });
}

async fn until(admin: &Admin, what: &str, holds: impl Fn(&Status) -> bool) {
    let has_status = async || status::describe(admin, NUMBERS).await.is_ok_and(|status| holds(&status));
    Polling::millis(500, 60_000).until(what, has_status).await;
}

/// Writes a record whose key and value are a number, to the first partition.
async fn write(producer: &Producer, number: u64, header: &str, value: &str) {
    let (text, headers) =
        (number.to_string(), [("ottla-deliver-id", Some(&b"x"[..])), (header, Some(value.as_bytes()))]);
    let record = ProducerRecord::new(WAITING, text.as_bytes()).with_key(text.as_bytes()).with_headers(&headers);
    send(producer, record.with_partition(0)).await.expect("written");
}

#[test]
fn replaced_canceled_and_invalid_records_are_never_delivered() {
    simulate(1, || async {
        let ((cluster, admin), producer) = (start().await, producer(&[]).await);
        for (number, delay) in [(0, "1h"), (0, "5s"), (1, "5s"), (2, "invalid")] {
            write(&producer, number, "ottla-deliver-after", delay).await;
        }
        write(&producer, 1, "ottla-deliver-cancel", "x").await;
        restart_standalone(&admin);
        (0..NODES).for_each(|node| cluster.kill(node));
        heal(&cluster).await;
        until(&admin, "no record waits", |status| status.total.waiting + status.total.unread == 0).await;
        until(&admin, "a record is delivered", |status| status.total.counts.delivered == 1).await;
        assert_eq!(Vec::from_iter(read_numbers(NUMBERS).await.into_values()), [0]);
        assert_eq!(read_all(&names().dead_letters).await.len(), 1);
        assert_eq!(status::describe(&admin, NUMBERS).await.expect("a healthy cluster").total.counts.lost, 0);
        let is_trimmed = async || read_all(WAITING).await.len() < 5;
        Polling::millis(1_000, 60_000).until("delivered records are deleted", is_trimmed).await;
    });
}

/// Changes that must hold records back, without losing them.
#[test]
fn delayed_records_outlast_changes_of_their_topics() {
    simulate(1, || async {
        let (_cluster, admin) = start().await;
        let producer = producer(&[]).await;
        let schedule = async |number, delay| write(&producer, number, "ottla-deliver-after", delay).await;
        let delivers = async |what, count| until(&admin, what, |status| status.total.counts.delivered == count).await;

        // The cancellation is acknowledged in time, but an open transaction hides it until after the due time.
        schedule(0, "2s").await;
        let other = transaction("other").await;
        write(&other, 2, "ottla-deliver-after", "3s").await;
        write(&producer, 0, "ottla-deliver-cancel", "x").await;
        until(&admin, "the partition is late", |status| status.total.late_ms > 3000).await;
        other.commit_transaction().await.expect("committed");
        until(&admin, "the record is canceled", |status| status.total.counts.canceled == 1).await;
        delivers("the transaction's record", 1).await;

        admin.delete_topics(&[NUMBERS.to_owned()]).await.expect("deleted");
        schedule(0, "1s").await;
        until(&admin, "the target is missing, and delivery fails", |status| status.problems.len() == 2).await;
        create_numbers(&admin, &[]).await;
        delivers("the recreated target", 2).await;

        let (link, mirrors) = (Target::new(admin.cluster().clone(), "link:east"), [WAITING.to_owned()]);
        schedule(0, "7s").await;
        link.adopt(&mirrors).await.expect("a mirror topic");
        until(&admin, "a mirror topic has no owner", |status| status.partitions[0].owner.is_none()).await;
        delivers("nothing from the mirror topic", 2).await;
        link.finish(&mirrors).await.expect("promoted");
        delivers("the promoted topic", 3).await;

        // A standalone server keeps its assignment while the waiting topic is replaced.
        restart_standalone(&admin);
        schedule(0, "3s").await;
        time::sleep(Duration::from_secs(1)).await;
        manage::delete(&admin, &names(), true).await.expect("deleted");
        create(&admin).await;
        // All brokers learn in this time that delivery is enabled.
        sleep_ms(500).await;
        // This reports the standalone server if it already owns a partition.
        let paused = manage::pause(&admin, &names()).await;
        assert!(paused.err().is_none_or(|error| error.to_string().contains("the brokers are paused")));
        write(&super::producer(&[]).await, 0, "ottla-deliver-after", "3s").await;
        delivers("the recreated waiting topic", 1).await;

        // An owner that keeps failing is replaced, although it still commits checkpoints.
        let is_owner =
            |status: &Status, kind| status.partitions[0].owner.as_ref().is_some_and(|owner| owner.starts_with(kind));
        manage::resume(&admin, &names()).await.expect("resumed");
        until(&admin, "a broker takes over", |status| is_owner(status, "broker")).await;
        admin.delete_topics(&[NUMBERS.to_owned()]).await.expect("deleted");
        write(&super::producer(&[]).await, 0, "ottla-deliver-after", "1s").await;
        // The takeover needs about a minute, the limit of `until`: four attempts of 10 s, their backoffs, and the
        // owner timeout of 15 s.
        time::sleep(Duration::from_secs(10)).await;
        until(&admin, "the server takes over", |status| is_owner(status, "server")).await;
        create_numbers(&admin, &[]).await;
        delivers("the record that both failed to deliver", 2).await;
    });
}

#[test]
fn a_replaced_coordinator_does_not_repeat_a_delivery() {
    simulate(3, run_replaced_coordinator);
}

/// A standalone server starts at a broker that is cut off from the other nodes, and has an outdated checkpoint.
pub(crate) async fn run_replaced_coordinator() {
    let ((cluster, admin), producer) = (start().await, producer(&[]).await);
    write(&producer, 0, "ottla-deliver-after", "20s").await;
    until(&admin, "the record waits", |status| status.total.waiting == 1).await;
    pause_brokers(&admin).await;
    let former = coordinator().await;
    cluster.disconnect(index(former));
    super::until("the broker is fenced", async || active_brokers(&admin).await == NODES - 1).await;
    super::until("the brokers deliver", async || manage::resume(&admin, &names()).await.is_ok()).await;
    until(&admin, "the record is delivered", |status| status.total.counts.delivered == 1).await;
    pause_brokers(&admin).await;

    let mut client = admin.cluster().config().clone();
    client.set("bootstrap.servers", &format!("node-{former}:9092")).expect("an address");
    start_standalone(client);
    let is_owner = |status: &Status| status.partitions[0].owner.as_ref().is_some_and(|name| name.starts_with("server"));
    until(&admin, "the standalone server owns the partition", is_owner).await;
    heal(&cluster).await;
    write(&producer, 1, "ottla-deliver-after", "1s").await;
    super::until("it is delivered", async || read_numbers(NUMBERS).await.into_values().any(|number| number == 1)).await;
    assert_eq!(Vec::from_iter(read_numbers(NUMBERS).await.into_values()), [0, 1]);
    let counts = status::describe(&admin, NUMBERS).await.expect("a healthy cluster").total.counts;
    assert_eq!((counts.delivered, counts.lost), (2, 0));
}

async fn pause_brokers(admin: &Admin) {
    super::until("the brokers pause", async || manage::pause(admin, &names()).await.is_ok()).await;
    // All brokers learn of the change, and finish their last commits, in this time.
    sleep_ms(2_000).await;
}

/// The ID of the broker that has the checkpoints.
async fn coordinator() -> i32 {
    for id in ALL {
        let connection = nodes::connect(*id as usize).await.expect("the broker runs");
        if let Some([Ok(_)]) = nodes::group_offsets(&connection, &[&names().group], false, POLL).await.as_deref() {
            return *id;
        }
    }
    panic!("the group has no coordinator");
}
