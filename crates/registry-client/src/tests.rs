use ottla_env::net::TcpListener;
use ottla_env::task::{self, Runtime};

use super::*;

/// A registry with these answers by request line. An answer can start with a status line.
async fn serve(answers: &'static [(&'static str, &'static str)]) -> String {
    serve_or(answers, r#"{"error_code":40403}"#).await
}

/// As [`serve`]. Other requests get status 404 with the body `missing`.
async fn serve_or(answers: &'static [(&'static str, &'static str)], missing: &'static str) -> String {
    let socket = TcpListener::bind("127.0.0.1:0".parse().unwrap()).await.unwrap();
    let url = format!("http://{}", socket.local_addr().unwrap());
    task::spawn("registry", async move {
        while let Ok((stream, _)) = socket.accept().await {
            let mut request = vec![0; 4096];
            let n = stream.read(&mut request).await.unwrap();
            let request = String::from_utf8_lossy(&request[..n]).into_owned();
            let found = answers.iter().find(|(line, _)| request.starts_with(&format!("{line} HTTP/1.1\r\n")));
            let (status, body) = found.map_or(("404 Not Found", missing), |(_, body)| ("200 OK", body));
            let (status, body) = body.split_once("\r\n").unwrap_or((status, body));
            stream.write_all(format!("HTTP/1.1 {status}\r\n\r\n{body}").as_bytes()).await.unwrap();
        }
    });
    url
}

#[test]
fn schemas_come_with_those_to_which_they_refer() {
    Runtime::new(1).unwrap().block_on(async {
        let url = serve(&[
            ("POST /subjects/a%2Fb-value/versions", r#"{"id":7}"#),
            ("POST /subjects/c/versions", r#"{"id":9}"#),
            ("POST /subjects/a%2Fb-value", r#"{"id":8,"subject":"a/b-value"}"#),
            (
                "GET /schemas/ids/7",
                r#"{"schema":"top","schemaType":"PROTOBUF","references":[{"name":"x","subject":"x","version":1},{"name":"y","subject":"y","version":2}]}"#,
            ),
            ("GET /subjects/x/versions/1?deleted=true", r#"{"schema":"X","references":[{"name":"y","subject":"y","version":2}]}"#),
            ("GET /subjects/y/versions/2?deleted=true", r#"{"schema":"Y"}"#),
            ("DELETE /subjects/a%2Fb-value", "[1,2]"),
            ("GET /schemas/ids/7/versions", r#"[{"subject":"a/b-value","version":3},{"subject":"c","version":1}]"#),
            ("GET /schemas/guids/ab-cd/ids", r#"[{"context":".staging","id":1},{"context":".","id":7}]"#),
            ("GET /schemas/ids/8", r#"{"schema":"{\"type\":\"record\",\"name\":\"a.Order\",\"fields\":[]}"}"#),
            ("GET /schemas/ids/10", r#"{"schema":"\"int\""}"#),
        ])
        .await;
        let config = Config([("schema.registry.url".to_owned(), url)].into());
        let registry = Registry::new(&config, Retry::NEVER).unwrap();
        assert_eq!(registry.id_of("a/b-value", SchemaType::Avro, "s", true).await.unwrap(), 7);
        assert_eq!(registry.id_of("a/b-value", SchemaType::Avro, "t", false).await.unwrap(), 8);
        let (schema_type, text, imports) = registry.schema(7).await.unwrap().unwrap();
        assert_eq!((schema_type, text.as_str()), (SchemaType::Protobuf, "top"));
        let import = |name: &str, text: &str| Import { name: name.to_owned(), text: text.to_owned() };
        assert_eq!(imports, [import("y", "Y"), import("x", "X")]);
        assert_eq!(registry.schema(9).await, Ok(None));
        assert_eq!(registry.latest("c").await, Ok(None));
        assert_eq!(registry.register_again("c", 7).await, Ok(9));
        assert!(registry.register_again("d", 7).await.unwrap_err().to_string().contains("404"));
        assert_eq!(registry.ids.entry_count(), 2);
        assert_eq!(registry.delete("a/b-value").await, Ok(()));
        assert_eq!(registry.ids.entry_count(), 0, "the subject does not have these schemas any more");
        assert_eq!(registry.delete("unknown").await, Ok(()));
        assert_eq!(registry.version_with("a/b-value", 7).await, Ok(Some(3)));
        assert_eq!(registry.subjects_with(7).await, Ok(Some(vec!["a/b-value".to_owned(), "c".to_owned()])));
        assert_eq!((registry.subjects_with(9).await, registry.id_with_guid("no").await), (Ok(None), Ok(None)));
        assert_eq!(registry.id_with_guid("ab-cd").await, Ok(Some(7)));
        assert_eq!(registry.record_name(8).await, Ok(Some("a.Order".to_owned())));
        assert_eq!(registry.record_name(10).await, Ok(None));
    });
}

#[test]
fn a_cached_id_outlives_an_outage_but_not_its_subject() {
    Runtime::new(1).unwrap().block_on(async {
        let config = |url| Config([("schema.registry.url".to_owned(), url)].into());
        let url = serve(&[("POST /subjects/s/versions", r#"{"id":1}"#)]).await;
        let mut registry = Registry::new(&config(url), Retry::NEVER).unwrap();
        assert_eq!(registry.id_of("s", SchemaType::Avro, "a", true).await, Ok(1));
        registry.servers.clear();
        assert_eq!(registry.id_of("s", SchemaType::Avro, "a", true).await, Ok(1));
        assert!(registry.recent_versions("s").await.is_err());
        let url = serve(&[("POST /subjects/s/versions", r#"{"id":2}"#)]).await;
        registry.servers.push(HttpClient::new(&url, None).unwrap());
        assert_eq!(registry.id_of("s", SchemaType::Avro, "a", true).await, Ok(2));
    });
}

#[test]
fn no_version_is_registered_after_one_with_a_rule_that_changes_data() {
    Runtime::new(1).unwrap().block_on(async {
        let latest = r#"{"id":1,"schema":"a","ruleSet":{"domainRules":[{"name":"pii","type":"ENCRYPT"}]}}"#;
        let url = serve(
            vec![("GET /subjects/s/versions/latest", latest), ("POST /subjects/s/versions", r#"{"id":2}"#)].leak(),
        )
        .await;
        let registry = Registry::new(&Config([("schema.registry.url".to_owned(), url)].into()), Retry::NEVER).unwrap();
        assert!(registry.id_of("s", SchemaType::Avro, "b", true).await.unwrap_err().message.contains("pii (ENCRYPT)"));
    });
}

#[test]
fn an_incomplete_list_of_versions_says_so() {
    Runtime::new(1).unwrap().block_on(async {
        let url = serve(&[
            ("GET /subjects/s/versions?deleted=true", "[1,2,3]"),
            ("GET /subjects/s/versions/2?deleted=true", r#"{"id":12,"schema":"b"}"#),
            ("GET /subjects/s/versions/3?deleted=true", r#"{"id":13,"schema":"c"}"#),
        ])
        .await;
        let registry = Registry::new(&Config([("schema.registry.url".to_owned(), url)].into()), Retry::NEVER).unwrap();
        let versions = registry.recent_versions("s").await.unwrap();
        assert_eq!(Vec::from_iter(versions.schemas.iter().map(|(id, _)| *id)), [13, 12]);
        assert_eq!(versions.omission.as_deref(), Some("only the latest 2 versions are searched"));
    });
}

/// A client of a registry with these answers by request line.
async fn client_of(answers: impl IntoIterator<Item = (String, serde_json::Value)>) -> Registry {
    let answers = answers.into_iter().map(|(line, body)| (&*line.leak(), &*body.to_string().leak()));
    let url = serve(Vec::from_iter(answers).leak()).await;
    Registry::new(&Config([("schema.registry.url".to_owned(), url)].into()), Retry::NEVER).unwrap()
}

#[test]
fn evicted_ids_and_schemas_are_requested_again() {
    Runtime::new(1).unwrap().block_on(async {
        let text = |id: i32| json!({ "type": "fixed", "name": "F", "size": id }).to_string();
        let answers = |id: i32| {
            [
                (format!("POST /subjects/{id}/versions"), json!({ "id": id })),
                (format!("GET /schemas/ids/{id}"), json!({ "schema": text(id) })),
                (format!("GET /subjects/{id}-key/versions?deleted=true"), json!([1])),
                (format!("GET /subjects/{id}-key/versions/1?deleted=true"), json!({ "id": id, "schema": text(id) })),
            ]
        };
        let registry = client_of((1..=20).flat_map(answers)).await;
        for id in (1..=20).chain(1..=20) {
            assert_eq!(registry.id_of(&id.to_string(), SchemaType::Avro, &text(id), true).await, Ok(id));
            assert_eq!(registry.schema(id).await.unwrap().unwrap().1, text(id));
            let keys = format!("{:?}", registry.key_schemas(&id.to_string()).await.unwrap());
            assert!(keys.contains(&format!("versions: [({id},")), "{keys}");
        }
        let counts = [registry.ids.entry_count(), registry.schemas.entry_count(), registry.keys.entry_count()];
        assert!(counts.iter().all(|count| (1..20).contains(count)), "{counts:?}");
    });
}

#[test]
fn versions_beyond_the_memory_limit_are_reported() {
    Runtime::new(1).unwrap().block_on(async {
        let schema = json!({ "type": "enum", "name": "E", "symbols": ["A"], "doc": "x".repeat(MAX_KNOWN) }).to_string();
        let registry = client_of([
            ("GET /subjects/t-key/versions?deleted=true".to_owned(), json!([1, 2])),
            ("GET /subjects/t-key/versions/2?deleted=true".to_owned(), json!({ "id": 2, "schema": schema })),
        ])
        .await;
        let versions = registry.recent_versions("t-key").await.unwrap();
        assert_eq!((versions.schemas.len(), versions.omission.is_some()), (1, true));
        assert!(registry.key_schemas("t").await.unwrap_err().message.contains("too many versions"));
    });
}

#[test]
fn a_404_without_an_error_code_of_the_registry_is_an_outage() {
    Runtime::new(1).unwrap().block_on(async {
        let client =
            |url| Registry::new(&Config([("schema.registry.url".to_owned(), url)].into()), Retry::NEVER).unwrap();
        for body in ["", "404 page not found", "<h1>40403</h1>", r#"{"message":"no route"}"#, "[40403]"] {
            let proxy = serve_or(&[], body).await;
            let registry = client(proxy.clone());
            assert!(registry.schema(1).await.unwrap_err().message.contains("proxy") && registry.is_down(), "{body}");
            assert!(registry.latest("s").await.is_err() && registry.recent_versions("s").await.is_err());
            assert!(registry.check_rules(SchemaId::Id(1).into()).await.is_err() && registry.delete("s").await.is_err());
            assert!(registry.schema_with_guid("a").await.is_err() && registry.key_schemas("t").await.is_err());
            assert!(registry.id_of("s", SchemaType::Avro, "a", false).await.is_err() && registry.is_down());
            assert_eq!(registry.is_current("s", 1, None).await, None);
            let second = serve(&[("GET /schemas/ids/1", r#"{"schema":"a"}"#)]).await;
            assert!(client(format!("{proxy},{second}")).schema(1).await.unwrap().is_some());
        }
        for code in 40401..=40404 {
            let registry = client(serve_or(&[], json!({ "error_code": code }).to_string().leak()).await);
            assert_eq!((registry.latest("s").await, registry.delete("s").await), (Ok(None), Ok(())));
            assert!(registry.id_of("s", SchemaType::Avro, "a", false).await.is_err() && !registry.is_down());
        }
        let unknown_route = client(serve_or(&[], r#"{"error_code":404}"#).await);
        assert!(unknown_route.schema(1).await.is_err(), "every registry has this route, so the URL is wrong");
        assert_eq!(unknown_route.schema_with_guid("a").await, Ok(None));
    });
}

#[test]
fn a_200_without_json_is_an_outage() {
    Runtime::new(1).unwrap().block_on(async {
        let client =
            |url| Registry::new(&Config([("schema.registry.url".to_owned(), url)].into()), Retry::NEVER).unwrap();
        let proxy = serve(&[("POST /subjects/s", "<h1>Maintenance</h1>")]).await;
        let registry = client(proxy.clone());
        assert!(registry.id_of("s", SchemaType::Avro, "a", false).await.is_err() && registry.is_down());
        let second = serve(&[("POST /subjects/s", r#"{"id":7}"#)]).await;
        assert_eq!(client(format!("{proxy},{second}")).id_of("s", SchemaType::Avro, "a", false).await, Ok(7));
    });
}

#[test]
fn the_kind_of_an_error_depends_only_on_the_status() {
    use StoreErrorKind::{Denied, Incompatible, Other};
    Runtime::new(1).unwrap().block_on(async {
        let url = serve(&[
            ("POST /subjects/a/versions", "409 Conflict\r\n{}"),
            ("POST /subjects/b/versions", "403 Forbidden\r\n{}"),
            ("POST /subjects/c/versions", "422 Invalid\r\nwith status 409"),
            ("GET /subjects/b/versions?deleted=true", "401 Unauthorized\r\n{}"),
        ])
        .await;
        let registry = Registry::new(&Config([("schema.registry.url".to_owned(), url)].into()), Retry::NEVER).unwrap();
        for (subject, kind) in [("a", Incompatible), ("b", Denied), ("c", Other)] {
            assert_eq!(registry.resolve_id(subject, SchemaType::Avro, "s", true).await.unwrap_err().kind, kind);
        }
        assert!(registry.recent_versions("b").await.unwrap().omission.is_some());
    });
}

#[test]
fn a_schema_and_its_references_come_from_the_context_of_the_subject() {
    Runtime::new(1).unwrap().block_on(async {
        let url = serve(&[
            ("GET /schemas/ids/1", r#"{"schema":"default"}"#),
            (
                "GET /schemas/ids/1?subject=t-value",
                r#"{"schema":"east","ruleSet":{"domainRules":[{"name":"pii","type":"ENCRYPT"}]},"references":[{"name":"x","subject":"x","version":1}]}"#,
            ),
            (
                "GET /schemas/ids/1/versions?subject=t-value&deleted=true",
                r#"[{"subject":":.east:t-value","version":1}]"#,
            ),
            ("GET /subjects/%3A.east%3Ax/versions/1?deleted=true", r#"{"schema":"X"}"#),
        ])
        .await;
        let registry = Registry::new(&Config([("schema.registry.url".to_owned(), url)].into()), Retry::NEVER).unwrap();
        for (subject, text, imports) in [("u-value", "default", 0), ("t-value", "east", 1), ("u-value", "default", 0)] {
            let found = registry.schema_of_record(SchemaKey::in_subject(1, subject)).await.unwrap().unwrap();
            assert_eq!((&*found.1, found.2.len()), (text, imports));
            assert_eq!(registry.check_rules(SchemaKey::in_subject(1, subject)).await.is_err(), text == "east");
        }
    });
}

/// The plan for the topic `t`, whose sampled keys have no schema.
async fn plan_with(answers: &'static [(&'static str, &'static str)]) -> lookup::KeyPlan {
    let config = Config([("schema.registry.url".to_owned(), serve(answers).await)].into());
    let (registry, mut plan) = (Registry::new(&config, Retry::NEVER).unwrap(), lookup::KeyPlan::default());
    plan.add_other_subjects(&registry, "t", Some(&ottla_client::KeySample::default())).await;
    assert!(!registry.is_down());
    plan
}

#[test]
fn a_plan_has_the_most_likely_subjects_and_says_why_others_are_missing() {
    const LIST: &str = "GET /schemas?deleted=true&limit=6";
    const FULL: &str = r#"[
        {"subject":":.c:K","version":1,"id":1,"schema":"\"int\""},
        {"subject":"a-key","version":1,"id":2,"schema":"\"int\""},
        {"subject":"a-value","version":1,"id":3,"schema":"\"int\""},
        {"subject":"p.K","version":1,"id":4,"schema":"\"int\""},
        {"subject":"p.K","version":2,"id":5,"schema":"\"int\""},
        {"subject":"p.L","version":1,"id":5,"schema":"\"int\""}]"#;
    const OF_TOPIC: &str = "GET /schemas?deleted=true&limit=6&subjectPrefix=t-";
    const ONE: &str = r#"[{"subject":"t-K","version":1,"id":6,"schema":"\"int\""}]"#;
    Runtime::new(1).unwrap().block_on(async {
        assert_eq!(plan_with(&[(LIST, ONE)]).await.omission, None);
        for (plan, ids, cause) in [
            (plan_with(&[(LIST, FULL), (OF_TOPIC, ONE)]).await, &[6, 5, 4][..], "limited to 3 schemas"),
            (plan_with(&[(LIST, FULL), (OF_TOPIC, "[]")]).await, &[5, 4, 2], "only 6 versions"),
            (plan_with(&[(LIST, r#"[{"subject":"K","id":1,"schema":"?"}]"#)]).await, &[], "schema 1"),
            (plan_with(&[(LIST, "403 Forbidden\r\n{}")]).await, &[], "status 403"),
            (plan_with(&[(LIST, "404 Not Found\r\n{}")]).await, &[], "status 404"),
        ] {
            assert_eq!(Vec::from_iter(plan.all_types().flat_map(|versions| versions.ids())), ids);
            assert!(plan.omission.unwrap().contains(cause), "{cause}");
        }
    });
}

#[test]
fn a_registry_that_ignores_the_limit_gets_one_request_for_all_topics() {
    Runtime::new(1).unwrap().block_on(async {
        let subjects = ["a-value", "b-value", "c-value", "d-value", "e-value", "t-K", "u-K"];
        let all = subjects.iter().zip(1..).map(|(name, id)| json!({"subject": name, "id": id, "schema": "\"int\""}));
        let body: &str = serde_json::Value::from_iter(all).to_string().leak();
        let url = serve(vec![("GET /schemas?deleted=true&limit=6", body)].leak()).await;
        let config = Config([("schema.registry.url".to_owned(), url)].into());
        let mut registry = Registry::new(&config, Retry::NEVER).unwrap();
        for (topic, ids) in [("t", [6, 7]), ("u", [7, 6])] {
            let mut plan = lookup::KeyPlan::default();
            plan.add_other_subjects(&registry, topic, Some(&ottla_client::KeySample::default())).await;
            assert_eq!(Vec::from_iter(plan.all_types().flat_map(|versions| versions.ids())), ids);
            assert_eq!(plan.omission, None);
            // Any further request fails.
            registry.servers.clear();
        }
    });
}
