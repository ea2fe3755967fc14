//! A Redis server with TLS and a user, in a directory and on a port of its own.

use std::process::{Child, Command, Stdio};

use ottla_env::fs;
use ottla_env::net::TcpListener;
use ottla_env::polling::eventually;

const USER: &str = "shop";
const PASSWORD: &str = "sharp&short";

/// A server that keeps what it has acknowledged. Dropping it ends the process.
pub(crate) struct Redis {
    child: Option<Child>,
    pub(crate) port: u16,
    is_sentinel: bool,
    directory: tempfile::TempDir,
}

impl Drop for Redis {
    fn drop(&mut self) {
        self.kill();
    }
}

impl Redis {
    /// `None` if no server is installed, which the output tells.
    pub(crate) async fn start() -> Option<Self> {
        if Command::new("redis-server").arg("--version").stdout(Stdio::null()).status().is_err() {
            println!("NOT RUN: Redis is not installed; install redis-server");
            return None;
        }
        let certified = rcgen::generate_simple_self_signed(["localhost", "127.0.0.1"].map(str::to_owned)).unwrap();
        Some(Self::with([certified.cert.pem(), certified.signing_key.serialize_pem()], String::new()).await)
    }

    /// Starts a replica of this server, and waits for its first synchronization.
    pub(crate) async fn replica(&self) -> Self {
        let settings = format!("replicaof 127.0.0.1 {}\nmasteruser {USER}\nmasterauth {PASSWORD}", self.port);
        let replica = Self::with(self.identity(), settings).await;
        eventually("the replica is connected", async || replica.run(&["ROLE"]).contains(&"connected".to_owned())).await;
        replica
    }

    /// Starts a Sentinel that monitors this server as `main`.
    pub(crate) async fn sentinel(&self) -> Self {
        let settings = format!(
            "sentinel monitor main 127.0.0.1 {} 1\nsentinel auth-user main {USER}\nsentinel auth-pass main {PASSWORD}\n\
             sentinel down-after-milliseconds main 3000\nsentinel failover-timeout main 10000",
            self.port
        );
        Self::with(self.identity(), settings).await
    }

    fn identity(&self) -> [String; 2] {
        ["cert.pem", "key.pem"].map(|name| fs::read_to_string(self.directory.path().join(name)).unwrap())
    }

    async fn with([certificate, key]: [String; 2], more: String) -> Self {
        let is_sentinel = more.starts_with("sentinel");
        let directory = tempfile::tempdir().unwrap();
        let path = |name: &str| directory.path().join(name);
        let listener = TcpListener::bind("127.0.0.1:0".parse().unwrap()).await.unwrap();
        let port = listener.local_addr().unwrap().port();
        drop(listener);
        let settings = [
            "port 0".to_owned(),
            format!("tls-port {port}"),
            format!("tls-cert-file {}", path("cert.pem").display()),
            format!("tls-key-file {}", path("key.pem").display()),
            format!("tls-ca-cert-file {}", path("cert.pem").display()),
            "tls-auth-clients no".to_owned(),
            "bind 127.0.0.1".to_owned(),
            format!("dir {}", directory.path().display()),
            format!("appendonly {}", if is_sentinel { "no" } else { "yes" }),
            "appendfsync always".to_owned(),
            "notify-keyspace-events KEA".to_owned(),
            "user default off".to_owned(),
            format!("user {USER} on >{PASSWORD} ~* &* +@all"),
            "tls-replication yes".to_owned(),
            "repl-diskless-sync-delay 0".to_owned(),
            more,
        ];
        for (name, text) in [("redis.conf", settings.join("\n")), ("cert.pem", certificate), ("key.pem", key)] {
            fs::write_atomically(path(name), text).unwrap();
        }
        let mut server = Self { child: None, port, is_sentinel, directory };
        server.run_again().await;
        server
    }

    /// Ends the process without a warning.
    pub(crate) fn kill(&mut self) {
        if let Some(mut child) = self.child.take() {
            let _ = child.kill();
            let _ = child.wait();
        }
    }

    /// Starts the server with what it had.
    pub(crate) async fn run_again(&mut self) {
        let config = self.directory.path().join("redis.conf");
        let child = Command::new("redis-server")
            .arg(config)
            .args(self.is_sentinel.then_some("--sentinel"))
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn();
        self.child = Some(child.unwrap());
        // It reads its file before it answers.
        eventually("the server responds", async || self.client(&["PING"]).is_some()).await;
    }

    /// The properties with which a connector reaches the server.
    pub(crate) fn access(&self) -> [(&'static str, String); 4] {
        [
            ("redis.uri", format!("rediss://localhost:{}/1", self.port)),
            ("redis.username", USER.to_owned()),
            ("redis.password", PASSWORD.to_owned()),
            ("redis.cacert", self.directory.path().join("cert.pem").display().to_string()),
        ]
    }

    /// Runs a command in the database of the connectors. Returns the lines of the answer.
    pub(crate) fn run(&self, words: &[&str]) -> Vec<String> {
        self.client(words).unwrap_or_else(|| panic!("Redis refuses {words:?}"))
    }

    /// The same; `None` after an error.
    pub(crate) fn client(&self, words: &[&str]) -> Option<Vec<String>> {
        let output = Command::new("redis-cli")
            .args(["--tls", "--cacert"])
            .arg(self.directory.path().join("cert.pem"))
            .args(["-h", "localhost", "-p", &self.port.to_string(), "-n", if self.is_sentinel { "0" } else { "1" }])
            .args(["--user", USER, "--pass", PASSWORD, "--no-auth-warning", "-e"])
            .args(words)
            .output()
            .unwrap();
        let text = String::from_utf8(output.stdout).unwrap();
        output.status.success().then(|| text.lines().map(str::to_owned).collect())
    }
}

/// A Redis Cluster of three nodes on loopback.
pub(crate) struct RedisCluster {
    nodes: Vec<Child>,
    pub(crate) ports: Vec<u16>,
    _directory: tempfile::TempDir,
}

impl Drop for RedisCluster {
    fn drop(&mut self) {
        for node in &mut self.nodes {
            let _ = node.kill();
            let _ = node.wait();
        }
    }
}

impl RedisCluster {
    /// `None` if no server is installed, which the output tells.
    pub(crate) async fn start() -> Option<Self> {
        if Command::new("redis-server").arg("--version").stdout(Stdio::null()).status().is_err() {
            println!("NOT RUN: Redis is not installed; install redis-server");
            return None;
        }
        let directory = tempfile::tempdir().unwrap();
        let (mut nodes, mut ports) = (Vec::new(), Vec::new());
        for node in 0..3 {
            let mut listeners = Vec::new();
            for _ in 0..2 {
                listeners.push(TcpListener::bind("127.0.0.1:0".parse().unwrap()).await.unwrap());
            }
            let [port, bus] = [0, 1].map(|place: usize| listeners[place].local_addr().unwrap().port());
            drop(listeners);
            let data = directory.path().join(node.to_string());
            fs::create_dir_all(&data).unwrap();
            let mut command = Command::new("redis-server");
            command.args(["--bind", "127.0.0.1", "--port", &port.to_string(), "--cluster-port", &bus.to_string()]);
            command.args(["--cluster-enabled", "yes", "--save", "", "--dir"]).arg(data);
            nodes.push(command.stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap());
            ports.push(port);
        }
        let cluster = Self { nodes, ports: ports.clone(), _directory: directory };
        eventually("all nodes respond", async || ports.iter().all(|port| cluster.client(*port, &["PING"]).is_some()))
            .await;
        let addresses: Vec<String> = ports.iter().map(|port| format!("127.0.0.1:{port}")).collect();
        let mut create = Command::new("redis-cli");
        let created = create.args(["--cluster", "create"]).args(addresses).arg("--cluster-yes").output().unwrap();
        assert!(created.status.success(), "{}", String::from_utf8_lossy(&created.stdout));
        let is_ready = |port: &u16| {
            let info = cluster.client(*port, &["CLUSTER", "INFO"]).unwrap_or_default();
            info.iter().any(|line| line.trim_end() == "cluster_state:ok")
        };
        eventually("the cluster is ready", async || ports.iter().all(is_ready)).await;
        Some(cluster)
    }

    /// Runs a command on the node that has its key.
    pub(crate) fn run(&self, words: &[&str]) -> Vec<String> {
        self.client(self.ports[0], words).unwrap_or_else(|| panic!("Redis refuses {words:?}"))
    }

    pub(crate) fn client(&self, port: u16, words: &[&str]) -> Option<Vec<String>> {
        let mut command = Command::new("redis-cli");
        let output =
            command.args(["-c", "-e", "-h", "127.0.0.1", "-p", &port.to_string()]).args(words).output().unwrap();
        let text = String::from_utf8(output.stdout).unwrap();
        output.status.success().then(|| text.lines().map(str::to_owned).collect())
    }
}
