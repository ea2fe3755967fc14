//! Our authorizer and Apache Kafka's StandardAuthorizer decide alike, for thousands of random ACLs and requests.

use std::fmt::Write as _;
use std::io::Write as _;
use std::net::IpAddr;
use std::process::{Command, Stdio};
use std::sync::Arc;

use ottla_broker::security::Principal;
use ottla_broker::security::authorizer::{Authorizer, Operation, Requester, Resource};
use ottla_broker::security::standard_authorizer::StandardAuthorizer;
use ottla_metadata::MetadataLoader;
use ottla_metadata::config::{BrokerConfig, Settings};
use ottla_metadata::records::AccessControlEntryRecord;
use ottla_protocol::Uuid;
use ottla_protocol::acl::CLUSTER_NAME;

use crate::kafka;

const PROGRAM: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../compat/java/authorizer/Decisions.java");
const RULE_SETS: usize = 2_000;
const REQUESTS: usize = 30;

const PRINCIPALS: [&str; 6] = ["User:a", "User:ab", "User:*", "Group:a", "User:a:b", "User:CN=x,O=y"];
/// Principals of requests. Kafka's authorizer fails for `User:*`.
const CLIENTS: [&str; 5] = ["User:a", "User:ab", "Group:a", "User:a:b", "User:CN=x,O=y"];
const NAMES: [&str; 11] = ["a", "ab", "abc", "abd", "ac", "b", "bc", "*", "hardcode", "hard", "日本"];
const ADDRESSES: [&str; 4] = ["10.0.0.1", "10.0.0.2", "0:0:0:0:0:0:0:1", "2001:db8:0:0:0:0:0:7"];
const RANGES: [&str; 6] = ["10.0.0.0/8", "010.0.0.3/31", "0.0.0.0/0", "::/0", "2001:DB8::/32", "10.0.0.1/33"];
const SUPER_USERS: [&str; 3] = ["", "User:a", "User:CN=x,O=y; User:ab"];

/// A small generator (SplitMix64): its numbers are the same in every run.
pub(crate) struct Numbers(pub(crate) u64);

impl Numbers {
    pub(crate) fn below(&mut self, end: usize) -> usize {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut n = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        n = (n ^ (n >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        usize::try_from((n ^ (n >> 31)) % end as u64).unwrap_or(0)
    }

    pub(crate) fn one_of<'a>(&mut self, of: &[&'a str]) -> &'a str {
        of[self.below(of.len())]
    }
}

fn acl(numbers: &mut Numbers, id: u8) -> AccessControlEntryRecord {
    let hosts = [&ADDRESSES[..], &RANGES, &["*", "*", "*", "*", "[::1]", "localhost"]].concat();
    let operations: [i8; 8] = [2, 3, 4, 7, 8, 10, 11, 12];
    AccessControlEntryRecord {
        id: Uuid([id + 1; 16]),
        resource_type: i8::try_from(2 + numbers.below(2)).unwrap_or(2),
        resource_name: numbers.one_of(&NAMES).into(),
        pattern_type: i8::try_from(3 + numbers.below(2)).unwrap_or(3),
        principal: numbers.one_of(&PRINCIPALS).into(),
        host: numbers.one_of(&hosts).into(),
        operation: operations[numbers.below(operations.len())],
        permission_type: if numbers.below(4) == 0 { 2 } else { 3 },
    }
}

/// The rules and requests for Kafka, and our decisions about them.
#[derive(Default)]
struct Comparison {
    input: String,
    ours: String,
    /// What each decision is about.
    asked: Vec<String>,
}

impl Comparison {
    fn add_rules(&mut self, numbers: &mut Numbers) {
        let super_users = numbers.one_of(&SUPER_USERS);
        let allow_everyone = numbers.one_of(&["true", "false"]);
        let mut settings = Settings::first_run();
        let class = "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer";
        settings.add_flag(class).expect("a property");
        settings.add_flag(&format!("super.users={super_users}")).expect("a property");
        settings.add_flag(&format!("allow.everyone.if.no.acl.found={allow_everyone}")).expect("a property");
        let (config, _) = BrokerConfig::from_settings(&settings).expect("a configuration");
        let authorizer = Arc::new(StandardAuthorizer::new(&config).expect("principals"));
        authorizer.complete_load();
        let loader = MetadataLoader::new();
        loader.add_publisher(Arc::clone(&authorizer) as _);
        // Kafka's authorizer does not take an ACL twice.
        let mut acls: Vec<AccessControlEntryRecord> = Vec::new();
        for id in 0..numbers.below(9) {
            let new = acl(numbers, u8::try_from(id).unwrap_or(0));
            if acls.iter().all(|old| AccessControlEntryRecord { id: new.id, ..old.clone() } != new) {
                acls.push(new);
            }
        }
        let mut rules = format!("rules\t{super_users}\t{allow_everyone}\n");
        for acl in &acls {
            let (kind, name, pattern) = (acl.resource_type, &acl.resource_name, acl.pattern_type);
            let (principal, host, operation) = (&acl.principal, &acl.host, acl.operation);
            let permission = acl.permission_type;
            writeln!(rules, "acl\t{kind}\t{name}\t{pattern}\t{principal}\t{host}\t{operation}\t{permission}")
                .expect("writes");
        }
        loader.load_snapshot(1, 1, acls.into_iter().map(Into::into)).expect("loads");
        self.input.push_str(&rules);
        for _ in 0..REQUESTS {
            self.add_request(numbers, &*authorizer, &rules);
        }
    }

    fn add_request(&mut self, numbers: &mut Numbers, authorizer: &dyn Authorizer, rules: &str) {
        let (principal, address) = (numbers.one_of(&CLIENTS), numbers.one_of(&ADDRESSES));
        let operations = [Operation::Read, Operation::Write, Operation::Describe, Operation::DescribeConfigs];
        let operation = operations[numbers.below(operations.len())];
        let name = numbers.one_of(&NAMES);
        let resource = [Resource::Topic(name), Resource::Group(name), Resource::Cluster][numbers.below(3)];
        let parsed: Principal = principal.parse().expect("a principal");
        let requester = Requester { principal: &parsed, address: address.parse::<IpAddr>().expect("an address") };
        let is_for_any = numbers.below(5) == 0;
        let (line, allowed) = if is_for_any {
            let line = format!("any\t{principal}\t{address}\t{}\t2", Operation::Write.code());
            (line, authorizer.allows_any_topic(requester, Operation::Write))
        } else {
            let (kind, name) = (resource.kind().code(), resource.name());
            let line = format!("ask\t{principal}\t{address}\t{}\t{kind}\t{name}", operation.code());
            (line, authorizer.allows(requester, operation, resource))
        };
        self.input.push_str(&line);
        self.input.push('\n');
        self.ours.push(if allowed { '1' } else { '0' });
        self.asked.push(format!("{rules}{line}"));
    }
}

/// Runs the Java program with this input.
fn kafkas_decisions(home: &std::path::Path, input: String) -> String {
    let mut command = Command::new("java");
    command.args(["-Xmx512M", "-cp"]).arg(home.join("server/*")).arg(PROGRAM);
    let mut java = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().expect("java runs");
    let mut stdin = java.stdin.take().expect("a pipe");
    stdin.write_all(input.as_bytes()).expect("the program reads");
    drop(stdin);
    let output = java.wait_with_output().expect("java ends");
    let text = String::from_utf8(output.stdout).expect("text");
    // Log lines precede the decisions.
    text.lines().last().unwrap_or_default().to_owned()
}

#[test]
#[ignore = "deep: starts a JVM"]
fn decisions_are_those_of_apache_kafka() {
    let Some(home) = kafka::server("the comparison with Kafka's StandardAuthorizer") else { return };
    let (mut numbers, mut comparison) = (Numbers(7), Comparison::default());
    for _ in 0..RULE_SETS {
        comparison.add_rules(&mut numbers);
    }
    assert!(comparison.ours.contains('0') && comparison.ours.contains('1') && CLUSTER_NAME == "kafka-cluster");
    let kafkas = kafkas_decisions(&home, comparison.input);
    assert_eq!(kafkas.len(), RULE_SETS * REQUESTS);
    for ((ours, kafkas), asked) in comparison.ours.chars().zip(kafkas.chars()).zip(&comparison.asked) {
        assert_eq!(ours, kafkas, "ours and Kafka's decision about\n{asked}");
    }
}
