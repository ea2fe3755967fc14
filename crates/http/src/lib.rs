//! An HTTP server and client on the sockets, tasks and time of `env`. The console and the schema registry are handlers
//! of a server each.
//!
//! * [`HttpServer`] accepts connections on a thread of its own and gives each request to a [`Handler`].
//! * An [`Api`] has the addresses of a server for programs. [`respond`] does what all of them need.
//! * [`read_body`], [`segments`], [`Query`] and [`Login`] read a request; their error is a [`BadRequest`].
//! * [`Caller::of`] says who has sent it.
//! * [`reply()`], [`text()`], [`json()`], [`stream()`] and [`websocket()`] make a [`Reply`].
//!
//! A [`Handler`] with a name has `/healthz` and `/metrics`. [`write_metrics`] writes the metrics of several servers.
//!
//! [`HttpConfig`] reads the properties of a server: its listeners, TLS, and users. [`OnDemand`] starts a server with
//! its first use. [`HttpClient`] asks other servers: a schema registry, a Connect worker. [`AllowedUrls`] says which
//! addresses a server may use when a client names them.
//!
//! Connections speak HTTP/1.1, or HTTP/2 if their first bytes say so.

#![cfg_attr(test, allow(clippy::unwrap_used))]

mod admission;
mod allowed_urls;
mod answer;
mod api;
mod auditor;
mod bearer;
mod body;
mod budget;
mod caller;
mod config;
#[cfg(test)]
#[path = "../../../fuzz/src/edited.rs"]
mod edited;
mod failed_login;
mod hosts;
mod idle;
mod listener;
mod listening;
mod login;
mod logins;
mod media;
mod memory;
mod metrics;
mod on_demand;
mod page;
mod peer;
mod places;
mod properties;
mod reply;
mod requests;
mod server;
#[cfg(test)]
mod tests;
mod tls;
mod url;
mod user_file;
mod users;
mod warnings;
mod websocket;

pub use admission::Challenge;
pub use allowed_urls::{AllowedUrls, Target, is_own_machine};
pub use answer::Answer;
pub use api::{Api, ApiError, preflight, respond, respond_to_pages, status_of};
#[doc(hidden)]
pub use auditor::Auditor;
#[doc(hidden)]
pub use bearer::{Bearer, Groups, Tokens};
pub use body::{BadRequest, Body, next_piece, read_body, read_body_within};
pub use budget::{Budget, InUse};
#[doc(hidden)]
pub use caller::url_for_member;
pub use caller::{Caller, LocalAddress, User, url_for_user};
pub use config::{HttpConfig, Sockets};
pub use hosts::{host_of, is_loopback};
pub use hyper::body::{Body as HttpBody, Frame, Incoming, SizeHint};
pub use hyper::{Method, Request, Response, StatusCode, Uri, header};
pub use listener::Listener;
pub use listening::{Bound, Listening};
pub use login::Login;
pub use logins::{Checking, Logins, ValidLogins, Verified};
pub use media::{accepted_types, header_text};
pub use memory::{Counted, Memory};
pub use metrics::write_metrics;
pub use on_demand::{OnDemand, Service};
pub use ottla_security::http::{
    Call, HttpClient, InvalidServer, NoResponse, ReceivedBody, Socks5, basic_authorization, path_segment,
};
#[doc(hidden)]
pub use ottla_security::http::{FullResponse, retry_after};
pub use ottla_security::ssl::SslConfig;
pub use page::is_from_a_page;
#[doc(hidden)]
pub use peer::{Identity, Peer, Rejection};
pub use reply::{Reply, ReplyBody, json, redirect, reply, stream, text};
pub use server::{Handler, HttpServer};
pub use url::{Query, segments};
pub use user_file::UserFile;
pub use users::Authentication;
#[doc(hidden)]
pub use warnings::with_warnings;
pub use websocket::{Message, websocket};
