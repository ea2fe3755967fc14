//! Bytes over TLS: large writes and reads in both directions at once, file ranges, the end of a connection, client
//! certificates.

use std::io::ErrorKind;
use std::sync::Arc;

use ottla_env::fs::File;
use ottla_env::polling::TEST_TIMEOUT;
use ottla_env::task;
use ottla_env::time::timeout;
use ottla_security::Transport;
use rcgen::{CertificateParams, KeyPair, date_time_ymd};

use crate::support::{config, connect, run};

const SERVER: [(&str, &str); 2] =
    [("ssl.keystore.location", "@keytool.p12"), ("ssl.keystore.password", "store-secret")];
const CLIENT: (&str, &str) = ("ssl.truststore.location", "@ca.pem");

async fn pair(server: &[(&str, &str)], client: &[(&str, &str)]) -> (Arc<Transport>, Arc<Transport>) {
    let (server, client) = (config(server).server().unwrap(), config(client).client().unwrap());
    let (server, client) = connect(server, client, "localhost").await;
    (Arc::new(server.unwrap()), Arc::new(client.unwrap()))
}

async fn receive(transport: &Transport, len: usize) -> Vec<u8> {
    let mut received = Vec::new();
    while received.len() < len {
        transport.readable().await.unwrap();
        // A small and odd number of bytes at a time leaves decrypted bytes behind.
        match transport.try_read_vec(&mut received, 10_007.min(len)) {
            Ok(0) => panic!("closed after {} bytes", received.len()),
            Ok(_) => {}
            Err(error) if error.kind() == ErrorKind::WouldBlock => {}
            Err(error) => panic!("{error}"),
        }
    }
    received
}

#[test]
fn both_sides_write_and_read_at_once() {
    const LEN: usize = 5_000_000;
    run(async {
        let (server, client) = pair(&SERVER, &[CLIENT]).await;
        let bytes: Arc<Vec<u8>> = Arc::new((0..LEN).map(|i| (i * 31 % 251) as u8).collect());
        let mut tasks = Vec::new();
        for end in [&server, &client] {
            let (writer, reader, sent, expected) =
                (Arc::clone(end), Arc::clone(end), Arc::clone(&bytes), Arc::clone(&bytes));
            tasks.push(task::spawn("writer", async move { writer.write_all(&sent).await.unwrap() }));
            tasks.push(task::spawn("reader", async move { assert!(receive(&reader, LEN).await == *expected) }));
        }
        for task in tasks {
            task.await.unwrap();
        }
        drop(client);
        server.readable().await.unwrap();
        assert_eq!(server.try_read_vec(&mut Vec::new(), 10).unwrap(), 0, "the end");
    });
}

#[test]
fn a_reader_in_bulk_gets_the_last_byte() {
    const LEN: usize = 300_000;
    run(async {
        for piece in [LEN, 16_000, 1_000] {
            let (server, client) = pair(&SERVER, &[CLIENT]).await;
            let writer = task::spawn("writer", async move {
                for bytes in vec![7; LEN].chunks(piece) {
                    client.write_all(bytes).await.unwrap();
                }
                client
            });
            let mut received = Vec::new();
            while received.len() < LEN {
                let missing = LEN - received.len();
                let readable = server.readable_in_bulk(missing);
                timeout(TEST_TIMEOUT, readable).await.expect("the bytes that are missing wake the reader").unwrap();
                match server.try_read_vec(&mut received, missing) {
                    Err(error) => assert_eq!(error.kind(), ErrorKind::WouldBlock, "{error}"),
                    Ok(read) => assert!(read > 0, "closed after {} bytes", received.len()),
                }
            }
            assert!(received.iter().all(|byte| *byte == 7));
            drop(writer.await.unwrap());
        }
    });
}

#[test]
fn the_end_is_noticed_behind_unread_bytes() {
    run(async {
        let (server, client) = pair(&SERVER, &[CLIENT]).await;
        client.write_all(b"unread").await.unwrap();
        drop(client);
        timeout(TEST_TIMEOUT, server.peer_closed()).await.expect("noticed").unwrap();
        assert_eq!(receive(&server, 6).await, b"unread");
    });
}

#[test]
fn ranges_of_files_are_encrypted() {
    const LEN: usize = 300_000;
    run(async {
        let dir = tempfile::tempdir().unwrap();
        let file = File::create(dir.path().join("log")).unwrap();
        let content: Vec<u8> = (0..LEN).map(|i| (i * 7 % 253) as u8).collect();
        file.write_all_at(&content, 0).unwrap();
        let (server, client) = pair(&SERVER, &[CLIENT]).await;
        let sending = task::spawn("sender", async move {
            let mut at = 1000;
            while at < LEN {
                match server.try_send_file(&file, at as u64, LEN - at) {
                    Ok(sent) => at += sent,
                    Err(error) if error.kind() == ErrorKind::WouldBlock => server.writable().await.unwrap(),
                    Err(error) => panic!("{error}"),
                }
            }
            server.flush().await.unwrap();
            assert_eq!(server.try_send_file(&file, LEN as u64, 1).unwrap_err().kind(), ErrorKind::UnexpectedEof);
            server
        });
        assert!(receive(&client, LEN - 1000).await == content[1000..]);
        sending.await.unwrap();
    });
}

#[test]
fn client_certificates_are_required_requested_or_ignored() {
    let own = [CLIENT, ("ssl.keystore.key", "<key.pem"), ("ssl.keystore.certificate.chain", "<broker.pem")];
    let with = |auth: &'static str| {
        let [location, password] = SERVER;
        [location, password, ("ssl.truststore.location", "@ca.pem"), ("ssl.client.auth", auth)]
    };
    run(async {
        for (auth, shown) in [("required", true), ("requested", true), ("none", false)] {
            let (server, _client) = pair(&with(auth), &own).await;
            assert_eq!(server.peer_certificate().is_some(), shown, "{auth}");
        }
        let (server, _client) = pair(&with("requested"), &[CLIENT]).await;
        assert!(server.peer_certificate().is_none());
        let (required, client) = (config(&with("required")).server().unwrap(), config(&[CLIENT]).client().unwrap());
        let (refused, _client) = connect(required, client, "localhost").await;
        assert!(refused.unwrap_err().to_string().contains("sent no certificates"));
    });
}

#[test]
fn expired_certificates_are_refused_by_both_sides() {
    let key = KeyPair::generate().unwrap();
    let mut params = CertificateParams::new(vec!["localhost".to_owned()]).unwrap();
    (params.not_before, params.not_after) = (date_time_ymd(2020, 1, 1), date_time_ymd(2021, 1, 1));
    let (key, expired) = (key.serialize_pem(), params.self_signed(&key).unwrap().pem());
    let own = [("ssl.keystore.key", &*key), ("ssl.keystore.certificate.chain", &*expired)];
    let trusted = ("ssl.truststore.certificates", &*expired);
    run(async {
        let (server, client) = (config(&own).server().unwrap(), config(&[trusted]).client().unwrap());
        let (_server, refused) = connect(server, client, "localhost").await;
        assert!(refused.unwrap_err().to_string().contains("Expired"));
        let [location, password] = SERVER;
        let server = config(&[location, password, trusted, ("ssl.client.auth", "required")]).server().unwrap();
        let (refused, _client) =
            connect(server, config(&[CLIENT, own[0], own[1]]).client().unwrap(), "localhost").await;
        assert!(refused.unwrap_err().to_string().contains("Expired"));
    });
}

#[test]
fn versions_and_cipher_suites_have_javas_names() {
    let [location, password] = SERVER;
    let suite = "TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384";
    let server = [location, password, ("ssl.enabled.protocols", "TLSv1.2"), ("ssl.cipher.suites", suite)];
    run(async {
        pair(&server, &[CLIENT]).await;
        for other in
            [("ssl.enabled.protocols", "TLSv1.3"), ("ssl.cipher.suites", "TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256")]
        {
            let (server, client) = (config(&server).server().unwrap(), config(&[CLIENT, other]).client().unwrap());
            assert!(connect(server, client, "localhost").await.1.is_err(), "{other:?}");
        }
    });
    let odd = config(&[location, password, ("ssl.enabled.protocols", "TLSv1.1,TLSv1.2"), ("ssl.cipher.suites", "X")]);
    assert_eq!(odd.unsupported(), ["TLSv1.1", "X"]);
    assert_eq!(odd.server().unwrap_err().to_string(), "`ssl.cipher.suites`: none of X is supported");
}
