//! Java's regular expressions give the results of `java.util.regex`, within the budget.

use ottla_pattern::Budget;
use ottla_pattern::java::Pattern;

/// The first line has texts. Each other line has an expression and the texts that it matches in OpenJDK 17, by
/// `Pattern.matches`, or `invalid`.
const CASES: &str = include_str!("java.tsv");

#[test]
fn matches_are_those_of_java() {
    let (texts, cases) = CASES.split_once('\n').unwrap();
    let mut wrong = Vec::new();
    for line in cases.lines() {
        let (expression, expected) = line.split_once('\t').unwrap_or((line, ""));
        let found = Pattern::whole(expression, &mut Budget::of_property()).map(|pattern| {
            texts.split('\t').filter(|text| pattern.is_match(text).unwrap()).collect::<Vec<_>>().join("\t")
        });
        if found.as_deref().unwrap_or("invalid") != expected {
            wrong.push(format!("{line}: {found:?}"));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

/// OpenJDK 25 matches each of these.
#[test]
fn an_alternative_that_is_a_prefix_does_not_hide_a_longer_one() {
    for (expression, text) in [
        ("(?!__)(dev|devel)?-.*", "devel-x"),
        ("(dev|devel)?-.*(?<!-dlq)", "devel-x"),
        (r"(?!_)(prod|production)?\.\w+", "production.a"),
    ] {
        let pattern = Pattern::whole(expression, &mut Budget::of_property()).unwrap();
        assert_eq!(pattern.is_match(text), Ok(true), "{expression}");
    }
}

#[test]
fn errors_name_the_cause() {
    for (text, cause) in [
        ("a(b", "a closing ) is missing"),
        ("a)|(b", "unmatched closing )"),
        ("*", "nothing to repeat"),
        ("[z-a]", "invalid character range"),
        (r"\p{InGreek}", "property not found"),
        (r"\X", "not supported"),
        (&"(".repeat(10_000), "nested too deeply"),
        (&r"\pL".repeat(10_000), "exceeds size limit"),
        (&"(?<=a{1,2})".repeat(100), "exceeds size limit"),
    ] {
        let error = Pattern::whole(text, &mut Budget::of_property()).unwrap_err().to_string();
        assert!(error.contains(cause), "{error:.200}");
    }
}

#[test]
fn only_a_match_that_backtracks_exceeds_the_limit_and_that_is_an_error() {
    let matches = |text: &str| Pattern::whole(text, &mut Budget::of_property()).unwrap().is_match(&"a".repeat(60));
    let error = matches(r"(a|aa)+\1(?<!a)").unwrap_err().to_string();
    assert!(error.contains("backtracking"), "{error}");
    assert_eq!(matches(r"(a\B|aa\B)+"), Ok(false));
}
