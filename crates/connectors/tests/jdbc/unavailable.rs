//! The sink never writes the placeholder for a value that the source could not read.

use ottla_connect_api::data::Data;
use serde_json::json;

use super::sink::{Target, data, names, put, record, row};

const PLACEHOLDER: &str = "__debezium_unavailable_value";

pub(super) async fn leaves_columns_unchanged(target: &Target<'_>) {
    (target.run)("CREATE TABLE toasted (id int PRIMARY KEY, v text NOT NULL, n int)");
    let write = |id: i64, text: &str, number: i64| {
        let value = data(&[("v", "string", json!(text)), ("n", "int64", json!(number))]);
        record("toasted", data(&[("id", "int64", json!(id))]), value)
    };
    let mut sink = target.sink(&[]);
    let only_placeholder = row("toasted", 1, "string", json!(PLACEHOLDER));
    put(&mut sink, vec![write(1, "long", 1), write(1, PLACEHOLDER, 2), write(1, PLACEHOLDER, 2), only_placeholder])
        .await
        .unwrap();
    target.has(1, "toasted WHERE v = 'long' AND n = 2");

    // A changed key has no row that could supply the value.
    names(put(&mut sink, vec![write(2, PLACEHOLDER, 3)]).await, &["column v", "REPLICA IDENTITY FULL"]);
    let mut inserting = target.sink(&[("insert.mode", "insert")]);
    names(put(&mut inserting, vec![write(2, PLACEHOLDER, 3)]).await, &["column v", "REPLICA IDENTITY FULL"]);
    let mut tolerant = target.sink(&[("errors.tolerance", "all")]);
    names(put(&mut tolerant, vec![write(3, "a", 3), write(2, PLACEHOLDER, 3), write(4, "b", 3)]).await, &["column v"]);
    let mut superseded = write(2, PLACEHOLDER, 3);
    superseded.record.headers.push(("__ottla.superseded".to_owned(), Data::NULL));
    put(&mut sink, vec![superseded]).await.unwrap();
    target.has(3, "toasted");
    target.has(0, "toasted WHERE id = 2");
}
