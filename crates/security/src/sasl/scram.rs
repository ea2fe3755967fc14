//! SCRAM-SHA-256 and SCRAM-SHA-512 (RFC 5802, RFC 7677).
//!
//! ```text
//!   client-first   n,,n=user,r=NONCE
//!   server-first   r=NONCE SERVER-NONCE,s=salt,i=iterations
//!   client-final   c=biws,r=NONCE SERVER-NONCE,p=proof
//!   server-final   v=signature
//! ```
//!
//! The server stores keys that verify a proof but cannot make one. An unknown user gets a salt of its own, the same
//! each time, so only the final message fails, as with a wrong password.

use std::num::NonZeroU32;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use ottla_env::random;

use super::SaslError;
use super::server::OTHER_AUTHORIZATION_ID;
use crate::crypto::{constant_time, digest, hmac, pbkdf2};
use crate::secret::Secret;

/// Fewest iterations that Kafka accepts.
pub const ITERATIONS_MIN: i32 = 4096;
/// Most iterations that Kafka accepts.
pub const ITERATIONS_MAX: i32 = 16_384;
/// The length of the salts that Ottla generates, and of the salt that an unknown user receives.
#[doc(hidden)]
pub const SALT_BYTES: usize = 24;
/// Most iterations that a client carries out for a server.
const CLIENT_ITERATIONS_MAX: u32 = 1 << 18;
/// Longest message: names and nonces are short.
const MESSAGE_MAX: usize = 16 << 10;
/// The extension with which a delegation token authenticates instead of a user.
const TOKEN_EXTENSION: &str = "tokenauth=true";

/// The hash function of SCRAM.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum ScramMechanism {
    /// SCRAM-SHA-256.
    Sha256,
    /// SCRAM-SHA-512.
    Sha512,
}

impl ScramMechanism {
    #[doc(hidden)]
    pub const ALL: [Self; 2] = [Self::Sha256, Self::Sha512];

    /// The registered name.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Sha256 => "SCRAM-SHA-256",
            Self::Sha512 => "SCRAM-SHA-512",
        }
    }

    /// The number in requests and metadata records.
    #[must_use]
    pub fn code(self) -> i8 {
        match self {
            Self::Sha256 => 1,
            Self::Sha512 => 2,
        }
    }

    /// The mechanism with this number.
    #[must_use]
    pub fn from_code(code: i8) -> Option<Self> {
        Self::ALL.into_iter().find(|mechanism| mechanism.code() == code)
    }

    fn hmac(self, key: &[u8], data: &[u8]) -> Vec<u8> {
        let algorithm = match self {
            Self::Sha256 => hmac::HMAC_SHA256,
            Self::Sha512 => hmac::HMAC_SHA512,
        };
        hmac::sign(&hmac::Key::new(algorithm, key), data).as_ref().to_vec()
    }

    fn hash(self, data: &[u8]) -> Vec<u8> {
        let algorithm = match self {
            Self::Sha256 => &digest::SHA256,
            Self::Sha512 => &digest::SHA512,
        };
        digest::digest(algorithm, data).as_ref().to_vec()
    }

    /// A salt that depends on the user alone, so that it tells nobody whether the user exists.
    pub(super) fn salt_of(self, user: &str, server_secret: &[u8]) -> Vec<u8> {
        self.hmac(server_secret, user.as_bytes())[..SALT_BYTES].to_vec()
    }

    /// `Hi` of RFC 5802: the salted password.
    #[must_use]
    pub fn salt(self, password: &Secret, salt: &[u8], iterations: NonZeroU32) -> Vec<u8> {
        let (algorithm, len) = match self {
            Self::Sha256 => (pbkdf2::PBKDF2_HMAC_SHA256, 32),
            Self::Sha512 => (pbkdf2::PBKDF2_HMAC_SHA512, 64),
        };
        let mut salted = vec![0; len];
        pbkdf2::derive(algorithm, iterations, salt, password.reveal().as_bytes(), &mut salted);
        salted
    }
}

/// What a server stores of a password.
#[derive(Clone, PartialEq, Eq)]
pub struct ScramCredential {
    /// Salt.
    pub salt: Vec<u8>,
    /// Hash of the client key. Verifies proofs.
    pub stored_key: Vec<u8>,
    /// Signs the server's last message.
    pub server_key: Vec<u8>,
    /// Iterations.
    pub iterations: i32,
}

impl std::fmt::Debug for ScramCredential {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ScramCredential").field("iterations", &self.iterations).finish_non_exhaustive()
    }
}

impl ScramCredential {
    /// The credential of a salted password, as AlterUserScramCredentials sends it.
    #[must_use]
    pub fn of_salted(mechanism: ScramMechanism, salt: &[u8], salted_password: &[u8], iterations: i32) -> Self {
        let client_key = mechanism.hmac(salted_password, b"Client Key");
        Self {
            salt: salt.to_vec(),
            stored_key: mechanism.hash(&client_key),
            server_key: mechanism.hmac(salted_password, b"Server Key"),
            iterations,
        }
    }

    /// A credential that no password fits. Its salt depends on the user alone, as that of a stored one.
    fn of_nobody(mechanism: ScramMechanism, user: &str, server_secret: &[u8]) -> Self {
        let salt = mechanism.salt_of(user, server_secret);
        let mut stored_key = mechanism.hash(&salt);
        random::fill(&mut stored_key);
        Self { salt, server_key: stored_key.clone(), stored_key, iterations: ITERATIONS_MIN }
    }
}

/// The first message of a client.
#[derive(Debug, Clone, PartialEq, Eq)]
struct ClientFirst<'a> {
    /// Channel binding and authorization id, which the last message repeats.
    header: &'a str,
    bare: &'a str,
    user: String,
    nonce: &'a str,
    is_token: bool,
}

impl<'a> ClientFirst<'a> {
    fn parse(message: &'a [u8]) -> Result<Self, SaslError> {
        let malformed = SaslError::Malformed("the first SCRAM message");
        let text =
            std::str::from_utf8(message).ok().filter(|text| text.len() <= MESSAGE_MAX).ok_or(malformed.clone())?;
        let rest = text.strip_prefix("n,").or_else(|| text.strip_prefix("y,"));
        let (authorization_id, bare) = rest.and_then(|rest| rest.split_once(',')).ok_or(malformed.clone())?;
        let header = text.get(..text.len() - bare.len()).unwrap_or_default();
        let mut attributes = bare.split(',');
        let user =
            attributes.next().and_then(|a| a.strip_prefix("n=")).and_then(decode_name).ok_or(malformed.clone())?;
        let nonce = attributes.next().and_then(|a| a.strip_prefix("r=")).filter(|r| !r.is_empty()).ok_or(malformed)?;
        let authorized = authorization_id.strip_prefix("a=").and_then(decode_name);
        if !authorization_id.is_empty() && authorized.as_ref() != Some(&user) {
            return Err(SaslError::Refused(OTHER_AUTHORIZATION_ID.to_owned()));
        }
        Ok(Self { header, bare, user, nonce, is_token: attributes.any(|extension| extension == TOKEN_EXTENSION) })
    }
}

/// Escapes a name: it must have neither `,` nor `=`.
fn encode_name(name: &str) -> String {
    name.replace('=', "=3D").replace(',', "=2C")
}

/// Reads an escaped name; `None` if it has another `=`.
fn decode_name(name: &str) -> Option<String> {
    let decoded = name.replace("=2C", ",");
    let other = decoded.replace("=3D", "");
    (!other.contains('=') && !name.is_empty()).then(|| decoded.replace("=3D", "="))
}

/// 144 random bits as text.
fn nonce() -> String {
    let mut bytes = [0; 18];
    random::fill(&mut bytes);
    STANDARD.encode(bytes)
}

/// The value of an attribute such as `r=…`.
fn attribute<'a>(message: &'a str, name: &str) -> Option<&'a str> {
    message.split(',').find_map(|part| part.strip_prefix(name)?.strip_prefix('='))
}

/// The server's side, after the first message of the client.
#[derive(Debug, Clone)]
pub(super) struct ScramServer {
    mechanism: ScramMechanism,
    user: String,
    is_token: bool,
    is_known: bool,
    credential: ScramCredential,
    /// What the client must repeat.
    binding: String,
    nonce: String,
    /// Both first messages, as both sides sign them.
    signed: String,
}

impl ScramServer {
    /// Answers the first message. `find` returns the credential of a user, or of a delegation token if the second
    /// argument is true.
    pub(super) fn start(
        mechanism: ScramMechanism,
        message: &[u8],
        server_secret: &[u8],
        find: impl FnOnce(&str, bool) -> Option<ScramCredential>,
    ) -> Result<(Self, Vec<u8>), SaslError> {
        let first = ClientFirst::parse(message)?;
        let found = find(&first.user, first.is_token);
        let is_known = found.is_some();
        let credential = found.unwrap_or_else(|| ScramCredential::of_nobody(mechanism, &first.user, server_secret));
        let nonce = format!("{}{}", first.nonce, nonce());
        let reply = format!("r={nonce},s={},i={}", STANDARD.encode(&credential.salt), credential.iterations);
        let server = Self {
            mechanism,
            is_token: first.is_token,
            is_known,
            credential,
            binding: STANDARD.encode(first.header),
            nonce,
            signed: format!("{},{reply}", first.bare),
            user: first.user,
        };
        Ok((server, reply.into_bytes()))
    }

    /// Verifies the proof. Returns the user, whether it is a token, and the last message.
    pub(super) fn finish(self, message: &[u8]) -> Result<(String, bool, Vec<u8>), SaslError> {
        let malformed = SaslError::Malformed("the final SCRAM message");
        let text =
            std::str::from_utf8(message).ok().filter(|text| text.len() <= MESSAGE_MAX).ok_or(malformed.clone())?;
        let (without_proof, proof) = text.rsplit_once(",p=").ok_or(malformed.clone())?;
        let proof = STANDARD.decode(proof).map_err(|_| malformed.clone())?;
        // Without the check of the nonce, a recorded message would authenticate again. Releases of librdkafka before
        // 2.6.1 write their own part of it twice. The proof covers that as well.
        let has_nonce = attribute(without_proof, "r").is_some_and(|nonce| nonce.ends_with(&self.nonce));
        if attribute(without_proof, "c") != Some(&self.binding) || !has_nonce {
            return Err(malformed);
        }
        let signed = format!("{},{without_proof}", self.signed);
        let signature = self.mechanism.hmac(&self.credential.stored_key, signed.as_bytes());
        let client_key: Vec<u8> = proof.iter().zip(&signature).map(|(a, b)| a ^ b).collect();
        let found = self.mechanism.hash(&client_key);
        let matches = constant_time::verify_slices_are_equal(&found, &self.credential.stored_key).is_ok();
        if !matches || !self.is_known || proof.len() != signature.len() {
            return Err(SaslError::InvalidScramCredentials(self.mechanism));
        }
        let reply =
            format!("v={}", STANDARD.encode(self.mechanism.hmac(&self.credential.server_key, signed.as_bytes())));
        Ok((self.user, self.is_token, reply.into_bytes()))
    }
}

/// The client's side.
#[derive(Debug, Clone)]
pub(super) struct ScramClient {
    mechanism: ScramMechanism,
    password: Secret,
    nonce: String,
    bare: String,
    /// The signature that the server must send; known after its first message.
    expected: Option<Vec<u8>>,
}

impl ScramClient {
    pub(super) fn new(mechanism: ScramMechanism, user: &str, password: &Secret, is_token: bool) -> Self {
        Self::with_nonce(mechanism, user, password, is_token, nonce())
    }

    fn with_nonce(mechanism: ScramMechanism, user: &str, password: &Secret, is_token: bool, nonce: String) -> Self {
        let extension = if is_token { format!(",{TOKEN_EXTENSION}") } else { String::new() };
        let bare = format!("n={},r={nonce}{extension}", encode_name(user));
        Self { mechanism, password: password.clone(), nonce, bare, expected: None }
    }

    pub(super) fn first(&self) -> Vec<u8> {
        format!("n,,{}", self.bare).into_bytes()
    }

    /// Answers a message of the server; `None` at the end.
    pub(super) fn respond(&mut self, message: &[u8]) -> Result<Option<Vec<u8>>, SaslError> {
        let malformed = SaslError::Malformed("a SCRAM server message");
        let text = std::str::from_utf8(message).map_err(|_| malformed.clone())?;
        if let Some(expected) = &self.expected {
            if let Some(cause) = attribute(text, "e") {
                return Err(SaslError::Refused(format!("Authentication failed: {cause}")));
            }
            let found = attribute(text, "v").and_then(|v| STANDARD.decode(v).ok()).ok_or(malformed)?;
            return match constant_time::verify_slices_are_equal(&found, expected) {
                Ok(()) => Ok(None),
                Err(_) => Err(SaslError::UntrustedServer),
            };
        }
        let nonce = attribute(text, "r").filter(|r| r.len() > self.nonce.len() && r.starts_with(&self.nonce));
        let nonce = nonce.ok_or(SaslError::Malformed("the server nonce does not match the client nonce"))?;
        let salt = attribute(text, "s").and_then(|s| STANDARD.decode(s).ok()).ok_or_else(|| malformed.clone())?;
        let iterations =
            attribute(text, "i").and_then(|i| i.parse::<u32>().ok()).filter(|i| *i <= CLIENT_ITERATIONS_MAX);
        // Few iterations would let the server find the password by trying.
        let iterations = iterations.filter(|i| *i >= ITERATIONS_MIN.unsigned_abs()).and_then(NonZeroU32::new);
        let iterations = iterations.ok_or(SaslError::Malformed("the number of iterations is out of range"))?;
        let salted = self.mechanism.salt(&self.password, &salt, iterations);
        let without_proof = format!("c=biws,r={nonce}");
        let signed = format!("{},{text},{without_proof}", self.bare);
        let client_key = self.mechanism.hmac(&salted, b"Client Key");
        let signature = self.mechanism.hmac(&self.mechanism.hash(&client_key), signed.as_bytes());
        let proof: Vec<u8> = client_key.iter().zip(&signature).map(|(a, b)| a ^ b).collect();
        let server_key = self.mechanism.hmac(&salted, b"Server Key");
        self.expected = Some(self.mechanism.hmac(&server_key, signed.as_bytes()));
        Ok(Some(format!("{without_proof},p={}", STANDARD.encode(proof)).into_bytes()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SHA: ScramMechanism = ScramMechanism::Sha256;

    fn credential(password: &str) -> ScramCredential {
        let salt = STANDARD.decode("W22ZaJ0SNY7soEsUEjb6gQ==").unwrap();
        let iterations = NonZeroU32::new(4096).unwrap();
        ScramCredential::of_salted(SHA, &salt, &SHA.salt(&password.into(), &salt, iterations), 4096)
    }

    /// The example of RFC 7677.
    #[test]
    fn the_example_of_the_standard_holds() {
        let mut client =
            ScramClient::with_nonce(SHA, "user", &"pencil".into(), false, "rOprNGfwEbeRWgbNEkqO".to_owned());
        assert_eq!(client.first(), b"n,,n=user,r=rOprNGfwEbeRWgbNEkqO");
        let nonce = "rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0";
        let server_first = format!("r={nonce},s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096");
        let last = client.respond(server_first.as_bytes()).unwrap().unwrap();
        let expected = format!("c=biws,r={nonce},p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=");
        assert_eq!(String::from_utf8(last.clone()).unwrap(), expected);
        let server = ScramServer {
            mechanism: SHA,
            user: "user".into(),
            is_token: false,
            is_known: true,
            credential: credential("pencil"),
            binding: "biws".into(),
            nonce: nonce.into(),
            signed: format!("n=user,r=rOprNGfwEbeRWgbNEkqO,{server_first}"),
        };
        let (user, _, reply) = server.finish(&last).unwrap();
        assert_eq!((user.as_str(), &reply[..]), ("user", &b"v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4="[..]));
        assert_eq!(client.respond(&reply), Ok(None));
    }

    fn exchange(password: &str, known: Option<ScramCredential>) -> Result<(), SaslError> {
        let mut client = ScramClient::new(SHA, "a=b,c", &password.into(), false);
        let (server, first) = ScramServer::start(SHA, &client.first(), b"secret", |user, is_token| {
            assert_eq!((user, is_token), ("a=b,c", false));
            known
        })?;
        let last = client.respond(&first)?.unwrap();
        let (_, _, reply) = server.finish(&last)?;
        client.respond(&reply).map(drop)
    }

    #[test]
    fn wrong_passwords_and_unknown_users_fail_alike() {
        assert_eq!(exchange("x", Some(credential("x"))), Ok(()));
        assert_eq!(exchange("y", Some(credential("x"))), Err(SaslError::InvalidScramCredentials(SHA)));
        assert_eq!(exchange("x", None), Err(SaslError::InvalidScramCredentials(SHA)));
        let salt = || ScramServer::start(SHA, b"n,,n=nobody,r=x", b"secret", |_, _| None).unwrap().0.credential.salt;
        assert_eq!(salt().len(), SALT_BYTES);
        assert_eq!(salt(), salt(), "an unknown user has the same salt each time");
    }

    /// CVE-2024-56128: a server that does not compare the nonce accepts recorded messages.
    #[test]
    fn a_recorded_message_does_not_authenticate_again() {
        let mut client = ScramClient::new(SHA, "u", &"x".into(), false);
        let start = || ScramServer::start(SHA, &client.first(), b"s", |_, _| Some(credential("x"))).unwrap();
        let ((server, first), (other, _)) = (start(), start());
        let last = client.respond(&first).unwrap().unwrap();
        assert!(server.finish(&last).is_ok());
        assert!(matches!(other.finish(&last), Err(SaslError::Malformed(_))));
    }

    #[test]
    fn malformed_first_messages_are_refused() {
        for bad in [
            "",
            "n,,",
            "p=tls-unique,,n=u,r=x",
            "n,,n=u",
            "n,,n=u=x,r=x",
            "n,a=other,n=u,r=x",
            "n,,n=,r=x",
            "n,,n=u,r=",
        ] {
            assert!(ClientFirst::parse(bad.as_bytes()).is_err(), "{bad}");
        }
        let token = ClientFirst::parse(b"n,a=u,n=u,r=x,tokenauth=true").unwrap();
        assert_eq!((token.header, token.is_token), ("n,a=u,", true));
    }

    #[test]
    fn a_client_refuses_few_iterations_and_a_foreign_nonce() {
        for first in ["r=other,s=AA==,i=4096", "r=n,s=AA==,i=4096", "r=nx,s=AA==,i=1", "r=nx,s=AA==,i=999999999"] {
            let mut client = ScramClient::with_nonce(SHA, "u", &"x".into(), false, "n".into());
            assert!(client.respond(first.as_bytes()).is_err(), "{first}");
        }
    }
}
