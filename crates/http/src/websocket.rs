//! [`websocket`]: answers a request with a WebSocket (RFC 6455), which sends messages as they come.

mod frame;

use std::future::poll_fn;
use std::io;
use std::pin::Pin;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use hyper::body::Incoming;
use hyper::header::{self, HeaderName, HeaderValue};
use hyper::rt::{Read as _, ReadBuf, Write as _};
use hyper::upgrade::{self, Upgraded};
use hyper::{Request, Response, StatusCode};
use ottla_env::{task, time};
use ottla_security::sha1;
use tokio::sync::mpsc;

use crate::body::BadRequest;
use crate::logins::Verified;
use crate::media::header_text;
use crate::places::Place;
use crate::reply::Reply;
use frame::{CLOSE, Frame, PING, PONG, TEXT, encode, take};

/// Follows the key of a request in the digest that the response has.
const GUID: &str = "258EAFA5-E914-47DA-95CA-C5AB0DC85B11";
/// Versions of the protocol that have the same frames.
const VERSIONS: [&str; 3] = ["7", "8", "13"];
/// Bytes of one read.
const READ: usize = 1 << 10;
/// Most bytes of the reason in a frame that ends the connection.
const MAX_REASON: usize = 123;
/// Time for a client to end the connection, too.
const PATIENCE: Duration = Duration::from_secs(5);
/// Time for a client to read a frame, as for any other response.
const WRITE_PATIENCE: Duration = Duration::from_secs(60);
/// Time without a message after which a ping keeps proxies from ending the connection, and finds a client that has
/// gone.
const PING_PAUSE: Duration = Duration::from_secs(30);

const NORMAL: u16 = 1000;
const PROTOCOL_ERROR: u16 = 1002;
const POLICY_VIOLATION: u16 = 1008;
const TOO_LARGE: u16 = 1009;

/// A message to a client.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Message {
    /// Text.
    Text(String),
    /// Ends the connection, with a status and its reason.
    Close(u16, String),
}

/// Changes the connection of a request to a WebSocket. It sends messages as they come, and ends after the last one.
/// Sending fails once the client has gone. What the client sends is ignored.
///
/// # Errors
/// When the request does not ask for a WebSocket.
pub fn websocket(mut request: Request<Incoming>, messages: mpsc::Receiver<Message>) -> Result<Reply, BadRequest> {
    let text = |name: HeaderName| header_text(&request, name);
    let is_wanted = text(header::UPGRADE).is_some_and(|protocol| protocol.eq_ignore_ascii_case("websocket"))
        && text(header::SEC_WEBSOCKET_VERSION).is_some_and(|version| VERSIONS.contains(&version));
    let key = text(header::SEC_WEBSOCKET_KEY).filter(|_| is_wanted);
    let accept = key.map(|key| STANDARD.encode(sha1(format!("{key}{GUID}").as_bytes())));
    let accept = accept.and_then(|accept| HeaderValue::from_str(&accept).ok());
    let accept = accept
        .ok_or_else(|| BadRequest::new(StatusCode::BAD_REQUEST, "this endpoint requires a WebSocket connection"))?;
    let place = request.extensions_mut().remove::<Place>();
    let login = Verified::of(&request);
    let upgrade = upgrade::on(&mut request);
    task::spawn("websocket", async move {
        let _held = place.map(|place| (place.work(), place));
        // The connection may have ended before the response was sent.
        let Ok(connection) = upgrade.await else { return };
        if let Err(error) = (WebSocket { connection, received: Vec::new() }).serve(messages, login).await {
            tracing::debug!(%error, "WebSocket closed");
        }
    });
    let mut reply = Response::new(Bytes::new().into());
    *reply.status_mut() = StatusCode::SWITCHING_PROTOCOLS;
    let headers = reply.headers_mut();
    headers.insert(header::CONNECTION, HeaderValue::from_static("Upgrade"));
    headers.insert(header::UPGRADE, HeaderValue::from_static("websocket"));
    headers.insert(header::SEC_WEBSOCKET_ACCEPT, accept);
    Ok(reply)
}

struct WebSocket {
    connection: Upgraded,
    /// Bytes of a frame that is not complete.
    received: Vec<u8>,
}

impl WebSocket {
    async fn serve(&mut self, mut messages: mpsc::Receiver<Message>, login: Verified) -> io::Result<()> {
        let mut revoked = Box::pin(login.revoked());
        loop {
            tokio::select! {
                () = &mut revoked => return self.close(POLICY_VIOLATION, "the login is no longer valid").await,
                message = messages.recv() => match message {
                    Some(Message::Text(text)) => self.write(TEXT, text.as_bytes()).await?,
                    Some(Message::Close(status, reason)) => return self.close(status, &reason).await,
                    None => return self.close(NORMAL, "").await,
                },
                frame = self.next() => match frame? {
                    Ok(Frame::Close) => return self.write(CLOSE, &NORMAL.to_be_bytes()).await,
                    Ok(Frame::Ping(payload)) => self.write(PONG, &payload).await?,
                    Ok(Frame::Other) => {}
                    Err(status) => return self.close(status, "").await,
                },
                () = time::sleep(PING_PAUSE) => self.write(PING, &[]).await?,
            }
        }
    }

    /// The next frame of the client, or the status with which the connection has to end. A dropped future loses
    /// nothing.
    async fn next(&mut self) -> io::Result<Result<Frame, u16>> {
        loop {
            if let Some(next) = take(&mut self.received).transpose() {
                return Ok(next);
            }
            let mut bytes = [0; READ];
            let mut buf = ReadBuf::new(&mut bytes);
            poll_fn(|cx| Pin::new(&mut self.connection).poll_read(cx, buf.unfilled())).await?;
            if buf.filled().is_empty() {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
            self.received.extend_from_slice(buf.filled());
        }
    }

    /// Sends a frame. A client that does not read it in time loses the connection.
    async fn write(&mut self, opcode: u8, payload: &[u8]) -> io::Result<()> {
        time::timeout(WRITE_PATIENCE, self.write_frame(opcode, payload)).await.map_err(|_| io::ErrorKind::TimedOut)?
    }

    async fn write_frame(&mut self, opcode: u8, payload: &[u8]) -> io::Result<()> {
        let frame = encode(opcode, payload);
        let mut rest = frame.as_slice();
        while !rest.is_empty() {
            let written = poll_fn(|cx| Pin::new(&mut self.connection).poll_write(cx, rest)).await?;
            rest = rest.get(written..).filter(|_| written > 0).ok_or(io::ErrorKind::WriteZero)?;
        }
        poll_fn(|cx| Pin::new(&mut self.connection).poll_flush(cx)).await
    }

    /// Ends the connection, and waits until the client has read everything.
    async fn close(&mut self, status: u16, reason: &str) -> io::Result<()> {
        let reason = reason.get(..reason.floor_char_boundary(MAX_REASON)).unwrap_or_default();
        self.write(CLOSE, &[&status.to_be_bytes(), reason.as_bytes()].concat()).await?;
        let ended = async { while matches!(self.next().await, Ok(Ok(Frame::Ping(_) | Frame::Other))) {} };
        // A client that does not end the connection loses it.
        let _ = time::timeout(PATIENCE, ended).await;
        poll_fn(|cx| Pin::new(&mut self.connection).poll_shutdown(cx)).await
    }
}
