//! Exported files hold every value exactly.

use bytes::Bytes;
use ottla_env::diagnostic::Diagnostic;
use ottla_schemas::SchemaType;
use parquet::basic::{ColumnOrder, SortOrder};
use parquet::file::reader::{FileReader as _, SerializedFileReader};
use parquet::record::Field;

use super::*;
use crate::tree::Tree;

/// Writes the elements of a JSON array as a Parquet column. Returns what a reader finds, and the warnings.
fn round_trip(values: &str, declared: Option<ColumnType>) -> (Vec<Field>, Vec<Diagnostic>) {
    let Ok(Tree::List(values)) = Tree::parse(values) else { panic!("{values}") };
    let (mut table, mut file) = (Table::new(FileFormat::Parquet).unwrap(), Vec::<u8>::new());
    table.add_column("v", declared).unwrap();
    values.into_iter().for_each(|value| table.add_row(vec![value]).unwrap());
    let warnings = table.write_to(&mut file, &|| false).unwrap();
    let reader = SerializedFileReader::new(Bytes::from(file)).unwrap();
    (reader.get_row_iter(None).unwrap().map(|row| row.unwrap().into_columns().remove(0).1).collect(), warnings)
}

#[test]
fn a_parquet_column_has_the_type_that_holds_all_values() {
    let text = |text: &str| Field::Str(text.to_owned());
    let cents =
        |n: i128| Field::Decimal(parquet::data_type::Decimal::from_bytes(n.to_be_bytes().to_vec().into(), 38, 2));
    for (values, declared, expected, warnings) in [
        ("[]", None, vec![], 0),
        ("[null,true]", None, vec![Field::Null, Field::Bool(true)], 0),
        ("[9007199254740993]", None, vec![Field::Long(9_007_199_254_740_993)], 0),
        ("[1,-12345678901234567890.10]", None, vec![cents(100), cents(-1_234_567_890_123_456_789_010)], 0),
        ("[0.25]", Some(ColumnType::Decimal { scale: 1 }), vec![cents(25)], 0),
        ("[0.5,1e300]", None, vec![Field::Double(0.5), Field::Double(1e300)], 0),
        (r#"["1970-01-03"]"#, None, vec![Field::Date(2)], 0),
        (r#"["1970-01-01T01:00:01+01:00"]"#, None, vec![Field::TimestampMicros(1_000_000)], 0),
        (r#"["01067",[1]]"#, None, vec![text("01067"), text("[1]")], 0),
        (r#"[1.50,"x"]"#, None, vec![text("1.50"), text("x")], 1),
        ("[1e999]", None, vec![text("1e999")], 1),
    ] {
        let (found, warned) = round_trip(values, declared);
        assert_eq!((found, warned.len()), (expected, warnings), "{values}");
    }
}

/// Polars 1.41 rejects a whole file whose footer has the newer `IEEE_754_TOTAL_ORDER`. The sinks use the same writer.
#[test]
fn a_floating_point_column_has_the_sort_order_that_all_readers_know() {
    let (mut table, mut file) = (Table::new(FileFormat::Parquet).unwrap(), Vec::<u8>::new());
    table.add_column("v", Some(ColumnType::Double)).unwrap();
    table.add_row(vec![Tree::number(0.5)]).unwrap();
    table.write_to(&mut file, &|| false).unwrap();
    let reader = SerializedFileReader::new(Bytes::from(file)).unwrap();
    let footer = reader.metadata().file_metadata();
    assert_eq!(footer.schema_descr().column(0).physical_type(), parquet::basic::Type::DOUBLE);
    assert_eq!(footer.column_order(0), ColumnOrder::TYPE_DEFINED_ORDER(SortOrder::SIGNED));
}

#[test]
fn a_number_beyond_the_limits_of_a_decimal_keeps_its_value() {
    let stored = |number: &str, declared| round_trip(&format!("[{number}]"), declared).0.remove(0);
    let digits = "1".repeat(column::PRECISION as usize);
    assert!(matches!(stored(&digits, None), Field::Decimal(_)));
    assert_eq!(stored(&format!("{digits}1"), None), Field::Str(format!("{digits}1")));
    assert!(matches!(stored("0.123456789", None), Field::Decimal(_)));
    assert_eq!(stored("0.1234567891", None), Field::Double(0.123_456_789_1));
    assert_eq!(stored("0.5", Some(ColumnType::Decimal { scale: column::PRECISION + 1 })), Field::Str("0.5".to_owned()));
}

#[test]
fn a_schema_declares_the_column_types() {
    let avro = r#"{"type":"record","name":"R","fields":[{"name":"d","type":"double"},{"name":"s","type":"string"},
        {"name":"n","type":["null","long"]},{"name":"next","type":["null","R"]}]}"#;
    let protobuf = "syntax = \"proto3\"; import \"google/protobuf/wrappers.proto\"; \
                    message R { double d = 1; string s = 2; google.protobuf.Int64Value n = 3; R next = 4; }";
    for (kind, text) in [(SchemaType::Avro, avro), (SchemaType::Protobuf, protobuf)] {
        let format = crate::Format::new(&(kind, text.to_owned(), Vec::new())).unwrap();
        for (name, expected) in [("d", ColumnType::Double), ("s", ColumnType::Text), ("n", ColumnType::Integer)] {
            let path: Vec<String> = ["next"; 9].into_iter().chain([name]).map(str::to_owned).collect();
            assert_eq!(schema::column_type(&format, Some("R"), &path), Some(expected), "{name}");
        }
    }
}

#[test]
fn csv_cells_are_not_formulas() {
    let csv_row = |cells: &[Tree]| {
        let mut line = String::new();
        write_csv_row(cells, &mut line);
        line
    };
    let cells = [Tree::text("=1+1"), Tree::number("-1.50"), Tree::Null, Tree::List(vec![Tree::text("a")])];
    assert_eq!(csv_row(&cells), "\"'=1+1\",-1.50,,\"[\"\"a\"\"]\"\r\n");
    let within = [Tree::text("x;=1;\"@a\n-b"), Tree::text("a-b; c")];
    assert_eq!(csv_row(&within), "\"x;'=1;'\"\"@a\n'-b\",\"a-b; c\"\r\n");
    assert_eq!(write_csv_row(&within, &mut String::new()), 1);
    let signed = [Tree::text("+4930123456"), Tree::text("-inf"), Tree::text("-1.5")];
    assert_eq!(csv_row(&signed), "\"'+4930123456\",\"'-inf\",\"-1.5\"\r\n");
    assert_eq!(csv_row(&[Tree::Null]), "\"\"\r\n");
}

#[test]
fn columns_and_row_groups_are_bounded() {
    let mut table = Table::new(FileFormat::Csv).unwrap();
    assert!(table.add_column(&"x".repeat(table::MAX_NAME_BYTES + 1), None).is_err());
    assert_eq!((0..9_999).find(|i| table.add_column(&format!("c{i}"), None).is_err()), Some(table::MAX_COLUMNS));

    let (mut table, mut file) = (Table::new(FileFormat::Parquet).unwrap(), Vec::<u8>::new());
    table.add_column("v", None).unwrap();
    (0..40).for_each(|_| table.add_row(vec![Tree::Text("x".repeat(parquet_file::ROW_GROUP_BYTES / 32))]).unwrap());
    table.write_to(&mut file, &|| false).unwrap();
    let reader = SerializedFileReader::new(Bytes::from(file)).unwrap();
    assert_eq!(reader.metadata().row_groups().iter().map(|group| group.num_rows()).collect::<Vec<_>>(), [32, 8]);
}
