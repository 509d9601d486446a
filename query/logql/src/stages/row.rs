//! Holds the labels of the line that the stages are processing. Each label name has a *slot*, and the slots are reused
//! for the next line.

use std::fmt::{Display, Write as _};
use std::ops::Range;
use std::sync::Arc;

use hashbrown::HashMap;
use quorate_attribute::Text;
use quorate_line::{EXTRACTED, Entry, Label, LineBatch, LineStream};

use crate::syntax::tree::{ERROR, ERROR_DETAILS};

/// The maximum number of bytes that stages may add to the labels of one line. Flattened JSON repeats its keys, so the
/// labels can be larger than the line.
const MAX_LABEL_BYTES: usize = 8 << 20;
/// The maximum length of `__error_details__`. The details may quote a value, which can be as long as the line.
const MAX_DETAILS_BYTES: usize = 1024;
/// The label names of earlier lines are forgotten once they take this many bytes.
const KEPT_NAME_BYTES: usize = 1 << 20;
/// The indexes of the slots of [`ERROR`] and [`ERROR_DETAILS`].
const ERROR_SLOTS: [usize; 2] = [0, 1];

#[derive(Clone, Copy, Default, PartialEq)]
enum Category {
    Stream,
    Metadata,
    #[default]
    Parsed,
}

/// The state of one label in the current line.
#[derive(Clone, Default)]
struct State {
    /// Where the value is in [`Row::values`].
    value: Option<Range<usize>>,
    category: Category,
    in_stream: bool,
    /// The first stage that has set the label, or 0 for metadata.
    set_by: Option<usize>,
    is_listed: bool,
}

struct Slot {
    name: Text,
    is_wanted: bool,
    state: State,
}

#[derive(Default)]
pub(crate) struct Row {
    /// The sorted names of the labels that the query reads, or `None` if all labels are needed.
    wanted: Option<Vec<Text>>,
    slot_by_name: HashMap<Text, usize>,
    slots: Vec<Slot>,
    slot_bytes: usize,
    /// The indexes of the slots that the current line has used.
    listed: Vec<usize>,
    values: String,
    /// The stream of the previous line. The next two fields cache the states of the stream's labels, and the offset at
    /// which their values end.
    stream: Option<Arc<LineStream>>,
    stream_states: Vec<(usize, State)>,
    stream_bytes: usize,
    /// The number of wanted labels that haven't been set yet by metadata or by a stage.
    missing: usize,
    missing_in_stream: usize,
    added_bytes: usize,
    stage: usize,
    has_parser_error: bool,
    buffer: String,
}

impl Row {
    pub(crate) fn new(wanted: Option<Vec<Text>>) -> Row {
        let mut row = Row {
            wanted,
            ..Row::default()
        };
        for name in [ERROR, ERROR_DETAILS] {
            row.add_slot(name.into(), false);
        }
        for name in row.wanted.clone().into_iter().flatten() {
            if !row.slot_by_name.contains_key(&name) {
                row.add_slot(name, true);
            }
        }
        row
    }

    fn add_slot(&mut self, name: Text, is_wanted: bool) -> usize {
        self.slot_bytes += name.len() + 2 * size_of::<Slot>();
        self.slot_by_name.insert(name.clone(), self.slots.len());
        let state = State::default();
        self.slots.push(Slot {
            name,
            is_wanted,
            state,
        });
        self.slots.len() - 1
    }

    /// Returns the index of a label's slot, or `None` if nothing reads the label.
    fn slot_of(&mut self, name: &str) -> Option<usize> {
        match self.slot_by_name.get(name) {
            Some(slot) => Some(*slot),
            None if self.wanted.is_none() => Some(self.add_slot(name.into(), true)),
            None => None,
        }
    }

    /// Resets the row for a new line, and loads the labels of the line's stream and the line's metadata.
    pub(crate) fn load(&mut self, batch: &LineBatch, row: usize) {
        if self.wanted.is_none() && self.slot_bytes > KEPT_NAME_BYTES {
            *self = Row::new(None);
        }
        for slot in self.listed.drain(..) {
            self.slots[slot].state = State::default();
        }
        self.stage = 0;
        self.added_bytes = 0;
        self.has_parser_error = false;
        let stream = &batch.streams[batch.stream_codes[row] as usize];
        if self.stream.as_ref().is_some_and(|last| Arc::ptr_eq(last, stream)) {
            self.values.truncate(self.stream_bytes);
            self.missing = self.missing_in_stream;
            for (slot, state) in &self.stream_states {
                self.slots[*slot].state = state.clone();
                self.listed.push(*slot);
            }
        } else {
            self.load_stream(stream);
        }
        for code in batch.metadata_of(row) {
            self.add_metadata(&batch.metadata[*code as usize]);
        }
    }

    fn load_stream(&mut self, stream: &Arc<LineStream>) {
        self.values.clear();
        self.missing = self.wanted.as_ref().map_or(usize::MAX, Vec::len);
        for (name, value) in stream.labels() {
            if let Some(slot) = self.slot_of(name) {
                self.store(slot, Category::Stream, value).in_stream = true;
            }
        }
        stream.metadata().iter().for_each(|pair| self.add_metadata(pair));
        self.stream_states.clear();
        let states = self
            .listed
            .iter()
            .map(|slot| (*slot, self.slots[*slot].state.clone()));
        self.stream_states.extend(states);
        self.stream_bytes = self.values.len();
        self.missing_in_stream = self.missing;
        self.stream = Some(stream.clone());
    }

    fn add_metadata(&mut self, (name, value): &Label) {
        if let Some(slot) = self.slot_beside_stream(name) {
            self.record(slot, Category::Metadata, value);
        }
    }

    /// Returns the index of the slot for `name`. If the stream has a label of that name, returns the slot for `name`
    /// with the suffix `_extracted` instead. Returns `None` if nothing reads the label.
    fn slot_beside_stream(&mut self, name: &str) -> Option<usize> {
        let slot = self.slot_of(name)?;
        if !self.slots[slot].state.in_stream {
            return Some(slot);
        }
        let mut renamed = std::mem::take(&mut self.buffer);
        renamed.clear();
        renamed.extend([name, EXTRACTED]);
        let slot = self.slot_of(&renamed);
        self.buffer = renamed;
        slot
    }

    fn store(&mut self, slot: usize, category: Category, value: &str) -> &mut State {
        let start = self.values.len();
        self.values.push_str(value);
        let state = &mut self.slots[slot].state;
        if !std::mem::replace(&mut state.is_listed, true) {
            self.listed.push(slot);
        }
        state.value = Some(start..self.values.len());
        state.category = category;
        state
    }

    fn record(&mut self, slot: usize, category: Category, value: &str) {
        let stage = self.stage;
        let is_wanted = self.slots[slot].is_wanted;
        let state = self.store(slot, category, value);
        if state.set_by.is_none() {
            state.set_by = Some(stage);
            self.missing -= usize::from(is_wanted);
        }
    }

    fn add_parsed(&mut self, slot: usize, value: &str) {
        if self.has_room_for(self.slots[slot].name.len() + value.len()) {
            self.record(slot, Category::Parsed, value);
        }
    }

    /// Counts bytes against the line's limit, and returns whether they fit. If they don't, the line gets an error.
    pub(crate) fn has_room_for(&mut self, bytes: usize) -> bool {
        let had_room = self.added_bytes <= MAX_LABEL_BYTES;
        self.added_bytes = self.added_bytes.saturating_add(bytes);
        let has_room = self.added_bytes <= MAX_LABEL_BYTES;
        if had_room && !has_room {
            self.fail(
                "LabelLimitErr",
                format_args!("the labels of the line take more than {MAX_LABEL_BYTES} bytes"),
            );
        }
        has_room
    }

    pub(crate) fn begin_stage(&mut self) {
        self.stage += 1;
    }

    /// Whether parsers have nothing left to find.
    pub(crate) fn is_complete(&self) -> bool {
        self.missing == 0
    }

    pub(crate) fn wants_any_with(&self, prefix: &str) -> bool {
        self.wanted
            .as_ref()
            .is_none_or(|names| names.iter().any(|name| name.starts_with(prefix)))
    }

    /// Returns the slot in which a parser puts the value of a key. Returns `None` if the query doesn't need the label,
    /// or if metadata or an earlier stage has set it. As in Loki, a parser doesn't replace such a value.
    pub(crate) fn slot_for_key(&mut self, name: &str) -> Option<usize> {
        let slot = self.slot_beside_stream(name)?;
        let Slot { is_wanted, state, .. } = &self.slots[slot];
        (*is_wanted && state.set_by.is_none_or(|stage| stage == self.stage)).then_some(slot)
    }

    /// Sets the label in a [slot](Row::slot_for_key). As in Loki, U+FFFD, which stands for invalid UTF-8, becomes a
    /// space.
    pub(crate) fn set_decoded(&mut self, slot: usize, value: &str) {
        if !value.is_ascii() && value.contains(char::REPLACEMENT_CHARACTER) {
            self.add_parsed(slot, &value.replace(char::REPLACEMENT_CHARACTER, " "));
        } else {
            self.add_parsed(slot, value);
        }
    }

    pub(crate) fn set_captured(&mut self, name: &str, value: &str) {
        if let Some(slot) = self.slot_for_key(name) {
            self.add_parsed(slot, value);
        }
    }

    /// Sets a label that the query names. If the stream has a label of that name, `_extracted` is appended to the name.
    pub(crate) fn set_beside_stream(&mut self, name: &str, value: &str) {
        if let Some(slot) = self.slot_beside_stream(name) {
            self.set_decoded(slot, value);
        }
    }

    pub(crate) fn set(&mut self, name: &str, value: &str) {
        if let Some(slot) = self.slot_of(name) {
            self.add_parsed(slot, value);
        }
    }

    pub(crate) fn is_in_stream(&self, name: &str) -> bool {
        self.slot_by_name
            .get(name)
            .is_some_and(|slot| self.slots[*slot].state.in_stream)
    }

    fn value(&self, slot: usize) -> Option<&str> {
        Some(&self.values[self.slots[slot].state.value.clone()?])
    }

    pub(crate) fn get(&self, name: &str) -> Option<&str> {
        self.value(*self.slot_by_name.get(name)?)
    }

    pub(crate) fn remove(&mut self, name: &str) {
        if let Some(slot) = self.slot_by_name.get(name) {
            self.slots[*slot].state.value = None;
        }
    }

    /// Keeps only the labels that `keeps` accepts. The labels of an error are always kept.
    pub(crate) fn retain(&mut self, keeps: impl Fn(&str, &str) -> bool) {
        for slot in self.listed.iter().filter(|slot| !ERROR_SLOTS.contains(slot)) {
            let Slot { name, state, .. } = &mut self.slots[*slot];
            state
                .value
                .take_if(|value| !keeps(name, &self.values[value.clone()]));
        }
    }

    pub(crate) fn error(&self) -> Option<&str> {
        self.value(ERROR_SLOTS[0]).filter(|error| !error.is_empty())
    }

    /// Sets `__error__`. Also sets `__error_details__`, unless `details` is empty.
    pub(crate) fn fail(&mut self, error: &str, details: impl Display) {
        self.store(ERROR_SLOTS[0], Category::Parsed, error);
        let mut text = std::mem::take(&mut self.buffer);
        text.clear();
        // Writing to a string can't fail.
        let _ = write!(text, "{details}");
        let details = &text[..text.floor_char_boundary(MAX_DETAILS_BYTES)];
        let stored = self.store(ERROR_SLOTS[1], Category::Parsed, details);
        stored.value.take_if(|_| details.is_empty());
        self.buffer = text;
    }

    pub(crate) fn fail_to_parse(&mut self, error: &str, details: impl Display) {
        self.has_parser_error = true;
        self.fail(error, details);
    }

    pub(crate) fn has_parser_error(&self) -> bool {
        self.has_parser_error
    }

    pub(crate) fn sort(&mut self) {
        self.listed.sort_unstable_by_key(|slot| &self.slots[*slot].name);
    }

    /// Returns the labels. After [`Row::sort`], they are in the order of their names.
    pub(crate) fn labels(&self) -> impl Iterator<Item = (&str, &str)> {
        self.listed
            .iter()
            .filter_map(|slot| Some((&*self.slots[*slot].name, self.value(*slot)?)))
    }

    pub(crate) fn entry(&mut self, time_ns: u64, text: String) -> Entry {
        self.sort();
        let mut entry = Entry {
            time_ns,
            text,
            ..Entry::default()
        };
        let mut of_stream = self.stream.iter().flat_map(|stream| stream.labels());
        for slot in &self.listed {
            let Slot { name, state, .. } = &self.slots[*slot];
            let Some(value) = self.value(*slot) else { continue };
            match state.category {
                Category::Stream => entry
                    .labels
                    .extend(of_stream.find(|label| label.0 == *name).cloned()),
                Category::Metadata => entry.metadata.push((name.clone(), value.into())),
                Category::Parsed => entry.parsed.push((name.clone(), value.into())),
            }
        }
        entry
    }
}
