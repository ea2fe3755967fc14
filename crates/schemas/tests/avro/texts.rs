//! Canonical, normalized and resolved texts.

use ottla_schemas::avro::Schema;

use super::{imports, parse};

/// Texts that are canonical already.
const CANONICAL: &[&str] = &[
    r#""string""#,
    r#"{"type":"int","logicalType":"date"}"#,
    r#"{"type":"array","items":{"type":"array","items":"int"},"java-class":"x"}"#,
    r#"{"type":"map","values":["null","string"]}"#,
    r#"[]"#,
    r#"{"type":"enum","name":"E","symbols":[]}"#,
    r#"{"type":"fixed","name":"F","size":0}"#,
    r#"{"type":"record","name":"R","fields":[{"name":"a","type":["null","R"],"default":null}]}"#,
    r#"{"type":"error","name":"R","doc":"","fields":[{"name":"a","type":"int","doc":""}]}"#,
    // A name that is also a word of the language is written in full.
    r#"{"type":"record","name":"string","namespace":"x","fields":[{"name":"b","type":["null","x.string"]}]}"#,
    r#"{"type":"record","name":"R","fields":[],"z":null,"a":{"c":1,"b":[true,1.5]},"Doc":"y","default":5}"#,
    r#"{"type":"record","name":"R","namespace":"x-y.C$","fields":[]}"#,
    r#"{"type":"record","name":"Café","namespace":"ü","fields":[{"name":"naïve","type":"int"}]}"#,
];

/// Texts with their canonical texts.
const REWRITTEN: &[(&str, &str)] = &[
    (r#" { "type" : "string" } "#, r#""string""#),
    ("/* A */ {\"type\": // b\n \"string\"}", r#""string""#),
    (r#"{"type":"string","name":"s","doc":"d","aliases":["a"],"size":3,"order":1}"#, r#"{"type":"string","order":1}"#),
    (
        r#"{"aliases":["X","n.Y"],"p":1,"default":"A","symbols":["A","B"],"doc":"d","name":"E","type":"enum"}"#,
        r#"{"type":"enum","name":"E","doc":"d","symbols":["A","B"],"default":"A","p":1,"aliases":["X","n.Y"]}"#,
    ),
    (
        r#"{"type":"fixed","name":"m.F","size":4,"aliases":["G","m.G",".G","n.G",".int","int"]}"#,
        r#"{"type":"fixed","name":"F","namespace":"m","size":4,"aliases":["G","n.G","m.int"]}"#,
    ),
    (
        r#"{"size":4,"x":1,"aliases":["m.G"],"name":"F","namespace":"m","type":"fixed"}"#,
        r#"{"type":"fixed","name":"F","namespace":"m","size":4,"x":1,"aliases":["G"]}"#,
    ),
    (
        r#"{"type":"record","name":"R","fields":[{"z":1,"aliases":["b","c","b"],"order":"DESCENDING","default":1,"doc":"d","type":"int","name":"a"}]}"#,
        r#"{"type":"record","name":"R","fields":[{"name":"a","type":"int","doc":"d","default":1,"order":"descending","aliases":["b","c"],"z":1}]}"#,
    ),
    // A namespace is left out where it is inherited.
    (
        r#"{"type":"record","name":"a.b.R","namespace":"x.y","fields":[{"name":"a","type":{"type":"fixed","name":"F","namespace":"q","size":1}},{"name":"b","type":"q.F"},{"name":"c","type":"a.b.R"},{"name":"d","type":{"type":"enum","name":"a.b.E","symbols":[]}}]}"#,
        r#"{"type":"record","name":"R","namespace":"a.b","fields":[{"name":"a","type":{"type":"fixed","name":"F","namespace":"q","size":1}},{"name":"b","type":"q.F"},{"name":"c","type":"R"},{"name":"d","type":{"type":"enum","name":"E","symbols":[]}}]}"#,
    ),
    (
        r#"{"type":"record","name":"x.R","fields":[{"name":"a","type":{"type":"record","name":"S","namespace":"","fields":[{"name":"q","type":"x.R"}]}},{"name":"b","type":"S"}]}"#,
        r#"{"type":"record","name":"R","namespace":"x","fields":[{"name":"a","type":{"type":"record","name":"S","namespace":"","fields":[{"name":"q","type":"x.R"}]}},{"name":"b","type":"S"}]}"#,
    ),
    // The definition moves to the first mention.
    (
        r#"[{"type":"array","items":"S"},{"type":"fixed","name":"S","size":1}]"#,
        r#"[{"type":"array","items":{"type":"fixed","name":"S","size":1}},"S"]"#,
    ),
    // A definition can be repeated.
    (
        r#"{"type":"record","name":"R","fields":[{"name":"a","type":{"type":"fixed","name":"F","size":1}},{"name":"b","type":{"type":"fixed","name":"F","size":1,"doc":"x"}}]}"#,
        r#"{"type":"record","name":"R","fields":[{"name":"a","type":{"type":"fixed","name":"F","size":1}},{"name":"b","type":"F"}]}"#,
    ),
    (
        r#"{"type":"record","name":"R","fields":[{"name":"a","type":"float","default":"1"},{"name":"b","type":"double","default":"NaN"}]}"#,
        r#"{"type":"record","name":"R","fields":[{"name":"a","type":"float","default":1.0},{"name":"b","type":"double","default":"NaN"}]}"#,
    ),
];

/// Texts with the canonical texts of their normal forms.
const NORMALIZED: &[(&str, &str)] = &[
    (
        r#"{"type":"int","connect.version":1,"zz":{"b":1,"a":2},"connect.name":"D","logicalType":"date"}"#,
        r#"{"type":"int","logicalType":"date","connect.name":"D","connect.version":1,"zz":{"a":2,"b":1}}"#,
    ),
    // Days are not in a long, so the attribute is one like others.
    (
        r#"{"type":"long","connect.version":1,"zz":1,"connect.name":"D","logicalType":"date"}"#,
        r#"{"type":"long","connect.name":"D","connect.version":1,"logicalType":"date","zz":1}"#,
    ),
    (
        r#"{"type":"fixed","name":"D","size":8,"a":1,"scale":2,"logicalType":"decimal","precision":5}"#,
        r#"{"type":"fixed","name":"D","size":8,"logicalType":"decimal","precision":5,"scale":2,"a":1}"#,
    ),
    (
        r#"{"type":"bytes","scale":0,"logicalType":"decimal","precision":4,"q":1}"#,
        r#"{"type":"bytes","logicalType":"decimal","precision":4,"q":1,"scale":0}"#,
    ),
    (
        r#"{"type":"error","name":"R","doc":"","aliases":["S","n.T","R"],"fields":[{"name":"a","type":"int","doc":"","aliases":["z","y"],"p":1,"b":2}]}"#,
        r#"{"type":"record","name":"R","fields":[{"name":"a","type":"int","doc":"","aliases":["y","z"],"b":2,"p":1}],"aliases":["R","S","n.T"]}"#,
    ),
    (
        r#"{"type":"record","name":"R","fields":[{"name":"a","type":"float","default":0.12345678901},{"name":"b","type":["double","null"],"default":3},{"name":"c","type":{"type":"map","values":"int"},"default":{"b":1,"a":2}}]}"#,
        r#"{"type":"record","name":"R","fields":[{"name":"a","type":"float","default":0.12345679},{"name":"b","type":["double","null"],"default":3.0},{"name":"c","type":{"type":"map","values":"int"},"default":{"a":2,"b":1}}]}"#,
    ),
    (
        r#"{"type":"record","name":"R","fields":[{"name":"b","type":{"type":"record","name":"S","fields":[{"name":"x","type":"float"}]},"default":{"x":1}}]}"#,
        r#"{"type":"record","name":"R","fields":[{"name":"b","type":{"type":"record","name":"S","fields":[{"name":"x","type":"float"}]},"default":{"x":1.0}}]}"#,
    ),
];

#[test]
fn a_canonical_text_stays_as_it_is() {
    let all = CANONICAL.iter().chain(REWRITTEN.iter().chain(NORMALIZED).map(|(_, text)| text));
    for text in all {
        assert_eq!(parse(text).canonical(), *text);
    }
}

#[test]
fn attributes_names_and_definitions_get_their_canonical_places() {
    for (text, expected) in REWRITTEN {
        assert_eq!(parse(text).canonical(), *expected, "{text}");
    }
}

#[test]
fn schemas_with_the_same_meaning_have_the_same_normal_form() {
    for (text, expected) in NORMALIZED {
        assert_eq!(parse(text).normalized(), *expected, "{text}");
        assert_eq!(parse(expected).normalized(), *expected, "{text}");
    }
}

#[test]
fn imported_types_are_named_and_only_the_resolved_text_defines_them() {
    const A: &str = r#"{"type":"record","name":"A","namespace":"x","fields":[{"name":"i","type":{"type":"fixed","name":"I","size":1}}]}"#;
    const B: &str = r#"{"type":"record","name":"B","namespace":"y","fields":[{"name":"a","type":"x.A"}]}"#;
    let in_b = r#"{"type":"record","name":"B","namespace":"y","fields":[{"name":"a","type":{"type":"record","name":"A","namespace":"x","fields":[{"name":"i","type":{"type":"fixed","name":"I","size":1}}]}}]}"#;
    let cases: &[(&[&str], &str, &str, &str)] = &[
        (&[A, B], r#"["y.B","x.A"]"#, r#"["y.B","x.A"]"#, &format!(r#"[{in_b},"x.A"]"#)),
        (&[A], r#"{"type":"x.A"}"#, r#""x.A""#, A),
        (&[A], A, r#""x.A""#, A),
        // A type inside an import is no import.
        (
            &[A],
            r#"["x.A","x.I"]"#,
            r#"["x.A",{"type":"fixed","name":"I","namespace":"x","size":1}]"#,
            &format!(r#"[{A},"x.I"]"#),
        ),
        (
            &[r#"["null",{"type":"fixed","name":"F","size":1}]"#],
            r#""F""#,
            r#"{"type":"fixed","name":"F","size":1}"#,
            "",
        ),
        // A name without dots can be one without a namespace.
        (
            &[r#"{"type":"fixed","name":"F","size":1}"#],
            r#"{"type":"record","name":"x.R","fields":[{"name":"a","type":"F"}]}"#,
            r#"{"type":"record","name":"R","namespace":"x","fields":[{"name":"a","type":"F"}]}"#,
            r#"{"type":"record","name":"R","namespace":"x","fields":[{"name":"a","type":{"type":"fixed","name":"F","namespace":"","size":1}}]}"#,
        ),
    ];
    for (texts, text, canonical, resolved) in cases {
        let schema = Schema::parse(text, &imports(texts)).unwrap();
        assert_eq!(schema.canonical(), *canonical, "{text}");
        assert_eq!(schema.normalized(), *canonical, "{text}");
        let resolved = if resolved.is_empty() { canonical } else { resolved };
        assert_eq!(schema.formatted("resolved").as_deref(), Some(*resolved), "{text}");
        assert_eq!(schema.formatted("serialized"), None);
    }
}
