//! `/connector-plugins`.

use ottla_http::Answer;
use serde_json::{Value, json};

use super::Call;
use crate::runtime::access;
use crate::runtime::context::{Context, VERSION};
use crate::runtime::definitions::{self, CLASS, NAME, Shown, add_errors, common, describe};
use crate::runtime::fault::Fault;
use crate::runtime::given::Given;
use crate::runtime::login;
use crate::runtime::plugins::direction_name;

/// Answers below `/connector-plugins`.
pub(super) async fn answer(context: &Context, call: &Call<'_>) -> Result<Answer, Fault> {
    match (call.method.as_str(), call.path.get(1..).unwrap_or_default()) {
        ("GET", []) => Ok(Answer::ok(list(context, call))),
        ("GET", [name, "config"]) => properties(context, name),
        ("PUT", [name, "config", "validate"]) => validate(context, name, call.read()?).await,
        (_, [] | [_, "config"] | [_, "config", "validate"]) => Err(Fault::no_method()),
        _ => Err(Fault::no_address()),
    }
}

fn list(context: &Context, call: &Call<'_>) -> Value {
    let shown = |class: &str, kind: &str| json!({ "class": class, "type": kind, "version": VERSION });
    let mut all: Vec<Value> =
        context.plugins.0.iter().map(|plugin| shown(plugin.class(), direction_name(plugin.direction()))).collect();
    if call.query.get("connectorsOnly").is_some_and(|only| only.eq_ignore_ascii_case("false")) {
        all.extend(definitions::others().map(|(class, kind, _)| shown(class, kind)));
    }
    Value::Array(all)
}

fn properties(context: &Context, name: &str) -> Result<Answer, Fault> {
    let shown: Vec<Shown> = match context.plugins.find(name) {
        Some(plugin) => {
            let own = plugin.properties().iter().map(Shown::of);
            own.chain(common(plugin.direction()).map(Shown::of_common)).collect()
        }
        None => {
            let keys = definitions::keys_of(name).ok_or_else(|| Fault::new(404, format!("Unknown plugin {name}.")))?;
            keys.iter().map(Shown::of).collect()
        }
    };
    Ok(Answer::ok(json!(shown)))
}

async fn validate(context: &Context, name: &str, config: Given) -> Result<Answer, Fault> {
    let mut config = config.into_config();
    let plugin = context.plugins.find(name).ok_or_else(|| Fault::new(404, format!("Unknown plugin {name}.")))?;
    let included = config.0.entry(CLASS.name.to_owned()).or_insert_with(|| name.to_owned()).clone();
    if context.plugins.find(&included).is_none_or(|included| included.class() != plugin.class()) {
        let cause = format!("Included connector type {included} does not match request type {name}");
        return Err(Fault::new(400, cause));
    }
    let connector = config.0.get(NAME.name).cloned().unwrap_or_default();
    let refusal = access::check_files(context, &connector, &config).await.err();
    let mut checked = definitions::check(context, plugin, &config, refusal).await;
    // A worker connects only to what the connector could use.
    if checked.iter().all(|checked| checked.errors.is_empty())
        && access::check(context, &connector, &config).await.is_ok()
    {
        let refused = login::errors(context, &config).await?;
        add_errors(&mut checked, refused.into_iter().map(|error| (error.name.clone(), describe(&error))));
    }
    let errors: usize = checked.iter().map(|checked| checked.errors.len()).sum();
    let mut groups: Vec<&str> = Vec::new();
    for group in checked.iter().filter_map(|checked| checked.definition.group()) {
        if !groups.contains(&group) {
            groups.push(group);
        }
    }
    Ok(Answer::ok(json!({ "name": plugin.class(), "error_count": errors, "groups": groups, "configs": checked })))
}
