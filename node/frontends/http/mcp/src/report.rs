//! The result of a tool: a JSON object of at most [`MAX_RESULT_BYTES`], which says what was left out of it.
//!
//! All data of a tenant passes through [`Report::field`] or [`Report::list`], which truncate it and write it as JSON.
//! These methods leave out the fields that are null or empty, and sort the other fields by name. The `notes` hold only
//! Quorate's own sentences.

use std::borrow::Cow;

use quorate_records_api::NS_PER_MS;
use quorate_series::number::non_finite;
use quorate_series::show_time_ms;
use serde::Serialize;
use serde_json::{Map, Value};

use crate::call::Range;

/// The maximum size of a result: about 10,000 tokens. Clients warn about larger results.
pub(crate) const MAX_RESULT_BYTES: usize = 24 << 10;
/// The part of a result that is kept free for the notes.
const NOTES_BYTES: usize = 2 << 10;
/// The size limit of a list item. An item can exceed it only if even the strongest truncation level in [`CUTS`] isn't
/// enough.
const MAX_ITEM_BYTES: usize = 8 << 10;
/// The maximum number of entries of an array within an item.
pub(crate) const MAX_ENTRIES: usize = 64;
/// The truncation levels, the mildest first. Each is a maximum number of bytes per string and of keys per object. The
/// first [`USUAL_CUTS`] levels are tried until an item fits its share of the result. The others apply only while the
/// item exceeds [`MAX_ITEM_BYTES`].
const CUTS: [(usize, usize); 8] = [
    (6_400, 64),
    (3_200, 64),
    (1_600, 64),
    (800, 64),
    (400, 64),
    (200, 64),
    (100, 32),
    (30, 20),
];
const USUAL_CUTS: usize = 6;
const MAX_WARNINGS: usize = 5;

/// How a list is bounded.
#[derive(Debug, Clone, Copy)]
pub(crate) struct List {
    name: &'static str,
    limit: usize,
    /// Advice for the model on how to get the items that were left out.
    advice: &'static str,
    /// Whether there may be more items than were read.
    is_open: bool,
    /// The share of the remaining bytes that the list may take, in percent.
    percent: usize,
}

impl List {
    pub(crate) fn new(name: &'static str, limit: usize, advice: &'static str) -> List {
        List {
            name,
            limit,
            advice,
            is_open: false,
            percent: 100,
        }
    }

    /// Marks the total number of items as unknown, because reading stopped just past the limit.
    pub(crate) fn uncounted(self) -> List {
        List {
            is_open: true,
            ..self
        }
    }

    /// Limits the list to `percent` of the remaining bytes, to leave room for the lists that follow.
    pub(crate) fn within_percent(self, percent: usize) -> List {
        List { percent, ..self }
    }
}

/// A result that is being written.
#[derive(Debug, Default)]
pub(crate) struct Report {
    /// The members of the object so far, each with a comma after it.
    members: String,
    notes: Vec<Cow<'static, str>>,
}

impl Report {
    /// Creates a result that begins with the range that was read, because a model doesn't know the current time.
    pub(crate) fn of_range(range: Range) -> Report {
        let mut report = Report::default();
        report.field("start", time(range.start_ms));
        report.field("end", time(range.end_ms));
        report
    }

    /// Returns how many bytes are left for the value of a member with this name.
    fn room(&self, name: &str) -> usize {
        (MAX_RESULT_BYTES - NOTES_BYTES).saturating_sub(self.members.len() + name.len() + r#""":,"#.len())
    }

    fn push(&mut self, name: &str, json: &str) {
        self.members.push_str(&format!("\"{name}\":{json},"));
    }

    /// Adds a member, unless its value is null or empty. If the value doesn't fit, a note is added instead.
    pub(crate) fn field(&mut self, name: &str, value: impl Serialize) {
        let value = to_value(value);
        if is_nothing(&value) {
            return;
        }
        let json = self.fit(&value, MAX_ITEM_BYTES / 2);
        if json.len() <= self.room(name) {
            self.push(name, &json);
        } else {
            self.note(format!("`{name}` is left out, because it is too large."));
        }
    }

    /// Adds a list with as many of the first `items` as the bounds allow, and returns how many that is.
    pub(crate) fn list(&mut self, list: List, items: impl ExactSizeIterator<Item = impl Serialize>) -> usize {
        let total = items.len();
        let room = self.room(list.name) * list.percent / 100;
        let wanted = total.min(list.limit);
        let mut json = String::new();
        let mut shown = 0;
        for item in items.take(wanted) {
            let share_bytes = room.saturating_sub(json.len() + "[,]".len()) / (wanted - shown);
            let item = self.fit(&to_value(item), share_bytes);
            if json.len() + item.len() + "[,]".len() > room {
                break;
            }
            json.push_str(if shown > 0 { "," } else { "" });
            json.push_str(&item);
            shown += 1;
        }
        if room >= "[]".len() {
            self.push(list.name, &format!("[{json}]"));
        }
        if shown < total {
            let List { name, advice, .. } = list;
            let part = if list.is_open {
                format!("{shown}, and there are more")
            } else {
                format!("{shown} of {total}")
            };
            let why = if shown < wanted {
                format!(
                    "; a result has at most {} KiB, whatever `limit` is",
                    MAX_RESULT_BYTES >> 10
                )
            } else {
                String::new()
            };
            self.note(format!("`{name}` has {part}{why}. {advice}"));
        }
        shown
    }

    /// Adds the node's warnings as a list and not as notes, because they may quote a tenant's labels.
    pub(crate) fn warnings(&mut self, warnings: impl IntoIterator<Item = String>) {
        let warnings = Vec::from_iter(warnings);
        if !warnings.is_empty() {
            let list = List::new("warnings", MAX_WARNINGS, "Correct these to see the others.");
            self.list(list.within_percent(15), warnings.into_iter());
        }
    }

    /// Adds a sentence for the model. It must hold nothing that a tenant has stored.
    pub(crate) fn note(&mut self, note: impl Into<Cow<'static, str>>) {
        let note = note.into();
        if !self.notes.contains(&note) {
            self.notes.push(note);
        }
    }

    pub(crate) fn finish(mut self) -> String {
        while !self.notes.is_empty() {
            let notes = Value::from_iter(self.notes.iter().map(|note| &**note)).to_string();
            if notes.len() + r#"{"notes":}"#.len() <= NOTES_BYTES {
                self.push("notes", &notes);
                break;
            }
            self.notes.pop();
        }
        format!("{{{}}}", self.members.trim_end_matches(','))
    }

    /// Returns the JSON of a value, truncated at the mildest level that makes it fit. See `CUTS` for what happens if
    /// none does.
    fn fit(&mut self, value: &Value, share_bytes: usize) -> String {
        let mut json = String::new();
        let mut is_cut = false;
        for (level, (text_bytes, keys)) in CUTS.into_iter().enumerate() {
            let mut cut = Cut {
                text_bytes,
                keys,
                is_used: false,
            };
            json = cut.apply(value).to_string();
            is_cut = cut.is_used;
            if json.len() <= MAX_ITEM_BYTES && (json.len() <= share_bytes || level + 1 >= USUAL_CUTS) {
                break;
            }
        }
        if is_cut {
            self.note("What has the mark …[+N] was cut by N bytes or entries. With a lower `limit`, each item has more room.");
        }
        json
    }
}

/// Truncates the strings, objects and arrays of a value, and leaves out the members that are null or empty.
struct Cut {
    text_bytes: usize,
    keys: usize,
    is_used: bool,
}

impl Cut {
    fn apply(&mut self, value: &Value) -> Value {
        match value {
            Value::String(text) => self.text(text).into(),
            Value::Array(items) => {
                let mut kept = Vec::from_iter(items.iter().take(MAX_ENTRIES).map(|item| self.apply(item)));
                if kept.len() < items.len() {
                    kept.push(self.mark(items.len() - kept.len()).into());
                }
                kept.into()
            }
            Value::Object(members) => {
                let members = members.iter().filter(|(_, value)| !is_nothing(value));
                let first = members.clone().take(self.keys);
                let mut kept = Map::from_iter(first.map(|(key, value)| (self.text(key), self.apply(value))));
                if let omitted @ 1.. = members.count() - kept.len() {
                    kept.insert(self.mark(omitted), Value::Null);
                }
                kept.into()
            }
            other => other.clone(),
        }
    }

    fn text(&mut self, text: &str) -> String {
        let start = start_of(text, self.text_bytes);
        match text.len() - start.len() {
            0 => text.to_owned(),
            omitted => format!("{start}{}", self.mark(omitted)),
        }
    }

    fn mark(&mut self, omitted: usize) -> String {
        self.is_used = true;
        format!("…[+{omitted}]")
    }
}

/// Converts a value to a JSON tree, which can be cut without knowing its type.
pub(crate) fn to_value(value: impl Serialize) -> Value {
    serde_json::to_value(value).expect("all keys are strings")
}

fn is_nothing(value: &Value) -> bool {
    value.is_null()
        || value.as_array().is_some_and(Vec::is_empty)
        || value.as_object().is_some_and(Map::is_empty)
}

/// Returns the longest prefix of `text` that takes at most `max_bytes` in JSON.
fn start_of(text: &str, max_bytes: usize) -> &str {
    let mut bytes = 0;
    let end = text.char_indices().find(|(_, sign)| {
        bytes += match sign {
            '"' | '\\' | '\n' | '\r' | '\t' => 2,
            '\0'..' ' => 6,
            _ => sign.len_utf8(),
        };
        bytes > max_bytes
    });
    end.map_or(text, |(at, _)| &text[..at])
}

/// Returns the start of a client's text in quotes, for an error message.
pub(crate) fn quoted(text: &str) -> String {
    format!("{:?}", start_of(text, 100))
}

/// Converts a number to JSON. NaN and the infinities become strings, because JSON lacks them.
pub(crate) fn exact(value: f64) -> Value {
    match non_finite(value) {
        Some(text) => text.into(),
        None if value.fract() == 0.0 && value.abs() < 9e15 => (value as i64).into(),
        None => value.into(),
    }
}

/// Rounds to six significant digits, but never drops integer digits, so that changes of counters and timestamps stay
/// visible.
pub(crate) fn rounded(value: f64) -> Value {
    if value.abs() >= 1e5 {
        return exact(value.round());
    }
    exact(format!("{value:.5e}").parse().unwrap_or(value))
}

pub(crate) fn time(time_ms: i64) -> String {
    show_time_ms(time_ms)
}

/// Formats the time of a span or a line, with millisecond precision.
pub(crate) fn time_of_ns(time_ns: u64) -> String {
    time((time_ns / NS_PER_MS) as i64)
}

/// Labels or annotations as an object.
pub(crate) fn object<N: AsRef<str>, V: AsRef<str>>(pairs: impl IntoIterator<Item = (N, V)>) -> Value {
    let member = |(name, value): (N, V)| (name.as_ref().to_owned(), Value::from(value.as_ref()));
    Map::from_iter(pairs.into_iter().map(member)).into()
}
