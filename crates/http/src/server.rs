//! [`HttpServer`]: accepts connections on threads of its own, so that no HTTP request delays a Kafka request.

use std::convert::Infallible;
use std::future::Future;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::num::NonZero;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use hyper::body::Incoming;
use hyper::rt::Executor;
use hyper::server::conn::{http1, http2};
use hyper::service::service_fn;
use hyper::{Method, Request, StatusCode, header};
use ottla_audit::{AuditLog, Outcome};
use ottla_env::net::TcpStream;
use ottla_env::share::Share;
use ottla_env::task::{self, AbortOnDrop, Runtime, Thread};
use ottla_env::time::{self, Instant};
use ottla_env::watch;
use ottla_metrics::Exposition;
use ottla_security::Transport;
use ottla_security::http::HyperStream;
use tokio::sync::oneshot;

use crate::admission::{Admitted, Challenge, Failure, Gate, Refused, Users, refusal};
use crate::auditor::Auditor;
use crate::bearer::Groups;
use crate::body::BODIES;
use crate::budget::{Budget, Measured};
use crate::caller::{Caller, LocalAddress, User};
use crate::config::Sockets;
use crate::failed_login::login_failed;
use crate::hosts::Hosts;
use crate::idle::Sending;
use crate::listening::{Addresses, Bound, Listening, Socket, urls};
use crate::logins::Verified;
use crate::metrics::write_metrics;
use crate::page::is_from_a_page;
use crate::peer::Peer;
use crate::places::Place;
use crate::reply::{Reply, reply, text};
use crate::tls::Tls;

/// Paths that a busy server serves, too.
const HEALTH: [&str; 5] = ["/livez", "/readyz", "/readyz/caught-up", "/healthz", "/healthcheck"];
/// The health and the metrics of a handler with a name.
const HEALTHZ: &str = "/healthz";
const METRICS: &str = "/metrics";
/// The user in the audit log for requests that a node sends to its own servers.
const PROCESS: &str = "(node)";
/// Most bytes of a request's head.
const MAX_HEAD: usize = 32 << 10;
const MAX_HEAD_HTTP2: u32 = 32 << 10;
/// Pause after a failed accept, which happens when file descriptors run out.
const ACCEPT_PAUSE: Duration = Duration::from_millis(200);
/// Time for running requests when the server stops.
const STOP_PATIENCE: Duration = Duration::from_millis(500);

/// What a server does with its requests.
pub trait Handler: Send + Sync + 'static {
    /// The name of the server in metrics, such as `SQL server`. With a name, the server responds to `/healthz` itself,
    /// and to `/metrics` unless it runs in a node: the node has the metrics of all its servers.
    const NAME: Option<&'static str> = None;

    /// Responds to a request.
    fn handle(&self, peer: IpAddr, request: Request<Incoming>) -> impl Future<Output = Reply> + Send;

    /// Serves a connection to the listener for another protocol.
    #[doc(hidden)]
    fn connect(&self, _peer: Peer) -> impl Future<Output = ()> + Send {
        std::future::ready(())
    }

    /// Responds to a browser that asks whether a web page may send a request. Browsers ask without a login.
    fn preflight(&self, _request: &Request<Incoming>) -> Option<Reply> {
        None
    }

    /// Adds the credentials of a browser's session to a request before they are verified.
    fn resume_session(&self, _request: &mut Request<Incoming>) -> Challenge {
        Challenge::Header
    }

    /// Whether a listener on a loopback address refuses names that a web page can bind to it. A handler with rules of
    /// its own does without.
    fn refuses_strange_hosts(&self) -> bool {
        true
    }

    /// Writes metrics beside those of the requests.
    fn metrics(&self, _out: &mut Exposition) {}

    /// Work beside the requests, for as long as the server runs.
    fn run(&self) -> impl Future<Output = ()> + Send {
        std::future::pending()
    }
}

impl<H: Handler> Measured for H {
    fn measure(&self, out: &mut Exposition) {
        self.metrics(out);
    }
}

/// A running server.
#[derive(Debug)]
pub struct HttpServer {
    addresses: Addresses,
    stopping: watch::Sender<bool>,
    thread: Thread,
}

/// What the connections of a listener share.
struct Shared<H> {
    handler: Arc<H>,
    users: Option<Arc<Users>>,
    gate: Option<Gate>,
    hosts: Hosts,
    /// The loopback names in the hosts file, which is read at the first request for an unknown host.
    aliases: OnceLock<Hosts>,
    /// Whether only this machine reaches the listener, without a login. It refuses names that a page can lead there.
    is_guarded: bool,
    budget: Arc<Budget>,
    audit: AuditLog,
}

impl<H: Handler> Shared<H> {
    /// Finds the sender of a request; without users it is the client of the connection. The error is the response to a
    /// request that the handler does not get.
    #[expect(clippy::result_large_err, reason = "the error is a response, and is sent at once")]
    async fn admit(
        &self,
        peer: IpAddr,
        client: Caller,
        request: &Request<Incoming>,
        place: &Place,
    ) -> Result<Admitted, Reply> {
        if place.is_spare() && !HEALTH.contains(&request.uri().path()) {
            let (_, limit) = self.budget.places.count();
            return Err(refusal(StatusCode::SERVICE_UNAVAILABLE, &format!("all {limit} connections are in use")));
        }
        if H::NAME.is_some() && is_read_of(request, HEALTHZ) {
            return Err(text(StatusCode::OK, "ok\n"));
        }
        let aliases = || Hosts::loopback_aliases(&ottla_env::fs::read_to_string("/etc/hosts").unwrap_or_default());
        if self.is_guarded
            && self.hosts.unknown(request).is_some()
            && let Some(host) = self.aliases.get_or_init(aliases).unknown(request)
        {
            return Err(unknown_host(host));
        }
        if let Some(reply) = self.handler.preflight(request) {
            return Err(reply);
        }
        let closed = self.gate.as_ref().and_then(|gate| gate.users(LocalAddress::of(request)));
        let Some(users) = closed.as_ref().or(self.users.as_deref()) else { return Ok(client.into()) };
        match users.admit(peer.to_canonical(), request.uri().path(), request.headers(), &Verified::of(request)).await {
            Ok(admitted) => Ok(admitted),
            Err(Refused { reply, failure }) => {
                if let Some(failure) = failure {
                    login_failed(&self.budget, self.auditor(peer, None), failure).await;
                }
                Err(reply)
            }
        }
    }

    /// The response to an admitted request for the metrics; `None` for other requests. As with the metrics of a node,
    /// no web page gets them, also if its host name leads to the server.
    fn metrics(&self, request: &Request<Incoming>) -> Option<Reply> {
        let name = H::NAME.filter(|_| self.budget.share().is_none() && is_read_of(request, METRICS))?;
        if let Some(host) = self.hosts.stranger(request) {
            return Some(unknown_host(host));
        }
        if is_from_a_page(request, "") {
            return Some(refusal(StatusCode::FORBIDDEN, "web pages are not allowed to read the metrics"));
        }
        let mut out = Exposition::default();
        write_metrics(&[(name, &self.budget)], &mut out);
        Some(reply(StatusCode::OK, "text/plain; version=0.0.4; charset=utf-8", out.into_text()))
    }

    fn auditor(&self, address: IpAddr, user: Option<String>) -> Auditor {
        Auditor { log: self.audit.clone(), server: H::NAME.unwrap_or("console"), user, address }
    }

    /// Counts the login of a request, and adds its sender to its extensions.
    fn identify(&self, peer: IpAddr, admitted: Admitted, request: &mut Request<Incoming>) {
        let Admitted { caller, mechanism, groups, token } = admitted;
        let user = caller.client().map_or(Some(PROCESS), |(user, _)| user);
        let auditor = self.auditor(peer, user.map(str::to_owned));
        if let Some(mechanism) = mechanism {
            auditor.login(mechanism, Outcome::Success);
        }
        let extensions = request.extensions_mut();
        extensions.insert(caller);
        extensions.insert(auditor);
        extensions.insert(Groups(groups));
        if let Some(token) = token {
            extensions.insert(token);
        }
    }
}

fn is_read_of(request: &Request<Incoming>, path: &str) -> bool {
    matches!(*request.method(), Method::GET | Method::HEAD) && request.uri().path() == path
}

fn unknown_host(host: &str) -> Reply {
    let reason = format!(
        "unknown host `{host}`: if it is a name of this server, add it to ottla.hosts (on a node, ottla.console.hosts)"
    );
    refusal(StatusCode::FORBIDDEN, &reason)
}

impl HttpServer {
    /// Binds the sockets, and serves requests on a thread of this name.
    ///
    /// # Errors
    /// When an address cannot be bound, or threads cannot be started.
    pub async fn start<H: Handler>(
        name: &'static str,
        listen: impl Into<Sockets>,
        handler: Arc<H>,
    ) -> io::Result<Self> {
        let listen = listen.into();
        let share = listen.budget.share().cloned();
        let made = async move || Ok((Listening::bind(listen).await?, handler));
        Ok(Self::run(name, 1, share, made).await?.0)
    }

    /// Serves listeners that are bound already, on as many threads as the machine runs at a time. They also run the
    /// tasks of the handler, which `make` creates there.
    ///
    /// # Errors
    /// Those of `make`, or when threads cannot be started.
    pub async fn serve<H: Handler>(
        name: &'static str,
        listening: Listening,
        make: impl FnOnce() -> io::Result<Arc<H>> + Send + 'static,
    ) -> io::Result<(Self, Arc<H>)> {
        let threads = std::thread::available_parallelism().map_or(1, NonZero::get);
        let share = listening.budget.share().cloned();
        Self::run(name, threads, share, async move || Ok((listening, make()?))).await
    }

    async fn run<H: Handler, M, F>(
        name: &'static str,
        threads: usize,
        share: Option<Share>,
        make: M,
    ) -> io::Result<(Self, Arc<H>)>
    where
        M: FnOnce() -> F + Send + 'static,
        F: Future<Output = io::Result<(Listening, Arc<H>)>>,
    {
        let (stopping, mut stopped) = watch::channel(false);
        let (made, making) = oneshot::channel();
        let thread = task::thread(name, move || {
            let runtime = match share.map_or_else(|| Runtime::new(threads), |share| Runtime::with_share(threads, share))
            {
                Ok(runtime) => runtime,
                Err(error) => return drop(made.send(Err(error))),
            };
            runtime.block_on(async {
                match make().await {
                    Ok((listening, handler)) => {
                        let measured = Arc::downgrade(&handler);
                        listening.budget.set_handler(measured);
                        let _ = made.send(Ok((listening.addresses.clone(), Arc::clone(&handler))));
                        let accepting = accept_all(listening, &handler);
                        tokio::select! {
                            biased;
                            _ = stopped.wait_for(|stop| *stop) => {}
                            () = handler.run() => {}
                        }
                        drop(accepting);
                    }
                    Err(error) => drop(made.send(Err(error))),
                }
            });
            runtime.shut_down(STOP_PATIENCE);
        })?;
        let (addresses, handler) = making.await.map_err(|_| io::Error::other("the HTTP server stopped"))??;
        Ok((Self { addresses, stopping, thread }, handler))
    }

    /// The address of the first listener.
    #[must_use]
    pub fn address(&self) -> SocketAddr {
        self.addresses.first
    }

    /// The addresses of all listeners.
    #[must_use]
    pub fn bound(&self) -> &[Bound] {
        &self.addresses.bound
    }

    /// The address of the listener for another protocol.
    #[doc(hidden)]
    #[must_use]
    pub fn other_address(&self) -> Option<SocketAddr> {
        self.addresses.other
    }

    /// The URL for clients in this process. It may have a password ([`Sockets::with_own_clients`]).
    #[must_use]
    pub fn own_url(&self) -> &str {
        self.addresses.own_url.reveal()
    }

    /// The URLs of all listeners, for people.
    #[must_use]
    pub fn urls(&self) -> String {
        urls(self.bound())
    }

    /// Ends the server.
    pub async fn stop(self) {
        let _ = self.stopping.send(true);
        if let Err(error) = task::blocking("http", move || self.thread.join()).await {
            tracing::warn!(%error, "the HTTP server did not shut down cleanly");
        }
    }
}

/// Starts a task for each listener.
fn accept_all<H: Handler>(listening: Listening, handler: &Arc<H>) -> Vec<AbortOnDrop> {
    let Listening { sockets, tls, reloading, hosts, budget, audit, .. } = listening;
    let accept = |socket: Socket| {
        let tls = tls.clone().filter(|_| socket.bound.is_secure);
        let (handler, users, budget) = (Arc::clone(handler), socket.users.clone(), Arc::clone(&budget));
        let is_guarded = socket.bound.address.ip().is_loopback() && users.is_none() && handler.refuses_strange_hosts();
        let shared = Shared {
            handler,
            users,
            gate: socket.gate.clone(),
            hosts: hosts.clone(),
            aliases: OnceLock::new(),
            is_guarded,
            budget,
            audit: audit.clone(),
        };
        task::spawn("http listener", accept(socket, tls, Arc::new(shared))).abort_on_drop()
    };
    sockets.into_iter().map(accept).chain(reloading).collect()
}

async fn accept<H: Handler>(mut socket: Socket, tls: Option<Arc<Tls>>, shared: Arc<Shared<H>>) {
    loop {
        match socket.next().await {
            Ok((stream, peer)) => {
                let place = shared.budget.places.wait_for_place(peer.ip()).await;
                let (tls, shared) = (tls.clone(), Arc::clone(&shared));
                match socket.is_http {
                    true => task::spawn("http connection", connection(stream, peer, tls, shared, place)),
                    false => task::spawn("connection", other_connection(stream, peer, tls, shared, place)),
                };
            }
            Err(error) => {
                tracing::debug!(%error, "cannot accept an HTTP connection");
                time::sleep(ACCEPT_PAUSE).await;
            }
        }
    }
}

async fn other_connection<H: Handler>(
    stream: TcpStream,
    peer: SocketAddr,
    tls: Option<Arc<Tls>>,
    shared: Arc<Shared<H>>,
    place: Place,
) {
    let (used, Ok(local)) = (Arc::clone(place.used()), stream.local_addr()) else { return };
    let peer = Peer {
        transport: stream.into(),
        local: local.ip().to_canonical(),
        tls,
        users: shared.users.clone(),
        gate: shared.gate.clone(),
        budget: Arc::clone(&shared.budget),
        auditor: shared.auditor(peer.ip().to_canonical(), None),
        place,
    };
    tokio::select! {
        biased;
        () = shared.handler.connect(peer) => {}
        () = used.idle() => {}
    }
}

/// Serves a connection until it ends, is idle for too long, or loses its place.
async fn connection<H: Handler>(
    stream: TcpStream,
    peer: SocketAddr,
    tls: Option<Arc<Tls>>,
    shared: Arc<Shared<H>>,
    place: Place,
) {
    let used = Arc::clone(place.used());
    let served = async {
        let (address, local) = (peer.ip().to_canonical(), LocalAddress(stream.local_addr()?.ip().to_canonical()));
        let (transport, name) = match tls {
            Some(tls) => {
                let rejected = |error: &io::Error| shared.auditor(address, None).tls_failed(error);
                let transport = tls.accept(stream).await.inspect_err(rejected)?;
                // A server with logins knows its users by them.
                let name = if shared.users.is_none() { tls.user(&transport).inspect_err(rejected)? } else { None };
                (transport, name)
            }
            None => (Transport::from(stream), None),
        };
        let client = match name {
            Some(name) => {
                shared.auditor(address, Some(name.clone())).login("TLS", Outcome::Success);
                Caller::User(User { name, address, password: None })
            }
            None => Caller::Anybody(address),
        };
        serve(HyperStream::new(transport), client, peer.ip(), local, shared, place).await
    };
    tokio::select! {
        biased;
        ended = served => if let Err(error) = ended {
            tracing::debug!(%peer, %error, "HTTP connection closed");
        },
        () = used.idle() => {}
    }
}

async fn serve<H: Handler>(
    mut stream: HyperStream,
    client: Caller,
    peer: IpAddr,
    local: LocalAddress,
    shared: Arc<Shared<H>>,
    place: Place,
) -> Result<(), Box<dyn std::error::Error + Send + Sync>> {
    let is_http2 = stream.is_http2().await?;
    let service = service_fn(move |mut request: Request<Incoming>| {
        if request.headers().contains_key(header::UPGRADE) {
            // The connection may go on with another protocol.
            request.extensions_mut().insert(place.clone());
        }
        let (work, shared, place, client) = (place.work(), Arc::clone(&shared), place.clone(), client.clone());
        async move {
            let (method, began) = (request.method().clone(), Instant::now());
            let (login, challenge) = (Verified::default(), shared.handler.resume_session(&mut request));
            request.extensions_mut().insert(login.clone());
            request.extensions_mut().insert(local);
            let admitted = shared.admit(peer, client, &request, &place).await;
            let metrics = if admitted.is_ok() { shared.metrics(&request) } else { None };
            let reply = match (metrics, admitted) {
                (Some(metrics), _) => metrics,
                (None, Ok(admitted)) => {
                    let has_login = request.headers().contains_key(header::AUTHORIZATION);
                    shared.identify(peer, admitted, &mut request);
                    let handled = shared.handler.handle(peer, request);
                    let reply = BODIES.scope(shared.budget.bodies.clone(), handled).await;
                    // The console passes logins on to a Kafka listener.
                    if has_login && reply.status() == StatusCode::UNAUTHORIZED {
                        login_failed(&shared.budget, shared.auditor(peer, None), Failure::of_password(None)).await;
                    }
                    reply
                }
                (None, Err(reply)) => reply,
            };
            shared.budget.requests.count(&method, reply.status(), began.elapsed());
            Ok::<_, Infallible>(challenge.apply(reply).map(|body| Sending::new(body, work, login)))
        }
    });
    if is_http2 {
        let mut http = http2::Builder::new(Tasks);
        http.auto_date_header(false).max_header_list_size(MAX_HEAD_HTTP2).serve_connection(stream, service).await?;
    } else {
        let mut http = http1::Builder::new();
        http.auto_date_header(false).max_buf_size(MAX_HEAD).serve_connection(stream, service).with_upgrades().await?;
    }
    Ok(())
}

/// Runs the streams of a connection with HTTP/2.
#[derive(Debug, Clone, Copy)]
struct Tasks;

impl<F: Future<Output = ()> + Send + 'static> Executor<F> for Tasks {
    fn execute(&self, stream: F) {
        task::spawn("http stream", stream);
    }
}
