//! Runs the procedures of the manual that add, repair and remove nodes, on clusters with non-default settings.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use ottla_client::admin::{ConfigResource, OffsetSpec};
use ottla_client::connection::{Address, Connection, ConnectionOptions};
use ottla_client::{Admin, ClientConfig, Producer, ProducerConfig, ProducerRecord, TopicPartition};
use ottla_controller::recovery;
use ottla_env::task::Runtime;
use ottla_env::{fs, time};
use ottla_tools::client_file;

use crate::cluster::{CLUSTER_ID, with_cluster};
use crate::machines::{Machines, blocks};
use crate::support::{Ran, eventually, ottla};

const SINGLE_NODE: &str = "\
process.roles=broker,controller
node.id=1
controller.quorum.voters=1@a.example.com:9093
controller.listener.names=CONTROLLER
listeners=PLAINTEXT://a.example.com:9092,CONTROLLER://a.example.com:9093
log.dirs=./node/data
offsets.topic.replication.factor=1
transaction.state.log.replication.factor=1
transaction.state.log.min.isr=1
authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
super.users=User:admin
allow.everyone.if.no.acl.found=true";

/// A broker without the unlimited retention would delete the test's records at once.
pub(crate) const SETTINGS: &str = "\
log.retention.hours=-1
log.retention.check.interval.ms=100
log.initial.task.delay.ms=0
message.max.bytes=5000000
offsets.topic.num.partitions=3
transaction.state.log.num.partitions=3
group.initial.rebalance.delay.ms=0";

async fn single_node() -> (Machines, ClientConfig) {
    let mut machines = Machines::new("node").await;
    machines.configure('a', &format!("{SINGLE_NODE}\n{SETTINGS}"));
    machines.run(&format!("ottla storage format -t {CLUSTER_ID} -c ./node/server.properties")).await;
    machines.start('a').await;
    machines.run("ottla topic create old -p 3 -b a.example.com:9092").await;
    let client = client(&machines);
    (machines, client)
}

pub(crate) fn client(machines: &Machines) -> ClientConfig {
    let (mut config, file) = (ClientConfig::default(), machines.path('a', "admin.properties"));
    if fs::exists(&file) {
        client_file::apply_shared(file.as_ref(), |key, value| config.set(key, value)).unwrap();
    }
    config
        .set("bootstrap.servers", &format!("127.0.0.1:{},127.0.0.1:{}", machines.ports[&'a'], machines.ports[&'b']))
        .unwrap();
    config
}

/// Writes a record that is 30 days old to each partition of the topic `old`.
pub(crate) async fn write(client: &ClientConfig, in_transaction: bool) {
    let mut config = ProducerConfig { client: client.clone(), ..ProducerConfig::default() };
    if in_transaction {
        config.set("transactional.id", "writer").unwrap();
    }
    let producer = Producer::connect(config).await.unwrap();
    if in_transaction {
        producer.init_transactions().await.unwrap();
        producer.begin_transaction().unwrap();
    }
    for partition in 0..3 {
        let record = ProducerRecord::new("old", b"v").with_timestamp_ms(time::wall_clock_ms() - 30 * 86_400_000);
        producer.send(record.with_partition(partition)).await.unwrap().wait().await.unwrap();
    }
    if in_transaction {
        producer.commit_transaction().await.unwrap();
    }
}

/// Waits for this number of voters, and until all replicas are in sync.
pub(crate) async fn is_healthy(client: &ClientConfig, voters: usize) {
    let admin = Admin::connect(client).await.unwrap();
    eventually("all voters and replicas are in sync", async || {
        let (Ok(quorum), Ok(topics)) = (admin.describe_quorum().await, admin.list_topics().await) else { return false };
        let mut partitions = topics.iter().flat_map(|topic| &topic.partitions);
        // The leader lists a new voter before that change is committed, so the high watermark is not far enough.
        let end = quorum.voters.iter().map(|voter| voter.log_end_offset).fold(quorum.high_watermark, i64::max);
        let current = quorum.voters.iter().filter(|voter| voter.log_end_offset == end);
        (quorum.voters.len(), current.count()) == (voters, voters)
            && partitions.all(|p| p.isr.len() == p.replicas.len())
    })
    .await;
}

/// Checks that a transaction commits, that no record is deleted, and the replication of all topics.
async fn check(client: &ClientConfig, factor: usize, min_isr: &str) {
    write(client, true).await;
    let admin = Admin::connect(client).await.unwrap();
    let starts = (0..3).map(|partition| (TopicPartition::new("old", partition), OffsetSpec::Earliest)).collect();
    assert!(admin.list_offsets(&starts).await.unwrap().into_values().all(|start| start.unwrap().offset == 0));
    for topic in admin.list_topics().await.unwrap() {
        assert!(topic.partitions.iter().all(|p| p.replicas.len() == factor && p.leader >= 0), "{topic:?}");
        let entries = admin.describe_configs(&ConfigResource::Topic(topic.name.to_string())).await.unwrap();
        let found = entries.iter().find(|entry| entry.name == "min.insync.replicas").unwrap();
        assert_eq!(found.value.as_deref(), Some(min_isr), "{}", topic.name);
    }
}

#[track_caller]
pub(crate) fn assert_fails(ran: &Ran, text: &str) {
    let output = format!("{}{}", ran.stdout, ran.stderr);
    assert!(ran.code != Some(0) && output.contains(text), "{text}: {output}");
}

#[test]
fn a_cluster_grows_and_shrinks_as_documented() {
    Runtime::new(2).unwrap().block_on(async {
        let (mut machines, client) = single_node().await;
        machines.cluster_id = Admin::connect(&client).await.unwrap().describe_cluster().await.unwrap().cluster_id;
        write(&client, false).await;
        machines.run("ottla consume old -g readers --from-beginning -n 3 -b a.example.com:9092").await;
        for command in ["topic create pay", "acl add User:* all pay", "acl add User:* read pay --deny"] {
            machines.run(&format!("ottla {command} -b a.example.com:9092")).await;
        }

        let [upgrade, join, controllers, replicate] = blocks("cluster.md", "Grow from one node to three");
        machines.run(&(upgrade + &join)).await;
        ('a'..='c').for_each(|machine| machines.configure(machine, &controllers));
        is_healthy(&client, 3).await;
        machines.run(&replicate).await;
        machines.run("ottla topic create later -b a.example.com:9092").await;
        machines.nodes.remove(&'a');
        check(&client, 3, "2").await;
        let denied = machines.command('b', "ottla consume pay --from-beginning --timeout 20 -b b.example.com:9092");
        assert_fails(&denied, "AUTHORIZATION_FAILED");
        machines.start('a').await;
        is_healthy(&client, 3).await;

        let [stop, format] = blocks("disks.md", "Replace a voter's disk");
        machines.run(&stop).await;
        fs::remove_dir_all(machines.path('c', "data")).unwrap();
        let standalone = "ottla storage format -t CLUSTER_ID -c /etc/ottla/server.properties --standalone";
        assert_fails(&machines.command('c', standalone), "second quorum");
        assert_fails(
            &machines.command('a', "ottla cluster quorum remove 2 -b a.example.com:9092"),
            "no running majority",
        );
        machines.run(&format).await;
        is_healthy(&client, 3).await;
        machines.nodes.remove(&'b');
        check(&client, 3, "2").await;
        machines.start('b').await;
        is_healthy(&client, 3).await;

        assert_fails(&machines.command('a', "ottla cluster quorum remove 3 -b a.example.com:9092"), "stop it first");
        machines.run(&blocks::<2>("cluster.md", "Remove a node").concat()).await;
        is_healthy(&client, 2).await;
        machines.run(&blocks::<1>("cluster.md", "Add a node").concat()).await;
        machines.nodes.remove(&'d');
        check(&client, 2, "1").await;
    });
}

#[test]
fn a_secured_cluster_grows_as_documented() {
    Runtime::new(2).unwrap().block_on(async {
        let mut machines = Machines::new("secured").await;
        machines.run("ottla security init ./secured --host a.example.com").await;
        machines.configure('a', SETTINGS);
        machines.start('a').await;
        let dynamic = "kafka-configs --bootstrap-server a.example.com:9092 --alter --entity-type brokers \
                       --entity-name 1 --add-config message.max.bytes=6000000";
        for command in ["topic create old -p 3", dynamic] {
            machines.run(&format!("ottla {command} --command-config ./secured/admin.properties")).await;
        }
        let client = client(&machines);
        write(&client, true).await;
        let [join, controllers, replicate] = blocks("security.md", "Add nodes to a secured cluster");
        machines.run(&(join.clone() + &join.replace("b.example", "c.example"))).await;
        ('a'..='c').for_each(|machine| machines.configure(machine, &controllers));
        is_healthy(&client, 3).await;
        machines.run(&replicate).await;
        machines.nodes.remove(&'a');
        check(&client, 3, "2").await;
    });
}

#[test]
fn a_broker_with_another_retention_is_reported_and_gets_no_replicas() {
    Runtime::new(2).unwrap().block_on(async {
        let (mut machines, _) = single_node().await;
        let join = "ottla cluster join ./node --host b.example.com -b a.example.com:9092";
        assert_fails(&machines.command('b', join), "hides the values of super.users");
        machines.run(&format!("{join} --set super.users=User:admin --unset log.retention.hours # on b")).await;
        let copied = fs::read_to_string(machines.path('b', "server.properties")).unwrap();
        assert!(SETTINGS.lines().skip(1).all(|line| copied.contains(line)), "{copied}");
        machines.start('b').await;
        machines.nodes[&'a'].says("-1 on broker 1; 604800000 on broker 2").await;
        let run = |words: &str| machines.command('c', &format!("ottla {words} -b a.example.com:9092"));
        for refused in
            ["reassign --execute", "drain 1 --execute", "replicate -r 2 --execute", "join ./node --host c.example.com"]
        {
            assert_fails(&run(&format!("cluster {refused}")), "log.retention.ms differs");
        }
        assert_fails(&run("doctor"), "serious: broker 1, broker 2: log.retention.ms differs");
        assert!(run("topic explain old").stdout.contains("Nothing, ever"));
        assert_eq!(run("cluster reassign --execute --allow-config-mismatch").code, Some(0));
        let explained = run("topic explain old").stdout;
        assert!(explained.contains("retention.ms differs") && !explained.contains("Nothing, ever"), "{explained}");
    });
}

#[test]
fn a_new_controller_copies_the_settings_of_separate_controllers() {
    Runtime::new(2).unwrap().block_on(async {
        let mut machines = Machines::new("node").await;
        for (machine, own) in [
            ('a', "node.id=1\nprocess.roles=controller\nlisteners=C://a.example.com:9093\ndelete.topic.enable=false"),
            ('b', "node.id=2\nprocess.roles=broker\nlisteners=PLAINTEXT://b.example.com:9092\nlog.retention.ms=-1"),
        ] {
            machines.configure(machine, own);
            machines.configure(machine, "controller.listener.names=C\nlog.dirs=./node/data");
            machines.configure(machine, "controller.quorum.bootstrap.servers=a.example.com:9093");
            if machine == 'b' {
                machines.configure(machine, "unclean.leader.election.enable=true");
            }
            let kind = if machine == 'a' { "-s" } else { "-N" };
            machines
                .run(&format!("ottla storage format -t {CLUSTER_ID} -c ./node/server.properties {kind} # on {machine}"))
                .await;
            machines.start(machine).await;
        }
        machines.run("ottla cluster join ./node --controller --host c.example.com -b b.example.com:9092 # on c").await;
        let copied = fs::read_to_string(machines.path('c', "server.properties")).unwrap();
        assert!(copied.contains("delete.topic.enable=false") && copied.contains("log.retention.ms=-1"), "{copied}");
        assert!(!copied.contains("unclean.leader"), "only the controllers' value is in effect: {copied}");
        machines.start('c').await;
    });
}

#[test]
fn a_majority_of_voters_is_formatted_only_with_force() {
    with_cluster(["broker,controller"; 3], |mut cluster| async move {
        cluster.assign("t", &[&[1, 2, 3]]).await;
        let server = cluster.brokers[0].clone();
        let run = |words: &str| ottla(words.split(' ').chain(["-b", &server]));
        eventually("node 1 has the topic", async || run("topic describe t").code == Some(0)).await;
        for id in [2, 3] {
            cluster.node(id).kill().unwrap();
            fs::remove_dir_all(cluster.node(id).data()).unwrap();
        }
        let address = Address::parse(&cluster.node(1).controller_address().to_string()).unwrap();
        let controller = Connection::connect(&address, &ConnectionOptions::default()).await.unwrap();
        // DescribeCluster would name the last leader for as long as no other is elected.
        let has_leader = async || recovery::describe(&controller).await.unwrap().leaderless_voters.is_empty();
        eventually("the majority is lost", async || !has_leader().await).await;
        let [format] = blocks("disaster-recovery.md", "Format a voter without an active controller");
        for id in [2, 3] {
            let file = cluster.node(id).properties_file().display().to_string();
            let line = format.replace("CLUSTER_ID", CLUSTER_ID).replace("/etc/ottla/server.properties", &file);
            let words = || line.split_whitespace().skip_while(|word| *word != "storage");
            if id == 2 {
                assert_fails(&ottla(words().filter(|word| *word != "--force")), "has no active controller");
            }
            assert_eq!(ottla(words()).code, Some(0));
            cluster.node(id).start().await.unwrap();
        }
        eventually("a controller is active", has_leader).await;
        eventually("the cluster accepts changes", async || run("topic create u --if-not-exists").code == Some(0)).await;
        eventually("the replicas are copied", async || cluster.partition("t").await.1 == 3).await;
    });
}
