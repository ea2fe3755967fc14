//! A broker's report on its links, and the metrics that are derived from it.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_env::time;
use ottla_metadata::MetadataImage;
use ottla_metrics::{Exposition, Kind, Labels};

use super::{Links, Running, has_links, is_coordinator, led_partitions, mirrors, names, read};
use crate::definition::Link;
use crate::status::{BrokerReport, LinkReport, PartitionStatus};

/// The limit of a string in Kafka's protocol.
const MAX_PART_BYTES: usize = 32_767;

impl Links {
    /// The report as JSON, in parts that each fit into a string of Kafka's protocol.
    #[must_use]
    pub fn report_parts(&self) -> Vec<String> {
        let json = serde_json::to_string(&self.report()).unwrap_or_default();
        let (mut rest, mut parts) = (json.as_str(), Vec::new());
        while !rest.is_empty() {
            let (part, tail) = rest.split_at(rest.floor_char_boundary(MAX_PART_BYTES));
            parts.push(part.to_owned());
            rest = tail;
        }
        parts
    }

    fn report(&self) -> BrokerReport {
        let image = Arc::clone(&self.images.borrow());
        let mut report =
            BrokerReport { time_ms: time::wall_clock_ms(), metadata_offset: image.offset, ..BrokerReport::default() };
        for name in names(&image) {
            match read(&image, name) {
                Ok((link, _)) => {
                    let running = self.running.lock().get(name).filter(|known| known.id == link.definition.id).cloned();
                    report.links.push(of_link(&image, link, running.as_deref()));
                }
                Err(error) => drop(report.unreadable.insert(name.to_owned(), format!("{error:#}"))),
            }
        }
        report
    }

    /// Writes the metrics of the partitions that this broker leads.
    pub fn metrics(&self, out: &mut Exposition) {
        if !has_links(&self.images.borrow()) {
            return;
        }
        let report = self.report();
        let mut gauge = |name, help, value: &dyn Fn(&LinkReport) -> i64| {
            let mut metric = out.metric(name, Kind::Gauge, help);
            for link in &report.links {
                metric.with(&Labels::new(&[("link", &link.link.name)]), value(link));
            }
        };
        gauge("ottla_link_lag_records", "Offsets that the source had beyond the copy at the last contact.", &|link| {
            led(link).filter_map(PartitionStatus::lag).sum()
        });
        gauge("ottla_link_lag_seconds", "Time since the partition that is furthest behind was complete.", &|link| {
            let oldest_ms = led(link).map(|p| p.complete_at_ms.unwrap_or(link.link.definition.since_ms)).min();
            oldest_ms.map_or(0, |at_ms| (report.time_ms - at_ms).max(0) / 1000)
        });
        gauge("ottla_link_stopped_topics", "Topics whose source has diverged from the copy.", &|link| {
            led(link).filter(|partition| partition.stopped.is_some()).count() as i64
        });
        let mut problems = out.metric("ottla_link_problems", Kind::Gauge, "Errors that the link retries.");
        for link in &report.links {
            let failing = led(link).filter(|partition| partition.error.is_some() && partition.stopped.is_none());
            let count = failing.count() + link.pass.as_ref().map_or(0, |pass| pass.problems.len());
            problems.with(&Labels::new(&[("link", &link.link.name)]), count);
        }
        for name in report.unreadable.keys() {
            problems.with(&Labels::new(&[("link", name)]), 1);
        }
    }
}

fn led(report: &LinkReport) -> impl Iterator<Item = &PartitionStatus> {
    report.mirrors.values().flat_map(|(_, led)| led)
}

/// `running` is `None` until the tasks of a new link have started.
fn of_link(image: &MetadataImage, link: Link, running: Option<&Running>) -> LinkReport {
    let mut report = LinkReport {
        mirrors: BTreeMap::new(),
        pass: None,
        finished: BTreeMap::new(),
        copied_acls: Default::default(),
        link,
    };
    for topic in mirrors(image, &report.link.owner()) {
        let led = running.map(|on| led_partitions(topic, on.node_id).map(|at| on.partition_status(&at)).collect());
        report.mirrors.insert(topic.name.to_string(), (topic.partitions.len() as i32, led.unwrap_or_default()));
    }
    let Some(running) = running.filter(|running| is_coordinator(image, running.node_id)) else { return report };
    if report.link.definition.phase.is_final() {
        report.copied_acls = running.store.acls(&running.id);
    }
    let pass = running.pass.lock().clone();
    report.pass = pass.filter(|(revision, _)| *revision == report.link.revision).map(|(_, pass)| pass);
    for topic in image.topics.iter().filter(|topic| report.link.definition.releases(topic.id)) {
        let stored: Vec<_> =
            (0..).map_while(|index| running.store.final_status(&running.id, topic.id, index)).collect();
        if !stored.is_empty() {
            report.finished.insert(topic.name.to_string(), stored);
        }
    }
    report
}
