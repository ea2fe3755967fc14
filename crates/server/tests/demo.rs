//! `ottla demo`: the shop, the commands on standard input, the limits, and the cleanup.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::io::Write as _;
use std::net::SocketAddr;
use std::process::{Child, Command, Stdio};

use ottla_client::admin::OffsetSpec;
use ottla_client::{Admin, ClientConfig, Producer, ProducerConfig, ProducerRecord, TopicPartition};
use ottla_env::fs;
use ottla_env::net::TcpStream;
use ottla_env::polling::{Polling, TEST_TIMEOUT};
use ottla_env::task::Runtime;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};
use tempfile::{NamedTempFile, TempDir};

use crate::support::{binary, http};

/// Most conditions start a process or query the console.
const POLLING: Polling = Polling { interval: std::time::Duration::from_millis(200), timeout: TEST_TIMEOUT };

/// The command, with a private `TMPDIR`.
struct Demo {
    child: Child,
    /// Standard output and standard error.
    output: NamedTempFile,
    temp: TempDir,
}

impl Demo {
    async fn start(input: Stdio) -> Self {
        let (temp, output) = (tempfile::tempdir().unwrap(), NamedTempFile::new().unwrap());
        let mut command = Command::new(binary());
        command.args(["demo", "--port", "0"]).env("TMPDIR", temp.path()).stdin(input);
        command.stdout(output.as_file().try_clone().unwrap()).stderr(output.as_file().try_clone().unwrap());
        let mut demo = Self { child: command.spawn().unwrap(), output, temp };
        let is_ready = async || {
            assert!(demo.child.try_wait().unwrap().is_none(), "{}", demo.printed());
            demo.printed().ends_with("as Ctrl-C does\n")
        };
        POLLING.until("the shop is ready", is_ready).await;
        demo
    }

    fn printed(&self) -> String {
        fs::read_to_string(self.output.path()).unwrap()
    }

    /// The rest of the first indented line that starts with this word.
    fn row(&self, word: &str) -> String {
        let (printed, start) = (self.printed(), format!("  {word} "));
        printed.lines().find_map(|line| line.strip_prefix(&start)).unwrap().trim().to_owned()
    }

    fn console(&self) -> SocketAddr {
        self.row("console").trim_start_matches("http://").parse().unwrap()
    }

    /// Types a line, and waits for the response.
    async fn type_line(&mut self, line: &str, response: &str) {
        let before = self.printed().len();
        writeln!(self.child.stdin.as_mut().unwrap(), "{line}").unwrap();
        POLLING.until(response, async || self.printed()[before..].contains(response)).await;
    }

    /// The standard output of an `ottla` command in a shell that has run the printed `export` line.
    fn ottla(&self, arguments: &str) -> String {
        let script = format!("export {}; \"$0\" {arguments}", self.row("export"));
        let mut shell = Command::new("sh");
        shell.args(["-c", &script]).arg(binary()).env_remove("OTTLA_BOOTSTRAP_SERVER");
        String::from_utf8_lossy(&shell.output().unwrap().stdout).into_owned()
    }

    async fn api(&self, path: &str) -> Value {
        serde_json::from_str(&http::get(self.console(), &format!("/api/{path}")).await.body).unwrap_or_default()
    }

    async fn committed(&self, group: &str) -> i64 {
        let group = self.api(&format!("groups/{group}")).await;
        let partitions = group["partitions"].as_array().into_iter().flatten();
        partitions.filter_map(|partition| partition["committed_offset"].as_i64()).sum()
    }

    /// The number of orders that the query has counted.
    fn counted(&self) -> i64 {
        self.sum("SELECT orders FROM sales")
    }

    /// The sum of the only column of a query.
    fn sum(&self, query: &str) -> i64 {
        let table = self.ottla(&format!("sql -e '{query};'"));
        table.lines().filter_map(|row| row.trim_matches(['|', ' ']).parse::<i64>().ok()).sum()
    }

    /// Waits until both groups, the table and the view have processed new orders, and the console shows all services.
    async fn is_working(&self) {
        for group in ["billing", "shipping"] {
            let before = POLLING.find(group, async || Some(self.committed(group).await).filter(|sum| *sum > 0)).await;
            POLLING.until(group, async || self.committed(group).await > before).await;
        }
        let before = POLLING.find("a result", async || Some(self.counted()).filter(|sum| *sum > 0)).await;
        POLLING.until("a new result", async || self.counted() > before).await;
        let revenue = || self.sum("SELECT revenue FROM best_sellers");
        let before = POLLING.find("a ranking", async || Some(revenue()).filter(|sum| *sum > 0)).await;
        POLLING.until("a new ranking", async || revenue() > before).await;
        for (path, text) in [("connectors", "RUNNING"), ("queries", "RUNNING"), ("schemas", "sales-value")] {
            POLLING.until(path, async || self.api(path).await.to_string().contains(text)).await;
        }
    }

    async fn has_members(&self, group: &str, count: usize) {
        POLLING.until("a rebalance", async || self.api(&format!("groups/{group}")).await["members"] == count).await;
    }

    fn signal(&self, signal: Signal) {
        kill_process(Pid::from_child(&self.child), signal).unwrap();
    }

    /// Waits until the processes, the ports and the directory are gone, and returns the exit status.
    async fn has_ended(mut self) -> Option<i32> {
        let status = POLLING.find("the exit", async || self.child.try_wait().unwrap()).await;
        POLLING.until("the cleanup", async || fs::read_dir(self.temp.path()).unwrap().is_empty()).await;
        let brokers = self.row("brokers");
        for address in brokers.split(',').map(|broker| broker.parse::<SocketAddr>().unwrap()).chain([self.console()]) {
            POLLING.until("the port is closed", async || TcpStream::connect(address).await.is_err()).await;
        }
        status.code()
    }
}

impl Drop for Demo {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
        if std::thread::panicking() {
            println!("{}", self.printed());
        }
    }
}

#[test]
fn typed_commands_change_the_cluster_while_the_shop_runs() {
    Runtime::new(2).unwrap().block_on(async {
        let mut demo = Demo::start(Stdio::piped()).await;
        assert!(demo.counted() > 0, "the query has a result when the shop is ready");
        assert!(demo.ottla("consume orders --from-beginning -n 1").contains(r#""product":"#));
        for statement in ["SHOW TABLES", "DESCRIBE best_sellers"] {
            let printed = demo.ottla(&format!("sql -e '{statement};'"));
            assert_eq!(printed.matches("MATERIALIZED VIEW").count(), 1, "{printed}");
        }
        demo.type_line("Add consumer", "billing has 3 consumers\n").await;
        demo.has_members("billing", 3).await;
        demo.type_line("remove shipping", "shipping has 0 consumers\n").await;
        demo.has_members("shipping", 0).await;
        let long = "x".repeat((1 << 20) + 1);
        for (line, error) in [
            ("remove shipping", "shipping has no consumers"),
            ("add payments", "specify the group"),
            ("stop", "specify one node from 1 to 3"),
            ("stop 4", "specify one node from 1 to 3"),
            ("resume 1", "cannot resume node 1: it is running"),
            ("explode 1", "unknown command"),
            (long.as_str(), "the line is longer than"),
        ] {
            demo.type_line(line, &format!("error: {error}")).await;
        }
        for count in 1..=8 {
            demo.type_line("add shipping", &format!("shipping has {count} consumer")).await;
        }
        demo.type_line("add shipping", "error: shipping has 8 consumers, which is the limit").await;

        let serving = demo.api("console").await["node_id"].as_i64().unwrap();
        demo.type_line(&format!("stop node {serving}"), &format!("node {serving} is stopped\n")).await;
        assert_ne!(demo.api("console").await["node_id"].as_i64().unwrap(), serving);
        demo.is_working().await;
        demo.type_line(&format!("restart {serving}"), &format!("node {serving} is running\n")).await;
        let status = "node 1 is running\nnode 2 is running\nnode 3 is running\nbilling has 3 consumers\n";
        demo.type_line("status", status).await;
        demo.type_line("quit", "").await;
        assert_eq!(demo.has_ended().await, Some(0));
    });
}

#[test]
fn without_input_the_shop_runs_within_its_disk_limits_until_it_is_killed() {
    Runtime::new(2).unwrap().block_on(async {
        let demo = Demo::start(Stdio::null()).await;
        let described = demo.ottla(&format!("kafka-topics --describe --bootstrap-server {}", demo.row("brokers")));
        let topics: Vec<&str> = described.lines().filter(|line| line.contains("Configs:")).collect();
        assert!(topics.iter().any(|topic| topic.contains("-repartition")), "{described}");
        for topic in topics {
            assert!(topic.split([' ', ',']).any(|config| config == "segment.bytes=1048576"), "{topic}");
        }

        let mut client = ClientConfig::default();
        client.set("bootstrap.servers", &demo.row("brokers")).unwrap();
        let admin = Admin::connect(&client).await.unwrap();
        let producer = Producer::connect(ProducerConfig { client, ..ProducerConfig::default() }).await.unwrap();
        let order = json!({"product": "tea", "amount": 1, "note": "x".repeat(600_000)}).to_string();
        for _ in 0..6 {
            let record = ProducerRecord { partition: Some(0), ..ProducerRecord::new("orders", order.as_bytes()) };
            producer.send(record).await.unwrap().wait().await.unwrap();
        }
        let partition = TopicPartition::new("orders", 0);
        let is_deleted = async || {
            let mut offsets = admin.list_offsets(&[(partition.clone(), OffsetSpec::Earliest)].into()).await.unwrap();
            offsets.remove(&partition).unwrap().is_ok_and(|start| start.offset > 0)
        };
        POLLING.until("the oldest segment is deleted", is_deleted).await;

        let directory = demo.temp.path().join(&fs::read_dir(demo.temp.path()).unwrap()[0].name).join("node-1");
        fs::File::open_rw(directory.join("log.txt")).unwrap().set_len(2 << 20).unwrap();
        POLLING.until("the log is rotated", async || fs::exists(directory.join("log.old.txt"))).await;
        assert!(fs::file_len(directory.join("log.txt")).unwrap() < 1 << 20);

        demo.signal(Signal::KILL);
        assert_eq!(demo.has_ended().await, None);
    });
}

#[test]
#[ignore = "deep: waits for six failovers"]
fn the_shop_survives_a_crash_and_a_pause_of_each_node() {
    Runtime::new(2).unwrap().block_on(async {
        let mut demo = Demo::start(Stdio::piped()).await;
        for (fault, state, remedy) in [("kill", "stopped", "start"), ("pause", "paused", "resume")] {
            for id in 1..=3 {
                demo.type_line(&format!("{fault} {id}"), &format!("node {id} is {state}\n")).await;
                demo.is_working().await;
                demo.type_line(&format!("{remedy} {id}"), &format!("node {id} is running\n")).await;
                demo.is_working().await;
            }
        }
        demo.type_line("pause 1", "node 1 is paused\n").await;
        demo.type_line("kill 2", "node 2 is stopped; without a majority").await;
        demo.signal(Signal::INT);
        assert_eq!(demo.has_ended().await, Some(0));
    });
}
