//! The same `SELECT` as a push query, as a persistent query and, of a table, as a pull query: all three have the rows
//! that its case states.
//!
//! A file of `ways/` has statements that make sources with rows, and then cases:
//!
//! ```text
//! ? stream or table: what the case shows
//! SELECT … EMIT CHANGES
//! ["a", 1]        a row of the push query, and of the topic of the persistent one, in its order
//! = ["a", 1]      a row of the pull query; without any, the last row with each key, the first column
//! =               the pull query has no row
//! : 7 ABS(number) an expression over the only row of the stream `one`, after its value
//! ```
//!
//! `SQL_CASES_FILTER` names files or cases.

use std::collections::BTreeMap;
use std::path::Path;

use ottla_env::time;
use serde_json::{Value as Json, json};

use crate::server::support::{PATIENCE, Sql, with_node};

/// A `SELECT` with its rows.
#[derive(Debug, Clone, Default)]
struct Way {
    name: String,
    is_table: bool,
    select: String,
    rows: Vec<Json>,
    /// The rows of the pull query, if they are stated.
    pulled: Option<Vec<Json>>,
}

impl Way {
    /// The rows of the table at the end.
    fn last_rows(&self) -> Vec<Json> {
        if let Some(pulled) = &self.pulled {
            return pulled.clone();
        }
        let by_key = |row: &Json| (row[0].to_string(), row.clone());
        self.rows.iter().map(by_key).collect::<BTreeMap<_, _>>().into_values().collect()
    }
}

/// The statements of a file, and its cases.
fn read(text: &str) -> (String, Vec<Way>) {
    let (mut statements, mut ways) = (String::new(), Vec::<Way>::new());
    let json = |text: &str| serde_json::from_str(text).unwrap_or_else(|error| panic!("{error}: {text}"));
    for line in text.lines().map(str::trim).filter(|line| !line.is_empty() && !line.starts_with("--")) {
        if let Some(name) = line.strip_prefix("? ") {
            let is_table = name.starts_with("table: ");
            assert!(is_table || name.starts_with("stream: "), "{line}");
            ways.push(Way { name: name.to_owned(), is_table, ..Way::default() });
            continue;
        }
        if let Some(case) = line.strip_prefix(": ") {
            ways.push(expression(case));
            continue;
        }
        match ways.last_mut() {
            None => statements.extend([line, "\n"]),
            Some(way) if line.starts_with('=') => {
                let row = (line != "=").then(|| json(&line[1..]));
                way.pulled.get_or_insert_default().extend(row);
            }
            Some(way) if line.starts_with('[') => way.rows.push(json(line)),
            Some(way) => way.select.extend([line, " "]),
        }
    }
    (statements, ways)
}

/// A case of a value and its expression.
fn expression(case: &str) -> Way {
    let mut values = serde_json::Deserializer::from_str(case).into_iter::<Json>();
    let value = values.next().unwrap().unwrap_or_else(|error| panic!("{error}: {case}"));
    let expression = case[values.byte_offset()..].trim();
    let select = format!("SELECT {expression} AS result FROM one EMIT CHANGES");
    Way { name: expression.to_owned(), select, rows: vec![json!([value])], ..Way::default() }
}

fn sorted(mut rows: Vec<Json>) -> Vec<String> {
    rows.sort_by_key(Json::to_string);
    rows.iter().map(Json::to_string).collect()
}

/// The header and the rows of a push query, which has to have as many.
async fn pushed(sql: &Sql, select: &str, count: usize) -> Result<Vec<Json>, String> {
    let text = format!("{} LIMIT {count};", select.trim());
    let lines = time::timeout(PATIENCE, sql.stream(&text)).await;
    lines.map_err(|_| format!("has not {count} rows: {text}"))
}

/// Runs a case in all ways. The error says what differs.
async fn run(sql: &Sql, way: &Way, number: usize) -> Result<(), String> {
    let differs = |what: &str, rows: &[Json]| {
        let lines = |rows: &[Json]| rows.iter().map(|row| format!("\n    {row}")).collect::<String>();
        format!("{what} has{}\n  not{}", lines(rows), lines(&way.rows))
    };
    let mut lines = pushed(sql, &way.select, way.rows.len()).await?;
    let rows = lines.split_off(1);
    if rows != way.rows {
        return Err(differs("the push query", &rows));
    }
    let names = lines[0]["columnNames"].as_array().into_iter().flatten().filter_map(Json::as_str);
    let names = names.map(|name| format!("`{name}`")).collect::<Vec<_>>().join(", ");
    let (kind, result) = (if way.is_table { "TABLE" } else { "STREAM" }, format!("way_{number}"));
    let created = sql.ksql(&format!("CREATE {kind} {result} AS {};", way.select.trim())).await;
    created.map_err(|error| format!("the persistent query is refused: {error}"))?;
    let rows = pushed(sql, &format!("SELECT {names} FROM {result} EMIT CHANGES"), way.rows.len()).await?.split_off(1);
    if rows != way.rows {
        return Err(differs("the persistent query", &rows));
    }
    if way.is_table {
        let rows = sql.rows(&format!("SELECT {names} FROM {result};")).await;
        if sorted(rows.clone()) != sorted(way.last_rows()) {
            return Err(differs("the pull query", &rows) + &format!("\n  at the end: {:?}", way.last_rows()));
        }
    }
    sql.execute(&format!("DROP {kind} {result} DELETE TOPIC;")).await;
    Ok(())
}

#[allow(clippy::disallowed_methods, reason = "a test reads its cases")]
fn files() -> Vec<(String, String)> {
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/server/ways");
    let entries = std::fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path());
    let read = |path: std::path::PathBuf| {
        (path.file_stem().unwrap().to_string_lossy().into_owned(), std::fs::read_to_string(&path).unwrap())
    };
    let mut files: Vec<_> = entries.map(read).collect();
    files.sort();
    files
}

/// Runs the cases of the files that `is_wanted` names.
fn run_files(is_wanted: impl Fn(&str) -> bool) {
    let filter = std::env::var("SQL_CASES_FILTER").unwrap_or_default();
    with_node(async |cluster| {
        let (mut count, mut wrong) = (0, Vec::new());
        for (file, text) in files().into_iter().filter(|(file, _)| is_wanted(file)) {
            let (statements, ways) = read(&text);
            let ways = ways.into_iter().filter(|way| format!("{file} {}", way.name).contains(&filter));
            let closed_only = ("ottla.sql.query.open.windows.enabled", "false");
            let sql = cluster.sql(&[("ksql.service.id", &format!("{file}_")), closed_only]).await;
            sql.execute(&statements).await;
            for way in ways {
                count += 1;
                if let Err(difference) = run(&sql, &way, count).await {
                    wrong.push(format!("{file}: {}\n  {difference}", way.name));
                }
            }
            sql.server.stop().await;
        }
        println!("{} of {count} cases have the same rows in all ways", count - wrong.len());
        assert!(wrong.is_empty(), "{}", wrong.join("\n"));
    });
}

#[test]
fn push_and_pull_queries_have_the_rows_of_persistent_ones() {
    run_files(|file| file == "time");
}

#[test]
#[ignore = "deep: a group for each of many queries"]
fn all_ways_have_the_same_rows() {
    run_files(|_| true);
}
