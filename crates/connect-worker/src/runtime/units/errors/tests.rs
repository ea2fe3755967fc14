use super::*;

fn errors(properties: &[(&str, &str)]) -> Errors {
    let config = Config(properties.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect());
    Errors::new(&Unit::task("a", 0), &config).unwrap()
}

#[test]
fn a_record_is_skipped_only_if_the_connector_tolerates_errors() {
    let error = DataError::invalid_record("no JSON");
    let failure = Failure { stage: Stage::ValueConverter, class: "Json".to_owned(), error };
    let expected = DataError::invalid_record("VALUE_CONVERTER failed for a record for topic t: no JSON (Json)");
    assert_eq!(errors(&[]).skip(&failure, "t"), Err(expected.into()));
    assert!(errors(&[("errors.tolerance", "all")]).skip(&failure, "t").is_ok());
    for error in [DataError::retriable("down"), DataError::new("unclassified")] {
        assert!(errors(&[("errors.tolerance", "all")]).skip(&Failure { error, ..failure.clone() }, "t").is_err());
    }
}
