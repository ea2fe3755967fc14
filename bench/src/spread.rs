//! A figure over the rounds.

/// Median, smallest and largest.
#[derive(Clone, Copy)]
struct Spread {
    median: f64,
    min: f64,
    max: f64,
}

impl Spread {
    fn of(mut values: Vec<f64>) -> Option<Self> {
        values.sort_by(f64::total_cmp);
        let median = values.get(values.len() / 2)?.midpoint(values[(values.len() - 1) / 2]);
        Some(Self { median, min: *values.first()?, max: *values.last()? })
    }

    fn text(self) -> String {
        let digits = match self.median.abs() {
            ..0.001 => 5,
            ..0.1 => 3,
            ..10.0 => 2,
            _ => 0,
        };
        format!("{:.digits$} ({:.digits$}–{:.digits$})", self.median, self.min, self.max)
    }
}

/// As tables have it.
pub fn cell(values: Vec<f64>) -> String {
    Spread::of(values).map_or("–".to_owned(), Spread::text)
}

/// The median, if there is any value.
pub fn median(values: Vec<f64>) -> Option<f64> {
    Spread::of(values).map(|spread| spread.median)
}

/// A number with three significant digits and separators of thousands.
pub fn number(value: f64) -> String {
    let rounded: f64 = format!("{value:.2e}").parse().unwrap_or(value);
    let mut text = rounded.to_string();
    if rounded >= 1_000.0 {
        (1..text.len() - 2).rev().step_by(3).for_each(|at| text.insert(at, ','));
    }
    text
}

/// A number with its unit. A time of 1,000 or more gets the next larger unit.
pub fn quantity(value: f64, unit: &str) -> String {
    let larger = |(from, to)| Some(format!("{to}{}", unit.strip_prefix(from)?));
    match [("ns", "µs"), ("µs", "ms"), ("ms", "s")].into_iter().find_map(larger) {
        Some(unit) if value >= 1_000.0 => quantity(value / 1_000.0, &unit),
        _ => format!("{} {unit}", number(value)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quantities_have_three_digits_and_a_fitting_unit() {
        assert_eq!(quantity(37_978.0, "ns/record"), "38 µs/record");
        assert_eq!(quantity(2_345_678.0, "µs"), "2.35 s");
        assert_eq!(quantity(999_800.0, "records/s"), "1,000,000 records/s");
        assert_eq!([0.0, 0.099_12, 123_456.0].map(number), ["0", "0.0991", "123,000"]);
    }

    #[test]
    fn small_figures_have_more_digits() {
        assert_eq!(cell(vec![0.09, 0.05, 0.01]), "0.050 (0.010–0.090)");
        assert_eq!(cell(vec![1.234]), "1.23 (1.23–1.23)");
        assert_eq!(cell(vec![300.4, 100.0]), "200 (100–300)");
        assert_eq!(cell(vec![-0.5]), "-0.50 (-0.50–-0.50)");
        assert_eq!(cell(Vec::new()), "–");
    }
}
