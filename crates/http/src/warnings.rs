//! Renders the diagnostics of a request as headers, for responses whose body has no place for them.

use hyper::header::HeaderValue;
use ottla_env::diagnostic::Diagnostics;

use crate::Reply;

/// Adds an `Ottla-Warning` header for each diagnostic.
pub fn with_warnings(mut reply: Reply, diagnostics: &Diagnostics) -> Reply {
    for diagnostic in diagnostics.list() {
        if let Ok(text) = HeaderValue::from_str(&diagnostic.to_string().replace(char::is_control, " ")) {
            reply.headers_mut().append("ottla-warning", text);
        }
    }
    reply
}
