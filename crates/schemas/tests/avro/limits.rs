//! Hostile schemas: every function ends, with a small stack and in a short time.

use ottla_schemas::avro::{Schema, incompatibilities};

/// Uses all that a schema can do.
fn exercise(text: &str) -> Result<usize, String> {
    let schema = Schema::parse(text, &[]).map_err(|error| error.to_string())?;
    let length = schema.canonical().len() + schema.normalized().len() + schema.formatted("resolved").unwrap().len();
    _ = schema.check_new();
    Ok(length + incompatibilities(&schema, &schema.clone()).len())
}

#[test]
fn deeply_nested_types_are_refused() {
    let nested = |depth: usize| format!("{}\"int\"{}", r#"{"type":"array","items":"#.repeat(depth), "}".repeat(depth));
    assert!(exercise(&nested(499)).is_ok());
    assert!(exercise(&nested(501)).unwrap_err().contains("nested too deeply"));
    assert!(exercise(&nested(100_000)).unwrap_err().contains("nested too deeply"));
    let record = |i| format!(r#"{{"type":"record","name":"R{i}","fields":[{{"name":"a","type":"#);
    let records = |depth| format!("{}\"int\"{}", (0..depth).map(record).collect::<String>(), "}]}".repeat(depth));
    assert!(exercise(&records(165)).is_ok());
    assert!(exercise(&records(400)).unwrap_err().contains("nested too deeply"));
}

#[test]
fn definitions_that_move_into_each_other_are_refused() {
    let chain = |length: usize| {
        let record =
            |i| format!(r#"{{"type":"record","name":"R{i}","fields":[{{"name":"a","type":["null","R{}"]}}]}}"#, i + 1);
        let records: Vec<String> = (0..length).map(record).collect();
        format!(r#"[{},{{"type":"record","name":"R{length}","fields":[]}}]"#, records.join(","))
    };
    assert!(exercise(&chain(100)).is_ok());
    assert_eq!(exercise(&chain(10_000)).unwrap_err(), "the definitions are nested too deeply");
}

#[test]
fn records_that_use_each_other_are_compared_once() {
    let fields = |i: usize, last: &str| match i {
        30 => format!(r#"{{"name":"a","type":"{last}"}}"#),
        _ => format!(r#"{{"name":"a","type":"R{0}"}},{{"name":"b","type":["null","R{0}"]}}"#, i + 1),
    };
    let schema = |last: &str| {
        let record = |i| format!(r#"{{"type":"record","name":"R{i}","fields":[{}]}}"#, fields(i, last));
        let records: Vec<String> = (0..=30).map(record).collect();
        Schema::parse(&format!("[{}]", records.join(",")), &[]).unwrap()
    };
    assert_eq!(incompatibilities(&schema("int"), &schema("int")), []);
    assert!(!incompatibilities(&schema("int"), &schema("string")).is_empty());
}

#[test]
fn unions_of_records_with_one_name_are_too_large_to_compare() {
    let record = |i| format!(r#"{{"type":"record","name":"n{i}.R","fields":[{{"name":"a","type":"int"}}]}}"#);
    let records: Vec<String> = (0..2000).map(record).collect();
    let schema = Schema::parse(&format!("[{}]", records.join(",")), &[]).unwrap();
    assert!(incompatibilities(&schema, &schema)[0].description.contains("too large"));
}

#[test]
fn a_default_in_nested_unions_of_records_takes_a_bounded_time() {
    let names: Vec<String> = (0..10).map(|i| format!("\"R{i}\"")).collect();
    let union = format!("[{}]", names.join(","));
    let default = |i| if i == 0 { format!("{}1{}", "{\"a\":".repeat(200), "}".repeat(200)) } else { "null".to_owned() };
    let field = |i| format!(r#"{{"name":"a","type":{union},"default":{}}}"#, default(i));
    let record = |i| format!(r#"{{"type":"record","name":"R{i}","fields":[{}]}}"#, field(i));
    let records: Vec<String> = (0..10).map(record).collect();
    assert!(exercise(&format!("[{}]", records.join(","))).is_ok());
}

#[test]
fn long_names_that_types_inherit_are_refused() {
    let schema = |length| format!(r#"{{"type":"fixed","name":"F","namespace":"{}","size":1}}"#, "n".repeat(length));
    assert!(exercise(&schema(511)).is_ok());
    assert_eq!(exercise(&schema(512)).unwrap_err(), "a name is longer than 512 bytes");
}

#[test]
fn many_pairs_of_large_records_are_too_large_to_compare() {
    let fields = |field_type: &dyn Fn(usize) -> String| {
        let field = |i| format!(r#"{{"name":"a{i}","type":{}}}"#, field_type(i));
        (0..3000).map(field).collect::<Vec<_>>().join(",")
    };
    let large = format!(r#"{{"type":"record","name":"L","fields":[{}]}}"#, fields(&|_| "\"int\"".to_owned()));
    let root = |field_type: &dyn Fn(usize) -> String| {
        let text = format!(r#"{{"type":"record","name":"R","fields":[{}]}}"#, fields(field_type));
        Schema::parse(&text, &[]).unwrap()
    };
    let reader = root(&|i| if i == 0 { large.clone() } else { "\"L\"".to_owned() });
    let writer = root(&|i| format!(r#"{{"type":"record","name":"S{i}","fields":[]}}"#));
    assert!(incompatibilities(&reader, &writer)[0].description.contains("too large"));
}

#[test]
fn aliases_do_not_copy_a_long_namespace_without_end() {
    let fixed = |count: usize| {
        let aliases: Vec<String> = (0..count).map(|alias| format!(r#""a{alias}""#)).collect();
        format!(
            r#"{{"type":"fixed","name":"F","namespace":"{}","size":1,"aliases":[{}]}}"#,
            "n".repeat(500),
            aliases.join(",")
        )
    };
    assert!(exercise(&fixed(1_000)).is_ok());
    assert!(exercise(&fixed(40_000)).unwrap_err().contains("too many aliases"));
}
