//! [`Input`]: the topic of one reader, what has been written to it, and the HTTP endpoints that the reader uses.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicU16, AtomicUsize, Ordering};

use ottla_client::admin::OffsetSpec;
use ottla_client::{Admin, ConsumerRecord, Producer, ProducerRecord, RangeReader, TopicPartition};
use ottla_http::{Call, Handler, HttpClient, HttpServer, Incoming, Method, Reply, Request, StatusCode};
use ottla_protocol::varint;
use parking_lot::Mutex;
use serde_json::{Value, json};

use crate::support::Node;
use crate::support::service::Service;

pub(super) const PROPERTIES: &[(&str, &str)] = &[
    ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
    ("allow.everyone.if.no.acl.found", "true"),
    ("auto.create.topics.enable", "false"),
    ("offsets.topic.num.partitions", "1"),
    ("transaction.state.log.num.partitions", "1"),
    ("group.initial.rebalance.delay.ms", "0"),
    ("group.streams.initial.rebalance.delay.ms", "0"),
    ("log.cleaner.backoff.ms", "100"),
];

/// An Avro record with these `int` fields and further ones. The record's ID is always the first value in its data.
pub(super) fn schema(names: [&str; 2], further: &[Value]) -> Value {
    let fields = [&names.map(|name| json!({ "name": name, "type": "int" })), further].concat();
    json!({ "schema": json!({ "type": "record", "name": "Row", "fields": fields }).to_string() })
}

/// Sends JSON, and returns the status and the body of the response.
pub(super) async fn request(address: SocketAddr, line: &str, media_type: &str, body: &Value) -> (u16, Value) {
    let ((method, path), body) = (line.split_once(' ').unwrap(), (!body.is_null()).then(|| body.to_string()));
    let call = Call { method: method.parse().unwrap(), path, body: body.as_deref(), media_type };
    let (status, body) = HttpClient::new(&format!("http://{address}"), None).unwrap().send(&call).await.unwrap();
    (status, serde_json::from_slice(&body).unwrap_or_default())
}

pub(super) async fn request_json(address: SocketAddr, line: &str, body: &Value) -> Value {
    request(address, line, "application/json", body).await.1
}

/// The ID in the data of a record of the input.
pub(super) fn id_of(record: &ConsumerRecord) -> i32 {
    id_in_data(record.value.as_ref().unwrap())
}

pub(super) fn id_in_data(value: &[u8]) -> i32 {
    varint::take_signed(&mut &value[5..]).unwrap() as i32
}

/// The committed records of a topic, which need not exist.
pub(super) async fn read_topic(admin: &Admin, topic: &str) -> Vec<ConsumerRecord> {
    let (reader, mut records) = (RangeReader::committed(admin.cluster()), Vec::new());
    for partition in partitions(admin, topic).await {
        let offset = async |spec| {
            let found = admin.list_offsets(&[(partition.clone(), spec)].into()).await.ok()?.remove(&partition)?;
            Some(found.ok()?.offset)
        };
        let (Some(start), Some(end)) = (offset(OffsetSpec::Earliest).await, offset(OffsetSpec::Latest).await) else {
            continue;
        };
        let mut next = start;
        while next < end
            && let Ok(piece) = reader.read(&partition, next..end, 1 << 20, |_| true).await
        {
            records.extend(piece.records);
            next = piece.next_offset;
        }
    }
    records
}

async fn partitions(admin: &Admin, topic: &str) -> Vec<TopicPartition> {
    let described = admin.describe_topics(&[topic.to_owned()]).await.unwrap();
    described[0].partitions.iter().map(|partition| TopicPartition::new(topic, partition.partition)).collect()
}

/// The node and the schema registry that all readers share.
pub(super) struct Cluster {
    pub(super) node: Node,
    pub(super) admin: Admin,
    registry: (Service, SocketAddr),
}

impl Cluster {
    pub(super) async fn new(node: Node) -> Self {
        let registry = format!("schema-registry -b {} --set listeners=http://127.0.0.1:0", node.server.address());
        let cluster = Self { admin: node.admin().await, registry: Service::start(&registry).await, node };
        cluster.ask_registry("PUT /config", &json!({ "compatibility": "NONE" })).await;
        // A reader that ignores contexts finds this schema under ID 1, and swaps the two fields.
        assert_eq!(cluster.register("swapped", &schema(["zero", "id"], &[])).await, 1);
        cluster
    }

    pub(super) async fn ask_registry(&self, line: &str, body: &Value) -> Value {
        let (status, body) = request(self.registry.1, line, "application/json", body).await;
        assert_eq!(status, 200, "{line}: {body}");
        body
    }

    pub(super) async fn register(&self, subject: &str, schema: &Value) -> i32 {
        self.ask_registry(&format!("POST /subjects/{subject}/versions"), schema).await["id"].as_i64().unwrap() as i32
    }
}

/// A proxy for the schema registry, which also receives the requests of an HTTP sink under `/sink`.
pub(super) struct Gateway {
    registry: HttpClient,
    /// The status of all responses, or zero.
    pub(super) failure: AtomicU16,
    pub(super) failed_requests: AtomicUsize,
    pub(super) received: Mutex<Vec<Value>>,
}

impl Handler for Gateway {
    async fn handle(&self, _: IpAddr, request: Request<Incoming>) -> Reply {
        let (method, path): (Method, _) = (request.method().clone(), request.uri().to_string());
        let body = ottla_http::read_body(request.into_body(), 1 << 20).await.unwrap();
        if let Ok(status) = StatusCode::from_u16(self.failure.load(Ordering::Relaxed)) {
            self.failed_requests.fetch_add(1, Ordering::Relaxed);
            return ottla_http::json(status, &json!({ "error_code": status.as_u16(), "message": status.to_string() }));
        }
        if path == "/sink" {
            self.received.lock().push(serde_json::from_slice(&body).unwrap());
            return ottla_http::text(StatusCode::OK, "");
        }
        let body = str::from_utf8(&body).ok().filter(|body| !body.is_empty());
        let call = Call { method, path: &path, body, media_type: "application/json" };
        let (status, body) = self.registry.send(&call).await.unwrap_or((502, Vec::new()));
        ottla_http::reply(StatusCode::from_u16(status).unwrap(), "application/json", body)
    }
}

/// The IDs of the records in the input.
#[derive(Default)]
pub(super) struct History {
    last: i32,
    pub(super) committed: BTreeSet<i32>,
    /// Committed records that precede the reader's start, or that compaction may remove.
    pub(super) optional: BTreeSet<i32>,
    /// Committed records that were deleted before a reader of committed records could read them.
    pub(super) deleted: BTreeSet<i32>,
}

pub(super) struct Input<'a> {
    pub(super) cluster: &'a Cluster,
    /// A name for the reader's group and other resources.
    pub(super) name: String,
    pub(super) topic: String,
    create_command: &'static str,
    pub(super) gateway: Arc<Gateway>,
    http: HttpServer,
    /// The schema of the next records.
    pub(super) schema_id: Cell<i32>,
    pub(super) history: RefCell<History>,
    /// The producer of an open transaction.
    pub(super) open: RefCell<Option<Producer>>,
}

impl<'a> Input<'a> {
    pub(super) async fn new(cluster: &'a Cluster, name: &str, (suffix, create_command): (&str, &'static str)) -> Self {
        let (topic, url) = (format!("{name}{suffix}"), format!("http://{}", cluster.registry.1));
        let (failure, failed_requests, received) = Default::default();
        let gateway =
            Arc::new(Gateway { registry: HttpClient::new(&url, None).unwrap(), failure, failed_requests, received });
        let http =
            HttpServer::start("gateway", vec!["127.0.0.1:0".parse().unwrap()], Arc::clone(&gateway)).await.unwrap();
        let schema_id = cluster.register(&format!("{topic}-value"), &schema(["id", "zero"], &[])).await.into();
        let (history, open) = Default::default();
        let input =
            Self { cluster, name: name.to_owned(), topic, create_command, gateway, http, schema_id, history, open };
        if !suffix.is_empty() {
            input.run(&format!("topic create {name}")).await;
        }
        input.create().await;
        input
    }

    pub(super) async fn create(&self) {
        self.run(&format!("{} {}", self.create_command, self.name)).await;
    }

    pub(super) fn broker(&self) -> SocketAddr {
        self.cluster.node.server.address()
    }

    pub(super) fn gateway_url(&self) -> String {
        format!("http://{}", self.http.address())
    }

    /// Starts a command whose arguments are separated by spaces.
    pub(super) fn spawn(&self, line: &str) -> Service {
        Service::spawn(format!("{line} -b {}", self.broker()).split(' '))
    }

    pub(super) async fn run(&self, line: &str) {
        let mut command = self.spawn(line);
        assert!(command.wait().await, "{line}: {}", command.log());
    }

    /// Writes this many records to each partition.
    pub(super) async fn write(&self, count: usize) -> Vec<i32> {
        let (producer, mut ids) = (self.cluster.node.producer(&[("linger.ms", "0")]).await, Vec::new());
        for partition in partitions(&self.cluster.admin, &self.topic).await {
            for _ in 0..count {
                ids.push(self.send(&producer, partition.partition, None, true).await);
            }
        }
        ids
    }

    /// A producer that has begun a transaction.
    pub(super) async fn transaction(&self, name: &str) -> Producer {
        let id = format!("{}-{name}", self.name);
        let properties = [("transactional.id", id.as_str()), ("transaction.timeout.ms", "600000")];
        let producer = self.cluster.node.producer(&properties).await;
        producer.init_transactions().await.unwrap();
        producer.begin_transaction().unwrap();
        producer
    }

    /// Writes one record, by default with a unique key, and returns its ID.
    pub(super) async fn send(&self, producer: &Producer, partition: i32, key: Option<i32>, will_commit: bool) -> i32 {
        let id = self.history.borrow().last + 1;
        self.history.borrow_mut().last = id;
        self.history.borrow_mut().committed.extend(will_commit.then_some(id));
        let encode = |schema_id: i32, id: i32| {
            let mut bytes = [&[0][..], &schema_id.to_be_bytes()].concat();
            varint::write_unsigned(&mut bytes, id as u64 * 2);
            [bytes, vec![0]].concat()
        };
        let (key, value) = (encode(1, key.unwrap_or(id)), encode(self.schema_id.get(), id));
        let record =
            ProducerRecord { key: Some(&key), partition: Some(partition), ..ProducerRecord::new(&self.topic, &value) };
        producer.send(record).await.unwrap().wait().await.unwrap();
        id
    }
}
