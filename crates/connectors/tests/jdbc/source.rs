//! Dates and times that the source reads in different time zones.

use ottla_connect_api::connector::{SinkRecord, SourceTask};
use ottla_connectors::jdbc::JdbcSource;
use ottla_env::diagnostic::Diagnostics;

use super::sink::{Target, put};
use crate::tasks::{poll, source};

fn reader(target: &Target<'_>, own: &[(&str, &str)]) -> Box<dyn SourceTask> {
    let shared = [("topic.prefix", "copy"), ("incrementing.column.name", "id"), ("poll.interval.ms", "1")];
    source(&JdbcSource, &[&target.access[..], &shared, own].concat(), None)
}

async fn read(task: &mut dyn SourceTask, count: usize) -> Vec<SinkRecord> {
    let mut records = Vec::new();
    while records.len() < count {
        records.extend(poll(task).await.unwrap());
    }
    records.into_iter().map(|read| SinkRecord { record: read.record, partition: 0, offset: 0 }).collect()
}

pub(super) async fn copies_special_times(target: &Target<'_>) {
    (target.run)(
        "CREATE TABLE times AS SELECT id, t::date d, t::timestamp l, t::timestamptz z FROM \
         unnest('{infinity,-infinity,0001-01-01 00:00Z,0044-03-15 12:00Z BC,20000-01-01}'::text[]) WITH ORDINALITY u(t, id); \
         CREATE TABLE copy (LIKE times, PRIMARY KEY (id))",
    );
    for zone in ["UTC", "Europe/Berlin", "America/New_York"].map(|zone| ("db.timezone", zone)) {
        let mut task = reader(target, &[zone, ("mode", "incrementing"), ("query", "SELECT * FROM times")]);
        let mut sink =
            target.sink(&[zone, ("pk.mode", "record_value"), ("pk.fields", "id"), ("delete.enabled", "false")]);
        put(&mut sink, read(&mut *task, 5).await).await.unwrap();
        target.has(5, "times NATURAL JOIN copy");
    }
}

pub(super) async fn reports_an_omitted_time_column(target: &Target<'_>) {
    let mut task = reader(target, &[("mode", "bulk"), ("query", "SELECT 1 AS id, '10:00+02'::timetz AS zoned")]);
    let diagnostics = Diagnostics::default();
    diagnostics.scope(read(&mut *task, 1)).await;
    assert!(diagnostics.list().iter().any(|entry| entry.code == "column_omitted" && entry.subject == "query.zoned"));
}

/// Reads more rows than the drivers buffer, from the table `wide`. São Paulo had no midnight on this date.
pub(super) async fn reads_dates_once(target: &Target<'_>) {
    (target.run)("CREATE TABLE days AS SELECT id, DATE '2018-11-04' AS d FROM wide WHERE id < 300");
    for (zone, count) in ["America/New_York", "Europe/Berlin", "America/Sao_Paulo"].into_iter().zip(300..) {
        let own = [
            ("db.timezone", zone),
            ("mode", "timestamp+incrementing"),
            ("timestamp.column.name", "d"),
            ("query", "SELECT * FROM days"),
        ];
        let mut task = reader(target, &own);
        let first = read(&mut *task, count).await;
        (target.run)(&format!("INSERT INTO days VALUES ({count}, '2018-11-04')"));
        let next = read(&mut *task, 1).await;
        assert_eq!((first.len(), next.len()), (count, 1), "{zone}");
        assert!(first.iter().all(|earlier| earlier.record.value != next[0].record.value), "{zone}");
    }
}
