//! Requests to the other servers of the service. They go over HTTP or HTTPS as this server is reached itself, with the
//! login of the client that waits. [`Members`](super::members::Members) says which servers may get it.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use bytes::Bytes;
use ottla_env::task;
use ottla_env::time::Instant;
use ottla_http::{HttpClient, InvalidServer, Method, Request, header};
use parking_lot::Mutex;

use super::config::SqlConfig;
use super::engine::Engine;
use super::fault::{FAILED_EXPRESSION, Fault};

/// Servers whose connections wait for the next request.
const MAX_SERVERS: usize = if cfg!(test) { 2 } else { 100 };
/// Requests wait for a server that has been silent for less time, because it may restart, or another server may get its
/// tasks.
const PATIENCE: Duration = Duration::from_secs(10);
/// Pause between two requests to a silent server.
const PAUSE: Duration = Duration::from_secs(1);
/// After this time without requests, a failure begins a new silence.
const MEMORY: Duration = Duration::from_secs(60);

/// The other servers by `HOST:PORT`.
#[derive(Debug, Default)]
pub(crate) struct Others {
    clients: Mutex<BTreeMap<String, HttpClient>>,
    /// Servers that did not answer the last request.
    silent: Mutex<BTreeMap<String, Silence>>,
}

/// Start of the silence of a server, and time of the last request to it.
#[derive(Debug, Clone, Copy)]
struct Silence {
    since: Instant,
    asked: Instant,
}

impl Silence {
    fn is_long(&self, now: Instant) -> bool {
        now.saturating_duration_since(self.asked) < MEMORY && now.saturating_duration_since(self.since) >= PATIENCE
    }
}

impl Others {
    /// Whether one of these servers has been silent for so long that a request should not wait for it.
    pub(super) fn have_gone(&self, hosts: &[String], now: Instant) -> bool {
        let silent = self.silent.lock();
        hosts.iter().any(|host| silent.get(host).is_some_and(|silence| silence.is_long(now)))
    }

    /// Whether a server is silent, and a recent request has failed.
    fn has_just_failed(&self, host: &str, now: Instant) -> bool {
        let was_asked = |silence: &Silence| now.saturating_duration_since(silence.asked) < PAUSE;
        self.silent.lock().get(host).is_some_and(|silence| silence.is_long(now) && was_asked(silence))
    }

    /// Notes the outcome of a request.
    fn note(&self, host: &str, has_answered: bool, now: Instant) {
        let mut silent = self.silent.lock();
        if has_answered {
            silent.remove(host);
            return;
        }
        if silent.len() >= MAX_SERVERS {
            silent.clear();
        }
        let silence = silent.entry(host.to_owned()).or_insert(Silence { since: now, asked: now });
        if now.saturating_duration_since(silence.asked) >= MEMORY {
            silence.since = now;
        }
        silence.asked = now;
    }

    fn client(&self, config: &SqlConfig, host: &str) -> Result<HttpClient, InvalidServer> {
        if let Some(known) = self.clients.lock().get(host) {
            return Ok(known.clone());
        }
        // Reads the key store and the trust store.
        let client = task::blocking_here(|| config.listener.client(&config.url_of(host)))?;
        let mut known = self.clients.lock();
        if known.len() >= MAX_SERVERS {
            known.clear();
        }
        known.insert(host.to_owned(), client.clone());
        Ok(client)
    }
}

/// A request for another server.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Forwarded<'r> {
    pub(crate) path: &'r str,
    /// Media type of the response.
    pub(crate) media: &'r str,
    /// The body of a POST; a GET without one.
    pub(crate) body: Option<&'r str>,
    /// The header `Authorization` of the client that waits.
    pub(crate) login: Option<&'r str>,
    /// Time for the response.
    pub(crate) patience: Duration,
}

impl Engine {
    /// Asks the server at `HOST:PORT`. Returns the body of its response.
    pub(crate) async fn ask(&self, host: &str, forwarded: Forwarded<'_>) -> Result<String, Fault> {
        let Forwarded { path, media, body, login, patience } = forwarded;
        let failed = |cause: &dyn fmt::Display| Fault::server(format!("The request to server {host} failed: {cause}"));
        let SqlConfig { members, listener, .. } = &self.config;
        members.check(&self.config.url_of(host), login.is_some(), listener).map_err(|cause| failed(&cause))?;
        if self.others.has_just_failed(host, Instant::now()) {
            return Err(failed(&"it is not responding"));
        }
        let client = self.others.client(&self.config, host).map_err(|error| failed(&error))?;
        let method = if body.is_some() { Method::POST } else { Method::GET };
        let mut request = Request::builder().method(method).uri(path).header(header::ACCEPT, media);
        if let Some(login) = login {
            request = request.header(header::AUTHORIZATION, login);
        }
        let request = request.body(Bytes::copy_from_slice(body.unwrap_or_default().as_bytes()));
        let answered = client.request(request.map_err(|error| failed(&error))?, patience).await;
        self.others.note(host, answered.is_ok(), Instant::now());
        let (status, answer) = match answered {
            Ok(answered) => answered,
            Err(error) => {
                // The stores may have changed since they were read.
                self.others.clients.lock().remove(host);
                return Err(failed(&error));
            }
        };
        let answer = String::from_utf8(answer).map_err(|error| failed(&error))?;
        if status == 200 {
            return Ok(answer);
        }
        let error: serde_json::Value = serde_json::from_str(&answer).unwrap_or_default();
        let message = error["message"].as_str().filter(|_| error["error_code"] == FAILED_EXPRESSION);
        Err(message.map_or_else(|| failed(&answer), |message| Fault::new(FAILED_EXPRESSION, message)))
    }
}

#[cfg(test)]
mod tests {
    use std::net::IpAddr;
    use std::sync::Arc;

    use ottla_http::{Handler, HttpServer, Incoming, Reply, StatusCode, text};

    use super::*;

    #[test]
    fn a_server_that_stays_silent_is_not_waited_for() {
        let (others, hosts, start) = (Others::default(), ["sql-2:8088".to_owned()], Instant::now());
        let asked = |at: Instant| {
            others.note(&hosts[0], false, at);
            (others.have_gone(&hosts, at), others.has_just_failed(&hosts[0], at + PAUSE / 2))
        };
        assert_eq!(asked(start), (false, false), "it may start again");
        assert_eq!(asked(start + PATIENCE / 2), (false, false));
        let late = start + PATIENCE;
        assert_eq!(asked(late), (true, true));
        assert!(!others.has_just_failed(&hosts[0], late + PAUSE), "it may answer again");
        assert_eq!(asked(late + MEMORY), (false, false), "the silence may have ended since");
        others.note(&hosts[0], true, late + MEMORY);
        assert!(others.silent.lock().is_empty());
    }

    #[test]
    fn a_silent_server_is_asked_again_after_its_eviction() {
        let (others, now) = (Others::default(), Instant::now());
        (0..=MAX_SERVERS).for_each(|host| others.note(&host.to_string(), false, now));
        assert!(others.silent.lock().len() <= MAX_SERVERS);
        assert!(!others.has_just_failed("0", now) && !others.have_gone(&["0".to_owned()], now));
    }

    /// A server that responds with its name.
    #[derive(Debug)]
    struct Named(String);

    impl Handler for Named {
        async fn handle(&self, _: IpAddr, _: Request<Incoming>) -> Reply {
            text(StatusCode::OK, self.0.clone())
        }
    }

    #[test]
    fn requests_reach_their_server_after_its_client_was_evicted() {
        task::Runtime::new(2).unwrap().block_on(async {
            let (others, mut servers) = (Others::default(), Vec::new());
            for number in 0..=MAX_SERVERS {
                let listen = vec!["127.0.0.1:0".parse().unwrap()];
                servers.push(HttpServer::start("peer", listen, Arc::new(Named(number.to_string()))).await.unwrap());
            }
            for (number, server) in servers.iter().enumerate().cycle().take(2 * servers.len()) {
                let client = others.client(&SqlConfig::default(), &server.address().to_string()).unwrap();
                let answer = client.request(Request::new(Bytes::new()), PATIENCE).await.unwrap();
                assert_eq!(answer, (200, number.to_string().into_bytes()));
                assert!(others.clients.lock().len() <= MAX_SERVERS);
            }
        });
    }
}
