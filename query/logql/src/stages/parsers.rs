//! The stages that extract labels from a line's text. They stop as soon as all labels that the query uses have been
//! found.

use quorate_line::EXTRACTED;
use quorate_line::logfmt::{LogfmtError, Pairs};
use quorate_line::quoted::strictly_unescaped;
use quorate_series::regex::Search;
use regex_automata::Input;
use regex_automata::util::primitives::NonMaxUsize;

use super::row::Row;
use crate::syntax::tree::{LabelParser, Written};
use crate::text::json::{self, Json, JsonError, MAX_DEPTH, Members, Step};

const JSON_ERROR: &str = "JSONParserErr";
const LOGFMT_ERROR: &str = "LogfmtParserErr";
/// The JSON key under which a log shipper has packed the original text of a line, for `unpack`.
const PACKED_TEXT: &str = "_entry";

/// Buffers that are reused for all lines.
#[derive(Default)]
pub(super) struct Parsers {
    name: String,
    unescaped: Vec<u8>,
    groups: Vec<Option<NonMaxUsize>>,
}

fn is_name(key: &str) -> bool {
    key.as_bytes()
        .first()
        .is_some_and(|first| !first.is_ascii_digit())
        && key
            .bytes()
            .all(|byte| byte.is_ascii_alphanumeric() || byte == b'_')
}

/// Appends a JSON key to `name`, the label name of the enclosing object, with `_` as the separator. Characters that a
/// label name can't have are replaced with `_`.
fn append_key(name: &mut String, key: &str) {
    let key = key.trim();
    if !name.is_empty() || key.starts_with(|first: char| first.is_ascii_digit()) {
        name.push('_');
    }
    name.extend(
        key.chars()
            .map(|next| if next.is_ascii_alphanumeric() { next } else { '_' }),
    );
}

/// Returns the path of keys to the value that the stage `json` would extract from `text` as the label `name`, or `None`
/// if there is no such value.
pub fn json_path(text: &str, name: &str) -> Option<Vec<String>> {
    fn find(object: &str, (prefix, wanted): (&str, &str), depth: usize) -> Option<Vec<String>> {
        let mut members = Members::of(object).ok()?;
        let mut unescaped = Vec::new();
        while let Some((key, value)) = members.read().ok()? {
            let key = strictly_unescaped(key, &mut unescaped)?;
            let mut name = prefix.to_owned();
            append_key(&mut name, key);
            let rest = match value {
                Json::Object(inner) if depth < MAX_DEPTH && wanted.starts_with(&name) => {
                    find(inner, (&name, wanted), depth + 1)
                }
                Json::String(_) | Json::Plain(_) => (name == wanted).then(Vec::new),
                _ => None,
            };
            if let Some(rest) = rest {
                return Some([vec![key.to_owned()], rest].concat());
            }
        }
        None
    }
    find(text, ("", name), 0).or_else(|| find(text, ("", name.strip_suffix(EXTRACTED)?), 0))
}

fn as_name<'a>(key: &'a str, buffer: &'a mut String) -> &'a str {
    if is_name(key) {
        return key;
    }
    buffer.clear();
    append_key(buffer, key);
    buffer
}

impl Parsers {
    pub(super) fn run(&mut self, parser: &LabelParser, text: &str, row: &mut Row) {
        if row.is_complete() {
            return;
        }
        match parser {
            LabelParser::Json => {
                self.name.clear();
                if let Err(error) = self.flatten(text, 0, row) {
                    row.fail_to_parse(JSON_ERROR, error);
                }
            }
            LabelParser::JsonPaths(paths) => self.json_paths(paths, text, row),
            LabelParser::Logfmt {
                is_strict,
                keeps_empty,
                keys,
            } => {
                if let Err(error) = self.logfmt(*is_strict, *keeps_empty, keys, text, row) {
                    row.fail_to_parse(LOGFMT_ERROR, error);
                }
            }
            LabelParser::Pattern(pattern) => pattern
                .compiled
                .extract(text, |name, value| row.set_captured(name, value)),
            LabelParser::Regexp(regex) => self.regexp(&regex.compiled, text, row),
        }
    }

    /// Turns the members of an object into labels. `self.name` holds the name of the object.
    fn flatten(&mut self, object: &str, depth: usize, row: &mut Row) -> Result<(), JsonError> {
        if depth == MAX_DEPTH {
            return Err(JsonError::Depth);
        }
        let prefix_bytes = self.name.len();
        let mut members = Members::of(object)?;
        while !row.is_complete()
            && row.has_room_for(prefix_bytes)
            && let Some((key, value)) = members.read()?
        {
            let is_plain = prefix_bytes == 0 && is_name(key) && !matches!(value, Json::Object(_));
            if !is_plain {
                self.name.truncate(prefix_bytes);
                append_key(
                    &mut self.name,
                    strictly_unescaped(key, &mut self.unescaped).ok_or(JsonError::Escape)?,
                );
            }
            let name = if is_plain { key } else { &self.name };
            match value {
                Json::Object(inner) if row.wants_any_with(name) => self.flatten(inner, depth + 1, row)?,
                Json::String(written) | Json::Plain(written) if !name.is_empty() => {
                    if let Some(slot) = row.slot_for_key(name) {
                        row.set_decoded(
                            slot,
                            strictly_unescaped(written, &mut self.unescaped).unwrap_or(""),
                        );
                    }
                }
                _ => {}
            }
        }
        Ok(())
    }

    fn json_paths(&mut self, paths: &[(String, Written<Vec<Step>>)], text: &str, row: &mut Row) {
        if text.is_empty() {
            return;
        }
        if !text.starts_with(['{', '[', '"']) {
            return row.fail_to_parse(JSON_ERROR, "");
        }
        for (name, path) in paths {
            match json::find(text, &path.compiled, &mut self.unescaped) {
                Some(Json::Object(written)) => row.set_beside_stream(name, written),
                Some(Json::String(written) | Json::Plain(written) | Json::Array(written)) => {
                    row.set_beside_stream(
                        name,
                        strictly_unescaped(written, &mut self.unescaped).unwrap_or(""),
                    );
                }
                Some(Json::Null) => row.set_beside_stream(name, ""),
                None if row.get(name).is_none() => row.set(name, ""),
                None => {}
            }
        }
    }

    fn logfmt(
        &mut self,
        is_strict: bool,
        keeps_empty: bool,
        keys: &[(String, String)],
        text: &str,
        row: &mut Row,
    ) -> Result<(), LogfmtError> {
        for (name, _) in keys {
            if !row.is_in_stream(name) {
                row.set(name, "");
            }
        }
        let mut pairs = Pairs::of(text);
        while !keys.is_empty() || !row.is_complete() {
            let (key, value) = match pairs.read(&mut self.unescaped) {
                Ok(Some(pair)) => pair,
                Ok(None) => break,
                Err(error) if is_strict => return Err(error),
                Err(_) => continue,
            };
            let found = as_name(key, &mut self.name);
            if !keys.is_empty() {
                let label = keys.iter().find(|(_, wanted)| wanted == found || wanted == key);
                // Like Loki, also accept a key that equals the name of the label, even if the query maps another key to
                // that label.
                if let Some((name, _)) = label.or_else(|| keys.iter().find(|(name, _)| name == found)) {
                    row.set_beside_stream(name, value);
                }
            } else if (keeps_empty || !value.is_empty())
                && !found.is_empty()
                && let Some(slot) = row.slot_for_key(found)
            {
                row.set_decoded(slot, value);
            }
        }
        Ok(())
    }

    fn regexp(&mut self, search: &Search, text: &str, row: &mut Row) {
        let groups = search.automaton().group_info();
        self.groups.clear();
        self.groups.resize(groups.slot_len(), None);
        let Some(pattern) = search
            .automaton()
            .search_slots(&Input::new(text), &mut self.groups)
        else {
            return;
        };
        for (name, bounds) in groups.pattern_names(pattern).zip(self.groups.chunks(2)) {
            let value = match bounds {
                [Some(start), Some(end)] => text.get(start.get()..end.get()),
                _ => None,
            };
            if let Some(name) = name {
                row.set_captured(as_name(name, &mut self.name), value.unwrap_or(""));
            }
        }
    }

    /// Runs `unpack`, and returns the packed text if the line has one. Only in that case do the line's other string
    /// fields become labels.
    pub(super) fn unpack(&mut self, text: &str, row: &mut Row) -> Option<String> {
        match self.unpacked(text, row) {
            // Report the error only if wanted labels are still missing. Otherwise Loki doesn't parse the line, and so
            // finds no error.
            Err(error) if !text.is_empty() && !row.is_complete() => {
                row.fail_to_parse(JSON_ERROR, error);
                None
            }
            unpacked => unpacked.ok().flatten(),
        }
    }

    fn unpacked(&mut self, text: &str, row: &mut Row) -> Result<Option<String>, JsonError> {
        if !text.starts_with('{') {
            return Err(JsonError::NotPacked);
        }
        let mut packed = None;
        let mut members = Members::of(text)?;
        while let Some(member) = members.read()? {
            if let (PACKED_TEXT, Json::String(written)) = member {
                packed = Some(
                    strictly_unescaped(written, &mut self.unescaped)
                        .ok_or(JsonError::Escape)?
                        .to_owned(),
                );
            }
        }
        let mut members = Members::of(text)?;
        while packed.is_some()
            && let Some((key, value)) = members.read()?
        {
            self.name.clear();
            append_key(
                &mut self.name,
                strictly_unescaped(key, &mut self.unescaped).ok_or(JsonError::Escape)?,
            );
            if let Json::String(written) = value
                && !matches!(key.trim(), PACKED_TEXT | "")
                && let Some(slot) = row.slot_for_key(&self.name)
            {
                row.set_decoded(
                    slot,
                    strictly_unescaped(written, &mut self.unescaped).unwrap_or(""),
                );
            }
        }
        Ok(packed)
    }
}
