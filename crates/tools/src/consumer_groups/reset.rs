//! `kafka-consumer-groups --reset-offsets`.

use std::collections::BTreeMap;

use anyhow::ensure;
use ottla_admin::offsets::{commit, committed};
use ottla_client::Admin;

use super::Options;
use crate::new_offsets::{Offsets, Scope, may_reset, partitions};

/// The least widths of the columns.
const WIDTHS: [usize; 3] = [15, 15, 10];

pub(super) async fn run(options: &Options, admin: &Admin) -> anyhow::Result<()> {
    let target = &options.reset;
    if !target.execute && !target.dry_run {
        eprintln!("WARN: No action will be performed as the --execute option is missing.");
    }
    let mut reset = BTreeMap::new();
    for group in super::groups(options, admin).await? {
        let state = match admin.describe_group(&group).await {
            Err(error) if error.is_absent_group() => None,
            described => Some(described?.state),
        };
        if !may_reset(&group, state.as_deref())? {
            reset.insert(group, Offsets::new());
            continue;
        }
        let scope = scope(options, admin, &group).await?;
        let offsets = target.offsets(admin, scope).await?;
        if target.execute {
            commit(admin, &group, false, &offsets).await?;
        }
        reset.insert(group, offsets);
    }
    target.print(&reset, &WIDTHS)
}

async fn scope<'g>(options: &Options, admin: &Admin, group: &'g str) -> anyhow::Result<Scope<'g>> {
    let committed = committed(admin, group, false).await?;
    let partitions = match () {
        () if options.reset.has_file() => Vec::new(),
        () if options.all_topics => committed.keys().cloned().collect(),
        () => {
            ensure!(!options.topic.is_empty(), "One of the reset scopes should be defined: --all-topics, --topic.");
            partitions(admin, &options.topic).await?
        }
    };
    Ok(Scope { group, is_only_group: options.group.len() == 1, partitions, committed })
}
