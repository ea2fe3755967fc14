//! [`DateFormat`]: the part of java.text.SimpleDateFormat that consists of numbers.

use ottla_protocol::calendar::{DAY_MS, Day};

/// A format of times.
#[derive(Debug, Clone)]
pub(crate) struct DateFormat(Vec<Part>);

#[derive(Debug, Clone)]
enum Part {
    Text(char),
    /// A letter and how often it stands there.
    Number(char, usize),
}

impl DateFormat {
    /// Parses a pattern such as `yyyy-MM-dd'T'HH:mm:ss`.
    pub(crate) fn parse(pattern: &str) -> Result<Self, String> {
        let mut parts = Vec::new();
        let mut is_quoted = false;
        let mut letters = pattern.chars().peekable();
        while let Some(letter) = letters.next() {
            match (letter, parts.last_mut()) {
                // Two quotes are one.
                ('\'', _) if letters.next_if_eq(&'\'').is_some() => parts.push(Part::Text('\'')),
                ('\'', _) => is_quoted = !is_quoted,
                (_, Some(Part::Number(last, count))) if !is_quoted && *last == letter => *count += 1,
                ('y' | 'M' | 'd' | 'H' | 'm' | 's' | 'S', _) if !is_quoted => parts.push(Part::Number(letter, 1)),
                (letter, _) if !is_quoted && letter.is_ascii_alphabetic() => {
                    return Err(format!("`{letter}` is not supported: use y, M, d, H, m, s and S"));
                }
                (letter, _) => parts.push(Part::Text(letter)),
            }
        }
        match parts.iter().any(|part| matches!(part, Part::Number('M', 3..))) {
            true => Err("month names are not supported: use MM".to_owned()),
            false => Ok(Self(parts)),
        }
    }

    /// A time in milliseconds since 1970, in UTC.
    pub(crate) fn format(&self, ms: i64) -> String {
        let Day { year, month, day } = Day::from_epoch(ms.div_euclid(DAY_MS));
        let of_day = ms.rem_euclid(DAY_MS);
        let part = |part: &Part| match *part {
            Part::Text(letter) => letter.to_string(),
            Part::Number('y', 2) => format!("{:02}", year % 100),
            Part::Number(letter, width) => {
                let number = match letter {
                    'y' => year,
                    'M' => month,
                    'd' => day,
                    'H' => of_day / 3_600_000,
                    'm' => of_day / 60_000 % 60,
                    's' => of_day / 1000 % 60,
                    _ => of_day % 1000,
                };
                format!("{number:0width$}")
            }
        };
        self.0.iter().map(part).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::DateFormat;

    #[test]
    fn times_are_formatted_as_by_java() {
        let format = |pattern: &str| DateFormat::parse(pattern).map(|format| format.format(951_827_696_009));
        assert_eq!(format("yyyy-MM-dd HH:mm:ss:SSS").as_deref(), Ok("2000-02-29 12:34:56:009"));
        assert_eq!(format("yy.M.d'T''x'H").as_deref(), Ok("00.2.29T'x12"));
        assert!(format("EEE").is_err() && format("MMM").is_err());
    }
}
