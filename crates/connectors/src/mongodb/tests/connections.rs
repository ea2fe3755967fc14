//! Discovery, failover, TLS, SRV records and limits, with real servers.

use std::cell::Cell;
use std::process::Command;

use futures_util::{StreamExt as _, stream};
use ottla_env::{fs, task};
use tokio::net::{TcpListener, TcpSocket};

use super::*;
use crate::login::NamedOnly;
use crate::testing::guarded;

const INSERTS: (&str, &str) =
    ("writemodel.strategy", "com.mongodb.kafka.connect.sink.writemodel.strategy.InsertOneDefaultStrategy");
const BY_VALUE: (&str, &str) =
    ("document.id.strategy", "com.mongodb.kafka.connect.sink.processor.id.strategy.ProvidedInValueStrategy");

fn orders(ids: std::ops::Range<i64>) -> Vec<SinkRecord> {
    ids.map(|id| record(id, "", &format!("{{_id: {id}}}"))).collect()
}

async fn command(client: &mut Client, database: &str, command: &str) -> Document {
    client.read(database, &Document::from_json(command).unwrap()).await.unwrap()
}

#[test]
#[ignore = "deep: starts MongoDB"]
fn tasks_discover_members_and_outlive_the_only_configured_host() {
    Runtime::new(2).unwrap().block_on(async {
        let Some(mut servers) = MongoDb::start_members(3).await else { return };
        let mut client = client(&servers);
        all_are_members(&mut client).await;
        let primary = run(&mut client, "{hello: 1}").await.get("me").and_then(Bson::as_str).unwrap().to_owned();
        let place = (0..3).find(|place| primary == format!("localhost:{}", servers.port(*place))).unwrap();
        let uri = format!("mongodb://{primary}/?tls=true&{PATIENT}");
        let mut reader = source(&servers, &[("connection.uri", &uri)], None);
        reader.poll().await.unwrap();
        let uri = format!("{uri}&readPreference=secondary");
        let mut writer = sink(&servers, &[("connection.uri", &uri), INSERTS, BY_VALUE, ("max.batch.size", "10")]);
        let (written, records) = tokio::join!(writer.put(batch(orders(0..1_000))), async {
            let (mut records, _) = polled(&mut *reader, 10).await;
            servers.kill_member(place);
            records.extend(polled(&mut *reader, 1_000 - records.len()).await.0);
            records
        });
        assert_eq!(written.unwrap().rejected, []);
        assert_eq!(keys(&records), ids(0..1_000));
        reader.stop().await;

        // The configured host is a secondary, and the worker does not allow the primary.
        let hello = run(&mut client, "{hello: 1}").await;
        let hosts = hello.get("hosts").and_then(Bson::as_array).unwrap().iter();
        let mut others = hosts.filter(|host| Some(*host) != hello.get("me")).filter_map(Bson::as_str);
        let secondary = others.find(|host| *host != primary).unwrap();
        let uri = format!("mongodb://{secondary}/?tls=true&replicaSet=rs&serverSelectionTimeoutMS=0");
        let mut writer = sink_with(&servers, &[("connection.uri", &uri)], &mut guarded(NamedOnly));
        let refused = writer.put(batch(orders(0..1))).await.unwrap_err();
        assert!(refused.cause().message.contains("is not allowed"), "{refused}");
    });
}

#[test]
#[ignore = "deep: starts MongoDB"]
fn certificates_are_verified_as_the_connection_string_says() {
    Runtime::new(2).unwrap().block_on(async {
        let Some(server) = MongoDb::start().await else { return };
        client(&server).limits().await.unwrap();
        let trusted = server.access("", "")[1].1.clone();
        for (host, option, store, cause) in [
            ("localhost", "", "", Some("certificate")),
            ("localhost", "tlsInsecure=true", "", None),
            ("127.0.0.1", "", &trusted, Some("certificate")),
            ("127.0.0.1", "tlsAllowInvalidHostnames=true", "", Some("certificate")),
            // The guard refuses the member's own name, so the configured address is used for it.
            ("127.0.0.1", "tlsAllowInvalidHostnames=true", &trusted, None),
        ] {
            let uri = format!("mongodb://{host}:{}/?tls=true&replicaSet=rs&{option}", server.port(0));
            let own = [("connection.uri", &*uri), ("connection.ssl.truststore", store), ("server.api.version", "1")];
            let mut task = sink_with(&server, &own, &mut guarded(NamedOnly));
            match (task.put(batch(orders(0..1))).await, cause) {
                (Ok(_), None) => {}
                (Err(error), Some(cause)) if error.cause().message.contains(cause) => {}
                (outcome, _) => panic!("{uri}: {outcome:?}"),
            }
        }
    });
}

#[test]
#[ignore = "deep: starts MongoDB"]
fn retried_and_large_writes_are_applied_once() {
    Runtime::new(2).unwrap().block_on(async {
        let Some(server) = MongoDb::start().await else { return };
        let mut client = client(&server);
        let uri = format!("{}&socketTimeoutMS=2000", server.access("", PATIENT)[0].1);
        let mut task = sink(&server, &[("connection.uri", &uri), INSERTS, BY_VALUE]);
        let unconfirmed = "writeConcernError: {code: 91, errmsg: 'shutdown'}";
        for (id, fault) in (0..).zip([unconfirmed, "closeConnection: true", "blockConnection: true, blockTimeMS: 3000"])
        {
            let data = format!("data: {{failCommands: ['insert'], {fault}}}");
            command(
                &mut client,
                "admin",
                &format!("{{configureFailPoint: 'failCommand', mode: {{times: 2}}, {data}}}"),
            )
            .await;
            assert_eq!(task.put(batch(orders(id..id + 1))).await.expect(fault).rejected, [], "{fault}");
        }
        let mut task = sink(&server, &[BY_VALUE]);
        let of_size = |id: i32, size: usize| {
            let document = Document::default().with("_id", id).with("s", "x".repeat(size - 22));
            let mut record = record(id.into(), "", "");
            record.record.value.value = Value::Bytes(document.to_bytes().unwrap().into());
            record
        };
        let nested = |depth| record(0, "", &format!("{{_id: 9, a: {}1{}}}", "[".repeat(depth), "]".repeat(depth)));
        let mut records = vec![of_size(3, 9 << 20), of_size(4, 16 << 20), of_size(5, (16 << 20) + 1)];
        records.extend((192..200).map(nested));
        let rejected = task.put(batch(records)).await.unwrap().rejected;
        assert_eq!(places(&rejected), (2..11).collect::<Vec<_>>());
        assert_eq!(run(&mut client, "{count: 'orders'}").await.get("n").and_then(Bson::as_i64), Some(5));
    });
}

/// A listener for a proxy, and a sink that connects to it.
fn proxied_sink(server: &MongoDb, options: &str) -> (TcpListener, Box<dyn Sink>) {
    let socket = TcpSocket::new_v4().unwrap();
    socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
    let uri = format!("mongodb://localhost:{}/?tls=true&{options}", socket.local_addr().unwrap().port());
    (socket.listen(64).unwrap(), sink(server, &[("connection.uri", &uri), BY_VALUE]))
}

/// Forwards each new connection to the current port while `work` runs.
async fn with_proxy(listener: &TcpListener, port: &Cell<u16>, work: impl Future<Output = ()>) {
    let accepted = stream::poll_fn(|context| listener.poll_accept(context).map(Result::ok));
    let proxy = accepted.for_each_concurrent(None, |(mut client, _)| async move {
        let mut server = TcpSocket::new_v4().unwrap().connect(([127, 0, 0, 1], port.get()).into()).await.unwrap();
        let _ = tokio::io::copy_bidirectional(&mut client, &mut server).await;
    });
    tokio::select! {
        () = proxy => panic!("the proxy has stopped"),
        () = work => {}
    }
}

#[test]
#[ignore = "deep: starts MongoDB"]
fn a_sink_follows_a_proxy_to_the_new_primary() {
    Runtime::new(2).unwrap().block_on(async {
        let Some(servers) = MongoDb::start_members(2).await else { return };
        let mut client = client(&servers);
        all_are_members(&mut client).await;
        let primary = async |client: &mut Client| -> u16 {
            let hello = run(client, "{hello: 1}").await;
            hello.get("me").and_then(Bson::as_str).unwrap().rsplit(':').next().unwrap().parse().unwrap()
        };
        let port = Cell::new(primary(&mut client).await);
        let (listener, mut writer) = proxied_sink(&servers, "w=2");
        let work = Box::pin(async {
            writer.put(batch(orders(0..1))).await.unwrap();
            command(&mut client, "admin", "{replSetStepDown: 120}").await;
            port.set(servers.port(usize::from(port.get() == servers.port(0))));
            writer.put(batch(orders(1..2))).await.unwrap();
        });
        with_proxy(&listener, &port, work).await;
        assert_eq!((documents(&mut client, "orders").await.len(), primary(&mut client).await), (2, port.get()));
    });
}

#[test]
#[ignore = "deep: starts MongoDB"]
fn a_member_behind_a_tunnel_is_not_reached_at_its_advertised_address() {
    Runtime::new(2).unwrap().block_on(async {
        let Some(server) = MongoDb::start().await else { return };
        let mut client = client(&server);
        client.limits().await.unwrap();
        let (listener, mut writer) = proxied_sink(&server, "replicaSet=rs&serverSelectionTimeoutMS=5000");
        let work = async { drop(writer.put(batch(orders(0..1))).await.unwrap()) };
        with_proxy(&listener, &Cell::new(server.port(0)), work).await;
        writer.put(batch(orders(1..2))).await.unwrap_err();
        assert_eq!(documents(&mut client, "orders").await.len(), 1);
    });
}

/// Answers every query for SRV records with `member.db.test`, and every other with a TXT record.
async fn serve_dns(socket: tokio::net::UdpSocket, port: u16) {
    let mut query = [0; 512];
    while let Ok((_, client)) = socket.recv_from(&mut query).await {
        let end = 12 + query[12..].iter().position(|byte| *byte == 0).unwrap() + 5;
        let kind = query[end - 3];
        let data = match kind {
            33 => [&[0; 4][..], &port.to_be_bytes(), b"\x06member\x02db\x04test\0"].concat(),
            _ => b"\x1ereplicaSet=rs&authSource=users".to_vec(),
        };
        let record = [0xc0, 12, 0, kind, 0, 1, 0, 0, 0, 60, 0, data.len() as u8];
        let answer = [&query[..2], &[0x81, 0x80, 0, 1, 0, 1, 0, 0, 0, 0], &query[12..end], &record, &data].concat();
        socket.send_to(&answer, client).await.unwrap();
    }
}

/// Runs the current test again in network and mount namespaces of its own. Returns true in that run.
fn is_in_namespace() -> bool {
    if std::env::var_os("OTTLA_TEST_NAMESPACE").is_some() {
        return true;
    }
    let directory = tempfile::tempdir().unwrap();
    fs::write_atomically(directory.path().join("resolv.conf"), "nameserver 127.0.0.1\n").unwrap();
    fs::write_atomically(directory.path().join("hosts"), "127.0.0.1 localhost member.db.test\n").unwrap();
    let script = r#"ip link set lo up && mount -B resolv.conf /etc/resolv.conf && mount -B hosts /etc/hosts && "$@""#;
    let succeeds = |words: &[&str]| {
        let mut command = Command::new("unshare");
        command.args(["--map-root-user", "--mount", "--net", "sh", "-c", script, "sh"]).args(words);
        command.current_dir(&directory).env("OTTLA_TEST_NAMESPACE", "1").status().is_ok_and(|status| status.success())
    };
    if succeeds(&["true"]) {
        let (program, test) = (std::env::current_exe().unwrap(), std::thread::current());
        assert!(succeeds(&[program.to_str().unwrap(), "--ignored", "--nocapture", "--exact", test.name().unwrap()]));
    } else {
        println!("NOT RUN: the test of SRV records needs unshare, ip and user namespaces");
    }
    false
}

#[test]
#[ignore = "deep: starts MongoDB"]
fn srv_and_txt_records_name_the_hosts_and_the_options() {
    if !is_in_namespace() {
        return;
    }
    Runtime::new(2).unwrap().block_on(async {
        let Some(server) = MongoDb::start().await else { return };
        task::spawn("dns", serve_dns(tokio::net::UdpSocket::bind("127.0.0.1:53").await.unwrap(), server.port(0)));
        command(&mut client(&server), "users", "{createUser: 'me', pwd: 'x²', roles: []}").await;
        let uri = ("connection.uri", "mongodb+srv://me:x²@cluster.db.test/shop?serverSelectionTimeoutMS=10000");
        let mut reader = source(&server, &[uri], None);
        let partition = format!("{:?}", reader.poll().await.unwrap()[0].source_partition);
        assert!(partition.contains("\"mongodb+srv://cluster.db.test/shop.orders\""), "{partition}");
        sink(&server, &[uri, BY_VALUE]).put(batch(orders(0..3))).await.unwrap();
        assert_eq!(keys(&polled(&mut *reader, 3).await.0), ids(0..3));
        reader.stop().await;
        let mut writer = sink_with(&server, &[uri], &mut guarded(NamedOnly));
        let refused = writer.put(batch(orders(0..1))).await.unwrap_err();
        assert!(
            refused.cause().message.contains("is not allowed") && !refused.cause().message.contains('²'),
            "{refused}"
        );
    });
}
