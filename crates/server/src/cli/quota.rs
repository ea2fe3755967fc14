//! `ottla quota list|set|remove`.

use std::collections::BTreeMap;
use std::process::ExitCode;

use anyhow::Context as _;
use clap::{Args, Subcommand};
use ottla_admin::security::{DEFAULT_ENTITY, quota_entity};
use ottla_client::admin::QuotaEntity;
use serde::Serialize;

use super::connect::ConnectArgs;
use super::preview::confirm_each;
use crate::output::{OutputArgs, Table, is_typed};

/// A command for client quotas.
#[derive(Debug, Subcommand)]
pub(crate) enum QuotaCommand {
    /// List quotas
    List(ListArgs),
    /// Set quotas for a user, a client ID, a combination of both, or an IP address
    Set(SetArgs),
    /// Remove quotas
    Remove(RemoveArgs),
}

/// Flags of `list`.
#[derive(Debug, Args)]
pub(crate) struct ListArgs {
    #[command(flatten)]
    connect: ConnectArgs,
    #[command(flatten)]
    output: OutputArgs,
}

/// The flags that name an entity.
#[derive(Debug, Args)]
pub(crate) struct EntityArgs {
    /// User; `<default>` for all users without a specific quota
    #[arg(long, value_name = "NAME")]
    user: Option<String>,
    /// Client ID; `<default>` for all other clients
    #[arg(long, value_name = "ID")]
    client_id: Option<String>,
    /// Client IP address; `<default>` for all other addresses
    #[arg(long, value_name = "ADDRESS", conflicts_with_all = ["user", "client_id"])]
    ip: Option<String>,
}

impl EntityArgs {
    fn resolve(&self) -> anyhow::Result<QuotaEntity> {
        quota_entity(self.user.clone(), self.client_id.clone(), self.ip.clone())
            .context("specify the quota entity with --user, --client-id or --ip")
    }
}

/// Flags of `set`.
#[derive(Debug, Args)]
pub(crate) struct SetArgs {
    /// Quotas, such as producer_byte_rate=1048576
    #[arg(required = true, value_name = "QUOTA=VALUE", value_parser = quota)]
    quotas: Vec<(String, f64)>,
    #[command(flatten)]
    entity: EntityArgs,
    #[command(flatten)]
    connect: ConnectArgs,
    #[command(flatten)]
    output: OutputArgs,
}

/// Flags of `remove`.
#[derive(Debug, Args)]
pub(crate) struct RemoveArgs {
    /// Quota names, such as producer_byte_rate
    #[arg(required = true, value_name = "QUOTA")]
    quotas: Vec<String>,
    /// Remove without asking for confirmation
    #[arg(long, short = 'y')]
    yes: bool,
    #[command(flatten)]
    entity: EntityArgs,
    #[command(flatten)]
    connect: ConnectArgs,
    #[command(flatten)]
    output: OutputArgs,
}

fn quota(text: &str) -> Result<(String, f64), String> {
    let (key, value) = super::units::property(text)?;
    value.trim().parse().map(|value| (key, value)).map_err(|_| format!("`{value}` is not a number"))
}

/// An entity such as `user alice, client-id app`.
fn described(entity: &QuotaEntity) -> String {
    let part =
        |(kind, name): (&String, &Option<String>)| format!("{kind} {}", name.as_deref().unwrap_or(DEFAULT_ENTITY));
    entity.iter().rev().map(part).collect::<Vec<_>>().join(", ")
}

#[derive(Serialize)]
struct Shown {
    entity: QuotaEntity,
    quotas: BTreeMap<String, Option<f64>>,
}

pub(crate) async fn run(command: QuotaCommand) -> anyhow::Result<ExitCode> {
    match command {
        QuotaCommand::List(args) => list(args).await?,
        QuotaCommand::Set(args) => {
            let quotas = args.quotas.iter().map(|(key, value)| (key.clone(), Some(*value))).collect();
            change(&args.entity, quotas, &args.connect, &args.output).await?;
        }
        QuotaCommand::Remove(args) => {
            if !args.yes && is_typed() {
                let (entity, mut target) = (args.entity.resolve()?, serde_json::json!({ "names": args.quotas }));
                for (kind, name) in &entity {
                    target[kind.replace('-', "_")] = name.as_deref().unwrap_or(DEFAULT_ENTITY).into();
                }
                let question = format!("Remove {} for {}?", args.quotas.join(", "), described(&entity));
                confirm_each(&args.connect, &*args.connect.admin().await?, "remove_quotas", [target], &question)
                    .await?;
            }
            let quotas = args.quotas.iter().map(|key| (key.clone(), None)).collect();
            change(&args.entity, quotas, &args.connect, &args.output).await?;
        }
    }
    Ok(ExitCode::SUCCESS)
}

async fn list(args: ListArgs) -> anyhow::Result<()> {
    let found = args.connect.admin().await?.describe_client_quotas().await?;
    let shown: Vec<Shown> = found
        .into_iter()
        .map(|(entity, quotas)| Shown { entity, quotas: quotas.into_iter().map(|(k, v)| (k, Some(v))).collect() })
        .collect();
    args.output.show(&shown, || {
        let mut table = Table::new(&["ENTITY", "QUOTA", "VALUE"]);
        for Shown { entity, quotas } in &shown {
            for (key, value) in quotas {
                table.row([described(entity), key.clone(), value.unwrap_or_default().to_string()]);
            }
        }
        vec![table]
    })
}

async fn change(
    entity: &EntityArgs,
    quotas: BTreeMap<String, Option<f64>>,
    connect: &ConnectArgs,
    output: &OutputArgs,
) -> anyhow::Result<()> {
    let entity = entity.resolve()?;
    let admin = connect.admin().await?;
    ottla_admin::security::alter_quotas(&admin, &entity, &quotas).await?;
    let changes = quotas.iter().map(|(key, value)| match value {
        Some(value) => format!("{key}={value}"),
        None => format!("no {key}"),
    });
    let sentence = format!("{}: {}", described(&entity), changes.collect::<Vec<_>>().join(", "));
    output.done(&Shown { entity, quotas }, &sentence)
}
