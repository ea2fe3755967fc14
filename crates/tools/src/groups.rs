//! `kafka-groups`: lists groups of all types.

use std::ffi::OsString;

use clap::Parser;
use ottla_client::admin::ListedGroup;

use crate::connect::Connect;
use crate::options::parse;
use crate::text::{listed, padded, print};

/// Types of groups.
const TYPES: [&str; 4] = ["classic", "consumer", "share", "streams"];

/// List groups of all types
#[derive(Debug, Parser)]
#[command(name = "kafka-groups")]
struct Options {
    #[command(flatten)]
    connect: Connect,
    /// List the groups
    #[arg(long, required = true)]
    list: bool,
    /// Only groups of this type: classic, consumer, share or streams
    #[arg(long, value_name = "TYPE", value_parser = TYPES, ignore_case = true, conflicts_with_all = ["consumer", "share", "streams"])]
    group_type: Option<String>,
    /// Only groups of this protocol type, such as consumer or connect
    #[arg(long, conflicts_with_all = ["consumer", "share", "streams"])]
    protocol: Option<String>,
    /// Only consumer groups, with either the classic or the consumer protocol
    #[arg(long, conflicts_with_all = ["share", "streams"])]
    consumer: bool,
    /// Only share groups
    #[arg(long, conflicts_with = "streams")]
    share: bool,
    /// Only streams groups
    #[arg(long)]
    streams: bool,
}

pub(crate) async fn run(arguments: &[OsString]) -> anyhow::Result<()> {
    let options: Options = parse(arguments)?;
    let mut groups = listed(options.connect.admin().await?.group_listing().await?);
    groups.retain(|group| is_wanted(&options, group));
    // The longest id makes all columns wider.
    let width = groups.iter().map(|group| group.id.chars().count()).chain([20]).max().unwrap_or_default();
    let widths = [width; 3];
    let mut text = format!("{}\n", padded(&["GROUP", "TYPE", "PROTOCOL"], &widths));
    for group in &groups {
        text += &format!("{} \n", padded(&[&group.id, &capital(&group.group_type), &group.protocol_type], &widths));
    }
    print(&text)
}

fn is_wanted(options: &Options, group: &ListedGroup) -> bool {
    let has_type = |name: &str| group.group_type.eq_ignore_ascii_case(name);
    let is_consumer =
        has_type("consumer") || has_type("classic") && ["consumer", ""].contains(&group.protocol_type.as_str());
    options.group_type.as_deref().is_none_or(has_type)
        && options.protocol.as_deref().is_none_or(|protocol| group.protocol_type == protocol)
        && (!options.consumer || is_consumer)
        && (!options.share || has_type("share"))
        && (!options.streams || has_type("streams"))
}

/// `Classic` for `classic`; `Unknown` if the cluster is too old to say.
pub(crate) fn capital(name: &str) -> String {
    let mut letters = name.chars();
    letters.next().map_or_else(|| "Unknown".to_owned(), |first| first.to_uppercase().chain(letters).collect())
}
