//! Subjects and schemas of a schema registry, with the addresses of Confluent's registry.

use std::sync::Arc;

use futures_util::future::join_all;
use hyper::{Method, StatusCode};
use ottla_client::admin::acl::Operation;
use ottla_http::path_segment;
use serde_json::{Value, json};

use super::action::{Action, Effect, Server};
use super::configs::DRY_RUN;
use super::preview::{PLAN, Preview};
use super::topics::{CONTAINS, LIMIT, SKIP};
use crate::difference;
use crate::fault::Fault;
use crate::parameters::{Arguments, Kind, Parameter, may, must};
use crate::scope::Scope;
use crate::servers::Asking;

const SUBJECT: Parameter = must("subject", Kind::Text, "Subject name");
const VERSION: Parameter = may("version", Kind::Number(1, 2_147_483_647), "Version; the latest if omitted");
const SCHEMA: Parameter = must("schema", Kind::Document, "Schema text");
const TYPE: Parameter = may("type", Kind::OneOf(&["AVRO", "JSON", "PROTOBUF"]), "Schema type; defaults to AVRO");
const REFERENCE: &[Parameter] = &[
    must("name", Kind::Text, "Name used in the schema"),
    must("subject", Kind::Text, "Subject"),
    must("version", Kind::Number(1, 2_147_483_647), "Version"),
];
const REFERENCES: Parameter = may("references", Kind::Objects(REFERENCE, 1000), "Referenced schemas");
const LEVEL: Parameter = must(
    "level",
    Kind::OneOf(&[
        "BACKWARD",
        "BACKWARD_TRANSITIVE",
        "FORWARD",
        "FORWARD_TRANSITIVE",
        "FULL",
        "FULL_TRANSITIVE",
        "NONE",
    ]),
    "Compatibility level, such as BACKWARD or FULL",
);
/// Subjects whose latest versions are requested at the same time.
const AT_ONCE: usize = 16;
/// Most subjects whose references are shown.
const MAX_REFERRERS: usize = 20;

const REGISTRY: Action = Action { server: Server::SchemaRegistry, is_listed_command: true, ..Action::READS };

pub(super) const ACTIONS: &[Action] = &[
    Action {
        name: "search_schemas",
        title: "List subjects",
        description: "Subjects in the schema registry. A topic's subjects are usually named TOPIC-key and TOPIC-value.",
        parameters: &[CONTAINS, SKIP, LIMIT, may("details", Kind::Flag, "Include the latest version of each subject")],
        route: "GET /schemas",
        command: "ottla schema list --contains={contains}",
        run: Some(|scope, arguments| Box::pin(list(scope, arguments))),
        ..REGISTRY
    },
    Action {
        name: "get_schema",
        title: "Show a schema",
        description: "A version of a subject with its text, its ID and the schemas that refer to it, and the compatibility level of the subject.",
        parameters: &[SUBJECT, VERSION],
        route: "GET /schemas/{subject}",
        command: "ottla schema describe {subject} --version={version}",
        run: Some(|scope, arguments| Box::pin(describe(scope, arguments))),
        ..REGISTRY
    },
    Action {
        name: "find_schema",
        title: "Find a schema by its ID",
        description: "The format, subjects and versions of the schema with the ID or GUID that a record carries.",
        parameters: &[must("id", Kind::Text, "ID or GUID of the schema")],
        route: "GET /schema-ids/{id}",
        command: "ottla schema find {id}",
        run: Some(|scope, arguments| Box::pin(find(scope, arguments))),
        ..REGISTRY
    },
    Action {
        name: "compare_schemas",
        title: "Compare two versions of a schema",
        description: "The lines that differ between two versions of a subject.",
        parameters: &[
            SUBJECT,
            may("from", Kind::Number(1, 2_147_483_647), "Older version; the one before `to` if omitted"),
            may("to", Kind::Number(1, 2_147_483_647), "Newer version; the latest if omitted"),
        ],
        route: "GET /schemas/{subject}/differences",
        command: "ottla schema compare {subject} --from={from} --to={to}",
        run: Some(|scope, arguments| Box::pin(compare(scope, arguments))),
        ..REGISTRY
    },
    Action {
        name: "try_schema",
        title: "Test a schema",
        description: "Checks whether a schema is compatible with a subject, and lists the incompatibilities. Does not register the schema.",
        parameters: &[SUBJECT, SCHEMA, TYPE, REFERENCES],
        route: "POST /schemas/{subject}/try",
        command: "ottla schema try {subject} --schema={schema} --type={type} --references={references}",
        run: Some(|scope, arguments| Box::pin(attempt(scope, arguments))),
        ..REGISTRY
    },
    Action {
        name: "register_schema",
        title: "Register a schema",
        description: "Registers a schema as the next version of a subject. If the subject already has this schema, its version is unchanged.",
        effect: Effect::Adds,
        parameters: &[SUBJECT, SCHEMA, TYPE, REFERENCES],
        route: "POST /schemas/{subject}",
        command: "ottla schema register {subject} --schema={schema} --type={type} --references={references}",
        run: Some(|scope, arguments| Box::pin(register(scope, arguments))),
        ..REGISTRY
    },
    Action {
        name: "set_schema_level",
        title: "Set the compatibility level of a subject",
        description: "Sets the compatibility level of a subject.",
        effect: Effect::Destroys,
        parameters: &[SUBJECT, LEVEL, DRY_RUN, PLAN],
        route: "POST /schemas/{subject}/level",
        command: "ottla schema set-level {subject} {level}",
        preview: Some(|scope, arguments| Box::pin(preview_level(scope, arguments))),
        run: Some(|scope, arguments| Box::pin(set_level(scope, arguments))),
        ..REGISTRY
    },
    Action {
        name: "set_default_schema_level",
        title: "Set the global compatibility level",
        description: "Sets the compatibility level for subjects that do not override it.",
        effect: Effect::Destroys,
        parameters: &[LEVEL, DRY_RUN, PLAN],
        route: "POST /schema-level",
        command: "ottla schema set-default-level {level}",
        preview: Some(|scope, arguments| Box::pin(preview_level(scope, arguments))),
        run: Some(|scope, arguments| Box::pin(set_default_level(scope, arguments))),
        ..REGISTRY
    },
    Action {
        name: "delete_schema",
        title: "Delete a subject or a version",
        description: "Soft-deletes a version, or a subject and all its versions. Consumers can still read its records until a second call with `permanent` deletes the schemas permanently.",
        effect: Effect::Destroys,
        parameters: &[
            SUBJECT,
            may("version", Kind::Number(1, 2_147_483_647), "Only this version"),
            may("permanent", Kind::Flag, "Permanently delete a soft-deleted subject or version"),
            DRY_RUN,
            PLAN,
        ],
        route: "POST /schemas/{subject}/delete",
        command: "ottla schema delete {subject} --version={version} --permanent={permanent}",
        preview: Some(|scope, arguments| Box::pin(preview_delete(scope, arguments))),
        run: Some(|scope, arguments| Box::pin(delete(scope, arguments))),
        ..REGISTRY
    },
];

pub(super) async fn registry(scope: &Scope, operation: Operation) -> Result<Asking, Fault> {
    let missing = "no schema registry is configured: use --schema-registry URL, or set ottla.schema.registry.listener on the node";
    scope
        .asking(|servers| servers.schema_registry, operation)
        .await?
        .ok_or_else(|| Fault::new(StatusCode::NOT_FOUND, missing))
}

fn path(subject: &str) -> String {
    format!("/subjects/{}", path_segment(subject))
}

/// The path of the version in the arguments, or of the latest version.
fn version(arguments: &Arguments, name: &str) -> String {
    let number = arguments.number(name).map_or_else(|| "latest".to_owned(), |number| number.to_string());
    format!("{}/versions/{number}", path(&arguments.required(SUBJECT.name())))
}

/// The names of all subjects that contain a text.
pub(super) async fn subjects(registry: &Asking, contains: Option<&str>) -> Result<Vec<String>, Fault> {
    let all = registry.get("/subjects").await?;
    let part = contains.map(str::to_lowercase);
    let names = all.as_array().into_iter().flatten().filter_map(Value::as_str);
    let wanted = names.filter(|name| part.as_deref().is_none_or(|part| name.to_lowercase().contains(part)));
    let mut names: Vec<String> = wanted.map(str::to_owned).collect();
    names.sort_unstable();
    Ok(names)
}

async fn list(scope: Arc<Scope>, arguments: Arguments) -> Result<Value, Fault> {
    let registry = registry(&scope, Operation::Describe).await?;
    let names = subjects(&registry, arguments.text(CONTAINS.name()).as_deref()).await?;
    let (skip, limit) = (arguments.count(SKIP.name(), 0), arguments.count(LIMIT.name(), names.len()));
    let page: Vec<&String> = names.iter().skip(skip).take(limit).collect();
    let (mut listed, registry, has_details) = (Vec::with_capacity(page.len()), &registry, arguments.flag("details"));
    for some in page.chunks(AT_ONCE) {
        let latest = some.iter().map(|name| async move {
            let found = match has_details {
                true => registry.find(&format!("{}/versions/latest", path(name))).await.ok().flatten(),
                false => None,
            };
            let field = |field: &str| found.as_ref().map(|found| found[field].clone());
            let language = field("schemaType").map(|name| if name.is_null() { "AVRO".into() } else { name });
            json!({ "subject": name, "version": field("version"), "id": field("id"), "type": language })
        });
        listed.extend(join_all(latest).await);
    }
    let config = registry.get("/config").await?;
    Ok(json!({ "total": names.len(), "level": config["compatibilityLevel"], "subjects": listed }))
}

async fn describe(scope: Arc<Scope>, arguments: Arguments) -> Result<Value, Fault> {
    let registry = registry(&scope, Operation::Describe).await?;
    let subject = arguments.required(SUBJECT.name());
    let (path, version) = (path(&subject), version(&arguments, VERSION.name()));
    let found = registry.get(&format!("{version}?warnings=true")).await?;
    let versions = registry.get(&format!("{path}/versions")).await?;
    let own = registry.find(&format!("/config/{}", path_segment(&subject))).await?;
    let level = match &own {
        Some(own) => own["compatibilityLevel"].clone(),
        None => registry.get("/config").await?["compatibilityLevel"].clone(),
    };
    let ids = registry.get(&format!("{version}/referencedby")).await?;
    let ids: Vec<i64> = ids.as_array().into_iter().flatten().filter_map(Value::as_i64).collect();
    let mut referrers = Vec::new();
    for id in ids.iter().take(MAX_REFERRERS) {
        let places = registry.get(&format!("/schemas/ids/{id}/versions")).await?;
        referrers.extend(places.as_array().cloned().unwrap_or_default());
    }
    let mut described = json!({
        "subject": subject,
        "versions": versions,
        "version": found["version"],
        "id": found["id"],
        "type": found.get("schemaType").and_then(Value::as_str).unwrap_or("AVRO"),
        "schema": found["schema"],
        "references": found.get("references").cloned().unwrap_or_else(|| json!([])),
        "referenced_by": referrers,
        "referrers": ids.len(),
        "level": level,
        "has_own_level": own.is_some(),
    });
    if let Some(rules) = found.get("ruleSet") {
        described["rules"] = rules.clone();
    }
    Ok(with_warnings(described, &found))
}

/// Adds the warnings of a response to a result. Only Ottla's registry returns them.
fn with_warnings(mut result: Value, response: &Value) -> Value {
    if let Some(warnings) = response.get("warnings") {
        result["warnings"] = warnings.clone();
    }
    result
}

async fn find(scope: Arc<Scope>, arguments: Arguments) -> Result<Value, Fault> {
    let registry = registry(&scope, Operation::Describe).await?;
    let given = arguments.required("id");
    if !given.chars().all(|c| c.is_ascii_hexdigit() || c == '-') {
        return Err(Fault::invalid(format!("{given} is not a schema ID or GUID")));
    }
    let (id, query) = match given.parse::<i64>() {
        Ok(id) => (id, String::new()),
        Err(_) => {
            let ids = registry.get(&format!("/schemas/guids/{given}/ids")).await?;
            let missing = || Fault::new(StatusCode::NOT_FOUND, format!("the registry has no schema {given}"));
            let context = ids[0]["context"].as_str().filter(|context| *context != ".");
            let query = context.map(|context| format!("?subject=:{}:", path_segment(context)));
            (ids[0]["id"].as_i64().ok_or_else(missing)?, query.unwrap_or_default())
        }
    };
    let schema = registry.get(&format!("/schemas/ids/{id}{query}")).await?;
    let versions = registry.find(&format!("/schemas/ids/{id}/versions{query}")).await?.unwrap_or_else(|| json!([]));
    Ok(json!({ "id": id, "type": schema["schemaType"].as_str().unwrap_or("AVRO"), "versions": versions }))
}

async fn compare(scope: Arc<Scope>, arguments: Arguments) -> Result<Value, Fault> {
    let registry = registry(&scope, Operation::Describe).await?;
    let to = registry.get(&version(&arguments, "to")).await?;
    let path = path(&arguments.required(SUBJECT.name()));
    let newer = to["version"].as_i64().unwrap_or_default();
    let older = match arguments.number("from") {
        Some(from) => Some(from),
        None => {
            let versions = registry.get(&format!("{path}/versions")).await?;
            let numbers = versions.as_array().into_iter().flatten().filter_map(Value::as_i64);
            numbers.filter(|number| *number < newer).max()
        }
    };
    let from = match older {
        Some(older) => registry.get(&format!("{path}/versions/{older}")).await?,
        None => json!({ "schema": "" }),
    };
    let text = |version: &Value| difference::indented(version["schema"].as_str().unwrap_or_default());
    Ok(json!({ "from": older, "to": newer, "lines": difference::lines(&text(&from), &text(&to)) }))
}

/// The body of a request with a schema.
fn body(arguments: &Arguments) -> Value {
    let reference = |reference: &Arguments| {
        let version = reference.number("version");
        json!({ "name": reference.text("name"), "subject": reference.text("subject"), "version": version })
    };
    json!({
        "schema": arguments.required(SCHEMA.name()),
        "schemaType": arguments.text(TYPE.name()).unwrap_or_else(|| "AVRO".to_owned()),
        "references": arguments.objects(REFERENCES.name()).iter().map(reference).collect::<Vec<_>>(),
    })
}

/// Adds a hint to the registry's error if a schema without a type cannot be Avro.
fn with_type_hint(fault: Fault, arguments: &Arguments) -> Fault {
    let is_json = arguments.required(SCHEMA.name()).trim_start().starts_with(['{', '[', '"']);
    if is_json || arguments.text(TYPE.name()).is_some() || ottla_http::ApiError::status(&fault) != 422 {
        return fault;
    }
    fault.after("the schema was read as Avro (use --type PROTOBUF for a .proto file)")
}

async fn attempt(scope: Arc<Scope>, arguments: Arguments) -> Result<Value, Fault> {
    let registry = registry(&scope, Operation::Describe).await?;
    let subject = path_segment(&arguments.required(SUBJECT.name()));
    let path = format!("/compatibility/subjects/{subject}/versions?verbose=true&warnings=true");
    let tried = registry.send(Method::POST, &path, Some(&body(&arguments))).await;
    let tried = tried.map_err(|fault| with_type_hint(fault, &arguments))?;
    let reasons = tried.get("messages").cloned().unwrap_or_else(|| json!([]));
    Ok(with_warnings(json!({ "compatible": tried["is_compatible"], "reasons": reasons }), &tried))
}

async fn register(scope: Arc<Scope>, arguments: Arguments) -> Result<Value, Fault> {
    let registry = registry(&scope, Operation::Alter).await?;
    let (subject, body) = (arguments.required(SUBJECT.name()), body(&arguments));
    let path = path(&subject);
    let registered = registry.send(Method::POST, &format!("{path}/versions?warnings=true"), Some(&body)).await;
    let registered = registered.map_err(|fault| with_type_hint(fault, &arguments))?;
    // Older registries return the id alone.
    let version = match registered.get("version") {
        Some(version) => version.clone(),
        None => registry.send(Method::POST, &path, Some(&body)).await?["version"].clone(),
    };
    Ok(with_warnings(json!({ "subject": subject, "id": registered["id"], "version": version }), &registered))
}

async fn preview_level(scope: Arc<Scope>, arguments: Arguments) -> Result<Preview, Fault> {
    let (registry, subject) = (registry(&scope, Operation::Alter).await?, arguments.text(SUBJECT.name()));
    let own = match &subject {
        Some(subject) => registry.find(&format!("/config/{}", path_segment(subject))).await?,
        None => None,
    };
    let config = match own {
        Some(own) => own,
        None => registry.get("/config").await?,
    };
    let (old, new) = (config["compatibilityLevel"].as_str().unwrap_or("unknown"), arguments.required(LEVEL.name()));
    let of = subject.map_or_else(|| "the registry".to_owned(), |subject| format!("subject {subject}"));
    Ok(Preview::of(old).saying([format!("Changes the compatibility level of {of} from {old} to {new}.")]))
}

async fn set_level(scope: Arc<Scope>, arguments: Arguments) -> Result<Value, Fault> {
    let subject = arguments.required(SUBJECT.name());
    put_level(&scope, &format!("/config/{}", path_segment(&subject)), &arguments).await
}

async fn set_default_level(scope: Arc<Scope>, arguments: Arguments) -> Result<Value, Fault> {
    put_level(&scope, "/config", &arguments).await
}

async fn put_level(scope: &Scope, path: &str, arguments: &Arguments) -> Result<Value, Fault> {
    let level = json!({ "compatibility": arguments.required(LEVEL.name()) });
    let set = registry(scope, Operation::Alter).await?.send(Method::PUT, path, Some(&level)).await?;
    Ok(json!({ "level": set["compatibility"] }))
}

async fn preview_delete(scope: Arc<Scope>, arguments: Arguments) -> Result<Preview, Fault> {
    let registry = registry(&scope, Operation::Alter).await?;
    let (subject, is_permanent) = (arguments.required(SUBJECT.name()), arguments.flag("permanent"));
    let (path, only) = (format!("{}/versions", path(&subject)), arguments.number(VERSION.name()));
    let selected = |versions: Value| {
        let numbers = versions.as_array().into_iter().flatten().filter_map(Value::as_i64);
        Vec::from_iter(numbers.filter(|number| only.is_none_or(|only| only == *number)))
    };
    if is_permanent && !selected(registry.find(&path).await?.unwrap_or_default()).is_empty() {
        return Err(Fault::invalid(format!("subject {subject}: a permanent deletion must follow a soft deletion")));
    }
    let versions = selected(registry.get(&format!("{path}?deleted={is_permanent}")).await?);
    let missing = || Fault::new(StatusCode::NOT_FOUND, format!("subject {subject} has no such version"));
    // A subject that was deleted permanently starts at version 1 again, with other schemas.
    let last = registry.get(&format!("{path}/{}?deleted={is_permanent}", versions.last().ok_or_else(missing)?)).await?;
    let (verb, plural) = (if is_permanent { "Permanently deletes" } else { "Soft-deletes" }, versions.len() > 1);
    let listed = Vec::from_iter(versions.iter().map(i64::to_string)).join(", ");
    let sentence = format!("{verb} version{} {listed} of subject {subject}.", if plural { "s" } else { "" });
    Ok(Preview::of((&versions, &last["id"])).saying([sentence]))
}

async fn delete(scope: Arc<Scope>, arguments: Arguments) -> Result<Value, Fault> {
    let registry = registry(&scope, Operation::Alter).await?;
    let subject = arguments.required(SUBJECT.name());
    let path = match arguments.number(VERSION.name()) {
        Some(number) => format!("{}/versions/{number}", path(&subject)),
        None => path(&subject),
    };
    let path = if arguments.flag("permanent") { format!("{path}?permanent=true") } else { path };
    let versions = registry.send(Method::DELETE, &path, None).await?;
    Ok(json!({ "subject": subject, "deleted": versions }))
}
