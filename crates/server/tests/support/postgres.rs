//! A minimal client of PostgreSQL's protocol. `compat/postgres` has the real ones.

use std::net::SocketAddr;

use bytes::Buf as _;
use ottla_env::net::TcpStream;

use super::Node;

/// The address of a node's listener, as its log has it.
pub fn address(node: &Node) -> SocketAddr {
    let log = node.server.log();
    log.rsplit_once(", PostgreSQL ").unwrap().1.split([',', '\n']).next().unwrap().parse().unwrap()
}

pub struct Client(TcpStream, Vec<u8>);

impl Client {
    /// The error is a SQLSTATE.
    pub async fn connect(address: SocketAddr, user: &str, password: &str) -> Result<Self, String> {
        let mut client = Self(TcpStream::connect(address).await.unwrap(), Vec::new());
        client.send(b"", format!("\0\x03\0\0user\0{user}\0\0").as_bytes()).await;
        match client.receive().await {
            (b'R', code) if code == [0, 0, 0, 3] => client.send(b"p", format!("{password}\0").as_bytes()).await,
            (b'E', fields) => return Err(state(&fields)),
            _ => {}
        }
        client.results().await.map(|_| client)
    }

    pub async fn send(&self, kind: &[u8], body: &[u8]) {
        let length = u32::try_from(body.len() + 4).unwrap().to_be_bytes();
        self.0.write_all(&[kind, &length, body].concat()).await.unwrap();
    }

    pub async fn send_bytes(&self, bytes: &[u8]) {
        self.0.write_all(bytes).await.unwrap();
    }

    /// The type of a message is 0 at the end of the connection.
    async fn receive(&mut self) -> (u8, Vec<u8>) {
        loop {
            let end = self.1.get(1..5).map(|mut length| length.get_u32() as usize + 1);
            if let Some(end) = end.filter(|end| *end <= self.1.len()) {
                let message = Vec::from_iter(self.1.drain(..end));
                return (message[0], message[5..].to_vec());
            }
            let mut buffer = [0; 4096];
            match self.0.read(&mut buffer).await {
                Ok(length @ 1..) => self.1.extend_from_slice(&buffer[..length]),
                _ => return (0, Vec::new()),
            }
        }
    }

    /// The first value of each row until the server is ready again, or the SQLSTATE of its error.
    pub async fn results(&mut self) -> Result<Vec<String>, String> {
        let mut outcome = Ok(Vec::new());
        loop {
            match (self.receive().await, &mut outcome) {
                ((b'Z' | 0, _), _) => return outcome,
                ((b'E', fields), _) => outcome = Err(state(&fields)),
                ((b'D', row), Ok(values)) => {
                    let length = usize::try_from((&row[2..]).get_i32()).unwrap_or(0);
                    values.push(String::from_utf8_lossy(&row[6..6 + length]).into_owned());
                }
                _ => {}
            }
        }
    }

    pub async fn query(&mut self, sql: &str) -> Result<Vec<String>, String> {
        self.send(b"Q", format!("{sql}\0").as_bytes()).await;
        self.results().await
    }
}

fn state(fields: &[u8]) -> String {
    String::from_utf8_lossy(fields.split(|byte| *byte == 0).find_map(|field| field.strip_prefix(b"C")).unwrap())
        .into_owned()
}
