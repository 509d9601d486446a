//! What the template of a rule may read with `query`. A template builds its queries only when the alert fires.

use super::query::{Reading, Selection};
use super::tokens::{is_quote, string_at};
use super::variables::{ANY, Variables};

/// Returns what the template may read. If the template calls `query`, each of its strings counts as a query.
pub(super) fn readings(template: &str) -> Vec<Reading> {
    let (code, strings) = actions(template);
    if !code
        .split(|sign: char| !sign.is_alphanumeric())
        .any(|word| word == "query")
    {
        return Vec::new();
    }
    let queries = strings.iter().map(|string| with_gaps(string));
    // Strings without a letter, a digit or a brace only format a value, as "%.2f" does.
    let queries = queries.filter(|query| query.contains(|sign: char| sign.is_alphanumeric() || sign == '{'));
    let mut readings: Vec<Reading> = queries
        .map(|query| Reading::of(&query, &Variables::new(&[])))
        .collect();
    if readings.is_empty() {
        let mut reading = Reading::default();
        reading.selections.insert((Selection::Unknown, false));
        readings.push(reading);
    }
    readings
}

/// Returns the code between `{{` and `}}` with its string literals removed, and the values of those literals.
fn actions(mut template: &str) -> (String, Vec<String>) {
    let mut code = String::new();
    let mut strings = Vec::new();
    while let Some((_, action)) = template.split_once("{{") {
        template = action;
        if action.trim_start_matches(['-', ' ']).starts_with("/*") {
            template = action.split_once("*/").map_or("", |(_, rest)| rest);
        }
        while let Some(sign) = template.chars().next().filter(|_| !template.starts_with("}}")) {
            let mut length = sign.len_utf8();
            if is_quote(sign) {
                let string;
                (string, length) = string_at(template).unwrap_or((template.to_owned(), template.len()));
                strings.push(string);
            }
            code.push(sign);
            template = &template[length..];
        }
        code.push(' ');
    }
    (code, strings)
}

/// Marks the unknown parts of a string with `ANY`. The format verbs that `printf` fills in are unknown. If the string
/// begins or ends with `_` or `:`, that end is marked too, because `print` may continue a metric name there.
fn with_gaps(string: &str) -> String {
    let is_joint = |sign: char| sign == '_' || sign == ':';
    let mut query = String::new();
    let mut signs = string.chars();
    query.extend(string.starts_with(is_joint).then_some(ANY));
    while let Some(sign) = signs.next() {
        match sign {
            // A `%` begins a format verb, unless it is followed by a space, which makes it PromQL's operator.
            '%' if !signs.as_str().starts_with(' ') => {
                match signs.find(|verb| verb.is_alphabetic() || *verb == '%') {
                    Some('%') | None => query.push('%'),
                    Some('q') => query.extend(['"', ANY, '"']),
                    Some(_) => query.push(ANY),
                }
            }
            _ => query.push(sign),
        }
    }
    query.extend(string.ends_with(is_joint).then_some(ANY));
    query
}
