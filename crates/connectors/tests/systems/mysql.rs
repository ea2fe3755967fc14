//! A server of MariaDB or MySQL with TLS and a binary log, in a directory and on a port of its own. All else is as the
//! server has it by default.

use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use ottla_env::fs;
use ottla_env::net::{TcpListener, TcpStream};
use ottla_env::polling::eventually;

const PASSWORD: &str = "sharp & short";

/// Who makes the server.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Make {
    MariaDb,
    Mysql,
}

impl Make {
    /// The class of its connector.
    pub(crate) fn class(self) -> &'static str {
        match self {
            Self::MariaDb => "io.debezium.connector.mariadb.MariaDbConnector",
            Self::Mysql => "io.debezium.connector.mysql.MySqlConnector",
        }
    }

    /// Returns the path of the server program. Prints a message if the program is not installed.
    fn program(self) -> Option<PathBuf> {
        let (variable, installed, advice) = match self {
            Self::MariaDb => {
                ("OTTLA_MARIADB", "/usr/sbin/mariadbd", "apt-get install mariadb-server-core mariadb-client-core")
            }
            Self::Mysql => {
                let fetched = "target/conda/mysql-server/installed/bin/mysqld";
                ("OTTLA_MYSQL", fetched, "`cargo xtask prepare` fetches it with micromamba")
            }
        };
        let installed = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..").join(installed);
        let found = std::env::var_os(variable).map(PathBuf::from).into_iter().chain([installed]);
        let found = found.into_iter().find(|path| fs::exists(path));
        if found.is_none() {
            println!("NOT RUN: {self:?} is not installed: {advice}, or name the path of the server in {variable}");
        }
        found
    }

    /// The command that makes a data directory.
    fn installer(self, program: &Path) -> Command {
        match self {
            Self::MariaDb => {
                let near = program.with_file_name("mariadb-install-db");
                let mut installer = Command::new(if fs::exists(&near) { near } else { "mariadb-install-db".into() });
                installer.args(["--no-defaults", "--skip-test-db"]);
                installer
            }
            Self::Mysql => {
                let mut installer = Command::new(program);
                installer.args(["--no-defaults", "--initialize-insecure"]);
                installer
            }
        }
    }
}

/// A running server. Dropping it ends the process.
pub(crate) struct Mysql {
    pub(crate) make: Make,
    child: Child,
    port: u16,
    directory: tempfile::TempDir,
}

impl Drop for Mysql {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

impl Mysql {
    /// `None` if no server is installed, which the output tells.
    pub(crate) async fn start(make: Make) -> Option<Self> {
        let program = make.program()?;
        let directory = tempfile::tempdir().unwrap();
        let path = |name: &str| directory.path().join(name);
        let certified = rcgen::generate_simple_self_signed(["localhost".to_owned()]).unwrap();
        let users = [
            "CREATE DATABASE shop;".to_owned(),
            format!("CREATE USER shop@'%' IDENTIFIED BY '{PASSWORD}' REQUIRE SSL;"),
            "GRANT ALL ON *.* TO shop@'%' WITH GRANT OPTION;".to_owned(),
        ];
        let key = certified.signing_key.serialize_pem();
        for (name, text) in [("users.sql", users.join("\n")), ("cert.pem", certified.cert.pem()), ("key.pem", key)] {
            fs::write_atomically(path(name), text).unwrap();
        }
        // A server runs as root only if this option says so.
        let user = Command::new("id").arg("-un").output().unwrap().stdout;
        let user = format!("--user={}", String::from_utf8(user).unwrap().trim());
        let made = make
            .installer(&program)
            // A server that starts deletes the temporary tables in this directory, those of other servers too.
            .env("TMPDIR", directory.path())
            .arg(&user)
            .arg(format!("--datadir={}", path("data").display()))
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .status();
        assert!(made.unwrap().success(), "{make:?} makes a data directory");
        let listener = TcpListener::bind("127.0.0.1:0".parse().unwrap()).await.unwrap();
        let port = listener.local_addr().unwrap().port();
        drop(listener);
        let child = Command::new(program)
            .env("TMPDIR", directory.path())
            .args(["--no-defaults", &user, "--bind-address=127.0.0.1", "--skip-name-resolve"])
            .args(["--server-id=7", "--log-bin=binlog", "--binlog-format=ROW"])
            // No test pulls the plug.
            .args(["--innodb-flush-log-at-trx-commit=0", "--sync-binlog=0"])
            .args(if make == Make::Mysql { &["--mysqlx=OFF"][..] } else { &[] })
            .arg(format!("--port={port}"))
            .arg(format!("--datadir={}", path("data").display()))
            .arg(format!("--socket={}", path("socket").display()))
            .arg(format!("--init-file={}", path("users.sql").display()))
            .arg(format!("--ssl-cert={}", path("cert.pem").display()))
            .arg(format!("--ssl-key={}", path("key.pem").display()))
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()
            .unwrap();
        let server = Self { make, child, port, directory };
        eventually("the server listens", async || TcpStream::connect(([127, 0, 0, 1], port).into()).await.is_ok())
            .await;
        Some(server)
    }

    /// The URL of the database `shop`, whose server must have the right certificate.
    pub(crate) fn url(&self) -> String {
        let certificate = self.directory.path().join("cert.pem");
        format!(
            "jdbc:mysql://localhost:{}/shop?sslMode=VERIFY_IDENTITY&trustCertificateKeyStoreUrl=file:{}",
            self.port,
            certificate.display()
        )
    }

    /// Makes MySQL present the certificate that it generated itself, and returns the path of its authority.
    pub(crate) fn use_generated_certificate(&self) -> String {
        self.run("SET GLOBAL ssl_cert = 'server-cert.pem', GLOBAL ssl_key = 'server-key.pem', GLOBAL ssl_ca = 'ca.pem'; ALTER INSTANCE RELOAD TLS");
        self.directory.path().join("data/ca.pem").to_str().unwrap().to_owned()
    }

    /// User and password.
    pub(crate) fn login(&self) -> [(&'static str, &'static str); 2] {
        [("connection.user", "shop"), ("connection.password", PASSWORD)]
    }

    /// The properties with which Debezium's connector reaches the server.
    pub(crate) fn debezium(&self) -> [(&'static str, String); 7] {
        [
            ("connector.class", self.make.class().to_owned()),
            ("database.hostname", "localhost".to_owned()),
            ("database.port", self.port.to_string()),
            ("database.user", "shop".to_owned()),
            ("database.password", PASSWORD.to_owned()),
            ("database.ssl.mode", "verify_identity".to_owned()),
            ("database.ssl.truststore", self.directory.path().join("cert.pem").to_str().unwrap().to_owned()),
        ]
    }

    /// A client in the database `shop` that runs the statements of its input, and prints only their rows.
    pub(crate) fn client(&self) -> Command {
        let mut client = Command::new("mariadb");
        client
            .args(["--no-defaults", "--host=127.0.0.1", "--user=shop", "--database=shop"])
            .args(["--default-character-set=utf8mb4", "--unbuffered", "--skip-column-names"])
            .arg(format!("--port={}", self.port))
            .arg(format!("--ssl-ca={}", self.directory.path().join("cert.pem").display()))
            .env("MYSQL_PWD", PASSWORD);
        client
    }

    /// Runs statements in the database `shop`.
    pub(crate) fn run(&self, sql: &str) {
        let output = self.client().arg(format!("--execute={sql}")).output().unwrap();
        assert!(output.status.success(), "{sql}: {}", String::from_utf8_lossy(&output.stderr));
    }
}
