//! Writes `RESULTS.md` and its plot from the rows of one run, and `other-results.md` from those of one other run.

pub mod latency;
mod plot;
pub mod streams;

use std::fmt::Write as _;

use anyhow::{Context, Result};

use crate::paths;
use crate::results::{self, CONTROL, Results, Row};
use crate::rows::{HEADLINE, README, TARGETS, UNLISTED, WORKLOADS};
use crate::run::Run;
use crate::spread::{cell, median, quantity};
use crate::targets::{self, better_kafka};
use crate::workload::Workload;
use plot::Bar;

/// With more steal time, in percent, a tail latency mostly shows the pauses of the virtual machine.
const TAIL_STEAL_MAX: f64 = 5.0;

const HEADER: &str = "workload | measure | Ottla | Apache Kafka | rounds";

/// A workload that was measured.
#[derive(Clone, Copy)]
struct Line<'a> {
    workload: &'static Workload,
    row: &'a Row,
    results: &'a Results,
}

impl<'a> Line<'a> {
    fn all(results: &'a Results) -> impl Iterator<Item = Self> {
        WORKLOADS
            .iter()
            .filter_map(move |workload| Some(Self { workload, row: results.rows.get(workload.name)?, results }))
    }

    /// Whether it has the build and the machine of the first row of the first table.
    fn is_current(self) -> bool {
        self.results.first_row().is_some_and(|row| row.is_of_run(self.row))
    }

    fn current(results: &'a Results, name: &str) -> Option<Self> {
        Self::all(results).find(|line| line.workload.name == name && line.is_current())
    }

    /// The lines of the first table, with their short titles.
    fn headline(results: &'a Results) -> impl Iterator<Item = (Self, &'static str)> {
        let lines = HEADLINE.into_iter().filter_map(move |(name, short)| Some((Self::current(results, name)?, short)));
        lines.filter(|(line, _)| line.kafka().is_some())
    }

    fn kafka(self) -> Option<&'static str> {
        better_kafka(self.row)
    }

    fn median(self, broker: &str, value: fn(&Run) -> f64) -> Option<f64> {
        median(self.row.values(broker, value))
    }

    /// The name of the figure, and its unit.
    fn measure(self) -> (&'static str, &'static str) {
        self.workload.unit().split_once(", ").unwrap_or_default()
    }

    /// The steal time, if the figure is a tail latency that it distorts.
    fn distorting_steal(self, broker: &str) -> Option<f64> {
        let steal = self.median(broker, |run| run.steal_percent)?;
        (self.measure().0.starts_with("p99") && steal > TAIL_STEAL_MAX).then_some(steal)
    }

    /// A broker's figure with its unit.
    fn figure(self, broker: &str) -> Option<String> {
        let note = if targets::is_overloaded(self.workload, self.row, broker) { " (overloaded)" } else { "" };
        let mut warm_ups = self.row.rounds.iter().filter_map(|round| round.get(broker)?.warm_up);
        let mark = if warm_ups.any(|warm_up| !warm_up.is_steady) { " (still warming up)" } else { "" };
        let steal = self.distorting_steal(broker).map(|steal| format!(" ({steal:.0} % CPU steal)")).unwrap_or_default();
        Some(format!("{}{note}{mark}{steal}", quantity(self.median(broker, |run| run.figure)?, self.measure().1)))
    }

    /// The cells for the workload, the measure, and the figures of Ottla and Apache Kafka.
    fn cells(self) -> Option<String> {
        let note = if self.workload.is_kafka_unsynced() { " (without syncs)" } else { "" };
        let kafka = self.kafka().and_then(|kafka| self.figure(kafka));
        let kafka = kafka.map_or_else(|| "not measured".to_owned(), |figure| figure + note);
        Some(format!("{} | {} | **{}** | {kafka}", self.workload.title, self.measure().0, self.figure("Ottla")?))
    }

    fn with_rounds(self) -> Option<String> {
        Some(format!("{} | {}", self.cells()?, self.row.rounds.len()))
    }

    /// The lines of the table of targets, one for each measured ratio.
    fn targets(self) -> impl Iterator<Item = String> {
        targets::ratios(self.workload, self.row).into_iter().filter_map(move |ratio| self.target(ratio))
    }

    fn target(self, targets::Ratio { other, target, values, is_met }: targets::Ratio) -> Option<String> {
        let met = match (is_met, self.distorting_steal(other)) {
            (false, _) => "**no**",
            (true, Some(_)) => "inconclusive",
            (true, None) => "yes",
        };
        let rate = |broker| Some(quantity(self.median(broker, |run| run.per_second)?, "records/s"));
        let (measure, ottla, other) = match self.workload.bounds.throughput {
            Some(_) => ("throughput", rate("Ottla")?, rate(other)?),
            None => (self.measure().0, self.figure("Ottla")?, self.figure(other)?),
        };
        let title = self.workload.title;
        Some(format!("{title} | {measure} | {target} | {ottla} | {other} | {} | {met}", cell(values)))
    }

    fn under_load(self, broker: &str) -> Option<String> {
        let seconds = self.median(broker, |run| run.seconds).filter(|seconds| *seconds > 0.0)?;
        let name = match broker {
            "floor" => "baseline".to_owned(),
            CONTROL => format!("Ottla with {}", self.workload.control()?),
            name => name.to_owned(),
        };
        Some(format!(
            "{} | {name} | {} × {seconds} s | {} | {} | {:.2} | {:.2} | {:.0} % | {:.0} %",
            if broker == "Ottla" { self.workload.title } else { "″" },
            self.row.values(broker, |run| run.seconds).len(),
            quantity(self.median(broker, |run| run.latency_us[0])?, "µs"),
            quantity(self.median(broker, |run| run.latency_us[1])?, "µs"),
            self.median(broker, Run::broker_cores)?,
            self.median(broker, |run| run.loader_cores)?,
            self.median(broker, |run| run.steal_percent)?,
            self.median(broker, |run| run.idle_percent)?,
        ))
    }

    fn missed(self) -> Option<String> {
        let missed = targets::missed(self.workload, self.results);
        let measure = if self.workload.bounds.throughput.is_some() { "throughput" } else { self.measure().0 };
        (!missed.is_empty()).then(|| format!("{} | {measure} | {}", self.workload.title, missed.join("; ")))
    }
}

/// The medians and ratios of a row, for the terminal.
pub fn summary(workload: &'static Workload, results: &Results) -> String {
    let Some(row) = results.rows.get(workload.name) else { return String::new() };
    let brokers = row.rounds.iter().take(1).flat_map(|round| round.keys());
    let figures = brokers.filter_map(|name| Some(format!("{name} {}", Line { workload, row, results }.figure(name)?)));
    let ratios = targets::ratios(workload, row)
        .into_iter()
        .map(|ratio| format!("ratio {}, target {}", cell(ratio.values), ratio.target));
    figures.chain(ratios).collect::<Vec<_>>().join("; ")
}

/// Writes `results.json`, both pages, the plot and the table in the README.
pub fn write(results: &Results) -> Result<()> {
    let root = paths::root();
    results::write(&results::path(), results)?;
    let [main, other] = pages(results);
    std::fs::write(root.join("bench/RESULTS.md"), main)?;
    std::fs::write(root.join("bench/other-results.md"), other)?;
    let readme = readme(results, &std::fs::read_to_string(root.join("README.md"))?);
    std::fs::write(root.join("README.md"), readme.context("README.md has no markers for the results")?)?;
    Ok(std::fs::write(root.join("bench/summary.svg"), picture(results))?)
}

/// `RESULTS.md` and `other-results.md`.
fn pages(results: &Results) -> [String; 2] {
    [main_page(results), other_page(results)]
}

fn main_page(results: &Results) -> String {
    let mut text = String::from("# Results\n");
    let Some(first @ Row { date, commit, machine, .. }) = results.first_row() else { return text };
    let lines = || Line::all(results).filter(|line| line.is_current());
    let targets = || TARGETS.into_iter().filter_map(|name| Line::current(results, name));
    let introduction = format!(
        "Ottla {commit} beside Apache Kafka 4.4.0, measured on {date} with `cargo xtask bench`.\n\
         All brokers and the load generator share one machine: {machine}.\n\
         That is far below Apache Kafka's recommended hardware, so the figures show cost, not the capacity of a production cluster.\n\
         Figures are medians of the rounds, and \"overloaded\" brokers did not sustain the offered rate.\n\
         The [notes](NOTES.md) describe the method, and `results.json` has every round."
    );
    let headline = Line::headline(results).filter_map(|(line, _)| line.with_rounds());
    table(&mut text, &introduction, HEADER, headline);
    text.push_str(
        "\n![The results as a bar chart](summary.svg)\n\n\
         [Other workloads](other-results.md), [emulated hardware](hardware.md), [Streams and SQL](scaling.md), [key lookups](lookups.md), [queues](queues.md) and [cluster links](link.md) were measured with other builds.\n",
    );
    table(
        &mut text,
        "## Targets\n\n\
         The [baseline](NOTES.md#the-baseline) is a minimal broker with pull replication and Ottla's background syncs.\n\
         Ratios are taken round by round; parentheses show the minimum and the maximum.",
        "workload | measure | target | Ottla | reference | ratio | met",
        targets().flat_map(Line::targets),
    );
    let mut omitted = Vec::from(UNLISTED);
    omitted.extend(Line::headline(results).map(|(line, _)| line.workload.name));
    omitted.extend(targets().filter(|line| line.targets().next().is_some()).map(|line| line.workload.name));
    let others = lines().filter(|line| !omitted.contains(&line.workload.name));
    table(&mut text, "## More workloads", HEADER, others.filter_map(Line::with_rounds));
    table(
        &mut text,
        "## Latency and CPU use at fixed rates\n\n\
         The latency of an overloaded or saturated broker is its backlog, which grows with the duration of a round.\n\
         Steal and idle time are shares of the whole machine.",
        "workload | broker | rounds | median latency | p99 | broker cores | load generator cores | steal | idle",
        targets().flat_map(|line| ["Ottla", CONTROL, "floor", "Kafka"].map(|broker| line.under_load(broker))).flatten(),
    );
    missed_targets(&mut text, lines());
    let run = results.run_of(first);
    latency::report(&mut text, &run);
    streams::report(&mut text, &run);
    text
}

fn other_page(results: &Results) -> String {
    let mut text = String::from("# Other results\n");
    let run = results.other_run();
    let Some(Row { commit, machine, .. }) = run.all_rows().next() else {
        return text + "\nAll measured workloads are in the [main results](RESULTS.md).\n";
    };
    let date = run.all_rows().map(|row| row.date.as_str()).max().unwrap_or_default();
    let _ = writeln!(
        text,
        "\nOttla {commit} beside Apache Kafka 4.4.0, measured on {date} with `cargo xtask bench`.\n\
         All brokers and the load generator share one machine: {machine}.\n\
         The [main results](RESULTS.md) are from another build or machine, so compare figures only within a page."
    );
    let listed = Line::all(&run).filter(|line| !UNLISTED.contains(&line.workload.name));
    table(
        &mut text,
        "Figures are medians of the rounds, and `results.json` has every round.",
        HEADER,
        listed.filter_map(Line::with_rounds),
    );
    missed_targets(&mut text, Line::all(&run));
    latency::report(&mut text, &run);
    streams::report(&mut text, &run);
    text
}

fn missed_targets<'a>(text: &mut String, lines: impl Iterator<Item = Line<'a>>) {
    table(
        text,
        "## Missed targets\n\n`bench/src/rows.rs` has all targets, and the notes have [profiles](NOTES.md#profiles).",
        "workload | measure | target",
        lines.filter_map(Line::missed),
    );
}

/// The README with a current table between its markers. `None` if it has no markers.
fn readme(results: &Results, readme: &str) -> Option<String> {
    const BEGIN: &str = "<!-- results -->";
    const END: &str = "<!-- /results -->";
    let (before, rest) = readme.split_once(BEGIN)?;
    let lines = README.into_iter().filter_map(|name| Line::current(results, name)?.cells());
    let mut text = before.strip_suffix('\n')?.to_owned();
    table(&mut text, BEGIN, "Workload | Measure | Ottla | Apache Kafka 4.4", lines);
    Some(format!("{text}\n{}", &rest[rest.find(END)?..]))
}

/// Appends a table with its introduction, unless it has no lines.
fn table(text: &mut String, introduction: &str, header: &str, lines: impl Iterator<Item = String>) {
    let lines: Vec<String> = lines.collect();
    if !lines.is_empty() {
        let rule = "---|".repeat(header.split('|').count());
        let _ = writeln!(text, "\n{introduction}\n\n| {header} |\n|{rule}\n| {} |", lines.join(" |\n| "));
    }
}

/// The first table as a bar chart.
fn picture(results: &Results) -> String {
    let groups = Line::headline(results).filter_map(|(line, short)| {
        let bar = |name, broker| {
            Some(Bar { name, value: line.median(broker, |run| run.figure)?, label: line.figure(broker)? })
        };
        Some((short, [bar("Ottla", "Ottla")?, bar("Kafka", line.kafka()?)?]))
    });
    plot::svg(&groups.collect::<Vec<_>>())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_readme_has_the_recorded_figures() {
        let text = std::fs::read_to_string(paths::root().join("README.md")).unwrap();
        assert_eq!(readme(&results::read(&results::path()).unwrap(), &text), Some(text));
    }

    #[test]
    fn every_listed_figure_is_on_the_page_of_its_build_without_internal_names_or_empty_cells() {
        let results = results::read(&results::path()).unwrap();
        let pages = pages(&results);
        let text = pages.concat();
        assert_eq!(Line::all(&results).count(), results.rows.len(), "every row has a workload");
        for line in Line::all(&results) {
            let name = line.workload.name;
            let cells = [line.cells(), line.targets().next()];
            let found = pages.each_ref().map(|page| cells.iter().flatten().any(|cells| page.contains(cells)));
            let is_listed = !UNLISTED.contains(&name);
            assert_eq!(found, [is_listed && line.is_current(), is_listed && !line.is_current()], "{name}");
            assert!(!text.contains(name), "{name}");
        }
        assert!(!text.contains("| – |") && !text.contains("|  |"), "{text}");
    }

    #[test]
    fn a_headline_run_shows_each_of_its_rows_and_ratios_on_the_main_page() {
        let run = Run { figure: 1.0, per_second: 1e7, ..Run::default() };
        let round = ["Ottla", CONTROL, "floor", "Kafka"].map(|broker| (broker.to_owned(), run));
        let (date, commit, machine, load) = Default::default();
        let row = Row { date, commit, machine, load, stolen_percent: None, rounds: vec![round.into()] };
        let workloads = || WORKLOADS.iter().filter(|workload| crate::rows::is_in_headline_run(workload));
        let rows = workloads().map(|workload| (workload.name.to_owned(), row.clone())).collect();
        let page = main_page(&Results { rows, ..Results::default() });
        assert!(workloads().all(|workload| page.contains(workload.title)), "{page}");
        for cells in [
            "consume 1 KB, warm | broker CPU | at most 1.1 × the baseline | 1 ns/record",
            "consume 1 KB, warm | broker CPU | at most 0.8 × Apache Kafka | 1 ns/record",
            "three replicas | broker CPU | at most 1.5 × the baseline |",
            "30,000 idle partitions | p99 latency | at most 2 × Ottla with no idle partitions |",
            "1 M records/s, three replicas, 16 KB batches | throughput | **1 records/s** | 1 records/s |",
            "at full speed, three replicas, 16 KB batches | throughput | at least 2 × Apache Kafka |",
        ] {
            assert!(page.contains(cells), "{cells}: {page}");
        }
    }
}
