//! Saves what a search finds as a file: JSON lines, or CSV.

use std::collections::BTreeMap;

use bytes::Bytes;
use hyper::header::{self, HeaderValue};
use ottla_actions::Fault;
use ottla_env::task;
use ottla_http::{Query, Reply, stream};
use ottla_records::{CsvColumns, Records, Start, Wanted};
use tokio::sync::mpsc;

use super::wanted;

/// The limit of a request that has none.
const ALL: usize = usize::MAX;
/// Records of one search.
const PAGE: usize = 5_000;
/// Bytes from which a chunk is sent.
const PIECE: usize = 64 << 10;
/// Most fields with a column of their own.
const MAX_FIELDS: usize = 200;
/// Most chunks that wait for the browser.
const PIECES_AHEAD: usize = 4;

/// Format of the records in a file.
#[derive(Debug)]
enum Shape {
    JsonLines,
    Csv(CsvColumns),
}

/// `GET /api/topics/NAME/records/file`: the records of a search as a file. It is sent while the search runs.
pub(crate) async fn save(records: Records, topic: &str, query: &Query) -> Result<Reply, Fault> {
    let (shape, ending, kind) = match query.get("format").unwrap_or("jsonl") {
        "jsonl" => (Shape::JsonLines, "jsonl", "application/x-ndjson"),
        "csv" => (Shape::Csv(csv_columns(query)?), "csv", "text/csv; charset=utf-8"),
        other => return Err(Fault::invalid(format!("format={other}: expected jsonl or csv"))),
    };
    let mut all = wanted(query, (ALL, ALL))?;
    // JSON lines are loaded in file order. Without a limit, the oldest record is known without a backward search.
    if matches!(shape, Shape::JsonLines) && all.from == Start::Latest && all.limit == ALL && all.place.is_none() {
        all.from = Start::Earliest;
    }
    let (pieces, sent) = mpsc::channel(PIECES_AHEAD);
    // An invalid request returns an error. A later failure is the last line of the file.
    let first = find(&records, topic, &all, all.limit, all.place.clone()).await?;
    let name = topic.to_owned();
    task::spawn("records-file", async move {
        if let Err(error) = write(&records, &name, &all, &shape, first, &pieces).await {
            tracing::debug!(topic = name, %error, "the console failed to complete a record export");
            let line = match shape {
                Shape::JsonLines => format!("{}\n", serde_json::json!({ "incomplete": error.to_string() })),
                Shape::Csv(_) => format!("\"incomplete: {}\"\r\n", error.to_string().replace('"', "\"\"")),
            };
            // Sending fails after the browser has disconnected.
            let _ = pieces.send(line.into()).await;
        }
    });
    let mut reply = stream(kind, sent);
    // Names of topics have only letters, digits, dots, underscores and hyphens.
    if let Ok(value) = HeaderValue::from_str(&format!("attachment; filename=\"{topic}.{ending}\"")) {
        reply.headers_mut().insert(header::CONTENT_DISPOSITION, value);
    }
    Ok(reply)
}

/// The parameters `field` are JSON pointers into the value.
fn csv_columns(query: &Query) -> Result<CsvColumns, Fault> {
    if query.all("field").count() > MAX_FIELDS {
        return Err(Fault::invalid(format!("a file can have at most {MAX_FIELDS} fields as columns")));
    }
    CsvColumns::new(query.all("field"))
        .ok_or_else(|| Fault::invalid("field: expected a JSON pointer such as /user/name"))
}

/// A page, and why it may lack records.
type Found = (ottla_records::Page, Option<String>);

async fn find(
    records: &Records,
    topic: &str,
    all: &Wanted,
    left: usize,
    place: Option<String>,
) -> Result<Found, ottla_records::Error> {
    let wanted = Wanted { limit: left.min(PAGE), place, ..all.clone() };
    let (page, coverage) = records.find_with_coverage(topic, &wanted).await?;
    let undecoded =
        coverage.undecoded_cause().map(|cause| format!("the search could not decode some records: {cause}"));
    let cause = gap(&page).or(undecoded).or(coverage.deletion());
    Ok((page, cause))
}

/// The first and last offset to save of each partition.
type Spans = BTreeMap<i32, (i64, i64)>;

/// Why a page lacks records.
fn gap(page: &ottla_records::Page) -> Option<String> {
    let damaged = page.damaged.first().map(|damage| format!("partition {} has corrupt records", damage.partition));
    damaged.or_else(|| page.unread.first().map(|partition| format!("partition {partition} has no leader")))
}

/// Removes from a place the partitions that have passed their spans. `None` if all have.
fn within(place: &str, spans: &Spans) -> Option<String> {
    let is_open = |part: &str| {
        let (partition, offset) = part.split_once(':')?;
        Some(offset.parse::<i64>().ok()? <= spans.get(&partition.parse().ok()?)?.1)
    };
    let open: Vec<_> = place.split(',').filter(|part| is_open(part) == Some(true)).collect();
    (!open.is_empty()).then(|| open.join(","))
}

/// Follows a backward search to its limit. Returns the spans of its records, and its first gap.
async fn measure(
    records: &Records,
    topic: &str,
    all: &Wanted,
    (mut page, mut cause): Found,
    pieces: &mpsc::Sender<Bytes>,
) -> Result<(Spans, Option<String>), ottla_records::Error> {
    let (mut spans, mut left, mut missing) = (Spans::new(), all.limit, None);
    loop {
        for record in &page.records {
            spans.entry(record.partition).or_insert((record.offset, record.offset)).0 = record.offset;
        }
        left = left.saturating_sub(page.records.len());
        missing = missing.or(cause);
        match page.next().filter(|_| left > 0 && !pieces.is_closed()) {
            Some(place) => (page, cause) = find(records, topic, all, left, Some(place)).await?,
            None => return Ok((spans, missing)),
        }
    }
}

async fn write(
    records: &Records,
    topic: &str,
    all: &Wanted,
    shape: &Shape,
    (mut page, mut cause): Found,
    pieces: &mpsc::Sender<Bytes>,
) -> Result<(), ottla_records::Error> {
    // The file ends with the records that existed at its start, however fast producers add others.
    let existing = page.ends.iter().map(|(partition, end)| (*partition, (0, end - 1)));
    let mut spans = (!page.is_newest_first).then(|| Spans::from_iter(existing));
    let (mut all, mut missing) = (all.clone(), None);
    let outcome =
        |missing: Option<String>| missing.map_or(Ok(()), |cause| Err(ottla_records::Error::Unavailable(cause)));
    // JSON lines are loaded in file order, so the newest records are read a second time, oldest first.
    if matches!(shape, Shape::JsonLines) && page.is_newest_first {
        let (found, gap) = measure(records, topic, &all, (page, cause), pieces).await?;
        if found.is_empty() {
            return outcome(gap);
        }
        let place: Vec<_> = found.iter().map(|(partition, (first, _))| format!("{partition}:{first}")).collect();
        (all.from, spans, missing) = (Start::Earliest, Some(found), gap);
        (page, cause) = find(records, topic, &all, all.limit, Some(place.join(","))).await?;
    }
    let (all, mut left) = (&all, all.limit);
    let mut text =
        if let Shape::Csv(columns) = shape { format!("\u{feff}{}", columns.header()) } else { String::new() };
    loop {
        if let Some(spans) = &spans {
            page.records.retain(|record| spans.get(&record.partition).is_some_and(|(_, last)| record.offset <= *last));
        }
        // A single record that was found is complete, whatever lies near it.
        missing = missing.or(cause).filter(|_| all.limit > 1 || page.records.is_empty());
        for record in &page.records {
            text.push_str(&match shape {
                Shape::JsonLines => records.decoder().saved_line(record).await,
                Shape::Csv(columns) => columns.line(record, &records.decoder().decode(record).await),
            });
            if text.len() >= PIECE && pieces.send(std::mem::take(&mut text).into()).await.is_err() {
                return Ok(());
            }
        }
        left = left.saturating_sub(page.records.len());
        let next = page.next().filter(|_| left > 0);
        let next = match &spans {
            Some(spans) => next.and_then(|place| within(&place, spans)),
            None => next,
        };
        // Sending fails after the browser has disconnected.
        if !text.is_empty() && pieces.send(std::mem::take(&mut text).into()).await.is_err() {
            return Ok(());
        }
        match next.filter(|_| !pieces.is_closed()) {
            Some(place) => (page, cause) = find(records, topic, all, left, Some(place)).await?,
            None => return outcome(missing),
        }
    }
}
