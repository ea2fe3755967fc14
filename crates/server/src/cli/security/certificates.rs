//! Certificates by the authority of `ottla security init`, and their renewal.

use std::net::IpAddr;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use clap::Args;
use ottla_env::{fs, time};
use ottla_protocol::hex;
use ottla_security::sha256;
use ottla_security::ssl::{SslConfig, anchors};
use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyIdMethod, KeyPair,
    KeyUsagePurpose, PKCS_ECDSA_P384_SHA384, PublicKeyData, SignatureAlgorithm,
};

use crate::output;

/// The start of an authority's name. Up to release 0.3.0, it was the whole name.
const AUTHORITY: &str = "Ottla cluster CA";
/// Validity of certificates: ten years.
const VALIDITY: Duration = Duration::from_hours(3_653 * 24);
/// A new certificate is also valid on a machine whose clock is behind by this much.
const CLOCK_SKEW: Duration = Duration::from_hours(7 * 24);
/// Tags of a DNS name and of an IP address among the alternative names of a certificate.
const DNS_NAME: u8 = 2;
const IP_ADDRESS: u8 = 7;
/// Length of a point of the curve P-384, and its first byte.
const POINT_BYTES: usize = 97;
const UNCOMPRESSED: u8 = 4;

/// Flags of `issue`.
#[derive(Debug, Args)]
pub(crate) struct IssueArgs {
    /// Directory created by `ottla security init`
    #[arg(value_name = "DIR")]
    dir: std::path::PathBuf,
    /// Common name, used as the client principal and as the file name
    #[arg(value_name = "NAME")]
    name: String,
    /// Host name or address of a node; repeatable [default with --replace: the names in the old certificate]
    #[arg(long, value_name = "HOST")]
    host: Vec<String>,
    /// Renew a certificate, replacing the key and certificate in its file
    #[arg(long)]
    replace: bool,
}

/// Writes a key with its certificate.
pub(super) fn run(args: &IssueArgs) -> anyhow::Result<()> {
    ensure!(args.name != "ca", "ca.pem is the certificate of the authority: choose another name");
    let issuer = issuer(&args.dir)?;
    let (name, path) = (&args.name, args.dir.join(format!("{}.pem", args.name)));
    if !fs::try_exists(&path)? {
        fs::write_private(&path, issue(&issuer, name, &args.host)?)?;
        println!("Wrote the key and certificate for {name} to {}", path.display());
        if !args.host.is_empty() {
            println!("For another node, add User:CN={name} to super.users on each node");
        }
        return Ok(());
    }
    ensure!(args.replace, "{} already exists: use --replace to renew the certificate with a new key", path.display());
    let hosts = if args.host.is_empty() { hosts_of(&path)? } else { args.host.clone() };
    let renewed = path.with_extension("new");
    fs::write_private(&renewed, issue(&issuer, name, &hosts)?)?;
    fs::rename(&renewed, &path)?;
    fs::sync_dir(&args.dir)?;
    println!("Renewed {}: a running node loads the new certificate within ten seconds", path.display());
    Ok(())
}

/// Writes the key and certificate of a new authority.
///
/// Its name is unique, because OpenSSL tries only the first authority with the issuer's name if a certificate has no
/// authority key identifier. Certificates of earlier releases have none.
pub(super) fn create_authority(dir: &Path) -> anyhow::Result<Issuer<'static, KeyPair>> {
    let key = KeyPair::generate()?;
    let params = authority(&format!("{AUTHORITY} {:.16}", hex::encode(&sha256(key.public_key_raw()))));
    fs::write_private(dir.join("ca.key"), key.serialize_pem())?;
    fs::write_atomically(dir.join("ca.pem"), params.self_signed(&key)?.pem())?;
    Ok(Issuer::new(params, key))
}

/// The issuer with the key in a directory of `ottla security init`. `ca.pem` can have several authorities.
pub(super) fn issuer(dir: &Path) -> anyhow::Result<Issuer<'static, KeyPair>> {
    let key = KeyPair::from_pem(&fs::read_to_string(dir.join("ca.key"))?).context("ca.key is not a private key")?;
    let path = dir.join("ca.pem");
    let pem = if fs::exists(&path) { fs::read(&path)? } else { Vec::new() };
    let Some(id) = anchors::issuer_id(&pem, key.public_key_raw()) else {
        // Earlier releases needed only the key.
        output::note(&format!(
            "warning: {} has no certificate for ca.key; the new certificate is valid only if Ottla 0.3.0 or earlier \
             created the authority, and peers still trust it",
            path.display()
        ));
        return Ok(Issuer::new(authority(AUTHORITY), key));
    };
    let mut params =
        authority(&id.common_name.context("the authority's subject in ca.pem must be only a common name")?);
    if let Some(identifier) = id.key_identifier {
        params.key_identifier_method = KeyIdMethod::PreSpecified(identifier);
    }
    Ok(Issuer::new(params, key))
}

fn authority(name: &str) -> CertificateParams {
    let mut params = CertificateParams::default();
    params.distinguished_name.push(DnType::CommonName, name);
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    params
}

/// Makes a key whose certificate another machine signs.
pub(super) fn new_key() -> anyhow::Result<KeyPair> {
    Ok(KeyPair::generate_for(&PKCS_ECDSA_P384_SHA384)?)
}

/// The public key of a pair that another machine has made by [`new_key`]: a point of the curve P-384.
pub(super) struct ForeignKey(Vec<u8>);

impl ForeignKey {
    pub(super) fn new(point: Vec<u8>) -> anyhow::Result<Self> {
        let is_point = point.len() == POINT_BYTES && point.first() == Some(&UNCOMPRESSED);
        ensure!(is_point, "the public key is not a P-384 key");
        Ok(Self(point))
    }
}

impl PublicKeyData for ForeignKey {
    fn der_bytes(&self) -> &[u8] {
        &self.0
    }

    fn algorithm(&self) -> &'static SignatureAlgorithm {
        &PKCS_ECDSA_P384_SHA384
    }
}

/// Returns a new key with its certificate, as PEM.
pub(super) fn issue(issuer: &Issuer<'_, KeyPair>, name: &str, hosts: &[String]) -> anyhow::Result<String> {
    let key = KeyPair::generate()?;
    Ok(format!("{}{}", key.serialize_pem(), certify(issuer, name, hosts, &key)?))
}

/// Returns a certificate for a key, as PEM.
pub(super) fn certify(
    issuer: &Issuer<'_, KeyPair>,
    name: &str,
    hosts: &[String],
    key: &impl PublicKeyData,
) -> anyhow::Result<String> {
    let mut hosts = hosts.to_vec();
    if hosts.iter().any(|host| host == "localhost") && !hosts.iter().any(|host| host == "127.0.0.1") {
        hosts.push("127.0.0.1".to_owned());
    }
    let mut params = CertificateParams::new(hosts)?;
    params.distinguished_name = rcgen::DistinguishedName::new();
    params.distinguished_name.push(DnType::CommonName, name);
    set_validity(&mut params, time::wall_clock_ms().try_into().context("the system clock is set before 1970")?);
    // RFC 5280 asks for both key identifiers. rcgen writes the subject's only together with basic constraints.
    params.use_authority_key_identifier_extension = true;
    params.is_ca = IsCa::ExplicitNoCa;
    params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
    params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
    Ok(params.signed_by(key, issuer)?.pem())
}

fn set_validity(params: &mut CertificateParams, now_ms: u64) {
    let now = rcgen::date_time_ymd(1970, 1, 1) + Duration::from_secs(now_ms / 1000);
    (params.not_before, params.not_after) = (now - CLOCK_SKEW, now + VALIDITY);
}

/// The names and addresses in a certificate.
fn hosts_of(path: &Path) -> anyhow::Result<Vec<String>> {
    let config = SslConfig::read(|name| (name == "ssl.keystore.location").then(|| path.display().to_string()));
    let names = config.certificate_names()?.with_context(|| format!("{} has no certificate", path.display()))?;
    Ok(names.alternative_names.iter().filter_map(|(tag, value)| host(*tag, value)).collect())
}

/// A name as `--host` has it; `None` for other kinds of names.
fn host(tag: u8, value: &[u8]) -> Option<String> {
    match (tag, value.len()) {
        (DNS_NAME, _) => String::from_utf8(value.to_vec()).ok(),
        (IP_ADDRESS, 4) => <[u8; 4]>::try_from(value).ok().map(|bytes| IpAddr::from(bytes).to_string()),
        (IP_ADDRESS, 16) => <[u8; 16]>::try_from(value).ok().map(|bytes| IpAddr::from(bytes).to_string()),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_certificate_is_valid_at_every_hour_at_which_it_is_issued() {
        const DAY_S: i64 = 86_400;
        let mut params = CertificateParams::default();
        let first_s = rcgen::date_time_ymd(2026, 1, 1).unix_timestamp();
        for now_s in (first_s..first_s + 5 * 366 * DAY_S).step_by(3_600) {
            set_validity(&mut params, now_s.unsigned_abs() * 1000);
            assert!(params.not_before.unix_timestamp() <= now_s - DAY_S, "{now_s}");
            assert!(params.not_after.unix_timestamp() >= now_s + 3_652 * DAY_S, "{now_s}");
        }
    }

    #[test]
    fn openssl_finds_the_issuer_among_authorities_of_all_releases() {
        let dirs = [(); 5].map(|()| tempfile::tempdir().unwrap());
        let dirs = dirs.each_ref().map(tempfile::TempDir::path);
        let methods = [KeyIdMethod::Sha256, KeyIdMethod::Sha256, KeyIdMethod::Sha512];
        for (dir, method) in dirs.iter().zip(methods) {
            let (key, mut params) = (KeyPair::generate().unwrap(), authority(AUTHORITY));
            params.key_identifier_method = method;
            fs::write_private(dir.join("ca.key"), key.serialize_pem()).unwrap();
            fs::write_atomically(dir.join("ca.pem"), params.self_signed(&key).unwrap().pem()).unwrap();
        }
        let names = [dirs[3], dirs[4]].map(|dir| {
            let issuer = create_authority(dir).unwrap();
            anchors::issuer_id(&fs::read(dir.join("ca.pem")).unwrap(), issuer.key().public_key_raw())
                .unwrap()
                .common_name
        });
        assert_ne!(names[0], names[1]);
        let all = dirs.map(|dir| fs::read_to_string(dir.join("ca.pem")).unwrap()).concat();
        for dir in dirs {
            fs::write_atomically(dir.join("ca.pem"), &all).unwrap();
            run(&IssueArgs { dir: dir.to_owned(), name: "a".to_owned(), host: Vec::new(), replace: false }).unwrap();
            let args = ["verify", "-x509_strict", "-CAfile", "ca.pem", "a.pem"];
            let Ok(ran) = std::process::Command::new("openssl").current_dir(dir).args(args).output() else {
                return println!("NOT RUN: openssl is not installed");
            };
            assert!(ran.status.success(), "{ran:?}");
        }
    }

    #[test]
    fn a_renewed_certificate_keeps_its_names() {
        let dir = tempfile::tempdir().unwrap();
        fs::write_private(dir.path().join("ca.key"), KeyPair::generate().unwrap().serialize_pem()).unwrap();
        let args = |host: &[&str], replace| IssueArgs {
            dir: dir.path().to_owned(),
            name: "b".to_owned(),
            host: host.iter().map(|host| (*host).to_owned()).collect(),
            replace,
        };
        run(&args(&["b.example.com", "::1", "10.0.0.7"], false)).unwrap();
        let path = dir.path().join("b.pem");
        let first = fs::read(&path).unwrap();
        let refused = run(&args(&[], false)).unwrap_err().to_string();
        assert!(
            refused.ends_with("b.pem already exists: use --replace to renew the certificate with a new key"),
            "{refused}"
        );
        run(&args(&[], true)).unwrap();
        assert_ne!(fs::read(&path).unwrap(), first);
        assert_eq!(hosts_of(&path).unwrap(), ["b.example.com", "::1", "10.0.0.7"]);
    }
}
