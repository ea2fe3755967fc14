//! Stores that keytool and OpenSSL wrote (`data/make.sh`) are served, and trusted, as Java does.

use std::process::Command;

use ottla_env::fs;

use crate::support::{config, connect, data, run};

const KEY_STORES: [(&str, &str); 4] =
    [("@keytool.jks", "JKS"), ("@keytool.p12", "PKCS12"), ("@openssl.p12", "PKCS12"), ("@legacy.p12", "PKCS12")];

fn key_store<'a>(location: &'a str, password: &'a str) -> [(&'a str, &'a str); 2] {
    [("ssl.keystore.location", location), ("ssl.keystore.password", password)]
}

fn trusts(server: &[(&str, &str)], client: &[(&str, &str)], host: &str) -> Result<(), String> {
    run(async {
        let (server, client) = (config(server).server().unwrap(), config(client).client().unwrap());
        let (accepted, connected) = connect(server, client, host).await;
        connected.map_err(|error| error.to_string())?;
        accepted.map_err(|error| error.to_string()).map(drop)
    })
}

#[test]
fn every_format_is_served_and_trusted() {
    let trusted = [
        vec![("ssl.truststore.location", "@trust.jks"), ("ssl.truststore.password", "store-secret")],
        vec![("ssl.truststore.location", "@trust.p12"), ("ssl.truststore.password", "store-secret")],
        vec![("ssl.truststore.location", "@trust.jks")],
        vec![("ssl.truststore.location", "@ca.pem")],
        vec![("ssl.truststore.certificates", "<ca.pem")],
    ];
    for (location, _) in KEY_STORES {
        for client in &trusted {
            assert_eq!(
                trusts(&key_store(location, "store-secret"), client, "localhost"),
                Ok(()),
                "{location} {client:?}"
            );
        }
    }
    let pem = [
        ("ssl.keystore.key", "<encrypted-key.pem"),
        ("ssl.key.password", "key-secret"),
        ("ssl.keystore.certificate.chain", "<broker.pem"),
    ];
    assert_eq!(trusts(&pem, &trusted[3], "127.0.0.1"), Ok(()));
}

#[test]
fn wrong_passwords_are_told_from_damaged_files() {
    for (location, _) in KEY_STORES {
        let error = config(&key_store(location, "wrong")).server().unwrap_err().to_string();
        assert_eq!(error, "`ssl.keystore.location`: the password is wrong or missing", "{location}");
    }
    let error = config(&key_store("@make.sh", "x")).server().unwrap_err().to_string();
    assert!(error.contains("not a JKS, PKCS12 or PEM store"), "{error}");
    let error = config(&key_store("@nothing.jks", "x")).server().unwrap_err().to_string();
    assert!(error.contains("cannot read") && error.contains("nothing.jks"), "{error}");
    assert!(config(&[]).server().unwrap_err().to_string().contains("`ssl.keystore.location` is not set"));
    let other = [("ssl.keystore.key", "<key.pem"), ("ssl.keystore.certificate.chain", "<ca.pem")];
    assert!(config(&other).server().unwrap_err().to_string().contains("does not match the private key"));
}

#[test]
fn certificates_that_only_java_accepts_are_accepted() {
    let self_signed = [
        ("ssl.keystore.location", "@self.jks"),
        ("ssl.keystore.password", "store-secret"),
        ("ssl.key.password", "key-secret"),
    ];
    let trusts_self = [("ssl.truststore.location", "@self.pem")];
    assert_eq!(trusts(&self_signed, &trusts_self, "localhost"), Ok(()), "by its common name");
    let version1 = [("ssl.keystore.key", "<key.pem"), ("ssl.keystore.certificate.chain", "<version1.pem")];
    for version in ["TLSv1.2", "TLSv1.3"] {
        let client = [("ssl.truststore.location", "@ca.pem"), ("ssl.enabled.protocols", version)];
        assert_eq!(trusts(&version1, &client, "localhost"), Ok(()), "{version}");
    }
    let stranger = trusts(&version1, &trusts_self, "localhost").unwrap_err();
    assert!(stranger.contains("UnknownIssuer"), "{stranger}");
}

#[test]
fn the_host_has_to_match_unless_the_check_is_off() {
    let server = key_store("@keytool.p12", "store-secret");
    let trusted = ("ssl.truststore.location", "@ca.pem");
    let error = trusts(&server, &[trusted], "other.example").unwrap_err();
    assert!(error.contains("not valid for name") || error.contains("NotValidForName"), "{error}");
    assert_eq!(trusts(&server, &[trusted, ("ssl.endpoint.identification.algorithm", "")], "other.example"), Ok(()));
}

#[test]
fn the_encryption_options_of_openssl_are_read() {
    let openssl = |arguments: &str| Command::new("openssl").args(arguments.split(' ')).current_dir(data("")).output();
    if !openssl("list -providers -provider legacy").is_ok_and(|output| output.status.success()) {
        println!("NOT RUN: OpenSSL 3 with its legacy provider is not installed");
        return;
    }
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("store").display().to_string();
    let ciphers =
        "NONE PBE-SHA1-3DES PBE-SHA1-RC2-40 PBE-SHA1-RC2-128 DES-EDE3-CBC AES-128-CBC AES-192-CBC AES-256-CBC";
    let macs = ["-nomac", "-nomaciter", "-macalg sha224", "-macalg sha384", "-macalg sha512", "-LMK -CSP x -keyex"];
    let stores =
        ciphers.split(' ').map(|cipher| format!("-keypbe {cipher} -certpbe {cipher}")).chain(macs.map(String::from));
    let stores =
        stores.map(|options| format!("pkcs12 -export -legacy -inkey key.pem -in broker.pem -iter 3 {options}"));
    let keys = [1, 256, 384, 512].map(|bits| format!("pkcs8 -topk8 -in key.pem -v2 aes128 -v2prf hmacWithSHA{bits}"));
    for command in stores.chain(keys) {
        let password = "sécret🔑";
        let output = openssl(&format!("{command} -passout pass:{password}")).unwrap();
        assert!(output.status.success(), "{command}");
        let rest = if command.starts_with("pkcs8") { fs::read(data("broker.pem")).unwrap() } else { b"\n".to_vec() };
        fs::write_atomically(&file, [output.stdout, rest].concat()).unwrap();
        config(&key_store(&file, password)).server().unwrap_or_else(|error| panic!("{command}: {error}"));
    }
}
