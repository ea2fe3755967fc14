//! [`Recent`]: the rate, average and maximum of the values of the last minute.

/// Time after which a new sample begins.
const SAMPLE_MS: i64 = 30_000;
/// Time after its last value at which a sample is forgotten.
const LENGTH_MS: i64 = 2 * SAMPLE_MS;

#[derive(Debug, Clone, Copy)]
struct Sample {
    began_ms: i64,
    last_ms: i64,
    count: f64,
    sum: f64,
    max: f64,
}

/// The values of about the last minute, in samples of 30 seconds. Times are those of a monotonic clock.
#[derive(Debug, Clone, Copy, Default)]
pub struct Recent {
    /// The newest comes first. The third one may still overlap the last minute.
    samples: [Option<Sample>; 3],
}

impl Recent {
    /// Adds a value.
    pub fn record(&mut self, value: f64, now_ms: i64) {
        match &mut self.samples[0] {
            Some(sample) if now_ms - sample.began_ms < SAMPLE_MS => {
                sample.last_ms = now_ms;
                sample.count += 1.0;
                sample.sum += value;
                sample.max = sample.max.max(value);
            }
            _ => {
                self.samples.rotate_right(1);
                self.samples[0] =
                    Some(Sample { began_ms: now_ms, last_ms: now_ms, count: 1.0, sum: value, max: value });
            }
        }
    }

    fn current(&self, now_ms: i64) -> impl Iterator<Item = &Sample> {
        self.samples.iter().flatten().filter(move |sample| now_ms - sample.last_ms < LENGTH_MS)
    }

    fn sum(&self, now_ms: i64) -> f64 {
        self.current(now_ms).fold(0.0, |sum, sample| sum + sample.sum)
    }

    /// The sum of the values per second, over at least one sample, so that a first value causes no spike.
    #[must_use]
    pub fn rate(&self, now_ms: i64) -> f64 {
        let elapsed_ms = self.current(now_ms).map(|sample| now_ms - sample.began_ms).fold(SAMPLE_MS, i64::max);
        self.sum(now_ms) * 1_000.0 / elapsed_ms as f64
    }

    /// The average value; NaN without values.
    #[must_use]
    pub fn average(&self, now_ms: i64) -> f64 {
        self.sum(now_ms) / self.current(now_ms).map(|sample| sample.count).sum::<f64>()
    }

    /// The largest value; NaN without values.
    #[must_use]
    pub fn max(&self, now_ms: i64) -> f64 {
        self.current(now_ms).map(|sample| sample.max).fold(f64::NAN, f64::max)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_count_for_a_minute() {
        let mut recent = Recent::default();
        recent.record(50.0, 1_000);
        recent.record(10.0, 2_000);
        assert_eq!((recent.rate(2_000), recent.average(2_000), recent.max(2_000)), (2.0, 30.0, 50.0));
        recent.record(30.0, 41_000);
        assert_eq!((recent.rate(61_000), recent.max(61_000)), (1.5, 50.0));
        assert_eq!((recent.rate(62_000), recent.average(62_000), recent.max(62_000)), (1.0, 30.0, 30.0));
        assert_eq!(recent.rate(101_000).to_string(), "0");
        assert!(recent.average(101_000).is_nan() && recent.max(101_000).is_nan());
    }

    #[test]
    fn a_steady_rate_is_reported_at_any_time() {
        let mut recent = Recent::default();
        for now_ms in (0..300_000).step_by(100) {
            recent.record(1.0, now_ms);
            assert!(now_ms < SAMPLE_MS || (recent.rate(now_ms) - 10.0).abs() < 0.1, "{now_ms}");
        }
    }
}
