//! [`Exposition`]: metrics as text (format 0.0.4 of Prometheus).

use std::fmt::{self, Write as _};

use crate::histogram::Distribution;

/// The quantiles of [`Metric::milliseconds`].
const QUANTILES: [f64; 6] = [0.5, 0.75, 0.95, 0.98, 0.99, 0.999];

/// Type of a metric.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// A number that only grows.
    Counter,
    /// A number that goes up and down.
    Gauge,
    /// Quantiles with `_count` and `_sum`.
    Summary,
    /// Buckets with `_count` and `_sum`.
    Histogram,
}

/// The text of a scrape.
#[derive(Debug, Default)]
pub struct Exposition {
    text: String,
    /// The metrics, each with the position of its first line in the text.
    names: Vec<(&'static str, usize)>,
}

impl Exposition {
    /// Starts a metric. All its samples have to follow before the next metric.
    ///
    /// # Panics
    /// In debug builds, if the metric was written before: Prometheus refuses the whole scrape then.
    pub fn metric(&mut self, name: &'static str, kind: Kind, help: &str) -> Metric<'_> {
        debug_assert!(self.names.iter().all(|(other, _)| *other != name), "{name} is written twice");
        self.names.push((name, self.text.len()));
        let kind = match kind {
            Kind::Counter => "counter",
            Kind::Gauge => "gauge",
            Kind::Summary => "summary",
            Kind::Histogram => "histogram",
        };
        // Writing to a string cannot fail.
        let _ = writeln!(self.text, "# HELP {name} {help}\n# TYPE {name} {kind}");
        Metric { text: &mut self.text, name }
    }

    /// Writes a metric once more under another name, with the same type, labels and values. Does nothing if the metric
    /// was not written.
    #[doc(hidden)]
    pub fn repeat(&mut self, name: &str, other_name: &'static str) {
        let mut from_metric = self.names.iter().skip_while(|(written, _)| *written != name).map(|(_, at)| *at);
        let Some(start) = from_metric.next() else { return };
        let end = from_metric.next().unwrap_or(self.text.len());
        let mut copy = String::with_capacity(end - start);
        // The name comes before the help text and before the labels.
        for (before, after) in self.text[start..end].split_inclusive('\n').filter_map(|line| line.split_once(name)) {
            copy.extend([before, other_name, after]);
        }
        self.names.push((other_name, self.text.len()));
        self.text.push_str(&copy);
    }

    /// The text.
    #[must_use]
    pub fn into_text(self) -> String {
        self.text
    }
}

/// A metric whose samples are written.
#[derive(Debug)]
pub struct Metric<'e> {
    text: &'e mut String,
    name: &'static str,
}

impl Metric<'_> {
    /// Writes a sample without labels.
    pub fn plain(&mut self, value: impl Number) -> &mut Self {
        self.sample("", "", value)
    }

    /// Writes a sample with labels.
    pub fn with(&mut self, labels: &Labels, value: impl Number) -> &mut Self {
        self.sample("", &labels.0, value)
    }

    /// Writes a sample of the name with a suffix: `_count`, `_sum` or `_bucket`.
    pub fn part(&mut self, suffix: &str, labels: &Labels, value: impl Number) -> &mut Self {
        self.sample(suffix, &labels.0, value)
    }

    /// Writes a summary of times in microseconds as milliseconds: the quantiles of `recent`, and the totals of `all`.
    #[doc(hidden)]
    pub fn milliseconds(&mut self, labels: &Labels, recent: &Distribution, all: &Distribution) -> &mut Self {
        for quantile in QUANTILES {
            self.with(&labels.and("quantile", &quantile), recent.quantile(quantile) / 1_000.0);
        }
        self.part("_sum", labels, all.sum() as f64 / 1_000.0).part("_count", labels, all.count())
    }

    fn sample(&mut self, suffix: &str, labels: &str, value: impl Number) -> &mut Self {
        self.text.push_str(self.name);
        self.text.push_str(suffix);
        if !labels.is_empty() {
            self.text.push('{');
            self.text.push_str(labels);
            self.text.push('}');
        }
        self.text.push(' ');
        value.write(self.text);
        self.text.push('\n');
        self
    }
}

/// Names and values of labels, ready to write. The same labels serve many metrics.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Labels(String);

impl Labels {
    /// Labels from names and values. Values may contain everything.
    #[must_use]
    pub fn new(labels: &[(&str, &dyn fmt::Display)]) -> Self {
        labels.iter().fold(Self::default(), |all, (name, value)| all.and(name, value))
    }

    /// These labels and one more.
    #[must_use]
    pub fn and(&self, name: &str, value: &dyn fmt::Display) -> Self {
        let mut text = String::with_capacity(self.0.len() + name.len() + 16);
        text.push_str(&self.0);
        if !text.is_empty() {
            text.push(',');
        }
        text.push_str(name);
        text.push_str("=\"");
        let _ = write!(Escaped(&mut text), "{value}");
        text.push('"');
        Self(text)
    }
}

/// Escapes what is written into a label's value.
struct Escaped<'t>(&'t mut String);

impl fmt::Write for Escaped<'_> {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        for c in text.chars() {
            match c {
                '\\' => self.0.push_str("\\\\"),
                '"' => self.0.push_str("\\\""),
                '\n' => self.0.push_str("\\n"),
                other => self.0.push(other),
            }
        }
        Ok(())
    }
}

/// A value of a sample.
pub trait Number {
    /// Appends the number.
    fn write(self, text: &mut String);
}

macro_rules! integers {
    ($($kind:ty),*) => {$(
        impl Number for $kind {
            fn write(self, text: &mut String) {
                let _ = write!(text, "{self}");
            }
        }
    )*};
}

integers!(u64, i64, i32, usize);

impl Number for bool {
    fn write(self, text: &mut String) {
        text.push(if self { '1' } else { '0' });
    }
}

impl Number for f64 {
    fn write(self, text: &mut String) {
        if self.is_infinite() {
            text.push_str(if self > 0.0 { "+Inf" } else { "-Inf" });
        } else {
            let _ = write!(text, "{self}");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn samples_are_written_as_prometheus_reads_them() {
        let mut exposition = Exposition::default();
        exposition.metric("up", Kind::Gauge, "Whether it runs.").plain(true);
        let topic = Labels::new(&[("topic", &"a\"b\\c\nd"), ("partition", &3)]);
        let mut size = exposition.metric("size", Kind::Summary, "Bytes.");
        size.with(&topic.and("quantile", &0.5), 1.5).part("_count", &topic, 2_u64).part("_sum", &topic, f64::INFINITY);
        let labels = r#"topic="a\"b\\c\nd",partition="3""#;
        let expected = format!(
            "# HELP up Whether it runs.\n# TYPE up gauge\nup 1\n# HELP size Bytes.\n# TYPE size summary\n\
             size{{{labels},quantile=\"0.5\"}} 1.5\nsize_count{{{labels}}} 2\nsize_sum{{{labels}}} +Inf\n"
        );
        assert_eq!(exposition.into_text(), expected);
    }

    #[test]
    fn a_repeated_metric_differs_only_in_its_name() {
        let mut exposition = Exposition::default();
        exposition.metric("in", Kind::Counter, "Bytes in.").plain(3).with(&Labels::new(&[("topic", &"in")]), 2);
        exposition.metric("up", Kind::Gauge, "Running.").plain(true);
        let before = exposition.text.len();
        for (name, other_name) in [("in", "received"), ("absent", "missing"), ("up", "running")] {
            exposition.repeat(name, other_name);
        }
        let expected = "# HELP received Bytes in.\n# TYPE received counter\nreceived 3\nreceived{topic=\"in\"} 2\n\
                        # HELP running Running.\n# TYPE running gauge\nrunning 1\n";
        assert_eq!(&exposition.into_text()[before..], expected);
    }
}
