//! `ottla topic alter`.

use std::collections::BTreeMap;
use std::process::ExitCode;

use anyhow::Context;
use clap::Args;
use ottla_admin::{configs, topics, units};
use ottla_client::admin::ConfigResource;
use serde::Serialize;

use crate::cli::connect::ConnectArgs;
use crate::cli::preview::confirm_each;
use crate::output::{OutputArgs, is_typed};

/// Flags of `alter`.
#[derive(Debug, Args)]
#[group(id = "change", required = true, multiple = true, args = ["partitions", "set", "unset"])]
pub(crate) struct AlterArgs {
    /// Topic name
    topic: String,
    /// New partition count, greater than the current one; this changes how keys map to partitions
    #[arg(long, short = 'p')]
    partitions: Option<i32>,
    /// Set a property, such as retention.ms=7d; repeatable
    #[arg(long, alias = "config", value_name = "KEY=VALUE", value_parser = units::property)]
    set: Vec<(String, String)>,
    /// Reset a property to its default; repeatable
    #[arg(long, value_name = "KEY")]
    unset: Vec<String>,
    /// Skip the confirmation of a change that can delete records
    #[arg(long, short = 'y')]
    yes: bool,
    #[command(flatten)]
    connect: ConnectArgs,
    #[command(flatten)]
    output: OutputArgs,
}

#[derive(Serialize)]
struct Altered<'a> {
    name: &'a str,
    partitions: Option<i32>,
    set: BTreeMap<&'a str, &'a str>,
    unset: &'a [String],
}

pub(super) async fn run(args: AlterArgs) -> anyhow::Result<ExitCode> {
    let admin = args.connect.admin().await?;
    let topic = ConfigResource::Topic(args.topic.clone());
    let has_properties = !args.set.is_empty() || !args.unset.is_empty();
    if has_properties {
        for warning in configs::unset_warnings(&admin, &topic, &args.unset).await {
            crate::output::note(&format!("warning: {warning}"));
        }
        if !args.yes && is_typed() {
            // A user may be allowed to alter properties but not to describe them.
            let current = admin.describe_configs(&topic).await.unwrap_or_default();
            let set = args.set.iter().map(|(name, value)| (name.as_str(), Some(value.as_str())));
            let is_risky = set.chain(args.unset.iter().map(|name| (name.trim(), None))).any(|(name, new)| {
                let old = current.iter().find(|entry| entry.name == name).and_then(|entry| entry.value.as_deref());
                configs::can_delete_records(name, old, new)
            });
            if is_risky {
                let set = BTreeMap::from_iter(args.set.iter().cloned());
                let target = serde_json::json!({ "topic": args.topic, "set": set, "unset": args.unset });
                let question = format!("Alter topic {}?", args.topic);
                confirm_each(&args.connect, &admin, "alter_topic_config", [target], &question).await?;
            }
        }
        // Properties are validated first and applied last, so that nothing changes if either part is invalid.
        if args.partitions.is_some() {
            configs::alter(&admin, &topic, args.set.clone(), &args.unset, true).await?;
        }
    }
    if let Some(total) = args.partitions {
        topics::add_partitions(&admin, &args.topic, total).await?;
        if ottla_delay::Names::of_waiting(&args.topic).is_some() {
            crate::output::note(
                "warning: keys now map to other partitions, so a cancellation or replacement of a record that is \
                 already waiting has no effect unless it specifies that record's partition",
            );
        } else {
            crate::output::note(
                "warning: keys now map to other partitions, but existing records stay; this affects the order, \
                 compaction and SQL tables of records with keys",
            );
        }
        crate::output::note(
            "warning: groups that start at the latest offset, as consumer and share groups do by default, skip the \
             records written to a new partition before they discover it; to avoid that, set auto.offset.reset or \
             share.auto.offset.reset to earliest before adding partitions",
        );
    }
    if has_properties {
        let outcome = configs::alter(&admin, &topic, args.set.clone(), &args.unset, false).await;
        match args.partitions {
            Some(_) => outcome.context("the partitions were added, but changing the properties failed")?,
            None => outcome?,
        };
    }
    let altered = Altered {
        name: &args.topic,
        partitions: args.partitions,
        set: args.set.iter().map(|(key, value)| (key.as_str(), value.as_str())).collect(),
        unset: &args.unset,
    };
    args.output.done(&altered, &format!("altered topic {}", args.topic))?;
    Ok(ExitCode::SUCCESS)
}
