//! Gives the same credentials and rules to Apache Kafka and to Ottla, and compares the principals.
//!
//! `kafka/cases.txt` generates the cases, and `kafka/answers.txt` contains Kafka's answers. Certificates and tokens are
//! created for each run, relative to the current time. To record the answers after a change, run the ignored test with
//! `OTTLA_RECORD=1`.

mod certificates;
mod keys;
mod ottla;
mod tokens;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Command;

use ottla_env::fs;
use serde_json::{Value, json};

use crate::support::{data, run};

const REJECTED: &str = "rejected";

struct Case {
    /// The heading above the case.
    section: String,
    text: String,
}

fn path(relative: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join(relative)
}

fn cases() -> Vec<Case> {
    let table = fs::read_to_string(path("tests/kafka/cases.txt")).unwrap();
    let (mut cases, mut section) = (Vec::new(), "");
    for line in table.lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
        match line.strip_prefix("== ") {
            Some(heading) => section = heading,
            None => cases.extend(combinations(line).into_iter().map(|text| Case { section: section.to_owned(), text })),
        }
    }
    cases
}

fn combinations(line: &str) -> Vec<String> {
    let Some((head, rest)) = line.split_once('«') else { return vec![line.to_owned()] };
    let (choices, tail) = rest.split_once('»').unwrap();
    choices.split('¦').flat_map(|choice| combinations(&format!("{head}{choice}{tail}"))).collect()
}

/// Replaces each `%{hex}` with that character.
fn unescaped(text: &str) -> String {
    let Some((head, rest)) = text.split_once("%{") else { return text.to_owned() };
    let (code, tail) = rest.split_once('}').unwrap();
    format!("{head}{}{}", char::from_u32(u32::from_str_radix(code, 16).unwrap()).unwrap(), unescaped(tail))
}

/// Converts a case to the input of both implementations.
fn input(case: &str) -> Value {
    let mut fields: Vec<&str> = case.split(" |").map(str::trim).collect();
    fields.resize(5, "");
    let mut input = match fields[0] {
        "client" | "server" => certificates::chain(fields[1]),
        "rule" => certificates::chain(&format!("dn={}", fields[1])),
        "token" => tokens::token(fields[1], fields[2], fields[3], fields[4]),
        _ => json!({ "text": unescaped(fields[1]) }),
    };
    input["kind"] = fields[0].into();
    input["argument"] = unescaped(fields[2]).into();
    input
}

/// Formats the results of a case, which are one for each TLS version. `None` is a rejection.
fn answer(mut results: Vec<Option<String>>) -> String {
    results.dedup();
    let format =
        |result: Option<String>| result.map_or(REJECTED.to_owned(), |name| format!("\"{}\"", name.escape_default()));
    results.into_iter().map(format).collect::<Vec<_>>().join(", ")
}

#[test]
fn verdicts_and_principals_are_those_of_kafka() {
    let recorded = fs::read_to_string(path("tests/kafka/answers.txt")).unwrap();
    let recorded: BTreeMap<_, _> = recorded.lines().map(|line| line.split_once('\t').unwrap()).collect();
    let manual = fs::read_to_string(path("../../docs/operate/security.md")).unwrap();
    let (cases, mut failures) = (cases(), Vec::new());
    assert!(cases.len() >= 300);
    run(async {
        for Case { section, text } in &cases {
            let results = ottla::results(&input(text)).await;
            let own = answer(results.iter().cloned().map(Result::ok).collect());
            let kafka = *recorded.get(text.as_str()).unwrap_or_else(|| panic!("no recorded answer: {text}"));
            let holds = match section.split_once(": ") {
                Some(("stricter", phrase)) => own == REJECTED && kafka != REJECTED && manual.contains(phrase),
                Some(("extension", phrase)) => own != REJECTED && kafka == REJECTED && manual.contains(phrase),
                Some(("different", phrase)) => {
                    let expected = text.rsplit(" | ").next().map(unescaped);
                    own == answer(vec![expected]) && own != kafka && manual.contains(phrase)
                }
                _ => own == kafka,
            };
            if !holds {
                failures.push(format!(
                    "[{section}] {text}\n  Kafka: {kafka}, Ottla: {own} {:?}",
                    results[0].as_ref().err()
                ));
            }
        }
    });
    assert!(failures.is_empty(), "{} of {} cases differ:\n{}", failures.len(), cases.len(), failures.join("\n"));
}

#[test]
fn a_rejection_names_the_subject_and_the_remedy() {
    // Without the limit on its steps, the search would try each permutation of these authorities.
    let permuted = format!("client | dn=CN=a {}< ca", "< ca dn=CN=b issuer=CN=b ".repeat(9));
    let repeated = format!("client | dn=CN=a {}< ca", "< ca dn=CN=b key=P256 issuer=CN=b ".repeat(9));
    let names = ["dns:a"; 320].join(",");
    for (case, subject, remedy) in [
        ("client | dn=CN=admin < dn=CN=alice !notca", "chain of `CN=admin`, the certificate `CN=alice`", "CA:TRUE"),
        ("client | dn=CN=a%{a}b expired < ca", "`CN=a\u{fffd}b` expired", "renew it"),
        ("client | dn=CN=a < ca unsent < ca", "`CN=a`", "add that authority to the truststore"),
        ("client | @sha1.pem", "`CN=sha1`", "reissue it with SHA-256"),
        ("server | dn=CN=a < ca | b", "`CN=a`", "add that host"),
        (&format!("client | dn=CN=a {}", "< ca ".repeat(11)), "`CN=a`", "more than 10 certificates"),
        (&format!("client | dn=CN=a {}", "< ca ".repeat(8)), "`CN=a`", "limit of 6 intermediates"),
        (&permuted, "`CN=a`", "too many possible issuers"),
        (&repeated, "`CN=a`", "unknown issuer `CN=b`"),
        // The forged signature of the peer is not examined before its issuer is authenticated.
        ("client | dn=CN=a forged < ca issuer=CN=b < ca", "`CN=a`", "unknown issuer `CN=b`"),
        ("client | forged < ca forged < ca", "`CN=ca1` has no valid signature", "check that the truststore"),
        ("client | padding=33000 < ca", "32768 bytes", "smaller certificates"),
        ("jaas | M required a=b//c%{a};", "unquoted value", "in quotes"),
        (&format!("client | dn=CN=a san={names} < ca permit={names} < ca"), "`CN=a`", "too many names"),
        (&format!("token | ES256 | -kid | | {}", "other;".repeat(8)), "signature", "`kid`"),
        ("rule | CN=a | RULE:b/c/", "CN=a", "add a rule"),
        (r#"token | ES256 | | aud="x""#, "`alice`", "sasl.oauthbearer.expected.audience"),
    ] {
        for result in run(ottla::results(&input(case))) {
            let message = result.unwrap_err();
            assert!(message.contains(subject) && message.contains(remedy), "{case}: {message}");
        }
    }
}

#[test]
#[ignore = "deep: runs Apache Kafka's classes in a JVM"]
fn the_recorded_answers_are_those_of_kafka() {
    let target = std::env::var_os("CARGO_TARGET_DIR").unwrap_or_else(|| "target".into());
    let jars = path("../..").join(target).join("kafka/server");
    if !fs::exists(&jars) {
        println!("NOT RUN: Apache Kafka is not installed; run `cargo xtask prepare`");
        return;
    }
    let (cases, dir) = (cases(), tempfile::tempdir().unwrap());
    let inputs: Value = cases.iter().map(|case| input(&case.text)).collect();
    fs::write_atomically(dir.path().join("inputs.json"), inputs.to_string()).unwrap();
    let mut java = Command::new("java");
    java.args(["-XX:TieredStopAtLevel=1", "-cp"]).arg(jars.join("*")).arg(path("tests/kafka/Answers.java"));
    let output = java.arg(dir.path()).arg(data("self.jks")).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let results: Vec<Vec<Option<String>>> =
        serde_json::from_slice(&fs::read(dir.path().join("results.json")).unwrap()).unwrap();
    let lines: String =
        cases.iter().zip(results).map(|(case, results)| format!("{}\t{}\n", case.text, answer(results))).collect();
    let file = path("tests/kafka/answers.txt");
    if std::env::var_os("OTTLA_RECORD").is_some() {
        fs::write_atomically(&file, &lines).unwrap();
    }
    let recorded = fs::read_to_string(&file).unwrap();
    let changed: Vec<_> = lines.lines().filter(|line| !recorded.lines().any(|known| known == *line)).collect();
    assert!(changed.is_empty(), "the answers were recorded with Java 25, and are now: {changed:#?}");
}
