//! The HTTP server of the proxy: finds the version of the API, and writes its answers and errors.

mod audit;
mod body;
mod links;
mod media;

use std::net::IpAddr;
use std::sync::Arc;

use ottla_env::diagnostic::Diagnostics;
use ottla_http::{
    Api, Auditor, Bearer, Body, Caller, Groups, Handler, Incoming, LocalAddress, Method, Query, Reply, Request,
    preflight, respond, with_warnings,
};
use ottla_metrics::Exposition;

use crate::fault::{AUTHORIZATION, Fault};
use crate::format::Format;
use crate::proxies::Proxies;
use crate::proxy::Proxy;
use crate::{v2, v3};
pub(crate) use body::{MAX_BODY, instant, integer, parse, parse_optional, text};
pub(crate) use links::Links;
pub(crate) use media::{Accepted, JSON, V2};

/// The HTTP server of the proxy.
#[derive(Debug)]
pub(crate) struct Rest(pub(crate) Arc<Proxies>);

/// A request.
#[derive(Debug)]
pub(crate) struct Call<'r> {
    pub(crate) proxy: &'r Arc<Proxy>,
    pub(crate) method: Method,
    /// The path without its empty parts.
    pub(crate) path: &'r [&'r str],
    pub(crate) query: Query,
    /// The format of records in the body, if its media type names one.
    pub(crate) format: Option<Format>,
    pub(crate) accepted: Accepted,
    pub(crate) links: Links,
    pub(crate) body: Body,
    /// They become headers of a successful response.
    pub(crate) diagnostics: &'r Diagnostics,
}

impl Api for Rest {
    type Error = Fault;
    const NO_PAGES: &'static str =
        "web pages are not allowed to use the proxy unless access.control.allow.origin includes their origin";

    fn allowed_origins(&self) -> &str {
        &self.0.config.allowed_origin
    }

    fn error_type(&self, request: &Request<Incoming>) -> &'static str {
        if request.uri().path().starts_with("/v3") { JSON } else { Accepted::of(request).plain().unwrap_or(V2) }
    }

    async fn answer(&self, path: &[&str], request: Request<Incoming>) -> Result<Reply, Fault> {
        let caller = Caller::of(&request);
        if let (Caller::User(user), Some(users)) = (&caller, &self.0.config.users)
            && let Some(reason) = users.refusal(user, &Groups::of(&request), LocalAddress::of(&request)).await
        {
            return Err(Fault::new(AUTHORIZATION, reason));
        }
        let proxy = &match (caller, request.extensions().get::<Bearer>()) {
            (Caller::User(user), Some(token)) => self.0.of_token(&user, token, Groups::of(&request))?,
            (caller, _) => self.0.of(&caller).await?,
        };
        let auditor = Auditor::of(&request);
        let (is_v3, accepted) = (path.first() == Some(&"v3"), Accepted::of(&request));
        let media = if is_v3 { Some(JSON) } else { accepted.plain() };
        let media = media.ok_or_else(|| Fault::new(406, "HTTP 406 Not Acceptable"))?;
        if !(if is_v3 { proxy.config.has_v3 } else { proxy.config.has_v2 }) {
            return Err(Fault::no_address());
        }
        let method = request.method().clone();
        let format = match method {
            Method::POST | Method::PUT | Method::PATCH => media::content_format(&request)?,
            _ => None,
        };
        if let (&Method::POST, ["v3", "clusters", cluster, "topics", topic, "records"]) = (&method, path) {
            return Box::pin(v3::stream_records(proxy, cluster, topic, request.into_body())).await;
        }
        let query = Query::parse(request.uri().query())?;
        let links = Links::of(&request, &proxy.config);
        let body = body::read(request.into_body(), &proxy.requests).await?;
        let diagnostics = &Diagnostics::default();
        let call = Call { proxy, method, path, query, format, accepted, links, body, diagnostics };
        let pending = auditor.begin(audit::action(&call)).await;
        let result = if is_v3 { Box::pin(v3::answer(call)).await } else { Box::pin(v2::answer(call)).await };
        auditor.finish(pending, &result).await;
        Ok(with_warnings(result?.reply(media), diagnostics))
    }
}

impl Handler for Rest {
    const NAME: Option<&'static str> = Some("REST proxy");

    fn metrics(&self, out: &mut Exposition) {
        self.0.traffic().write(out);
    }

    async fn handle(&self, _: IpAddr, request: Request<Incoming>) -> Reply {
        respond(self, request).await
    }

    fn preflight(&self, request: &Request<Incoming>) -> Option<Reply> {
        preflight(self, request)
    }
}
