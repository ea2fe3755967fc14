//! Sends records in spans, and adds their trace headers.

use std::sync::Arc;

use super::{Delivery, Producer, ProducerRecord};
use crate::connection::Boxed;
use crate::error::Error;
use crate::trace::{Propagator, SendSpan, TRACEPARENT, TRACESTATE};

impl Producer {
    /// Makes this handle and its later clones create a [`send` span](crate::trace) for each record, and add the headers
    /// `traceparent` and `tracestate`, which count toward the size of the record.
    ///
    /// The span is a child of the current span. It ends when the [`Delivery`] has been awaited or is dropped.
    /// A record that has a `traceparent` header keeps its headers, and its span has the kind `client`.
    /// An existing `tracestate` is never replaced.
    #[must_use]
    pub fn with_tracing(self, propagator: impl Propagator) -> Self {
        Self { propagator: Some(Arc::new(propagator)), ..self }
    }

    /// Boxed, so that it does not enlarge the future of [`Self::send`].
    pub(super) fn append_traced<'a>(
        &'a self,
        propagator: &'a dyn Propagator,
        record: ProducerRecord<'a>,
    ) -> Boxed<'a, Result<Delivery, Error>> {
        Box::pin(async move {
            let has_context = has_header(&record, TRACEPARENT);
            let span = SendSpan::new(&self.inner.shared.config.client.client_id, &record, has_context);
            let context = if has_context { None } else { span.context(propagator) };
            let traceparent;
            let mut headers = record.headers.to_vec();
            if let Some(context) = &context {
                traceparent = context.traceparent();
                headers.push((TRACEPARENT, Some(traceparent.as_bytes())));
                if !context.state().is_empty() && !has_header(&record, TRACESTATE) {
                    headers.push((TRACESTATE, Some(context.state().as_bytes())));
                }
            }
            let appended = self.append(record.with_headers(&headers)).await;
            match appended {
                Ok(delivery) => {
                    span.queued(delivery.partition);
                    Ok(Delivery { span: Some(Box::new(span)), ..delivery })
                }
                Err(error) => {
                    span.failed(&error);
                    Err(error)
                }
            }
        })
    }
}

fn has_header(record: &ProducerRecord<'_>, name: &str) -> bool {
    record.headers.iter().any(|(key, _)| key.eq_ignore_ascii_case(name))
}
