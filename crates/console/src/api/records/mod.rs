//! Records of a topic: browse, search, write, save, and load again.

mod effect;
mod file;
mod import;
mod write;

use std::time::Duration;

use ottla_actions::Fault;
use ottla_actions::catalog::due_times;
use ottla_admin::date_time::timestamp;
use ottla_http::Query;
use ottla_records::{Damage, Filter, Records, Side, Start, Wanted};
use serde_json::{Value, json};

pub(super) use effect::LoadEffect;
pub(crate) use file::save;
pub(super) use write::{load, produce};

/// Records of a page, and the most that may be asked for.
const LIMIT: (usize, usize) = (50, 500);
/// Default, shortest and longest time of a search in milliseconds. Then the search returns the records that it has
/// found.
const BUDGET_MS: (u64, u64, u64) = (3_000, 50, 10_000);
/// Bytes of a key or value that a page shows. `whole` shows all.
const SHOWN: usize = 16 << 10;

/// `GET /api/topics/NAME/records`: the newest records, or those `from` an offset, a time, the start, or a `place` on.
pub(super) async fn browse(records: &Records, topic: &str, query: &Query) -> Result<Value, Fault> {
    let mut wanted = wanted(query, LIMIT)?;
    let change = match query.get("topic_id") {
        Some(topic_id) => records.resume(topic, topic_id, &mut wanted).await?,
        None => None,
    };
    let (page, mut warnings) = records.find_with_warnings(topic, &wanted).await?;
    warnings.extend(change);
    let most = if query.get("whole").is_some() { usize::MAX } else { SHOWN };
    let mut shown = Vec::with_capacity(page.records.len());
    for record in &page.records {
        shown.push(records.show(record, most).await);
    }
    if query.get("due").is_some() {
        let times = due_times(records.admin(), topic, &page.records).await?;
        shown.iter_mut().zip(times).for_each(|(record, due_ms)| record["due_ms"] = due_ms.into());
    }
    Ok(json!({
        "topic": topic,
        "topic_id": page.topic_id.to_string(),
        "order": if page.is_newest_first { "newest first" } else { "oldest first" },
        "records": shown,
        "scanned": page.scanned,
        "progress": page.progress(),
        "next": page.next(),
        "start_offsets": page.starts,
        "end_offsets": page.ends,
        "unread_partitions": page.unread,
        "warnings": warnings,
        "damaged": page.damaged.iter().map(Damage::to_json).collect::<Vec<_>>(),
    }))
}

/// The search that the parameters of an address describe. `limit` has the usual number of records and the most.
fn wanted(query: &Query, limit: (usize, usize)) -> Result<Wanted, Fault> {
    let mut filter = Filter::default();
    if let Some(key) = query.get("key") {
        filter = filter.with_key(key).map_err(|error| Fault::invalid(error.to_string()))?;
    }
    if let Some(part) = query.get("q") {
        filter = filter.with_part(part).map_err(|error| Fault::invalid(error.to_string()))?;
    }
    if let Some(condition) = query.get("where") {
        filter = filter.with_condition(condition).map_err(|error| Fault::invalid(error.to_string()).at("where"))?;
    }
    let budget = query.parsed("within")?.unwrap_or(BUDGET_MS.0).clamp(BUDGET_MS.1, BUDGET_MS.2);
    Ok(Wanted {
        partition: query.parsed("partition")?,
        from: start(query)?,
        place: query.get("place").map(str::to_owned),
        filter,
        limit: query.parsed("limit")?.unwrap_or(limit.0).clamp(1, limit.1),
        budget: Duration::from_millis(budget),
    })
}

fn start(query: &Query) -> Result<Start, Fault> {
    // The place from an earlier page precedes an offset or a time.
    let number = |given: Option<i64>, missing: &str| match (given, query.get("place")) {
        (None, None) => Err(Fault::invalid(missing)),
        (number, _) => Ok(number.unwrap_or_default()),
    };
    match query.get("from").unwrap_or("latest") {
        "latest" => Ok(Start::Latest),
        "earliest" => Ok(Start::Earliest),
        "offset" => Ok(Start::Offset(number(query.parsed("offset")?, "offset=N is missing")?)),
        "time" => {
            let time = query.get("time").map(timestamp).transpose().map_err(Fault::invalid)?;
            Ok(Start::Time(number(time, "time=TIME is missing")?))
        }
        other => Err(Fault::invalid(format!("from={other}: expected latest, earliest, offset or time"))),
    }
}

/// `GET /api/topics/NAME/schemas`: the latest schemas for keys and values, each with the form that asks for a value.
pub(super) async fn schemas(records: &Records, topic: &str) -> Result<Value, Fault> {
    crate::report::view(records.admin(), topic).await?;
    let Some(schemas) = records.decoder().schemas() else { return Ok(json!({ "registry": false })) };
    let mut found = json!({ "registry": true });
    for side in [Side::Key, Side::Value] {
        found[side.name()] = match schemas.latest(topic, side).await {
            Ok(Some(latest)) => json!({
                "subject": latest.subject,
                "version": latest.version,
                "id": latest.id,
                "type": latest.format.schema_type().name(),
                "form": latest.format.form(),
                "messages": latest.format.messages().iter()
                    .map(|name| json!({ "name": name, "form": latest.format.form_of(Some(name)) }))
                    .collect::<Vec<_>>(),
            }),
            Ok(None) => Value::Null,
            Err(cause) => json!({ "error": cause }),
        };
    }
    Ok(found)
}
