//! The properties that Ottla and Apache Kafka decode differently: Ottla prefers UTF-8, and Kafka reads ISO 8859-1.

use std::collections::BTreeMap;
use std::path::Path;

use ottla_config::java_properties::{self, Property};
use ottla_config::{secrets, text};
use ottla_env::fs;
use ottla_metadata::config::{broker, of_listener};

use super::Target;
use super::report::{Effect, Report, quoted};
use crate::properties_file;

const CHECK: &str = "encoding";
/// A Perl script that writes each non-ASCII character of a properties file as `\u` escapes. It drops a byte order mark,
/// and a backslash that only escapes such a character.
const ESCAPE: &str = concat!(
    r#"s/^(\x{feff}|\xef\xbb\xbf)// if $. == 1; s/(\\\\)|\\?([^\0-\x7f])/$n = ord $2; $1 || ($n > 0xffff ? "#,
    r#"sprintf("\\u%04x\\u%04x", 0xd7c0 + ($n >> 10), 0xdc00 + $n % 1024) : sprintf("\\u%04x", $n))/ge"#
);

/// An unreadable file is left to the startup checks.
pub(super) fn check(target: Target, file: &Path, report: &mut Report) {
    let content = fs::read(file).unwrap_or_default();
    let parse = |bytes: &[u8]| java_properties::parse("", bytes).unwrap_or_default();
    let unmarked = text::without_mark(&content);
    let latin_1: String = unmarked.iter().copied().map(char::from).collect();
    let (of_ottla, of_kafka) = (parse(&content), parse(latin_1.as_bytes()));
    if let Some(first) = of_ottla.first().filter(|first| first.line == 1 && unmarked.len() < content.len()) {
        let seen = format!("Apache Kafka ignores `{}`, because the file begins with a byte order mark", first.key);
        report.add(Effect::Blocks, CHECK, seen).remedy("remove the mark, and that line unless it should apply", "");
    }
    // The last line with a name applies.
    let pairs: BTreeMap<_, _> = of_ottla.iter().zip(&of_kafka).map(|pair| (&pair.0.key, pair)).collect();
    for (ottla, kafka) in pairs.into_values().filter(|(ottla, kafka)| ottla != kafka) {
        let seen = format!(
            "`{}` in line {} is not ASCII; Ottla reads it as UTF-8, and Apache Kafka as ISO 8859-1",
            ottla.key, ottla.line
        );
        let (current, perl) = if target == Target::Ottla { (kafka, "perl -C0") } else { (ottla, "perl -CD") };
        let finding = report.add(Effect::Blocks, CHECK, seen);
        if is_secret(ottla) {
            let how = "to keep the current value, which is not shown, write the file with \\u escapes";
            finding.remedy(how, format!("{perl} -i -pe {} {}", quoted(ESCAPE), quoted(&file.to_string_lossy())));
        } else {
            let line = properties_file::lines(&[(current.key.clone(), current.value.clone())].into());
            finding.remedy("to keep the current value, replace the property with", line);
        }
    }
}

/// A property that Ottla does not know can be the password of a plugin.
fn is_secret(Property { key, value, .. }: &Property) -> bool {
    let row = broker::row(key).or_else(|| of_listener::row(key));
    key != "super.users" && (row.is_none_or(|row| row.is_sensitive()) || secrets::is_secret(key, value))
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;

    #[test]
    fn the_remedies_keep_the_current_values_and_show_no_secret() {
        const LINES: &str = "# für alle\nnode.id=1\nsuper.users=User:Jürgen\nssl.key.password=geheim§\\é\\\\é😀\n";
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("server.properties");
        let values =
            |text: &[u8]| Vec::from_iter(java_properties::parse("", text).unwrap().into_iter().map(|it| it.value));
        let findings = |target| {
            let mut report = Report::default();
            check(target, &file, &mut report);
            report
        };
        let latin_1: String = LINES.bytes().map(char::from).collect();
        for (target, current, line) in [
            (Target::Ottla, &*latin_1, r"super.users=User:J\u00c3\u00bcrgen"),
            (Target::Kafka, LINES, r"super.users=User:J\u00fcrgen"),
        ] {
            fs::write_atomically(&file, LINES).unwrap();
            let report = findings(target);
            let text = report.text(false);
            assert!(report.is_blocked() && text.contains(line), "{text}");
            assert!(["geheim", "§", "00a7"].iter().all(|part| !text.contains(part)), "{text}");
            let [secret, _] = &report.findings[..] else { panic!("{text}") };
            assert!(Command::new("sh").args(["-c", &secret.remedy.as_ref().unwrap().text]).status().unwrap().success());
            assert_eq!(values(&fs::read(&file).unwrap()), values(current.as_bytes()));
            assert_eq!(findings(target).findings, []);
        }
        for (content, count) in [(&b"a=J\xfcrgen"[..], 0), (b"\xef\xbb\xbf# a\nb=1", 0), (b"\xef\xbb\xbfb=1", 1)] {
            fs::write_atomically(&file, content).unwrap();
            assert_eq!(findings(Target::Ottla).findings.len(), count);
        }
    }
}
