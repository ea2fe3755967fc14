//! [`Logins`]: users whose passwords somebody else has, such as a Kafka cluster.

use std::fmt;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use ottla_env::collections::HashMap;
use ottla_env::time::Instant;
use ottla_security::Secret;
use parking_lot::Mutex;
use tokio::sync::Semaphore;

use crate::bearer::Tokens;
use crate::login::Login;

/// A valid login is not checked again for this long.
const VALID_FOR: Duration = Duration::from_secs(60);
/// Most valid logins that are remembered. Then all of them are forgotten.
const MAX_VALID: usize = 1_000;
/// Most logins that are checked at a time. Further ones wait.
const MAX_CHECKS: usize = 64;

/// Whether a login is valid. The error says why no login can be checked now.
pub type Checking<'l> = Pin<Box<dyn Future<Output = Result<bool, String>> + Send + 'l>>;

/// Users whose passwords somebody else has, such as a Kafka cluster.
pub trait Logins: fmt::Debug + Send + Sync + 'static {
    /// Checks user and password.
    fn check<'l>(&'l self, login: &'l Login) -> Checking<'l>;

    /// The verifier of bearer tokens, if the same system accepts them.
    #[doc(hidden)]
    fn tokens(self: Arc<Self>) -> Option<Arc<dyn Tokens>> {
        None
    }
}

/// Somebody who checks logins. It equals its clones only.
#[derive(Debug, Clone)]
pub(crate) struct Checker(pub(crate) Arc<dyn Logins>);

impl PartialEq for Checker {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }
}

impl Eq for Checker {}

/// Logins with those that were valid a moment ago: clients send theirs with every request.
#[derive(Debug)]
pub(crate) struct ValidLogins {
    checker: Checker,
    valid: Mutex<HashMap<String, (Secret, Instant)>>,
    checks: Semaphore,
}

impl ValidLogins {
    pub(crate) fn new(checker: Checker) -> Self {
        Self { checker, valid: Mutex::default(), checks: Semaphore::new(MAX_CHECKS) }
    }

    /// As [`Logins::check`].
    pub(crate) async fn check(&self, login: &Login) -> Result<bool, String> {
        if !login.is_complete() {
            return Ok(false);
        }
        let password = Secret::from(login.password.as_str());
        let is_valid = |(known, since): &(Secret, Instant)| since.elapsed() < VALID_FOR && *known == password;
        if self.valid.lock().get(&login.user).is_some_and(is_valid) {
            return Ok(true);
        }
        let _place = self.checks.acquire().await.map_err(|error| error.to_string())?;
        if !self.checker.0.check(login).await? {
            return Ok(false);
        }
        let mut valid = self.valid.lock();
        if valid.len() >= MAX_VALID {
            valid.clear();
        }
        valid.insert(login.user.clone(), (password, Instant::now()));
        Ok(true)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};

    use ottla_env::task::Runtime;

    use super::*;

    /// Knows alice, and counts the questions.
    #[derive(Debug, Default)]
    struct Alice(AtomicUsize);

    impl Logins for Alice {
        fn check<'l>(&'l self, login: &'l Login) -> Checking<'l> {
            self.0.fetch_add(1, Ordering::Relaxed);
            let is_valid = (login.user.as_str(), login.password.as_str()) == ("alice", "wonder");
            Box::pin(async move { Ok(is_valid) })
        }
    }

    #[test]
    fn a_valid_login_is_checked_once_and_a_wrong_one_each_time() {
        Runtime::new(1).unwrap().block_on(async {
            let alice = Arc::new(Alice::default());
            let logins = ValidLogins::new(Checker(Arc::clone(&alice) as _));
            let check = async |user: &str, password: &str| {
                logins.check(&Login { user: user.to_owned(), password: password.to_owned() }).await.unwrap()
            };
            assert!(check("alice", "wonder").await && check("alice", "wonder").await);
            assert_eq!(alice.0.load(Ordering::Relaxed), 1);
            assert!(!check("alice", "guess").await && !check("alice", "guess").await && !check("bob", "wonder").await);
            assert_eq!(alice.0.load(Ordering::Relaxed), 4);
            assert!(!check("alice", "").await && !check("", "wonder").await && check("alice", "wonder").await);
            assert_eq!(alice.0.load(Ordering::Relaxed), 4, "a wrong password does not end the login of its user");
        });
    }
}
