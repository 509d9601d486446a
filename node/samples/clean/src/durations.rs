//! Durations in the file.

use quorate_series::show_duration_ms;
use quorate_yaml::Fields;

/// The longest duration accepted. It keeps all sums of times far from overflow.
const LONGEST_MS: i64 = 30 * 86_400_000;

pub(crate) fn parse_ms(text: &str, min_ms: i64) -> Result<i64, String> {
    match quorate_promql::parse_duration(text).map_err(|error| error.to_string())? {
        ms if (min_ms..=LONGEST_MS).contains(&ms) => Ok(ms),
        _ => Err(format!(
            "expected {} to {}, found {text}",
            show_ms(min_ms),
            show_ms(LONGEST_MS)
        )),
    }
}

/// Reads a duration of at least `min_ms`. A smaller default is raised to `min_ms`, which may depend on other keys.
pub(crate) fn duration_ms(fields: &mut Fields<'_>, key: &str, min_ms: i64, default_ms: i64) -> i64 {
    fields
        .read(key, |text| parse_ms(text, min_ms))
        .unwrap_or(default_ms.max(min_ms))
}

pub(crate) fn show_ms(ms: i64) -> String {
    show_duration_ms(ms.unsigned_abs())
}
