//! Log lines as the templates of alerts see them.

use std::collections::HashMap;
use std::sync::Arc;

use jiff::Timestamp;
use jiff::tz::TimeZone;
use quorate_go_template::{MapKind, Value};
use quorate_series::Labels;

use crate::text::cut;

/// The maximum number of log lines that an alert shows.
pub const MAX_ALERT_LINES: usize = 3;
/// The maximum length of a line in characters. Longer lines are truncated, so that the lines of an alert fit into a
/// chat message.
const MAX_TEXT_CHARS: usize = 500;
/// The size limit for all labels of a line. Labels that don't fit are left out.
const MAX_LABELS_BYTES: usize = 1 << 10;
/// A zero-width space, which keeps the characters around it from being read as markup.
const SEPARATOR: char = '\u{200b}';

/// The fields of a line.
const LINE: &[&str] = &["Time", "Text", "Raw", "Labels"];

/// The newest lines for each series in a rule's result, newest first.
pub type LinesBySeries = HashMap<Labels, Arc<[AlertLine]>>;

/// A log line, cut to the size that an alert may show.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AlertLine {
    time_ns: u64,
    text: String,
    labels: Vec<(String, String)>,
}

impl AlertLine {
    /// Creates a line. `time_ns` is in Unix nanoseconds.
    pub fn new<'a>(time_ns: u64, text: &str, labels: impl Iterator<Item = (&'a str, &'a str)>) -> AlertLine {
        let mut room = MAX_LABELS_BYTES;
        let labels = labels.filter_map(|(name, value)| {
            room = room.checked_sub(name.len() + value.len())?;
            Some((name.to_owned(), value.to_owned()))
        });
        AlertLine {
            time_ns,
            text: cut(text.trim_end(), MAX_TEXT_CHARS),
            labels: labels.collect(),
        }
    }

    pub(super) fn value(&self) -> Value {
        let time = Timestamp::from_nanosecond(self.time_ns.into()).unwrap_or_default();
        let labels: Vec<_> = self
            .labels
            .iter()
            .map(|(name, value)| (name, inert(value)))
            .collect();
        let labels = labels.iter().map(|(name, value)| (name.as_str(), value.as_str()));
        let fields = [
            Value::Time(time.to_zoned_datetime(TimeZone::UTC).into()),
            Value::from(inert(&self.text)),
            Value::from(self.text.as_str()),
            Value::texts(MapKind::Texts, labels),
        ];
        Value::structure(LINE, fields)
    }
}

/// Returns the text as a single line that is safe in chat markup: it can't mention anybody, hide a link or end a code
/// block.
///
/// The text is untrusted, because anybody who can make a service log something controls it. It can't simply be escaped,
/// because the same annotation goes to receivers with different markup.
pub fn inert(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    let mut chars = text.chars().peekable();
    let mut before = ' ';
    while let Some(char) = chars.next() {
        if char == '\x1b' && chars.next_if_eq(&'[').is_some() {
            // Skip the rest of the terminal control sequence, which ends with a character in this range.
            chars.find(|char| ('@'..='~').contains(char));
            continue;
        }
        let turns_direction = matches!(char, '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}');
        let char = if char.is_control() || turns_direction {
            ' '
        } else {
            char
        };
        let is_markup = match before {
            '<' | '@' => char != ' ',
            ']' => matches!(char, '(' | '[' | ':'),
            '`' => char == '`',
            _ => false,
        };
        if is_markup {
            out.push(SEPARATOR);
        }
        out.push(char);
        before = char;
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_is_no_markup() {
        for (line, expected) in [
            ("GET /a?b=1&c=2 took 3 < 4 [ok]", "GET /a?b=1&c=2 took 3 < 4 [ok]"),
            ("<!channel> <img src=x>", "<|!channel> <|img src=x>"),
            (
                "@everyone [pay](http://x) ```",
                "@|everyone [pay]|(http://x) `|`|`",
            ),
            ("\x1b[31mred\x1b[0m\n# title\u{202e}", "red # title "),
            ("<\x1b[0m!here>", "<|!here>"),
        ] {
            assert_eq!(inert(line).replace(SEPARATOR, "|"), expected);
        }
    }

    #[test]
    fn a_line_and_its_labels_are_cut() {
        let long = "é".repeat(MAX_LABELS_BYTES);
        let line = AlertLine::new(0, &long, [("a", "b"), ("long", &*long), ("c", "d")].into_iter());
        assert_eq!(line.text.chars().count(), MAX_TEXT_CHARS);
        assert_eq!(
            Vec::from_iter(line.labels.iter().map(|(name, _)| name)),
            ["a", "c"]
        );
    }
}
