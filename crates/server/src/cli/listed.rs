//! Commands that come from the catalog of actions: `ottla schema list`, `ottla connector restart`.
//!
//! The template of an action's command line names its arguments and flags, and its parameters say what they take.

mod connector;
mod connector_file;
mod uses;

use std::collections::BTreeMap;
use std::marker::PhantomData;
use std::process::ExitCode;
use std::sync::{Arc, LazyLock};

use clap::error::ErrorKind;
use clap::{Arg, ArgAction, ArgMatches, Args as _, Command, FromArgMatches, Subcommand};
use ottla_actions::Scope;
use ottla_actions::catalog::{self, Action, Effect};
use ottla_actions::parameters::{Arguments, Kind, Parameter};
use ottla_env::fs;
use serde_json::{Map, Value};

use super::connect::{ConnectArgs, lazy};
use super::preview::Previewed;
use super::servers::{ServerArgs, service_of};
use crate::output::{OutputArgs, Table, is_interactive, note, with_causes};

/// The flag that skips the confirmation.
const YES: &str = "yes";

/// The noun of some commands: `schema` in `ottla schema list`.
pub(crate) trait Noun: std::fmt::Debug {
    /// The noun.
    const NAME: &'static str;
}

macro_rules! nouns {
    ($($(#[$doc:meta])* $noun:ident = $name:literal;)*) => {
        $($(#[$doc])* #[derive(Debug)] pub(crate) struct $noun; impl Noun for $noun { const NAME: &'static str = $name; })*
    };
}

nouns! {
    /// `ottla topic`, beside the commands with flags of their own.
    TopicNoun = "topic";
    /// `ottla group`, beside the commands with flags of their own.
    GroupNoun = "group";
    /// `ottla delay`, beside the commands with flags of their own.
    DelayNoun = "delay";
    /// `ottla schema`.
    SchemaNoun = "schema";
    /// `ottla connector`.
    ConnectorNoun = "connector";
    /// `ottla query`.
    QueryNoun = "query";
}

/// A command that comes from the list of actions.
#[derive(Debug)]
pub(crate) struct Listed<N> {
    action: &'static Action,
    arguments: Arguments,
    yes: bool,
    servers: ServerArgs,
    connect: ConnectArgs,
    output: OutputArgs,
    noun: PhantomData<N>,
}

/// The actions behind the commands of a noun, each with its verb.
fn of_noun(noun: &'static str) -> impl Iterator<Item = (&'static str, &'static Action)> {
    let listed = catalog::all().filter(|action| action.is_listed_command);
    listed.filter_map(move |action| {
        let mut words = action.command.split(' ').skip(1);
        (words.next() == Some(noun)).then(|| (words.next().unwrap_or_default(), action))
    })
}

/// Parameters in capitals, as `--help` shows the arguments of other commands.
static CAPITALS: LazyLock<BTreeMap<&'static str, String>> = LazyLock::new(|| {
    let parameters = catalog::all().flat_map(|action| action.parameters);
    parameters.map(|parameter| (parameter.name(), parameter.name().to_uppercase())).collect()
});

fn placeholder(parameter: &Parameter) -> &'static str {
    match parameter.kind() {
        Kind::Map if parameter.name() == "config" => "NAME=VALUE|@FILE",
        Kind::Map => "NAME=VALUE",
        Kind::Number(..) => "N",
        Kind::Document => "TEXT|@FILE",
        Kind::Objects(..) => "JSON",
        _ => CAPITALS.get(parameter.name()).map_or("TEXT", String::as_str),
    }
}

/// The arguments and flags that the template has for the parameters.
fn arguments(action: &'static Action) -> impl Iterator<Item = Arg> {
    action.command.split(' ').enumerate().filter_map(|(place, word)| {
        let (flag, name) = word.strip_suffix('}')?.split_once('{')?;
        let name = name.split([':', ',']).next()?;
        let parameter = action.parameters.iter().find(|parameter| parameter.name() == name)?;
        let argument = Arg::new(parameter.name()).help(parameter.doc());
        let argument = match parameter.kind() {
            Kind::Flag => argument.action(ArgAction::SetTrue),
            Kind::Map | Kind::Texts => argument.action(ArgAction::Append).value_name(placeholder(parameter)),
            _ => argument.action(ArgAction::Set).value_name(placeholder(parameter)),
        };
        Some(match flag.strip_prefix("--") {
            Some(flag) => argument.long(flag.trim_end_matches('=')).required(parameter.is_required()),
            None => argument.index(place - 2).required(parameter.is_required()),
        })
    })
}

fn command(verb: &'static str, action: &'static Action) -> Command {
    let command = Command::new(verb).args(arguments(action));
    let command = match action.effect {
        Effect::Destroys => {
            let yes = Arg::new(YES).long(YES).short('y').action(ArgAction::SetTrue).help("Skip the confirmation");
            command.arg(yes)
        }
        _ => command,
    };
    let command = if action.name == "start_connector" { command.visible_alias("resume") } else { command };
    // The flags have brought a text of their own.
    with_common_flags(command).about(action.title).long_about(action.description)
}

fn with_common_flags(command: Command) -> Command {
    OutputArgs::augment_args(ConnectArgs::augment_args(ServerArgs::augment_args(command)))
}

impl<N: Noun> Subcommand for Listed<N> {
    fn augment_subcommands(mut parent: Command) -> Command {
        if N::NAME == ConnectorNoun::NAME {
            parent = parent.subcommand(connector::create_command(with_common_flags(Command::new(connector::CREATE))));
        }
        of_noun(N::NAME).fold(parent, |parent, (verb, action)| parent.subcommand(command(verb, action)))
    }

    fn augment_subcommands_for_update(parent: Command) -> Command {
        Self::augment_subcommands(parent)
    }

    fn has_subcommand(name: &str) -> bool {
        (N::NAME, name) == (ConnectorNoun::NAME, connector::CREATE) || of_noun(N::NAME).any(|(verb, _)| verb == name)
    }
}

impl<N: Noun> FromArgMatches for Listed<N> {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        Self::from_arg_matches_mut(&mut matches.clone())
    }

    fn from_arg_matches_mut(matches: &mut ArgMatches) -> Result<Self, clap::Error> {
        let wrong = |kind: ErrorKind, cause: &str| clap::Error::raw(kind, format!("{cause}\n"));
        let given = matches.remove_subcommand();
        let (name, mut given) = given.ok_or_else(|| wrong(ErrorKind::MissingSubcommand, "a command is missing"))?;
        let creates_connector = N::NAME == ConnectorNoun::NAME && name == connector::CREATE;
        let name = if creates_connector { "configure" } else { name.as_str() };
        let action = of_noun(N::NAME).find(|(verb, _)| *verb == name).map(|(_, action)| action);
        let action = action.ok_or_else(|| wrong(ErrorKind::InvalidSubcommand, "there is no such command"))?;
        let unreadable = |error: anyhow::Error| wrong(ErrorKind::Io, &with_causes(&error));
        let mut all = BTreeMap::new();
        for parameter in action.parameters {
            let texts = texts(parameter, &given).map_err(unreadable)?;
            all.insert(parameter.name(), texts);
        }
        if creates_connector {
            let overrides = all.remove("config").unwrap_or_default();
            all.extend(connector::create_arguments(&given, overrides).map_err(unreadable)?);
        }
        let arguments = Arguments::of_texts(action.parameters, |name| all.get(name).cloned().unwrap_or_default());
        let arguments = arguments.map_err(|cause| wrong(ErrorKind::ValueValidation, &cause))?;
        let yes = creates_connector || action.effect == Effect::Destroys && given.get_flag(YES);
        let servers = ServerArgs::from_arg_matches_mut(&mut given)?;
        let connect = ConnectArgs::from_arg_matches_mut(&mut given)?;
        let output = OutputArgs::from_arg_matches_mut(&mut given)?;
        Ok(Self { action, arguments, yes, servers, connect, output, noun: PhantomData })
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        *self = Self::from_arg_matches(matches)?;
        Ok(())
    }
}

/// The texts of a parameter on the command line. `@FILE` in place of a long text or of connector properties reads
/// the file.
fn texts(parameter: &Parameter, given: &ArgMatches) -> anyhow::Result<Vec<String>> {
    // A template can leave a parameter out.
    if matches!(parameter.kind(), Kind::Flag) {
        let is_set = given.try_get_one::<bool>(parameter.name()).ok().flatten().copied().unwrap_or_default();
        return Ok(if is_set { vec!["true".to_owned()] } else { Vec::new() });
    }
    let texts = given.try_get_many::<String>(parameter.name()).ok().flatten().into_iter().flatten();
    let mut all = Vec::new();
    for text in texts {
        match (parameter.kind(), text.strip_prefix('@')) {
            (Kind::Document, Some(file)) => all.push(ottla_config::text::read(file, fs::read)?),
            (Kind::Map, Some(file)) if parameter.name() == "config" && !file.contains('=') => {
                all.extend(connector_file::read(file)?);
            }
            _ => all.push(text.clone()),
        }
    }
    Ok(all)
}

/// Runs the action, and prints the result.
pub(crate) async fn run<N: Noun>(listed: Listed<N>) -> anyhow::Result<ExitCode> {
    let Listed { action, mut arguments, yes, servers, connect, output, .. } = listed;
    let service = service_of(N::NAME);
    let (kafka, neighbours) = servers.resolve(&connect, service)?;
    let worker = neighbours.connect.as_ref().map(|worker| worker.url().to_owned()).unwrap_or_default();
    let scope = Arc::new(Scope::new(lazy(kafka)?, neighbours));
    let is_dry_run = action.is_dry_run(&arguments);
    if action.effect == Effect::Destroys && !is_dry_run && !yes && is_interactive() {
        let mut words = catalog::command(action.command, &arguments);
        // The properties of a connector can contain passwords.
        words.retain(|word| !word.starts_with("--config="));
        let mut question = format!("{}\n", action.description);
        if action.has_preview() {
            let previewed = Previewed::of(action, &scope, &arguments).await?;
            question.push_str(&previewed.summary());
            arguments = previewed.confirmed(action, &arguments)?;
        }
        servers.confirm(&connect, service, &format!("{question}Run `{}`?", words.join(" ")), false)?;
    }
    let verb = if arguments.flag("create_only") { "Created" } else { "Configured" };
    let mut found = action.call(Arc::clone(&scope), arguments).await?;
    if is_dry_run && let Some(fields) = found.as_object_mut() {
        // A command takes no plan: it asks at a terminal instead.
        fields.retain(|name, _| !["plan", "executed"].contains(&name.as_str()));
        let summary = fields.remove("summary").unwrap_or_default();
        summary.as_array().into_iter().flatten().for_each(|sentence| note(&format!("dry run: {}", cell(sentence))));
    }
    if action.name == "describe_topic_uses"
        && let Some(unknown) = found["unknown"].as_array_mut()
    {
        unknown.extend(servers.unchecked(&connect)?.into_iter().map(Into::into));
    }
    scope.diagnostics().list().iter().for_each(crate::output::diagnostic);
    if action.name == "check_connector_config" {
        output.show(&found, || checked(&found))?;
        return Ok(if found["errors"] == 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE });
    }
    match action.name {
        "list_connectors" => output.show(&found, || vec![connector::listed(&found)])?,
        "search_schemas" => output.show(&found, || {
            // The command requests only the names, so the other fields are null.
            let mut shown = found.clone();
            let subjects = shown["subjects"].as_array_mut().into_iter().flatten();
            for subject in subjects.filter_map(|subject| subject.as_object_mut()) {
                subject.retain(|_, value| !value.is_null());
            }
            tables(&shown)
        })?,
        "describe_topic_uses" => output.show(&found, || uses::tables(&found, ottla_env::time::wall_clock_ms()))?,
        "describe_connector" => output.show(&found, || connector::described(&found))?,
        "configure_connector" => {
            output.done(&found, &format!("{verb} connector {} on {worker}.", cell(&found["name"])))?
        }
        _ => output.show(&found, || tables(&found))?,
    }
    if action.name == "configure_connector" {
        note("its tasks start in the background: check them with `ottla connector describe`");
    }
    if N::NAME == ConnectorNoun::NAME {
        found["warnings"].as_array().into_iter().flatten().for_each(|warning| note(&cell(warning)));
    }
    Ok(ExitCode::SUCCESS)
}

/// The errors of a connector's configuration, then its properties.
fn checked(found: &Value) -> Vec<Table> {
    let mut errors = Table::new(&["PROPERTY", "ERROR"]);
    let mut properties = Table::new(&["PROPERTY", "TYPE", "VALUE"]);
    for property in found["properties"].as_array().into_iter().flatten() {
        properties.row(["name", "type", "value"].map(|field| cell(&property[field])));
        for error in property["errors"].as_array().into_iter().flatten() {
            errors.row([cell(&property["name"]), cell(error)]);
        }
    }
    if found["errors"] == 0 { vec![properties.titled("The configuration is valid.")] } else { vec![errors, properties] }
}

/// A value in a cell.
fn cell(value: &Value) -> String {
    match value {
        Value::Null => "-".to_owned(),
        Value::String(text) => text.clone(),
        Value::Array(list) if list.iter().all(|entry| !entry.is_object() && !entry.is_array()) => {
            list.iter().map(cell).collect::<Vec<_>>().join(", ")
        }
        other => other.to_string(),
    }
}

fn is_table(value: &Value) -> bool {
    value.as_array().is_some_and(|list| !list.is_empty() && list.iter().all(Value::is_object))
}

/// A table for a list of objects. For an object, one with its values, and one for each list of objects in it.
fn tables(value: &Value) -> Vec<Table> {
    match value {
        Value::Array(list) if list.is_empty() => vec![Table::new(&["NAME"])],
        Value::Array(_) if is_table(value) => vec![rows(value)],
        Value::Object(fields) => {
            let mut table = Table::new(&["NAME", "VALUE"]);
            let (lists, values): (Vec<_>, Vec<_>) = fields.iter().partition(|(_, value)| is_table(value));
            values.iter().for_each(|(name, value)| table.row([(*name).clone(), cell(value)]));
            let lists = lists.into_iter().map(|(name, value)| rows(value).titled(name.clone()));
            std::iter::once(table).filter(|_| !values.is_empty()).chain(lists).collect()
        }
        other => {
            let mut table = Table::new(&["VALUE"]);
            table.row([cell(other)]);
            vec![table]
        }
    }
}

fn rows(list: &Value) -> Table {
    let objects: Vec<&Map<String, Value>> =
        list.as_array().into_iter().flatten().filter_map(Value::as_object).collect();
    let mut names: Vec<&String> = objects.first().map(|first| first.keys().collect()).unwrap_or_default();
    // Columns with names come first. New columns come last, because scripts select columns by position.
    names.sort_by_key(|name| match name.as_str() {
        "subject" | "connector" | "query" | "name" | "partition" | "group" => 0,
        "diagnostics" => 2,
        _ => 1,
    });
    let mut table = Table::with_columns(names.iter().map(|name| name.replace('_', " ").to_uppercase()).collect());
    for object in objects {
        table.row(names.iter().map(|name| object.get(*name).map_or_else(|| "-".to_owned(), cell)));
    }
    table
}

#[cfg(test)]
mod tests {
    use clap::{CommandFactory as _, Parser as _};
    use serde_json::json;

    use super::*;
    use crate::Ottla;

    /// A value for each parameter.
    fn example(parameter: &Parameter) -> Value {
        match parameter.kind() {
            _ if ["time", "at", "due_since"].contains(&parameter.name()) => json!("2026-01-31T12:30Z"),
            _ if ["since_ms", "until_ms"].contains(&parameter.name()) => json!(1_769_862_600_000_i64),
            _ if ["default_delay", "max_delay", "retention"].contains(&parameter.name()) => json!("7d"),
            Kind::Number(least, most) => json!(7_i64.clamp(least, most)),
            Kind::Flag => json!(true),
            Kind::OneOf(values) => json!(values[0]),
            Kind::Texts if parameter.name() == "brokers" => json!(["1", "2"]),
            Kind::Texts => json!(["Read", "Write"]),
            Kind::Map => json!({ "a": "1", "b": "2" }),
            Kind::Objects(of, _) => {
                json!([of.iter().map(|one| (one.name().to_owned(), example(one))).collect::<Map<_, _>>()])
            }
            Kind::Text | Kind::Document | Kind::Secret => json!("orders"),
        }
    }

    fn parse(action: &Action, parameters: impl Iterator<Item = &'static Parameter>) -> Result<Ottla, clap::Error> {
        let given: Map<_, _> = parameters.map(|one| (one.name().to_owned(), example(one))).collect();
        let arguments = Arguments::read(action.parameters, &Value::Object(given)).unwrap();
        Ottla::try_parse_from(catalog::command(action.command, &arguments))
    }

    #[test]
    fn the_help_of_a_command_is_the_title_of_its_action() {
        let all = Ottla::command();
        for (verb, action) in of_noun("schema") {
            let found = all.find_subcommand("schema").and_then(|noun| noun.find_subcommand(verb)).unwrap();
            let help = [found.get_about(), found.get_long_about()].map(|text| text.unwrap().to_string());
            assert_eq!(help, [action.title, action.description]);
        }
    }

    #[test]
    fn the_command_line_of_each_action_is_valid() {
        for action in catalog::all().filter(|action| !action.command.is_empty()) {
            let second = action.command.split(' ').nth(1).unwrap();
            if let Some(tool) = ottla_tools::find(second) {
                assert!(tool.name.starts_with("kafka-"));
                continue;
            }
            if second == "--version" {
                continue;
            }
            // `ottla topic alter` wants a change.
            if action.name != "alter_topic_config" {
                let required = action.parameters.iter().filter(|parameter| parameter.is_required());
                let parsed = parse(action, required);
                assert!(parsed.is_ok(), "{}: {:?}", action.name, parsed.err());
            }
            // Flags that exclude each other cannot all be there.
            let excludes = ["reset_group_offsets", "set_quotas", "remove_quotas"];
            if !excludes.contains(&action.name) {
                let parsed = parse(action, action.parameters.iter());
                assert!(parsed.is_ok(), "{}: {:?}", action.name, parsed.err());
            }
        }
    }

    #[test]
    fn every_command_that_asks_a_cluster_is_in_the_list() {
        let listed: Vec<String> = catalog::all().map(|action| action.command.to_owned()).collect();
        let mut missing = Vec::new();
        for noun in Ottla::command().get_subcommands().filter(|noun| noun.has_subcommands()) {
            for verb in noun.get_subcommands() {
                let line = format!("ottla {} {}", noun.get_name(), verb.get_name());
                if !listed.iter().any(|command| command.starts_with(&line)) {
                    missing.push(line);
                }
            }
        }
        // Commands that run servers, work on files, or explain in words what the console shows.
        let others = [
            "ottla backup ",
            "ottla profile ",
            "ottla connect ",
            "ottla storage ",
            "ottla security ",
            "ottla log ",
            "ottla bench ",
            "ottla migrate ",
        ];
        missing.retain(|line| !others.iter().any(|other| line.starts_with(other)));
        // The console only shows links: changing one involves the credentials of another cluster.
        missing.retain(|line| !line.starts_with("ottla link "));
        let words = [
            "ottla topic explain",
            "ottla group describe",
            "ottla acl explain",
            "ottla cluster replicate",
            "ottla cluster drain",
            "ottla cluster elect-leaders",
            "ottla cluster quorum",
            "ottla cluster join",
            "ottla txn finish",
            "ottla connector create",
            "ottla delay server",
        ];
        missing.retain(|line| !words.contains(&line.as_str()));
        assert!(missing.is_empty(), "crates/actions/src/catalog.rs lacks {missing:?}");
    }

    #[test]
    fn a_long_text_comes_from_a_file() {
        let line = ["ottla", "schema", "try", "orders-value", "--schema", "@Cargo.toml", "--type", "JSON"];
        let crate::cli::Command::Schema(listed) = Ottla::try_parse_from(line).unwrap().command else { panic!() };
        assert!(listed.arguments.required("schema").contains("[package]"));
        let wrong = Ottla::try_parse_from(["ottla", "schema", "try", "s", "--schema", "x", "--type", "XML"]);
        assert!(wrong.unwrap_err().to_string().contains("one of AVRO"));
    }

    #[test]
    fn results_are_tables() {
        let found = json!({ "total": 1, "subjects": [{ "id": 7, "subject": "orders-value" }], "level": null });
        let text: String = tables(&found).iter().map(|table| table.render(false)).collect();
        assert_eq!(text, "NAME   VALUE\nlevel      -\ntotal      1\nsubjects\nSUBJECT       ID\norders-value   7\n");
    }
}
