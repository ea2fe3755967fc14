//! The tables of `ottla topic uses`.

use ottla_admin::report::rate;
use ottla_admin::units::{bytes_of, duration};
use serde_json::Value;

use super::{cell, rows};
use crate::output::{Table, one_line};

/// The summary, a table for each list that has entries, and what the lists may lack.
pub(super) fn tables(uses: &Value, now_ms: i64) -> Vec<Table> {
    let ago = |ms: &Value| ms.as_i64().map_or_else(|| "-".to_owned(), |ms| format!("{} ago", duration(now_ms - ms)));
    let per_second = |value: &Value| value.as_f64().map_or_else(|| "-".to_owned(), rate);
    let client = |client: &Value| {
        let bytes =
            client["bytes_per_s"].as_f64().map_or_else(|| "-".to_owned(), |bytes| bytes_of(bytes.ceil() as u64));
        let [id, user, host, software] = ["client_id", "user", "host", "software"].map(|name| text(&client[name]));
        vec![id, user, host, software, ago(&client["last_use_ms"]), bytes]
    };
    let table = |title: &str, list: &str, head: &[&'static str], row: &dyn Fn(&Value) -> Vec<String>| {
        let entries = uses[list].as_array().filter(|entries| !entries.is_empty())?;
        let mut table = Table::new(head).titled(title);
        entries.iter().for_each(|entry| table.row(row(entry)));
        Some(table)
    };
    let head = |last| ["CLIENT ID", "USER", "HOST", "SOFTWARE", "LAST USE", "BYTES/S", last];
    let plain = |title: &str, list: &str| uses[list].get(0).map(|_| rows(&uses[list]).titled(title));
    let lists = [
        table("Writers", "writers", &head("RECORDS/S"), &|w| {
            [client(w), vec![per_second(&w["records_per_s"])]].concat()
        }),
        table("Readers", "readers", &head("GROUPS"), &|r| [client(r), vec![text(&r["groups"])]].concat()),
        table("Groups", "groups", &["GROUP", "CLIENTS", "PARTITIONS", "STATE", "LAG", "VERDICT"], &|group| {
            let status = &group["status"];
            let verdict = [cell(&status["verdict"]).replace('_', " "), cell(&status["reason"])];
            let verdict = if status["reason"].is_null() { verdict[0].clone() } else { verdict.join(": ") };
            let [id, clients, partitions, state] = ["group", "clients", "partitions", "state"].map(|n| text(&group[n]));
            let lag = match cell(&status["lag"]) {
                lag if status["is_lag_partial"] != true => lag,
                _ if status["lag"] == 0 => "-".to_owned(),
                lag => format!("≥{lag}"),
            };
            vec![id, clients, partitions, state, lag, verdict]
        }),
        table(
            "Producer IDs",
            "producers",
            &["PRODUCER ID", "TRANSACTIONAL ID", "PARTITION NUMBERS", "LAST RECORD", "OPEN TRANSACTION"],
            &|p| {
                let [id, transactional, partitions] =
                    ["producer_id", "transactional_id", "partitions"].map(|n| text(&p[n]));
                vec![id, transactional, partitions, ago(&p["last_written_ms"]), cell(&p["has_open_transaction"])]
            },
        ),
        plain("Connectors", "connectors"),
        plain("Queries", "queries"),
        table("Schemas", "schemas", &["SUBJECT"], &|subject| vec![cell(subject)]),
        table("These lists may be incomplete", "unknown", &["CAUSE"], &|cause| vec![cell(cause)]),
    ];
    let newest = match uses["newest_record_ms"].as_i64() {
        Some(ms) if ms > now_ms + 60_000 => " Its newest record has a timestamp in the future.".to_owned(),
        Some(_) => format!(" Its newest record is from {}.", ago(&uses["newest_record_ms"])),
        None => String::new(),
    };
    let summary = Table::new(&[]).titled(format!("{}{newest}", cell(&uses["summary"])));
    std::iter::once(summary).chain(lists.into_iter().flatten()).collect()
}

fn text(value: &Value) -> String {
    one_line(&cell(value))
}
