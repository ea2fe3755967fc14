//! AWS Signature Version 4.

use ottla_protocol::iso8601;

use super::borrowed;
use super::credentials::Credentials;
use crate::crypto::hmac;
use crate::provider_request::{ProviderRequest, query};
use crate::sha256;

const ALGORITHM: &str = "AWS4-HMAC-SHA256";
/// The lifetime of a presigned request.
const EXPIRES_SECONDS: &str = "900";

pub(super) struct Signer<'c> {
    credentials: &'c Credentials,
    /// Such as `20260131T120000Z`.
    timestamp: String,
    /// `DATE/REGION/SERVICE/aws4_request`.
    scope: String,
}

impl<'c> Signer<'c> {
    pub(super) fn new(credentials: &'c Credentials, region: &str, service: &str, now_ms: i64) -> Self {
        let timestamp = iso8601::format_seconds(now_ms / 1000).replace(['-', ':'], "");
        let scope = format!("{}/{region}/{service}/aws4_request", timestamp.get(..8).unwrap_or_default());
        Self { credentials, timestamp, scope }
    }

    /// The query parameters of a presigned GET request.
    pub(super) fn presign(&self, host: &str, action: &str) -> Vec<(&'static str, String)> {
        // The signature requires this order.
        let mut fields = vec![
            ("Action", action.to_owned()),
            ("X-Amz-Algorithm", ALGORITHM.to_owned()),
            ("X-Amz-Credential", self.credential()),
            ("X-Amz-Date", self.timestamp.clone()),
            ("X-Amz-Expires", EXPIRES_SECONDS.to_owned()),
        ];
        fields.extend(self.credentials.token.iter().map(|token| ("X-Amz-Security-Token", token.reveal().to_owned())));
        fields.push(("X-Amz-SignedHeaders", "host".to_owned()));
        let signature = self.signature(&format!("GET\n/\n{}\nhost:{host}\n\nhost", query(&borrowed(&fields))), "");
        fields.push(("X-Amz-Signature", signature));
        fields
    }

    /// Signs a request whose URL has no query.
    pub(super) fn sign(&self, request: ProviderRequest) -> ProviderRequest {
        let mut request = request.header("x-amz-date", &self.timestamp);
        if let Some(token) = &self.credentials.token {
            request = request.header("x-amz-security-token", token.reveal()).hiding(token.reveal());
        }
        let (scheme, rest) = request.url.split_once("://").unwrap_or_default();
        let (host, path) = rest.split_once('/').unwrap_or((rest, ""));
        let host = host.trim_end_matches(if scheme == "https" { ":443" } else { ":80" }).to_ascii_lowercase();
        let mut headers = borrowed(&request.headers);
        headers.push(("host", &host));
        headers.sort_unstable();
        let lines: String = headers.iter().flat_map(|&(name, value)| [name, ":", value, "\n"]).collect();
        let names = headers.iter().map(|(name, _)| *name).collect::<Vec<_>>().join(";");
        let signature = self.signature(&format!("{}\n/{path}\n\n{lines}\n{names}", request.method), &request.body);
        let header =
            format!("{ALGORITHM} Credential={}, SignedHeaders={names}, Signature={signature}", self.credential());
        request.header("authorization", &header)
    }

    fn credential(&self) -> String {
        format!("{}/{}", self.credentials.key_id, self.scope)
    }

    /// `head` is the canonical request without its last line, the digest of the body.
    fn signature(&self, head: &str, body: &str) -> String {
        let digest = |text: &str| hex(&sha256(text.as_bytes()));
        let mac = |key: Vec<u8>, text: &str| {
            hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, &key), text.as_bytes()).as_ref().to_vec()
        };
        let key = self.scope.split('/').fold(format!("AWS4{}", self.credentials.secret.reveal()).into_bytes(), mac);
        let request = digest(&format!("{head}\n{}", digest(body)));
        hex(&mac(key, &format!("{ALGORITHM}\n{}\n{}\n{request}", self.timestamp, self.scope)))
    }
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}
