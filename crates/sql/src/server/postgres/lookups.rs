//! Runs the prepared statements that read a view by key without planning them again.

use std::sync::{Arc, Weak};

use pgwire::messages::extendedquery::Bind;

use super::error::Result;
use super::extended::Portal;
use super::results::{Columns, Cursor};
use super::session::Session;
use super::settings::Settings;
use crate::ast::{Expression, StandardQuery};
use crate::parser::{Command, Found};
use crate::server::metastore::Metastore;
use crate::server::pull::{PreparedLookup, constant};

/// Whether a prepared statement is a lookup, for one state of the catalog and of the session's settings.
pub(super) struct Analysis {
    state: Weak<Metastore>,
    settings: Settings,
    lookup: Option<Box<Lookup>>,
}

struct Lookup {
    plan: PreparedLookup,
    query: StandardQuery,
    columns: Columns,
    _counted: ottla_http::Counted,
}

impl Session<'_> {
    fn current_analysis(&self, statement: &str) -> Option<&Analysis> {
        self.prepared.get(statement)?.analysis.as_ref().filter(|analysis| {
            analysis.state.as_ptr() == Arc::as_ptr(&self.engine.journal.state())
                && analysis.settings == self.settings.current
                && analysis.lookup.as_ref().is_none_or(|lookup| lookup.plan.has_index())
        })
    }

    /// Finds out whether a named statement is a lookup. It has returned these columns with `state`.
    pub(super) async fn analyze(&mut self, statement: &str, state: &Arc<Metastore>, columns: &Columns) {
        let Some(prepared) = self.prepared.get(statement).filter(|_| self.current_analysis(statement).is_none()) else {
            return;
        };
        let lookup = async {
            let Ok((Command::Select(query), found)) = self.parse(&prepared.text, &prepared.placeholders()) else {
                return None;
            };
            let plan = Box::pin(self.engine.prepare_lookup(self.asked(&query), found.parameter_uses, state)).await?;
            // The plan is several times as large as the syntax tree.
            let _counted = self.count_text(&prepared.text.repeat(4), &found).ok()?;
            Some(Box::new(Lookup { plan, query, columns: Arc::clone(columns), _counted }))
        };
        let analysis =
            Analysis { lookup: lookup.await, state: Arc::downgrade(state), settings: self.settings.current.clone() };
        self.prepared.get_mut(statement).into_iter().zip([analysis]).for_each(|(own, new)| own.analysis = Some(new));
    }

    /// A portal that has its rows already, if the statement is a lookup and they are available at once.
    pub(super) fn look_up(&mut self, bind: &Bind, values: &[Expression]) -> Result<Option<Portal>> {
        let found = || {
            let Lookup { plan, query, columns, .. } =
                &**self.current_analysis(bind.statement_name.as_deref()?)?.lookup.as_ref()?;
            let command = Command::Select(query.clone());
            self.check_transaction(&command).ok()?;
            let values =
                values.iter().map(|value| constant(value, &self.engine.functions)).collect::<Option<Vec<_>>>()?;
            let (rows, warnings) = plan.run(&self.engine, self.asked(query), &values)?;
            let counted = self.count(rows.iter().map(|row| crate::scan::weight(row)).sum()).ok()?;
            let cursor = Some(Cursor::of_rows(Arc::clone(columns), rows));
            Some((Portal { cursor, counted, ..Portal::new(command, Found::default()) }, warnings))
        };
        let Some((portal, warnings)) = found() else { return Ok(None) };
        warnings.iter().try_for_each(|warning| self.warn(warning))?;
        Ok(Some(portal))
    }
}
