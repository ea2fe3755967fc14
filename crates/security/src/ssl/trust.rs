//! The certificate verifiers that rustls calls during a handshake.

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::{WebPkiSupportedAlgorithms, verify_tls13_signature_with_raw_key};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{CertificateError, DigitallySignedStruct, DistinguishedName, Error, SignatureScheme};

use super::path::{SUPPORTED_KEYS, Trust};
use super::rejection::Rejection;
use super::restrictions::Peer;
use crate::certificate::Certificate;

/// Replaces the function of rustls, which rejects version 1 certificates and some critical extensions.
fn verify_tls12_signature(
    message: &[u8],
    certificate: &CertificateDer<'_>,
    signed: &DigitallySignedStruct,
    algorithms: &WebPkiSupportedAlgorithms,
) -> Result<HandshakeSignatureValid, Error> {
    let certificate = Certificate::parse(certificate).ok_or_else(Rejection::malformed)?;
    let key = &certificate.subject_pki.subject_public_key.data;
    let is_valid = (algorithms.mapping.iter())
        .filter(|(scheme, _)| *scheme == signed.scheme)
        .flat_map(|(_, algorithms)| *algorithms)
        .filter(|algorithm| algorithm.public_key_alg_id().as_ref() == certificate.key_algorithm_id())
        .any(|algorithm| algorithm.verify_signature(key, message, signed.signature()).is_ok());
    if is_valid { Ok(HandshakeSignatureValid::assertion()) } else { Err(bad_signature(&certificate)) }
}

fn verify_tls13_signature(
    message: &[u8],
    certificate: &CertificateDer<'_>,
    signed: &DigitallySignedStruct,
    algorithms: &WebPkiSupportedAlgorithms,
) -> Result<HandshakeSignatureValid, Error> {
    let certificate = Certificate::parse(certificate).ok_or_else(Rejection::malformed)?;
    verify_tls13_signature_with_raw_key(message, &certificate.subject_pki.raw.into(), signed, algorithms)
        .map_err(|_| bad_signature(&certificate))
}

fn bad_signature(certificate: &Certificate<'_>) -> Error {
    let problem =
        format!("did not sign the handshake; check that the peer has its key, and that it is {SUPPORTED_KEYS}");
    Rejection::new(CertificateError::BadSignature, certificate, problem).into()
}

/// Verifies the certificates of servers.
#[derive(Debug)]
pub(super) struct ServerVerifier {
    pub(super) trust: Trust,
    /// The authorities of the system, if they are trusted too. Anyone can obtain a certificate from them, so the host
    /// name is always verified.
    pub(super) system: Option<Trust>,
    /// `ssl.endpoint.identification.algorithm=https`.
    pub(super) checks_host: bool,
    /// The certificate of this process itself. It is valid under every address, and after its expiry: no other process
    /// has its key.
    pub(super) own: Option<CertificateDer<'static>>,
}

impl ServerCertVerifier for ServerVerifier {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        server_name: &ServerName<'_>,
        _ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        if self.own.as_ref().is_some_and(|own| own.as_ref() == end_entity.as_ref()) {
            return Ok(ServerCertVerified::assertion());
        }
        let host = server_name.to_str();
        let verify = |trust: &Trust, host| trust.verify(end_entity, intermediates, Peer::Server(host), now);
        if let Err(rejection) = verify(&self.trust, self.checks_host.then_some(&*host)) {
            match self.system.as_ref().map(|system| verify(system, Some(&*host))) {
                Some(Ok(())) => {}
                Some(Err(other)) if other.error != CertificateError::UnknownIssuer => return Err(other.into()),
                _ => return Err(rejection.into()),
            }
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls12_signature(message, certificate, signed, &self.trust.algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(message, certificate, signed, &self.trust.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.trust.algorithms.supported_schemes()
    }
}

/// Accepts every certificate, but only from its owner.
#[derive(Debug)]
pub(super) struct AnyServer {
    pub(super) algorithms: WebPkiSupportedAlgorithms,
}

impl ServerCertVerifier for AnyServer {
    fn verify_server_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls12_signature(message, certificate, signed, &self.algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(message, certificate, signed, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}

/// Verifies the certificates of clients.
#[derive(Debug)]
pub(super) struct ClientVerifier {
    pub(super) trust: Trust,
    pub(super) is_required: bool,
    /// The subjects in the truststore, by which a client selects its certificate.
    pub(super) subjects: Vec<DistinguishedName>,
}

impl ClientCertVerifier for ClientVerifier {
    fn client_auth_mandatory(&self) -> bool {
        self.is_required
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &self.subjects
    }

    fn verify_client_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        self.trust.verify(end_entity, intermediates, Peer::Client, now)?;
        Ok(ClientCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls12_signature(message, certificate, signed, &self.trust.algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(message, certificate, signed, &self.trust.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.trust.algorithms.supported_schemes()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_truststore_entry_with_the_same_name_does_not_hide_the_authorities_of_the_system() {
        let [old, new] = [(); 2].map(|()| rcgen::generate_simple_self_signed(["a".to_owned()]).unwrap().cert);
        let algorithms = rustls::crypto::aws_lc_rs::default_provider().signature_verification_algorithms;
        let trust = |entry: &rcgen::Certificate| Trust::new([entry.der().to_vec()], algorithms);
        let now = UnixTime::since_unix_epoch(std::time::Duration::from_secs(1_000_000_000));
        let verify = |system| {
            let verifier = ServerVerifier { trust: trust(&old), system, checks_host: true, own: None };
            verifier.verify_server_cert(new.der(), &[], &"a".try_into().unwrap(), &[], now).err()
        };
        assert_eq!(verify(None), Some(CertificateError::BadSignature.into()));
        assert_eq!(verify(Some(trust(&new))), None);
    }
}
