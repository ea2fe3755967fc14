//! `ottla apply`: manages topics, ACLs, quotas and users with Strimzi's `KafkaTopic` and `KafkaUser` files.

mod export;
mod files;
mod strimzi;
#[cfg(test)]
mod tests;
mod yaml;

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::{Context as _, ensure};
use clap::Args;
use clap::builder::PossibleValuesParser;
use ottla_actions::catalog::topic_ids;
use ottla_admin::apply::{self, Change, Declared, Plan, Risk, State, Step};
use ottla_admin::doctor::finding::named;
use ottla_admin::units::count;
use ottla_client::Admin;
use serde_json::{Value, json};

use crate::cli::connect::ConnectArgs;
use crate::cli::preview::confirm_unchanged;
use crate::exit;
use crate::output::{Format, OutputArgs, diagnostic, is_interactive, note, visible};

/// The maximum number of errors that are printed.
const MAX_ERRORS: usize = 50;

/// Flags of `apply`.
#[derive(Debug, Args)]
pub(crate) struct ApplyArgs {
    /// YAML files, directories of them, or `-` for standard input
    #[arg(value_name = "PATH", required_unless_present = "export")]
    paths: Vec<PathBuf>,
    /// Make the changes [default: only print the plan]
    #[arg(long, group = "mode")]
    execute: bool,
    /// Exit with status 9 if the cluster differs from the files
    #[arg(long, group = "mode")]
    check: bool,
    /// Print the topics and users of the cluster as YAML
    #[arg(long, group = "mode", conflicts_with_all = ["paths", "allow", "secrets", "rotate_password", "format"])]
    export: bool,
    /// Allow changes that can delete records, add partitions, or remove ACLs and access; comma-separated
    #[arg(long, value_name = "EFFECT", value_delimiter = ',', value_parser = PossibleValuesParser::new(Risk::ALL.map(Risk::name)))]
    allow: Vec<String>,
    /// Directory with the passwords of new users: SECRET/KEY for a `secretKeyRef`, or else a file named after the user
    #[arg(long, value_name = "DIR")]
    secrets: Option<PathBuf>,
    /// Set the password of an existing user from --secrets; repeatable
    #[arg(long, value_name = "USER")]
    rotate_password: Vec<String>,
    /// Read only resources with this `strimzi.io/cluster` label or without one; with --export, set the label
    #[arg(long, value_name = "NAME")]
    cluster: Option<String>,
    /// Do not ask before changes that require --allow
    #[arg(long, short = 'y')]
    yes: bool,
    #[command(flatten)]
    connect: ConnectArgs,
    #[command(flatten)]
    output: OutputArgs,
}

pub(super) async fn run(args: ApplyArgs) -> anyhow::Result<ExitCode> {
    if args.export {
        let (declared, omitted) = State::read(&*args.connect.admin().await?, None).await?.into_declared();
        omitted.iter().for_each(|what| note(&format!("warning: not exported: {what}")));
        print!("{}", export::documents(&declared, args.cluster.as_deref()));
        note("topics that this user is not authorized to describe are not exported");
        return Ok(ExitCode::SUCCESS);
    }
    let resources = files::read(&args.paths, args.cluster.clone())?;
    let declared = &resources.declared;
    for user in &args.rotate_password {
        ensure!(
            resources.password_files.contains_key(user),
            "--rotate-password: no file declares {user} with scram-sha-512"
        );
    }
    let admin = args.connect.admin().await?;
    let plan = apply::prepare(&admin, declared, &args.rotate_password, args.execute).await?;
    plan.warnings.iter().for_each(diagnostic);
    refuse(&plan.errors)?;
    if args.output.format == Format::Table {
        print_plan(&plan);
    }
    let changes = count(plan.steps.len(), "change");
    let sentence = if plan.steps.is_empty() {
        format!("no changes to {} and {}", count(declared.topics.len(), "topic"), count(declared.users.len(), "user"))
    } else if args.execute {
        check_allowed(&plan, &args.allow)?;
        let mut passwords = BTreeMap::new();
        for Step { name, origin, .. } in plan.steps.iter().filter(|step| step.change == Change::SetPassword) {
            let password = files::password(args.secrets.as_deref(), &resources.password_files[name]);
            passwords
                .insert(name.clone(), password.with_context(|| format!("nothing was changed: {origin}: user {name}"))?);
        }
        if !args.yes && is_interactive() && plan.steps.iter().any(|step| step.risk.is_some()) {
            let ids = || topic_ids(&admin, declared.topics.keys().cloned().collect());
            let current = async {
                let plan = apply::prepare(&admin, declared, &args.rotate_password, true).await?;
                refuse(&plan.errors)?;
                anyhow::Ok((plan.steps, ids().await?))
            };
            let shown = (plan.steps.clone(), ids().await?);
            confirm_unchanged(&args.connect, &format!("Make {changes}?"), &shown, current).await?;
        }
        apply::execute(&admin, &plan.steps, &passwords).await?;
        apply::verify(&admin, declared).await?;
        format!("made {changes}")
    } else {
        format!("{changes} planned; use --execute to apply the plan")
    };
    args.output.done(&report(&plan, args.execute), &sentence)?;
    Ok(ExitCode::from(if args.check && !plan.steps.is_empty() { exit::DRIFT } else { exit::DONE }))
}

/// Fails with all errors, if there are any.
fn refuse(errors: &[String]) -> anyhow::Result<()> {
    let (shown, more) = errors.split_at(errors.len().min(MAX_ERRORS));
    let more = if more.is_empty() { String::new() } else { format!("\nand {} more", more.len()) };
    ensure!(shown.is_empty(), "nothing was changed:\n{}{more}", shown.join("\n"));
    Ok(())
}

fn check_allowed(plan: &Plan, allowed: &[String]) -> anyhow::Result<()> {
    let needed = BTreeSet::from_iter(plan.steps.iter().filter_map(|step| step.risk.map(Risk::name)));
    let is_allowed = needed.iter().all(|name| allowed.iter().any(|given| given == name));
    ensure!(
        is_allowed,
        "nothing was changed: the plan requires `ottla apply --allow {}`",
        Vec::from_iter(needed).join(",")
    );
    Ok(())
}

fn print_plan(plan: &Plan) {
    for step in &plan.steps {
        let flag = step.risk.map(|risk| format!(" (requires --allow {})", risk.name())).unwrap_or_default();
        println!("{}{flag}", visible(&step.to_string()));
    }
    if !plan.undeclared_topics.is_empty() {
        println!("undeclared topics, which stay as they are: {}", named(&plan.undeclared_topics));
    }
}

fn report(plan: &Plan, is_executed: bool) -> Value {
    let changes = plan.steps.iter().map(|step| {
        json!({ "name": step.name, "change": step.to_string(), "requires": step.risk.map(Risk::name), "origin": step.origin })
    });
    json!({ "changes": Vec::from_iter(changes), "executed": is_executed, "undeclared_topics": plan.undeclared_topics })
}

/// Reads the topics for a development cluster, which has no users and may have fewer nodes than a topic's replicas.
pub(super) fn development_topics(paths: &[PathBuf], nodes: u16) -> anyhow::Result<Declared> {
    let Declared { mut topics, users } = files::read(paths, None)?.declared;
    if !users.is_empty() {
        note(&format!("--apply creates only topics, and skips {}", count(users.len(), "user")));
    }
    topics.values_mut().for_each(|(topic, _)| topic.replicas = topic.replicas.map(|count| count.min(nodes as i16)));
    Ok(Declared { topics, users: BTreeMap::new() })
}

/// Applies declarations that need neither passwords nor `--allow`.
pub(super) async fn unattended(admin: &Admin, declared: &Declared) -> anyhow::Result<()> {
    let plan = apply::prepare(admin, declared, &[], true).await?;
    refuse(&plan.errors)?;
    check_allowed(&plan, &[])?;
    apply::execute(admin, &plan.steps, &BTreeMap::new()).await?;
    Ok(apply::verify(admin, declared).await?)
}
