//! Results that may be incomplete or misread have a warning or the right value, in every interface.

use ottla_env::net::TcpStream;
use ottla_records::load::Loader;

use super::*;

impl Platform {
    fn shell(&self, statements: &str) -> String {
        let ran = ottla(["sql", &format!("http://{}", self.sql), "-e", statements]);
        ran.stdout + &ran.stderr
    }

    /// The frames of `/ws/query`, up to the message that ends the result.
    async fn websocket(&self, request: &Value) -> String {
        self.websocket_until("", request, "{\"error\"").await
    }

    /// The frames of `/ws/query`, up to the message that begins with `last`.
    async fn websocket_until(&self, parameters: &str, request: &Value, last: &str) -> String {
        let head = format!(
            "GET /ws/query?{parameters}request={} HTTP/1.1\r\nHost: localhost\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\
             Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n\r\n",
            path_segment(&request.to_string())
        );
        let stream = TcpStream::connect(self.sql).await.unwrap();
        stream.write_all(head.as_bytes()).await.unwrap();
        let (mut received, mut piece) = (String::new(), vec![0; 1 << 12]);
        while !received.split_once(last).is_some_and(|(_, rest)| rest.contains('}')) {
            let count = stream.read(&mut piece).await.unwrap();
            assert!(count > 0, "{received}");
            received += &String::from_utf8_lossy(&piece[..count]);
        }
        received
    }
}

#[test]
fn a_hit_names_its_scope_if_newer_records_can_have_another_subject() {
    with_platform(&[], async |mut platform| {
        let other = platform.schema("other", "AVRO", r#"{"type":"string","origin":"other"}"#).await;
        let own = [&platform.schema("typed-key", "AVRO", "\"string\"").await[..], b"\x02a"].concat();
        for (topic, key, is_uncertain) in [("typed", &own[..], true), ("mixed", b"a", true), ("plain", b"a", false)] {
            platform.topic_with(topic, key).await;
            if is_uncertain {
                platform.append(topic, &[&other[..], b"\x02a"].concat(), b"newer").await;
            }
            let answers = platform.answers(topic, "a").await;
            for (interface, answer) in answers.iter().filter(|(name, _)| !["Rust", "REST"].contains(name)) {
                assert!(answer.contains(if topic == "typed" { "newer" } else { FOUND }), "{interface}: {answer}");
                assert_eq!(answer.contains("several forms"), topic == "mixed", "{topic}, {interface}: {answer}");
                assert_eq!(answer.contains("searched"), is_uncertain, "{topic}, {interface}: {answer}");
            }
        }
        for path in ["plain/keys?key=b", "plain/keys?prefix=b", "plain/keys/b", "mixed/keys/a"] {
            let answer = get(platform.rest, &format!("/topics/{path}")).await;
            assert!(format!("{answer:?}").contains("Only keys without a schema"), "{answer:?}");
        }
        platform.node.fill("mixed", 100, 1).await;
        platform.append("mixed", b"b", b"").await;
        let page = get(address(&platform.node).unwrap(), "/api/topics/mixed/records?key=a").await.body;
        assert!(page.contains(FOUND) && page.contains("another subject"), "{page}");
    });
}

#[test]
fn push_queries_report_full_collections() {
    const FULL: &str = "COLLECT_LIST omitted";
    with_platform(&[], async |platform| {
        platform
            .shell("CREATE STREAM s (k STRING KEY, v INT) WITH (KAFKA_TOPIC='s', VALUE_FORMAT='JSON', PARTITIONS=1);");
        platform.shell(&"INSERT INTO s VALUES ('a', 1);".repeat(4));
        let set = json!({
            "auto.offset.reset": "earliest", "cache.max.bytes.buffering": "0", "ksql.functions.collect_list.limit": "2",
        });
        let properties = set.as_object().unwrap().iter();
        let sets: String = properties.map(|(name, value)| format!("SET '{name}'={value};").replace('"', "'")).collect();
        let collect = "SELECT k, COLLECT_LIST(v) AS l FROM s GROUP BY k EMIT CHANGES";
        let select = format!("{collect} LIMIT 4;");
        let request = json!({ "ksql": select, "streamsProperties": set });
        let console = json!({ "statement": select, "set": set });
        let (attached, separate) = (r#"]},"warnings":[""#, "\n{\"warnings\":[\"");
        for (answer, form) in [
            (post(platform.sql, "/query", &request).await.body, attached),
            (platform.websocket(&request).await, attached),
            (post(platform.sql, "/query-stream?warnings=true", &request).await.body, separate),
            (post(address(&platform.node).unwrap(), "/api/sql/rows", &console).await.body, separate),
            (platform.shell(&format!("{sets}{select}")), "WARNING: "),
        ] {
            assert!(answer.matches(FULL).count() == 1 && answer.contains(form), "{answer}");
        }
        let rows = post(platform.sql, "/query-stream", &request).await.body;
        assert!(
            rows.matches(r#"["a",[1"#).count() == 4 && !rows.contains(FULL),
            "ksqlDB's clients expect rows: {rows}"
        );
        let of_table =
            platform.shell(&format!("{sets}CREATE TABLE t AS {collect}; SELECT * FROM t EMIT CHANGES LIMIT 4;"));
        assert!(of_table.contains("WARNING: CTAS_T") && of_table.contains(FULL), "{of_table}");
        let filtered =
            json!({ "ksql": collect.replace("EMIT", "HAVING COUNT(*) > 9 EMIT") + ";", "streamsProperties": set });
        let frames = platform.websocket_until("warnings=true&", &filtered, "{\"warnings\"").await;
        assert!(frames.contains(FULL) && !frames.contains("\"row\""), "{frames}");
    });
}

#[test]
fn setting_a_property_without_an_effect_is_reported() {
    with_platform(&[], async |platform| {
        let set = "SET 'ksql.json_sr.converter.deserializer.enabled'='false';";
        let shown = platform.shell(set);
        assert!(shown.contains("enabled' has no effect") && !shown.contains("changed"), "{shown}");
        assert!(platform.shell("SET 'auto.offset.reset'='earliest';").contains("changed"));
        for statements in [set.to_owned(), format!("{set} SHOW STREAMS;"), set.replace("SET", "ALTER SYSTEM")] {
            let answer = post(platform.sql, "/ksql", &json!({ "ksql": statements })).await;
            assert!(
                answer.body.contains("has no effect") && answer.json().as_array().unwrap().len() == 1,
                "{answer:?}"
            );
        }
    });
}

#[test]
fn an_insert_returns_the_warnings_of_its_converter() {
    with_platform(&[], async |platform| {
        platform.shell("CREATE STREAM s (a INT, b INT) WITH (KAFKA_TOPIC='s', VALUE_FORMAT='PROTOBUF', PARTITIONS=1);");
        let run = async |text: &str| post(platform.sql, "/ksql", &json!({ "ksql": text })).await.json();
        let insert = "INSERT INTO s VALUES (1, NULL);";
        let answer = run(&insert.repeat(2)).await;
        assert!(answer[0]["code"] == "null_written_as_zero" && answer[0]["count"] == 2, "{answer}");
        assert!(platform.shell(insert).contains("NULL as zero"));
        assert_eq!(run("INSERT INTO s VALUES (1, 2);").await, json!([]));
        let rows = [r#"{"target":"s"}"#, r#"{"a":1,"b":2}"#, r#"{"a":1}"#, r#"{"a":2}"#, r#"{"b":1}"#].join("\n");
        let body = crate::support::http::ask(platform.sql, "POST /inserts-stream", &[], &rows).await.body;
        let acks = body.lines().filter(|line| line.starts_with('{')).map(|line| serde_json::from_str(line).unwrap());
        let acks = acks.map(|ack: Value| json!([ack["seq"], ack["status"], ack["diagnostics"][0]["code"]]));
        let code = "null_written_as_zero";
        let expected = json!([[0, "ok", null], [1, "ok", code], [2, "ok", null], [3, "ok", code]]);
        assert_eq!(Value::from_iter(acks), expected, "{body}");
    });
}

#[test]
fn a_stale_schema_header_is_ignored_when_records_are_shown_searched_and_saved() {
    with_platform(&[], async |platform| {
        let own = platform.schema("own", "AVRO", &record("R", &[("n", json!("int"))]).to_string()).await;
        let fields = ["a", "b", "c", "d", "e", "f", "n"].map(|name| (name, json!("int")));
        let wide = platform.schema("wide", "AVRO", &record("W", &fields).to_string()).await;
        let text = platform.schema("text", "JSON", "{}").await;
        // The last value only looks as if it had a prefix.
        let (prefixed, bare, unknown) =
            ([&own[..], &[84]].concat(), [&own[..], &[2, 84]].concat(), vec![0, 0, 0, 9, 9]);
        platform.node.create("t", &[]).await;
        for (header, value) in
            [(&own, &prefixed), (&wide, &prefixed), (&text, &prefixed), (&unknown, &prefixed), (&wide, &bare)]
        {
            let headers = [("__value_schema_id", Some(&header[..]))];
            platform
                .node
                .produce(ProducerRecord { headers: &headers, ..ProducerRecord::new("t", &value[..]) })
                .await
                .unwrap();
        }
        let decoder = platform.records.decoder();
        for record in platform.read("t", 1).await.concat() {
            let line = decoder.saved_line(&record).await;
            assert!(line.contains(r#""n":42"#), "{line}");
            let loaded = Loader::new(decoder.clone(), false).read(line.as_bytes()).await.unwrap();
            assert_eq!(loaded.record.value.as_deref(), record.value.as_deref());
        }
        let page = get(address(&platform.node).unwrap(), "/api/topics/t/records?q=42").await.json();
        assert_eq!(page["records"].as_array().unwrap().len(), 5, "{page}");
    });
}

#[test]
fn decimals_are_read_with_the_scale_of_their_writer() {
    with_platform(&[], async |platform| {
        platform.node.create("d", &[]).await;
        for (key, scale) in [("a", 1), ("b", 3), ("c", 2)] {
            let decimal = json!({ "type": "bytes", "logicalType": "decimal", "precision": 9, "scale": scale });
            let prefix = platform.schema("d-value", "AVRO", &record("R", &[("n", decimal)]).to_string()).await;
            platform.append("d", key.as_bytes(), &[&prefix[..], &[2, 125]].concat()).await;
        }
        let cases = [("d WHERE key = 'a'", "12.5"), ("d WHERE key = 'b'", "0.125"), ("d b", "0.125")];
        platform.assert_outputs(&cases).await;
    });
}

#[test]
fn a_decimal_key_is_found_after_its_scale_was_reduced() {
    with_platform(&[], async |platform| {
        platform.node.create("d", &[]).await;
        for (value, scale) in [("hundredths", 2), ("tenths", 1)] {
            let decimal = json!({ "type": "bytes", "logicalType": "decimal", "precision": 9, "scale": scale });
            let prefix = platform.schema("d-key", "AVRO", &record("R", &[("id", decimal)]).to_string()).await;
            platform.append("d", &[&prefix[..], &[2, 125]].concat(), value.as_bytes()).await;
        }
        let cases = [
            (r#"d {"id":1.25}"#, "hundredths"),
            (r#"d {"id":12.5}"#, "tenths"),
            ("d WHERE key = STRUCT(id := 1.25)", "would lose digits"),
        ];
        platform.assert_outputs(&cases).await;
    });
}
