//! A diagnosis as a few lines of text, for notifications.

use quorate_analysis_api::diagnose::{Change, Diagnosis, PatternChange, Presence};

use super::wording::{inert_pattern, rounded, shortened, when};

/// How many changes a notification carries.
pub(super) const CHANGES: usize = 3;

pub(super) fn summary(diagnosis: &Diagnosis) -> String {
    let changes = diagnosis
        .changes
        .iter()
        .map(|change| line(change, diagnosis.time));
    let of_series = match numbered(changes) {
        list if list.is_empty() => format!("None of {} series changed with it.", diagnosis.compared),
        list => format!("Changed with it:{list}"),
    };
    // The doubts and the answer come first, because receivers cut long messages.
    let of_series = Vec::from_iter(
        diagnosis
            .show_doubts()
            .chain([diagnosis.answer.clone(), of_series]),
    )
    .join("\n");
    let patterns = diagnosis.logs.iter().flat_map(|logs| &logs.patterns);
    match numbered(patterns.map(|change| pattern_line(change, diagnosis.time))) {
        list if list.is_empty() => of_series,
        list => format!("{of_series}\nChanged in the logs:{list}"),
    }
}

fn numbered(lines: impl Iterator<Item = String>) -> String {
    let lines = lines.zip(1..).map(|(line, rank)| format!("\n{rank}. {line}"));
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
        when(change.onset - time, "the alert")
    )
}

fn pattern_line(change: &PatternChange, time: f64) -> String {
    let text = inert_pattern(&format!("{}: {}", change.service, change.pattern));
    format!(
        "{} ({}, {})",
        shortened(&text),
        change.show_counts(),
        when(change.onset - time, "the alert")
    )
}
