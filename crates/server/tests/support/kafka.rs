//! Apache Kafka's own programs, where they are.
#![allow(dead_code, unreachable_pub, clippy::unwrap_used, reason = "each scenario uses a part of it")]

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdout, Command, Stdio};

use ottla_env::fs;

use crate::support::Ran;

/// The program that runs Kafka's tools in one JVM.
const SESSION: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../compat/java/tools/Session.java");

const FETCHED: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../target/kafka");

/// The directory of jars that the variable names, or that was fetched.
fn jars(variable: &str, name: &str) -> Option<PathBuf> {
    let dir = std::env::var_os(variable).map_or_else(|| Path::new(FETCHED).join(name), PathBuf::from);
    fs::read_dir(&dir).is_ok_and(|files| files.iter().any(|f| f.name.ends_with(".jar"))).then_some(dir)
}

fn has_java() -> bool {
    Command::new("java").arg("-version").output().is_ok_and(|out| out.status.success())
}

/// What [`ottla_testkit::process::Program::Kafka`] wants; None is said, for the runner to count.
pub fn server(what: &str) -> Option<PathBuf> {
    let found = jars("OTTLA_KAFKA_SERVER", "server").filter(|_| has_java()).and_then(|d| Some(d.parent()?.to_owned()));
    if found.is_none() {
        println!("NOT RUN: {what} (no java, or no Kafka server in OTTLA_KAFKA_SERVER)");
    }
    found
}

/// Properties with which a single node of Kafka has internal topics.
pub const ONE_NODE: &[(&str, &str)] = &[
    ("offsets.topic.replication.factor", "1"),
    ("transaction.state.log.replication.factor", "1"),
    ("transaction.state.log.min.isr", "1"),
    ("log.cleaner.backoff.ms", "200"),
];

/// Kafka's command-line tools.
pub struct Tools(PathBuf);

/// Kafka's command-line tools in one JVM, since each start of a JVM takes seconds.
pub struct Session {
    jvm: Child,
    answers: BufReader<ChildStdout>,
}

impl Session {
    /// Runs a tool, which may fail.
    pub fn run(&mut self, class: &str, args: &[String]) -> Ran {
        writeln!(self.jvm.stdin.as_mut().unwrap(), "{class}\t{}", args.join("\t")).unwrap();
        let mut head = String::new();
        self.answers.read_line(&mut head).unwrap();
        let numbers: Vec<i32> = head.split_whitespace().map(|number| number.parse().unwrap()).collect();
        let [code, stdout, stderr] = numbers[..] else { panic!("the JVM has ended: {head:?}") };
        let mut text = |length: i32| {
            let mut bytes = vec![0; usize::try_from(length).unwrap()];
            self.answers.read_exact(&mut bytes).unwrap();
            String::from_utf8(bytes).unwrap()
        };
        Ran { code: Some(code), stdout: text(stdout), stderr: text(stderr) }
    }
}

impl Drop for Session {
    fn drop(&mut self) {
        // It has ended if this fails.
        let _ = self.jvm.kill();
        let _ = self.jvm.wait();
    }
}

/// A program that runs beside the test, and is killed when it is dropped.
pub struct Jvm(Child);

impl Drop for Jvm {
    fn drop(&mut self) {
        // It has ended if this fails.
        let _ = self.0.kill().and_then(|()| self.0.wait());
    }
}

impl Tools {
    /// None is said, for the runner to count.
    pub fn found(what: &str) -> Option<Self> {
        let found = jars("OTTLA_KAFKA_TOOLS", "tools").filter(|_| has_java());
        if found.is_none() {
            println!("NOT RUN: {what} (no java, or no Kafka tools in OTTLA_KAFKA_TOOLS)");
        }
        found.map(Self)
    }

    /// Runs DumpLogSegments.
    pub fn dump(&self, flags: &[&str], files: &[PathBuf]) -> Ran {
        let list = files.iter().map(|f| f.display().to_string()).collect::<Vec<_>>().join(",");
        self.start("org.apache.kafka.tools.DumpLogSegments", &[flags, &["--files", &list]].concat())
    }

    /// Runs a tool that must succeed.
    pub fn run(&self, class: &str, args: &[&str]) -> Ran {
        let ran = self.start(class, args);
        assert_eq!(ran.code, Some(0), "{class} {args:?}\n{}\n{}", ran.stdout, ran.stderr);
        ran
    }

    /// Writes records into a topic in transactions, which commit.
    pub fn transactions(&self, topic: &str, address: &str) {
        let args = [
            "--topic",
            topic,
            "--num-records",
            "200",
            "--record-size",
            "50",
            "--throughput",
            "500",
            "--bootstrap-server",
            address,
            "--transactional-id",
            "x",
            "--transaction-duration-ms",
            "100",
        ];
        self.run("org.apache.kafka.tools.ProducerPerformance", &args);
    }

    /// Starts a JVM that runs one tool after another.
    pub fn session(&self) -> Session {
        let mut jvm = Command::new("java")
            .args(["-Xmx256M", "-XX:TieredStopAtLevel=1", "-Dfile.encoding=UTF-8", "-cp"])
            .args([&format!("{}/*", self.0.display()), SESSION])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::null())
            .spawn()
            .unwrap();
        let answers = BufReader::new(jvm.stdout.take().unwrap());
        Session { jvm, answers }
    }

    /// Starts a standalone Connect worker with the file connectors.
    pub fn connect_worker(&self, properties: &Path) -> Jvm {
        let mut java = Command::new("java");
        java.args(["-Xmx256M", "-XX:TieredStopAtLevel=1", "-cp", &format!("{}/*", self.0.display())]);
        java.arg("org.apache.kafka.connect.cli.ConnectStandalone").arg(properties);
        Jvm(java.stdout(Stdio::null()).spawn().unwrap())
    }

    /// Runs a tool, which may fail.
    pub fn start<S: AsRef<std::ffi::OsStr>>(&self, class: &str, args: &[S]) -> Ran {
        let out = Command::new("java")
            .args(["-Xmx256M", "-Dfile.encoding=UTF-8", "-Dstdout.encoding=UTF-8", "-cp"])
            .args([&format!("{}/*", self.0.display()), class])
            .args(args)
            .output()
            .unwrap();
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        Ran { code: out.status.code(), stdout: text(&out.stdout), stderr: text(&out.stderr) }
    }
}
