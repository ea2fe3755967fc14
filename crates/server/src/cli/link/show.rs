//! Prints the status and progress of links.

use std::collections::VecDeque;
use std::time::Duration;

use anyhow::bail;
use indicatif::{HumanCount, ProgressBar};
use ottla_env::time;
use ottla_link::control::Control;
use ottla_link::status::{Overview, State, Status, TopicStatus};
use ottla_tools::date_time::Utc;

use crate::cli::units::{count, duration};
use crate::output::{self, Format, OutputArgs, Table, bytes_of};

const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// The number of polls over which the rate is averaged, and between two lines if there is no terminal.
const WINDOW: usize = 40;
/// The number of polls from which a single status estimates the remaining time.
const ESTIMATE_POLLS: usize = 6;
/// How long `--wait` tolerates a problem or an unavailable cluster while it sees no progress.
const STALL_TIMEOUT_MS: i64 = 60_000;

pub(super) fn number(value: Option<i64>) -> String {
    value.map_or_else(|| "unknown".to_owned(), |value| value.to_string())
}

/// What a link is copying, such as `3 topics and 1 group`.
pub(super) fn scope(status: &Status) -> String {
    format!("{} and {}", count(status.mirrors().count(), "topic"), count(status.pass.groups, "group"))
}

pub(super) fn list(overview: &Overview, output: &OutputArgs) -> anyhow::Result<()> {
    let mut table = Table::new(&["LINK", "SOURCE", "STATE", "TOPICS", "LAG"]);
    for Status { link, state, topics, lag, .. } in &overview.links {
        let source = link.definition.source.clone();
        table.row([link.name.clone(), source, state.to_string(), topics.len().to_string(), number(*lag)]);
    }
    output.show(&overview.links, || vec![table])?;
    overview.unreadable.iter().for_each(|(name, cause)| output::note(&format!("link {name} cannot run: {cause}")));
    Ok(())
}

/// Prints a status with the remaining time, or after the link has caught up if `waits` is set.
pub(super) async fn status(
    control: &Control,
    mut last: Status,
    waits: bool,
    output: &OutputArgs,
) -> anyhow::Result<()> {
    let mut pace = Pace::default();
    if waits {
        let outcome = follow(control, &mut last, &mut pace).await;
        return print(&last, output).and(outcome);
    }
    for _ in 0..ESTIMATE_POLLS {
        if output.format == Format::Table && last.state == State::Copying {
            time::sleep(POLL_INTERVAL).await;
            last = control.status().await?;
            pace.add(time::monotonic_ms(), last.lag);
        }
    }
    print(&last, output)?;
    if output.format == Format::Table && last.state == State::Copying {
        output::note(&pace.describe());
    }
    Ok(())
}

async fn follow(control: &Control, last: &mut Status, pace: &mut Pace) -> anyhow::Result<()> {
    let (spinner, mut healthy_at_ms) = (ProgressBar::new_spinner(), time::monotonic_ms());
    for poll in 1_usize.. {
        if matches!(last.state, State::Following | State::Promoted | State::FailedOver) {
            break;
        }
        if let Some(topic) = last.mirrors().find(|topic| topic.state == State::Stopped) {
            bail!("topic {} is stopped", topic.name);
        }
        time::sleep(POLL_INTERVAL).await;
        let (polled, now_ms) = (control.status().await, time::monotonic_ms());
        if polled.as_ref().is_ok_and(|status| status.state != State::Degraded || status.lag != last.lag) {
            healthy_at_ms = now_ms;
        } else if now_ms - healthy_at_ms > STALL_TIMEOUT_MS {
            bail!("link {} cannot copy everything", polled?.link.name);
        }
        let Ok(status) = polled else { continue };
        pace.add(now_ms, status.lag);
        let problem = status.pass.problems.first().or_else(|| status.mirrors().find_map(|t| t.reason.as_ref()));
        let line = problem.map_or_else(|| pace.describe(), |problem| format!("{}; {problem}", pace.describe()));
        if spinner.is_hidden() && poll % WINDOW == 0 {
            output::note(&line);
        }
        spinner.set_message(output::visible(&line));
        spinner.tick();
        *last = status;
    }
    Ok(())
}

/// Recent samples of time and lag.
#[derive(Default)]
struct Pace(VecDeque<(i64, i64)>);

impl Pace {
    fn add(&mut self, now_ms: i64, lag: Option<i64>) {
        self.0.extend(lag.map(|lag| (now_ms, lag)));
        if self.0.len() > WINDOW {
            self.0.pop_front();
        }
    }

    fn describe(&self) -> String {
        let Some(((first_ms, first), (last_ms, lag))) = self.0.front().zip(self.0.back()) else {
            return "the lag is not known yet".to_owned();
        };
        if *lag == 0 {
            return "the records are copied; copying group offsets and comparing compacted topics".to_owned();
        }
        let left = format!("{} records to copy", HumanCount(lag.unsigned_abs()));
        if lag >= first {
            return left;
        }
        let per_ms = (first - lag) as f64 / (last_ms - first_ms).max(1) as f64;
        let (rate, remaining) = (HumanCount((per_ms * 1000.0) as u64), duration((*lag as f64 / per_ms) as i64));
        format!("{left}, catching up by {rate} per second, about {remaining} remaining")
    }
}

pub(super) fn print(status: &Status, output: &OutputArgs) -> anyhow::Result<()> {
    output.show(status, || tables(status))?;
    if output.format != Format::Table {
        return Ok(());
    }
    let pass = &status.pass;
    for (kind, messages) in [("note", &pass.notes), ("problem", &pass.problems), ("waiting", &pass.obstacles)] {
        messages.iter().for_each(|message| output::note(&format!("{kind}: {message}")));
    }
    status.pending_brokers.iter().for_each(|id| output::note(&format!("note: broker {id} has not reported yet")));
    if status.mirrors().any(|topic| topic.state == State::Stopped) {
        output::note(&format!(
            "to copy a stopped topic again, delete it in this cluster; to keep it as it is, run \
             `ottla link failover {} --topic TOPIC`",
            status.link.name
        ));
    }
    if status.link.definition.phase.is_final() && status.topics.iter().any(|topic| topic.name.ends_with(".later")) {
        output::note("note: copied delayed records are delivered only after `ottla delay resume TOPIC`");
    }
    if status.state == State::FailedOver {
        output::note("LAG is from the last contact with the source; records written after COMPLETE AT may be missing");
        output::note("the last changes of properties, ACLs and group offsets may be missing too");
        if status.topic("_schemas").is_some() {
            output::note(
                "schemas registered after that time may be missing too, and the registry would reuse their IDs",
            );
        }
    }
    Ok(())
}

fn tables(status: &Status) -> Vec<Table> {
    let (name, definition) = (&status.link.name, &status.link.definition);
    let throttle =
        definition.throttle.map(|rate| format!(", throttled to {}/s per broker", bytes_of(rate))).unwrap_or_default();
    let details = if definition.phase.is_final() { String::new() } else { format!(", {}{throttle}", scope(status)) };
    let mut topics = Table::new(&["TOPIC", "STATE", "PARTITIONS", "LAG", "COMPLETE AT", "REASON"])
        .titled(format!("link {name} from {}: {}{details}", definition.source, status.state));
    let mut aborted = None;
    for topic in &status.topics {
        topics.row(cells(topic));
        for partition in &topic.partitions {
            for transaction in &partition.aborted {
                let head = || Table::new(&["PARTITION", "SOURCE PRODUCER ID", "FIRST OFFSET"]);
                aborted.get_or_insert_with(|| head().titled("aborted transactions")).row([
                    format!("{}-{}", topic.name, partition.partition),
                    transaction.producer_id.to_string(),
                    transaction.first_offset.to_string(),
                ]);
            }
        }
    }
    [topics].into_iter().chain(aborted).collect()
}

fn cells(topic: &TopicStatus) -> [String; 6] {
    [
        topic.name.clone(),
        topic.state.to_string(),
        topic.partitions.len().to_string(),
        number(topic.lag),
        topic.complete_at_ms().map_or_else(|| "-".to_owned(), |at_ms| Utc(at_ms).to_string()),
        topic.reason.clone().unwrap_or_else(|| "-".to_owned()),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_remaining_time_follows_from_the_decrease_of_the_lag() {
        let mut pace = Pace::default();
        pace.add(0, Some(602_000));
        assert_eq!(pace.describe(), "602,000 records to copy");
        pace.add(1000, None);
        pace.add(2000, Some(600_000));
        assert_eq!(pace.describe(), "600,000 records to copy, catching up by 1,000 per second, about 10 min remaining");
    }
}
