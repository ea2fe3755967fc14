//! `ottla cluster clients`.

use std::process::ExitCode;

use clap::{Args, ValueEnum};
use ottla_admin::report::{self, ClientRow, rate};

use crate::cli::connect::ConnectArgs;
use crate::output::{self, OutputArgs, Table, bytes_of, one_line};

/// Flags of `clients`.
#[derive(Debug, Args)]
pub(crate) struct ClientsArgs {
    /// List the clients with the highest value first
    #[arg(long, value_enum, default_value = "requests", value_name = "COLUMN")]
    sort: Column,
    #[command(flatten)]
    connect: ConnectArgs,
    #[command(flatten)]
    output: OutputArgs,
}

#[derive(Debug, Clone, Copy, ValueEnum)]
enum Column {
    Requests,
    In,
    Out,
    Errors,
    Throttled,
    Connections,
}

pub(super) async fn run(args: ClientsArgs) -> anyhow::Result<ExitCode> {
    let mut traffic = report::client_traffic(&*args.connect.admin().await?).await?;
    // This command is a client too, so the list is empty only if no broker has reported.
    anyhow::ensure!(!traffic.clients.is_empty(), "{}", traffic.unknown.join("; "));
    let value = |client: &ClientRow| match args.sort {
        Column::Requests => client.requests_per_s,
        Column::In => client.bytes_in_per_s,
        Column::Out => client.bytes_out_per_s,
        Column::Errors => client.errors as f64,
        Column::Throttled => client.throttled_ms as f64,
        Column::Connections => client.connections as f64,
    };
    traffic.clients.sort_by(|a, b| value(b).total_cmp(&value(a)));
    args.output.show(&traffic, || vec![table(&traffic.clients)])?;
    traffic.unknown.iter().for_each(|cause| output::note(&format!("warning: clients may be missing: {cause}")));
    Ok(ExitCode::SUCCESS)
}

/// The client ID, the user and the host.
pub(in crate::cli) fn identity(client: &ClientRow) -> [String; 3] {
    [&client.client_id, &client.user, &client.host].map(|part| one_line(part.as_deref().unwrap_or("(others)")))
}

fn table(clients: &[ClientRow]) -> Table {
    let mut table = Table::new(&[
        "CLIENT ID",
        "USER",
        "HOST",
        "SOFTWARE",
        "CONNECTIONS",
        "REQUESTS/S",
        "MOSTLY",
        "IN/S",
        "OUT/S",
        "ERRORS",
        "LAST ERROR",
        "THROTTLED MS",
    ]);
    let text = |text: Option<&str>| one_line(text.unwrap_or_default());
    for client in clients {
        table.row(identity(client).into_iter().chain([
            text(client.software.as_deref()),
            client.connections.to_string(),
            rate(client.requests_per_s),
            text(client.main_request()),
            bytes_of(client.bytes_in_per_s.ceil() as u64),
            bytes_of(client.bytes_out_per_s.ceil() as u64),
            client.errors.to_string(),
            text(client.last_error.as_deref()),
            client.throttled_ms.to_string(),
        ]));
    }
    table.titled("clients in the last minute")
}
