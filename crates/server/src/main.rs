//! The `ottla` binary: a node of the cluster, and the command line tools.
//!
//! ```text
//!   main ──┬── tools        Kafka's tools, as `ottla kafka-topics`
//!          ├── logging      format and level of log lines
//!          └── cli          one file per command
//!               ├── serve   `ottla server`: start and stop of a node
//!               └── output  tables, JSON, YAML, colours, questions
//! ```
//!
//! Exit codes are in [`exit`].

#[macro_use]
mod printing;

mod allocator;
mod cli;
mod config_providers;
mod exit;
mod formatting;
mod free_ports;
mod krb5_conf;
mod loggers;
mod logging;
mod neighbours;
mod output;
mod properties_file;
mod serve;

use std::process::ExitCode;

use clap::{CommandFactory as _, Parser};
use cli::kafka::Call;

/// An Apache Kafka-compatible streaming platform.
#[derive(Debug, Parser)]
#[command(name = "ottla", version = env!("VERSION_WITH_COMMIT"), after_long_help = exit::HELP)]
pub(crate) struct Ottla {
    #[command(flatten)]
    logging: logging::LoggingArgs,
    #[command(subcommand)]
    command: cli::Command,
}

fn main() -> ExitCode {
    exit::without_destructors(run())
}

fn run() -> ExitCode {
    ottla_env::process::refuse_huge_pages();
    allocator::configure();
    krb5_conf::follow_java();
    let arguments = match Call::of(std::env::args_os().collect()) {
        Call::Command(arguments) => arguments,
        Call::Tool(tool, arguments) => return exit::code_of(tool.run(&arguments).map_err(Into::into)),
    };
    let ottla = Ottla::try_parse_from(&arguments).unwrap_or_else(|error| {
        let mut error = cli::help::program().try_get_matches_from(&arguments).err().unwrap_or(error);
        let words: Vec<String> = arguments.iter().map(|word| word.to_string_lossy().into_owned()).collect();
        cli::misspelt::add_tip(&mut error, &Ottla::command(), &words);
        error.exit()
    });
    if let Err(e) = logging::start(&ottla.logging, ottla.command.default_log_level()) {
        output::error(&e, None);
        return ExitCode::from(exit::USAGE);
    }
    exit::code_of(ottla.command.run())
}
