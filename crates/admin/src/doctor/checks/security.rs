//! Listeners that anybody may use, and passwords that anybody may read.

use super::super::facts::{Facts, Node, broker};
use super::super::finding::Finding;
use super::addresses::{is_loopback, parts};
use crate::security::{STALE_LOGIN, new_account};

pub(super) fn check(facts: &Facts) -> Vec<Finding> {
    let of_nodes = facts.nodes.iter().flat_map(|node| [without_authorizer(node), readable_passwords(node)]);
    of_nodes.flatten().chain(failures(facts)).chain(logins(facts)).collect()
}

/// Brokers whose password is outdated, or belongs to the person who runs the checks.
fn logins(facts: &Facts) -> impl Iterator<Item = Finding> {
    facts.logins.iter().filter_map(|(id, login)| {
        let (on, user) = ([broker(*id)], &login.user);
        let finding = if login.is_valid {
            facts.user.as_ref().filter(|own| *own == user)?;
            Finding::warning("shared-account", on, format!("the broker logs in with your account, {user}"))
        } else {
            Finding::serious("broker-login", on, format!("the broker's password for {user} is no longer valid"))
        };
        let steps = new_account(facts.dynamic_logins.get(id).map(String::as_str));
        Some(finding.because(STALE_LOGIN).remedy("to give the brokers another account", steps))
    })
}

/// Failures that brokers report in their metrics.
fn failures(facts: &Facts) -> impl Iterator<Item = Finding> {
    let search = "find the cause in the broker's log, under";
    let audit = facts.flagged("ottla_audit_log_failing").map(move |on| {
        Finding::serious("audit-log", on, "the audit log cannot be written")
            .because("A restart loses the events that are waiting in memory.")
            .remedy(search, "audit_log_failing")
    });
    let keys = facts.flagged("ottla_oauthbearer_keys_missing").map(move |on| {
        Finding::serious("identity-provider", on, "the broker has no keys of the identity provider")
            .because("It rejects all tokens.")
            .remedy(search, "keys_unavailable")
    });
    audit.chain(keys)
}

/// Names of the listeners that other machines reach, with their security protocols.
fn open_listeners(node: &Node) -> Vec<(&str, String)> {
    let map = node.config.list("listener.security.protocol.map");
    let protocol = |name: &str| {
        let mapped = map.iter().filter_map(|pair| pair.split_once(':')).find(|(of, _)| of.eq_ignore_ascii_case(name));
        mapped.map_or(name, |(_, protocol)| protocol).to_ascii_uppercase()
    };
    let listeners = node.config.list("listeners").into_iter().filter_map(parts);
    listeners.filter(|(_, (host, _))| !is_loopback(host)).map(|(name, _)| (name, protocol(name))).collect()
}

fn without_authorizer(node: &Node) -> Option<Finding> {
    let listeners = open_listeners(node);
    if listeners.is_empty() || node.config.get("authorizer.class.name").is_some() {
        return None;
    }
    let names = listeners.iter().map(|(name, _)| *name).collect::<Vec<_>>().join(", ");
    let seen = format!("no authorizer, and the listeners {names} accept remote connections");
    let finding = Finding::warning("no-authorizer", [node.source.name()], seen)
        .because("Anyone who can reach the port can read, write and delete all topics, and change the cluster.");
    Some(
        finding.set(
            "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer\nsuper.users=User:admin",
        ),
    )
}

fn readable_passwords(node: &Node) -> Option<Finding> {
    let listeners = open_listeners(node);
    let (name, _) = listeners.iter().find(|(_, protocol)| protocol == "SASL_PLAINTEXT")?;
    let mechanisms = node.config.list("sasl.enabled.mechanisms");
    let finding = mechanisms.contains(&"PLAIN").then(|| {
        let seen = format!("listener {name} accepts PLAIN passwords without TLS");
        Finding::warning("readable-passwords", [node.source.name()], seen)
    })?;
    let why = "Anyone who can capture network traffic can read them.";
    Some(finding.because(why).set("sasl.enabled.mechanisms=SCRAM-SHA-512"))
}

#[cfg(test)]
mod tests {
    use super::super::super::facts::Source;
    use super::super::{node, told};
    use super::*;

    fn found(properties: &[(&str, &str)]) -> String {
        told(&check(&Facts { nodes: vec![node(Source::Broker(1), properties)], ..Facts::default() })).join(", ")
    }

    #[test]
    fn an_open_listener_wants_an_authorizer() {
        let open = ("listeners", "PLAINTEXT://:9092,CONTROLLER://localhost:9093");
        assert_eq!(found(&[open]), "warning no-authorizer on broker 1");
        assert_eq!(found(&[open, ("authorizer.class.name", "x.StandardAuthorizer")]), "");
        assert_eq!(found(&[("listeners", "PLAINTEXT://127.0.0.1:9092,CONTROLLER://[::1]:9093")]), "");
    }

    #[test]
    fn failures_name_their_broker() {
        let flags = [(1, "ottla_oauthbearer_keys_missing"), (2, "ottla_audit_log_failing"), (3, "another_metric")];
        let facts = Facts { flags: flags.map(|(id, name)| (id, [name.to_owned()].into())).into(), ..Facts::default() };
        assert_eq!(told(&check(&facts)), ["serious audit-log on broker 2", "serious identity-provider on broker 1"]);
    }

    #[test]
    fn passwords_want_tls() {
        let properties = |protocol| {
            [
                ("listeners", "CLIENTS://:9092"),
                ("listener.security.protocol.map", protocol),
                ("authorizer.class.name", "x"),
                ("sasl.enabled.mechanisms", "PLAIN,SCRAM-SHA-256"),
            ]
        };
        assert_eq!(found(&properties("CLIENTS:SASL_PLAINTEXT")), "warning readable-passwords on broker 1");
        assert_eq!(found(&properties("CLIENTS:SASL_SSL")), "");
    }
}
