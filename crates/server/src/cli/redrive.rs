//! `ottla redrive`: writes the records of a dead-letter topic back to the topics that they came from. Without
//! `--execute` it only counts the letters by origin and cause.

use std::process::ExitCode;
use std::time::Duration;

use clap::Args;
use ottla_admin::redrive::{Clients, Counted, Redrive, Tally};

use super::connect::ConnectArgs;
use super::units::count;
use crate::output::{self, OutputArgs, Table};

/// Time to count the letters before the question.
const COUNTING: Duration = Duration::from_secs(5);

/// Write dead letters back to the topics that they came from
#[derive(Debug, Args)]
pub(crate) struct RedriveArgs {
    /// Dead-letter topic of a share group, a sink connector or a Streams application
    topic: String,
    /// Write the records instead of only counting them
    #[arg(long)]
    execute: bool,
    /// Skip the confirmation
    #[arg(long, short = 'y')]
    yes: bool,
    /// Write all records to this topic [default: each record's source topic]
    #[arg(long, value_name = "TOPIC")]
    to: Option<String>,
    /// Only records from this source topic; `*` for all. In a cluster with ACLs, --execute requires it unless the
    /// dead-letter topic is named dlq.TOPIC or TOPIC.dlq
    #[arg(long, value_name = "TOPIC")]
    origin: Option<String>,
    /// Only records whose cause contains this text
    #[arg(long, value_name = "TEXT")]
    cause: Option<String>,
    /// Group whose offsets track redrive progress. The offsets also advance past records that the filters skip
    /// [default: redrive-TOPIC]
    #[arg(long)]
    group: Option<String>,
    /// Start at the earliest record, ignoring the group's offsets
    #[arg(long)]
    from_beginning: bool,
    #[command(flatten)]
    connect: ConnectArgs,
    #[command(flatten)]
    output: OutputArgs,
}

pub(super) async fn run(args: RedriveArgs) -> anyhow::Result<ExitCode> {
    let mut redrive = Redrive {
        topic: args.topic,
        to: args.to,
        origin: args.origin,
        cause: args.cause,
        group: args.group,
        from_beginning: args.from_beginning,
        budget: None,
        extent: None,
    };
    let (producer, consumer) = args.connect.producer_and_consumer(Clients::default_producer())?;
    let admin = args.connect.session(&consumer.client).await?;
    let clients = Clients { admin: admin.clone(), producer, consumer };
    if args.execute && !args.yes && output::is_typed() {
        redrive.extent = Some(redrive.extent(&clients).await?);
        let counted = Redrive { budget: Some(COUNTING), ..redrive.clone() }.count(&clients).await?;
        args.connect.confirm(&format!("{}\nWrite them?", redrive.summary(&counted)), false)?;
    }
    let outcome = match args.execute {
        true => redrive.execute(&clients, &mut output::note).await?,
        false => redrive.count(&clients).await?,
    };
    args.output.show(&outcome.tally.rows(), || vec![table(&outcome.tally)])?;
    let done = if args.execute { "written" } else { "would be written; add --execute to write them" };
    let without_destination = if redrive.to.is_none() { outcome.without_origin } else { 0 };
    output::note(&format!("{} {done}", count(outcome.tally.total() - without_destination, "record")));
    if without_destination > 0 {
        let without = count(without_destination, "record");
        output::note(&format!("{without} without a source topic: specify a destination with --to, or --execute fails"));
    }
    if outcome.left_out > 0 {
        let left_out = count(outcome.left_out, "record");
        output::note(&format!("{left_out} skipped; use --from-beginning to read them again"));
    }
    let unavailable = outcome.tally.unavailable;
    anyhow::ensure!(
        unavailable == 0,
        "{} could not be sent, and will be skipped from now on",
        count(unavailable, "record")
    );
    Ok(ExitCode::SUCCESS)
}

fn table(tally: &Tally) -> Table {
    let mut table = Table::new(&["ORIGIN", "RECORDS", "CAUSE"]);
    for Counted { origin, cause, letters } in tally.rows() {
        table.row([origin, letters.to_string(), cause]);
    }
    table
}
