//! [`Kept`]: the sessions of browsers, and the logins that they have begun.

use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use ottla_env::collections::HashMap;
use ottla_env::random;
use ottla_env::time::Instant;
use parking_lot::Mutex;

/// Most values. A new value then replaces the oldest one.
const MAX: usize = 10_000;

/// A random text that cannot be guessed.
pub(crate) fn unguessable() -> String {
    let mut bytes = [0; 32];
    random::fill(&mut bytes);
    URL_SAFE_NO_PAD.encode(bytes)
}

/// Values with an expiry time, by random texts.
pub(crate) struct Kept<T> {
    all: Mutex<HashMap<String, (T, Instant)>>,
    lifetime: Duration,
}

impl<T: Clone> Kept<T> {
    pub(crate) fn new(lifetime: Duration) -> Self {
        Self { all: Mutex::default(), lifetime }
    }

    pub(crate) fn add(&self, id: String, value: T) {
        let mut all = self.all.lock();
        if all.len() >= MAX {
            all.retain(|_, (_, since)| since.elapsed() < self.lifetime);
        }
        if all.len() >= MAX
            && let Some(oldest) = all.iter().min_by_key(|(_, (_, since))| *since).map(|(id, _)| id.clone())
        {
            all.remove(&oldest);
        }
        all.insert(id, (value, Instant::now()));
    }

    pub(crate) fn get(&self, id: &str) -> Option<T> {
        let all = self.all.lock();
        all.get(id).filter(|(_, since)| since.elapsed() < self.lifetime).map(|(value, _)| value.clone())
    }

    pub(crate) fn take(&self, id: &str) -> Option<T> {
        let taken = self.all.lock().remove(id);
        taken.filter(|(_, since)| since.elapsed() < self.lifetime).map(|(value, _)| value)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_oldest_value_gives_way() {
        let kept = Kept::new(Duration::from_secs(60));
        for i in 0..=MAX {
            kept.add(i.to_string(), i);
        }
        let last = MAX.to_string();
        assert_eq!((kept.get(&last), kept.all.lock().len()), (Some(MAX), MAX));
        assert_eq!((kept.take(&last), kept.take(&last)), (Some(MAX), None));
        let short = Kept::new(Duration::ZERO);
        short.add("a".to_owned(), 1);
        assert_eq!((short.get("a"), unguessable().len()), (None, 43));
    }
}
