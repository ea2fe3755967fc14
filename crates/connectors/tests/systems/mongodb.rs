//! A replica set of MongoDB with TLS, in a directory and on ports of its own.

use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use ottla_env::fs;
use ottla_env::net::{TcpListener, TcpStream};
use ottla_env::polling::eventually;

/// Servers that keep what they have acknowledged. Dropping them ends the processes.
pub(crate) struct MongoDb {
    program: PathBuf,
    members: Vec<Member>,
    directory: tempfile::TempDir,
}

struct Member {
    child: Option<Child>,
    port: u16,
}

impl Drop for Member {
    fn drop(&mut self) {
        if let Some(mut child) = self.child.take() {
            let _ = child.kill();
            let _ = child.wait();
        }
    }
}

/// The path of the server.
fn program() -> Option<PathBuf> {
    let fetched = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../target/conda/mongodb/installed/bin/mongod");
    let named = std::env::var_os("OTTLA_MONGODB").map(PathBuf::from);
    named.into_iter().chain([fetched, PathBuf::from("/usr/bin/mongod")]).find(|path| fs::exists(path))
}

const DOCUMENT: u8 = 3;
const ARRAY: u8 = 4;

/// Fields as a document of MongoDB.
fn document(fields: &[&[u8]]) -> Vec<u8> {
    let fields = fields.concat();
    let length = u32::try_from(fields.len() + 5).unwrap();
    [&length.to_le_bytes()[..], &fields, &[0]].concat()
}

fn inner(kind: u8, name: &str, document: &[u8]) -> Vec<u8> {
    [&[kind], name.as_bytes(), &[0], document].concat()
}

fn text(name: &str, text: &str) -> Vec<u8> {
    let length = u32::try_from(text.len() + 1).unwrap();
    inner(2, name, &[&length.to_le_bytes()[..], text.as_bytes(), &[0]].concat())
}

fn number(name: &str, number: u32) -> Vec<u8> {
    inner(16, name, &number.to_le_bytes())
}

impl MongoDb {
    /// One server. `None` if none is installed, which the output tells. Its first client has to wait for the election.
    pub(crate) async fn start() -> Option<Self> {
        Self::start_members(1).await
    }

    /// So many servers.
    pub(crate) async fn start_members(count: usize) -> Option<Self> {
        let Some(program) = program() else {
            println!(
                "NOT RUN: MongoDB is not installed; `cargo xtask prepare` fetches it with micromamba, or name the path of \
                 mongod in OTTLA_MONGODB"
            );
            return None;
        };
        let directory = tempfile::tempdir().unwrap();
        let path = |name: &str| directory.path().join(name);
        let certified = rcgen::generate_simple_self_signed(["localhost", "member.db.test"].map(str::to_owned)).unwrap();
        let certificate = certified.cert.pem();
        let identity = format!("{certificate}{}", certified.signing_key.serialize_pem());
        for (name, text) in [("cert.pem", certificate), ("identity.pem", identity)] {
            fs::write_atomically(path(name), text).unwrap();
        }
        let mut members = Vec::new();
        for _ in 0..count {
            let listener = TcpListener::bind("127.0.0.1:0".parse().unwrap()).await.unwrap();
            let port = listener.local_addr().unwrap().port();
            fs::create_dir_all(path(&port.to_string())).unwrap();
            members.push(Member { child: None, port });
        }
        let mut server = Self { program, members, directory };
        server.run_again().await;
        server.initiate().await;
        Some(server)
    }

    /// Makes the servers a replica set, which has a new primary soon after the last one is gone.
    async fn initiate(&self) {
        let members = (0..).zip(&self.members).map(|(id, member)| {
            let host = format!("localhost:{}", member.port);
            let member = document(&[&number("_id", id), &text("host", &host)]);
            inner(DOCUMENT, &id.to_string(), &member)
        });
        let members: Vec<Vec<u8>> = members.collect();
        let members = document(&members.iter().map(Vec::as_slice).collect::<Vec<_>>());
        let settings = document(&[&number("electionTimeoutMillis", 2_000)]);
        let parts = [text("_id", "rs"), inner(ARRAY, "members", &members), inner(DOCUMENT, "settings", &settings)];
        let set = document(&parts.iter().map(Vec::as_slice).collect::<Vec<_>>());
        let command = document(&[&inner(DOCUMENT, "replSetInitiate", &set), &text("$db", "admin")]);
        let length = u32::try_from(21 + command.len()).unwrap();
        let head = [length, 1, 0, 2_013, 0].map(u32::to_le_bytes).concat();
        let stream = TcpStream::connect(([127, 0, 0, 1], self.port(0)).into()).await.unwrap();
        stream.write_all(&[head, vec![0], command].concat()).await.unwrap();
        let mut answer = vec![0; 4_096];
        let length = stream.read(&mut answer).await.unwrap();
        let succeeds = [&b"\x01ok\0"[..], &1_f64.to_le_bytes()[..]].concat();
        let is_accepted = answer[..length].windows(succeeds.len()).any(|part| part == succeeds);
        assert!(is_accepted, "{}", String::from_utf8_lossy(&answer[..length]));
    }

    pub(crate) fn port(&self, place: usize) -> u16 {
        self.members[place].port
    }

    /// Ends the processes without a warning.
    pub(crate) fn kill(&mut self) {
        (0..self.members.len()).for_each(|place| self.kill_member(place));
    }

    /// Ends one process without a warning.
    pub(crate) fn kill_member(&mut self, place: usize) {
        let port = self.members[place].port;
        self.members[place] = Member { child: None, port };
    }

    /// Starts the servers that do not run, with what they had.
    pub(crate) async fn run_again(&mut self) {
        let path = |name: &str| self.directory.path().join(name);
        for member in self.members.iter_mut().filter(|member| member.child.is_none()) {
            let port = member.port.to_string();
            let child = Command::new(&self.program)
                .args(["--replSet", "rs", "--bind_ip", "127.0.0.1", "--port", &port, "--dbpath"])
                .arg(path(&port))
                .args(["--tlsMode", "allowTLS", "--tlsAllowConnectionsWithoutCertificates"])
                .arg("--tlsCertificateKeyFile")
                .arg(path("identity.pem"))
                .arg("--tlsCAFile")
                .arg(path("cert.pem"))
                .args(["--wiredTigerCacheSizeGB", "0.25", "--setParameter", "diagnosticDataCollectionEnabled=false"])
                .args(["--setParameter", "enableTestCommands=1", "--nounixsocket"])
                .stdout(Stdio::null())
                .stderr(Stdio::null())
                .spawn();
            member.child = Some(child.unwrap());
        }
        for member in &self.members {
            eventually("the server listens", async || {
                TcpStream::connect(([127, 0, 0, 1], member.port).into()).await.is_ok()
            })
            .await;
        }
    }

    /// The properties with which a connector reaches the server, as a user if the text has one.
    pub(crate) fn access(&self, user: &str, options: &str) -> [(&'static str, String); 2] {
        let hosts: Vec<String> = self.members.iter().map(|member| format!("localhost:{}", member.port)).collect();
        [
            ("connection.uri", format!("mongodb://{user}{}/?tls=true&{options}", hosts.join(","))),
            ("connection.ssl.truststore", self.directory.path().join("cert.pem").display().to_string()),
        ]
    }
}
