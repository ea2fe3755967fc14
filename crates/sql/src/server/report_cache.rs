//! [`ReportCache`]: recent reports of the other servers, by which pull queries find the partitions of a table.
//!
//! They are refreshed in the background, so an unresponsive server delays no query. An outdated report costs only a
//! retry, because a server rejects a request for partitions that it does not have.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ottla_env::time::Instant;
use parking_lot::Mutex;

use super::query_report::QueryReport;

const REFRESH_INTERVAL: Duration = Duration::from_millis(500);
/// Older reports are discarded.
const MAX_AGE: Duration = Duration::from_secs(5);
const MAX_LOGINS: usize = 256;

/// The queries of each `HOST:PORT` by ID.
pub(super) type Servers = BTreeMap<String, Arc<BTreeMap<String, QueryReport>>>;

#[derive(Default)]
pub(super) struct Entry {
    pub(super) servers: Servers,
    /// `None` during a refresh.
    pub(super) refreshed_at: Option<Instant>,
}

/// The reports by `Authorization` header, because servers report only the queries that a user may see.
#[derive(Default)]
pub(super) struct ReportCache(Mutex<BTreeMap<Option<String>, Arc<Mutex<Entry>>>>);

impl ReportCache {
    /// The entry of a login, and whether the caller must refresh it.
    pub(super) fn entry(&self, login: Option<String>, now: Instant) -> (Arc<Mutex<Entry>>, bool) {
        let mut entries = self.0.lock();
        let age = |at: Instant| now.saturating_duration_since(at);
        entries.retain(|_, entry| entry.lock().refreshed_at.is_none_or(|at| age(at) < MAX_AGE));
        if let Some(entry) = entries.get(&login) {
            let is_due = entry.lock().refreshed_at.take_if(|at| age(*at) >= REFRESH_INTERVAL).is_some();
            return (Arc::clone(entry), is_due);
        }
        if entries.len() >= MAX_LOGINS {
            entries.clear();
        }
        (Arc::clone(entries.entry(login).or_default()), true)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_queries_of_a_login_share_one_refresh() {
        let (cache, now) = (ReportCache::default(), Instant::now());
        let (entry, is_due) = cache.entry(None, now);
        assert!(is_due && !cache.entry(None, now + MAX_AGE).1);
        entry.lock().refreshed_at = Some(now);
        let later = now + REFRESH_INTERVAL;
        assert_eq!([now, later, later].map(|at| cache.entry(None, at).1), [false, true, false]);
        entry.lock().refreshed_at = Some(now);
        assert!(!Arc::ptr_eq(&entry, &cache.entry(None, now + MAX_AGE).0));
        assert!((0..=MAX_LOGINS).all(|login| cache.entry(Some(login.to_string()), now).1));
        assert!(cache.0.lock().len() <= MAX_LOGINS);
    }
}
