//! Statements, schemas and records that are built to cost memory.

use serde_json::{Value as Json, json};

use crate::server::scans::{SKIP, check, response};
use crate::server::support::{Node, Rest, Sql, with_node, with_runtime};

/// Bytes of each column of a row; 0 for null.
fn lengths(row: &Json) -> Vec<usize> {
    row.as_array().unwrap().iter().map(|column| column.as_str().map_or(0, str::len)).collect()
}

#[test]
fn the_columns_of_a_row_have_one_budget() {
    with_node(async |cluster| {
        let sql = cluster.sql(&[]).await;
        let table =
            "CREATE SOURCE TABLE t (k STRING PRIMARY KEY, v STRING) WITH (KAFKA_TOPIC='t', VALUE_FORMAT='JSON');
            CREATE STREAM s (a STRING, b STRING, n ARRAY<INT>) WITH (KAFKA_TOPIC='s', VALUE_FORMAT='JSON', PARTITIONS=1);";
        cluster.create("t", 1).await;
        cluster.produce("t", &[("k", json!({ "v": "v" }).to_string())]).await;
        sql.execute(table).await;
        sql.has("SELECT v FROM t WHERE k = 'k';", &[json!(["v"])]).await;

        // Each column makes 40 MB, and keeps one byte of it.
        let costly = "SUBSTRING(REPLACE(RPAD('x', 1000, 'x'), 'x', RPAD('y', 40000, 'y')), 1, 1)";
        let both = format!("{costly} AS a, {} AS b FROM t", costly.replacen("'x'", "v", 1));
        check(&sql, json!({}), &[(&format!("{both} WHERE k = 'k'"), "more than 67108864 bytes")]).await;
        let pushed = sql.rows(&format!("SELECT {both} EMIT CHANGES LIMIT 1;")).await;
        assert_eq!(lengths(&pushed[0]), [1, 0]);
        let refusal = sql.ksql(&format!("INSERT INTO s (a, b) VALUES ({costly}, {costly});")).await.unwrap_err();
        assert!(refusal["message"].as_str().unwrap().contains("more than 67108864 bytes"), "{refusal}");

        // A column that is named again shares its memory until the row is written.
        cluster.produce("s", &[("k", json!({ "n": vec![0; 25_000] }).to_string())]).await;
        let fitting = 1 + (64 << 20) / (25_000 * size_of::<ottla_sql::value::Value>());
        let copies: Vec<String> = (0..fitting + 10).map(|copy| format!("n AS n{copy}")).collect();
        let more = Vec::from_iter((0..5 * fitting).map(|copy| format!("n AS n{copy}"))).join(", ");
        let body = response(&sql, &format!("{more} FROM s"), &json!({})).await;
        assert!(body.contains("more than 268435456 bytes") || body.contains("needs more memory"), "{body:.9000}");
        let row = &sql.rows(&format!("SELECT {} FROM s EMIT CHANGES LIMIT 1;", copies.join(", "))).await[0];
        let copies = row.as_array().unwrap().iter().filter(|column| !column.is_null()).count();
        assert_eq!(copies, fitting);
        sql.server.stop().await;
    });
}

#[test]
fn a_record_of_empty_objects_for_a_wide_struct_is_not_read() {
    with_node(async |cluster| {
        let sql = cluster.sql(&[]).await;
        let fields: Vec<String> = (0..1_000).map(|field| format!("f{field} INT")).collect();
        let with = "KAFKA_TOPIC='s', VALUE_FORMAT='JSON', PARTITIONS=1";
        sql.execute(&format!("CREATE STREAM s (a ARRAY<STRUCT<{}>>) WITH ({with});", fields.join(", "))).await;
        let record = |objects: usize| ("k", json!({ "a": vec![json!({}); objects] }).to_string());
        cluster.produce("s", &[record(300_000), record(3)]).await;
        check(&sql, json!({}), &[("ARRAY_LENGTH(a) FROM s", "more than 67108864 bytes")]).await;
        check(&sql, json!({ SKIP: true }), &[("ARRAY_LENGTH(a) FROM s", "[3]")]).await;
        sql.server.stop().await;
    });
}

#[test]
fn a_response_has_no_row_whose_keys_double_their_escapes_sixty_times() {
    with_node(async |cluster| {
        let sql = cluster.sql(&[]).await;
        sql.execute("CREATE STREAM s (a INT) WITH (KAFKA_TOPIC='s', VALUE_FORMAT='JSON', PARTITIONS=1);").await;
        cluster.produce("s", &[("k", json!({ "a": 1 }).to_string())]).await;
        let select = |levels| format!("SELECT {}a{} FROM s;", "MAP(".repeat(levels), " := a)".repeat(levels));
        assert_eq!(sql.rows(&select(2)).await, [json!([{ r#"{"1":1}"#: 1 }])]);
        let (_, answer) = sql.post("/query-stream", &json!({ "sql": select(60) }), "application/json").await;
        assert!(answer.contains("The row would have more than 1073741824 bytes of JSON"), "{answer}");
        sql.server.stop().await;
    });
}

#[test]
fn the_expressions_of_a_termination_have_one_budget() {
    with_node(async |cluster| {
        let sql = cluster.sql(&[]).await;
        let body = json!({ "deleteTopicList": vec![r"\w{150}"; 400] });
        let (status, answer) = sql.post("/ksql/terminate", &body, "application/json").await;
        assert!(status == 400 && answer.contains("exceeds size limit of 67108864"), "{status} {answer}");
        sql.server.stop().await;
    });
}

/// Texts with the numbers below `count`, between commas.
fn list(count: usize, text: impl Fn(usize) -> String) -> String {
    (0..count).map(text).collect::<Vec<_>>().join(",")
}

fn create(name: &str, columns: &str, format: &str) -> String {
    format!("CREATE STREAM {name} {columns} WITH (KAFKA_TOPIC='{name}', PARTITIONS=1, VALUE_FORMAT='{format}');")
}

async fn refuses(sql: &Sql, statements: &str, cause: &str) {
    let refusal = sql.ksql(statements).await.map(drop).expect_err(cause);
    let message = refusal["message"].as_str().unwrap();
    assert!(message.contains(cause), "{cause}: {message:.300}");
}

#[test]
fn short_statements_with_huge_types_or_plans_are_refused() {
    with_node(async |cluster| {
        let sql = cluster.sql(&[]).await;
        let (long, columns) = ("a".repeat(200_000), list(1_000, |column| format!("c{column} INT")));
        sql.execute(&create("s", &format!("(a ARRAY<INT>, w STRUCT<{columns}>, {columns})"), "JSON")).await;
        sql.execute(&create("u", "(k INT)", "JSON")).await;
        sql.execute(&format!("CREATE TYPE named AS STRUCT<{long} INT>;")).await;
        let wrapped =
            |times, body: &str| (0..times).fold("a".to_owned(), |inner, _| format!("TRANSFORM({inner}, x => {body})"));
        let explain = |columns: &str, from: &str| format!("EXPLAIN SELECT {columns} FROM {from} EMIT CHANGES;");
        let deeper = format!("{}x{}", "ARRAY[".repeat(30), "]".repeat(30));
        let structs = format!("({long} STRUCT<{}>)", list(200, |field| format!("f{field} STRUCT<x INT>")));
        let defines: String = (0..99).map(|variable| format!("DEFINE v{variable}='${{long}}';")).collect();
        for (statements, cause) in [
            (explain(&wrapped(32, "STRUCT(a := x, b := x)"), "s"), "too large or too deep"),
            (explain(&wrapped(10, &deeper), "s"), "too large or too deep"),
            (explain(&list(20_000, |_| "*".to_owned()), "s"), "wildcards in the query"),
            (explain(&list(500, |column| format!("w AS w{column}")), "s"), "combined size"),
            (explain("*", &format!("s {long} JOIN u WITHIN 1 HOUR ON c0 = k")), "length of its aliases"),
            (
                create("t", &format!("({})", list(100, |column| format!("c{column} named"))), "JSON"),
                "types in the SQL text",
            ),
            (format!("DEFINE long='{long}'; {defines}"), "variables of a request"),
        ] {
            refuses(&sql, &statements, cause).await;
        }
        refuses(
            &sql,
            &format!("DEFINE long='{long}'; {}", "EXPLAIN SELECT '${long}' FROM u EMIT CHANGES;".repeat(99)),
            "responses to",
        )
        .await;
        sql.server.stop().await;

        let sql = cluster.sql(&[("ksql.service.id", "avro"), ("ksql.schema.registry.url", "http://127.0.0.1:1")]).await;
        refuses(&sql, &create("t", &structs, "AVRO"), "too long for this number of structs").await;
        sql.server.stop().await;
    });
}

#[test]
fn a_row_whose_field_names_make_gigabytes_is_an_error() {
    with_node(async |cluster| {
        let sql = cluster.sql(&[]).await;
        sql.execute(&create("s", &format!("(a ARRAY<STRUCT<{} INT>>)", "a".repeat(300_000)), "JSON")).await;
        cluster.produce("s", &[("k", json!({ "a": vec![json!({}); 20_000] }).to_string())]).await;
        cluster.produce("s", &[("k", json!({ "a": [] }).to_string())]).await;
        let rows = sql.rows("SELECT * FROM s;").await;
        assert_eq!(rows.len(), 1, "no row follows the error");
        assert!(rows[0]["message"].as_str().unwrap().contains("The row would have more than"), "{}", rows[0]);
        sql.server.stop().await;
    });
}

#[test]
fn schemas_of_the_registry_that_grow_when_they_are_read_are_refused() {
    with_runtime(async || {
        let node = Node::start().await;
        let url = node.server.registry().await;
        let (registry, sql) = (Rest::new(&url), node.cluster.sql(&[("ksql.schema.registry.url", &url)]).await);
        let register = async |topic: &str, language: &str, schema: String| {
            let body = json!({ "schemaType": language, "schema": schema }).to_string();
            let (status, answer) =
                registry.post(&format!("/subjects/{topic}-value/versions"), &body, "application/json").await;
            assert_eq!(status, 200, "{answer:.300}");
        };
        let long = "a".repeat(300_000);
        let record = |name: &str, fields: &str| format!(r#"{{"type":"record","name":"{name}","fields":[{fields}]}}"#);
        let wide = record("W", &format!(r#"{{"name":"s","type":"string","default":"{long}"}}"#));
        let noted = record("W", &format!(r#"{{"name":"s","type":"string","connect.parameters":{{"k":"{long}"}}}}"#));
        let uses = list(1_000, |field| format!(r#"{{"name":"f{field}","type":"W"}}"#));
        let defaults = list(1_000, |_| "{}".to_owned());
        let filled = format!(r#"{{"name":"a","type":{{"type":"array","items":{wide}}},"default":[{defaults}]}}"#);
        let messages: String = (1..1_000).map(|field| format!("W f{field} = {field};")).collect();
        let properties = list(1_000, |field| format!(r##""p{field}":{{"$ref":"#/definitions/w"}}"##));
        let definition = format!(r#"{{"w":{{"type":"object","properties":{{"{long}":{{"type":"string"}}}}}}}}"#);
        for (topic, language, format, schema) in [
            ("used", "AVRO", "AVRO", record("R", &format!(r#"{{"name":"w","type":{wide}}},{uses}"#))),
            ("noted", "AVRO", "AVRO", record("R", &format!(r#"{{"name":"w","type":{noted}}},{uses}"#))),
            (
                "renamed",
                "PROTOBUF",
                "PROTOBUF",
                format!(
                    r#"syntax = "proto3"; message M {{ {messages} message W {{ int32 a = 1 [json_name = "{long}"]; }} }}"#
                ),
            ),
            ("filled", "AVRO", "AVRO", record("R", &filled)),
            (
                "proto",
                "PROTOBUF",
                "PROTOBUF",
                format!(r#"syntax = "proto3"; message M {{ {messages} message W {{ int32 {long} = 1; }} }}"#),
            ),
            (
                "json",
                "JSON",
                "JSON_SR",
                format!(r#"{{"type":"object","definitions":{definition},"properties":{{{properties}}}}}"#),
            ),
        ] {
            register(topic, language, schema).await;
            refuses(&sql, &create(topic, "", format), "the schema is too large").await;
        }
        // The members of a long chain of `allOf` are found without a recursion.
        let links = list(15_000, |link| format!(r##""{link}":{{"allOf":[{{"$ref":"#/definitions/{}"}}]}}"##, link + 1));
        let last = r#""15000":{"type":"object","properties":{"x":{"type":"string"}}}"#;
        let root = r##""type":"object","properties":{"a":{"$ref":"#/definitions/0"}}"##;
        register("chain", "JSON", format!(r#"{{{root},"definitions":{{{links},{last}}}}}"#)).await;
        sql.execute(&create("chain", "", "JSON_SR")).await;
        sql.server.stop().await;
    });
}
