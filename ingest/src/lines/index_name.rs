//! Strips the date from the name of an Elasticsearch index, to get a name that stays the same from day to day.

const SEPARATORS: [char; 3] = ['-', '_', '.'];
/// The number of digits in the counter that a rollover appends, as in `logs-000001`.
const ROLLOVER_DIGITS: usize = 6;

/// Returns the name without the date and the rollover counter at its end. A version, as in `filebeat-8.19.0`, is kept.
pub(super) fn without_date(name: &str) -> &str {
    // In a name such as `<logs-{now/d}>`, the braces are a date expression that Elasticsearch would expand. Keep only
    // the part before them.
    if let Some((stem, _)) = name.strip_prefix('<').and_then(|name| name.split_once('{')) {
        return stem.trim_end_matches(SEPARATORS);
    }
    let is_numeric = |sign: char| sign.is_ascii_digit() || SEPARATORS.contains(&sign);
    let numbers_at = name.trim_end_matches(is_numeric).len();
    let begins_number = |at: &usize| *at == 0 || name[..*at].ends_with(SEPARATORS);
    let is_suffix = |at: &usize| {
        let rest = &name[*at..];
        let number = rest.split(SEPARATORS).next().unwrap_or_default();
        // A year may be followed by its month, day and hour without a separator.
        let is_date = number.starts_with("20") && matches!(number.len(), 4 | 6 | 8 | 10);
        is_date || (number == rest && number.len() == ROLLOVER_DIGITS && number.starts_with('0'))
    };
    match (numbers_at..name.len()).filter(begins_number).find(is_suffix) {
        Some(at) => name[..at].trim_end_matches(SEPARATORS),
        None => name,
    }
}
