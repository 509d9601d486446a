//! A diagnosis as a few lines of text, for notifications.

use quorate_analysis_api::diagnose::{Change, Diagnosis, PatternChange, Presence};
use quorate_series::show_duration_ms;

/// How many changes a notification carries.
pub(super) const CHANGES: usize = 3;
/// Longer queries and patterns are cut, because receivers limit the length of messages.
const MAX_QUERY_CHARS: usize = 240;

pub(super) fn summary(diagnosis: &Diagnosis) -> String {
    let changes = diagnosis
        .changes
        .iter()
        .map(|change| line(change, diagnosis.time));
    let of_series = match numbered(changes) {
        list if list.is_empty() => format!("None of {} series changed with it.", diagnosis.compared),
        list => format!("Changed with it:{list}"),
    };
    // The doubts come first, because receivers cut long messages.
    let of_series = Vec::from_iter(diagnosis.show_doubts().chain([of_series])).join("\n");
    let patterns = diagnosis.logs.iter().flat_map(|logs| &logs.patterns);
    match numbered(patterns.map(|change| pattern_line(change, diagnosis.time))) {
        list if list.is_empty() => of_series,
        list => format!("{of_series}\nChanged in the logs:{list}"),
    }
}

fn numbered(lines: impl Iterator<Item = String>) -> String {
    let lines = lines.zip(1..).map(|(line, place)| format!("\n{place}. {line}"));
    lines.collect()
}

fn line(change: &Change, time: f64) -> String {
    let what = match change.presence {
        Some(Presence::Appeared) => "appeared".to_owned(),
        Some(Presence::Vanished) => "vanished".to_owned(),
        None => change.show_means(rounded),
    };
    format!(
        "{}: {what}, {}",
        shortened(&change.query),
        when(change.onset - time)
    )
}

/// Whoever can make a service log chooses this text, so it must not pass for markup or for a further line of the message.
fn pattern_line(change: &PatternChange, time: f64) -> String {
    let text = format!("{}: {}", change.service, change.pattern);
    let text = Vec::from_iter(text.split("<_>").map(quorate_alerting::rules::inert)).join("<_>");
    format!(
        "{} ({}, {})",
        shortened(&text),
        change.show_counts(),
        when(change.onset - time)
    )
}

fn shortened(text: &str) -> String {
    let mut start: String = text.chars().take(MAX_QUERY_CHARS).collect();
    if start.len() < text.len() {
        start.push('…');
    }
    start
}

fn when(seconds: f64) -> String {
    let seconds = seconds.round();
    let distance = show_duration_ms((seconds.abs() * 1e3) as u64);
    match seconds {
        0.0 => "with the alert".to_owned(),
        ..0.0 => format!("{distance} before the alert"),
        _ => format!("{distance} after the alert"),
    }
}

/// Three significant digits.
fn rounded(value: f64) -> String {
    let short = format!("{value:.2e}");
    match short.parse::<f64>() {
        Ok(value) if value == 0.0 || (1e-4..1e7).contains(&value.abs()) => value.to_string(),
        _ => short,
    }
}
