//! Formats numbers, times and patterns for the texts of a diagnosis.

use quorate_series::show_duration_ms;

/// The maximum length of a query or a pattern. Longer ones are truncated, because receivers limit the length of
/// messages.
const MAX_QUERY_CHARS: usize = 240;

/// Makes a pattern safe to put in a message. Anyone who can make a service log something controls this text, so it must
/// not be mistaken for markup or for another line of the message.
pub(super) fn inert_pattern(text: &str) -> String {
    Vec::from_iter(text.split("<_>").map(quorate_alerting::rules::inert)).join("<_>")
}

pub(super) fn shortened(text: &str) -> String {
    let mut start: String = text.chars().take(MAX_QUERY_CHARS).collect();
    if start.len() < text.len() {
        start.push('…');
    }
    start
}

/// Describes a time that is `seconds` after `reference` as being before, with or after it.
pub(super) fn when(seconds: f64, reference: &str) -> String {
    let seconds = seconds.round();
    let distance = show_duration_ms((seconds.abs() * 1e3) as u64);
    match seconds {
        0.0 => format!("with {reference}"),
        ..0.0 => format!("{distance} before {reference}"),
        _ => format!("{distance} after {reference}"),
    }
}

/// Formats a value with three significant digits.
pub(super) fn rounded(value: f64) -> String {
    let short = format!("{value:.2e}");
    match short.parse::<f64>() {
        Ok(value) if value == 0.0 || (1e-4..1e7).contains(&value.abs()) => value.to_string(),
        _ => short,
    }
}
