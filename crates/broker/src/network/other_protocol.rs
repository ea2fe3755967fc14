//! Recognizes clients that do not speak the Kafka protocol.

/// The protocol that begins with these bytes, if it is one that clients send to Kafka listeners by mistake.
pub(super) fn other_protocol(first: &[u8; 4]) -> Option<&'static str> {
    match first {
        b"GET " | b"HEAD" | b"POST" | b"PUT " | b"OPTI" | b"CONN" | b"PRI " | b"DELE" | b"PATC" => {
            Some("an HTTP request")
        }
        [0x16, 0x03, ..] => Some("a TLS handshake (security.protocol=SSL or SASL_SSL)"),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::other_protocol;

    /// Health checks and wrongly configured clients used to get a hint about `socket.request.max.bytes`.
    #[test]
    fn http_and_tls_are_named_in_the_log() {
        assert_eq!(other_protocol(b"GET "), Some("an HTTP request"));
        assert!(other_protocol(&[0x16, 3, 1, 2]).is_some_and(|name| name.contains("TLS")));
        assert_eq!(other_protocol(&[0x7f, 0, 0, 0]), None);
    }
}
