//! The REST interface, as Kafka's worker answers it. Stopped connectors need no cluster.

use ottla_connect_worker::runtime::{Mode, start};
use ottla_env::fs;
use ottla_env::task::Runtime;
use serde_json::{Value, json};

use crate::support::{ask, eventually, get, is_in_state, options, send};

#[test]
fn requests_are_answered_as_by_kafkas_worker() {
    Runtime::new(2).unwrap().block_on(async {
        let directory = tempfile::tempdir().unwrap();
        let offsets = directory.path().join("connect.offsets");
        let properties = [("offset.storage.file.filename", offsets.to_str().unwrap())];
        let worker = start(options(Mode::Standalone(Vec::new()), &properties)).await.unwrap();
        let rest = worker.address();
        let config = json!({ "connector.class": "FileStreamSource", "file": offsets.with_file_name("nowhere"), "topic": "lines" });
        let private = json!({ "connector.class": "FileStreamSource", "file": "/etc/hostname", "topic": "lines" });
        let elsewhere = json!({
            "connector.class": "FileStreamSink",
            "topics": "lines",
            "consumer.override.sasl.oauthbearer.token.endpoint.url": "https://id.example/token",
        });
        let stopped =
            |name: &str, config: &Value| json!({ "name": name, "config": config, "initial_state": "STOPPED" });
        let created = send(rest, "POST /connectors", &stopped("a b", &config)).await;
        assert_eq!(created.status, 201);
        assert!(created.head.contains(&format!("location: http://{rest}/connectors/a%20b")), "{}", created.head);
        assert_eq!((&created.body["type"], &created.body["tasks"]), (&json!("source"), &json!([])));
        assert_eq!(created.body["config"]["name"], "a b");
        is_in_state(rest, "a%20b", "STOPPED", 0).await;

        let named = |name: &str| json!({ "name": name, "connector.class": "FileStreamSource", "topic": "t" });
        let cases = [
            ("POST /connectors", stopped("a b", &config), 409, "already exists"),
            ("POST /connectors", stopped("", &config), 400, "configuration name"),
            ("POST /connectors", json!({ "name": "x", "config": {} }), 400, "no connector type"),
            ("POST /connectors", stopped("x", &json!({ "connector.class": "Nope" })), 400, "FileStreamSinkConnector"),
            ("POST /connectors", stopped("x", &named("y")), 400, "doesn't match"),
            ("POST /connectors", stopped("x", &json!({ "connector.class": "FileStreamSource" })), 400, "\"topic\""),
            ("POST /connectors", stopped("x", &json!({ "connector.class": "FileStreamSink" })), 400, "topics.regex"),
            ("POST /connectors", stopped("x", &private), 400, "connector.allowed.paths"),
            ("PUT /connectors/a%20b/config", private, 400, "connector.allowed.paths"),
            ("POST /connectors", stopped("x", &elsewhere), 400, "connector.allowed.urls"),
            ("POST /connectors", json!([]), 400, "Cannot read the request body"),
            ("PUT /connectors", json!({}), 405, "Not Allowed"),
            ("GET /connectors/none", json!(null), 404, "Connector none not found"),
            ("GET /connectors/none/status", json!(null), 404, "No status found"),
            ("GET /connectors/a%20b/tasks/0/status", json!(null), 404, "No status found for task a b-0"),
            ("PUT /connectors/none/pause", json!(null), 404, "Unknown connector"),
            ("POST /connectors/none/restart", json!(null), 404, "Unknown connector"),
            ("POST /connectors/a%20b/tasks/7/restart", json!(null), 404, "Unknown task"),
            ("PATCH /connectors/a%20b/offsets", json!({}), 400, "need to be provided"),
            ("GET /connector-plugins/Nope/config", json!(null), 404, "Unknown plugin"),
            ("GET /admin/loggers/none", json!(null), 404, "Logger none not found"),
            ("PUT /admin/loggers/root", json!([["DEBUG"]]), 400, "Cannot read the request body"),
            ("PUT /admin/loggers/root", json!({}), 400, "'level' parameter was not specified"),
            ("PUT /admin/loggers/root", json!({ "level": "LOUD" }), 404, "invalid log level 'LOUD'"),
            ("GET /nothing", json!(null), 404, "Not Found"),
        ];
        for (request, body, status, message) in cases {
            let answer = send(rest, request, &body).await;
            assert_eq!((answer.status, &answer.body["error_code"]), (status, &json!(status)), "{request} {answer:?}");
            assert!(answer.body["message"].as_str().unwrap().contains(message), "{request} {answer:?}");
        }

        // Kafka's worker makes a logger of any name.
        assert_eq!(send(rest, "PUT /admin/loggers/none", &json!({ "level": "DEBUG" })).await.status, 404);
        let set = send(rest, "PUT /admin/loggers/root", &json!({ "level": "debug" })).await;
        assert_eq!((set.status, set.body), (200, json!(["root"])));
        assert_eq!(get(rest, "/admin/loggers/root").await.body["level"], "DEBUG");

        let patched = send(rest, "PATCH /connectors/a%20b/config", &json!({ "file": null, "topic": "other" })).await;
        let expected = json!({ "connector.class": "FileStreamSource", "name": "a b", "topic": "other" });
        assert_eq!((patched.status, &patched.body["config"]), (200, &expected));
        assert_eq!(get(rest, "/connectors/a%20b/config").await.body, expected);
        let entry = json!({ "partition": { "filename": "/nowhere" }, "offset": { "position": 3 } });
        let altered = send(rest, "PATCH /connectors/a%20b/offsets", &json!({ "offsets": [entry] })).await;
        assert_eq!(altered.status, 200);
        assert_eq!(get(rest, "/connectors/a%20b/offsets").await.body, json!({ "offsets": [entry] }));
        assert_eq!(send(rest, "DELETE /connectors/a%20b/offsets", &json!(null)).await.status, 200);
        assert_eq!(get(rest, "/connectors/a%20b/offsets").await.body, json!({ "offsets": [] }));
        let expanded = get(rest, "/connectors?expand=info&expand=status").await.body;
        assert_eq!(expanded["a b"]["status"]["connector"]["state"], "STOPPED");
        assert_eq!(expanded["a b"]["info"]["name"], "a b");
        assert_eq!(send(rest, "DELETE /connectors/a%20b", &json!(null)).await.status, 204);
        eventually("no connector is left", async || get(rest, "/connectors").await.body == json!([])).await;
        assert_eq!(get(rest, "/health").await.body["status"], "healthy");
        worker.stop().await;
    });
}

#[test]
fn plugins_are_listed_and_configurations_checked() {
    Runtime::new(2).unwrap().block_on(async {
        let directory = tempfile::tempdir().unwrap();
        let offsets = directory.path().join("connect.offsets");
        let properties = [("offset.storage.file.filename", offsets.to_str().unwrap())];
        let worker = start(options(Mode::Standalone(Vec::new()), &properties)).await.unwrap();
        let rest = worker.address();
        let plugins = get(rest, "/connector-plugins").await.body;
        let source = "org.apache.kafka.connect.file.FileStreamSourceConnector";
        assert!(
            plugins.as_array().unwrap().iter().any(|plugin| plugin["class"] == source && plugin["type"] == "source")
        );
        let all = get(rest, "/connector-plugins?connectorsOnly=false").await.body;
        assert!(all.as_array().unwrap().iter().any(|plugin| plugin["type"] == "converter"));
        let keys = get(rest, "/connector-plugins/org.apache.kafka.connect.transforms.Cast$Value/config").await.body;
        assert_eq!(keys[0]["name"], "spec");
        let config = json!({
            "connector.class": "FileStreamSource",
            "tasks.max": "0",
            "transforms": "a",
            "transforms.a.type": "org.apache.kafka.connect.transforms.HoistField$Value",
        });
        let checked = send(rest, "PUT /connector-plugins/FileStreamSource/config/validate", &config).await.body;
        let wrong: Vec<&Value> = checked["configs"]
            .as_array()
            .unwrap()
            .iter()
            .filter(|config| config["value"]["errors"] != json!([]))
            .map(|config| &config["definition"]["name"])
            .collect();
        assert_eq!(wrong, ["name", "tasks.max", "transforms.a.field", "topic"]);
        assert_eq!(checked["error_count"], 4);
        assert!(checked["groups"].as_array().unwrap().contains(&json!("Transforms: a")));
        worker.stop().await;
    });
}

#[test]
fn scripts_of_strange_web_pages_are_refused() {
    Runtime::new(2).unwrap().block_on(async {
        let directory = tempfile::tempdir().unwrap();
        let offsets = directory.path().join("connect.offsets");
        let properties = [
            ("offset.storage.file.filename", offsets.to_str().unwrap()),
            ("access.control.allow.origin", "http://console.example"),
        ];
        let worker = start(options(Mode::Standalone(Vec::new()), &properties)).await.unwrap();
        for (headers, status) in [
            ("Origin: http://strange.example\r\n", 403),
            ("Sec-Fetch-Site: cross-site\r\nSec-Fetch-Mode: no-cors\r\n", 403),
            ("Sec-Fetch-Mode: cors\r\n", 200),
            ("Origin: http://console.example\r\n", 200),
            ("Sec-Fetch-Site: none\r\nSec-Fetch-Mode: navigate\r\n", 200),
        ] {
            assert_eq!(ask(worker.address(), "GET /connectors", headers, "").await.status, status, "{headers}");
        }
        let asked = ask(worker.address(), "OPTIONS /connectors", "Origin: http://console.example\r\n", "").await;
        assert!(asked.status == 204 && asked.head.contains("access-control-allow-methods: "), "{asked:?}");
        worker.stop().await;
    });
}

/// Somebody else may write the file behind a reference.
#[test]
fn a_reference_leads_to_allowed_files_whenever_a_connector_starts() {
    Runtime::new(2).unwrap().block_on(async {
        let directory = tempfile::tempdir().unwrap();
        let path = |name: &str| directory.path().join(name).to_str().unwrap().to_owned();
        let secrets = path("secrets.properties");
        let point_to = |file: &str| fs::write_atomically(&secrets, format!("file={file}")).unwrap();
        let (offsets, allowed) = (path("connect.offsets"), path("in"));
        let properties = [
            ("offset.storage.file.filename", offsets.as_str()),
            ("connector.allowed.paths", allowed.as_str()),
            ("config.providers", "file"),
            ("config.providers.file.class", "org.apache.kafka.common.config.provider.FileConfigProvider"),
        ];
        let worker = start(options(Mode::Standalone(Vec::new()), &properties)).await.unwrap();
        let rest = worker.address();
        let config =
            json!({ "connector.class": "FileStreamSource", "file": format!("${{file:{secrets}:file}}"), "topic": "t" });
        let stopped = json!({ "name": "a", "config": config, "initial_state": "STOPPED" });
        let create = async || send(rest, "POST /connectors", &stopped).await;
        let unknown = create().await;
        assert!(
            unknown.status == 400 && unknown.body["message"].as_str().unwrap().contains("has no value"),
            "{unknown:?}"
        );
        point_to(&path("other"));
        assert_eq!(create().await.status, 400);
        point_to(&path("in/lines"));
        assert_eq!(create().await.status, 201);
        is_in_state(rest, "a", "STOPPED", 0).await;
        point_to(&path("other"));
        assert_eq!(send(rest, "POST /connectors/a/restart", &json!(null)).await.status, 204);
        eventually("the connector is refused", async || {
            let status = get(rest, "/connectors/a/status").await.body;
            status["connector"]["trace"].as_str().is_some_and(|trace| trace.contains("connector.allowed.paths"))
        })
        .await;
        worker.stop().await;
    });
}
