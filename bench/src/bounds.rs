//! What a row must not exceed: ratios to the floor, to Apache Kafka, to another row of the same broker, or a figure.

use crate::results::{Results, Row};
use crate::spread::median;
use crate::workload::Workload;

/// The brokers in the order of columns and bars.
pub const BROKERS: [&str; 5] = ["floor", "Ottla", "Kafka", "Kafka, tuned", "Tansu"];
/// Those that our loader can load.
pub const LOADED: [&str; 4] = ["floor", "Ottla", "Kafka", "Kafka, tuned"];
/// Those that are Apache Kafka.
const KAFKAS: [&str; 2] = ["Kafka", "Kafka, tuned"];

/// Most of each; `None` where the row has no such bound.
pub struct Bounds {
    /// In floors.
    pub floors: Option<f64>,
    /// In the cheaper of the two Kafkas.
    pub kafkas: Option<f64>,
    /// Of the figure itself.
    pub figure: Option<f64>,
    /// In that of another row, by its name.
    pub row: Option<(&'static str, f64)>,
    /// Least messages a second, in those of the floor.
    pub throughput: Option<f64>,
}

/// A row that is only looked at.
pub const NONE: Bounds = Bounds { floors: None, kafkas: None, figure: None, row: None, throughput: None };

/// At most so many floors, and so many Kafkas.
pub const fn floors_and_kafkas(floors: f64, kafkas: f64) -> Bounds {
    Bounds { floors: Some(floors), kafkas: Some(kafkas), ..NONE }
}

/// At most so many floors.
pub const fn floors(floors: f64) -> Bounds {
    Bounds { floors: Some(floors), ..NONE }
}

/// At most so many Kafkas.
pub const fn kafkas(kafkas: f64) -> Bounds {
    Bounds { kafkas: Some(kafkas), ..NONE }
}

/// At most so many Kafkas, and so much.
pub const fn kafkas_and_figure(kafkas: f64, figure: f64) -> Bounds {
    Bounds { kafkas: Some(kafkas), figure: Some(figure), ..NONE }
}

/// At most so much.
pub const fn figure(figure: f64) -> Bounds {
    Bounds { figure: Some(figure), ..NONE }
}

/// At most so many times another row.
pub const fn against(row: &'static str, times: f64) -> Bounds {
    Bounds { row: Some((row, times)), ..NONE }
}

/// At least so many times the floor's messages a second.
pub const fn throughput(floors: f64) -> Bounds {
    Bounds { throughput: Some(floors), ..NONE }
}

/// Ottla in Kafkas: against the one that costs less.
pub fn in_kafkas(row: &Row) -> Vec<f64> {
    let medians = KAFKAS.iter().filter_map(|name| Some((median(row.values(name, |run| run.figure))?, name)));
    let cheaper = medians.min_by(|a, b| a.0.total_cmp(&b.0));
    cheaper.map_or(Vec::new(), |(_, name)| row.ratios(name, |run| run.figure))
}

/// A broker's figures in the median of its own in the row that the bound names, if both were measured, and on one
/// machine.
pub fn in_row(workload: &Workload, results: &Results, broker: &str) -> Vec<f64> {
    let row = |name| results.rows.get(name);
    let other = workload.bounds.row.and_then(|(other, _)| row(other));
    let (Some(row), Some(other)) = (row(workload.name), other) else { return Vec::new() };
    let other = median(other.values(broker, |run| run.figure)).filter(|_| row.machine == other.machine);
    let Some(other) = other else { return Vec::new() };
    let ratios = row.values(broker, |run| run.figure).into_iter().map(|value| value / other);
    ratios.filter(|ratio| ratio.is_finite()).collect()
}

/// A sentence for each bound that the row exceeds.
pub fn exceeded(workload: &Workload, results: &Results) -> Vec<String> {
    let Some(row) = results.rows.get(workload.name) else { return Vec::new() };
    let bounds = &workload.bounds;
    let (other, times) = bounds.row.unzip();
    let in_other = format!("× {}", other.unwrap_or_default());
    let checks = [
        (workload.unit(), bounds.figure, median(row.values("Ottla", |run| run.figure))),
        ("floors", bounds.floors, median(row.ratios("floor", |run| run.figure))),
        ("Kafkas", bounds.kafkas, median(in_kafkas(row))),
        (&in_other, times, median(in_row(workload, results, "Ottla"))),
    ];
    let over = checks.iter().filter_map(|(unit, bound, value)| Some((unit, (*bound)?, (*value)?)));
    let mut told: Vec<String> = over
        .filter(|(_, bound, value)| value > bound)
        .map(|(unit, bound, value)| format!("{}: {value:.2} {unit}, the bound is {bound:.3}", workload.name))
        .collect();
    let is_elsewhere = |other: &&str| results.rows.get(*other).is_some_and(|other| other.machine != row.machine);
    if let Some(other) = other.filter(is_elsewhere) {
        told.push(format!("{}: {other}, with which it is compared, is of another machine", workload.name));
    }
    let throughput = median(row.ratios("floor", |run| run.per_second));
    if let (Some(least), Some(throughput)) = (bounds.throughput, throughput)
        && throughput < least
    {
        told.push(format!("{}: {throughput:.2} of the floor's throughput, the least is {least}", workload.name));
    }
    told
}

/// The bounds of a row as the report has them.
pub fn text(bounds: &Bounds) -> String {
    let (other, times) = bounds.row.unzip();
    let of_row = other.map_or(String::new(), |other| format!(" × {other}"));
    let all = [(" F", bounds.floors), (" K", bounds.kafkas), ("", bounds.figure), (of_row.as_str(), times)];
    let stated = all.iter().filter_map(|(unit, bound)| {
        let bound = format!("{:.3}", (*bound)?);
        Some(format!("{}{unit}", bound.trim_end_matches('0').trim_end_matches('.')))
    });
    let throughput = bounds.throughput.map(|least| format!("≥ {least} F's throughput"));
    let stated: Vec<_> = stated.chain(throughput).collect();
    if stated.is_empty() { "–".to_owned() } else { stated.join(", ") }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rows::WORKLOADS;

    /// Figures of the rounds by broker.
    type Figures<'a> = [(&'a str, &'a [f64])];

    /// Results as an older harness wrote them, without what runs have learnt to tell since.
    fn results(rows: &[(&str, &Figures<'_>)]) -> Results {
        let run = |figure: f64| {
            serde_json::json!({"figure": figure, "per_second": 1.0, "peak_mib": 1.0, "switches": 1.0, "written": 1.0,
                "read_mib": 0.0, "longest_gap_us": 7})
        };
        let row = |brokers: &Figures<'_>| {
            let rounds = (0..brokers[0].1.len()).map(|round| {
                let runs = brokers.iter().map(|(broker, figures)| ((*broker).to_owned(), run(figures[round])));
                serde_json::Value::Object(runs.collect())
            });
            serde_json::json!({"date": "2026-01-01", "commit": "abc", "machine": "m", "load": ["0", "0"],
                "rounds": rounds.collect::<Vec<_>>()})
        };
        let rows = rows.iter().map(|(name, brokers)| ((*name).to_owned(), row(brokers))).collect();
        serde_json::from_value(serde_json::json!({"rows": serde_json::Value::Object(rows)})).unwrap()
    }

    fn workload(name: &str) -> &'static Workload {
        WORKLOADS.iter().find(|workload| workload.name == name).unwrap()
    }

    #[test]
    fn a_row_is_held_against_the_median_of_another_one_of_the_same_broker() {
        let of = |many: &'static [f64]| {
            results(&[
                ("w2-16", &[("Ottla", &[90.0, 100.0, 500.0]), ("Kafka", &[1.0, 1.0, 1.0])]),
                ("w2-10k", &[("Ottla", many), ("Kafka", &[9.0, 9.0, 9.0])]),
            ])
        };
        assert_eq!(in_row(workload("w2-10k"), &of(&[120.0, 130.0, 900.0]), "Ottla"), [1.2, 1.3, 9.0]);
        assert!(exceeded(workload("w2-10k"), &of(&[120.0, 130.0, 900.0])).is_empty(), "the bound itself is allowed");
        let told = exceeded(workload("w2-10k"), &of(&[120.0, 131.0, 900.0]));
        assert_eq!(told, ["w2-10k: 1.31 × w2-16, the bound is 1.300"]);
        let alone = results(&[("w2-10k", &[("Ottla", &[9.0])])]);
        assert!(exceeded(workload("w2-10k"), &alone).is_empty(), "nothing to hold it against");
    }

    #[test]
    fn the_cheaper_kafka_and_the_floor_are_the_measure() {
        let results = results(&[(
            "w3-rtt-p50",
            &[("floor", &[10.0]), ("Ottla", &[16.0]), ("Kafka", &[30.0]), ("Kafka, tuned", &[40.0])],
        )]);
        assert_eq!(
            exceeded(workload("w3-rtt-p50"), &results),
            ["w3-rtt-p50: 1.60 floors, the bound is 1.500", "w3-rtt-p50: 0.53 Kafkas, the bound is 0.500"]
        );
    }

    #[test]
    fn rows_of_two_machines_are_not_compared() {
        let mut results = results(&[("w2-16", &[("Ottla", &[1.0])]), ("w2-10k", &[("Ottla", &[9.0])])]);
        assert_eq!(exceeded(workload("w2-10k"), &results).len(), 1);
        results.rows.get_mut("w2-16").unwrap().machine.push_str(", another one");
        assert!(in_row(workload("w2-10k"), &results, "Ottla").is_empty());
        let told = exceeded(workload("w2-10k"), &results);
        assert_eq!(told, ["w2-10k: w2-16, with which it is compared, is of another machine"]);
    }

    #[test]
    fn too_little_throughput_is_told() {
        let mut results = results(&[("w1-100kb", &[("floor", &[1.0]), ("Ottla", &[1.0])])]);
        assert!(exceeded(workload("w1-100kb"), &results).is_empty());
        let rounds = &mut results.rows.get_mut("w1-100kb").unwrap().rounds;
        rounds[0].get_mut("Ottla").unwrap().per_second = 0.5;
        let told = exceeded(workload("w1-100kb"), &results);
        assert_eq!(told, ["w1-100kb: 0.50 of the floor's throughput, the least is 0.9"]);
        assert_eq!(text(&workload("w1-100kb").bounds), "≥ 0.9 F's throughput");
    }

    #[test]
    fn bounds_are_told_without_noughts() {
        assert_eq!(text(&NONE), "–");
        assert_eq!(text(&against("w2-16", 1.3)), "1.3 × w2-16");
        assert_eq!(text(&floors_and_kafkas(2.0, 0.25)), "2 F, 0.25 K");
    }
}
