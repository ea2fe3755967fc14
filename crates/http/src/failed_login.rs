//! What a server does about invalid credentials.

use std::sync::atomic::Ordering;
use std::time::Duration;

use ottla_audit::Outcome;
use ottla_env::log_limit::LogLimit;
use ottla_env::time;

use crate::admission::Failure;
use crate::auditor::Auditor;
use crate::budget::Budget;

/// How long a client waits after a wrong password, as with Kafka's `connection.failed.authentication.delay.ms`.
const FAILED_LOGIN_DELAY: Duration = Duration::from_millis(100);

/// Counts invalid credentials, and makes the next guess wait.
pub(crate) async fn login_failed(budget: &Budget, auditor: Auditor, Failure { mechanism, user, cause }: Failure) {
    static LINES: LogLimit = LogLimit::new();
    budget.failed_logins.fetch_add(1, Ordering::Relaxed);
    if let Some(suppressed) = LINES.allow("login") {
        let peer = auditor.address;
        tracing::warn!(event = "http_login_failed", %peer, mechanism, user, cause, suppressed, "an HTTP client failed to authenticate");
    }
    Auditor { user, ..auditor }.login(mechanism, Outcome::Denied);
    time::sleep(FAILED_LOGIN_DELAY).await;
}
