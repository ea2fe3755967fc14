//! Reads the figures of a node from its `/metrics`.

use std::collections::BTreeMap;

/// Figures of a node since its start.
#[derive(Debug, Clone, Default, PartialEq)]
pub(super) struct NodeFigures {
    pub(super) requests: f64,
    pub(super) bytes_in: f64,
    pub(super) bytes_out: f64,
    pub(super) connections: Option<f64>,
    /// Milliseconds in which 99 of 100 requests are answered, of the last one or two minutes.
    pub(super) produce_p99_ms: Option<f64>,
    /// Without the time in which fetches wait for records.
    pub(super) fetch_p99_ms: Option<f64>,
    /// Bytes in and out by topic, for partitions that the node leads.
    pub(super) topics: BTreeMap<String, (f64, f64)>,
}

/// Parses the text format of Prometheus. Other metrics are skipped.
pub(super) fn parse(text: &str) -> NodeFigures {
    let mut figures = NodeFigures::default();
    for line in text.lines().filter(|line| !line.starts_with('#')) {
        let Some((series, value)) = line.rsplit_once(' ') else { continue };
        let Ok(value) = value.parse::<f64>() else { continue };
        let (name, labels) = series.split_once('{').unwrap_or((series, ""));
        let label = |name: &str| label(labels, name);
        let is_p99 = |request: &str| {
            label("request").as_deref() == Some(request) && label("quantile").as_deref() == Some("0.99")
        };
        match name {
            // These two repeat the count of Fetch.
            "kafka_network_requestmetrics_requests_total"
                if !matches!(label("request").as_deref(), Some("FetchConsumer" | "FetchFollower")) =>
            {
                figures.requests += value;
            }
            "kafka_server_socket_server_metrics_connection_count" => *figures.connections.get_or_insert(0.0) += value,
            "kafka_server_brokertopicmetrics_bytesin_total" => match label("topic") {
                Some(topic) => figures.topics.entry(topic).or_default().0 = value,
                None => figures.bytes_in = value,
            },
            "kafka_server_brokertopicmetrics_bytesout_total" => match label("topic") {
                Some(topic) => figures.topics.entry(topic).or_default().1 = value,
                None => figures.bytes_out = value,
            },
            "kafka_network_requestmetrics_totaltimems" if is_p99("Produce") => figures.produce_p99_ms = Some(value),
            // The total time of a fetch contains the wait for records.
            "ottla_requestmetrics_servicetimems" if is_p99("Fetch") => figures.fetch_p99_ms = Some(value),
            _ => {}
        }
    }
    figures
}

/// The value of a label, without its escapes.
fn label(labels: &str, name: &str) -> Option<String> {
    let mut rest = labels;
    loop {
        let (found, after) = rest.split_once("=\"")?;
        let mut value = String::new();
        let mut characters = after.char_indices();
        let end = loop {
            match characters.next()? {
                (at, '"') => break at,
                (_, '\\') => match characters.next()?.1 {
                    'n' => value.push('\n'),
                    other => value.push(other),
                },
                (_, other) => value.push(other),
            }
        };
        if found.trim_start_matches(',') == name {
            return Some(value);
        }
        rest = after.get(end + 1..)?;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn figures_are_read_by_name_and_label() {
        let figures = parse(
            "# HELP kafka_server_brokertopicmetrics_bytesin_total Bytes.\n\
             kafka_server_brokertopicmetrics_bytesin_total 30\n\
             kafka_server_brokertopicmetrics_bytesin_total{topic=\"a\"} 10\n\
             kafka_server_brokertopicmetrics_bytesout_total{topic=\"a\"} 5\n\
             kafka_network_requestmetrics_requests_total{request=\"Produce\"} 3\n\
             kafka_network_requestmetrics_requests_total{request=\"Fetch\"} 4\n\
             kafka_network_requestmetrics_requests_total{request=\"FetchConsumer\"} 4\n\
             kafka_server_socket_server_metrics_connection_count{listener=\"A\"} 2\n\
             kafka_server_socket_server_metrics_connection_count{listener=\"B\"} 3\n\
             kafka_network_requestmetrics_totaltimems{request=\"Produce\",quantile=\"0.5\"} 1\n\
             kafka_network_requestmetrics_totaltimems{request=\"Produce\",quantile=\"0.99\"} 2.5\n\
             kafka_network_requestmetrics_totaltimems{request=\"Fetch\",quantile=\"0.99\"} 508\n\
             ottla_requestmetrics_servicetimems{request=\"Fetch\",quantile=\"0.99\"} 0.5\n\
             nonsense\n",
        );
        assert_eq!((figures.bytes_in, figures.requests, figures.produce_p99_ms), (30.0, 7.0, Some(2.5)));
        assert_eq!(figures.fetch_p99_ms, Some(0.5), "the wait for records is left out");
        assert_eq!(figures.connections, Some(5.0));
        assert_eq!(figures.topics, [("a".to_owned(), (10.0, 5.0))].into());
        assert_eq!(label("group=\"a \\\"b\\\"\"", "group").as_deref(), Some("a \"b\""));
    }

    #[test]
    fn a_label_that_does_not_end_has_no_value() {
        for labels in ["", "a", "a=\"", "a=\"b", "a=\"b\\", "b=\"c\""] {
            assert_eq!(label(labels, "a"), None, "{labels}");
        }
    }
}
