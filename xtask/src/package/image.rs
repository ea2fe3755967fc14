//! Builds the container image with Buildah, and runs nodes from its files. A container engine is not needed, and a
//! registry neither: the base is Debian from its own packages, as in `debian:trixie-slim`.
//!
//! ```text
//!   debootstrap ──> base ──packaging/Containerfile──> image ──chroot, in a network namespace──> a node or three of each kind
//! ```

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Child;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};

use crate::prepare;
use crate::shell::{Cmd, root, signal_group, target, wait_at_most};

/// How long a node may take to serve, and to stop.
const PATIENCE: Duration = Duration::from_secs(240);
/// Names of the two images.
const BASE: &str = "localhost/ottla-base";
const IMAGE: &str = "localhost/ottla";
/// Key stores with certificates for `localhost`.
const STORES: &str = "crates/security/tests/data";
const COMMON: &str = "CLUSTER_ID=4L6g3nShT-eMCtK--X86sw KAFKA_CONTROLLER_LISTENER_NAMES=CONTROLLER KAFKA_PROCESS_ROLES=broker,controller";

/// A way to use the image.
struct Case {
    name: &'static str,
    /// The file in `/mnt/shared/config`.
    mounted: &'static str,
    /// Variables of each node. The first serves on port 9092.
    nodes: &'static [&'static str],
    /// Properties of its clients.
    client: &'static str,
}

const CASES: [Case; 5] = [
    Case { name: "no variables", mounted: "", nodes: &[""], client: "" },
    Case {
        name: "a mounted file",
        mounted: "process.roles=broker\noffsets.topic.replication.factor=1\nadvertised.listeners=PLAINTEXT://localhost:9092\n",
        nodes: &[
            "KAFKA_NODE_ID=1 KAFKA_CONTROLLER_QUORUM_VOTERS=1@localhost:9093 KAFKA_LISTENERS=PLAINTEXT://:9092,CONTROLLER://:9093",
        ],
        client: "",
    },
    Case {
        name: "TLS",
        mounted: "",
        nodes: &[
            "KAFKA_NODE_ID=1 KAFKA_CONTROLLER_QUORUM_VOTERS=1@localhost:9093 KAFKA_LISTENERS=SSL://:9092,CONTROLLER://:9093 \
            KAFKA_ADVERTISED_LISTENERS=SSL://localhost:9092 KAFKA_INTER_BROKER_LISTENER_NAME=SSL KAFKA_SSL_KEYSTORE_FILENAME=keytool.jks \
            KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=SSL:SSL,CONTROLLER:PLAINTEXT KAFKA_SSL_KEYSTORE_CREDENTIALS=creds KAFKA_SSL_KEY_CREDENTIALS=creds \
            KAFKA_SSL_TRUSTSTORE_FILENAME=trust.jks KAFKA_SSL_TRUSTSTORE_CREDENTIALS=creds",
        ],
        client: "security.protocol=SSL\nssl.truststore.type=PEM\nssl.truststore.location=/etc/kafka/secrets/ca.pem\n",
    },
    Case {
        name: "SASL",
        mounted: "",
        nodes: &[
            "KAFKA_NODE_ID=1 KAFKA_CONTROLLER_QUORUM_VOTERS=1@localhost:9093 KAFKA_LISTENERS=SASL_PLAINTEXT://:9092,CONTROLLER://:9093 \
            KAFKA_ADVERTISED_LISTENERS=SASL_PLAINTEXT://localhost:9092 KAFKA_INTER_BROKER_LISTENER_NAME=SASL_PLAINTEXT \
            KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=SASL_PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT KAFKA_SASL_ENABLED_MECHANISMS=PLAIN \
            KAFKA_SASL_MECHANISM_INTER_BROKER_PROTOCOL=PLAIN KAFKA_OPTS=-Djava.security.auth.login.config=/etc/kafka/secrets/jaas.conf",
        ],
        client: "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\nsasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule \
            required username=\"alice\" password=\"alice-secret\";\n",
    },
    Case {
        name: "a dynamic quorum of three nodes",
        mounted: "",
        nodes: &[
            "KAFKA_NODE_ID=1 KAFKA_LISTENERS=PLAINTEXT://:9092,CONTROLLER://:9093 \
                KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://localhost:9092,CONTROLLER://localhost:9093",
            "KAFKA_NODE_ID=2 KAFKA_LISTENERS=PLAINTEXT://:9192,CONTROLLER://:9193 \
                KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://localhost:9192,CONTROLLER://localhost:9193",
            "KAFKA_NODE_ID=3 KAFKA_LISTENERS=PLAINTEXT://:9292,CONTROLLER://:9293 \
                KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://localhost:9292,CONTROLLER://localhost:9293",
        ],
        client: "",
    },
];
/// What the nodes of the last case share.
const QUORUM: &str = "KAFKA_CONTROLLER_QUORUM_BOOTSTRAP_SERVERS=localhost:9093,localhost:9193,localhost:9293 \
    STORAGE_FORMAT_ARGS=--initial-controllers=1@localhost:9093:1kAEUiavFNA51a9ULJXkYg,2@localhost:9193:PXGwIzzud543yD-NPVRZhw,\
3@localhost:9293:llIB5TSJAXI8pYOaBw1QHw";
const LOGIN: &str = "KafkaServer {\n org.apache.kafka.common.security.plain.PlainLoginModule required username=\"admin\" password=\"admin-secret\"\n \
    user_admin=\"admin-secret\" user_alice=\"alice-secret\";\n};\n";

/// Builds the image with the binary in `context`, and runs each case.
pub(super) fn check(context: &Path) -> Result<()> {
    let base = prepare::debian()?;
    if buildah(&["images", "--quiet", BASE]).output().map_or(true, |found| found.trim().is_empty()) {
        let imported = buildah(&["from", "scratch"]).output()?;
        let container = imported.trim();
        buildah(&["add", "--quiet", container]).args([&base]).args(["/"]).output()?;
        buildah(&["commit", "--quiet", "--rm", container, BASE]).output()?;
    }
    let build =
        buildah(&["build", "--quiet", "--isolation", "chroot", "--file", "packaging/Containerfile", "--tag", IMAGE]);
    build.args(["--build-arg", &format!("BASE={BASE}")]).args([context]).output()?;
    let container = buildah(&["from", "--pull-never", IMAGE]).output()?;
    let ran = buildah(&["mount", container.trim()]).output().and_then(|files| {
        let own = std::env::current_exe()?;
        Cmd::new("unshare").args(["--net"]).args([&own]).args(["package", "--run-image", files.trim()]).run()
    });
    buildah(&["rm", container.trim()]).output()?;
    ran
}

/// Buildah with images of its own below target/. The driver `vfs` works everywhere.
fn buildah(args: &[&str]) -> Cmd {
    let place = |name: &str| target().join("image").join(name);
    let cmd = Cmd::new("buildah").args(["--storage-driver", "vfs", "--root"]).args([place("store")]);
    cmd.args(["--runroot"]).args([place("run")]).args(args)
}

/// Runs the cases on the files of the image. The caller has made a network namespace.
pub(super) fn run(files: &Path) -> Result<()> {
    Cmd::new("ip").args(["link", "set", "lo", "up"]).run()?;
    ensure!(files.join("usr/share/doc/ottla/ottla-notices.txt").exists(), "the image has no license notices");
    fs::write(files.join("etc/hosts"), "127.0.0.1 localhost\n::1 localhost\n")?;
    let secrets = files.join("etc/kafka/secrets");
    for store in ["keytool.jks", "trust.jks", "ca.pem"] {
        fs::copy(root().join(STORES).join(store), secrets.join(store))?;
    }
    fs::write(secrets.join("creds"), "store-secret\n")?;
    fs::write(secrets.join("jaas.conf"), LOGIN)?;
    let image = Image::inspect(files)?;
    let unmounted = fs::read(files.join("mnt/shared/config/server.properties"))?;
    for case in &CASES {
        let mounted = if case.mounted.is_empty() { &unmounted } else { case.mounted.as_bytes() };
        fs::write(files.join("mnt/shared/config/server.properties"), mounted)?;
        fs::write(secrets.join("client.properties"), case.client)?;
        image.serves(case).with_context(|| format!("the image does not work with {}", case.name))?;
        println!("    image: {}", case.name);
    }
    Ok(())
}

/// What an engine reads from the image.
struct Image {
    files: PathBuf,
    user: String,
    folder: String,
    environment: Vec<String>,
    command: Vec<String>,
}

impl Image {
    fn inspect(files: &Path) -> Result<Self> {
        let text = buildah(&["inspect", "--type", "image", IMAGE]).output()?;
        let all: serde_json::Value = serde_json::from_str(&text)?;
        let config = &all["OCIv1"]["config"];
        let words = |name: &str| {
            let words =
                config[name].as_array().into_iter().flatten().filter_map(|word| word.as_str().map(str::to_owned));
            words.collect::<Vec<_>>()
        };
        let text =
            |name: &str| config[name].as_str().map(str::to_owned).with_context(|| format!("the image has no {name}"));
        let command = [words("Entrypoint"), words("Cmd")].concat();
        Ok(Self {
            files: files.to_owned(),
            user: text("User")?,
            folder: text("WorkingDir")?,
            environment: words("Env"),
            command,
        })
    }

    /// A program in a container with these variables.
    fn within(&self, variables: &[&str]) -> Cmd {
        let cmd = Cmd::new("chroot").args([format!("--userspec={0}:{0}", self.user)]).args([&self.files]);
        cmd.args(["env", "-i", "-C", &self.folder]).args(&self.environment).args(variables)
    }

    /// Starts the nodes of a case, lets a record pass through the first, and stops them.
    fn serves(&self, case: &Case) -> Result<()> {
        let shared = if case.nodes.len() > 1 { QUORUM } else { "" };
        let mut nodes = Vec::new();
        for (id, own) in (1..).zip(case.nodes) {
            let data = format!("KAFKA_LOG_DIRS=/var/lib/kafka/data/{id}");
            let mut variables: Vec<&str> = if own.is_empty() { Vec::new() } else { vec![&data] };
            variables.extend(
                [COMMON, shared, own].iter().filter(|_| !own.is_empty()).flat_map(|text| text.split_whitespace()),
            );
            let log = target().join(format!("image/node-{id}.log"));
            nodes.push((self.within(&variables).args(&self.command).spawn_to(&log)?, log));
        }
        let passed = self.pass_a_record(case.nodes.len());
        nodes.iter().for_each(|(node, _)| signal_group(node, "-TERM"));
        let stopped: Vec<Result<()>> = nodes.into_iter().map(|(node, log)| stopped(node, &log)).collect();
        passed?;
        stopped.into_iter().collect::<Result<()>>()?;
        for data in ["var/lib/ottla/data", "var/lib/kafka/data"] {
            let folder = self.files.join(data);
            let entries = fs::read_dir(&folder).into_iter().flatten().flatten();
            entries.for_each(|entry| drop(fs::remove_dir_all(entry.path()).or_else(|_| fs::remove_file(entry.path()))));
        }
        Ok(())
    }

    fn pass_a_record(&self, voters: usize) -> Result<()> {
        const CLIENT: [&str; 2] = ["--command-config", "/etc/kafka/secrets/client.properties"];
        let end = Instant::now() + PATIENCE;
        let create = ["--bootstrap-server", "localhost:9092", "--create", "--topic", "t"];
        while let Err(error) =
            self.within(&[]).args(["/opt/kafka/bin/kafka-topics.sh"]).args(create).args(CLIENT).output()
        {
            if Instant::now() > end {
                bail!("{error:#}");
            }
            std::thread::sleep(Duration::from_millis(200));
        }
        let pipe = "echo packaged | ottla produce t -b localhost:9092 $0 $1 && ottla consume t -b localhost:9092 --from-beginning --exit $0 $1";
        let read = self.within(&[]).args(["sh", "-c", pipe]).args(CLIENT).output()?;
        ensure!(read.trim() == "packaged", "the record came back as {read:?}");
        let described = self
            .within(&[])
            .args(["ottla", "cluster", "describe", "--output", "json", "-b", "localhost:9092"])
            .args(CLIENT)
            .output()?;
        let described: serde_json::Value = serde_json::from_str(&described)?;
        let quorum = described["quorum"].as_array().into_iter().flatten();
        let found = quorum.filter(|replica| replica["role"] == "leader" || replica["role"] == "voter").count();
        ensure!(found == voters, "{found} voters instead of {voters}: {described}");
        Ok(())
    }
}

fn stopped(mut node: Child, log: &Path) -> Result<()> {
    let status = wait_at_most(&mut node, PATIENCE)?;
    if status.is_none() {
        signal_group(&node, "-KILL");
    }
    let text = fs::read_to_string(log).unwrap_or_default();
    ensure!(status.is_some_and(|status| status.success()), "the node did not stop in order: {status:?}\n{text}");
    Ok(())
}
