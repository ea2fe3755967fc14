//! New offsets of groups: what the flags of `--reset-offsets` choose, and the table or CSV of the result.

use std::collections::BTreeMap;
use std::path::PathBuf;

use anyhow::{Context as _, bail, ensure};
use clap::Args;
use ottla_admin::offsets::log_ranges;
pub(crate) use ottla_admin::offsets::offsets as offsets_at;
use ottla_client::admin::OffsetSpec;
use ottla_client::{Admin, Error, ErrorCode, TopicPartition};
use ottla_env::fs;
use ottla_env::time::wall_clock_ms;

use crate::date_time::{duration_ms, timestamp};
use crate::exceptions::{Failure, message, nested};
use crate::text::{head, print, table};
use crate::topic_selection::{self, Selected};

/// Offsets by partition.
pub(crate) type Offsets = BTreeMap<TopicPartition, i64>;

/// Where new offsets are; one of them.
#[derive(Debug, Args)]
#[group(multiple = false)]
pub(crate) struct Target {
    /// Reset to the earliest offset
    #[arg(long)]
    to_earliest: bool,
    /// Reset to the latest offset
    #[arg(long)]
    to_latest: bool,
    /// Reset to this offset
    #[arg(long, value_name = "OFFSET")]
    to_offset: Option<i64>,
    /// Shift forward by this many records, or backward if negative
    #[arg(long, value_name = "N", allow_hyphen_values = true)]
    shift_by: Option<i64>,
    /// Reset to the first record at or after this time, such as 2026-01-31T12:00:00.000
    #[arg(long, value_name = "TIME", value_parser = timestamp)]
    to_datetime: Option<i64>,
    /// Reset to the offset from this long ago, such as P1DT12H
    #[arg(long, value_name = "DURATION", value_parser = duration_ms)]
    by_duration: Option<i64>,
    /// Reset to the offsets in a CSV file: topic,partition,offset, with a leading group column for multiple groups
    #[arg(long, value_name = "FILE")]
    from_file: Option<PathBuf>,
}

/// Flags of `--reset-offsets`.
#[derive(Debug, Args)]
#[group(multiple = true)]
pub(crate) struct Reset {
    #[command(flatten)]
    target: Target,
    /// Reset to the current committed offset
    #[arg(long, conflicts_with = "Target")]
    to_current: bool,
    /// Reset the offsets
    #[arg(long, conflicts_with = "dry_run")]
    pub(crate) execute: bool,
    /// Only show the new offsets
    #[arg(long)]
    pub(crate) dry_run: bool,
    /// Print CSV
    #[arg(long)]
    export: bool,
}

/// Where new offsets apply.
#[derive(Debug)]
pub(crate) struct Scope<'a> {
    /// The group.
    pub(crate) group: &'a str,
    /// Whether no other group is reset, so that a CSV file needs no column for the group.
    pub(crate) is_only_group: bool,
    /// The partitions, unless a file names them.
    pub(crate) partitions: Vec<TopicPartition>,
    /// Committed offsets of the group.
    pub(crate) committed: Offsets,
}

impl Target {
    /// Whether the partitions come from a file.
    pub(crate) fn has_file(&self) -> bool {
        self.from_file.is_some()
    }

    /// The new offsets of a group; `None` if no flag names them.
    pub(crate) async fn offsets(&self, admin: &Admin, scope: Scope<'_>) -> anyhow::Result<Option<Offsets>> {
        let Scope { group, is_only_group, partitions, committed } = scope;
        let since = self.by_duration.map(|ms| wall_clock_ms() - ms).or(self.to_datetime);
        let offsets = match (&self.from_file, self.to_offset, self.shift_by, since) {
            (Some(path), ..) => {
                let plan = parse_plan(&ottla_config::text::read(path, fs::read)?, is_only_group, group)?;
                // ListOffsets would wait for the leader of a partition that does not exist.
                let mut topics: BTreeMap<&str, Vec<i32>> = BTreeMap::new();
                for tp in plan.keys() {
                    topics.entry(&tp.topic).or_default().push(tp.partition);
                }
                for (topic, ids) in topics {
                    let failure = |cause| Failure(format!("Cannot reset the offsets of topic {topic}: {cause}"));
                    some_partitions(admin, topic, ids).await.map_err(failure)?;
                }
                within_log(admin, plan).await?
            }
            (_, Some(offset), ..) => within_log(admin, partitions.into_iter().map(|tp| (tp, offset)).collect()).await?,
            (_, _, Some(by), _) => within_log(admin, shifted(partitions, &committed, by)?).await?,
            (.., Some(ms)) => offsets_since(admin, &partitions, ms).await?,
            _ if self.to_earliest => offsets_at(admin, &partitions, OffsetSpec::Earliest).await?,
            _ if self.to_latest => offsets_at(admin, &partitions, OffsetSpec::Latest).await?,
            _ => return Ok(None),
        };
        Ok(Some(offsets))
    }
}

impl Reset {
    /// Whether the partitions come from a file.
    pub(crate) fn has_file(&self) -> bool {
        self.target.has_file()
    }

    /// The new offsets of a group.
    pub(crate) async fn offsets(&self, admin: &Admin, scope: Scope<'_>) -> anyhow::Result<Offsets> {
        if self.to_current {
            let mut offsets = offsets_at(admin, &scope.partitions, OffsetSpec::Latest).await?;
            offsets.extend(scope.committed.into_iter().filter(|(tp, _)| scope.partitions.contains(tp)));
            return Ok(offsets);
        }
        self.target.offsets(admin, scope).await?.context(
            "Option '[reset-offsets]' requires one of the following scenarios: --to-offset, --shift-by, --to-datetime, \
             --by-duration, --to-earliest, --to-latest, --from-file, --to-current",
        )
    }

    /// Prints the new offsets of groups as a table or as CSV.
    pub(crate) fn print(&self, groups: &BTreeMap<String, Offsets>, widths: &[usize]) -> anyhow::Result<()> {
        if !self.export {
            return print_new_offsets(groups, widths);
        }
        let is_only_group = groups.len() == 1;
        let mut csv = String::new();
        for (group, offsets) in groups {
            let name = if is_only_group { String::new() } else { format!("{group},") };
            let lines = offsets.iter().map(|(tp, offset)| format!("{name}{},{},{offset}\n", tp.topic, tp.partition));
            csv.extend(lines);
        }
        print(&format!("{csv}\n"))
    }
}

/// Prints a table of new offsets, whose columns are at least so wide.
pub(crate) fn print_new_offsets(groups: &BTreeMap<String, Offsets>, widths: &[usize]) -> anyhow::Result<()> {
    let mut rows = vec![head(&["GROUP", "TOPIC", "PARTITION", "NEW-OFFSET"])];
    for (group, offsets) in groups {
        let cells = |(tp, offset): (&TopicPartition, &i64)| {
            vec![group.clone(), tp.topic.to_string(), tp.partition.to_string(), offset.to_string()]
        };
        rows.extend(offsets.iter().map(cells));
    }
    print(&format!("{}\n", table(&rows, widths)))
}

/// The partitions of topics: of a whole topic, or as `topic:0,1`.
pub(crate) async fn partitions(admin: &Admin, topics: &[String]) -> anyhow::Result<Vec<TopicPartition>> {
    let mut found = Vec::new();
    for text in topics {
        if let Selected::Partitions(topic, ids) = topic_selection::parse(text)? {
            found.extend(some_partitions(admin, topic, ids).await?);
            continue;
        }
        for topic in admin.describe_topics(std::slice::from_ref(text)).await? {
            let unknown = || Failure(message(&Error::broker(&*topic.name, topic.error.code(), None)));
            ensure!(!topic.partitions.is_empty(), unknown());
            found.extend(topic.partitions.iter().map(|p| TopicPartition::new(&*topic.name, p.partition)));
        }
    }
    Ok(found)
}

/// The partitions of `topic:0,1`, which must exist.
async fn some_partitions(admin: &Admin, topic: &str, ids: Vec<i32>) -> anyhow::Result<Vec<TopicPartition>> {
    let described = admin.describe_topics(&[topic.to_owned()]).await?;
    let Some(known) = described.first().filter(|topic| !topic.partitions.is_empty()) else {
        let cause = described.first().map_or(ErrorCode::UnknownTopicOrPartition, |topic| topic.error);
        bail!(nested(&Error::broker(topic, cause.code(), None)))
    };
    let missing: Vec<String> =
        ids.iter().filter(|id| known.partition(**id).is_none()).map(|id| format!("{topic}-{id}")).collect();
    ensure!(missing.is_empty(), Failure(format!("The partitions \"{}\" do not exist", missing.join(", "))));
    Ok(ids.into_iter().map(|id| TopicPartition::new(topic, id)).collect())
}

fn shifted(partitions: Vec<TopicPartition>, committed: &Offsets, by: i64) -> anyhow::Result<Offsets> {
    let offset = |tp: TopicPartition| {
        let from = committed.get(&tp).with_context(|| {
            format!("Cannot shift offset for partition {tp} since there is no current committed offset")
        })?;
        let offset = from.saturating_add(by);
        Ok((tp, offset))
    };
    partitions.into_iter().map(offset).collect()
}

/// Whether a group is inactive or does not exist. Prints an error otherwise.
pub(crate) fn may_reset(group: &str, state: Option<&str>) -> anyhow::Result<bool> {
    let Some(state) = state.filter(|state| !["Empty", "Dead"].contains(state)) else { return Ok(true) };
    print(&format!(
        "\nError: Assignments can only be reset if the group '{group}' is inactive, but the current state is {state}.\n"
    ))?;
    Ok(false)
}

/// The offsets of the first records from a time on. After the last record, the end.
pub(crate) async fn offsets_since(admin: &Admin, partitions: &[TopicPartition], ms: i64) -> anyhow::Result<Offsets> {
    let ends = offsets_at(admin, partitions, OffsetSpec::Latest).await?;
    let mut found = offsets_at(admin, partitions, OffsetSpec::Timestamp(ms)).await?;
    for (tp, offset) in found.iter_mut().filter(|(_, offset)| **offset < 0) {
        let TopicPartition { topic, partition } = tp;
        print(&format!(
            "\nWarn: Partition {partition} from topic {topic} is empty. Falling back to latest known offset.\n"
        ))?;
        *offset = ends.get(tp).copied().unwrap_or(0);
    }
    Ok(found)
}

/// Moves offsets before the log start or after the end to the nearest one that exists.
async fn within_log(admin: &Admin, wanted: Offsets) -> anyhow::Result<Offsets> {
    let partitions: Vec<TopicPartition> = wanted.keys().cloned().collect();
    let ranges = log_ranges(admin, &partitions).await?;
    let clamped = wanted.into_iter().zip(ranges).map(|((tp, offset), (start, end))| {
        let nearest = offset.clamp(start, end);
        if nearest != offset {
            eprintln!("New offset ({offset}) of {tp} is outside of the log. Value will be set to {nearest}");
        }
        (tp, nearest)
    });
    Ok(clamped.collect())
}

/// Parses the offsets of a group from CSV.
fn parse_plan(text: &str, is_single: bool, group: &str) -> anyhow::Result<Offsets> {
    let mut plan = Offsets::new();
    for line in text.lines().map(str::trim).filter(|line| !line.is_empty()) {
        let mut cells: Vec<&str> = line.split(',').map(|cell| cell.trim().trim_matches('"')).collect();
        let wrong =
            || format!("`{line}` is not topic,partition,offset (with a leading group column for multiple groups)");
        if !is_single || cells.len() == 4 {
            ensure!(cells.len() == 4, wrong());
            if cells.remove(0) != group {
                continue;
            }
        }
        let [topic, partition, offset] = cells[..] else { bail!(wrong()) };
        let tp = TopicPartition::new(topic, partition.parse().with_context(wrong)?);
        plan.insert(tp, offset.parse().with_context(wrong)?);
    }
    ensure!(!plan.is_empty(), "No reset plan for group {group} found");
    Ok(plan)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_plan_names_the_group_if_there_are_several() {
        let one = parse_plan("orders,0,5\r\n\"orders\",1,6\n", true, "g").expect("valid");
        assert_eq!(one.into_values().collect::<Vec<_>>(), [5, 6]);
        let several = parse_plan("g,orders,0,5\nh,orders,0,7\n", false, "h").expect("valid");
        assert_eq!(several.into_values().collect::<Vec<_>>(), [7]);
        assert!(parse_plan("orders,0\n", true, "g").is_err() && parse_plan("", true, "g").is_err());
    }
}
