//! The HTTP client, which `ottla-http` exports. It is in this crate because OAuth fetches keys and tokens with it.

mod client;
mod connection;
mod received;
mod response;
mod socks;
mod stream;
mod tunnel;

pub use client::{Call, HttpClient, InvalidServer, NoResponse, basic_authorization, path_segment};
pub use received::ReceivedBody;
#[doc(hidden)]
pub use response::{FullResponse, retry_after};
pub use socks::Socks5;
pub use stream::HyperStream;
pub use tunnel::HttpsProxy;

#[cfg(test)]
mod tests {
    use ottla_env::net::TcpListener;
    use ottla_env::task::Runtime;

    use crate::Transport;
    use crate::provider_request::ProviderRequest;

    /// Fetches a path from a server with this response. Returns the outcome, and the request that the server got.
    fn exchange(path: &str, response: &str) -> (std::io::Result<String>, String) {
        Runtime::new(1).unwrap().block_on(async {
            let listener = TcpListener::bind("127.0.0.1:0".parse().unwrap()).await.unwrap();
            let url = format!("http://{}{path}", listener.local_addr().unwrap());
            let server = async {
                let (stream, mut request) = (Transport::from(listener.accept().await.unwrap().0), Vec::new());
                while !request.ends_with(b"\r\n\r\n") {
                    stream.readable().await.unwrap();
                    let _would_block = stream.try_read_vec(&mut request, 1024);
                }
                stream.write_all(response.as_bytes()).await.unwrap();
                String::from_utf8(request).unwrap()
            };
            let request = ProviderRequest::get(&url, None);
            tokio::join!(request.send(), server)
        })
    }

    #[test]
    fn only_successful_responses_have_a_body() {
        let chunked = "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n1\r\nx\r\n2\r\nyz\r\n0\r\n\r\n";
        let (body, request) = exchange("/keys/?a=b", chunked);
        assert_eq!((&*body.unwrap(), request.lines().next()), ("xyz", Some("GET /keys/?a=b HTTP/1.1")));
        assert_eq!(exchange("", "HTTP/1.0 200 OK\r\n\r\nxyz").0.unwrap(), "xyz");
        assert!(exchange("", "HTTP/1.1 404 Not Found\r\n\r\nxyz").0.unwrap_err().to_string().contains("404"));
        for malformed in ["xyz", "HTTP/1.1 200", "HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\nxyz"] {
            assert!(exchange("", malformed).0.is_err(), "{malformed}");
        }
    }
}
