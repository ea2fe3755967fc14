//! Connection profiles, confirmations, and the services of a grown cluster.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::os::unix::fs::PermissionsExt as _;
use std::path::PathBuf;
use std::process::Command;

use ottla_env::fs;
use ottla_env::task::Runtime;
use ottla_testkit::process::free_port_and_next;

use crate::command_line::Running;
use crate::support::{binary, eventually, with_node};

/// A user with a temporary home directory.
struct User(tempfile::TempDir);

impl User {
    fn new() -> Self {
        Self(tempfile::tempdir().unwrap())
    }

    fn profiles(&self) -> PathBuf {
        self.0.path().join(".config/ottla/profiles")
    }

    /// Runs a shell command, and returns whether it succeeded and all of its output.
    fn run(&self, line: &str) -> (bool, String) {
        let path = format!("{}:{}", binary().parent().unwrap().display(), std::env::var("PATH").unwrap());
        let mut shell = Command::new("sh");
        shell.env_clear().env("PATH", path).env("HOME", self.0.path()).current_dir(&self.0);
        let output = shell.args(["-c", line]).output().unwrap();
        (output.status.success(), String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned())
    }

    #[track_caller]
    fn ok(&self, line: &str) -> String {
        let (succeeded, output) = self.run(line);
        assert!(succeeded, "{line}: {output}");
        output
    }

    #[track_caller]
    fn fails(&self, line: &str, message: &str) {
        let (succeeded, output) = self.run(line);
        assert!(!succeeded && output.contains(message), "{line}: {output}");
    }

    async fn start(&self, dir: &str) -> Running {
        let file = self.0.path().join(dir).join("server.properties");
        let node = Running::start(&["server", file.to_str().unwrap(), "--set", "offsets.topic.num.partitions=1"]);
        node.says(" ready").await;
        node
    }
}

/// A command line that runs a script at a terminal. `exit` keeps the shell from replacing itself with the last command.
fn in_script(answer: &str, script: &str) -> String {
    format!("echo {answer} | script -qec '{script}; exit $?' /dev/null")
}

/// As [`in_script`], with the job control of an interactive shell.
fn at_shell(answer: &str, command: &str) -> String {
    in_script(answer, &format!("set -m; {command}"))
}

/// The first of four consecutive free ports: for clients, the controller, the registry and SQL.
async fn ports() -> u16 {
    loop {
        let first = free_port_and_next().await.unwrap();
        if free_port_and_next().await.unwrap() == first + 2 {
            return first;
        }
    }
}

/// Starts a secured node with the profile `a`, and returns it with its client port.
async fn secured(user: &User) -> (Running, u16) {
    let port = ports().await;
    let services = format!("--registry-port {} --sql-port {}", port + 2, port + 3);
    user.ok(&format!("ottla security init a --host 127.0.0.1 --port {port} {services}"));
    (user.start("a").await, port)
}

#[test]
fn a_joining_node_omits_a_service_whose_port_is_in_use() {
    Runtime::new(2).unwrap().block_on(async {
        let user = User::new();
        let (_first, first_port) = secured(&user).await;
        let port = ports().await;
        let _other = ottla_env::net::TcpListener::bind(([127, 0, 0, 1], port + 2).into()).await.unwrap();
        let registry = "\nottla.schema.registry.listener=";
        let join = |id: u8, flags: String| {
            user.ok(&format!(
                "ottla security join a {id} --node {id} --host 127.0.0.1 {flags} && cat {id}/server.properties"
            ))
        };
        let explicit = join(3, format!("--port {port} --set {}https://127.0.0.1:{}", registry.trim(), port + 2));
        assert!(explicit.contains(registry), "{explicit}");
        let for_another_machine = join(4, format!("--port {first_port}"));
        assert!(for_another_machine.contains(registry), "{for_another_machine}");
        let copied = join(2, format!("--port {port}"));
        assert!(copied.contains("is in use") && !copied.contains(registry.trim()), "{copied}");
        assert!(copied.contains("\nottla.sql.listener="), "{copied}");
        user.start("2").await;
    });
}

#[test]
fn profiles_are_private_validated_and_never_replaced() {
    let user = User::new();
    user.ok("umask 0; ottla profile create p -b a:1 -X sasl.password=hunter2 -X ssl.truststore.location=ca.pem --use");
    user.ok("umask 0; ottla profile set p sql.url=http://u:hunter2@a:2 connect.basic.auth.user.info=u:hunter2");
    for (name, mode) in [("", 0o700), ("p.properties", 0o600), ("current", 0o600)] {
        assert_eq!(user.profiles().join(name).metadata().unwrap().permissions().mode() & 0o777, mode, "{name}");
    }
    let shown = user.ok("ottla profile describe && ottla profile describe -o json && ottla profile list");
    assert!(shown.contains("/ca.pem") && !shown.contains("hunter2"), "{shown}");
    user.fails("ottla profile create p -b b:1", "already exists");
    user.fails("ottla profile create ../q -b b:1", "a profile name");
    user.fails("ottla profile set p security.protocl=SSL", "did you mean");
    user.fails("ottla profile set p sql.url=a:2", "sql.url");
    user.fails("ottla profile set p --unset bootstrap.servers", "requires bootstrap.servers");
    user.fails("ottla profile delete p", "is selected");
    user.fails("ottla security init p --profile p", "already exists");
    assert!(user.ok("ottla security init p").contains("--profile p-2"));
    assert!(user.ok("ottla profile describe").contains("a:1"), "init changes neither the profile nor the selection");
    user.ok("OTTLA_PROFILES_DIR= ottla security init q && ottla security init r --no-profile");
    user.ok("ottla profile use --none && ottla profile delete p");
    assert_eq!(crate::support::names(&user.profiles(), ""), ["p-2.properties"]);
}

#[test]
fn a_profile_name_has_at_most_64_characters_even_if_it_is_generated() {
    let (user, name) = (User::new(), "n".repeat(64));
    user.ok(&format!("ottla profile create {name} -b a:1"));
    user.fails(&format!("ottla profile create {name}n -b a:1"), "1 to 64");
    assert!(user.ok(&format!("ottla security init {name}")).contains(&format!("--profile {}-2", &name[..62])));
}

#[test]
fn an_unusable_profile_never_falls_back_to_localhost() {
    with_node(&[], |node| async move {
        let (user, broker) = (User::new(), node.server.address());
        user.ok(&format!("ottla profile create p -b {broker} --use && ottla topic create t -b {broker}"));
        assert!(user.ok("ottla cluster describe").contains(&broker.port().to_string()));
        let of_services =
            ["schema list", "connector list", "query list", "sql -e 'SHOW STREAMS;'", "produce t --schema"];
        for command in of_services {
            user.fails(&format!("ottla {command}"), "profile p has no ");
        }
        user.fails(&format!("OTTLA_PROFILE=p OTTLA_BOOTSTRAP_SERVER={broker} ottla topic list"), "are set");
        user.ok("echo acks=all > tuning && ln -s loop loop");
        user.fails("ottla topic list --command-config tuning", "names no brokers");
        user.fails("ottla sql --command-config tuning -e 'SHOW STREAMS;'", "has no sql.url");
        user.fails("OTTLA_PROFILES_DIR=loop ottla topic list", "does not name a profile");
        user.fails("OTTLA_PROFILE=q ottla topic list", "profile q does not exist");
        user.fails(
            &format!("ottla topic list -X sasl.oauthbearer.token.endpoint.url=http://{broker}"),
            "add --profile p",
        );
        fs::write_atomically(user.profiles().join("p.properties"), "").unwrap();
        let of_brokers = "topic list,topic uses t,consume t,get t k,group list,delay list,redrive t,acl list,audit,mcp,\
                          quota list,cluster describe,link list,txn list,user list,doctor,top --once,console -p 0";
        for command in of_brokers.split(',').chain(of_services) {
            user.fails(&format!("ottla {command}"), "profile p is invalid");
        }
        fs::write_atomically(user.profiles().join("current"), "").unwrap();
        user.fails("ottla topic list", "does not name a profile");
        user.ok(&format!("ottla topic list -b {broker} && OTTLA_BOOTSTRAP_SERVER={broker} ottla topic list"));
    });
}

#[test]
fn credentials_go_to_an_address_in_a_flag_only_if_the_profile_is_named() {
    Runtime::new(2).unwrap().block_on(async {
        let user = User::new();
        let (_node, port) = secured(&user).await;
        user.fails("ottla profile path", "no profile is selected");
        user.ok("ottla profile use a");
        for command in ["topic list", "schema list", "query list", "sql -e 'SHOW STREAMS;'"] {
            user.ok(&format!("ottla {command} && ottla {command} --command-config a/admin.properties"));
        }
        let tool = format!("ottla kafka-topics --list --bootstrap-server 127.0.0.1:{port}");
        assert!(!user.ok(&format!("{tool} --command-config $(ottla profile path)")).contains("warning"));
        user.fails(&format!("ottla schema list --schema-registry http://127.0.0.1:{}", port + 2), "may require TLS");
        let registry = format!("https://127.0.0.1:{} -X schema.registry.ssl.truststore.location=a/ca.pem", port + 2);
        user.ok("echo ssl.truststore.location=a/ca.pem > trust");
        for command in [
            format!("topic list -b 127.0.0.1:{port} -X default.api.timeout.ms=3000"),
            format!("schema list --schema-registry {registry}"),
            format!("schema list -X schema.registry.url={registry}"),
            format!("sql https://127.0.0.1:{} --config-file trust -e 'SHOW STREAMS;'", port + 3),
        ] {
            user.ok(&format!("ottla {command} --profile a"));
            user.fails(&format!("ottla {command}"), "error");
        }
        // Confluent's current names of the login properties have no prefix.
        user.ok("sed s/^schema.registry.basic/basic/ a/admin.properties > short && grep ^basic.auth.user.info short");
        user.ok("ottla schema list --command-config short && ottla profile create b --from short --use");
        user.ok(
            r#"ottla schema register t-value --schema '"int"' && ottla topic create t && ottla produce t --schema 1"#,
        );
        let listed = user.ok("ottla schema list");
        assert!(listed.contains("t-value") && !listed.contains("VERSION"), "{listed}");
        user.fails(&format!("ottla schema list --schema-registry {registry}"), "error");
    });
}

#[test]
#[ignore = "deep: three secured nodes and a failover"]
fn a_grown_cluster_keeps_its_services_when_the_first_node_dies() {
    Runtime::new(2).unwrap().block_on(async {
        let user = User::new();
        let mut nodes = vec![secured(&user).await.0];
        user.ok("ottla profile use a");
        user.ok(r#"ottla schema register before --schema '"string"'"#);
        user.ok(
            r#"ottla sql -e "CREATE STREAM early (n INT) WITH (KAFKA_TOPIC='e', PARTITIONS=1, VALUE_FORMAT='JSON');""#,
        );
        for id in ["2", "3"] {
            let port = ports().await;
            user.ok(&format!("ottla security join a {id} --node {id} --controller --host 127.0.0.1 --port {port}"));
            nodes.push(user.start(id).await);
            let add = format!("ottla cluster quorum add {id} 127.0.0.1:{} --execute", port + 1);
            eventually("the node is a voter", async || user.run(&add).0).await;
        }
        user.ok("ottla cluster replicate --execute");
        user.ok(
            "ottla topic create single --replication-factor 1 && ottla cluster reassign single --brokers 1 --execute",
        );
        let can_type = cfg!(target_os = "linux") && crate::support::is_installed("script");
        let declined = |command: &str| at_shell("n", &format!("ottla cluster {command} --execute"));
        if can_type {
            user.fails(&declined("reassign single --brokers 2"), "Add 1 replica and remove 1 replica?");
        }
        drop(nodes.remove(0));
        if can_type {
            let asks = async || user.run(&declined("elect-leaders single --unclean")).1.contains("may be lost. [y/N]");
            eventually("an unclean election requires confirmation", asks).await;
        }
        for (command, expected) in [
            ("topic create later --replication-factor 2 --if-not-exists", "later"),
            (r#"schema register after --schema '"int"'"#, ""),
            ("schema list --command-config a/admin.properties", "before"),
            ("sql -e 'SHOW STREAMS;'", "EARLY"),
        ] {
            let works =
                async || matches!(user.run(&format!("ottla {command}")), (true, text) if text.contains(expected));
            eventually(command, works).await;
        }
    });
}

#[test]
#[cfg(target_os = "linux")]
fn a_terminal_is_asked_even_if_the_output_is_redirected() {
    if !crate::support::is_installed("script") {
        return;
    }
    with_node(&[], |node| async move {
        let (user, broker) = (User::new(), node.server.address());
        user.ok(&format!("ottla profile create p -b {broker} --connect http://{broker}"));
        user.ok("ottla topic create first second --profile p");
        let typed = |answer: &str, command: &str| at_shell(answer, &format!("ottla {command} --profile p > log 2>&1"));
        let commands = "topic delete first,topic delete first < /dev/tty,topic delete-records first,group delete g,\
                        user remove u,acl remove u read first,connector stop c,quota remove producer_byte_rate --user u,\
                        group reset-offsets g -t first --to-latest --execute,redrive first --execute,\
                        cluster quorum remove 1 --execute,cluster replicate -r 1 --lower --execute,\
                        topic alter first --set retention.ms=1,topic alter first --set retention.bytes=1GiB,\
                        topic alter first --set cleanup.policy=compact,topic alter first --unset retention.ms";
        for command in commands.split(',') {
            user.fails(&typed("n", command), &format!("{broker} (profile p)"));
            assert!(user.ok("cat log").contains("nothing was changed"), "{command}");
        }
        user.fails("ottla group reset-offsets g --to-latest --profile p", "offsets");
        for command in [
            "group reset-offsets g -t first --to-latest",
            "group reset-offsets g -t first --to-latest --execute --yes",
            "cluster reassign --execute",
            "topic alter first --set retention.ms=-1 --set cleanup.policy=delete --set segment.ms=1d",
            "topic alter first --set retention.ms=1d --yes",
        ] {
            assert!(!user.ok(&typed("n", command)).contains("[y/N]"), "{command}");
        }
        assert!(user.ok("ottla topic alter first -p 4 --profile p").contains("keys now map to other partitions"));
        user.fails(&typed("n", "connector stop orders-sink"), "orders-sink");
        let listed = user.ok("ottla profile use p && script -qec 'ottla topic list' /dev/null");
        assert!(listed.contains("using profile p"), "{listed}");
        user.ok(&typed("y", "topic delete first"));
        assert_eq!(user.ok("ottla topic delete second --profile p"), "deleted topic second\n");
    });
}

#[test]
#[cfg(target_os = "linux")]
fn a_script_at_a_terminal_is_asked_only_by_commands_that_have_always_asked() {
    if !crate::support::is_installed("script") {
        return;
    }
    with_node(&[], |node| async move {
        let (user, broker) = (User::new(), node.server.address());
        user.ok(&format!("ottla profile create p -b {broker} --connect http://{broker} --use"));
        user.ok(&format!("ottla profile create q -b {broker}"));
        user.ok("ottla topic create t && ottla quota set producer_byte_rate=1000 --user u");
        for command in [
            "topic delete t",
            "topic delete-records t",
            "group delete g",
            "connector stop c",
            "link delete l",
            "profile delete q",
        ] {
            user.fails(&in_script("n", &format!("ottla {command}")), "[y/N]");
        }
        for script in [
            "ottla topic alter t --config retention.ms=3600000 > /dev/null 2>&1",
            "ottla topic alter t --config retention.ms=60000",
            "exec ottla topic alter t --config retention.ms=1000",
            "ottla group reset-offsets g -t t --to-latest --execute",
            "ottla quota remove producer_byte_rate --user u",
            "ottla topic delete t 2> /dev/null",
        ] {
            assert!(!user.ok(&in_script("n", script)).contains("[y/N]"), "{script}");
        }
    });
}

#[test]
#[cfg(target_os = "linux")]
fn a_terminal_is_asked_before_destructive_sql() {
    if !crate::support::is_installed("script") {
        return;
    }
    Runtime::new(2).unwrap().block_on(async {
        let user = User::new();
        let _node = secured(&user).await;
        user.ok("ottla profile use a");
        let typed = |answer: &str, flags: &str, statements: &str| {
            fs::write_atomically(user.0.path().join("q.sql"), statements).unwrap();
            at_shell(answer, &format!("ottla sql -f q.sql -d name=sales {flags} > log 2>&1"))
        };
        let create = "CREATE STREAM sales (n INT) WITH (KAFKA_TOPIC='sales', PARTITIONS=1, VALUE_FORMAT='JSON');";
        let delete = "SHOW STREAMS; /* old */ drop stream ${name} delete\ntopic;";
        user.ok(&typed("n", "", &format!("{create} DROP STREAM sales; {create}")));
        for (statements, shown) in [
            (delete, "SALES"),
            ("TERMINATE ALL;", "ALL"),
            ("DROP CONNECTOR c;", "CONNECTOR"),
            ("drop materialized view ${name};", "DROP MATERIALIZED VIEW SALES"),
        ] {
            user.fails(&typed("n", "", statements), shown);
            assert!(user.ok("cat log").contains("were not run"), "{statements}");
        }
        assert!(user.ok("ottla topic list").contains("sales"));
        user.ok(&typed("y", "", delete));
        assert!(!user.ok("ottla topic list").contains("sales"));
        user.ok(&typed("n", "--yes", "DROP STREAM IF EXISTS sales DELETE TOPIC;"));
        user.ok("ottla sql -f q.sql");
        user.ok(&in_script("n", "ottla sql -f q.sql"));
    });
}
