use super::*;
use crate::runtime::units::halt::HaltKind;

fn errors(properties: &[(&str, &str)]) -> Errors {
    let config = Config(properties.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect());
    Errors::new(&Unit::task("a", 0), &config).unwrap()
}

#[test]
fn a_record_is_skipped_only_if_the_connector_tolerates_errors() {
    let cause = DataError::new("no JSON");
    let failure =
        Failure { stage: Stage::ValueConverter, class: "Json".to_owned(), cause, may_pass: false, is_tolerable: true };
    let halt = errors(&[]).skip(&failure, "t").unwrap_err();
    assert_eq!(halt.kind, HaltKind::Permanent, "the record stays the same");
    assert_eq!(halt.to_string(), "VALUE_CONVERTER failed for a record for topic t: no JSON (Json)");
    assert!(errors(&[("errors.tolerance", "all")]).skip(&failure, "t").is_ok());
    assert!(errors(&[("errors.tolerance", "all")]).skip(&Failure { is_tolerable: false, ..failure }, "t").is_err());
}
