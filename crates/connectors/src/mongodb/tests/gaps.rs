//! A source whose offset is no longer in the oplog, with a mock server.

use ottla_env::diagnostic::Diagnostics;
use ottla_env::net::{TcpListener, TcpStream};
use ottla_env::polling::TEST_TIMEOUT;
use ottla_env::{task, time};
use ottla_schemas::json::Json;

use super::*;

const HELLO: &str = "{ok: 1, ismaster: true, isWritablePrimary: true, minWireVersion: 0, maxWireVersion: 21, \
    maxBsonObjectSize: 16777216, maxMessageSizeBytes: 48000000}";
const HISTORY_LOST: &str = "{ok: 0, code: 286, codeName: 'ChangeStreamHistoryLost', errmsg: 'not in the oplog'}";
const EMPTY_STREAM: &str = r#"{"ok": 1, "cursor": {"id": {"$numberLong": "0"}, "ns": "shop.orders", "firstBatch": [],
    "postBatchResumeToken": {"_data": "latest"}}}"#;

/// Refuses to resume after the token `expired`, and opens any other stream at the token `latest`.
async fn serve(stream: TcpStream) -> std::io::Result<()> {
    loop {
        let mut header = [0; 8];
        stream.read_exact(&mut header).await?;
        let mut request = vec![0; u32::from_le_bytes(header[..4].try_into().unwrap()) as usize - 8];
        stream.read_exact(&mut request).await?;
        let reply = match String::from_utf8_lossy(&request) {
            request if request.contains("expired") => HISTORY_LOST,
            request if request.contains("$changeStream") => EMPTY_STREAM,
            _ => HELLO,
        };
        let reply = Document::from_json(reply).unwrap().to_bytes().unwrap();
        let id = u32::from_le_bytes(header[4..].try_into().unwrap());
        let header = [21 + reply.len() as u32, 1, id, 2_013, 0].map(u32::to_le_bytes).concat();
        stream.write_all(&[&header[..], &[0], &reply].concat()).await?;
    }
}

#[test]
fn a_gap_is_reported_to_the_task_that_skips_it() {
    Runtime::new(2).unwrap().block_on(async {
        let listener = TcpListener::bind("127.0.0.1:0".parse().unwrap()).await.unwrap();
        let uri = format!("mongodb://{}/?serverSelectionTimeoutMS=300000", listener.local_addr().unwrap());
        task::spawn("mock", async move {
            while let Ok((stream, _)) = listener.accept().await {
                task::spawn("mock-connection", serve(stream));
            }
        });
        for (token, expected) in [("recent", &[][..]), ("expired", &["changes_missing"][..])] {
            let properties = [("connection.uri", uri.as_str()), ("database", "shop"), ("errors.tolerance", "all")];
            let config = Config::from(properties);
            let offset = [("_id".to_owned(), Json::String(format!(r#"{{"_data": "{token}"}}"#)))].into();
            let mut task = Mongo::Source.source_task(config, Arc::new(Stored(Some(offset)))).unwrap();
            let reported = Diagnostics::default();
            let position = reported.scope(async { while task.poll().await.unwrap().is_empty() {} });
            time::timeout(TEST_TIMEOUT, position).await.unwrap();
            assert_eq!(Vec::from_iter(reported.list().iter().map(|entry| &*entry.code)), expected);
            task.stop().await;
        }
    });
}
