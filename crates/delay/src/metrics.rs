//! The metrics of delayed delivery, by target and partition.

use std::sync::Arc;

use ottla_env::time;
use ottla_metrics::Kind::{Counter, Gauge};
use ottla_metrics::{Exposition, Labels};

use crate::checkpoint::Checkpoint;
use crate::session::Assignment;

pub(crate) fn write(assignments: &[Arc<Assignment>], out: &mut Exposition) {
    let labeled = |of: &Arc<Assignment>| {
        let labels = Labels::new(&[("topic", &of.names.target), ("partition", &of.partition.partition)]);
        Some((labels, of.report.lock().clone()?))
    };
    let reports: Vec<_> = assignments.iter().filter_map(labeled).collect();
    let mut write = |name, kind, help, value: fn(&Checkpoint) -> f64| {
        let is_gauge = matches!(kind, Gauge);
        let mut metric = out.metric(name, kind, help);
        // The stored totals are unknown until a session has opened, and 0 would look like a counter reset.
        for (labels, report) in reports.iter().filter(|(_, report)| is_gauge || !report.owner.is_empty()) {
            metric.with(labels, value(report));
        }
    };
    write("ottla_delay_waiting_records", Gauge, "Records that wait for delivery.", |c| c.waiting as f64);
    write("ottla_delay_overflow_records", Gauge, "Waiting records beyond the memory limit.", |c| c.overflow as f64);
    write("ottla_delay_lag_seconds", Gauge, "Upper bound of how overdue an undelivered record is.", |c| {
        time::wall_clock_ms().saturating_sub(c.complete_ms).max(0) as f64 / 1000.0
    });
    write("ottla_delay_problem", Gauge, "1 if delivery fails or the waiting topic is misconfigured.", |c| {
        f64::from(c.problem.is_some())
    });
    write("ottla_delay_delivered_total", Counter, "Records delivered.", |c| c.counts.delivered as f64);
    write("ottla_delay_canceled_total", Counter, "Records canceled or replaced.", |c| c.counts.canceled as f64);
    write("ottla_delay_dead_letters_total", Counter, "Invalid or rejected records.", |c| c.counts.dead_letters as f64);
    write("ottla_delay_lost_total", Counter, "Upper bound of the records lost.", |c| c.counts.lost as f64);
    write("ottla_delay_late_deliveries_total", Counter, "Records delivered more than 10 s late.", |c| {
        c.counts.late_deliveries as f64
    });
    write("ottla_delay_unmatched_cancellations_total", Counter, "Cancellations without a waiting record.", |c| {
        c.counts.unmatched_cancellations as f64
    });
    write("ottla_delay_last_dead_letter_timestamp_seconds", Gauge, "Time of the last dead letter, or 0.", |c| {
        c.latest.dead_letter_ms.unwrap_or(0) as f64 / 1000.0
    });
    write("ottla_delay_last_late_delivery_timestamp_seconds", Gauge, "Time of the last late delivery, or 0.", |c| {
        c.latest.late_delivery_ms.unwrap_or(0) as f64 / 1000.0
    });
}
