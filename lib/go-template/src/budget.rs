//! The limits on one run of a template: its steps, its nesting depth, and the memory of its values.

use std::any::Any;
use std::collections::HashMap;
use std::fmt::{self, Write as _};
use std::sync::{Arc, Weak};

use crate::error::ExecError;
use crate::value::{List, Value};

/// The maximum combined nesting depth of blocks, parentheses, template calls and the values that they create. At this
/// depth, a run uses less than half of a 2 MiB stack, even in an unoptimised build.
pub(crate) const MAX_DEPTH: usize = 250;

/// Work is counted in bytes that are read or written. This many bytes count as one step, because they take about as
/// long as executing one node of a template.
const STEP: usize = 64;
/// The work of copying or reading one item of a list or map, in bytes.
const ITEM: usize = 8;
/// The work of allocating a value, in bytes.
const ALLOCATION: usize = 32;

/// The overhead of a value in bytes: its reference counts, the allocator's header and its entry in [`Budget::held`].
const VALUE_BYTES: usize = 128;
/// The size in bytes of the first B-tree node of a map.
const MAP_BYTES: usize = 544;
/// The size in bytes of a map entry without the text of its name, assuming that the B-tree's nodes are half full.
const ENTRY_BYTES: usize = 96;
/// The margin between sweeps. The bytes of a dropped value stay counted until a *sweep* subtracts them. If `n` bytes
/// are still counted after a sweep, the next sweep happens when the count exceeds `2 * n + SWEEP_BYTES`, or earlier if
/// the memory limit is reached.
const SWEEP_BYTES: usize = 256 << 10;

/// The limits of one run.
#[derive(Clone, Copy, Debug)]
pub struct Bounds {
    /// The maximum number of steps. Executing one node of a template is one step. A function is charged one step for
    /// about every 64 bytes or 8 items.
    pub steps: u32,
    /// The maximum size of the output.
    pub output_bytes: usize,
    /// The maximum total size of the live values that the run has created. The input data doesn't count.
    pub value_bytes: usize,
}

impl Default for Bounds {
    fn default() -> Self {
        Bounds {
            steps: 200_000,
            output_bytes: 1 << 20,
            value_bytes: 32 << 20,
        }
    }
}

/// A value that the run has made.
struct Held {
    value: Watched,
    bytes: usize,
    nesting: usize,
}

enum Watched {
    Text(Weak<str>),
    Other(Weak<dyn Any>),
}

/// The remaining budget of a run.
///
/// Only live values count towards the memory limit, so a loop may create and drop values for as long as it has steps
/// left.
pub struct Budget {
    bounds: Bounds,
    work: u64,
    depth: usize,
    /// The values that the run has created, by address. The weak reference keeps the address from being reused.
    held: HashMap<usize, Held>,
    held_bytes: usize,
    sweep_at_bytes: usize,
}

impl Budget {
    /// A budget of which nothing is used yet.
    pub fn new(bounds: Bounds) -> Budget {
        Budget {
            bounds,
            work: 0,
            depth: 0,
            held: HashMap::new(),
            held_bytes: 0,
            sweep_at_bytes: SWEEP_BYTES,
        }
    }

    /// Charges this many steps.
    pub fn steps(&mut self, steps: usize) -> Result<(), ExecError> {
        self.work(steps.saturating_mul(STEP))
    }

    /// Charges the work of reading this many items.
    pub fn items(&mut self, items: usize) -> Result<(), ExecError> {
        self.work(items.saturating_mul(ITEM))
    }

    /// Charges the work of reading or writing this many bytes.
    pub fn work(&mut self, bytes: usize) -> Result<(), ExecError> {
        self.work = self.work.saturating_add(bytes as u64);
        if self.work > u64::from(self.bounds.steps) * STEP as u64 {
            let steps = self.bounds.steps;
            return Err(ExecError::TooManySteps(steps));
        }
        Ok(())
    }

    /// Fails unless this many bytes fit in addition to the live values. Call it before allocating them.
    pub fn room_for(&mut self, bytes: usize) -> Result<(), ExecError> {
        let max = self.bounds.value_bytes;
        let fits = |budget: &Budget| budget.held_bytes.saturating_add(bytes) <= max;
        if !fits(self) || self.held_bytes > self.sweep_at_bytes {
            self.sweep()?;
        }
        if !fits(self) {
            return Err(ExecError::ValuesTooLarge(max));
        }
        Ok(())
    }

    /// Like [`Budget::room_for`], for a list of this many items.
    pub fn room_for_items(&mut self, items: usize) -> Result<(), ExecError> {
        self.room_for(items.saturating_mul(size_of::<Value>()))
    }

    /// Like [`Budget::room_for`], for this many maps with this many entries and bytes of text in total.
    pub fn room_for_maps(&mut self, maps: usize, entries: usize, bytes: usize) -> Result<(), ExecError> {
        self.room_for(maps * (VALUE_BYTES + MAP_BYTES) + entries * (ENTRY_BYTES + VALUE_BYTES) + bytes)
    }

    /// Fails if an output with a total size of `bytes` would exceed the limit.
    pub(crate) fn room_in_output(&self, bytes: usize) -> Result<(), ExecError> {
        let max = self.bounds.output_bytes;
        if bytes > max {
            return Err(ExecError::OutputTooLarge(max));
        }
        Ok(())
    }

    /// Fails unless this many more levels of nesting are allowed.
    pub(crate) fn room_below(&self, levels: usize) -> Result<(), ExecError> {
        if self.depth + levels > MAX_DEPTH {
            return Err(ExecError::TooDeep(MAX_DEPTH));
        }
        Ok(())
    }

    pub(crate) fn enter(&mut self) -> Result<(), ExecError> {
        self.depth += 1;
        self.room_below(0)
    }

    pub(crate) fn leave(&mut self) {
        self.depth -= 1;
    }

    fn sweep(&mut self) -> Result<(), ExecError> {
        self.items(self.held.len())?;
        self.held.retain(|_, held| match &held.value {
            Watched::Text(text) => text.strong_count() > 0,
            Watched::Other(other) => other.strong_count() > 0,
        });
        // Shrink the table, because each sweep iterates over it, which takes time in proportion to its capacity.
        self.held.shrink_to(4 * self.held.len() + 1_024);
        self.held_bytes = self.held.values().map(|held| held.bytes).sum();
        self.sweep_at_bytes = 2 * self.held_bytes + SWEEP_BYTES;
        Ok(())
    }

    /// Charges the budget for the values that a function or a method has newly created in its result.
    pub(crate) fn adopt(&mut self, value: Value) -> Result<Value, ExecError> {
        let nesting = self.hold_new(&value)?;
        self.room_below(nesting)?;
        self.room_for(0)?;
        Ok(value)
    }

    /// Charges the new parts of a value, and returns the value's nesting depth. The template's input data counts as not
    /// nested, because users can't make it more than a few levels deep.
    fn hold_new(&mut self, value: &Value) -> Result<usize, ExecError> {
        match value {
            Value::Text(text) | Value::Html(text) | Value::Url(text) if is_new(text) => {
                self.work(ALLOCATION + text.len())?;
                self.hold(address(text), Watched::Text(Arc::downgrade(text)), text.len(), 0);
                Ok(0)
            }
            Value::Time(time) if is_new(time) => {
                self.hold(address(time), watch(time), size_of_val(&**time), 0);
                Ok(0)
            }
            Value::List(list) if is_new(list) => {
                let nesting = 1 + self.hold_all(list.items.iter())?;
                self.hold_list(list, nesting);
                Ok(nesting)
            }
            Value::Map(map) if is_new(map) => {
                let names: usize = map.entries.keys().map(String::len).sum();
                self.work(names)?;
                let nesting = 1 + self.hold_all(map.entries.values())?;
                let bytes = MAP_BYTES + map.entries.len() * ENTRY_BYTES + names;
                self.hold(address(map), watch(map), bytes, nesting);
                Ok(nesting)
            }
            Value::List(list) => Ok(self.nesting_of(list)),
            Value::Map(map) => Ok(self.nesting_of(map)),
            _ => Ok(0),
        }
    }

    fn hold_all<'v>(
        &mut self,
        mut values: impl ExactSizeIterator<Item = &'v Value>,
    ) -> Result<usize, ExecError> {
        self.work(ALLOCATION + values.len() * ITEM)?;
        values.try_fold(0, |deepest, value| Ok(self.hold_new(value)?.max(deepest)))
    }

    fn hold_list(&mut self, list: &Arc<List>, nesting: usize) {
        let bytes = list.items.capacity() * size_of::<Value>();
        self.hold(address(list), watch(list), bytes, nesting);
    }

    fn hold(&mut self, address: usize, value: Watched, bytes: usize, nesting: usize) {
        let bytes = VALUE_BYTES + bytes;
        self.held_bytes += bytes;
        self.held.insert(
            address,
            Held {
                value,
                bytes,
                nesting,
            },
        );
    }

    fn nesting_of<T>(&self, value: &Arc<T>) -> usize {
        self.held.get(&address(value)).map_or(1, |held| held.nesting)
    }

    /// Appends items to a list without copying the list, if nothing else refers to it. Returns whether the items were
    /// appended.
    pub(crate) fn extend_in_place(
        &mut self,
        list: &mut Arc<List>,
        more: &[Value],
    ) -> Result<bool, ExecError> {
        if Arc::strong_count(list) > 1 {
            return Ok(false);
        }
        let nesting = self.nesting_of(list).max(1 + self.hold_all(more.iter())?);
        self.room_below(nesting)?;
        let length = list.items.len() + more.len();
        if length > list.items.capacity() {
            self.room_for_items(2 * length)?;
        }
        self.held_bytes -= self.held.remove(&address(list)).map_or(0, |held| held.bytes);
        Arc::make_mut(list).items.extend_from_slice(more);
        self.hold_list(list, nesting);
        Ok(true)
    }
}

/// Whether a function has just created the value, which is the case if it has no other reference. A value from the
/// input data, the template or an earlier result always has another strong or weak reference.
fn is_new<T: ?Sized>(value: &Arc<T>) -> bool {
    Arc::strong_count(value) == 1 && Arc::weak_count(value) == 0
}

fn address<T: ?Sized>(value: &Arc<T>) -> usize {
    Arc::as_ptr(value).addr()
}

fn watch<T: Any>(value: &Arc<T>) -> Watched {
    let weak: Weak<T> = Arc::downgrade(value);
    Watched::Other(weak)
}

/// A text that is being written. It stops growing when the budget is exhausted.
pub(crate) struct Writer<'b> {
    pub(crate) budget: &'b mut Budget,
    text: String,
    /// The error that stopped formatting. It is kept here because `fmt::Error` can't carry it.
    error: Option<ExecError>,
}

impl<'b> Writer<'b> {
    pub(crate) fn new(budget: &'b mut Budget) -> Writer<'b> {
        Writer {
            budget,
            text: String::new(),
            error: None,
        }
    }

    /// Fails unless the text may grow by this many bytes.
    pub(crate) fn room_for(&mut self, bytes: usize) -> Result<(), ExecError> {
        self.budget.room_for(self.text.len().saturating_add(bytes))
    }

    pub(crate) fn push(&mut self, text: &str) -> Result<(), ExecError> {
        self.budget.work(ITEM + text.len())?;
        self.room_for(text.len())?;
        self.text.push_str(text);
        Ok(())
    }

    /// Writes a value or the result of `format_args!`.
    pub(crate) fn show(&mut self, shown: impl fmt::Display) -> Result<(), ExecError> {
        write!(self, "{shown}").map_err(|error| self.error.take().unwrap_or(ExecError::Format(error)))
    }

    pub(crate) fn finish(self) -> String {
        self.text
    }
}

impl fmt::Write for Writer<'_> {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        self.push(text).map_err(|error| {
            self.error = Some(error);
            fmt::Error
        })
    }
}

/// Formats a value within the budget. The limit is needed because a list can refer to the same inner list many times,
/// so its text may be far larger than its memory.
pub(crate) fn shown(value: &Value, budget: &mut Budget) -> Result<String, ExecError> {
    let mut writer = Writer::new(budget);
    writer.show(value)?;
    Ok(writer.finish())
}
