//! Reads a JSON object or any other text from each line. The request's parameters say which fields hold the time, the
//! message and the labels.

use std::collections::HashMap;

use quorate_line::Label;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::builder::{Builder, MAX_LABELS, Source};
use super::guessed::{MIN_BACKLOG_NS, MIN_SET_NS};
use super::time::{Time, has_zone};
use crate::DecodeError;
use crate::canonical::shown;
use crate::push::json::{Json, of_request};
use crate::push::scan::unit_by_size;
use crate::push::sink::PushError;

/// The fields in which loggers and shippers put the time. The first one that holds a valid time is used.
const TIME_FIELDS: [&str; 5] = ["@timestamp", "time", "timestamp", "ts", "date"];
/// How deep nested objects are flattened. A deeper object is kept as a single value.
const MAX_DEPTH: usize = 8;
/// The maximum number of fields that one parameter may name, and also the maximum number of `extra_label` parameters.
/// The limit bounds the work, because each named field is compared with every field of every line.
const MAX_PATHS: usize = MAX_LABELS;

/// The parameters of a request. The path `a.b` matches both `{"a": {"b": 1}}` and `{"a.b": 1}`.
#[derive(Default)]
pub(super) struct Options<'a> {
    pub(super) time: Vec<&'a str>,
    /// Whether the time field has to be guessed, because the request doesn't name one.
    pub(super) is_time_guessed: bool,
    pub(super) message: Vec<&'a str>,
    pub(super) labels: Vec<&'a str>,
    pub(super) extra_labels: Vec<&'a str>,
}

impl<'a> Options<'a> {
    pub(super) fn of(parameters: &'a [(String, String)]) -> Result<Options<'a>, DecodeError> {
        let mut options = Options::default();
        for (name, value) in parameters {
            let list = match name.as_str() {
                "time" => &mut options.time,
                "message" => &mut options.message,
                "labels" => &mut options.labels,
                "extra_label" => &mut options.extra_labels,
                _ => continue,
            };
            if name != "extra_label" {
                list.extend(
                    value
                        .split(',')
                        .filter(|path| !path.is_empty())
                        .take(MAX_PATHS + 1),
                );
            } else if value.find('=').is_some_and(|at| at > 0) {
                list.push(value);
            } else {
                let found = shown(value.as_bytes());
                return Err(DecodeError::Unreadable(format!(
                    "expected extra_label=NAME=VALUE, found {found}"
                )));
            }
            if list.len() > MAX_PATHS {
                return Err(DecodeError::Unreadable(format!(
                    "the parameter {name} may have at most {MAX_PATHS} values"
                )));
            }
        }
        if options.time.is_empty() {
            options.time = TIME_FIELDS.into();
            options.is_time_guessed = true;
        }
        Ok(options)
    }

    /// Hashes the parameters that affect decoding, for the fingerprint. Other parameters, such as a token, are left
    /// out, so a resend is recognized even if they differ.
    pub(super) fn hash(&self, seed: u64) -> u64 {
        let lists = [&self.time, &self.message, &self.labels, &self.extra_labels];
        let texts = lists.into_iter().flat_map(|list| list.iter().chain([&""]));
        texts.fold(seed, |seed, text| xxh3_64_with_seed(text.as_bytes(), seed))
    }
}

pub(super) fn decode(body: &str, options: &Options<'_>, builder: &mut Builder) -> Result<(), DecodeError> {
    let paths = [&options.time, &options.message, &options.labels]
        .into_iter()
        .flatten();
    let mut reader = Reader {
        options,
        builder,
        wanted: paths.map(|path| (path.as_bytes(), None)).collect(),
        sources: Sources::default(),
        buffer: Vec::new(),
    };
    // Try the whole body first, because a single JSON value may span several lines.
    if let Some(records) = single_value(body) {
        let text = body.trim_end_matches(['\r', '\n']);
        return reader.records(text, records).map_err(of_request);
    }
    // Files that were concatenated may each begin with a byte order mark.
    let lines = lines_of(body).map(|line| line.trim_start_matches('\u{feff}'));
    for line in lines.filter(|line| !line.trim_ascii().is_empty()) {
        // Accept a list only if it contains an object. Among lines of text, `[]` is more likely a log line than an
        // empty batch.
        let outcome = match records_in(line).filter(|_| line.contains('{')) {
            Some(records) => reader.records(line, records),
            None => reader.line(line, None),
        };
        outcome.map_err(of_request)?;
    }
    Ok(())
}

/// Parses a text that is a JSON object, or a list of objects as Fluent Bit, Logstash and Vector send it. Returns `None`
/// for any other text.
fn records_in(text: &str) -> Option<Json<'_>> {
    let start = text.trim_ascii_start();
    let is_list = |items: &str| items.trim_ascii_start().starts_with(['{', ']']);
    let has_form = start.starts_with('{') || start.strip_prefix('[').is_some_and(is_list);
    has_form.then(|| Json::read_leniently(text)).flatten()
}

/// Parses the whole body as one JSON value. If the first line looks like a complete object, the body probably has an
/// object on each line. In that case only strict parsing is tried, so that no time is spent on trying to repair the
/// body.
fn single_value(body: &str) -> Option<Json<'_>> {
    let first_line = body.trim_ascii_start().lines().next()?.trim_ascii_end();
    match first_line.as_bytes() {
        [b'{', .., b'}'] => Json::read(body.as_bytes()).ok(),
        _ => records_in(body),
    }
}

/// Splits a body into lines. A lone carriage return counts as a line ending only if the body has no newline, and has a
/// carriage return between two JSON objects. In other texts, a carriage return is used to redraw a line, as in a
/// progress bar.
fn lines_of(body: &str) -> impl Iterator<Item = &str> {
    let has_only_returns = !body.contains('\n') && body.contains("}\r{");
    let end = if has_only_returns { '\r' } else { '\n' };
    body.split(end)
        .map(|line| line.strip_suffix('\r').unwrap_or(line))
}

/// The path of a field, and the field's value in the line that is being read.
pub(super) type PathValue<'a> = (&'a [u8], Option<Json<'a>>);

/// The streams of a request, keyed by the raw text of their label values.
#[derive(Default)]
pub(super) struct Sources {
    known: HashMap<Vec<u8>, Source>,
    key: Vec<u8>,
}

impl Sources {
    pub(super) fn get<'a>(
        &mut self,
        values: impl Iterator<Item = &'a str>,
        builder: &mut Builder,
        make: impl FnOnce(&mut Builder) -> Result<Source, DecodeError>,
    ) -> Result<&Source, DecodeError> {
        self.key.clear();
        for value in values {
            self.key.extend_from_slice(value.as_bytes());
            // The separator 0xff never occurs in UTF-8.
            self.key.push(0xff);
        }
        if !self.known.contains_key(&self.key) {
            let source = make(builder)?;
            builder
                .texts
                .spend(size_of::<(Vec<u8>, Source)>() + self.key.len())?;
            self.known.insert(self.key.clone(), source);
        }
        Ok(&self.known[&self.key])
    }
}

struct Reader<'a, 'b> {
    options: &'a Options<'a>,
    builder: &'b mut Builder,
    /// The paths of the time, the message and the labels, in this order.
    wanted: Vec<PathValue<'a>>,
    sources: Sources,
    buffer: Vec<u8>,
}

impl<'a> Reader<'a, '_> {
    /// Adds one line if `records` is an object, or a line for each item if it is a list. `text` is the raw text of
    /// `records`.
    fn records(&mut self, text: &'a str, records: Json<'a>) -> Result<(), PushError> {
        if records.is_object() {
            return self.line(text, Some(records));
        }
        records.items(|item| self.line(item.raw(), Some(item).filter(|item| item.is_object())))
    }

    fn line(&mut self, line: &'a str, object: Option<Json<'a>>) -> Result<(), PushError> {
        find_all(object, &mut self.buffer, &mut self.wanted)?;
        let (times, rest) = self.wanted.split_at(self.options.time.len());
        let (messages, labels) = rest.split_at(self.options.message.len());
        let key = labels.iter().map(|(_, value)| value.map_or("", Json::raw));
        let source = self.sources.get(key, self.builder, |builder| {
            let labels = self::labels(labels.iter().copied(), &self.options.extra_labels, builder)?;
            builder.source(labels, Vec::new())
        })?;
        let (mut time, time_field) = time(times, self.options.is_time_guessed, &mut self.buffer);
        if let Some(field) = time_field.filter(|_| self.options.is_time_guessed) {
            time = time.into_guess(has_zone(field.raw().as_bytes()), MIN_SET_NS);
        }
        let text = match (object, messages.iter().find_map(|(_, value)| *value)) {
            (Some(object), Some(message)) => {
                let of_labels = labels.iter().filter_map(|(_, value)| *value);
                let used: Vec<_> = of_labels.chain(time_field).chain([message]).collect();
                add_fields(object, &used, self.builder)?;
                message.loose_text(&mut self.buffer)
            }
            _ => line.as_bytes(),
        };
        Ok(self
            .builder
            .add(source, time, self.builder.text(text, text.len()), 0)?)
    }
}

/// Sets the values of all wanted paths from one line. `object` is `None` if the line is not a JSON object.
pub(super) fn find_all<'a>(
    object: Option<Json<'a>>,
    buffer: &mut Vec<u8>,
    wanted: &mut [PathValue<'a>],
) -> Result<(), PushError> {
    wanted.iter_mut().for_each(|(_, value)| *value = None);
    buffer.clear();
    object.map_or(Ok(()), |object| find(object, buffer, 0, wanted))
}

/// Fills in the values of the wanted paths that begin with `path`.
fn find<'a>(
    object: Json<'a>,
    path: &mut Vec<u8>,
    depth: usize,
    wanted: &mut [PathValue<'a>],
) -> Result<(), PushError> {
    let length = path.len();
    let mut buffer = Vec::new();
    object.walk(&mut |name, value| {
        path.truncate(length);
        path.extend_from_slice(name.loose_text(&mut buffer));
        for (_, found) in wanted.iter_mut().filter(|(wanted, _)| wanted == path) {
            *found = Some(value).filter(|value| !value.is_null());
        }
        path.push(b'.');
        if value.is_object() && depth < MAX_DEPTH && wanted.iter().any(|(wanted, _)| wanted.starts_with(path))
        {
            find(value, path, depth + 1, wanted)?;
        }
        Ok(())
    })
}

/// Returns the labels from a line's fields, followed by those from `extra_label` parameters.
pub(super) fn labels<'a>(
    of_line: impl Iterator<Item = PathValue<'a>>,
    extra_labels: &[&str],
    builder: &mut Builder,
) -> Result<Vec<Label>, DecodeError> {
    let mut labels = Vec::new();
    let mut buffer = Vec::new();
    for (path, value) in of_line {
        if let Some(value) = value {
            labels.push(builder.label(path, value.loose_text(&mut buffer))?);
        }
    }
    for (name, value) in extra_labels.iter().filter_map(|label| label.split_once('=')) {
        labels.push(builder.label(name.as_bytes(), value.as_bytes())?);
    }
    Ok(labels)
}

/// Returns the first valid time among the candidates, and the field that has it. If there is no valid time, returns the
/// first invalid time, or `Time::Missing`, without a field.
pub(super) fn time<'a>(
    candidates: &[PathValue<'a>],
    is_guessed: bool,
    buffer: &mut Vec<u8>,
) -> (Time, Option<Json<'a>>) {
    let mut first = Time::Missing;
    for field in candidates.iter().filter_map(|(_, value)| *value) {
        let text = field.loose_text(buffer);
        match Time::parse(text, unit_by_size) {
            // If the field is only guessed to hold the time, ignore a small number, which is probably a duration or a
            // count.
            Time::Own(..MIN_BACKLOG_NS) if is_guessed && !text.contains(&b':') => {}
            // Also ignore a date without a time of day, which is content of the message and not its timestamp.
            Time::Own(_) if is_guessed && matches!(text, [_, _, _, _, b'-', _, _, b'-', _, _]) => {}
            time @ Time::Own(_) => return (time, Some(field)),
            time if matches!(first, Time::Missing) => first = time,
            _ => {}
        }
    }
    (first, None)
}

/// Adds all fields that are not in `used` as structured metadata.
pub(super) fn add_fields(
    object: Json<'_>,
    used: &[Json<'_>],
    builder: &mut Builder,
) -> Result<(), PushError> {
    flatten(object, "", 0, used, builder)?;
    builder.distinct_fields = builder.fields.len();
    Ok(())
}

fn flatten(
    object: Json<'_>,
    prefix: &str,
    depth: usize,
    used: &[Json<'_>],
    builder: &mut Builder,
) -> Result<(), PushError> {
    let mut buffer = Vec::new();
    object.walk(&mut |name, value| {
        if value.is_null() || used.iter().any(|used| std::ptr::eq(used.raw(), value.raw())) {
            return Ok(());
        }
        let name = builder.name(prefix, name.loose_text(&mut buffer))?;
        if value.is_object() && depth < MAX_DEPTH {
            flatten(value, &name, depth + 1, used, builder)
        } else {
            Ok(builder.named_field(name, value.loose_text(&mut buffer))?)
        }
    })
}
