//! Directories and files that a node meets at its first start: empty ones, those of older releases, those of
//! ZooKeeper's time.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::io::{BufRead as _, BufReader};
use std::os::unix::ffi::OsStrExt;
use std::path::Path;
use std::process::Stdio;

use ottla_client::admin::OffsetSpec;
use ottla_env::fs;
use ottla_env::net::TcpStream;
use ottla_env::task::Runtime;
use ottla_testkit::process::{ProcessError, Program, Server, free_port_and_next};

use crate::command_line::Running;
use crate::support::{binary, eventually, names, ottla, with_node};

/// Starts a node that must refuse, and returns its log.
fn refused(properties: &[(&str, &str)]) -> String {
    Runtime::new(1).unwrap().block_on(async {
        let mut server = Server::new(Program::Ottla(binary()), properties).await.unwrap();
        match server.start().await {
            Err(ProcessError::Ended { status, log }) if status.code() == Some(1) => log,
            other => panic!("{properties:?} must be refused: {other:?}"),
        }
    })
}

fn text(path: &Path) -> String {
    path.display().to_string()
}

#[test]
fn a_directory_of_a_zookeeper_broker_is_left_alone() {
    let data = tempfile::tempdir().unwrap();
    let meta = "version=0\nbroker.id=1\ncluster.id=4L6g3nShT-eMCtK--X86sw\n";
    fs::write_atomically(data.path().join("meta.properties"), meta).unwrap();
    let said = refused(&[("log.dirs", &text(data.path()))]);
    assert!(said.contains("migrate to KRaft with Kafka 3.9"), "{said}");
    assert_eq!(names(data.path(), ""), ["meta.properties"], "nothing is written");
    assert_eq!(fs::read_to_string(data.path().join("meta.properties")).unwrap(), meta);
}

/// Kafka before 3.7 wrote no directory ids.
#[test]
fn a_directory_without_an_id_gets_one() {
    with_node(&[], |mut node| async move {
        node.create("t", &[]).await;
        node.fill("t", 3, 10).await;
        node.server.stop().await.unwrap();
        let path = node.server.data().join("meta.properties");
        let meta = fs::read_to_string(&path).unwrap();
        let without: Vec<&str> = meta.lines().filter(|line| !line.starts_with("directory.id")).collect();
        fs::write_atomically(&path, without.join("\n")).unwrap();
        node.server.start().await.unwrap();
        assert_eq!(node.offset("t", OffsetSpec::Latest).await, 3);
        assert!(fs::read_to_string(&path).unwrap().contains("\ndirectory.id="));
    });
}

/// As Kafka 4.4: the node begins a new metadata log, and renames partitions that it does not know.
#[test]
fn a_directory_without_a_metadata_log_starts() {
    with_node(&[], |mut node| async move {
        node.create("old", &[]).await;
        node.fill("old", 3, 10).await;
        node.server.stop().await.unwrap();
        let data = node.server.data();
        fs::remove_dir_all(data.join("__cluster_metadata-0")).unwrap();
        for file in names(&data, "-checkpoint") {
            fs::remove_file(data.join(file)).unwrap();
        }
        let meta = "version=1\nnode.id=1\ncluster.id=4L6g3nShT-eMCtK--X86sw\n";
        fs::write_atomically(data.join("meta.properties"), meta).unwrap();
        node.server.start().await.unwrap();
        assert_eq!(node.admin().await.describe_cluster().await.unwrap().cluster_id, "4L6g3nShT-eMCtK--X86sw");
        assert_eq!(names(&data, "-stray").len(), 1, "{:?}", names(&data, ""));
    });
}

#[test]
fn a_file_of_a_zookeeper_broker_is_refused_with_one_sentence() {
    let file = tempfile::NamedTempFile::new().unwrap();
    fs::write_atomically(file.path(), "broker.id=1\nzookeeper.connect=localhost:2181\nlog.dirs=/nowhere\n").unwrap();
    let ran = ottla(["server", "-c", &text(file.path())]);
    assert_eq!(ran.code, Some(1));
    assert!(ran.stderr.contains(":2: `zookeeper.connect`") && ran.stderr.contains("Kafka 3.9"), "{}", ran.stderr);
    assert!(!ran.stderr.contains("process.roles` is missing"), "{}", ran.stderr);
}

#[test]
fn variables_that_are_no_properties_are_ignored() {
    let file = tempfile::NamedTempFile::new().unwrap();
    fs::write_atomically(file.path(), "process.roles=nothing\n").unwrap();
    let mut command = std::process::Command::new(binary());
    command.args(["server", "-c"]).arg(file.path());
    command.env("OTTLA_BOOTSTRAP_SERVER", "b:9092").env("OTHER", std::ffi::OsStr::from_bytes(b"\xff"));
    let out = command.output().unwrap();
    let said = String::from_utf8_lossy(&out.stderr);
    assert_eq!(out.status.code(), Some(1), "{said}");
    assert!(!said.contains("panicked") && !said.contains("OTTLA_BOOTSTRAP_SERVER"), "{said}");
}

#[test]
fn all_interfaces_are_those_of_ipv6_too() {
    for host in ["", "0.0.0.0"] {
        let listeners = format!("PLAINTEXT://{host}:{{port}},CONTROLLER://127.0.0.1:{{controller_port}}");
        with_node(&[("listeners", &listeners)], |node| async move {
            let port = node.server.address().port();
            let v6 = TcpStream::connect((std::net::Ipv6Addr::LOCALHOST, port).into()).await;
            // A machine without IPv6 has no such address.
            assert!(v6.is_ok() || !fs::exists("/proc/net/if_inet6"), "{v6:?}");
            let ready = format!(":{port} (advertised as 127.0.0.1:{port})");
            eventually(&ready, async || node.server.log().contains(&ready)).await;
        });
    }
}

#[test]
fn a_secured_node_serves_its_administrator_and_those_whom_acls_allow() {
    Runtime::new(2).unwrap().block_on(async {
        let dir = tempfile::tempdir().unwrap();
        let path = |name: &str| text(&dir.path().join(name));
        let (secured, port) = (path("secured"), free_port_and_next().await.unwrap().to_string());
        let init = ottla(["security", "init", &secured, "--port", &port, "--http-port", "0"]);
        assert_eq!(init.code, Some(0), "{}", init.stderr);
        let mut node = Running::start(&["server", "--config", &path("secured/server.properties")]);
        let admin = path("secured/admin.properties");
        let run = |words: &str, config: &str| ottla(words.split(' ').chain(["--command-config", config]));
        eventually("the node serves", async || run("topic create orders", &admin).code == Some(0)).await;
        fs::write_atomically(dir.path().join("password"), "alice-secret").unwrap();
        let added = run(&format!("user add alice --password-file {}", path("password")), &admin);
        // On a busy machine, the command reports a slow login.
        let warning = added.stderr.lines().find(|line| !line.starts_with("waiting for a broker at "));
        assert_eq!((added.code, warning), (Some(0), None));
        let one = format!("user add alice --mechanism SCRAM-SHA-512 --password-file {}", path("password"));
        let warning = run(&one, &admin).stderr;
        assert!(warning.contains("the previous password remains valid for SCRAM-SHA-256"), "{warning}");
        let warning = run("acl add alice read orders --deny --host localhost", &admin).stderr;
        assert!(warning.contains("host localhost matches no client"), "{warning}");
        let of_admin = fs::read_to_string(&admin).unwrap();
        let (rest, _) = of_admin.split_once("sasl.jaas.config=").unwrap();
        fs::write_atomically(
            dir.path().join("alice"),
            format!("{rest}sasl.username=alice\nsasl.password=alice-secret\n"),
        )
        .unwrap();
        let sees_orders = || run("topic list", &path("alice")).stdout.contains("orders");
        assert!(!sees_orders(), "alice has no permission yet");
        let allowed = run("acl add alice read orders", &admin);
        assert_eq!(allowed.code, Some(0), "{}", allowed.stderr);
        eventually("alice sees the topic", async || sees_orders()).await;
        node.interrupt();
        assert_eq!(node.code().await, Some(0));
    });
}

#[test]
fn a_second_secured_node_joins_the_first() {
    Runtime::new(2).unwrap().block_on(async {
        let dir = tempfile::tempdir().unwrap();
        let path = |name: &str| text(&dir.path().join(name));
        let (first, second) = (path("first"), path("second"));
        let port = free_port_and_next().await.unwrap().to_string();
        assert_eq!(ottla(["security", "init", &first, "--port", &port]).code, Some(0));
        let mut founder = Running::start(&["server", "--config", &path("first/server.properties")]);
        let admin = path("first/admin.properties");
        let run = |words: &str| ottla(words.split(' ').chain(["--command-config", &admin]));
        eventually("the first node serves", async || run("topic create orders").code == Some(0)).await;
        let port = free_port_and_next().await.unwrap().to_string();
        let refused = ottla(["security", "join", &first, &second, "--node", "2", "--host", "b.example.com"]);
        assert!(refused.stderr.contains("the first node has the address localhost"), "{}", refused.stderr);
        let joined =
            ottla(["security", "join", &first, &second, "--node", "2", "--host", "localhost", "--port", &port]);
        assert_eq!(joined.code, Some(0), "{}", joined.stderr);
        let mut joiner = Running::start(&["server", "--config", &path("second/server.properties")]);
        eventually("both are active", async || run("cluster describe").stdout.matches("active").count() == 2).await;
        let moved = run("cluster reassign orders --brokers 2 --execute");
        assert_eq!(moved.code, Some(0), "{}", moved.stderr);
        for node in [&mut joiner, &mut founder] {
            node.interrupt();
            assert_eq!(node.code().await, Some(0));
        }
    });
}

/// `ottla security invite` while it waits.
pub(crate) struct Invitation {
    child: std::process::Child,
    pub(crate) token: String,
    /// Without a reader it could not write.
    _stdout: BufReader<std::process::ChildStdout>,
}

impl Invitation {
    pub(crate) fn of(dir: &str) -> Self {
        let mut command = std::process::Command::new(binary());
        command.envs(crate::support::NO_PROFILES);
        command.args(["security", "invite", dir, "--port", "0"]).stdout(Stdio::piped()).stderr(Stdio::null());
        let mut child = command.spawn().unwrap();
        let (mut line, mut stdout) = (String::new(), BufReader::new(child.stdout.take().unwrap()));
        stdout.read_line(&mut line).unwrap();
        let token = line.split(' ').find(|word| word.starts_with("ottla-join:")).unwrap().to_owned();
        Self { child, token, _stdout: stdout }
    }
}

impl Drop for Invitation {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

#[test]
fn a_secured_cluster_grows_to_three_by_tokens() {
    Runtime::new(2).unwrap().block_on(async {
        let dir = tempfile::tempdir().unwrap();
        let path = |name: &str| text(&dir.path().join(name));
        let first = path("node-1");
        let port = free_port_and_next().await.unwrap().to_string();
        assert_eq!(ottla(["security", "init", &first, "--port", &port]).code, Some(0));
        let mut nodes = vec![Running::start(&["server", "--config", &path("node-1/server.properties")])];
        let admin = path("node-1/admin.properties");
        let run = |words: &str| ottla(words.split(' ').chain(["--command-config", &admin]));
        eventually("the first node serves", async || run("topic create orders").code == Some(0)).await;
        for node in ["node-2", "node-3"] {
            let mut invitation = Invitation::of(&first);
            let port = free_port_and_next().await.unwrap().to_string();
            let new = path(node);
            let join = |token: &str| {
                ottla(["security", "join", token, &new, "--controller", "--host", "localhost", "--port", &port])
            };
            // The last characters are of the secret.
            let (head, _) = invitation.token.split_at(invitation.token.len() - 4);
            let wrong = join(&format!("{head}AAAA"));
            assert!(wrong.code != Some(0) && wrong.stderr.contains("the token is invalid"), "{}", wrong.stderr);
            let joined = join(&invitation.token);
            assert_eq!(joined.code, Some(0), "{}", joined.stderr);
            assert!(invitation.child.wait().unwrap().success());
            assert!(!fs::exists(dir.path().join(node).join("ca.key")), "the authority's key stays");
            let again = ottla(["security", "join", &invitation.token, &path("other"), "--host", "localhost"]);
            assert!(again.stderr.contains("the token has been used or has expired"), "{}", again.stderr);
            nodes.push(Running::start(&["server", "--config", &path(&format!("{node}/server.properties"))]));
            let count = nodes.len();
            eventually("all are brokers and voters", async || {
                let told = run("cluster describe").stdout;
                let voters = told.lines().filter(|line| line.contains(" voter ") || line.contains(" leader ")).count();
                (told.matches("active").count(), voters) == (count, count)
            })
            .await;
        }
        let brokers = fs::read_to_string(&admin).unwrap();
        assert_eq!(brokers.matches("localhost:").count(), 3, "invite extends bootstrap.servers");
        let spread = run("cluster reassign orders --replication-factor 3 --execute");
        assert_eq!(spread.code, Some(0), "{}", spread.stderr);
    });
}
