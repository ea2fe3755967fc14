//! Advertised addresses: can clients use what brokers tell them?

use std::collections::BTreeMap;
use std::net::IpAddr;

use super::super::facts::{Broker, Facts, Node, Reach, broker};
use super::super::finding::Finding;

const WHY: &str = "After bootstrapping, clients connect to each broker's advertised address. If it is unreachable, they cannot \
     read or write the partitions that the broker leads.";

pub(super) fn check(facts: &Facts) -> Vec<Finding> {
    let mut findings: Vec<Finding> = facts.brokers.iter().filter_map(|b| of_broker(facts, b)).collect();
    findings.extend(shared_addresses(&facts.brokers));
    findings.extend(facts.nodes.iter().flat_map(of_listeners));
    findings
}

fn of_broker(facts: &Facts, b: &Broker) -> Option<Finding> {
    let address = format!("{}:{}", b.host, b.port);
    let serious = |seen: String| Finding::serious("advertised-address", [broker(b.id)], seen).because(WHY);
    let advertise = |host: &str| format!("advertised.listeners=PLAINTEXT://{host}:{}", b.port);
    if b.is_fenced {
        return Some(fenced(facts, b.id));
    }
    // The missing majority is told with the nodes that do not run.
    if b.reach != Reach::Reached && facts.lost_majority.as_ref().is_some_and(|lost| lost.lacks(b.id)) {
        return None;
    }
    if is_wildcard(&b.host) {
        let seen = format!("{address} is advertised, but is not a routable address");
        return Some(serious(seen).set(advertise("NAME_OF_THIS_HOST")));
    }
    if is_loopback(&b.host) && !facts.is_local {
        let seen = format!("{address} is advertised, so each client connects to its own machine");
        return Some(serious(seen).set(advertise("NAME_OF_THIS_HOST")));
    }
    Some(match &b.reach {
        Reach::Reached => return None,
        Reach::UnknownName => {
            serious(format!("{address} is advertised, but {} cannot be resolved from this machine", b.host))
                .set(advertise("NAME_THAT_CLIENTS_KNOW"))
        }
        Reach::Refused(cause) => serious(format!("{address} is advertised, but refuses connections: {cause}"))
            .remedy("on the broker, compare it with the listening addresses", "ss -ltnp"),
        Reach::Silent => serious(format!("{address} is advertised, but is not responding")).remedy(
            "look for max_connections_reached or request_memory_exhausted in its log, or check from here for a firewall or routing problem",
            format!("nc -vz -w 3 {} {}", b.host, b.port),
        ),
        Reach::Failed(cause) => serious(format!("{address} is advertised, but the connection fails: {cause}"))
            .remedy("on the broker, check the log", super::NODE_LOG),
        Reach::OtherBroker(cause) => {
            serious(format!("{address} is advertised, but belongs to a different broker: {cause}"))
                .remedy("correct DNS or the proxy, or else restart with", advertise("ADDRESS_OF_THIS_BROKER_ALONE"))
        }
    })
}

/// A broker that the controller has fenced. Without replicas it can be forgotten.
fn fenced(facts: &Facts, id: i32) -> Finding {
    let seen = "it is fenced: it is not running or cannot reach the active controller, or a disk hangs";
    let has_replicas = facts.topics.iter().flat_map(|topic| &topic.partitions).any(|p| p.replicas.contains(&id));
    let unregister = format!("ottla cluster remove {id} --execute");
    if !has_replicas {
        return Finding::warning("fenced-broker", [broker(id)], seen)
            .because(
                "It has no replicas in the topics that were checked. Topics that this user cannot list may have some.",
            )
            .remedy("start it, or unregister it if it was permanently removed", unregister);
    }
    Finding::serious("fenced-broker", [broker(id)], seen)
        .because("Its replicas are unavailable: one more failure may take partitions offline.")
        .remedy("start it, or move its replicas and unregister it if it was permanently removed", unregister)
}

/// Brokers behind one address, as of a load balancer.
fn shared_addresses(brokers: &[Broker]) -> Vec<Finding> {
    let mut by_address: BTreeMap<(&str, u16), Vec<i32>> = BTreeMap::new();
    for b in brokers.iter().filter(|b| !b.is_fenced) {
        by_address.entry((&b.host, b.port)).or_default().push(b.id);
    }
    let shared = by_address.into_iter().filter(|(_, ids)| ids.len() > 1);
    let finding = |((host, port), ids): ((&str, u16), Vec<i32>)| {
        let on = ids.iter().map(|id| broker(*id));
        Finding::serious("shared-address", on, format!("all of them advertise {host}:{port}"))
            .because(
                "A client connecting to a partition leader may reach any of these brokers and receive NOT_LEADER_OR_FOLLOWER.",
            )
            .set("advertised.listeners=PLAINTEXT://ADDRESS_OF_THIS_BROKER_ALONE:9092")
    };
    shared.map(finding).collect()
}

/// Listeners that are open to other machines and advertise this one.
fn of_listeners(node: &Node) -> Vec<Finding> {
    let advertised: BTreeMap<&str, (&str, &str)> =
        node.config.list("advertised.listeners").into_iter().filter_map(parts).collect();
    let controllers = node.config.list("controller.listener.names");
    let mut findings = Vec::new();
    for (name, (bound, port)) in node.config.list("listeners").into_iter().filter_map(parts) {
        let Some((host, _)) = advertised.get(name).filter(|_| !controllers.contains(&name)) else { continue };
        if is_loopback(host) && !is_loopback(bound) {
            let seen = format!("listener {name} accepts remote connections but advertises {host}");
            findings.push(
                Finding::warning("advertised-localhost", [node.source.name()], seen)
                    .because(
                        "Remote clients can bootstrap, but then try to connect to the broker on their own machine.",
                    )
                    .set(format!("advertised.listeners={name}://NAME_OF_THIS_HOST:{port}")),
            );
        }
    }
    findings
}

/// Name, host and port of `NAME://host:port`.
pub(super) fn parts(listener: &str) -> Option<(&str, (&str, &str))> {
    let (name, address) = listener.split_once("://")?;
    Some((name, address.rsplit_once(':')?))
}

fn ip(host: &str) -> Option<IpAddr> {
    host.trim_start_matches('[').trim_end_matches(']').parse().ok()
}

fn is_wildcard(host: &str) -> bool {
    host.is_empty() || ip(host).is_some_and(|ip| ip.is_unspecified())
}

pub(super) fn is_loopback(host: &str) -> bool {
    host.eq_ignore_ascii_case("localhost") || ip(host).is_some_and(|ip| ip.is_loopback())
}

#[cfg(test)]
mod tests {
    use super::super::super::facts::{Partition, Source, Topic};
    use super::super::{node, told};
    use super::*;

    fn at(id: i32, host: &str, reach: Reach) -> Broker {
        Broker { id, host: host.to_owned(), port: 9092, reach, ..Broker::default() }
    }

    fn seen(is_local: bool, brokers: Vec<Broker>) -> Vec<String> {
        let findings = check(&Facts { is_local, brokers, ..Facts::default() });
        assert!(findings.iter().all(|f| !f.why.is_empty() && !f.remedy.text.is_empty()), "{findings:?}");
        findings.into_iter().map(|f| f.seen).collect()
    }

    #[test]
    fn every_reason_why_a_broker_is_not_reached_has_its_sentence() {
        assert!(seen(false, vec![at(1, "a", Reach::Reached), at(2, "b", Reach::Reached)]).is_empty());
        let brokers = vec![
            at(1, "0.0.0.0", Reach::Reached),
            at(2, "localhost", Reach::Reached),
            at(3, "kafka-3", Reach::UnknownName),
            at(4, "d", Reach::Refused("refused".into())),
            at(5, "e", Reach::Silent),
            at(6, "f", Reach::Failed("TLS".into())),
            at(7, "g", Reach::OtherBroker("expected 1".into())),
            Broker { is_fenced: true, ..at(8, "h", Reach::Silent) },
        ];
        let seen = seen(false, brokers);
        let parts = [
            "not a routable address",
            "its own machine",
            "kafka-3 cannot be resolved",
            "refuses connections: refused",
            "not responding",
            "the connection fails: TLS",
            "belongs to a different broker",
            "it is fenced",
        ];
        assert_eq!(seen.len(), parts.len(), "{seen:?}");
        assert!(seen.iter().zip(parts).all(|(seen, part)| seen.contains(part)), "{seen:?}");
    }

    #[test]
    fn a_fenced_broker_without_replicas_is_not_missed() {
        let brokers = vec![Broker { is_fenced: true, ..at(3, "c", Reach::Silent) }];
        let partition = Partition { replicas: vec![1, 3], ..Partition::default() };
        let topic = Topic { partitions: vec![partition], ..Topic::default() };
        let mut facts = Facts { brokers, topics: vec![topic], ..Facts::default() };
        assert_eq!(told(&check(&facts)), ["serious fenced-broker on broker 3"]);
        facts.topics.clear();
        assert_eq!(told(&check(&facts)), ["warning fenced-broker on broker 3"]);
    }

    #[test]
    fn localhost_is_right_for_a_client_of_the_same_machine() {
        assert!(seen(true, vec![at(1, "localhost", Reach::Reached)]).is_empty());
        assert_eq!(seen(true, vec![at(1, "::", Reach::Reached)]).len(), 1);
    }

    #[test]
    fn two_brokers_with_one_address_are_found() {
        let seen =
            seen(false, vec![at(1, "lb", Reach::Reached), at(2, "lb", Reach::Reached), at(3, "c", Reach::Reached)]);
        assert_eq!(seen, ["all of them advertise lb:9092"]);
    }

    #[test]
    fn an_open_listener_that_advertises_localhost_is_found() {
        let of = |listeners: &str, advertised: &str| {
            let properties = [
                ("listeners", listeners),
                ("advertised.listeners", advertised),
                ("controller.listener.names", "CONTROLLER"),
            ];
            told(&of_listeners(&node(Source::Broker(1), &properties)))
        };
        let found =
            of("PLAINTEXT://:9092,CONTROLLER://:9093", "PLAINTEXT://localhost:9092,CONTROLLER://localhost:9093");
        assert_eq!(found, ["warning advertised-localhost on broker 1"]);
        assert!(of("PLAINTEXT://127.0.0.1:9092", "PLAINTEXT://localhost:9092").is_empty());
        assert!(of("PLAINTEXT://:9092", "PLAINTEXT://kafka:9092").is_empty());
    }
}
