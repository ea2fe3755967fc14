//! The programs that run a workload, each as a process of its own with one thread for records.

use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use crate::AnyError;
use crate::programs::Workload;

const HERE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/examples/streams_compare");

/// A program that runs a workload.
pub(crate) enum Engine {
    /// Kafka Streams, with a directory of its jars and one of compiled classes.
    Java { jars: PathBuf, classes: PathBuf },
    /// `ottla-streams`: this program again.
    Rust,
    /// `ottla sql-server`, with a number of additional queries that get no input.
    Sql(PathBuf, usize),
}

impl Engine {
    /// The programs that can run: Java if `OTTLA_KAFKA_STREAMS` names a directory of jars, SQL if `OTTLA_BIN` names a
    /// binary.
    pub(crate) fn all(directory: &Path, idle: usize) -> Result<Vec<Self>, AnyError> {
        let mut engines = Vec::new();
        match std::env::var_os("OTTLA_KAFKA_STREAMS").map(PathBuf::from) {
            Some(jars) => {
                let classes = directory.join("classes");
                let mut compiler = Command::new("javac");
                compiler.arg("-cp").arg(jars.join("*")).arg("-d").arg(&classes).arg(Path::new(HERE).join("Load.java"));
                if !compiler.status()?.success() {
                    return Err("Load.java does not compile".into());
                }
                engines.push(Self::Java { jars, classes });
            }
            None => {
                eprintln!("NOT RUN: java; OTTLA_KAFKA_STREAMS is not set to a directory with the Kafka Streams jars")
            }
        }
        engines.push(Self::Rust);
        match std::env::var_os("OTTLA_BIN") {
            Some(binary) => engines.push(Self::Sql(binary.into(), idle)),
            None => eprintln!("NOT RUN: sql; OTTLA_BIN is not set to an `ottla` binary"),
        }
        Ok(engines)
    }

    pub(crate) fn name(&self) -> &'static str {
        match self {
            Self::Java { .. } => "java",
            Self::Rust => "rust",
            Self::Sql(..) => "sql",
        }
    }

    /// Starts a workload. `id` begins the names of its topics, and `directory` is for its files.
    /// `mode` is `run`, or `restore` to print the seconds of a full restoration and exit.
    pub(crate) fn start(
        &self,
        mode: &str,
        workload: &Workload,
        id: &str,
        bootstrap: &str,
        directory: &Path,
    ) -> Result<Child, AnyError> {
        let mut command = match self {
            Self::Java { jars, classes } => {
                let class_path = format!("{}:{}/*", classes.display(), jars.display());
                let mut java = Command::new("java");
                java.args(["-Xmx768m", "-cp", &class_path, "Load", workload.name, id, bootstrap])
                    .arg(directory.join(id))
                    .arg(mode);
                java
            }
            Self::Rust => {
                let mut rust = Command::new(std::env::current_exe()?);
                rust.args([mode, workload.name, id, bootstrap]).arg(directory.join(id));
                rust
            }
            Self::Sql(binary, idle) => {
                let (queries, properties) =
                    (directory.join(format!("{id}.sql")), directory.join(format!("{id}.properties")));
                std::fs::write(&queries, idle_statements(*idle) + &statements(workload, id)?)?;
                std::fs::write(&properties, sql_properties(id, bootstrap, &queries, &directory.join(id)))?;
                let mut sql = Command::new(binary);
                sql.args(["sql-server", "--config"]).arg(properties);
                sql
            }
        };
        let log = std::fs::File::create(directory.join(format!("{id}.log")))?;
        Ok(command.stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log).spawn()?)
    }
}

/// The same settings as the other programs: one thread, the whole topic, each update of a table, a commit a second.
fn sql_properties(id: &str, bootstrap: &str, queries: &Path, state: &Path) -> String {
    format!(
        "bootstrap.servers={bootstrap}\nlisteners=http://127.0.0.1:0\nksql.service.id={id}_\nksql.queries.file={}\n\
         ksql.streams.auto.offset.reset=earliest\nksql.streams.num.stream.threads=1\n\
         ksql.streams.commit.interval.ms=1000\nksql.streams.cache.max.bytes.buffering=0\n\
         ksql.streams.state.dir={}\nottla.sql.state.memory.max.bytes=268435456\n",
        queries.display(),
        state.display()
    )
}

/// Aggregations of an empty topic.
fn idle_statements(count: usize) -> String {
    let source =
        "CREATE STREAM idle (k STRING KEY, v STRING) WITH (KAFKA_TOPIC='idle', PARTITIONS=6, VALUE_FORMAT='JSON');\n";
    let query = |number| format!("CREATE TABLE idle{number} AS SELECT k, COUNT(*) AS n FROM idle GROUP BY k;\n");
    std::iter::once(source.to_owned()).chain((0..count).map(query)).collect()
}

/// The statements of a workload.
fn statements(workload: &Workload, id: &str) -> Result<String, AnyError> {
    let text = std::fs::read_to_string(Path::new(HERE).join("statements.sql"))?;
    let part = |name: &str| {
        let begin = format!("-- {name}\n");
        let from = text.find(&begin).map(|at| &text[at + begin.len()..]);
        from.map(|from| from.split("\n-- ").next().unwrap_or_default())
            .ok_or_else(|| format!("no statements for {name}"))
    };
    let mut own = part(workload.name)?.to_owned();
    for shared in ["{bid}", "{closing}"] {
        own = own.replace(shared, part(shared)?);
    }
    Ok(own.replace("{out}", &format!("{id}-out")).replace("{id}", id))
}
