//! The transaction coordinator. Strimzi's rules export nothing of it, so the names are those of Confluent's rules.

use ottla_metrics::{Exposition, Kind, Recent};

use crate::broker::Broker;

pub(super) fn write(broker: &Broker, now_ms: i64, out: &mut Exposition) {
    let mut loads: Vec<(i64, i64)> = broker.transactions.slots().iter().filter_map(|slot| slot.loaded()).collect();
    loads.sort_unstable();
    let mut times = Recent::default();
    for (at_ms, took_ms) in loads {
        times.record(took_ms as f64, at_ms);
    }
    let help = "Milliseconds in which partitions of the transaction log were loaded, in the last minute.";
    for (name, value) in [
        ("kafka_server_transaction_coordinator_metrics_partition_load_time_avg", times.average(now_ms)),
        ("kafka_server_transaction_coordinator_metrics_partition_load_time_max", times.max(now_ms)),
    ] {
        out.metric(name, Kind::Gauge, help).plain(value);
    }
}
