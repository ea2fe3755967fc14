//! The rows of the report, each with a name that stays, so that results can be compared over commits.

mod tables;

pub use tables::{HEADLINE, README, TARGETS, UNLISTED};

use crate::workload::bounds::{
    Bounds, NONE, against, controls, figure, floors, floors_and_kafkas, kafkas, kafkas_and_figure, throughput,
};
use crate::workload::clients::Work;
use crate::workload::steady::{Condition, Generator, Steady};
use crate::workload::traffic::{ClosedLoop, LARGE, OpenLoop, Traffic};
use crate::workload::trio::Trial;
use crate::workload::{Figure, Shape, Workload};

const LZ4: &[&str] = &["linger.ms=5", "batch.size=1000000", "batch.num.messages=10000", "compression.codec=lz4"];
const ZSTD: &[&str] = &["linger.ms=5", "batch.size=1000000", "batch.num.messages=10000", "compression.codec=zstd"];
const SINGLE: &[&str] = &["linger.ms=0", "batch.num.messages=1"];
const FLUSH: &[&str] = &["linger.ms=0", "batch.num.messages=1", "max.in.flight.requests.per.connection=32"];
const VERY_LARGE: &[&str] = &["linger.ms=5", "batch.size=1000000", "queue.buffering.max.kbytes=1000000"];

/// 49 MB of values a second, in batches of 16 KB: a fixed rate, so that what is compared differs in one thing alone.
const MODERATE: OpenLoop =
    OpenLoop { connections: 10, partitions: 1, producer_ids: 0, consumers: 0, per_second: 3_000 };
/// 20 MB of values a second, in batches of 16 KB, and somebody who waits for them.
const TAIL: OpenLoop = OpenLoop { connections: 1, partitions: 1, producer_ids: 0, consumers: 1, per_second: 1_220 };

/// 10 MB of values a second, in batches of 16 KB, which three nodes write each.
const REPLICATED: Steady = Steady {
    nodes: 3,
    partitions: 1,
    replicas: 3,
    traffic: Traffic { producers: 1, per_second: 610, records: 16, size: 1_024 },
    generator: Generator::Loader,
    seconds: 5,
    is_beside_kafka: true,
    is_beside_floor: true,
    is_saturating: false,
    condition: None,
};
const OTTLA_ONLY: Steady = Steady { is_beside_kafka: false, is_beside_floor: false, ..REPLICATED };
/// Offers three nodes more than they can take on two cores.
const SATURATED: Steady = Steady {
    partitions: 48,
    traffic: Traffic { per_second: 30_000, ..TEN.traffic },
    is_beside_kafka: true,
    is_saturating: true,
    ..OTTLA_ONLY
};
/// 20 MB a second to one broker.
const BESIDE_READER: Steady = Steady {
    nodes: 1,
    partitions: 16,
    replicas: 1,
    traffic: Traffic { producers: 10, per_second: 1_220, ..REPLICATED.traffic },
    condition: Some(Condition::ColdReader(2_000_000_000)),
    ..OTTLA_ONLY
};
/// A million records a second. The batches fill Kafka's default `batch.size` of 16 KB.
const TEN: Steady = Steady {
    nodes: 10,
    partitions: 100,
    replicas: 1,
    traffic: Traffic { producers: 100, per_second: 6_900, records: 145, size: 100 },
    ..OTTLA_ONLY
};
const TEN_REPLICATED: Steady = Steady { replicas: 3, is_beside_kafka: true, is_beside_floor: true, ..TEN };
/// Five million records a round from ten processes. Batch size, requests in flight and retries are as in Java.
const TEN_RDKAFKA: Steady = Steady {
    traffic: Traffic { producers: 10, ..TEN.traffic },
    generator: Generator::Rdkafka(&[
        "linger.ms=5",
        "batch.size=16384",
        "max.in.flight.requests.per.connection=5",
        "message.send.max.retries=2147483647",
        "retry.backoff.ms=100",
    ]),
    is_beside_floor: false,
    is_saturating: true,
    ..TEN_REPLICATED
};
/// Half a million records a second to one broker.
const CONNECTIONS: Steady = Steady {
    nodes: 1,
    traffic: Traffic { producers: 5_000, per_second: 50_000, records: 10, size: 100 },
    is_beside_kafka: true,
    is_beside_floor: true,
    ..TEN
};
/// 49 MB a second. Each round is long enough to include background syncs, and three include a checkpoint.
const PARTITIONS: Steady = Steady {
    nodes: 1,
    partitions: 10_000,
    replicas: 1,
    traffic: Traffic { producers: 10, per_second: 3_000, records: 16, size: 1_024 },
    seconds: 20,
    is_beside_kafka: true,
    ..OTTLA_ONLY
};

const fn steady(load: Steady, shows: Figure) -> Shape {
    Shape::Steady { load, shows }
}

const fn beside_idle(partitions: u32, shows: Figure) -> Shape {
    steady(Steady { condition: Some(Condition::IdlePartitions(partitions)), ..OTTLA_ONLY }, shows)
}

const fn synced_followers(delay_ms: u32) -> Shape {
    let traffic = Traffic { producers: 48, per_second: 480, records: 1, size: 1_024 };
    let condition = Some(Condition::SyncedFollowers { delay_ms });
    steady(Steady { partitions: 48, traffic, condition, ..OTTLA_ONLY }, Figure::Latency(0))
}

const fn cpu_of(load: OpenLoop) -> Shape {
    Shape::OpenLoop { load, requests: 60_000, shows: Figure::Cpu }
}

const fn tail(load: OpenLoop, shows: Figure) -> Shape {
    Shape::OpenLoop { load, requests: 36_600, shows }
}

const fn round_trips(shows: Figure) -> Shape {
    Shape::RoundTrips { load: ClosedLoop { in_flight: 1, size: 100, is_flushed: false }, requests: 100_000, shows }
}

const fn flushed(in_flight: usize, requests: u64) -> Shape {
    let load = ClosedLoop { in_flight, size: 1_024, is_flushed: true };
    Shape::RoundTrips { load, requests, shows: Figure::Latency(0) }
}

/// Takes minutes and 90,000 directories, so only its full name and `headline` select it.
pub const ON_REQUEST: &str = "idle-30k";

/// Whether `cargo xtask bench headline` measures a row.
pub fn is_in_headline_run(workload: &Workload) -> bool {
    HEADLINE.iter().any(|(name, _)| *name == workload.name) || TARGETS.contains(&workload.name)
}

/// The row with this name.
pub fn find(name: &str) -> Option<&'static Workload> {
    WORKLOADS.iter().find(|workload| workload.name == name)
}

/// All rows, in the report's order.
pub const WORKLOADS: &[Workload] = &[
    Workload {
        name: "idle-3k",
        title: "3 brokers, 10 MB/s beside 3,000 idle partitions",
        shape: beside_idle(3_000, Figure::Cpu),
        bounds: controls(1.3),
    },
    Workload {
        name: "idle-30k",
        title: "3 brokers, 10 MB/s beside 30,000 idle partitions",
        shape: beside_idle(30_000, Figure::Latency(1)),
        bounds: controls(2.0),
    },
    Workload {
        name: "synced-p50",
        title: "flush.messages=1, three replicas, 48 partitions",
        shape: synced_followers(0),
        bounds: controls(3.0),
    },
    Workload {
        name: "synced-slow-p50",
        title: "flush.messages=1, three replicas, 48 partitions, 20 ms added to each sync",
        shape: synced_followers(20),
        bounds: controls(3.0),
    },
    Workload {
        name: "synced-rate",
        title: "3 brokers, 100 B records, three replicas; Ottla syncs before it acknowledges, Kafka does not",
        shape: steady(Steady { condition: Some(Condition::Synced), ..SATURATED }, Figure::Rate),
        bounds: Bounds { kafka_throughput: Some(1.0), ..NONE },
    },
    Workload {
        name: "trio-rate",
        title: "3 brokers, 100 B records, three replicas",
        shape: steady(SATURATED, Figure::Rate),
        bounds: NONE,
    },
    Workload {
        name: "cold-p99",
        title: "produce 20 MB/s while a consumer reads from disk",
        shape: steady(BESIDE_READER, Figure::Latency(1)),
        bounds: controls(2.0),
    },
    Workload {
        name: "ten-single-mean",
        title: "10 brokers, 1 M records/s, one replica, 16 KB batches",
        shape: steady(TEN, Figure::Mean),
        bounds: figure(5_000.0),
    },
    Workload {
        name: "ten-replicated-rate",
        title: "10 brokers, 1 M records/s, three replicas, 16 KB batches",
        shape: steady(TEN_REPLICATED, Figure::Rate),
        bounds: throughput(0.99),
    },
    Workload {
        name: "ten-rdkafka-rate",
        title: "10 brokers, 10 librdkafka producers at full speed, three replicas, 16 KB batches",
        shape: steady(TEN_RDKAFKA, Figure::Rate),
        bounds: Bounds { kafka_throughput: Some(2.0), ..NONE },
    },
    Workload {
        name: "connections-rate",
        title: "5,000 connections, 500,000 records/s",
        shape: steady(CONNECTIONS, Figure::Rate),
        bounds: throughput(0.95),
    },
    Workload {
        name: "partitions-p99",
        title: "49 MB/s to 10,000 partitions",
        shape: steady(PARTITIONS, Figure::Latency(1)),
        bounds: figure(20_000.0),
    },
    Workload {
        name: "w1-100b",
        title: "produce 100 B, batches up to 1 MB",
        shape: Shape::Produce { size: 100, messages: 5_000_000, processes: 1, properties: LARGE },
        bounds: floors_and_kafkas(2.0, 0.25),
    },
    Workload {
        name: "w1-1kb",
        title: "produce 1 KB, batches up to 1 MB",
        shape: Shape::Produce { size: 1_024, messages: 1_500_000, processes: 1, properties: LARGE },
        bounds: floors_and_kafkas(1.3, 0.25),
    },
    // A size that no code was tuned for.
    Workload {
        name: "w1-900b",
        title: "produce 900 B, batches up to 1 MB",
        shape: Shape::Produce { size: 900, messages: 1_500_000, processes: 1, properties: LARGE },
        bounds: throughput(0.85),
    },
    Workload {
        name: "w1-100kb",
        title: "produce 100 KB",
        shape: Shape::Produce { size: 100_000, messages: 20_000, processes: 1, properties: VERY_LARGE },
        bounds: throughput(0.85),
    },
    Workload {
        name: "w1-lz4",
        title: "produce 1 KB, lz4",
        shape: Shape::Produce { size: 1_024, messages: 1_500_000, processes: 1, properties: LZ4 },
        bounds: kafkas(0.35),
    },
    Workload {
        name: "w1-zstd",
        title: "produce 1 KB, zstd",
        shape: Shape::Produce { size: 1_024, messages: 1_500_000, processes: 1, properties: ZSTD },
        bounds: kafkas(0.35),
    },
    // By our loader: rdkafka_performance would fill batches of 16 partitions, and send single records to 10,000.
    Workload {
        name: "w2-16",
        title: "49 MB/s to 16 partitions",
        shape: cpu_of(OpenLoop { partitions: 16, ..MODERATE }),
        bounds: NONE,
    },
    Workload {
        name: "w2-5k",
        title: "49 MB/s to 5,000 partitions",
        shape: cpu_of(OpenLoop { partitions: 5_000, ..MODERATE }),
        bounds: against("w2-16", 1.3),
    },
    Workload {
        name: "w2-10k",
        title: "49 MB/s to 10,000 partitions",
        shape: cpu_of(OpenLoop { partitions: 10_000, ..MODERATE }),
        bounds: against("w2-16", 1.3),
    },
    Workload {
        name: "w3-1",
        title: "one record per request, 1 connection",
        shape: Shape::Produce { size: 100, messages: 200_000, processes: 1, properties: SINGLE },
        bounds: floors_and_kafkas(2.0, 0.2),
    },
    Workload {
        name: "w3-16",
        title: "one record per request, 16 connections",
        shape: Shape::Produce { size: 100, messages: 320_000, processes: 16, properties: SINGLE },
        bounds: floors_and_kafkas(2.0, 0.2),
    },
    Workload {
        name: "w3-rtt-p50",
        title: "one request in flight",
        shape: round_trips(Figure::Latency(0)),
        bounds: floors_and_kafkas(1.5, 0.5),
    },
    Workload {
        name: "w3-rtt-p99",
        title: "one request in flight",
        shape: round_trips(Figure::Latency(1)),
        bounds: floors_and_kafkas(3.0, 0.5),
    },
    Workload { name: "w4-10", title: "49 MB/s from 10 connections", shape: cpu_of(MODERATE), bounds: NONE },
    Workload {
        name: "w4-1k",
        title: "49 MB/s from 1,000 connections",
        shape: cpu_of(OpenLoop { connections: 1_000, ..MODERATE }),
        bounds: against("w4-10", 1.5),
    },
    Workload {
        name: "w5-1k",
        title: "49 MB/s from 1,000 idempotent producers",
        shape: cpu_of(OpenLoop { producer_ids: 1_000, ..MODERATE }),
        bounds: against("w4-10", 1.1),
    },
    Workload {
        name: "w7-warm",
        title: "consume 1 KB, warm",
        shape: Shape::Consume { size: 1_024, messages: 1_500_000, is_cold: false },
        bounds: floors_and_kafkas(1.1, 0.8),
    },
    Workload {
        name: "w7-900b",
        title: "consume 900 B, warm",
        shape: Shape::Consume { size: 900, messages: 1_500_000, is_cold: false },
        bounds: floors(1.1),
    },
    Workload {
        name: "w7-cold",
        title: "consume 1 KB from disk",
        shape: Shape::Consume { size: 1_024, messages: 1_500_000, is_cold: true },
        bounds: NONE,
    },
    Workload {
        name: "w8-p99",
        title: "20 MB/s from producer to consumer",
        shape: tail(TAIL, Figure::Latency(1)),
        bounds: kafkas(0.5),
    },
    Workload {
        name: "w8-p999",
        title: "20 MB/s from producer to consumer",
        shape: tail(TAIL, Figure::Latency(2)),
        bounds: kafkas(0.3),
    },
    Workload { name: "w9-1", title: "20 MB/s to one consumer", shape: tail(TAIL, Figure::CpuPerByte), bounds: NONE },
    Workload {
        name: "w9-10",
        title: "20 MB/s to each of ten consumers",
        shape: tail(OpenLoop { consumers: 10, ..TAIL }, Figure::CpuPerByte),
        bounds: against("w9-1", 1.1),
    },
    Workload {
        name: "w12-32",
        title: "flush.messages=1, 32 requests in flight",
        shape: Shape::Flush { size: 1_024, messages: 100_000, properties: FLUSH },
        bounds: kafkas(0.2),
    },
    Workload {
        name: "w12-p50",
        title: "flush.messages=1, 32 requests in flight",
        shape: flushed(32, 30_000),
        bounds: floors_and_kafkas(2.0, 1.0),
    },
    Workload {
        name: "w12-1",
        title: "flush.messages=1, one request in flight",
        shape: flushed(1, 10_000),
        bounds: NONE,
    },
    Workload {
        name: "w14-empty",
        title: "start, empty directory",
        shape: Shape::Start,
        bounds: kafkas_and_figure(1.0 / 40.0, 50.0),
    },
    Workload {
        name: "w14-10k",
        title: "start, 10,000 partitions, after a graceful shutdown",
        shape: Shape::StartMany { partitions: 10_000 },
        bounds: kafkas_and_figure(0.05, 500.0),
    },
    Workload {
        name: "w15-10gb",
        title: "start, 10 GB of log, after kill -9 under load",
        shape: Shape::Recovery { bytes: 10_000_000_000 },
        bounds: kafkas_and_figure(0.05, 1_500.0),
    },
    Workload {
        name: "w15-4gb",
        title: "start immediately after kill -9, 4 GB written at full speed",
        shape: Shape::Killed { bytes: 4_000_000_000 },
        bounds: kafkas(0.05),
    },
    Workload {
        name: "w22-cleaner",
        title: "compact 10 M records of 100 B, 1 M keys",
        shape: Shape::Compact { records: 10_000_000, keys: 1_000_000 },
        bounds: kafkas(0.5),
    },
    Workload { name: "w16-idle", title: "idle, 5 s after the start", shape: Shape::Idle, bounds: NONE },
    Workload {
        name: "w16-10k",
        title: "idle, 10,000 partitions, 5 s after the start",
        shape: Shape::IdleMany { partitions: 10_000 },
        // 80 MB.
        bounds: figure(76.3),
    },
    Workload {
        name: "w16-conn",
        title: "idle, 5,000 connections",
        shape: Shape::IdleConnections { connections: 5_000 },
        // 20 KB for each.
        bounds: figure(95.4),
    },
    Workload {
        name: "w16-after",
        title: "idle, 5 s after 5 M messages of 100 B",
        shape: Shape::IdleAfter { size: 100, messages: 5_000_000, properties: LARGE },
        // 60 MB.
        bounds: figure(57.2),
    },
    Workload { name: "w16-cpu", title: "idle", shape: Shape::IdleCpu, bounds: figure(0.1) },
    Workload {
        name: "trio-start",
        title: "three empty nodes: start to the first record with three replicas",
        shape: Shape::Trio(Trial::Start),
        bounds: figure(2_000.0),
    },
    Workload {
        name: "trio-cpu",
        title: "3 brokers, 10 MB/s, three replicas",
        shape: steady(REPLICATED, Figure::Cpu),
        bounds: floors(1.5),
    },
    Workload {
        name: "trio-p99",
        title: "3 brokers, 10 MB/s, three replicas",
        shape: steady(REPLICATED, Figure::Latency(1)),
        bounds: kafkas(0.3),
    },
    Workload {
        name: "trio-resident",
        title: "3 brokers, 10 MB/s, three replicas",
        shape: steady(REPLICATED, Figure::Memory),
        bounds: NONE,
    },
    Workload {
        name: "trio-kill",
        title: "three nodes: failover after the leader is killed",
        shape: Shape::Trio(Trial::Kill { times: 3 }),
        bounds: figure(200.0),
    },
    Workload {
        name: "trio-pause",
        title: "three nodes: the leader is paused for 10 s",
        shape: Shape::Trio(Trial::Pause { times: 2 }),
        bounds: figure(10_000.0),
    },
    Workload {
        name: "trio-stop",
        title: "three nodes: graceful shutdown of the leader of 100 partitions",
        shape: Shape::Trio(Trial::Stop { partitions: 100, is_controller: false }),
        bounds: figure(50.0),
    },
    Workload {
        name: "trio-stop-active",
        title: "three nodes: graceful shutdown of a leader that is the active controller",
        shape: Shape::Trio(Trial::Stop { partitions: 100, is_controller: true }),
        bounds: figure(50.0),
    },
    Workload {
        name: "trio-controller",
        title: "three nodes, 10,000 partitions: the active controller is killed",
        shape: Shape::Trio(Trial::NextTopic { partitions: 10_000 }),
        bounds: figure(500.0),
    },
    Workload {
        name: "trio-memory",
        title: "three nodes, 10,000 partitions with three replicas",
        shape: Shape::Trio(Trial::Memory { partitions: 10_000 }),
        // 250 MB.
        bounds: figure(238.4),
    },
    Workload {
        name: "s1-produce",
        title: "produce 1 KB over TLS, batches up to 1 MB",
        shape: Shape::Encrypted { size: 1_024, messages: 1_500_000, is_read: false },
        bounds: NONE,
    },
    Workload {
        name: "s1-consume",
        title: "consume 1 KB over TLS, warm",
        shape: Shape::Encrypted { size: 1_024, messages: 1_500_000, is_read: true },
        bounds: NONE,
    },
    Workload {
        name: "s2-logins",
        title: "1,000 logins per second with SCRAM-SHA-256",
        shape: Shape::Clients(Work::Logins { per_second: 1_000, logins: 10_000 }),
        bounds: kafkas(0.35),
    },
    Workload {
        name: "g1-txn",
        title: "transactions of 1 ms each, 100 B records of one producer",
        shape: Shape::Clients(Work::Transactions { seconds: 10 }),
        bounds: kafkas(1.0 / 3.0),
    },
    Workload {
        name: "g2-commits",
        title: "offset commits of 16 groups, one in flight each",
        shape: Shape::Clients(Work::Commits { commits: 100_000 }),
        bounds: kafkas(1.0 / 3.0),
    },
    Workload {
        name: "g3-classic",
        title: "100 members join for 1,000 partitions, classic protocol",
        shape: Shape::Clients(Work::Rebalance { protocol: "classic", members: 100, partitions: 1_000 }),
        bounds: kafkas(0.5),
    },
    Workload {
        name: "g3-consumer",
        title: "100 members join for 1,000 partitions, consumer protocol",
        shape: Shape::Clients(Work::Rebalance { protocol: "consumer", members: 100, partitions: 1_000 }),
        bounds: kafkas(0.5),
    },
    Workload {
        name: "g4-idle",
        title: "idle, 10,000 groups with a committed offset each",
        shape: Shape::Clients(Work::IdleGroups { groups: 10_000 }),
        // 50 MB.
        bounds: figure(47.7),
    },
];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_unique_and_a_bound_names_a_row_before_it() {
        for name in [&HEADLINE.map(|(name, _)| name)[..], &TARGETS, &README, &UNLISTED, &[ON_REQUEST]].concat() {
            assert!(find(name).is_some(), "{name}");
        }
        for (n, row) in WORKLOADS.iter().enumerate() {
            let before = WORKLOADS.get(..n).unwrap_or_default();
            assert!(before.iter().all(|other| other.name != row.name), "{} twice", row.name);
            if let Some((other, _)) = row.bounds.row {
                assert!(before.iter().any(|row| row.name == other), "{} is compared with {other}", row.name);
            }
        }
    }

    #[test]
    fn figures_of_one_load_are_measured_once() {
        let shape = |name| &find(name).unwrap().shape;
        let same = [
            ("w3-rtt-p99", "w3-rtt-p50"),
            ("w8-p999", "w8-p99"),
            ("w9-1", "w8-p99"),
            ("w16-10k", "w14-10k"),
            ("trio-p99", "trio-cpu"),
            ("trio-rate", "synced-rate"),
            ("trio-memory", "trio-controller"),
        ];
        for (later, measured) in same {
            assert!(shape(later).is_measured_with(shape(measured)), "{later} and {measured}");
        }
        for (a, b) in [
            ("synced-rate", "trio-rate"),
            ("ten-rdkafka-rate", "ten-replicated-rate"),
            ("w9-1", "w9-10"),
            ("w4-10", "w4-1k"),
            ("w4-10", "w5-1k"),
            ("w1-100b", "w1-1kb"),
            ("w3-rtt-p50", "w12-p50"),
        ] {
            assert!(!shape(a).is_measured_with(shape(b)), "{a} and {b}");
        }
    }
}
