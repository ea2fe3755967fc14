//! The statement of `/query`, `/query-stream` and `/ws/query`.

use std::sync::Arc;

use ottla_client::rights::Actor;
use ottla_http::{ApiError as _, StatusCode};
use tokio::sync::mpsc;

use super::query::{Item, Rows};
use super::{Body, Form, statements, texts};
use crate::ast::Statement;
use crate::parser::{ParseError, parse};
use crate::planner::Mistakes;
use crate::server::engine::Engine;
use crate::server::fault::Fault;
use crate::server::print::Print;
use crate::server::pull::Asked;

/// What a statement sends.
#[derive(Debug)]
pub(super) enum Selected {
    /// `SELECT`.
    Rows(Rows),
    /// `PRINT`.
    Print(Print),
}

impl Body {
    /// Starts the query. `login` is the header `Authorization` of the request, and `form` that of the response.
    pub(super) async fn select(
        &self,
        engine: &Arc<Engine>,
        actor: &Actor,
        login: Option<&str>,
        form: Form,
        progress: Option<&mpsc::Sender<Item>>,
    ) -> Result<Selected, Fault> {
        let known = engine.journal.state();
        let mut selected = self.select_once(engine, actor, login, form, progress).await;
        // Another server may have created what is missing.
        if selected.as_ref().is_err_and(|fault| fault.status() == StatusCode::BAD_REQUEST)
            && engine.has_news_since(&known).await
        {
            selected = self.select_once(engine, actor, login, form, progress).await;
        }
        selected.map_err(|fault| fault.with_column_hint(&self.ksql))
    }

    async fn select_once(
        &self,
        engine: &Arc<Engine>,
        actor: &Actor,
        login: Option<&str>,
        form: Form,
        progress: Option<&mpsc::Sender<Item>>,
    ) -> Result<Selected, Fault> {
        let (session, variables) = (self.session()?, texts(self.session_variables.clone()));
        let refused = |error: ParseError| Fault::statement(error.to_string()).of_statement(&self.ksql, &[]);
        let types = engine.journal.state().catalog.types().clone();
        let parsed = parse(&self.ksql, &types, &variables).map_err(refused)?;
        let [parsed] = parsed.as_slice() else {
            return Err(Fault::request(format!(
                "The request contains {} statements, but must contain exactly one",
                parsed.len()
            )));
        };
        let annotated = |mut rows: Rows| {
            let mut mistakes =
                Mistakes::of_statement(&parsed.statement, &engine.journal.state().catalog, &engine.functions);
            mistakes.retain(|warning| !rows.warnings.contains(warning));
            rows.warnings.extend(mistakes);
            Selected::Rows(rows)
        };
        match &parsed.statement {
            Statement::Select(query) => {
                let asked = Asked { login, form, progress, ..Asked::without_client(query, &session, actor) };
                let rows = engine.pull(asked).await;
                rows.map(Selected::Rows).map_err(|fault| fault.of_statement(&parsed.text, &[]))
            }
            Statement::Query(_) => engine.push(parsed, &session, actor, login).await.map(annotated),
            Statement::Print { topic, from_beginning, interval, limit } => {
                let (topic, from_beginning) = (topic.clone(), *from_beginning);
                Ok(Selected::Print(Print { topic, from_beginning, interval: *interval, limit: *limit }))
            }
            other => {
                let kind = statements::kind(other);
                Err(Fault::request(format!("This endpoint runs queries only. Send the {kind} statement to /ksql")))
            }
        }
    }
}
