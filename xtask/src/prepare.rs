//! Fetches what the tests need into `target/`, once: a second run finds it there and does nothing.
//!
//! A fresh machine is Debian with Rust. As root, missing programs are installed with apt; otherwise each is named, and
//! the tests that need it count as not run. Nothing here fails the run: what is lacking is said.

mod cache;
pub(crate) mod cargo_tools;
pub(crate) mod client_suites;
mod clients;
mod conda;
pub(crate) mod containers;
mod kafka;
mod librdkafka;
pub(crate) mod programs;
pub(crate) mod server_versions;

use std::path::{Path, PathBuf};

use anyhow::{Context, Result};

use crate::shell::{self, Cmd};
pub(crate) use clients::interpreter;
pub(crate) use containers::debian;
pub(crate) use programs::require;

/// What is there now.
#[derive(Debug, Default)]
pub(crate) struct Prepared {
    /// The jars of Apache Kafka's server.
    pub(crate) server: Option<PathBuf>,
    /// The jars of Kafka's command-line tools.
    pub(crate) tools: Option<PathBuf>,
    /// The jars of Kafka Streams.
    pub(crate) streams: Option<PathBuf>,
    /// Kafka's own message definitions.
    pub(crate) definitions: Option<PathBuf>,
    /// The Python with the clients under test.
    pub(crate) python: Option<PathBuf>,
    /// The Python with older clients, for `compat --full`.
    pub(crate) old_python: Option<PathBuf>,
    /// The `node_modules` with KafkaJS.
    pub(crate) node_modules: Option<PathBuf>,
    /// The `node_modules` with what is built from source, for `compat --full`.
    pub(crate) node_modules_full: Option<PathBuf>,
    /// The directory of the built Go drivers.
    pub(crate) go: Option<PathBuf>,
    /// The driver of franz-go.
    pub(crate) franz_go: Option<PathBuf>,
    /// The directory of the Python programs that administer clusters.
    pub(crate) python_programs: Option<PathBuf>,
    /// The program kafka-console.
    pub(crate) kafka_console: Option<PathBuf>,
    /// The jars of Apache Flink.
    pub(crate) flink: Option<PathBuf>,
    /// The jars of Apache Spark.
    pub(crate) spark: Option<PathBuf>,
    /// The Python with ClickHouse.
    pub(crate) clickhouse: Option<PathBuf>,
    /// The `node_modules` with @platformatic/kafka.
    pub(crate) platformatic: Option<PathBuf>,
    /// The Python with readers of Iceberg's tables.
    pub(crate) iceberg_python: Option<PathBuf>,
    /// The jars of Iceberg's REST catalog.
    pub(crate) iceberg: Option<PathBuf>,
    /// The jars of Iceberg's sink connector, with a worker of Apache Kafka.
    pub(crate) iceberg_connect: Option<PathBuf>,
    /// The jars of Debezium's connectors, with a worker of Apache Kafka.
    pub(crate) debezium: Option<PathBuf>,
    /// The directory of MySQL's programs.
    pub(crate) mysql: Option<PathBuf>,
    /// The `node_modules` with NestJS.
    pub(crate) nestjs: Option<PathBuf>,
    /// The OpenTelemetry Collector.
    pub(crate) collector: Option<PathBuf>,
    /// The folder of librdkafka's tests with their runner.
    pub(crate) librdkafka: Option<PathBuf>,
    /// Whether kcat is installed.
    pub(crate) kcat: bool,
    /// A sentence for each thing that is not there.
    pub(crate) lacking: Vec<String>,
}

impl Prepared {
    /// Says what is lacking, or that nothing is.
    pub(crate) fn report(&self) {
        for lack in &self.lacking {
            println!("lacking: {lack}");
        }
        if self.lacking.is_empty() {
            println!("everything is there");
        }
    }

    fn jars(&mut self, root: &Path, kafka: &Path) {
        self.tools = self.keep("Kafka's tools", kafka::jars(root, kafka, "tools"));
        self.server = self.keep("Apache Kafka", kafka::jars(root, kafka, "server"));
        // The tests of `ottla migrate` find it beside the server.
        self.keep("Apache Kafka 3.9", kafka::jars(root, kafka, "zookeeper"));
    }

    /// The clients that can log in.
    fn secured(&mut self, root: &Path) {
        let compat = shell::target().join("compat");
        self.python = self.keep("the Python clients", python(root, "requirements"));
        self.node_modules = self.keep("KafkaJS", clients::node(root, &compat));
        self.franz_go = self.keep("franz-go", clients::franz_go(root, &compat));
    }

    /// Programs that watch or administer clusters.
    fn programs(&mut self, root: &Path) {
        let compat = shell::target().join("compat");
        self.python_programs = self
            .keep("kafka-util and kafkatop", python(root, "requirements-programs"))
            .and_then(|p| Some(p.parent()?.to_owned()));
        self.kafka_console = self.keep("kafka-console", clients::kafka_console(root, &compat));
        self.collector = self.keep("the OpenTelemetry Collector", clients::collector(root, &compat));
        self.nestjs = self.keep("NestJS", clients::nestjs(root, &compat));
    }

    /// Programs that copy topics.
    fn copiers(&mut self, root: &Path) {
        let target = shell::target();
        let (compat, kafka) = (target.join("compat"), target.join("kafka"));
        self.flink = self.keep("Apache Flink", kafka::jars(root, &kafka, "flink"));
        self.spark = self.keep("Apache Spark", kafka::jars(root, &kafka, "spark"));
        self.clickhouse = self.keep("ClickHouse", python(root, "requirements-clickhouse"));
        self.platformatic = self.keep("@platformatic/kafka", clients::platformatic(root, &compat));
    }

    /// Iceberg's catalog, and readers of its tables.
    fn iceberg(&mut self, root: &Path) {
        let target = shell::target();
        self.iceberg_python = self.keep("PyIceberg and DuckDB", python(root, "requirements-iceberg"));
        let kafka = target.join("kafka");
        self.iceberg = self.keep("Iceberg's REST catalog", kafka::jars(root, &kafka, "iceberg"));
        self.iceberg_connect = self.keep("Iceberg's connector", kafka::jars(root, &kafka, "iceberg-connect"));
    }

    /// Debezium's connectors, and a database that Debian lacks.
    fn debezium(&mut self, root: &Path) {
        let kafka = shell::target().join("kafka");
        self.debezium = self.keep("Debezium", kafka::jars(root, &kafka, "debezium"));
        self.mysql = self.keep("MySQL", conda::install("mysql-server"));
    }

    /// The servers for `cargo xtask compat stores`.
    pub(crate) fn stores(&mut self, root: &Path) {
        let target = shell::target();
        let compat = target.join("compat");
        programs::install(programs::STORES, &mut self.lacking);
        self.keep("SeaweedFS", conda::install("seaweedfs"));
        self.keep("Azurite", clients::azurite(root, &compat));
        self.keep("OpenSearch", kafka::jars(root, &target.join("kafka"), "opensearch"));
        self.keep("the ClickHouse server", programs::clickhouse_server());
        self.keep("chDB", python(root, "requirements-clickhouse"));
    }

    /// Keeps what a step brought, or why it brought nothing.
    fn keep<T>(&mut self, what: &str, result: Result<T>) -> Option<T> {
        match result {
            Ok(got) => Some(got),
            Err(e) => {
                self.lacking.push(format!("{what}: {e:#}"));
                None
            }
        }
    }
}

/// Everything but what only `--full` needs.
pub(crate) fn everything(root: &Path) -> Prepared {
    let target = shell::target();
    let mut prepared = Prepared::default();
    programs::install(programs::ALL, &mut prepared.lacking);
    prepared.kcat = shell::has("kcat");
    prepared.keep("the check of the alert rules", programs::promtool());
    prepared.keep("MongoDB", conda::install("mongodb"));
    prepared.lacking.extend(for_image());

    let kafka = target.join("kafka");
    prepared.jars(root, &kafka);
    if let Some(server) = prepared.server.clone() {
        prepared.definitions = prepared.keep("Kafka's message definitions", kafka::definitions(&server, &kafka));
    }

    prepared.streams = prepared.keep("Kafka Streams", kafka::jars(root, &kafka, "streams"));

    let compat = target.join("compat");
    prepared.secured(root);
    prepared.go = prepared.keep("the Go clients", clients::go(root, &compat));
    prepared.librdkafka = prepared.keep("librdkafka's tests", librdkafka::tests(root, &compat));
    prepared.keep("the driver of Chromium", clients::browser(root, &compat));
    prepared.programs(root);
    prepared.copiers(root);
    prepared.iceberg(root);
    prepared.debezium(root);
    prepared.stores(root);
    prepared.keep("the pipeline tests", python(root, "requirements-pipelines"));
    prepared
}

/// Apache Kafka, Debezium's connectors, and the Python clients.
pub(crate) fn debezium_alone(root: &Path) -> Prepared {
    let mut prepared = clients_alone(root);
    prepared.debezium(root);
    prepared
}

/// Apache Kafka, and the Python clients.
pub(crate) fn clients_alone(root: &Path) -> Prepared {
    let mut prepared = kafka_alone(root);
    prepared.python = prepared.keep("the Python clients", python(root, "requirements"));
    prepared
}

/// Apache Kafka, and the clients whose histories `chaos` checks.
pub(crate) fn histories_alone(root: &Path) -> Prepared {
    let mut prepared = clients_alone(root);
    prepared.franz_go = prepared.keep("franz-go", clients::franz_go(root, &shell::target().join("compat")));
    prepared
}

/// `llvm-profdata` of the compiler's LLVM version, whose profile format is the only one that it reads. It comes from
/// rustup's component `llvm-tools` if that is installed, and otherwise from conda-forge.
pub(crate) fn llvm_profdata() -> Result<PathBuf> {
    let libraries = Cmd::new("rustc").args(["--print", "target-libdir"]).output()?;
    let of_rustup = Path::new(libraries.trim()).with_file_name("bin").join("llvm-profdata");
    if of_rustup.exists() {
        return Ok(of_rustup);
    }
    let version = Cmd::new("rustc").args(["-vV"]).output()?;
    let major = version.split_once("LLVM version: ").and_then(|(_, version)| version.split('.').next());
    let package = format!("llvm-tools={}", major.context("rustc prints no LLVM version")?);
    let tools = conda::install_all("llvm-tools", &[&package]).context("run `rustup component add llvm-tools`")?;
    Ok(tools.join("llvm-profdata"))
}

/// The Python with ruff and mypy.
pub(crate) fn python_linters(root: &Path) -> Result<PathBuf> {
    python(root, "requirements-lint")
}

/// Apache Kafka, Iceberg's catalog, and readers of its tables.
pub(crate) fn iceberg_alone(root: &Path) -> Prepared {
    let mut prepared = kafka_alone(root);
    prepared.iceberg(root);
    prepared
}

/// Apache Kafka, and the clients of secured listeners.
pub(crate) fn secured_alone(root: &Path) -> Prepared {
    let mut prepared = kafka_alone(root);
    prepared.secured(root);
    prepared
}

/// Apache Kafka, and programs that others wrote.
pub(crate) fn programs_alone(root: &Path) -> Prepared {
    let mut prepared = copiers_alone(root);
    prepared.programs(root);
    prepared
}

/// Apache Kafka, and programs that copy topics.
pub(crate) fn copiers_alone(root: &Path) -> Prepared {
    let mut prepared = kafka_alone(root);
    prepared.copiers(root);
    prepared
}

/// What the quick suite needs: kcat and the Python clients.
pub(crate) fn quick(root: &Path) -> Prepared {
    let mut prepared = Prepared { kcat: shell::has("kcat"), ..Prepared::default() };
    prepared.python = prepared.keep("the Python clients", python(root, "requirements"));
    prepared
}

/// Apache Kafka and librdkafka's tests alone.
pub(crate) fn librdkafka_alone(root: &Path) -> Prepared {
    let mut prepared = kafka_alone(root);
    let tests = librdkafka::tests(root, &shell::target().join("compat"));
    prepared.librdkafka = prepared.keep("librdkafka's tests", tests);
    prepared
}

/// Apache Kafka and its tools alone.
pub(crate) fn kafka_alone(root: &Path) -> Prepared {
    let mut prepared = Prepared::default();
    programs::install(programs::ALL, &mut prepared.lacking);
    prepared.kcat = shell::has("kcat");
    prepared.jars(root, &shell::target().join("kafka"));
    prepared
}

/// The directories with the jars of Apache Kafka's tests, and with the classes of their adapter.
pub(crate) fn kafka_tests(root: &Path) -> Result<(PathBuf, PathBuf)> {
    require(&["java", "javac", "mvn", "/usr/sbin/krb5kdc", "/usr/sbin/kadmin.local"])?;
    let kafka = shell::target().join("kafka");
    let jars = kafka::jars(root, &kafka, "tests")?;
    let adapter = kafka::test_adapter(root, &kafka, &jars)?;
    Ok((jars, adapter))
}

/// The directory with the jars of Apache Kafka's server.
pub(crate) fn kafka_server(root: &Path) -> Result<PathBuf> {
    require(&["java", "mvn"])?;
    kafka::jars(root, &shell::target().join("kafka"), "server")
}

/// The directory with the Java clients of hosted services.
pub(crate) fn hosted(root: &Path) -> Result<PathBuf> {
    require(&["java", "javac", "mvn", "openssl", "ip"])?;
    kafka::jars(root, &shell::target().join("kafka"), "hosted")
}

/// The Python interpreter with librdkafka, and the directory with the releases of Apache Kafka that links copy from.
pub(crate) fn link_sources(root: &Path) -> Result<(PathBuf, PathBuf)> {
    require(&["java", "javac", "mvn"])?;
    let kafka = shell::target().join("kafka");
    for part in ["tests", "zookeeper", "oldest"] {
        kafka::jars(root, &kafka, part)?;
    }
    Ok((python(root, "requirements")?, kafka))
}

/// The Python interpreter with librdkafka for the certificate tests.
pub(crate) fn certificates(root: &Path) -> Result<PathBuf> {
    require(&["go", "javac", "node", "openssl"])?;
    python(root, "requirements")
}

/// The Python interpreter for the operator tests.
pub(crate) fn operators(root: &Path) -> Result<PathBuf> {
    require(&["ip"])?;
    python(root, "requirements-operators")
}

/// The Python interpreter for the pipeline tests, and the directory of MySQL's programs if it could be installed.
pub(crate) fn pipelines(root: &Path) -> Result<(PathBuf, Option<PathBuf>)> {
    let mut prepared = Prepared::default();
    programs::install(programs::PIPELINES, &mut prepared.lacking);
    let mysql = prepared.keep("MySQL", conda::install("mysql-server"));
    prepared.lacking.iter().for_each(|lack| println!("lacking: {lack}"));
    Ok((python(root, "requirements-pipelines")?, mysql))
}

/// The Python interpreter for the tests of persistent queries, with librdkafka and DuckDB.
pub(crate) fn queries(root: &Path) -> Result<PathBuf> {
    python(root, "requirements")
}

/// The Python interpreter with PostgreSQL's clients.
pub(crate) fn postgres(root: &Path) -> Result<PathBuf> {
    python(root, "requirements-postgres")
}

/// Apache Kafka, its tools and Kafka Streams.
pub(crate) fn java_alone(root: &Path) -> Prepared {
    let mut prepared = kafka_alone(root);
    let streams = kafka::jars(root, &shell::target().join("kafka"), "streams");
    prepared.streams = prepared.keep("Kafka Streams", streams);
    prepared
}

/// What `compat --full` adds.
pub(crate) fn more_clients(root: &Path, prepared: &mut Prepared) {
    let compat = shell::target().join("compat");
    prepared.old_python = prepared.keep("older Python clients", python(root, "requirements-old"));
    prepared.node_modules_full = prepared.keep("kafka-javascript", clients::node_from_source(root, &compat));
}

/// The programs for the container image. Returns a sentence for each that is not there.
pub(crate) fn for_image() -> Vec<String> {
    let mut lacking = Vec::new();
    programs::install(programs::IMAGE, &mut lacking);
    lacking.retain(|lack| programs::IMAGE.iter().any(|(program, ..)| lack.starts_with(program)));
    lacking
}

/// The interpreter of a virtual environment with the packages of a requirements file in `compat/python`.
fn python(root: &Path, requirements: &str) -> Result<PathBuf> {
    clients::python(root, &shell::target().join("compat"), requirements)
}
