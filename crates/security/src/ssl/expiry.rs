//! [`Expiry`]: when the certificates in keystores and truststores expire, for logs, metrics and `ottla doctor`.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicI64, Ordering};
use std::sync::{Arc, Weak};

use ottla_env::time;
use ottla_metrics::{Exposition, Kind, Labels};
use ottla_protocol::iso8601;
use parking_lot::Mutex;

use crate::certificate::Certificate;

const METRIC: &str = "ottla_certificate_expiry_timestamp_seconds";
pub const KEYSTORE: &str = "keystore";
pub const TRUSTSTORE: &str = "truststore";
const DAY_S: i64 = 86_400;
const WARNING_DAYS: i64 = 30;
/// Limits the log lines and time series for a large truststore. The certificates that expire first are reported.
const MAX_PER_STORE: usize = 200;

/// The expiry of one certificate.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Expiry {
    /// Seconds since 1970.
    pub not_after_s: i64,
    /// [`KEYSTORE`] or [`TRUSTSTORE`].
    pub store: &'static str,
    pub subject: String,
}

impl Expiry {
    /// One entry for each subject, the earliest first. A renewal with the same key supersedes the old certificate.
    pub(crate) fn of<'a>(store: &'static str, certificates: impl Iterator<Item = Certificate<'a>>) -> Vec<Self> {
        let mut subjects = BTreeMap::<String, BTreeMap<&[u8], i64>>::new();
        for certificate in certificates {
            let latest_s =
                subjects.entry(certificate.label()).or_default().entry(certificate.subject_pki.raw).or_default();
            *latest_s = certificate.validity.not_after.timestamp().max(*latest_s);
        }
        let mut all: Vec<_> = (subjects.into_iter())
            .filter_map(|(subject, keys)| Some(Self { not_after_s: keys.into_values().min()?, store, subject }))
            .collect();
        all.sort();
        all.truncate(MAX_PER_STORE);
        all
    }

    /// Whole days until the expiry; negative after it.
    #[must_use]
    pub fn days_left(&self, now_ms: i64) -> i64 {
        self.not_after_s.saturating_sub(now_ms / 1000).div_euclid(DAY_S)
    }

    /// Whether the certificate has expired, or expires within 30 days.
    #[must_use]
    pub fn is_near(&self, now_ms: i64) -> bool {
        self.days_left(now_ms) < WARNING_DAYS
    }
}

/// Formats seconds since 1970 as in RFC 3339.
#[must_use]
pub fn date(seconds: i64) -> String {
    iso8601::format_seconds(seconds)
}

/// The certificates that the listeners of this process use, for the metric.
static IN_USE: Mutex<Vec<Weak<Expiries>>> = Mutex::new(Vec::new());

/// The certificates that a listener has loaded. The metric lists them until this is dropped.
#[derive(Debug)]
pub struct Expiries {
    listener: String,
    certificates: Vec<Expiry>,
    warned_day: AtomicI64,
}

impl Expiries {
    #[must_use]
    pub fn register(listener: &str, certificates: Vec<Expiry>) -> Arc<Self> {
        let expiries = Arc::new(Self { listener: listener.to_owned(), certificates, warned_day: AtomicI64::new(-1) });
        let mut in_use = IN_USE.lock();
        in_use.retain(|other| other.strong_count() > 0);
        in_use.push(Arc::downgrade(&expiries));
        expiries
    }

    /// Logs the certificates that expire soon, at the first call of each day.
    pub fn warn(&self) {
        let (listener, now_ms) = (&self.listener, time::wall_clock_ms());
        let day = now_ms / 1000 / DAY_S;
        if self.warned_day.swap(day, Ordering::Relaxed) == day {
            return;
        }
        for expiry in self.certificates.iter().filter(|expiry| expiry.is_near(now_ms)) {
            let (Expiry { store, subject, .. }, days_left) = (expiry, expiry.days_left(now_ms));
            let state = if days_left < 0 { "has expired" } else { "expires soon" };
            tracing::warn!(
                event = "certificate_expiring",
                listener,
                store,
                subject,
                not_after = date(expiry.not_after_s),
                days_left,
                "a certificate {state}; renew it, or remove it if it is unused"
            );
        }
    }
}

/// Writes the metric for all listeners of this process.
pub fn write_metric(out: &mut Exposition) {
    let in_use: Vec<_> = IN_USE.lock().iter().filter_map(Weak::upgrade).collect();
    let mut series = BTreeMap::new();
    for expiries in &in_use {
        for Expiry { not_after_s, store, subject } in &expiries.certificates {
            let earliest_s = series.entry((&expiries.listener, store, subject)).or_insert(i64::MAX);
            *earliest_s = i64::min(*earliest_s, *not_after_s);
        }
    }
    let mut metric = out.metric(METRIC, Kind::Gauge, "When a certificate in a keystore or truststore expires.");
    for ((listener, store, subject), not_after_s) in series {
        metric.with(&Labels::new(&[("listener", listener), ("store", store), ("subject", subject)]), not_after_s);
    }
}

/// Finds the output of [`write_metric`] in a scrape.
pub fn read_metric(scrape: &str) -> impl Iterator<Item = Expiry> {
    scrape.lines().filter_map(|line| {
        let (labels, value) = line.strip_prefix(METRIC)?.rsplit_once("} ")?;
        let (store, subject) = labels.split_once("\",subject=")?;
        let store = if store.ends_with(KEYSTORE) { KEYSTORE } else { TRUSTSTORE };
        // The escape sequences of a label are a subset of JSON's.
        Some(Expiry { not_after_s: value.parse().ok()?, store, subject: serde_json::from_str(subject).ok()? })
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_metric_lists_certificates_while_they_are_in_use() {
        let scrape = || {
            let mut out = Exposition::default();
            write_metric(&mut out);
            read_metric(&out.into_text()).collect::<Vec<_>>()
        };
        let expiry = |not_after_s| vec![Expiry { not_after_s, store: TRUSTSTORE, subject: r#"CN=a\"} 1"#.into() }];
        let (old, _new) = (Expiries::register("A", expiry(5)), Expiries::register("A", expiry(9)));
        assert_eq!(scrape(), expiry(5));
        drop(old);
        assert_eq!(scrape(), expiry(9));
    }
}
