//! A PostgreSQL server with TLS, in a directory and on a port of its own.

use std::fs::Permissions;
use std::os::unix::fs::{PermissionsExt as _, chown};
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use ottla_env::fs;
use ottla_env::net::TcpListener;
use ottla_env::polling::eventually;

/// Where Debian has the versions of PostgreSQL.
const INSTALLED: &str = "/usr/lib/postgresql";
const PASSWORD: &str = "sharp & short";

/// A running server. Dropping it ends the process.
pub(crate) struct Postgres {
    child: Child,
    port: u16,
    directory: tempfile::TempDir,
}

impl Drop for Postgres {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// The directory with the server's programs.
fn programs() -> Option<PathBuf> {
    let versions = std::env::var_os("OTTLA_POSTGRES").map(PathBuf::from);
    let found = || {
        let versions = fs::read_dir(Path::new(INSTALLED)).ok()?;
        versions
            .into_iter()
            .map(|version| Path::new(INSTALLED).join(version.name).join("bin"))
            .rfind(|path| fs::exists(path.join("initdb")))
    };
    versions.or_else(found)
}

/// The number of Debian's user for the server, which does not run as root.
fn user() -> Option<u32> {
    let id = |arguments: &[&str]| {
        let output = Command::new("id").args(arguments).output().ok()?;
        String::from_utf8(output.stdout).ok()?.trim().parse().ok()
    };
    if id(&["-u"])? == 0 { id(&["-u", "postgres"]) } else { None }
}

impl Postgres {
    /// `None` if no server is installed, which the output tells.
    pub(crate) async fn start() -> Option<Self> {
        Self::start_from(None).await
    }

    /// Starts a standby of this server.
    pub(crate) async fn standby(&self) -> Self {
        Self::start_from(Some(self.port)).await.unwrap()
    }

    async fn start_from(primary: Option<u16>) -> Option<Self> {
        let Some(programs) = programs() else {
            println!(
                "NOT RUN: PostgreSQL is not installed; install it, or name the directory of its programs in OTTLA_POSTGRES"
            );
            return None;
        };
        let directory = tempfile::tempdir().unwrap();
        let path = |name: &str| directory.path().join(name);
        let certified = rcgen::generate_simple_self_signed(["localhost".to_owned()]).unwrap();
        let key = certified.signing_key.serialize_pem();
        for (name, text) in [("password", PASSWORD.to_owned()), ("cert.pem", certified.cert.pem()), ("key.pem", key)] {
            fs::write_atomically(path(name), text).unwrap();
            std::fs::set_permissions(path(name), Permissions::from_mode(0o600)).unwrap();
        }
        let user = user();
        for file in [PathBuf::new(), "password".into(), "cert.pem".into(), "key.pem".into()] {
            chown(directory.path().join(file), user, None).unwrap();
        }
        let command = |program: &str| {
            let mut command = Command::new(programs.join(program));
            if let Some(user) = user {
                command.uid(user);
            }
            command.current_dir(directory.path()).stdout(Stdio::null()).stderr(Stdio::null());
            command
        };
        let made = match primary {
            None => command("initdb")
                .args(["-D", "data", "-E", "UTF8", "-U", "shop", "-A", "scram-sha-256", "-N", "--pwfile=password"])
                .status(),
            Some(port) => command("pg_basebackup")
                .env("PGPASSWORD", PASSWORD)
                .args([
                    "-D",
                    "data",
                    "-R",
                    "-N",
                    "-c",
                    "fast",
                    "-h",
                    "127.0.0.1",
                    "-U",
                    "shop",
                    "-p",
                    &port.to_string(),
                ])
                .status(),
        };
        assert!(made.unwrap().success(), "the data directory is created");
        let listener = TcpListener::bind("127.0.0.1:0".parse().unwrap()).await.unwrap();
        let port = listener.local_addr().unwrap().port();
        drop(listener);
        let settings = [
            format!("port={port}"),
            "listen_addresses=127.0.0.1".to_owned(),
            "unix_socket_directories=".to_owned(),
            "fsync=off".to_owned(),
            "wal_level=logical".to_owned(),
            "max_prepared_transactions=4".to_owned(),
            "ssl=on".to_owned(),
            format!("ssl_cert_file={}", path("cert.pem").display()),
            format!("ssl_key_file={}", path("key.pem").display()),
        ];
        let arguments = settings.iter().flat_map(|setting| ["-c", setting]);
        let child = command("postgres").args(["-D", "data"]).args(arguments).spawn().unwrap();
        let server = Self { child, port, directory };
        // The server takes connections before it takes logins.
        let port = port.to_string();
        let mut asking = Command::new(programs.join("pg_isready"));
        asking.args(["-q", "-h", "127.0.0.1", "-p", &port]);
        eventually("the server is ready", async || asking.status().unwrap().success()).await;
        Some(server)
    }

    /// Runs SQL statements.
    pub(crate) fn run(&self, statements: &str) {
        self.run_in("postgres", statements);
    }

    pub(crate) fn run_in(&self, database: &str, statements: &str) {
        let output = self.psql(database, statements).output().unwrap();
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    }

    /// Starts statements that may block.
    pub(crate) fn run_in_background(&self, statements: &str) -> Child {
        self.psql("postgres", statements).stdout(Stdio::null()).spawn().unwrap()
    }

    fn psql(&self, database: &str, statements: &str) -> Command {
        let mut psql = Command::new(programs().unwrap().join("psql"));
        psql.env("PGPASSWORD", PASSWORD).args(["-h", "127.0.0.1", "-p", &self.port.to_string(), "-U", "shop"]);
        psql.args(["-v", "ON_ERROR_STOP=1", "-c", statements, database]);
        psql
    }

    /// A client that runs the statements of its input, and prints only their rows.
    pub(crate) fn client(&self) -> Command {
        let mut psql = Command::new(programs().unwrap().join("psql"));
        psql.env("PGPASSWORD", PASSWORD).args(["-h", "127.0.0.1", "-p", &self.port.to_string(), "-U", "shop"]);
        psql.args(["-XqAt", "-v", "ON_ERROR_STOP=1", "postgres"]);
        psql
    }

    /// The properties with which Debezium's connector reaches the server.
    pub(crate) fn debezium(&self) -> [(&'static str, String); 7] {
        let certificate = self.directory.path().join("cert.pem");
        [
            ("database.hostname", "localhost".to_owned()),
            ("database.port", self.port.to_string()),
            ("database.dbname", "postgres".to_owned()),
            ("database.user", "shop".to_owned()),
            ("database.password", PASSWORD.to_owned()),
            ("database.sslmode", "verify-full".to_owned()),
            ("database.sslrootcert", certificate.display().to_string()),
        ]
    }

    /// The URL of the server's first database, whose certificate must be right.
    pub(crate) fn url(&self) -> String {
        let certificate = self.directory.path().join("cert.pem");
        let port = self.port;
        format!("jdbc:postgresql://localhost:{port}/postgres?sslmode=verify-full&sslrootcert={}", certificate.display())
    }

    /// User and password.
    pub(crate) fn login(&self) -> [(&'static str, &'static str); 2] {
        [("connection.user", "shop"), ("connection.password", PASSWORD)]
    }
}
