//! Patterns print and parse as Java's `DateTimeFormatter` does in English.

use super::calendar::{Day, day_of_week, days_of_month};
use super::{Moment, Pattern, TimeError, Zone};

/// 2029-05-11T21:46:17.123Z, a Friday.
const MAY: i64 = 1_873_230_377_123;

fn print(pattern: &str, zone: &str) -> Result<String, TimeError> {
    Pattern::of(pattern)?.print(&Moment::timestamp(MAY, &Zone::parse(zone)?))
}

fn parse(text: &str, pattern: &str) -> Result<i64, TimeError> {
    Pattern::of(pattern)?.parse_timestamp(text, &Zone::utc())
}

#[test]
fn every_letter_prints_its_field() {
    for (pattern, expected) in [
        ("yyyy-MM-dd'T'HH:mm:ss.SSSX", "2029-05-11T21:46:17.123Z"),
        ("G GGGG GGGGG", "AD Anno Domini A"),
        ("u uu y yy yyyyy", "2029 29 2029 29 02029"),
        ("M MM MMM MMMM MMMMM LLL", "5 05 May May M May"),
        ("d dd D DDD Q QQ QQQ QQQQ", "11 11 131 131 2 02 Q2 2nd quarter"),
        ("E EEEE EEEEE e ee", "Fri Friday F 6 06"),
        ("Y w W F", "2029 19 2 4"),
        ("a h hh K KK k H", "PM 9 09 9 09 21 21"),
        ("m mm s ss S SSS SSSSSS n", "46 46 17 17 1 123 123000 123000000"),
        ("A N", "78377123 78377123000000"),
        ("VV z zzzz O OOOO", "GMT GMT Greenwich Mean Time GMT GMT"),
        ("X XX XXX x xx xxx Z ZZZZ ZZZZZ", "Z Z Z +00 +0000 +00:00 +0000 GMT Z"),
        ("ppppH|pppd", "  21| 11"),
        ("h 'o''clock' a, ''", "9 o'clock PM, '"),
        ("yyyy[-MM]", "2029-05"),
    ] {
        assert_eq!(print(pattern, "GMT").as_deref(), Ok(expected), "{pattern}");
    }
}

#[test]
fn zones_print_their_time_of_the_year() {
    for (pattern, zone, expected) in [
        ("HH:mm zzz", "America/Los_Angeles", "14:46 PDT"),
        ("HH:mm zzzz", "America/Los_Angeles", "14:46 Pacific Daylight Time"),
        ("HH:mm zzz", "Europe/London", "22:46 BST"),
        ("HH:mm VV", "Asia/Kolkata", "03:16 Asia/Kolkata"),
        ("X XX XXX O OOOO", "Asia/Kolkata", "+0530 +0530 +05:30 GMT+5:30 GMT+05:30"),
        ("X XX XXX Z O", "-0800", "-08 -0800 -08:00 -0800 GMT-8"),
        ("VV z", "+0200", "+02:00 +02:00"),
    ] {
        assert_eq!(print(pattern, zone).as_deref(), Ok(expected), "{pattern}");
    }
}

#[test]
fn dates_and_times_have_only_their_fields() {
    let print = |pattern: &str, moment| Pattern::of(pattern).unwrap().print(&moment);
    assert_eq!(print("dd-MMM-yyyy", Moment::date(21_184)).as_deref(), Ok("01-Jan-2028"));
    assert_eq!(print("HH~mm~ss~SSS", Moment::time(754_000)).as_deref(), Ok("00~12~34~000"));
    assert_eq!(print("yyyy[ HH:mm]", Moment::date(0)).as_deref(), Ok("1970"));
    for (pattern, moment) in [("HH", Moment::date(0)), ("yyyy", Moment::time(0)), ("X", Moment::date(0))] {
        assert!(print(pattern, moment).is_err(), "{pattern}");
    }
}

#[test]
fn week_years_turn_on_sundays() {
    let print = |days| Pattern::of("Y-w").unwrap().print(&Moment::date(days)).unwrap();
    // 29 December 2018 was a Saturday, and 1 January 2019 a Tuesday.
    assert_eq!((print(17_894), print(17_895), print(17_897)), ("2018-52".into(), "2019-1".into(), "2019-1".into()));
}

#[test]
fn texts_are_parsed_with_what_the_pattern_has() {
    for (text, pattern, expected) in [
        ("2029-05-11T21:46:17Z", "yyyy-MM-dd'T'HH:mm:ssX", 1_873_230_377_000),
        ("2029-05-11t21:46:17z", "yyyy-MM-dd'T'HH:mm:ssX", 1_873_230_377_000),
        ("2029-05-11T21:46:17 PST", "yyyy-MM-dd'T'HH:mm:ss zzz", 1_873_255_577_000),
        ("2029-05-11 Pacific Standard Time", "yyyy-MM-dd zzzz", 1_873_177_200_000),
        ("2029-05-11 Europe/Berlin", "yyyy-MM-dd VV", 1_873_144_800_000),
        ("2024-02-29T06:07:08.4+0000", "yyyy-MM-dd'T'HH:mm:ss.SX", 1_709_186_828_400),
        ("2027-12-01 12:35:22.123 +00", "yyyy-MM-dd HH:mm:ss.SSS X", 1_827_664_522_123),
        ("2027-12-01 12:35:22.123-0800", "yyyy-MM-dd HH:mm:ss.SSSX", 1_827_693_322_123),
        ("2027-12-01 GMT-8", "yyyy-MM-dd O", 1_827_648_000_000),
        ("20271201123522123", "yyyyMMddHHmmssSSS", 1_827_664_522_123),
        ("011227", "ddMMyy", 1_827_619_200_000),
        ("1-dec-2027 1:05 pm", "d-MMM-yyyy h:mm a", 1_827_666_300_000),
        ("Wed, 1 December 2027", "E, d MMMM yyyy", 1_827_619_200_000),
        ("2027-335", "yyyy-DDD", 1_827_619_200_000),
        ("2027-12", "yyyy-MM[-dd]", 1_827_619_200_000),
        ("2019-1-3", "Y-w-e", 1_546_300_800_000),
        ("2027-02-31", "yyyy-MM-dd", 1_803_772_800_000),
        ("2027-12-01 24:00", "yyyy-MM-dd HH:mm", 1_827_705_600_000),
        ("12", "MM", 28_857_600_000),
        ("05", "mm", 300_000),
        ("3", "h", 10_800_000),
        ("  7", "pppd", 518_400_000),
        ("0001 BC", "yyyy G", -62_167_219_200_000),
    ] {
        assert_eq!(parse(text, pattern), Ok(expected), "{text}");
    }
}

#[test]
fn a_text_that_does_not_fit_has_an_error() {
    for (text, pattern, cause) in [
        ("someday", "yyyy-MM-dd", "'someday' does not match the pattern at offset 0"),
        ("", "yyyy", "'' does not match the pattern at offset 0"),
        ("2027-1-1", "yyyy-MM-dd", "at offset 5"),
        ("2027-01-01x", "yyyy-MM-dd", "continues past the pattern at offset 10"),
        ("2027-13", "yyyy-MM", "MonthOfYear must be from 1 to 12, not 13"),
        ("Mon, 1 December 2027", "E, d MMMM yyyy", "does not match the date"),
        ("2027-366", "yyyy-DDD", "has only 365 days"),
        ("366", "DDD", "has only 365 days"),
        ("12027", "yyyy", "at offset 0"),
        ("24:30", "HH:mm", "HourOfDay"),
        ("é", "z", "at offset 0"),
        ("2020 2027", "yyyy yyyy", "at offset 5"),
        ("9999999999999999999", "y", "at offset 0"),
        ("300000000", "y", "YearOfEra must be from"),
    ] {
        let error = parse(text, pattern).unwrap_err().0;
        assert!(error.contains(cause), "{text}: {error}");
    }
}

#[test]
fn times_and_days_are_parsed_alone() {
    let time = |text: &str, pattern: &str| Pattern::of(pattern).unwrap().parse_time(text);
    for (text, pattern, expected) in [
        ("00:12:34Uhr", "HH:mm:ss'Uhr'", 754_000),
        ("07/45/30", "HH/mm/ss", 27_930_000),
        ("04:30:00 Pm", "hh:mm:ss a", 59_400_000),
    ] {
        assert_eq!(time(text, pattern), Ok(expected), "{text}");
    }
    assert!(time("2027 10", "yyyy HH").unwrap_err().0.contains("cannot read parts of a date"));
    assert!(time("01:00", "hh:mm").is_err());
    let day = |text: &str, pattern: &str| Pattern::of(pattern).unwrap().parse_day(text);
    assert_eq!(day("01-dec-2027", "dd-MMM-yyyy"), Ok(21_153));
    assert!(day("2027", "yyyy").is_err());
}

#[test]
fn lenient_days_roll_over() {
    let day = |text: &str, pattern: &str| Pattern::of(pattern).unwrap().parse_lenient_day(text);
    for (text, pattern, expected) in [
        ("2029-05-11Uhr", "yyyy-MM-dd'Uhr'", 21_680),
        ("JAN-2028", "MMM-yyyy", 21_184),
        ("January 2028", "MMM yyyy", 21_184),
        ("2028", "yyyy", 21_184),
        ("2027-12-32", "yyyy-MM-dd", 21_184),
        ("2027-13-1", "yyyy-MM-dd", 21_184),
        ("20280101", "yyyyMMdd", 21_184),
        ("2028-01-01 and more", "yyyy-MM-dd", 21_184),
    ] {
        assert_eq!(day(text, pattern), Ok(expected), "{text}");
    }
    assert!(day("2027-12-01 18:20:00", "yyyy-MM-dd HH:mm:ss").unwrap_err().0.contains("cannot read parts of a time"));
    assert!(day("2147483647", "yyyy").is_err());
    assert!(day("99999999999", "yyyy").is_err());
}

proptest::proptest! {
    #[test]
    fn no_pattern_and_no_text_panics(
        pattern in "[GuyMLQqecwWFDdahKkHmsSnANVzOZXxp'\\[\\] :+-]{0,12}|\\PC{0,8}",
        text in "[0-9A-Za-z:/+ -]{0,24}|\\PC{0,12}",
        timestamp in proptest::num::i64::ANY,
    ) {
        let Ok(pattern) = Pattern::of(&pattern) else { return Ok(()) };
        let zone = Zone::parse("Europe/Berlin").unwrap();
        let results = (pattern.parse_timestamp(&text, &zone), pattern.parse_time(&text), pattern.parse_day(&text));
        if let Ok(printed) = pattern.print(&Moment::timestamp(timestamp, &zone)) {
            // What was printed is read, or refused with a cause.
            let _: Result<i64, TimeError> = pattern.parse_timestamp(&printed, &zone);
            let _: Result<i32, TimeError> = pattern.parse_lenient_day(&printed);
        }
        proptest::prop_assert!(results.0.is_ok() || results.0.is_err_and(|error| !error.0.is_empty()));
    }

    #[test]
    fn full_timestamps_are_printed_and_read_again(timestamp in -4_000_000_000_000_000_i64..8_000_000_000_000_000) {
        let pattern = Pattern::of("u-MM-dd'T'HH:mm:ss.SSSXXXXX").unwrap();
        for id in ["UTC", "Asia/Kolkata", "America/Los_Angeles"] {
            let zone = Zone::parse(id).unwrap();
            let printed = pattern.print(&Moment::timestamp(timestamp, &zone)).unwrap();
            proptest::prop_assert_eq!(pattern.parse_timestamp(&printed, &zone), Ok(timestamp), "{}", printed);
        }
        proptest::prop_assert!(super::parse_timestamp(&super::format_timestamp(timestamp)).is_ok() || timestamp < -62_135_596_800_000);
    }

    #[test]
    fn no_literal_panics(text in "[0-9TZ:.+-]{0,30}|\\PC{0,12}") {
        let results = (super::parse_timestamp(&text), super::parse_date(&text), super::parse_time(&text));
        proptest::prop_assert!(results.0.is_ok() || results.0.is_err_and(|error| error.0.contains("Write it like")));
    }
}

#[test]
fn days_agree_with_another_calendar() {
    let epoch = jiff::civil::date(1970, 1, 1);
    for days in (-2_000_000..2_900_000).step_by(997).chain(-800..800) {
        let Ok(expected) = epoch.checked_add(jiff::Span::new().days(days)) else { continue };
        let day = Day::from_epoch(days);
        assert_eq!(
            (day.year, day.month, day.day, day.day_of_year(), day_of_week(days)),
            (
                i64::from(expected.year()),
                i64::from(expected.month()),
                i64::from(expected.day()),
                i64::from(expected.day_of_year()),
                i64::from(expected.weekday().to_monday_one_offset()),
            )
        );
        assert_eq!(day.to_epoch(), days);
        assert_eq!(days_of_month(day.year, day.month), i64::from(expected.days_in_month()));
    }
}
