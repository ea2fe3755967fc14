//! Times and dates as people write them: without leading zeros, and with various separators.

use std::ops::RangeInclusive;

/// The number at the start of a text, if it has so many digits, and the rest of the text.
fn number(text: &str, digits: RangeInclusive<usize>) -> Option<(i64, &str)> {
    let length = text.bytes().take_while(u8::is_ascii_digit).count();
    let (number, rest) = text.split_at_checked(length).filter(|_| digits.contains(&length))?;
    Some((number.parse().ok()?, rest))
}

/// Reads a time such as `9:30`, `13:05:00.25` or `1:05 PM` as milliseconds since midnight.
pub(crate) fn time_of_day(text: &str) -> Option<i64> {
    let (hour, rest) = number(text, 1..=2)?;
    let (minute, mut rest) = number(rest.strip_prefix(':')?, 2..=2)?;
    let (mut second, mut ms) = (0, 0);
    if let Some(seconds) = rest.strip_prefix(':') {
        (second, rest) = number(seconds, 2..=2)?;
        if let Some(fraction) = rest.strip_prefix('.') {
            (ms, rest) = number(fraction, 1..=9)?;
            ms = ms * 1_000 / 10_i64.pow(u32::try_from(fraction.len() - rest.len()).ok()?);
        }
    }
    let hour = match (hour, rest.trim_start()) {
        (0..=23, "") => hour,
        (1..=12, "AM" | "am") => hour % 12,
        (1..=12, "PM" | "pm") => hour % 12 + 12,
        _ => return None,
    };
    (minute < 60 && second < 60).then_some(((hour * 60 + minute) * 60 + second) * 1_000 + ms)
}

/// The numbers of a date such as `9/5/2026` or `2026年9月5日` in their written order, and any time of day after it.
pub(crate) fn date_numbers(text: &str) -> Option<([i64; 3], Option<i64>)> {
    let (first, rest) = number(text, 1..=4)?;
    let (second, rest) = number(rest.strip_prefix(['-', '/', '.', '年'])?, 1..=2)?;
    let (third, rest) = number(rest.strip_prefix(['-', '/', '.', '月'])?, 1..=4)?;
    let time = match rest.strip_prefix('日').unwrap_or(rest) {
        "" => None,
        rest => time_of_day(rest.strip_prefix([' ', 'T'])?),
    };
    Some(([first, second, third], time))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_existing_times_are_read() {
        for (text, ms) in [("0:01", 60_000), ("00:00:01.25", 1_250), ("12:00 AM", 0), ("12:00pm", 43_200_000)] {
            assert_eq!(time_of_day(text), Some(ms), "{text}");
        }
        for text in ["", "9", "9:3", "24:00", "9:60", "9:30:60", "9:30.5", "13:00 PM", "9:30 CET", "9:30:00.1234567890"]
        {
            assert_eq!(time_of_day(text), None, "{text}");
        }
    }
}
