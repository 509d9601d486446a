//! Collects the streams and lines that a decoder reads. It enforces the same limits for all formats, and adds the
//! service name and the log level.

use std::mem::take;
use std::sync::Arc;

use quorate_attribute::Text;
use quorate_line::{DETECTED_LEVEL, Label, Line, LineStream, SERVICE_NAME};

use super::backlogs::Backlogs;
use super::decoded::{DecodedLines, LineContext, LineLimits};
use super::fields::{self, Room};
use super::guessed::{Guess, STATED_TIME, Verdict};
use super::level::{self, LEVELS, Stated};
use super::time::{StatedTimes, Time};
use crate::DecodeError;
use crate::texts::{ALLOCATION_BYTES, Texts};

/// The name of the limit on a request's memory, as error messages show it.
pub(super) const MEMORY_LIMIT: &str = "the bytes of memory for its lines (send fewer lines in each request)";
/// The maximum number of labels of a stream, which is the same as for a series. Further labels become shared metadata,
/// which is structured metadata that all lines of the stream have.
pub(super) const MAX_LABELS: usize = 64;
/// The maximum memory of a stream's labels. Labels that don't fit become shared metadata of the stream.
const MAX_LABELS_BYTES: usize = 32 << 10;
/// The maximum length of a label's value. A longer value is truncated.
const MAX_LABEL_VALUE_BYTES: usize = 4 << 10;
/// The maximum length of a value of structured metadata. A longer value is truncated.
pub(super) const MAX_VALUE_BYTES: usize = 64 << 10;
/// The maximum memory of a stream's shared metadata. If the labels, the shared metadata and the text are all at their
/// limits, 128 KiB remain for a line's own metadata.
const MAX_SHARED_BYTES: usize = 96 << 10;
/// The maximum number of shared metadata fields that are searched for the level of each line.
const MAX_LEVEL_FIELDS: usize = 8;

/// The labels from which Loki takes the service name. The first label in this list that a stream has is used.
pub(super) const SERVICE_LABELS: [&str; 14] = [
    SERVICE_NAME,
    "service",
    "app",
    "application",
    "app_name",
    "name",
    "app_kubernetes_io_name",
    "container",
    "container_name",
    "k8s_container_name",
    "component",
    "workload",
    "job",
    "k8s_job_name",
];

/// A stream, with the facts about it that are needed to add its lines.
pub(super) struct Source {
    stream: Arc<LineStream>,
    memory_bytes: usize,
    is_truncated: bool,
    /// The level of all lines of the stream, if one of the stream's labels states a level.
    level: Option<Text>,
    /// The fields of shared metadata that may state a level.
    level_fields: Vec<Label>,
}

/// The text of a line, truncated to the size limit.
pub(super) struct LineText {
    text: String,
    pub(super) truncated_bytes: usize,
}

/// The state of one request.
pub(super) struct Builder {
    pub(super) texts: Texts,
    /// The structured metadata of the next line.
    pub(super) fields: Vec<Label>,
    /// The number of leading entries in `fields` that come from a JSON document. If normalization has given several of
    /// these entries the same name, they are numbered (`a`, `a_2`) instead of replacing each other.
    pub(super) distinct_fields: usize,
    /// Labels that every stream gets. They replace the stream's own labels with the same names.
    added_labels: Vec<Label>,
    /// Structured metadata that every line gets. It replaces the line's own fields with the same names.
    pub(super) added_fields: Vec<Label>,
    pub(super) limits: LineLimits,
    now_ns: u64,
    decoded: DecodedLines,
    stated_times: StatedTimes,
    backlogs: Backlogs,
    /// A buffer for normalized names.
    name: String,
    // Each request has its own copies of these texts, so that threads don't contend for their reference counts.
    service_name: Text,
    detected_level: Text,
    levels: [Text; LEVELS.len()],
}

impl Builder {
    pub(super) fn new(context: &LineContext<'_>, request_bytes: usize) -> Builder {
        Builder {
            texts: Texts::new(MEMORY_LIMIT, context.max_memory_bytes, request_bytes),
            fields: Vec::new(),
            distinct_fields: 0,
            added_labels: Vec::new(),
            added_fields: Vec::new(),
            limits: LineLimits {
                // Cap the text at half of a line's memory limit, to leave room for the line's labels and metadata.
                line_bytes: context.limits.line_bytes.min(LineLimits::MEMORY_BYTES / 2),
                ..context.limits
            },
            now_ns: context.now_ns,
            decoded: DecodedLines::default(),
            stated_times: StatedTimes::default(),
            backlogs: Backlogs::default(),
            name: String::new(),
            service_name: SERVICE_NAME.into(),
            detected_level: DETECTED_LEVEL.into(),
            levels: LEVELS.map(Text::from),
        }
    }

    pub(super) fn finish(mut self, hash: impl FnOnce() -> u64) -> DecodedLines {
        let lines = &mut self.decoded.lines;
        lines.shrink_to_fit();
        self.decoded.retimed -= self.backlogs.restore(lines);
        DecodedLines {
            fingerprint: self.stated_times.identify_request().then(hash),
            memory_bytes: self.texts.memory_bytes,
            ..self.decoded
        }
    }

    /// Returns the normalized name of the structured metadata `key`. If `key` is nested in a map, `prefix` is the name
    /// of that map.
    #[inline]
    pub(super) fn name(&mut self, prefix: &str, key: &[u8]) -> Result<Text, DecodeError> {
        if prefix.is_empty() && fields::is_label_name(key) && key[0] != b'_' {
            self.texts.within(key, key.len())
        } else {
            fields::normalized(prefix, key, &mut self.name, &mut self.texts)
        }
    }

    /// Adds a field with an already normalized name to [`Builder::fields`].
    #[inline]
    pub(super) fn named_field(&mut self, name: Text, value: &[u8]) -> Result<(), DecodeError> {
        self.texts.spend(size_of::<Label>())?;
        self.fields
            .push((name, self.texts.within(value, MAX_VALUE_BYTES)?));
        Ok(())
    }

    /// Like `named_field`, but first normalizes the name that was sent.
    #[inline]
    pub(super) fn field(&mut self, key: &[u8], value: &[u8]) -> Result<(), DecodeError> {
        let name = self.name("", key)?;
        self.named_field(name, value)
    }

    /// Builds a label for [`Builder::source`]. A label's name may begin with one underscore, unlike a name of
    /// structured metadata.
    #[inline]
    pub(super) fn label(&mut self, key: &[u8], value: &[u8]) -> Result<Label, DecodeError> {
        self.texts.spend(size_of::<Label>())?;
        let name = if fields::is_label_name(key) {
            self.texts.within(key, key.len())?
        } else {
            self.name("", key)?
        };
        Ok((name, self.texts.within(value, MAX_LABEL_VALUE_BYTES)?))
    }

    /// Adds `labels` to every stream that is built from now on.
    pub(super) fn add_to_streams<'a>(
        &mut self,
        labels: impl IntoIterator<Item = &'a (String, String)>,
    ) -> Result<(), DecodeError> {
        for (name, value) in labels {
            let label = self.label(name.as_bytes(), value.as_bytes())?;
            self.added_labels.push(label);
        }
        Ok(())
    }

    /// Builds a stream from its labels and its shared metadata. If a name occurs twice in one of these lists, the last
    /// value wins.
    pub(super) fn source(
        &mut self,
        mut labels: Vec<Label>,
        mut shared: Vec<Label>,
    ) -> Result<Source, DecodeError> {
        labels.extend_from_slice(&self.added_labels);
        labels.retain(|(_, value)| !value.is_empty());
        fields::keep_last(&mut labels);
        if !labels.iter().any(|(name, _)| *name == self.service_name) {
            let value_of = |wanted: &&str| labels.iter().find(|(name, _)| **name == **wanted);
            let service = match SERVICE_LABELS.iter().find_map(value_of) {
                Some((_, service)) => service.clone(),
                None => self.texts.within(b"unknown_service", usize::MAX)?,
            };
            labels.push((self.service_name.clone(), service));
        }
        let level = level::stated(labels.iter().filter(|(name, _)| level::is_label(name)));
        let level = level.map(|stated| self.level_text(stated));
        let level_fields = shared
            .iter()
            .filter(|(name, _)| level::LevelField::named(name.as_bytes()).is_some());
        let level_fields = level_fields.take(MAX_LEVEL_FIELDS).cloned().collect();
        if labels.len() > MAX_LABELS
            || labels.iter().map(fields::memory_bytes).sum::<usize>() > MAX_LABELS_BYTES
        {
            self.move_labels(&mut labels, &mut shared);
        }
        fields::keep_last(&mut shared);
        let room = Room {
            fields: self.limits.fields,
            memory_bytes: MAX_SHARED_BYTES,
            joined_name: "other_shared_fields",
        };
        if !room.holds(&shared) {
            room.join(&mut shared, &mut self.texts)?;
        }
        let stream = Arc::new(LineStream::new(labels, shared));
        // Charge the stream's full size to the request's memory limit. Texts that several streams share in memory count
        // too, because they are stored again with each stream.
        let memory_bytes = stream.memory_bytes();
        self.texts.spend(memory_bytes)?;
        Ok(Source {
            stream,
            memory_bytes,
            is_truncated: take(&mut self.texts.has_truncated),
            level,
            level_fields,
        })
    }

    /// Moves the labels that exceed the limits to `shared`. The service name stays, and so do as many other labels as
    /// fit, in name order. That way the stream doesn't depend on the order of the labels in the request.
    #[cold]
    fn move_labels(&mut self, labels: &mut Vec<Label>, shared: &mut Vec<Label>) {
        labels.sort_by(|(one, _), (other, _)| {
            (*one != self.service_name, one).cmp(&(*other != self.service_name, other))
        });
        let mut bytes = 0;
        let fitting = labels.iter().take(MAX_LABELS).take_while(|label| {
            bytes += fields::memory_bytes(label);
            bytes <= MAX_LABELS_BYTES
        });
        let kept = fitting.count();
        shared.insert(
            0,
            ("moved_labels".into(), (labels.len() - kept).to_string().into()),
        );
        shared.extend(labels.drain(kept..));
        self.texts.has_truncated = true;
    }

    /// Builds the text of a line, truncated to the limit. `sent_bytes` is the length of the whole text. `start` is the
    /// whole text, or a prefix that exceeds the limit by at least four bytes.
    #[inline]
    pub(super) fn text(&self, start: &[u8], sent_bytes: usize) -> LineText {
        let max_bytes = self.limits.line_bytes;
        if sent_bytes <= max_bytes
            && let Ok(text) = std::str::from_utf8(start)
        {
            return LineText {
                text: text.into(),
                truncated_bytes: 0,
            };
        }
        let mut text = String::new();
        let mut truncated_bytes = sent_bytes;
        // The slice may end in the middle of a character. That is harmless, because `text` reaches `max_bytes` before
        // the loop gets to that character: a cut slice is longer than `max_bytes`, and a replacement character is never
        // shorter than the invalid bytes that it replaces.
        for chunk in start[..start.len().min(max_bytes + 4)].utf8_chunks() {
            let valid = chunk.valid();
            let end = (0..=valid.len().min(max_bytes - text.len())).rfind(|end| valid.is_char_boundary(*end));
            let kept = &valid[..end.unwrap_or(0)];
            text.push_str(kept);
            truncated_bytes -= kept.len();
            let is_full = text.len() + char::REPLACEMENT_CHARACTER.len_utf8() > max_bytes;
            if kept.len() < valid.len() || chunk.invalid().is_empty() || is_full {
                break;
            }
            text.push(char::REPLACEMENT_CHARACTER);
            truncated_bytes -= chunk.invalid().len();
        }
        text.shrink_to_fit();
        LineText {
            text,
            truncated_bytes,
        }
    }

    /// Returns the arrival time for the next line. Each line gets a different nanosecond, because Loki's clients page
    /// by time, and can't get past many lines with the same time.
    fn next_time_ns(&mut self) -> u64 {
        let next_ns = self.now_ns.saturating_add(1);
        std::mem::replace(&mut self.now_ns, next_ns)
    }

    /// Returns the timestamp under which a line is stored. This is `guess`, the time that the line states, if that time
    /// is trusted. Otherwise it is the arrival time, and `guess` is added to [`Builder::fields`].
    #[inline]
    fn guessed_time_ns(
        &mut self,
        source: &Source,
        guess: Guess,
        earliest_ns: u64,
    ) -> Result<u64, DecodeError> {
        let verdict = guess.verdict(earliest_ns, self.now_ns);
        let number = self.decoded.lines.len();
        self.backlogs.note(&source.stream, number, guess, verdict);
        if matches!(verdict, Verdict::Recent | Verdict::Late) {
            return Ok(guess.time_ns);
        }
        self.field(STATED_TIME.as_bytes(), guess.stated().as_bytes())?;
        self.decoded.retimed += 1;
        Ok(self.next_time_ns())
    }

    /// Adds a line with the metadata in [`Builder::fields`]. If the fields don't all fit, the last `preferred` fields
    /// of that list take priority over the others.
    pub(super) fn add(
        &mut self,
        source: &Source,
        time: Time,
        text: LineText,
        preferred: usize,
    ) -> Result<(), DecodeError> {
        let first_preferred = self.fields.len() - preferred;
        let level = self.level(source, &text.text);
        self.stated_times.note(&time);
        let time_ns = match time {
            Time::Own(time_ns) => time_ns,
            Time::Guessed { guess, earliest_ns } => self.guessed_time_ns(source, guess, earliest_ns)?,
            Time::Missing => self.next_time_ns(),
            Time::Invalid(sent) => {
                self.field(b"invalid_time", sent.as_bytes())?;
                self.next_time_ns()
            }
        };
        if text.truncated_bytes > 0 {
            self.texts.has_truncated = true;
            self.field(b"truncated_bytes", text.truncated_bytes.to_string().as_bytes())?;
        }
        // Charge the level to the memory limit for each line. A level that comes from a label is sent only once, but is
        // stored with every line.
        self.texts.spend(size_of::<Label>() + level.len())?;
        self.fields.push((self.detected_level.clone(), level));
        self.texts.spend(size_of_val(&self.added_fields[..]))?;
        self.fields.extend_from_slice(&self.added_fields);
        let preferred = self.fields.len() - first_preferred;
        let distinct = take(&mut self.distinct_fields);
        if fields::has_repeats(&self.fields) {
            fields::number_repeats(&mut self.fields[..distinct], &mut self.texts)?;
            fields::remove_repeats(&mut self.fields);
        }
        let room = Room {
            fields: self.limits.fields,
            memory_bytes: LineLimits::MEMORY_BYTES
                - source.memory_bytes
                - size_of::<Line>()
                - text.text.len(),
            joined_name: "other_fields",
        };
        if !room.holds(&self.fields) {
            self.fields.rotate_right(preferred);
            self.fields[..preferred].reverse();
            room.join(&mut self.fields, &mut self.texts)?;
        }
        self.texts
            .spend(size_of::<Line>() + ALLOCATION_BYTES + text.text.len())?;
        self.decoded.truncated += u64::from(take(&mut self.texts.has_truncated) || source.is_truncated);
        let mut metadata = Vec::with_capacity(self.fields.len());
        metadata.append(&mut self.fields);
        self.decoded.lines.push(Line {
            stream: source.stream.clone(),
            time_ns,
            text: text.text,
            metadata,
        });
        Ok(())
    }

    #[inline]
    fn level(&self, source: &Source, text: &str) -> Text {
        if let Some(level) = &source.level {
            return level.clone();
        }
        let of_fields = level::stated(self.fields.iter().chain(&source.level_fields));
        self.level_text(of_fields.unwrap_or_else(|| Stated::Known(level::of_text(text))))
    }

    #[inline]
    fn level_text(&self, stated: Stated<'_>) -> Text {
        match stated {
            Stated::Known(level) => self.levels[level as usize].clone(),
            Stated::Other(text) => text.clone(),
        }
    }
}
