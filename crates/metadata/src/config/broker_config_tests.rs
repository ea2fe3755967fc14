use super::*;
use crate::config::listeners::SecurityProtocol;

/// Kafka 4.4's `config/server.properties` without comments.
const SHIPPED: &str = "\
process.roles=broker,controller
node.id=1
controller.quorum.bootstrap.servers=localhost:9093
listeners=PLAINTEXT://:9092,CONTROLLER://:9093
inter.broker.listener.name=PLAINTEXT
advertised.listeners=PLAINTEXT://localhost:9092,CONTROLLER://localhost:9093
controller.listener.names=CONTROLLER
listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,SSL:SSL,SASL_PLAINTEXT:SASL_PLAINTEXT,SASL_SSL:SASL_SSL
num.network.threads=3
num.io.threads=8
socket.send.buffer.bytes=102400
socket.receive.buffer.bytes=102400
socket.request.max.bytes=104857600
log.dirs=/tmp/kraft-combined-logs
num.partitions=1
num.recovery.threads.per.data.dir=1
offsets.topic.replication.factor=1
share.coordinator.state.topic.replication.factor=1
share.coordinator.state.topic.min.isr=1
transaction.state.log.replication.factor=1
transaction.state.log.min.isr=1
log.retention.hours=168
log.segment.bytes=1073741824
log.retention.check.interval.ms=300000
";

fn with(base: &str, changes: &[(&str, &str)]) -> Settings {
    let mut settings = Settings::empty();
    settings.add_file("server.properties", base.as_bytes()).unwrap();
    for (key, value) in changes {
        settings.add_flag(&format!("{key}={value}")).unwrap();
    }
    settings
}

/// Applies changes to the shipped file. Returns the problems that prevent the start.
fn refused(changes: &[(&str, &str)]) -> String {
    BrokerConfig::from_settings(&with(SHIPPED, changes)).unwrap_err().to_string()
}

fn accepted(changes: &[(&str, &str)]) -> (BrokerConfig, Vec<String>) {
    BrokerConfig::from_settings(&with(SHIPPED, changes)).unwrap()
}

#[test]
fn worker_threads_follow_the_cpus_within_explicit_settings() {
    let with_memory = |lines: &str, memory_bytes| {
        let file = SHIPPED.replace("num.network.threads=3\nnum.io.threads=8", lines);
        let (config, _) = BrokerConfig::from_settings(&with(&file, &[])).unwrap();
        [1, 8, 32, 192].map(|cpus| config.worker_threads(cpus, memory_bytes))
    };
    assert_eq!(with_memory("", None), [3, 8, 8, 8]);
    assert_eq!(with_memory("", Some(1 << 30)), [3, 8, 8, 8]);
    let workers = |lines| with_memory(lines, Some(32 << 30));
    assert_eq!(workers(""), [3, 8, 32, 64]);
    assert_eq!(workers("num.network.threads=3\nnum.io.threads=8"), [3, 8, 11, 11]);
    assert_eq!(workers("num.io.threads=16"), [3, 8, 19, 19]);
    assert_eq!(workers("num.network.threads=2"), [2; 4]);
    assert_eq!(workers("num.network.threads=100"), [100; 4]);
}

/// The map was asked for first, and the names of the controller's listeners only once it was there.
#[test]
fn a_missing_name_of_the_controllers_listener_is_the_only_problem() {
    let file = "process.roles=broker,controller\nnode.id=1\ncontroller.quorum.voters=1@localhost:9093\n\
                listeners=PLAINTEXT://localhost:9092,CONTROLLER://localhost:9093\nlog.dirs=/a\n";
    let refused = BrokerConfig::from_settings(&with(file, &[])).unwrap_err();
    assert_eq!(refused.problems, ["`controller.listener.names` is missing: set controller.listener.names=CONTROLLER"]);
}

#[test]
fn kafkas_shipped_file_starts_without_a_warning() {
    let (config, warnings) = accepted(&[]);
    assert_eq!(config.node_id, 1);
    assert_eq!(config.log_dirs, ["/tmp/kraft-combined-logs"]);
    assert_eq!(config.metadata_log_dir, "/tmp/kraft-combined-logs");
    let kind = QuorumKind::Dynamic { bootstrap_servers: vec![Address { host: "localhost".into(), port: 9093 }] };
    assert_eq!(config.quorum, kind);
    let client = config.broker_listeners().next().unwrap();
    assert_eq!((client.bind.to_string(), client.advertised.to_string()), (":9092".into(), "localhost:9092".into()));
    assert_eq!(warnings, [""; 0]);
}

#[test]
fn a_first_run_needs_nothing() {
    let (config, warnings) = BrokerConfig::from_settings(&Settings::first_run()).unwrap();
    assert_eq!(warnings, [""; 0]);
    assert_eq!(config.log_dirs, ["./ottla-data"]);
    assert_eq!(config.group_initial_rebalance_delay_ms, 0);
    assert_eq!(config.offsets_topic_replication_factor, 1);
    let shown: Vec<_> = config.listeners.iter().map(|l| (l.name.as_str(), l.advertised.to_string())).collect();
    assert_eq!(shown, [("PLAINTEXT", "127.0.0.1:9092".into()), ("CONTROLLER", "127.0.0.1:9093".into())]);
}

#[test]
fn a_first_run_can_be_moved_by_flags() {
    let mut settings = Settings::first_run();
    settings.add_flag("listeners=PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:0").unwrap();
    settings.add_flag("log.dirs=/data").unwrap();
    let (config, _) = BrokerConfig::from_settings(&settings).unwrap();
    assert_eq!(config.log_dirs, ["/data"]);
    let here = Address { host: "127.0.0.1".into(), port: 0 };
    assert_eq!(config.quorum, QuorumKind::Dynamic { bootstrap_servers: vec![here] });
}

#[test]
fn voters_and_roles_must_fit_together() {
    let voters = "controller.quorum.voters";
    let (config, _) = accepted(&[(voters, "1@a:9093,2@b:9093")]);
    assert!(matches!(config.quorum, QuorumKind::Static { voters } if voters.len() == 2));
    assert!(refused(&[(voters, "2@localhost:9093")]).contains("a controller must be a voter: add 1@HOST:PORT"));
    assert!(refused(&[(voters, "1@a:9093,1@b:9093")]).contains("voter 1 is listed twice"));
    assert!(refused(&[(voters, "localhost:9093")]).contains("is not id@host:port"));
    let servers = "controller.quorum.bootstrap.servers";
    let (config, _) = accepted(&[(servers, "a:9093,b:9093")]);
    assert!(matches!(config.quorum, QuorumKind::Dynamic { bootstrap_servers } if bootstrap_servers.len() == 2));
    assert!(refused(&[(servers, "localhost")]).contains("is not host:port"));
}

/// As `KafkaConfig` of Apache Kafka checks them.
#[test]
fn each_role_has_its_listeners() {
    let broker = [
        ("process.roles", "broker"),
        ("listeners", "PLAINTEXT://:9092"),
        ("advertised.listeners", "PLAINTEXT://b:9092"),
        ("controller.quorum.voters", "2@c:9093"),
    ];
    let (config, warnings) = accepted(&[&broker[..], &[("default.replication.factor", "3")]].concat());
    assert_eq!(config.roles, Roles { broker: true, controller: false });
    assert!(config.controller_listeners().next().is_none());
    assert!(!warnings.iter().any(|w| w.contains("one node")), "{warnings:?}");
    assert!(
        refused(&[("process.roles", "broker")]).contains("only a node with the controller role can have this listener")
    );
    let own = [&broker[..], &[("controller.quorum.voters", "1@c:9093")]].concat();
    assert!(refused(&own).contains("includes this node (1), which is not a controller"));

    let controller = [
        ("process.roles", "controller"),
        ("listeners", "CONTROLLER://:9093"),
        ("advertised.listeners", "CONTROLLER://c:9093"),
    ];
    let (config, _) = accepted(&controller);
    assert_eq!(config.roles, Roles { broker: false, controller: true });
    assert!(config.broker_listeners().next().is_none());
    assert!(
        refused(&[("process.roles", "controller")]).contains("a node without the broker role does not serve clients")
    );
}

#[test]
fn settings_that_must_not_be_ignored_are_refused() {
    for (key, value, part) in [
        ("ssl.engine.factory.class", "x.Factory", "Java class; remove the property to run without it"),
        ("authorizer.class.name", "com.example.Authorizer", "set authorizer.class.name=org.apache.kafka.metadata"),
        ("super.users", "User:a;admin", "`admin` is not a principal: use User:admin"),
        ("early.start.listeners", "OTHER", "OTHER is not in `listeners`"),
        ("remote.log.storage.system.enable", "true", "requires `remote.log.storage.manager.class.name`"),
        ("listener.name.plaintext.plain.sasl.login.class", "x.Login", "cannot load a Java class"),
        ("listener.name.plaintext.principal.builder.class", "x.Builder", "cannot load a Java class"),
        ("create.topic.policy.class.name", "x.Policy", "remove the property and set a topic policy"),
    ] {
        let problems = refused(&[(key, value)]);
        assert!(problems.starts_with("--set: ") && problems.contains(part), "{key}: {problems}");
    }
    let rest = [("ottla.rest.listener", "127.0.0.1:1"), ("ottla.rest.listener.authentication.method", "BASIC")];
    assert!(refused(&rest).contains("requires users: specify a user file in ottla.rest.listener.java.security"));
    let roles = ("ottla.rest.listener.authentication.roles", "admin");
    assert!(refused(&[rest[0], rest[1], roles]).contains("cluster users have no roles"));
    let inside = refused(&[("log.dirs", "/data/log"), ("ottla.sql.state.dir", "/data/log/sql")]);
    assert!(inside.contains("Set ottla.sql.state.dir=/data/log-sql"), "{inside}");
    accepted(&[("log.dirs", "/data/log"), ("ottla.sql.state.dir", "/data/log-sql")]);
    let wrong = refused(&[("listener.name.plaintext.ssl.client.auth", "maybe")]);
    assert!(wrong.contains("Invalid value maybe for configuration ssl.client.auth"), "{wrong}");
    // Default values are accepted.
    accepted(&[("ssl.client.auth", "none"), ("authorizer.class.name", ""), ("compression.type", "producer")]);
    let builder = "org.apache.kafka.common.security.authenticator.DefaultKafkaPrincipalBuilder";
    accepted(&[("listener.name.plaintext.principal.builder.class", builder)]);
}

#[test]
fn listeners_must_fit_together() {
    for (changes, part) in [
        (
            &[("listeners", "CLIENT://h:9092,CONTROLLER://:9093")][..],
            "does not include listener CLIENT: add CLIENT:PLAINTEXT",
        ),
        (&[("listeners", "PLAINTEXT://:9092")], "CONTROLLER is not in `listeners`: add CONTROLLER://localhost:9093"),
        (&[("listeners", "CONTROLLER://:9093")], "has no listener for clients"),
        (&[("listeners", "PLAINTEXT://:9093,CONTROLLER://:9093")], "each listener must have a unique port"),
        (&[("listeners", "PLAINTEXT:9092,CONTROLLER://:9093")], "`PLAINTEXT:9092` is not NAME://host:port"),
        (&[("advertised.listeners", "PLAINTEXT://0.0.0.0:9092")], "clients cannot connect to 0.0.0.0:9092"),
        (&[("advertised.listeners", "OTHER://h:9092")], "OTHER is not in `listeners`"),
        (&[("inter.broker.listener.name", "CONTROLLER")], "CONTROLLER is not a broker listener"),
        (&[("controller.listener.names", "")], "`controller.listener.names` is missing"),
    ] {
        let problems = refused(changes);
        assert!(problems.contains(part), "{changes:?}: {problems}");
    }
    let custom = [
        ("listeners", "CLIENT://h:9092,CONTROLLER://:9093"),
        ("advertised.listeners", "CLIENT://h:19092"),
        ("listener.security.protocol.map", "CLIENT:PLAINTEXT,CONTROLLER:PLAINTEXT"),
        ("inter.broker.listener.name", "client"),
    ];
    let (config, _) = accepted(&custom);
    let client = config.broker_listeners().next().unwrap();
    assert_eq!((client.name.as_str(), client.protocol), ("CLIENT", SecurityProtocol::Plaintext));
    assert_eq!((client.bind.port, client.advertised.port), (9092, 19092));
    assert_eq!(config.inter_broker_listener_name, "CLIENT");
}

#[test]
fn the_last_advertised_address_of_a_listener_applies() {
    let (config, _) =
        accepted(&[("advertised.listeners", "PLAINTEXT://a:1,PLAINTEXT://b:+2,CONTROLLER://localhost:9093")]);
    assert_eq!(config.broker_listeners().next().unwrap().advertised.to_string(), "b:2");
}

#[test]
fn listener_names_are_unique_and_hosts_are_valid() {
    for key in ["listeners", "advertised.listeners"] {
        let with_controller = |value: &str| format!("{value},CONTROLLER://localhost:9093");
        for (value, part) in [
            ("PLAINTEXT://a:1,PLAINTEXT://b:2", "PLAINTEXT is listed twice"),
            ("PLAINTEXT://a:1,plaintext://a:1", "PLAINTEXT is listed twice"),
            ("PLAINTEXT://a:1,CONTROLLER://a:2", "CONTROLLER is listed twice"),
            ("PLAINTEXT://0@localhost:9092,PLAINTEXT://1@localhost:9094", "cannot contain '@'"),
            ("PLAINTEXT://a b:1", "cannot contain ' '"),
            ("PLAINTEXT://ä:1", "cannot contain 'ä'"),
        ] {
            let value = with_controller(value);
            let changes = [(key, value.as_str())];
            let messages = if key == "listeners" { refused(&changes) } else { accepted(&changes).1.concat() };
            assert!(messages.contains(part) && messages.contains(key), "{key}={value}: {messages}");
        }
        assert!(refused(&[(key, with_controller("PLAINTEXT://http://a:1").as_str())]).contains("cannot contain '/'"));
        for (value, host) in [
            ("PLAINTEXT://a:1,PLAINTEXT://a:1", "a"),
            ("PLAINTEXT://a_b-c.d:1", "a_b-c.d"),
            ("PLAINTEXT://[fe80::1%eth0]:1", "fe80::1%eth0"),
            ("PLAINTEXT://::1:1", "::1"),
        ] {
            let (config, _) = accepted(&[(key, with_controller(value).as_str())]);
            let addresses = config.broker_listeners().map(|l| if key == "listeners" { &l.bind } else { &l.advertised });
            assert_eq!(addresses.map(|address| address.host.as_str()).collect::<Vec<_>>(), [host]);
        }
    }
}

#[test]
fn a_listener_without_a_security_protocol_causes_no_other_problem() {
    let text = "process.roles=broker,controller\nnode.id=1\ncontroller.quorum.bootstrap.servers=localhost:9093\n\
                listeners=CLIENTS://127.0.0.1:9092,CONTROLLER://127.0.0.1:9093\n\
                advertised.listeners=CLIENTS://127.0.0.1:9092\ncontroller.listener.names=CONTROLLER\n\
                inter.broker.listener.name=CLIENTS\n";
    let problems = BrokerConfig::from_settings(&with(text, &[])).unwrap_err().problems;
    let remedy = "listener.security.protocol.map=CLIENTS:PLAINTEXT,CONTROLLER:PLAINTEXT";
    assert_eq!(problems, [format!("`listener.security.protocol.map` does not include listener CLIENTS: set {remedy}")]);
    let (key, value) = remedy.split_once('=').unwrap();
    assert!(BrokerConfig::from_settings(&with(text, &[(key, value)])).is_ok());
}

#[test]
fn an_advertised_listener_without_a_host_has_the_name_of_this_machine() {
    let (config, _) = accepted(&[("advertised.listeners", "PLAINTEXT://:19092")]);
    let advertised = &config.broker_listeners().next().unwrap().advertised;
    assert!(advertised.is_wildcard() && advertised.port == 19092, "{advertised:?}");
}

#[test]
fn all_problems_are_reported_at_once_with_their_place() {
    let text = "node.id=x\nlisteners=PLAINTEXT://:9092,CONTROLLER://:9093\ncontroller.listener.names=CONTROLLER\n\
                num.partitions=0\n";
    let problems = BrokerConfig::from_settings(&with(text, &[])).unwrap_err().problems;
    for part in [
        "server.properties:1: Invalid value x for configuration node.id",
        "server.properties:4: Invalid value 0 for configuration num.partitions: Value must be at least 1",
        "`process.roles` is missing: set process.roles=broker,controller",
        "`controller.quorum.bootstrap.servers` is missing",
    ] {
        assert!(problems.iter().any(|p| p.contains(part)), "{part}: {problems:?}");
    }
}

#[test]
fn numbers_must_fit_together() {
    assert!(refused(&[("log.retention.ms", "0")]).contains("it must be -1 (unlimited) or at least 1"));
    assert!(refused(&[("queued.max.request.bytes", "1000")]).contains("must be at least `socket.request.max.bytes`"));
    assert!(refused(&[("group.min.session.timeout.ms", "2000000")]).contains("must not exceed"));
    let (_, warnings) = accepted(&[("broker.heartbeat.interval.ms", "5000")]);
    assert!(warnings.iter().any(|w| w.contains("one late heartbeat fences the broker")), "{warnings:?}");
    assert!(refused(&[("broker.id", "7")]).contains("remove `broker.id`"));
    assert!(refused(&[("log.dirs", "/a,/a")]).contains("a directory is listed twice"));
}

#[test]
fn a_replication_factor_above_one_is_warned_about_with_the_remedy() {
    let (_, warnings) = accepted(&[("offsets.topic.replication.factor", "3"), ("default.replication.factor", "2")]);
    let told = |part: &str| warnings.iter().any(|w| w.contains(part));
    assert!(told("set offsets.topic.replication.factor=1"), "{warnings:?}");
    assert!(told("set default.replication.factor=1"), "{warnings:?}");
    // A topic with one replica accepts writes with acks=all, whatever the minimum is.
    assert_eq!(accepted(&[("min.insync.replicas", "2")]).1, accepted(&[]).1);
}

#[test]
fn unknown_properties_are_warned_about_with_the_nearest_name() {
    let mut settings = with(SHIPPED, &[]);
    settings.add_file("more.properties", b"num.partition=3\nzookeeper.connect=z:2181\n").unwrap();
    settings.add_file("policy.properties", b"ottla.policy.shop.prefix=shop.\n").unwrap();
    let (_, warnings) = BrokerConfig::from_settings(&settings).unwrap();
    let told = |part: &str| warnings.iter().any(|w| w.contains(part));
    assert!(told("more.properties:1: ignoring unknown property `num.partition`; did you mean `num.partitions`?"));
    assert!(told("more.properties:2: ignoring unknown property `zookeeper.connect`"), "{warnings:?}");
    assert!(told("policy.properties:1: ignoring `ottla.policy.shop.prefix`: a topic policy is enforced only if"));
}

#[test]
fn properties_that_would_leave_an_http_server_open_are_refused() {
    const KEY: &str = "ottla.http.listener";
    let store = ("ottla.http.listener.ssl.keystore.location", "a.p12");
    let realm = ("ottla.http.listener.authentication.realm", "People");
    let method = ("ottla.http.listener.authentication.method", "basic");
    let users = ("ottla.http.listener.java.security.auth.login.config", "login.conf");
    let sentence = refused(&[(KEY, ":8080"), store]);
    assert!(sentence.contains("ssl.keystore.location` has no effect: set ottla.http.listener=https://"), "{sentence}");
    let sentence = refused(&[(KEY, "https://:8080"), store, realm]);
    assert!(sentence.contains("set ottla.http.listener.authentication.method=BASIC"), "{sentence}");
    let sentence = refused(&[(KEY, "ftp://:8080")]);
    assert!(sentence.contains("such as 127.0.0.1:8080"), "{sentence}");
    let plain = ("ottla.http.listener.ssl.client.auth", "none");
    for accepts in
        [&[(KEY, "https://:8080"), store, realm, method, users][..], &[(KEY, ":8080"), realm, method, users, plain]]
    {
        assert_eq!(accepted(accepts).1, [""; 0]);
    }
}
