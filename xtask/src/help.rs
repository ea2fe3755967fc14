//! The help pages: an overview, and one page for `test` and for each group of commands.

pub(crate) const OVERVIEW: &str = "\
Usage: cargo xtask COMMAND

Daily commands:
  test [CRATE [FILTER]]   run the quick tests, or those of one crate; also --changed, --all and --deep
  run [ARGS...]           build and start an unoptimized `ottla`, such as `run server`
  fmt                     format code, comments and Markdown
  fix                     apply Clippy's suggestions, and format
  check [tidy]            check format, lints, rustdoc and licenses; tidy: only links, layout and size limits
  docs [architecture]     regenerate the reference pages and the crate dependencies, or only the latter

Groups of commands:
  sim                     deterministic simulations, in virtual time
  stress                  real processes under crashes, network faults and overload; fuzzing
  compat                  tests with other clients, databases and Apache Kafka
  bench                   benchmarks, instruction counts and binary size
  release                 packages, license notices and API compatibility

`cargo xtask help GROUP` lists the commands of a group, and `cargo xtask help test` the forms of `test`.
";

/// The page of a group, or of `test`.
pub(crate) fn page(name: &str) -> Option<&'static str> {
    match name {
        "test" => Some(TEST),
        "sim" => Some(SIM),
        "stress" => Some(STRESS),
        "compat" => Some(COMPAT),
        "bench" => Some(BENCH),
        "release" => Some(RELEASE),
        _ => None,
    }
}

const TEST: &str = "\
Runs tests. Usage: cargo xtask ...

  test                  format, lints and the quick Rust tests; needs only Rust and a C compiler, and installs nothing
  test CRATE [FILTER]   one crate's tests, such as `test storage truncation`
  test --changed [REVISION]
                        the tests of the crates that differ from REVISION, and of those that depend on them;
                        the default is origin/main, or without it the commit at which the checkout began
  test --all            also other clients, database pipelines and the Python checks; installs what they need;
                        with XTASK_STRICT=1, as in CI, an unexpected skip is a failure
  test --deep [--again] [--shard=K/N] [PART...]
                        every test: all clients, Apache Kafka, long simulations, planted bugs, instructions and size;
                        resumes with the parts that have not passed for this working tree, unless --again is given;
                        PART selects parts by a word of their names; --shard divides the parts among N machines
";

const SIM: &str = "\
Deterministic simulations: one thread, virtual time, and faults that a seed chooses. Usage: cargo xtask ...

  sim [SEED]            all scripted simulations, with their default seeds or with SEED
  sim NAME SEED [BUG]   traces one run of one simulation, such as `sim storage 7`; BUG enables a planted bug
  sim NAME --many N [FIRST]
                        N seeds of one simulation, in an optimized build
  sim planted [NAME]    verifies that the storage, coordinator and cluster simulations detect each planted bug
  sim large             100 brokers with 200,000 partitions, compared with a tenth of that; needs 13 GB of memory
  sim deployment run|replay|reduce|planted
                        random deployments, workloads and faults; `sim deployment help` lists the flags
";

const STRESS: &str = "\
Real processes under faults and load. Usage: cargo xtask ...

  stress crash [SECONDS [LIFE_MS]]
                        kills a broker repeatedly under load, after at most LIFE_MS, and verifies acknowledged writes
  stress chaos [MINUTES]
                        three nodes in network namespaces with the Java client, while nodes and links fail
  stress chaos [MINUTES] --into FILE [--zones] [--secure] [--upgrade-from BINARY] [--kafka NODES] [--faults NAME,...]
                        the same with Java, librdkafka and franz-go; checks their histories, and appends to FILE;
                        --zones: six brokers and three controllers in three zones; --secure: TLS, ACLs and quotas;
                        --upgrade-from: a rolling upgrade and downgrade; --kafka: that many nodes run Apache Kafka
  stress chaos calm [NAME...] [--peer kafka|ottla]
                        short cuts and pauses, delay and packet loss; fails on a fencing, election, rebalance or
                        lost record that Apache Kafka does not have; --peer runs only one side
  stress overload [NAME]
                        clients that exhaust the memory, threads, connections and CPU time of a node
  stress soak [ROUNDS [CRATE...]]
                        the quick Rust tests without the simulations, three times, beside one busy loop per core
  stress fuzz [TARGET [SECONDS]]
                        fuzzes the parsers: each target of fuzz/ for a minute, or one of them
";

const COMPAT: &str = "\
Tests with other software; compat/README.md describes all suites. Usage: cargo xtask ...

  compat prepare        installs what all tests need, mostly into target/
  compat [--full] [--write] [--peer kafka] [NAME...]
                        all clients and suites, or those whose names contain a NAME, against Ottla or Apache Kafka;
                        --full adds older clients; --write updates the table in compat/README.md

Clients and Apache Kafka:
  kafka-tests [--peer kafka] [--resume] [--jobs N] [CLASS[.METHOD]...]
                        Apache Kafka's integration tests; --resume runs only those that failed or did not finish
  librdkafka [NUMBER...]
                        librdkafka's own tests
  franz-go-suite, sarama-suite, aiokafka-suite
                        these clients' own tests; SUITE_TESTS selects some with a regular expression
  exchange, rolling     log directories and running nodes that pass between Apache Kafka and Ottla
  security, kerberos    TLS and SASL
  certificates          other TLS libraries against generated certificates, while secrets are rotated
  hosted                client configurations of Confluent Cloud, Amazon MSK and Azure Event Hubs, against mocks
  programs              monitoring tools, Flink, Spark and ClickHouse
  late-end-txn          EndTxn requests that arrive late
  txn-versions          transactions with all versions of their requests
  cluster-link          links and backups from Apache Kafka 2.1, 3.9 and 4.4, with crashes and an unclean election

Streams, SQL and connectors:
  streams-failover      a Kafka Streams application while its coordinators are killed
  streams-java          applications in Java and in Rust that write the same output, and take over each other's state
  sql                   the same SELECT as a push, a pull and a persistent query
  duckdb                1,000 generated pull queries, compared with DuckDB
  postgres              psql, psycopg, asyncpg, SQLAlchemy, pgJDBC, node-postgres and pgx, compared with PostgreSQL
  debezium              records of Debezium's connectors and of Ottla's, from the same databases
  stores                connectors and tiered storage against ClickHouse, OpenSearch, SeaweedFS and Azurite

Generated tests, each with [SEED|FIRST-LAST]... and its own --help:
  operators             operator actions; clients must be able to do what they can on Apache Kafka
  pipelines             database histories through change data capture into the JDBC, Iceberg and ClickHouse sinks
  queries               pipelines of persistent SQL queries, compared with batch queries in DuckDB
  views                 materialized views and ad hoc queries, compared with PostgreSQL

Upgrades, examples and packaging:
  released-data         opens the data and backups of earlier releases, from the directory in RELEASED_DATA
  upgrade               upgrades three nodes and two Connect workers from the binary in RELEASED_BINARY, under load
  tutorials             the quick start, the tutorials and the recipes, with the code of their pages
  rust-applications     examples/applications, built from the current commit, against Ottla and Apache Kafka
  fixtures              the pytest plugin and the JUnit extension, installed from local packages
  containers            the image, compose.yaml and the Testcontainers modules, with a private Podman (as root)
  kubernetes            the Helm chart against a real API server, with its Pods under Podman (as root)
  kubelet               the Helm chart under a real kubelet, in private namespaces (as root, with cgroups v1)
";

const BENCH: &str = "\
Measurements of the release build. Usage: cargo xtask ...

  bench NAME [--help]   runs a benchmark, such as `bench headline`; bench/README.md lists them
  bench instructions [--write]
                        compares the instructions per request with bench/instructions.txt, or updates that file
  bench size [--write]  compares the binary size and the memory of an idle node with bench/weight.txt, or updates it
  bench size --first-build
                        measures the release build of a fresh clone
";

const RELEASE: &str = "\
Steps of a release; docs/develop/releasing.md has the procedure. Usage: cargo xtask ...

  release package [--check]
                        builds a Debian package and a tarball in target/package; --check installs and runs them
  release crates        packages the application crates and their dependencies, and builds each from its archive
  release notices DIRECTORY
                        writes the license notices that must accompany a distributed binary
  release advisories    checks the dependencies against the RustSec database; requires cargo-deny and network access
  release macos [ARGS...]
                        type-checks the binary for aarch64-apple-darwin; ARGS are passed to `cargo check`
";
