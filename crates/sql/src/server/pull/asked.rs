//! [`Asked`]: a pull query with its request.

use ottla_client::rights::Actor;
use ottla_env::time;
use tokio::sync::mpsc;

use crate::ast::StandardQuery;
use crate::server::engine::Session;
use crate::server::rest::{Form, Item};

/// The value of `NOW()` on the server that has forwarded the query.
pub(super) const NOW: &str = "request.ksql.ottla.query.now.ms";

/// A pull query with its request.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Asked<'r> {
    pub(crate) query: &'r StandardQuery,
    pub(crate) session: &'r Session,
    pub(crate) actor: &'r Actor,
    /// The header `Authorization`, which other servers want as well.
    pub(crate) login: Option<&'r str>,
    /// The form of the response.
    pub(crate) form: Form,
    /// Receives the progress of a scan until its columns are known.
    pub(crate) progress: Option<&'r mpsc::Sender<Item>>,
    /// The value of `NOW()`.
    pub(crate) now_ms: i64,
    /// Whether its client uses PostgreSQL's protocol.
    pub(crate) is_postgres: bool,
}

impl<'r> Asked<'r> {
    /// A query that is only planned.
    pub(crate) fn without_client(query: &'r StandardQuery, session: &'r Session, actor: &'r Actor) -> Self {
        let now_ms = session.get(NOW).and_then(|now| now.parse().ok()).unwrap_or_else(time::wall_clock_ms);
        Self { query, session, actor, login: None, form: Form::Objects, progress: None, now_ms, is_postgres: false }
    }
}
