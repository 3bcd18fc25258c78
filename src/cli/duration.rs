//! Durations on a command line. Each option takes a unit, and some also take a bare number.

use std::time::Duration;

const UNITS: [(&str, f64); 5] = [
    ("ms", 1e-3),
    ("s", 1.0),
    ("m", 60.0),
    ("h", 3600.0),
    ("d", 86_400.0),
];
/// Longer durations are cut to a century, so that a deadline cannot overflow.
const MAX: Duration = Duration::from_secs(36_500 * 86_400);

type Parsed = Result<Duration, &'static str>;

/// Parses a duration such as `90s`.
pub fn with_unit(text: &str) -> Parsed {
    let (number, unit) = text.split_at(text.find(char::is_alphabetic).unwrap_or(text.len()));
    let factor = UNITS.iter().find(|(name, _)| *name == unit);
    let seconds = number.parse::<f64>().ok().zip(factor);
    let seconds = seconds.map(|(number, (_, factor))| MAX.as_secs_f64().min(number * factor));
    let parsed = seconds.and_then(|it| Duration::try_from_secs_f64(it).ok());
    parsed.ok_or("expected a number with the unit ms, s, m, h or d, such as 90s")
}

/// A bare number means seconds.
pub fn or_seconds(text: &str) -> Parsed {
    with_unit(text).or_else(|_| with_unit(&format!("{text}s")))
}

/// Like [`with_unit`], for a socket, which takes no timeout of zero.
pub fn above_zero(text: &str) -> Parsed {
    Some(with_unit(text)?)
        .filter(|it| !it.is_zero())
        .ok_or("expected more than 0")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_unit_always_counts_and_a_bare_number_is_refused_or_means_seconds() {
        let ms = |text| {
            [with_unit, or_seconds, above_zero]
                .map(|parse| parse(text).ok().map(|it| it.as_millis()))
        };
        assert_eq!(ms("1.5m"), [Some(90_000); 3]);
        assert_eq!(ms("30"), [None, Some(30_000), None]);
        assert_eq!(ms("0s"), [Some(0), Some(0), None]);
        assert_eq!(["", "-1", "-1s", "5x", "NaN"].map(ms), [[None; 3]; 5]);
        assert_eq!(or_seconds(&u64::MAX.to_string()), Ok(MAX));
    }
}
