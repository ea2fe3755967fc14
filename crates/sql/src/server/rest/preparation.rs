//! The response to a scan that reports progress before its columns are known.

use bytes::Bytes;
use futures_util::future::BoxFuture;
use ottla_env::task;
use ottla_http::{ApiError as _, Memory, Reply, stream};
use serde_json::json;
use tokio::sync::mpsc;

use super::form::{Form, Writer};
use super::query::{Extensions, Item, MAX_WAITING, send_rows};
use super::select::Selected;
use crate::server::fault::Fault;
use crate::server::waiting::Peak;

/// A query that is being planned. Dropping it cancels the query.
pub(super) type Start = BoxFuture<'static, Result<Selected, Fault>>;

/// Sends the reports, and then the header and the rows, or an error.
pub(super) fn reply(
    mut start: Start,
    first: Item,
    mut reports: mpsc::Receiver<Item>,
    form: Form,
    extensions: Extensions,
    memory: &Memory,
) -> Reply {
    let ((sender, pieces), peak) = (mpsc::channel(MAX_WAITING), Peak::new(memory));
    task::spawn("query response", async move {
        let (mut opening, separator, closing) =
            if form == Form::Delimited { ("", "\n", "\n") } else { ("[", ",\n", "]\n") };
        let mut report = first;
        let selected = loop {
            if let Item::Status(json) = report {
                // The first report always fits. A slow client misses later ones.
                let _ = sender.try_send(Bytes::from(format!("{}{json}{separator}", std::mem::take(&mut opening))));
            }
            report = tokio::select! {
                biased;
                selected = &mut start => break selected,
                Some(next) = reports.recv() => next,
                () = sender.closed() => return,
            };
        };
        let started = selected.and_then(|selected| match selected {
            Selected::Rows(rows) => Ok((Writer::new(form, &rows.columns)?.continuing(), rows)),
            Selected::Print(_) => Err(Fault::server("PRINT reports no progress")),
        });
        let error = match started {
            Ok((writer, rows)) => return send_rows(rows, None, None, writer, extensions, peak, sender).await,
            Err(fault) if matches!(form, Form::Delimited | Form::Array) => fault.to_json(),
            Err(fault) => json!({ "errorMessage": fault.to_json() }),
        };
        // The client may have disconnected.
        let _ = sender.send(Bytes::from(format!("{error}{closing}"))).await;
    });
    stream(form.media(), pieces)
}
