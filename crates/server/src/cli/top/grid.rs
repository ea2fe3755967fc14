//! Tables of a report: sorted by a column, filtered by the first one.

use std::cmp::Ordering;

use ottla_admin::report::ClientRow;

use super::report::Report;
use crate::cli::cluster::clients::identity;
use crate::output::{Table, bytes_of};

/// A table of the report.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(super) enum View {
    #[default]
    Topics,
    Nodes,
    Groups,
    Partitions,
    Clients,
}

impl View {
    pub(super) const ALL: [Self; 5] = [Self::Topics, Self::Nodes, Self::Groups, Self::Partitions, Self::Clients];

    pub(super) fn title(self) -> &'static str {
        match self {
            Self::Topics => "topics",
            Self::Nodes => "nodes",
            Self::Groups => "groups",
            Self::Partitions => "unhealthy partitions",
            Self::Clients => "clients",
        }
    }

    pub(super) fn columns(self) -> &'static [&'static str] {
        match self {
            Self::Topics => &["TOPIC", "PARTITIONS", "RECORDS/S", "IN/S", "OUT/S", "SIZE", "UNHEALTHY"],
            Self::Nodes => &[
                "NODE",
                "ADDRESS",
                "STATE",
                "LEADS",
                "ANSWER MS",
                "REQUESTS/S",
                "IN/S",
                "OUT/S",
                "PRODUCE P99 MS",
                "FETCH P99 MS",
                "CONNECTIONS",
            ],
            Self::Groups => &["GROUP", "STATE", "LAG", "LAG CHANGE/S", "READS/S", "BEHIND S"],
            Self::Partitions => &["PARTITION", "STATE", "LEADER", "REPLICAS", "IN SYNC"],
            Self::Clients => &[
                "CLIENT ID",
                "USER",
                "HOST",
                "REQUESTS/S",
                "MOSTLY",
                "IN/S",
                "OUT/S",
                "ERRORS/MIN",
                "THROTTLED MS/MIN",
            ],
        }
    }

    /// The column that a view is sorted by at first: what is busy or late comes first.
    pub(super) fn first_sort(self) -> usize {
        match self {
            Self::Topics | Self::Groups => 2,
            Self::Nodes | Self::Partitions => 0,
            Self::Clients => 3,
        }
    }
}

/// A cell, which is compared by its value.
#[derive(Debug, Clone, PartialEq)]
enum Cell {
    Text(String),
    Number(f64),
    AtLeast(f64),
    Bytes(f64),
    Unknown,
}

impl Cell {
    fn number(value: Option<f64>) -> Self {
        value.map_or(Self::Unknown, Self::Number)
    }

    fn bytes(value: Option<f64>) -> Self {
        value.map_or(Self::Unknown, Self::Bytes)
    }

    fn text(&self) -> String {
        match self {
            Self::Text(text) => text.clone(),
            Self::Number(n) if n.fract().abs() < 0.05 || n.abs() >= 100.0 => format!("{n:.0}"),
            Self::Number(n) => format!("{n:.1}"),
            Self::AtLeast(n) => format!(">={n:.0}"),
            Self::Bytes(n) => bytes_of(n.max(0.0) as u64),
            Self::Unknown => "-".to_owned(),
        }
    }

    /// Texts from A to Z, numbers from the largest on, what is unknown at the end.
    fn order(&self, other: &Self) -> Ordering {
        match (self, other) {
            (Self::Text(a), Self::Text(b)) => a.cmp(b),
            (Self::Number(a) | Self::AtLeast(a), Self::Number(b) | Self::AtLeast(b))
            | (Self::Bytes(a), Self::Bytes(b)) => b.total_cmp(a),
            (Self::Unknown, Self::Unknown) => Ordering::Equal,
            (Self::Unknown, _) => Ordering::Greater,
            _ => Ordering::Less,
        }
    }
}

fn rows(report: &Report, view: View) -> Vec<Vec<Cell>> {
    let text = |text: &str| Cell::Text(text.to_owned());
    let count = |n: usize| Cell::Number(n as f64);
    let ids = |ids: &[i32]| Cell::Text(ids.iter().map(i32::to_string).collect::<Vec<_>>().join(","));
    match view {
        View::Topics => {
            let row = |t: &super::report::TopicRow| {
                let size = t.bytes.map(|bytes| bytes as f64);
                vec![
                    text(&t.topic),
                    count(t.partitions),
                    Cell::Number(t.records_per_second),
                    Cell::bytes(t.bytes_in_per_second),
                    Cell::bytes(t.bytes_out_per_second),
                    Cell::bytes(size),
                    count(t.unhealthy),
                ]
            };
            report.topics.iter().map(row).collect()
        }
        View::Nodes => {
            let row = |n: &super::report::NodeRow| {
                vec![
                    text(&n.node.to_string()),
                    text(&n.address),
                    text(n.state),
                    count(n.leads),
                    Cell::number(n.answer_ms),
                    Cell::number(n.requests_per_second),
                    Cell::bytes(n.bytes_in_per_second),
                    Cell::bytes(n.bytes_out_per_second),
                    Cell::number(n.produce_p99_ms),
                    Cell::number(n.fetch_p99_ms),
                    Cell::number(n.connections),
                ]
            };
            report.nodes.iter().map(row).collect()
        }
        View::Groups => {
            let row = |g: &super::report::GroupRow| {
                vec![
                    text(&g.group),
                    text(&g.state),
                    if g.is_lag_partial { Cell::AtLeast(g.lag as f64) } else { Cell::Number(g.lag as f64) },
                    Cell::number(g.lag_change_per_second),
                    Cell::number(g.read_per_second),
                    Cell::number(g.behind_seconds),
                ]
            };
            report.groups.iter().map(row).collect()
        }
        View::Partitions => {
            let row = |p: &super::report::PartitionRow| {
                let leader = p.leader.map_or(Cell::Unknown, |id| text(&id.to_string()));
                vec![text(&p.partition), text(p.state), leader, ids(&p.replicas), ids(&p.in_sync)]
            };
            report.partitions.iter().map(row).collect()
        }
        View::Clients => {
            let row = |c: &ClientRow| {
                let traffic = [
                    Cell::Number(c.requests_per_s),
                    c.main_request().map_or(Cell::Unknown, text),
                    Cell::Bytes(c.bytes_in_per_s),
                    Cell::Bytes(c.bytes_out_per_s),
                    Cell::Number(c.errors as f64),
                    Cell::Number(c.throttled_ms as f64),
                ];
                identity(c).map(Cell::Text).into_iter().chain(traffic).collect()
            };
            report.clients.iter().map(row).collect()
        }
    }
}

/// The table of a view: rows whose first cell has `filter`, sorted by a column.
pub(super) fn table(report: &Report, view: View, sort: usize, is_reversed: bool, filter: &str) -> Table {
    let filter = filter.to_lowercase();
    let has_filter = |row: &Vec<Cell>| row.first().is_some_and(|cell| cell.text().to_lowercase().contains(&filter));
    let mut rows = rows(report, view);
    rows.retain(has_filter);
    rows.sort_by(|a, b| {
        let order = a.get(sort).zip(b.get(sort)).map_or(Ordering::Equal, |(a, b)| a.order(b));
        if is_reversed { order.reverse() } else { order }
    });
    let mut table = Table::new(view.columns());
    rows.iter().for_each(|row| table.row(row.iter().map(Cell::text)));
    table
}

#[cfg(test)]
mod tests {
    use super::super::report::TopicRow;
    use super::*;

    #[test]
    fn rows_are_sorted_and_filtered() {
        let topic = |name: &str, rate, bytes| TopicRow {
            topic: name.to_owned(),
            partitions: 1,
            records_per_second: rate,
            bytes,
            ..TopicRow::default()
        };
        let topics =
            vec![topic("orders", 2.25, Some(10)), topic("Order-log", 300.4, None), topic("users", 7.0, Some(2048))];
        let report = Report { topics, ..Report::default() };
        let names = |sort, is_reversed, filter| {
            let text = table(&report, View::Topics, sort, is_reversed, filter).render(false);
            text.lines().skip(1).map(|line| line.split(' ').next().unwrap().to_owned()).collect::<Vec<_>>()
        };
        assert_eq!(names(2, false, ""), ["Order-log", "users", "orders"]);
        assert_eq!(names(2, true, "order"), ["orders", "Order-log"]);
        assert_eq!(names(5, false, ""), ["users", "orders", "Order-log"], "an unknown size is last");
        let text = table(&report, View::Topics, 0, false, "users").render(false);
        assert!(text.contains("2.00 KiB") && text.contains("  7  "), "{text}");
    }
}
