//! Ordinary expressions keep their meaning, and costly ones are refused before `regex` sees them.

use ottla_pattern::{Budget, Classes, Cost, Error, Regex, compile, matcher, whole};
use proptest::prelude::*;
use proptest::test_runner::RngSeed;

/// Expressions of a few bytes to 32 KB. With `size_limit` alone, each takes seconds or hundreds of MB.
fn costly() -> [(&'static str, String); 6] {
    let scattered = (0..10_000).rev().filter_map(|step| char::from_u32(0x1000 + 2 * step));
    [
        ("classes that are expanded", r"\pL".repeat(10_000)),
        ("classes that are expanded and then dropped", format!("(?:{}){{0}}", r"\pL".repeat(10_000))),
        ("all characters in each case", format!("(?i){}", r"[\s\S]".repeat(5_000))),
        ("a wide range in each case", format!("(?i:{})", "[a-\u{10ffff}]".repeat(4_000))),
        ("a class that is sorted for each item", format!("[{}]", scattered.collect::<String>()).repeat(2)),
        ("repetitions beyond any number", "a{4000000000}{4000000000}{4000000000}".to_owned()),
    ]
}

#[test]
fn costly_expressions_are_refused_by_their_estimate() {
    for (name, text) in costly() {
        assert_eq!(whole(&text).unwrap_err(), Error::CompiledTooBig(8 << 20), "{name}");
        assert_eq!(compile(&text).unwrap_err(), Error::CompiledTooBig(64 << 20), "{name}");
    }
}

#[test]
fn a_long_text_is_not_parsed() {
    assert_eq!(whole(&"(".repeat(1 << 20)).unwrap_err(), Error::CompiledTooBig(8 << 20));
}

/// A search keeps a place for each group in each state: 1.5 GB for this expression.
#[test]
fn groups_multiply_the_cost_unless_they_are_dropped() {
    let text = format!("{}a{{9000}}", "(a?)".repeat(2_400));
    assert_eq!(compile(&text).unwrap_err(), Error::CompiledTooBig(64 << 20));
    assert_eq!([whole(&text), matcher(&text)].map(|regex| regex.unwrap().captures_len()), [1, 1]);
}

#[test]
fn ordinary_expressions_fit_a_request() {
    let names = |shape: fn(usize) -> String| (0..1_000).map(shape).collect::<Vec<_>>().join("|");
    for (text, name) in [
        (r"orders-\w{1,240}".to_owned(), "orders-eu_1"),
        (r"(?i)\S+\.\S+\.[\w-]+\.[\s\S]*".to_owned(), "A.b.c-1."),
        (r"\p{L}+(?P<version>\.v\d+)?".to_owned(), "größe.v2"),
        (names(|number| format!("(company.orders.{number})")), "company.orders.999"),
        (names(|number| format!(r"t{number}-\d+")), "t999-7"),
    ] {
        let regex = whole(&text).unwrap_or_else(|error| panic!("{name}: {error}"));
        assert!(regex.is_match(name) && !regex.is_match(&format!(" {name}")), "{name}");
    }
}

#[test]
fn classes_are_ascii_as_in_java_except_in_a_property() {
    for (text, foreign) in [(r"\w", "é"), (r"[\d.]", "٣"), (r"\s", "\u{2003}"), (r"[^\W]", "é"), (r"a\Bé", "aé")] {
        assert!(!whole(text).unwrap().is_match(foreign), "{text}");
        assert!(compile(text).unwrap().is_match(foreign) && matcher(text).unwrap().is_match(foreign), "{text}");
    }
    assert!(whole(r"a\b\W\D\S").unwrap().is_match("aé٣\u{2003}"));
}

#[test]
fn an_expression_has_to_be_valid_alone() {
    assert!(matches!(whole("a)|(b"), Err(Error::Syntax(cause)) if cause.ends_with("unopened group")));
    assert!(matches!(compile(&format!("{}{}", "(".repeat(101), ")".repeat(101))), Err(Error::Syntax(_))));
}

#[test]
fn expressions_share_a_budget_and_one_that_is_too_large_takes_nothing() {
    let mut budget = Budget::new(100_000, 150_000);
    assert_eq!(budget.compile(r"\w{9}").unwrap_err(), Error::CompiledTooBig(100_000));
    assert!(budget.compile(r"\w").is_ok() && !budget.is_exceeded());
    // The translation finds this fault, after the work that the budget pays for.
    assert!(matches!(budget.compile(r"\p{None}"), Err(Error::Syntax(_))));
    assert_eq!(budget.compile("a").unwrap_err(), Error::CompiledTooBig(150_000));
    assert!(budget.is_exceeded());
}

/// Expressions without parts, between spaces.
const LEAVES: &str =
    r"a k 1 _ é . ^ $ \b \B \w \W \d \D \s \S \pL \P{Lu} [a-c1] [^a] [\w-] [^\S] [\d\W] [à-я] [\w&&[^b]] (?i)a";

/// The builder takes the estimate as its `size_limit`, so an estimate that is too low would refuse an expression.
#[test]
fn the_estimate_covers_the_automaton_of_each_leaf() {
    let wide = r"[a-z] [\x00-\x{10FFFF}] [^à-я] [\x{81}-\x{10FFFE}] \p{Lowercase} \p{Grapheme_Base} \P{Cn} \p{Age:6.0} [acegikmoqsuwy02468]";
    for leaf in LEAVES.split(' ').chain(wide.split(' ')) {
        for text in [format!("(?:{leaf}){{1,12}}"), format!("(?i:{leaf}){{1,12}}")] {
            let estimate = Cost::of(&text, false).unwrap().bytes();
            assert!(regex::RegexBuilder::new(&text).size_limit(estimate).build().is_ok(), "{text}: {estimate}");
        }
    }
}

/// Valid expressions with every kind of node.
fn expressions() -> impl Strategy<Value = String> {
    prop::sample::select(LEAVES.split(' ').map(str::to_owned).collect::<Vec<_>>()).prop_recursive(3, 12, 3, |part| {
        let opening = prop::sample::select(&["(", "(?:", "(?i:", "(?x: ", "(?s:"][..]);
        let repetition = prop::sample::select(&["", "*", "+?", "?", "{0}", "{2}", "{0,3}", "{2,}"][..]);
        prop_oneof![
            prop::collection::vec(part.clone(), 0..4).prop_map(|parts| parts.concat()),
            prop::collection::vec(part.clone(), 2..4).prop_map(|parts| parts.join("|")),
            (opening, part, repetition).prop_map(|(opening, part, repetition)| format!("{opening}{part}){repetition}")),
        ]
    })
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 100, rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn the_rewriting_keeps_the_meaning_for_ascii(text in expressions(), names in prop::collection::vec("[abAK1_ .-]{0,4}", 40)) {
        let rewritten = Budget::of_property().matcher(&format!("^(?:{text})$"), Classes::Ascii).unwrap();
        let original = Regex::new(&format!("^(?:{text})$")).unwrap();
        for name in names {
            prop_assert_eq!(rewritten.is_match(&name), original.is_match(&name), "{} {}", rewritten, name);
        }
    }

    #[test]
    fn the_estimate_covers_the_automaton(text in expressions()) {
        let repeated = format!("(?:{text}){{1,8}}");
        let estimate = Cost::of(&repeated, false).unwrap().bytes();
        prop_assert!(regex::RegexBuilder::new(&repeated).size_limit(estimate + 1_000).build().is_ok(), "{}", estimate);
    }
}
