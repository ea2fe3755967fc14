//! `--records` selects the arrays at a path, and is proposed for a file that is one object.

use super::format_tests::{read, summary, tokens, validate};
use super::rows::MAX_ROW_BYTES;
use super::selection::MAX_PATH_BYTES;
use super::tests::{Generator, assert_rejected};
use super::{Import, Options, Source, Target};
use crate::Encoder;

fn select(file: &str, path: &str) -> Result<String, String> {
    read(file.replace('\'', "\""), &format!("'records':'{path}'")).map(|values| values.replace('\n', " "))
}

#[test]
fn the_elements_are_found_among_any_other_values() {
    for seed in 0..300 {
        let random = &mut Generator(seed);
        let values = Vec::from_iter((0..4 + random.below(4)).map(|_| tokens(random, 3)));
        let space = random.pick("| |\r\n\t");
        let spaced = Vec::from_iter(values.iter().map(|tokens| tokens.join(&space)));
        let ([a, b, c, d], records) = spaced.split_first_chunk().unwrap();
        let file = format!(
            r#"{{"x":{a},"r":{space}{{"r":{b},"data"{space}:[{space}{}],"z":{c}}},"data":{d}}}"#,
            records.join(",")
        );
        let expected = Vec::from_iter(values[4..].iter().map(|tokens| tokens.concat())).join("\n");
        assert_eq!(read(&file, "'records':'r.data'").unwrap(), expected, "seed {seed}");
        let end = file.floor_char_boundary(random.below(file.len()));
        assert!(read(&file[..end], "'records':'r.data'").is_err(), "seed {seed}");
    }
}

#[test]
fn a_path_continues_through_pages_arrays_and_names_with_periods() {
    for (file, path) in [
        ("{'data':[1]}\n{'data':[]}{'data':[2]}", "data"),
        ("[{'data':[1]},{'data':[2]}]", "data"),
        ("{'a':[{'b':[1]},{'b':null},{},{'b':[2]}]}", "a.b"),
        ("{'c':[3],'a.b':[1,2]}", "a.b"),
        ("\u{feff}{'d\\u0061ta':[1,2],'database':[3]}", "data"),
    ] {
        assert_eq!(select(file, path).unwrap(), "1 2", "{file}");
    }
    let notes = validate("{\"a\":[{}],\"next\":1}", "'records':'a'", Encoder::Plain).unwrap().summary.notes;
    assert_eq!(notes[1..], [r#"skipped the other fields: "next""#]);
}

#[test]
fn a_wrong_path_and_invalid_json_outside_of_the_array_are_rejected() {
    for (file, position, cause) in [
        ("{'r':{'items':[{}]}}", "--records data", "it has one at r.items"),
        ("{'data':[1]}\n{'Data':[2]}\n{'data':[3]}", "line 2", "no array at --records data"),
        ("[{'data':[1]},\n2]", "line 2", "no array at --records data"),
        ("{'data':{'a':1}}", "line 1, column 9", "not an array"),
        ("{'data':[1],\n'next':nul}", "line 2, column 8", "found \"nul\""),
        ("{'data':[1,]}", "line 1, column 12", "found ']'"),
        ("{'data':[1],}", "line 1, column 13", "field name"),
        ("{'data' [1]}", "line 1, column 9", "':'"),
        ("{'data':[1]} x", "line 1, column 14", "the end of the line"),
        ("{'data':[1]", "line 1", "ends before the value is closed"),
        (&"[".repeat(100_000), "line 1, column 501", "500 levels"),
    ] {
        assert_rejected(select(file, "data"), position, cause);
    }
}

#[test]
fn the_option_is_rejected_for_csv() {
    assert_rejected(read("a,b\n1,2\n", "'format':'csv','records':'a'"), "--records applies only to JSON", "remove");
}

#[test]
fn the_largest_array_of_objects_is_proposed() {
    let proposed = |file: &str| validate(file, "", Encoder::Plain).unwrap().summary.nested_records;
    let file = r#"{"links":[{}],"ids":[1,2,3],"r":{"items":[{"a":1},{"a":2}]}}"#;
    assert_eq!(proposed(file), Some(("r.items".to_owned(), 2)));
    assert!(summary(file).contains("one JSON value"));
    assert_eq!((proposed(&file.repeat(2)), proposed(r#"{"ids":[1]}"#)), (None, None));
    let at_length = |length| proposed(&format!(r#"{{"a":{{"{}":[{{}}]}}}}"#, "b".repeat(length - "a.".len())));
    assert_eq!(at_length(MAX_PATH_BYTES).map(|(path, _)| path.len()), Some(MAX_PATH_BYTES));
    assert_eq!(at_length(MAX_PATH_BYTES + 1), None);

    // Neither the array nor the fields around it have to fit into memory.
    let (text, element) = ("x".repeat(MAX_ROW_BYTES), format!("{{\"a\":\"{}\"}},", "x".repeat(MAX_ROW_BYTES / 2)));
    let large = format!(r#"{{"text":"{text}","features":[{}{{}}]}}"#, element.repeat(3));
    assert_rejected(read(&large, ""), "line 1: the record is longer", "=> --records features");
    assert_eq!(read(&large, "'records':'features'").unwrap().lines().count(), 4);

    let targets = (Target::new(Encoder::Plain, None), Target::new(Encoder::Plain, None));
    let options = Options { is_import: true, ..Options::default() };
    let error =
        Import::validate(Source::Memory(file.into()), &options, targets, &mut |record| match record.value.len() {
            0..10 => Ok(()),
            _ => Err("too large".to_owned()),
        });
    let error = error.unwrap_err();
    assert_eq!((error.flags().unwrap().as_str(), error.outcome()), ("--records r.items", "2 records"));
}
