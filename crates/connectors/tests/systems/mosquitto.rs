//! Mosquitto, an MQTT broker, with TLS and a user, in a directory and on a port of its own.

use std::io::Write as _;
use std::process::{Child, Command, Stdio};

use ottla_env::fs;
use ottla_env::net::{TcpListener, TcpStream};
use ottla_env::polling::eventually;

/// Where Debian has the broker.
const PROGRAM: &str = "/usr/sbin/mosquitto";
const USER: &str = "shop";
const PASSWORD: &str = "sharp & short";

/// A broker that keeps sessions and messages. Dropping it ends the process.
pub(crate) struct Mosquitto {
    child: Option<Child>,
    port: u16,
    directory: tempfile::TempDir,
}

impl Drop for Mosquitto {
    fn drop(&mut self) {
        if let Some(child) = &mut self.child {
            let _ = child.kill();
            let _ = child.wait();
        }
    }
}

impl Mosquitto {
    /// `None` if no broker is installed, which the output tells.
    pub(crate) async fn start() -> Option<Self> {
        if !fs::exists(PROGRAM) {
            println!("NOT RUN: Mosquitto is not installed; install mosquitto and mosquitto-clients");
            return None;
        }
        let directory = tempfile::tempdir().unwrap();
        let path = |name: &str| directory.path().join(name).display().to_string();
        let certified = rcgen::generate_simple_self_signed(["localhost".to_owned()]).unwrap();
        let listener = TcpListener::bind("127.0.0.1:0".parse().unwrap()).await.unwrap();
        let port = listener.local_addr().unwrap().port();
        drop(listener);
        let settings = [
            format!("listener {port} 127.0.0.1"),
            format!("certfile {}", path("cert.pem")),
            format!("keyfile {}", path("key.pem")),
            "allow_anonymous false".to_owned(),
            format!("password_file {}", path("users")),
            format!("acl_file {}", path("acl")),
            "persistence true".to_owned(),
            format!("persistence_location {}/", directory.path().display()),
            "max_queued_messages 0".to_owned(),
            "user root".to_owned(),
        ];
        let key = certified.signing_key.serialize_pem();
        for (name, text) in [("broker.conf", settings.join("\n")), ("cert.pem", certified.cert.pem()), ("key.pem", key)]
        {
            fs::write_atomically(path(name), text).unwrap();
        }
        fs::write_atomically(path("acl"), format!("user {USER}\ntopic readwrite #\ntopic deny denied\n")).unwrap();
        let users = Command::new("mosquitto_passwd").args(["-b", "-c", &path("users"), USER, PASSWORD]).output();
        assert!(users.unwrap().status.success(), "mosquitto_passwd makes a user");
        let mut broker = Self { child: None, port, directory };
        broker.run_again().await;
        Some(broker)
    }

    /// Ends the broker, which writes sessions and messages to its file.
    pub(crate) fn stop(&mut self) {
        if let Some(mut child) = self.child.take() {
            let ended = Command::new("kill").args(["-TERM", &child.id().to_string()]).status();
            assert!(ended.unwrap().success());
            let _ = child.wait();
        }
    }

    /// Starts the broker with what it had.
    pub(crate) async fn run_again(&mut self) {
        let config = self.directory.path().join("broker.conf");
        let child = Command::new(PROGRAM).arg("-c").arg(config).stdout(Stdio::null()).stderr(Stdio::null()).spawn();
        self.child = Some(child.unwrap());
        eventually("the server listens", async || TcpStream::connect(([127, 0, 0, 1], self.port).into()).await.is_ok())
            .await;
    }

    /// The properties with which a connector reaches the broker.
    pub(crate) fn access(&self) -> [(&'static str, String); 4] {
        [
            ("mqtt.server.uri", format!("ssl://localhost:{}", self.port)),
            ("mqtt.username", USER.to_owned()),
            ("mqtt.password", PASSWORD.to_owned()),
            ("mqtt.ssl.trust.store.path", self.directory.path().join("cert.pem").display().to_string()),
        ]
    }

    fn client(&self, program: &str) -> Command {
        let mut command = Command::new(program);
        command.args(["-h", "localhost", "-p", &self.port.to_string(), "-u", USER, "-P", PASSWORD, "--cafile"]);
        command.arg(self.directory.path().join("cert.pem"));
        command
    }

    /// Publishes messages with QoS 1.
    pub(crate) fn publish(&self, topic: &str, messages: impl Iterator<Item = String>) {
        let mut client = self.client("mosquitto_pub");
        let mut client = client.args(["-t", topic, "-q", "1", "-l"]).stdin(Stdio::piped()).spawn().unwrap();
        let mut input = client.stdin.take().unwrap();
        messages.for_each(|message| writeln!(input, "{message}").unwrap());
        drop(input);
        assert!(client.wait().unwrap().success());
    }

    /// Publishes a message that new readers of the topic get.
    pub(crate) fn retain(&self, topic: &str, message: &str) {
        let mut client = self.client("mosquitto_pub");
        assert!(client.args(["-t", topic, "-q", "1", "-r", "-m", message]).status().unwrap().success());
    }

    /// Lets the broker keep the messages of a topic for [`Self::kept`].
    pub(crate) fn keep(&self, topic: &str) {
        let mut client = self.client("mosquitto_sub");
        assert!(client.args(["-i", "reader", "-c", "-q", "1", "-t", topic, "-E"]).status().unwrap().success());
    }

    /// Takes the messages that the broker has kept: those that arrive within a second.
    pub(crate) fn kept(&self, topic: &str) -> Vec<String> {
        let mut client = self.client("mosquitto_sub");
        let output = client.args(["-i", "reader", "-c", "-q", "1", "-t", topic, "-W", "1"]).output().unwrap();
        String::from_utf8(output.stdout).unwrap().lines().map(str::to_owned).collect()
    }

    /// The last message of a topic that the broker keeps for new readers.
    pub(crate) fn retained(&self, topic: &str) -> String {
        let output = self.client("mosquitto_sub").args(["-t", topic, "-C", "1", "-W", "5"]).output().unwrap();
        String::from_utf8(output.stdout).unwrap().trim_end().to_owned()
    }
}
