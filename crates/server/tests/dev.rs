//! `ottla dev`: the JSON protocol, typed commands, the services, the reserved ports, and the cleanup.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::io::{BufRead as _, BufReader, ErrorKind, Lines, Write as _};
use std::net::SocketAddr;
use std::process::{Child, ChildStdout, Command, Stdio};

use ottla_env::fs;
use ottla_env::net::{ReservedPort, TcpStream};
use ottla_env::task::Runtime;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::support::{binary, eventually, http, ottla};

/// The command, with a private `TMPDIR`.
struct Dev {
    child: Child,
    events: Lines<BufReader<ChildStdout>>,
    temp: TempDir,
}

impl Dev {
    /// Returns the command and its first event.
    fn start(args: &[&str]) -> (Self, Value) {
        let temp = tempfile::tempdir().unwrap();
        let mut command = Command::new(binary());
        command.args(["dev", "--json"]).args(args).env("TMPDIR", temp.path());
        let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null()).spawn().unwrap();
        let mut dev = Self { events: BufReader::new(child.stdout.take().unwrap()).lines(), child, temp };
        let first = dev.event();
        (dev, first)
    }

    fn event(&mut self) -> Value {
        serde_json::from_str(&self.events.next().unwrap().unwrap()).unwrap()
    }

    fn send(&mut self, line: &[u8]) -> Value {
        self.child.stdin.as_mut().unwrap().write_all(&[line, b"\n"].concat()).unwrap();
        self.event()
    }

    /// Runs a command that must succeed, and returns the description of its node.
    fn run(&mut self, command: &str, node: usize) -> Value {
        let event = self.send(json!({"command": command, "node": node}).to_string().as_bytes());
        assert_eq!(event["event"], "ok", "{event}");
        event["nodes"][node - 1].clone()
    }

    fn is_clean(&self) -> bool {
        fs::read_dir(self.temp.path()).unwrap().is_empty()
    }

    /// Closes standard input, and returns the exit status.
    fn close(mut self) -> Option<i32> {
        let status = self.child.wait().unwrap();
        assert!(self.is_clean());
        status.code()
    }
}

fn address(node: &Value) -> SocketAddr {
    node["address"].as_str().unwrap().parse().unwrap()
}

/// The state letter that `ps` prints for the process of a node; `None` if it has exited.
fn process_state(node: &Value) -> Option<char> {
    let output = Command::new("ps").args(["-o", "stat=", "-p", &node["pid"].to_string()]).output().unwrap();
    String::from_utf8(output.stdout).unwrap().trim().chars().next().filter(|state| *state != 'Z')
}

fn assert_error(event: &Value, text: &str) {
    assert!(event["event"] == "error" && event["message"].as_str().unwrap().contains(text), "{text}: {event}");
}

#[test]
fn stopped_nodes_refuse_connections_and_keep_their_ports_and_data() {
    let (mut dev, ready) = Dev::start(&[]);
    assert_eq!(ready["event"], "ready", "{ready}");
    assert_eq!(ottla(["topic", "create", "orders", "-b", ready["bootstrap_servers"].as_str().unwrap()]).code, Some(0));
    for (command, id) in [("stop", 1), ("kill", 2), ("kill", 3)] {
        let node = dev.run(command, id);
        assert!(node["state"] == "stopped" && node["pid"].is_null(), "{node}");
        let marker = format!("{}/node-{id}/data/.kafka_cleanshutdown", ready["directory"].as_str().unwrap());
        assert_eq!(fs::exists(marker), command == "stop");
        let connected = Runtime::new(1).unwrap().block_on(TcpStream::connect(address(&node)));
        assert_eq!(connected.unwrap_err().kind(), ErrorKind::ConnectionRefused);
        assert_eq!(ReservedPort::at(address(&node).port()).unwrap_err().kind(), ErrorKind::AddrInUse);
    }
    // The first node has no quorum, so its command must not wait for readiness.
    for id in 1..=3 {
        assert_eq!(dev.run("start", id)["state"], "running");
    }
    for node in ready["nodes"].as_array().unwrap() {
        assert!(ottla(["topic", "list", "-b", &address(node).to_string()]).stdout.contains("orders"));
    }
    assert_eq!(dev.close(), Some(0));
}

#[test]
fn a_node_is_paused_and_resumed_and_its_crash_is_reported() {
    if !crate::support::is_installed("ps") {
        return;
    }
    let (mut dev, _) = Dev::start(&["--nodes", "1"]);
    let node = dev.run("pause", 1);
    assert_eq!((node["state"].as_str(), process_state(&node)), (Some("paused"), Some('T')));
    assert_eq!(dev.run("resume", 1)["pid"], node["pid"]);
    assert_ne!(process_state(&node), Some('T'));
    kill_process(Pid::from_raw(node["pid"].as_i64().unwrap() as i32).unwrap(), Signal::KILL).unwrap();
    let event = dev.event();
    assert!(event["event"] == "exited" && event["node"] == 1, "{event}");
    dev.run("start", 1);
    let node = dev.run("pause", 1);
    assert_eq!((dev.close(), process_state(&node)), (Some(0), None));
}

#[test]
fn declared_topics_exist_when_the_cluster_is_ready() {
    let file = tempfile::NamedTempFile::new().unwrap();
    ottla_env::fs::write_atomically(file.path(), crate::apply::TEAM.replace("replicas: 1", "replicas: 3")).unwrap();
    let (dev, ready) = Dev::start(&["--nodes", "2", "--apply", file.path().to_str().unwrap()]);
    let export = crate::support::ottla(["apply", "--export", "-b", &address(&ready["nodes"][1]).to_string()]).stdout;
    assert!(export.contains("Shop_Orders") && export.contains("replicas: 2"), "{export}");
    assert_eq!(dev.close(), Some(0));
}

#[test]
fn each_invalid_line_gets_one_error() {
    let (mut dev, ready) = Dev::start(&["--nodes", "1"]);
    let long = vec![b' '; (1 << 20) + 1];
    let cases: [(&[u8], &str); 13] = [
        (b"", "expected a JSON object"),
        (b"kill 1", "expected a JSON object"),
        (b"\xff", "expected a JSON object"),
        (br#"["kill",1]"#, "expected a JSON object"),
        (&long, "longer than 1048576 bytes"),
        (b"{}", "missing field `command`"),
        (br#"{"command":"crash"}"#, "expected one of `status`, `kill`"),
        (br#"{"command":"kill","nodes":1}"#, "unknown field `nodes`"),
        (br#"{"command":"kill"}"#, "from 1 to 1"),
        (br#"{"command":"kill","node":0}"#, "from 1 to 1"),
        (br#"{"command":"kill","node":"1"}"#, "must be an integer"),
        (br#"{"command":"start","node":1}"#, "cannot start node 1: it is running"),
        (br#"{"command":"resume","node":1}"#, "cannot resume node 1: it is running"),
    ];
    for (line, text) in cases {
        assert_error(&dev.send(line), text);
    }
    assert_eq!(dev.send(b"{\"command\":\"status\"}\r")["nodes"], ready["nodes"]);
    assert_eq!(dev.close(), Some(0));
}

#[test]
fn a_failed_start_names_the_cause_and_leaves_nothing() {
    for (property, text) in [("num.partitions=many", "num.partitions"), ("node.id=7", "`node.id` is managed")] {
        let (dev, event) = Dev::start(&["--set", property]);
        assert_error(&event, text);
        assert_eq!(dev.close(), Some(1));
    }
}

#[test]
fn sigkill_with_a_paused_node_leaves_only_persistent_data() {
    if !crate::support::is_installed("ps") {
        return;
    }
    let data = tempfile::tempdir().unwrap();
    for args in [&[][..], &["--nodes", "1", "--data", data.path().to_str().unwrap()]] {
        let (mut dev, ready) = Dev::start(args);
        dev.run("pause", 1);
        dev.child.kill().unwrap();
        let have_exited = || ready["nodes"].as_array().unwrap().iter().all(|node| process_state(node).is_none());
        Runtime::new(1).unwrap().block_on(eventually("the cleanup", async || have_exited() && dev.is_clean()));
        assert_eq!(dev.close(), None);
    }
    assert!(fs::exists(data.path().join("node-1/data/meta.properties")));
}

#[test]
fn kept_data_keeps_its_voters() {
    let data = tempfile::tempdir().unwrap();
    let run = |directory: &str, nodes| {
        let (dev, first) = Dev::start(&["--nodes", nodes, "--data", data.path().join(directory).to_str().unwrap()]);
        dev.close();
        first
    };
    assert_eq!(run("one", "1")["event"], "ready");
    let grown = run("one", "3");
    assert!(grown["event"] == "ready" && grown["nodes"][1]["controller_address"].is_null(), "{grown}");
    assert_eq!(run("three", "3")["event"], "ready");
    assert_error(&run("three", "1"), "--nodes must be at least 3");
}

#[test]
fn a_path_that_log_dirs_would_split_is_rejected() {
    let data = tempfile::tempdir().unwrap();
    let (dev, first) = Dev::start(&["--data", data.path().join("a,b").to_str().unwrap()]);
    assert_error(&first, "without commas");
    assert_eq!(dev.close(), Some(1));
    assert!(fs::read_dir(data.path()).unwrap().is_empty());
}

#[test]
fn each_node_reports_a_registry_whose_port_survives_a_restart() {
    let (mut dev, ready) = Dev::start(&["--nodes=2", "--set=ottla.schema.registry.listener=127.0.0.1:0"]);
    dev.run("stop", 2);
    dev.run("start", 2);
    for node in ready["nodes"].as_array().unwrap() {
        let (url, broker) = (node["urls"]["schema_registry"].as_str().unwrap(), address(node).to_string());
        let listed = ottla(["schema", "list", "--schema-registry", url, "-b", &broker]);
        assert_eq!(listed.code, Some(0), "{}", listed.stderr);
    }
    assert_eq!(dev.close(), Some(0));
    let (dev, refused) = Dev::start(&["--set=ottla.schema.registry.listener=127.0.0.1:1"]);
    assert_error(&refused, "cannot share the port");
    assert_eq!(dev.close(), Some(1));
}

#[test]
fn each_service_has_one_address_that_outlives_a_node() {
    let (mut dev, ready) = Dev::start(&["--services"]);
    let urls = ready["urls"].as_object().unwrap();
    let built = [
        ("connect", cfg!(feature = "connect")),
        ("sql", cfg!(feature = "sql")),
        ("rest_proxy", cfg!(feature = "rest-proxy")),
    ];
    for (name, is_built) in built {
        assert_eq!(urls.contains_key(name), is_built, "{ready}");
    }
    let runtime = Runtime::new(1).unwrap();
    let get = |name: &str, path: &str| {
        let address = urls[name].as_str().unwrap().trim_start_matches("http://").parse().unwrap();
        runtime.block_on(http::get(address, path))
    };
    for (command, node, serving) in [("pause", 1, 2), ("resume", 1, 1), ("stop", 3, 1)] {
        dev.run(command, node);
        assert_eq!(get("console", "/api/console").json()["node_id"], serving, "{command}");
    }
    for (name, path) in [("schema_registry", "/subjects"), ("connect", "/connectors"), ("sql", "/info")] {
        let url = urls.get(name).and_then(Value::as_str);
        let Some(url) = url else { continue };
        ottla_env::polling::Polling::DEFAULT.until_blocking(name, || get(name, path).status == 200);
        let profile = format!("{}/profiles/dev.properties", ready["directory"].as_str().unwrap());
        assert!(fs::read_to_string(profile).unwrap().contains(&format!("{}.url={url}\n", name.replace('_', "."))));
    }
    assert_eq!(dev.close(), Some(0));
}

#[test]
fn a_plain_cluster_names_the_other_commands_and_leaves_its_input_unread() {
    let (temp, output) = (tempfile::tempdir().unwrap(), tempfile::NamedTempFile::new().unwrap());
    let (unread, mut input) = std::io::pipe().unwrap();
    input.write_all(b"quit\n").unwrap();
    drop(input);
    let mut command = Command::new(binary());
    command.args(["dev", "--nodes=1", "--port=0"]).env("TMPDIR", temp.path()).stdin(unread.try_clone().unwrap());
    let mut child = command.stdout(Stdio::piped()).stderr(output.reopen().unwrap()).spawn().unwrap();
    let first = BufReader::new(child.stdout.take().unwrap()).lines().next().unwrap().unwrap();
    let created = ottla(["topic", "create", "t"].into_iter().chain(first.split(' ')));
    kill_process(Pid::from_child(&child), Signal::INT).unwrap();
    assert_eq!((child.wait().unwrap().code(), created.code), (Some(0), Some(0)), "{}", created.stderr);
    let notes = fs::read_to_string(output.path()).unwrap();
    assert!(notes.contains("`ottla dev --services`") && notes.contains("`ottla demo`"), "{notes}");
    assert_eq!(std::io::read_to_string(unread).unwrap(), "quit\n");
}

#[test]
#[cfg(target_os = "linux")]
fn a_terminal_is_read_only_in_the_foreground() {
    if !crate::support::is_installed("script") {
        return;
    }
    // The input is waiting from the start. The last sleep outlasts several checks for it.
    const SCRIPT: &str = r#"set -m; "$OTTLA" dev --nodes=1 --port=0 2> notes &
        until grep -qs -e 'to control' -e error notes; do sleep 0.1; done; sleep 0.5; jobs; fg"#;
    let temp = tempfile::tempdir().unwrap();
    let mut command = Command::new("script");
    command.args(["-qec", SCRIPT, "/dev/null"]).env("SHELL", "/bin/sh").env("OTTLA", binary());
    command.current_dir(temp.path()).env("TMPDIR", temp.path());
    let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
    let mut input = child.stdin.take().unwrap();
    input.write_all(b"kill 1\nstart 1\nquit\n").unwrap();
    let output = child.wait_with_output().unwrap();
    let printed = String::from_utf8_lossy(&output.stdout);
    assert!(output.status.success(), "{printed}");
    for text in ["Running", "node 1 is stopped", "node 1 is running"] {
        assert!(printed.contains(text), "{text}: {printed}");
    }
}
