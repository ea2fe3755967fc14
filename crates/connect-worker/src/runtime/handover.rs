//! Takes over the port of an embedded worker that has no connectors.
//!
//! `ottla server` and `ottla connect` both default to port 8083, and users start them side by side.

use std::io::{self, ErrorKind};
use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

use bytes::Bytes;
use ottla_env::net::TcpStream;
use ottla_env::time;
use ottla_http::{HttpClient, HttpConfig, Request};

/// The path at which an embedded worker accepts the request.
pub(super) const PATH: [&str; 2] = ["ottla", "release-port"];
/// Time for the response, and then for the worker to stop.
const TIMEOUT: Duration = Duration::from_secs(20);
/// Time for the port to close after a missing response: an idle worker can stop before it has sent one.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(2);
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Asks the local server on each port to stop, and waits for that. Other servers do not know the request, so the
/// caller's next attempt to bind fails as before.
pub(super) async fn request(http: &HttpConfig) -> io::Result<()> {
    let mut ports = Vec::new();
    for listener in http.listeners() {
        if listener.is_everywhere() || ["localhost", "127.0.0.1"].contains(&listener.host.as_str()) {
            ports.push(listener.port);
        }
    }
    for port in ports {
        let address = SocketAddr::from((Ipv4Addr::LOCALHOST, port));
        let client = HttpClient::new(&format!("http://{address}"), None).map_err(io::Error::other)?;
        let request = Request::post(format!("/{}", PATH.join("/"))).body(Bytes::new()).map_err(io::Error::other)?;
        let timeout = match Box::pin(client.request(request, TIMEOUT)).await {
            Ok((202, _)) => TIMEOUT,
            Ok((409, _)) => {
                let cause = format!(
                    "cannot listen on {address}: the worker in `ottla server` uses this port and has connectors, or \
                     cannot read them. Use `ottla connector create FILE`, choose another port in `listeners`, or \
                     restart the server with `--set ottla.connect.listener=`"
                );
                return Err(io::Error::new(ErrorKind::AddrInUse, cause));
            }
            Ok(_) => continue,
            Err(_) => CLOSE_TIMEOUT,
        };
        let closed = async {
            while TcpStream::connect(address).await.is_ok() {
                time::sleep(POLL_INTERVAL).await;
            }
        };
        let _ = time::timeout(timeout, closed).await;
    }
    Ok(())
}
