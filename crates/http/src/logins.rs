//! [`ValidLogins`]: verifies the passwords of all HTTP servers, and limits how long the result counts.
//!
//! ```text
//!   request, session ── ValidLogins ─┬─ a user file, which is read again
//!   long response ──── Verified ─────┴─ Logins, such as a Kafka cluster
//! ```

use std::fmt;
use std::pin::Pin;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use hyper::Request;
use ottla_env::collections::HashMap;
use ottla_env::time::{self, Instant};
use ottla_security::Secret;
use parking_lot::Mutex;
use tokio::sync::Semaphore;

use crate::bearer::Tokens;
use crate::login::Login;
use crate::user_file::UserFile;

/// A valid login is not checked again for this long. A running response notices a revocation within twice this time.
const VALID_FOR: Duration = Duration::from_secs(20);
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

/// The result of checking a password.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    /// With the groups of the user in a user file.
    Valid(Arc<[String]>),
    WrongPassword,
    /// The user does not exist, or the cluster does not say what is wrong.
    Rejected,
}

#[derive(Debug)]
enum Passwords {
    Elsewhere(Arc<dyn Logins>),
    File(UserFile),
}

#[derive(Debug)]
struct Valid {
    password: Secret,
    groups: Arc<[String]>,
    since: Instant,
}

/// Verifies passwords, and remembers the valid ones briefly, because clients send theirs with every request.
#[derive(Debug)]
pub struct ValidLogins {
    passwords: Passwords,
    valid: Mutex<HashMap<String, Valid>>,
    checks: Semaphore,
}

impl ValidLogins {
    /// Asks somebody else for each password.
    #[must_use]
    pub fn of(logins: Arc<dyn Logins>) -> Arc<Self> {
        Self::new(Passwords::Elsewhere(logins))
    }

    /// Finds the passwords in a file.
    #[must_use]
    pub fn of_file(file: UserFile) -> Arc<Self> {
        Self::new(Passwords::File(file))
    }

    fn new(passwords: Passwords) -> Arc<Self> {
        Arc::new(Self { passwords, valid: Mutex::default(), checks: Semaphore::new(MAX_CHECKS) })
    }

    /// Whether the users are in a file.
    #[must_use]
    pub fn has_file(&self) -> bool {
        matches!(self.passwords, Passwords::File(_))
    }

    /// The groups of a user in the user file; `None` if the login is not valid.
    ///
    /// # Errors
    /// The reason why no login can be checked now.
    pub async fn groups(&self, login: &Login) -> Result<Option<Arc<[String]>>, String> {
        Ok(if let Verdict::Valid(groups) = self.check(login).await? { Some(groups) } else { None })
    }

    pub(crate) async fn check(&self, login: &Login) -> Result<Verdict, String> {
        if !login.is_complete() {
            return Ok(Verdict::Rejected);
        }
        let password = Secret::from(login.password.as_str());
        let is_current = |valid: &&Valid| valid.since.elapsed() < VALID_FOR && valid.password == password;
        if let Some(valid) = self.valid.lock().get(&login.user).filter(is_current) {
            return Ok(Verdict::Valid(Arc::clone(&valid.groups)));
        }
        let _place = self.checks.acquire().await.map_err(|error| error.to_string())?;
        let since = Instant::now();
        let verdict = match &self.passwords {
            Passwords::File(file) => file.check(login).await?,
            Passwords::Elsewhere(logins) if logins.check(login).await? => Verdict::Valid(Arc::default()),
            Passwords::Elsewhere(_) => Verdict::Rejected,
        };
        if let Verdict::Valid(groups) = &verdict {
            let mut valid = self.valid.lock();
            if valid.len() >= MAX_VALID {
                valid.clear();
            }
            valid.insert(login.user.clone(), Valid { password, groups: Arc::clone(groups), since });
        }
        Ok(verdict)
    }
}

/// The login of a request, in its extensions. A streamed response and a WebSocket end when it is revoked.
#[derive(Debug, Clone, Default)]
pub struct Verified(Arc<OnceLock<(Arc<ValidLogins>, Login)>>);

impl Verified {
    /// The login of a request. It is empty until a password has been verified.
    #[must_use]
    pub fn of<B>(request: &Request<B>) -> Self {
        request.extensions().get().cloned().unwrap_or_default()
    }

    /// Records the password that admitted the request. The first one counts.
    pub fn set(&self, logins: &Arc<ValidLogins>, login: &Login) {
        self.0.get_or_init(|| (Arc::clone(logins), login.clone()));
    }

    /// Completes when the user has been removed or the password replaced, or when that is unknown twice in a row.
    pub(crate) async fn revoked(self) {
        let Some((logins, login)) = self.0.get() else { return std::future::pending().await };
        let mut has_failed = false;
        loop {
            time::sleep(VALID_FOR).await;
            has_failed = match logins.groups(login).await {
                Ok(Some(_)) => false,
                Err(_) if !has_failed => true,
                Ok(None) | Err(_) => {
                    return tracing::info!(
                        user = login.user,
                        "ending a response whose login is invalid or cannot be verified"
                    );
                }
            };
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

    use ottla_env::sim::Sim;

    use super::*;

    /// Knows alice until she is removed, and counts the questions.
    #[derive(Debug, Default)]
    struct Alice {
        questions: AtomicUsize,
        is_removed: AtomicBool,
    }

    impl Logins for Alice {
        fn check<'l>(&'l self, login: &'l Login) -> Checking<'l> {
            self.questions.fetch_add(1, Ordering::Relaxed);
            let is_valid = *login == of("alice", "wonder") && !self.is_removed.load(Ordering::Relaxed);
            Box::pin(async move { Ok(is_valid) })
        }
    }

    fn of(user: &str, password: &str) -> Login {
        Login { user: user.to_owned(), password: password.to_owned() }
    }

    #[test]
    fn a_valid_login_is_checked_once_and_a_wrong_one_each_time() {
        Sim::new(1).run(async {
            let alice = Arc::new(Alice::default());
            let logins = ValidLogins::of(Arc::clone(&alice) as _);
            let check = async |user: &str, password: &str| logins.groups(&of(user, password)).await.unwrap().is_some();
            let questions = || alice.questions.load(Ordering::Relaxed);
            assert!(check("alice", "wonder").await && check("alice", "wonder").await);
            assert_eq!(questions(), 1);
            assert!(!check("alice", "guess").await && !check("alice", "guess").await && !check("bob", "wonder").await);
            assert_eq!(questions(), 4);
            assert!(!check("alice", "").await && !check("", "wonder").await && check("alice", "wonder").await);
            assert_eq!(questions(), 4, "a wrong password does not end the login of its user");
        });
    }

    #[test]
    fn a_response_ends_if_its_login_cannot_be_checked() {
        #[derive(Debug)]
        struct Unavailable;

        impl Logins for Unavailable {
            fn check<'l>(&'l self, _: &'l Login) -> Checking<'l> {
                Box::pin(async { Err("unavailable".to_owned()) })
            }
        }

        Sim::new(1).run(async {
            let (verified, began) = (Verified::default(), Instant::now());
            verified.set(&ValidLogins::of(Arc::new(Unavailable)), &of("alice", "wonder"));
            verified.revoked().await;
            assert_eq!(began.elapsed().as_secs(), 2 * VALID_FOR.as_secs());
        });
    }

    #[test]
    fn a_response_ends_within_a_minute_after_its_user_is_removed() {
        for (checked_s, removed_s) in (0..30).flat_map(|checked_s| [0, 1, 19, 21].map(|after| (checked_s, after))) {
            Sim::new(1).run(async move {
                let (alice, login) = (Arc::new(Alice::default()), of("alice", "wonder"));
                let (logins, verified) = (ValidLogins::of(Arc::clone(&alice) as _), Verified::default());
                verified.set(&logins, &login);
                let revoked = async {
                    verified.revoked().await;
                    Instant::now()
                };
                let removed = async {
                    // Another request of the user renews the remembered result.
                    time::sleep(Duration::from_secs(checked_s)).await;
                    assert!(logins.groups(&login).await.unwrap().is_some());
                    time::sleep(Duration::from_secs(removed_s)).await;
                    alice.is_removed.store(true, Ordering::Relaxed);
                    Instant::now()
                };
                let (revoked, removed) = tokio::join!(revoked, removed);
                assert!(revoked >= removed && revoked.saturating_duration_since(removed).as_secs() < 60);
                assert_eq!(logins.groups(&login).await, Ok(None));
            });
        }
    }
}
