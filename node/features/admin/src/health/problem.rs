//! Builds problems and their sentences.

use quorate_proto::v1::Problem;
use quorate_proto::v1::problem::{Kind, Severity};

/// The maximum number of items that a sentence lists. A longer list ends with the number of the remaining items.
const MAX_LISTED: usize = 8;

pub(super) fn new(kind: Kind, severity: Severity, summary: String, advice: &str) -> Problem {
    Problem {
        kind: kind.into(),
        severity: severity.into(),
        summary,
        advice: advice.to_owned(),
        ..Problem::default()
    }
}

/// Turns an error message into a sentence.
pub(super) fn sentence(text: &str) -> String {
    let mut characters = text.trim_end_matches('.').chars();
    let first: String = characters
        .next()
        .into_iter()
        .flat_map(char::to_uppercase)
        .collect();
    format!("{first}{}.", characters.as_str())
}

/// Joins items for a sentence, as in `1, 2 and 3`.
pub(super) fn listed(items: impl IntoIterator<Item = impl ToString>) -> String {
    let mut items: Vec<String> = items.into_iter().map(|item| item.to_string()).collect();
    if items.len() > MAX_LISTED {
        let more = items.split_off(MAX_LISTED - 1).len();
        items.push(format!("{more} more"));
    }
    match items.split_last() {
        Some((last, [])) => last.clone(),
        Some((last, others)) => format!("{} and {last}", others.join(", ")),
        None => String::new(),
    }
}

/// Returns `one` if the count is 1, and `many` otherwise.
pub(super) fn inflected<'a>(count: usize, one: &'a str, many: &'a str) -> &'a str {
    if count == 1 { one } else { many }
}

/// Formats a count with its noun, as in `1 shard` or `2 shards`.
pub(super) fn counted(count: usize, noun: &str) -> String {
    format!("{count} {noun}{}", inflected(count, "", "s"))
}
