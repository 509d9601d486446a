//! The counts and sums of a metrics query, in a form that can be merged.

use hashbrown::HashMap;
use quorate_attribute::{Text, Value};
use quorate_span::TraceId;
use serde::{Deserialize, Serialize};

use super::error::MetricsError;
use super::plan::MetricsPlan;
use crate::function::Function;
use crate::limits::MAX_METRICS_BYTES;

/// There is one bucket for each bit of an integer.
pub(super) const BUCKETS: usize = 64;
/// The approximate memory of a cell, in a hash table that has just grown.
const CELL_BYTES: usize = 56;
/// The approximate memory of a group without its values, in a hash table that has just grown.
const GROUP_BYTES: usize = 96;
/// The memory overhead of a text, apart from its content.
const TEXT_BYTES: usize = 32;

/// The value of a label.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum LabelValue {
    /// The spans have no value.
    Nil,
    /// A string.
    Text(Text),
    /// A boolean.
    Bool(bool),
    /// An integer.
    Int(i64),
    /// The bits of a floating-point number.
    Float(u64),
}

impl From<&Value> for LabelValue {
    /// Converts a value. Arrays, maps and bytes become strings, because Grafana shows only scalars.
    fn from(value: &Value) -> LabelValue {
        match value {
            Value::Empty => LabelValue::Nil,
            Value::Text(text) => LabelValue::Text(text.clone()),
            Value::Bool(value) => LabelValue::Bool(*value),
            Value::Int(number) => LabelValue::Int(*number),
            Value::Float(number) => LabelValue::Float(number.to_bits()),
            other => LabelValue::Text(other.to_string().into()),
        }
    }
}

/// Formats the value as text, without its type.
impl std::fmt::Display for LabelValue {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            LabelValue::Nil => out.write_str("nil"),
            LabelValue::Text(text) => out.write_str(text),
            LabelValue::Bool(value) => write!(out, "{value}"),
            LabelValue::Int(number) => write!(out, "{number}"),
            LabelValue::Float(bits) => write!(out, "{}", f64::from_bits(*bits)),
        }
    }
}

/// Identifies the cell in which a span is counted: by its group, its step and its bucket.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub(super) struct CellKey {
    pub(super) group: u32,
    pub(super) step: u16,
    /// The bucket `b` holds the operands above 2^(b-1), up to and including 2^b. It is 0 for a function without
    /// buckets.
    pub(super) bucket: u8,
}

#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
pub(super) struct Cell {
    pub(super) spans: u64,
    /// The minimum, the maximum or the sum of the spans' operands, depending on the function.
    pub(super) value: f64,
}

/// A span that may become an exemplar.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
pub(super) struct Candidate {
    pub(super) cell_key: CellKey,
    pub(super) trace_id: TraceId,
    pub(super) start_ns: u64,
    pub(super) value: f64,
}

/// Returns the rank of a span, which is a hash of its start. The span with the lowest rank in an interval becomes the
/// interval's exemplar. The choice looks random, but depends neither on the order of the spans nor on the replica that
/// has them.
fn rank(start_ns: u64) -> u64 {
    const ODD: u64 = 0x9e37_79b9_7f4a_7c15;
    let mixed = start_ns.wrapping_mul(ODD);
    (mixed ^ (mixed >> 32)).wrapping_mul(ODD)
}

/// Counts of what was read, and of what is missing from the result.
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Tally {
    pub(super) matched_spans: u64,
    /// The number of traces of which only the first spans were read.
    pub(super) truncated_traces: u64,
    /// The number of operands for which there is no bucket.
    pub(super) without_bucket: u64,
    /// Whether `compare()` has dropped rare values to save memory.
    pub(super) is_pruned: bool,
}

/// What one source adds to the result of a metrics query. Nodes send it to each other.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct PartialMetrics {
    /// The values that the spans of each group share.
    pub(super) groups: Vec<Vec<LabelValue>>,
    pub(super) cells: Vec<(CellKey, Cell)>,
    pub(super) exemplars: Vec<Candidate>,
    pub(super) tally: Tally,
}

impl PartialMetrics {
    /// Whether the groups, steps and buckets that the partial result refers to exist in the query, so that they can be
    /// used as indexes. Also checks that its exemplars are wanted and lie within the query's window.
    pub(super) fn fits(&self, plan: &MetricsPlan) -> bool {
        let exists = |cell_key: CellKey| {
            (cell_key.group as usize) < self.groups.len()
                && u32::from(cell_key.step) < plan.steps.count
                && usize::from(cell_key.bucket) < BUCKETS
        };
        let is_wanted = |one: &Candidate| plan.exemplars > 0 && plan.window().contains(one.start_ns);
        self.cells.iter().all(|(cell_key, _)| exists(*cell_key))
            && self
                .exemplars
                .iter()
                .all(|one| exists(one.cell_key) && is_wanted(one))
    }

    /// Estimates the memory that merging this partial result takes.
    pub(super) fn memory_bytes(&self) -> usize {
        self.groups
            .iter()
            .map(|values| group_bytes(values))
            .sum::<usize>()
            + self.cells.len() * CELL_BYTES
    }
}

fn group_bytes(values: &[LabelValue]) -> usize {
    let texts = values.iter().map(|value| match value {
        LabelValue::Text(text) => TEXT_BYTES + text.len(),
        _ => 0,
    });
    GROUP_BYTES + 2 * size_of_val(values) + texts.sum::<usize>()
}

/// A [`PartialMetrics`] to which more can be added.
pub(super) struct Table<'a> {
    pub(super) plan: &'a MetricsPlan,
    pub(super) tally: Tally,
    groups: Vec<Vec<LabelValue>>,
    numbers: HashMap<Vec<LabelValue>, u32>,
    group_bytes: usize,
    cells: HashMap<CellKey, Cell>,
    /// The best exemplar candidate of each interval. The time range is divided into one equal interval per exemplar
    /// that the query may return.
    exemplars: Vec<Option<Candidate>>,
    exemplar_interval_ns: u64,
}

impl<'a> Table<'a> {
    pub(super) fn new(plan: &'a MetricsPlan) -> Table<'a> {
        let range_ns = plan.window().end_ns - plan.steps.start_ns;
        Table {
            plan,
            tally: Tally::default(),
            groups: Vec::new(),
            numbers: HashMap::new(),
            group_bytes: 0,
            cells: HashMap::new(),
            exemplars: vec![None; plan.exemplars],
            exemplar_interval_ns: range_ns.div_ceil(plan.exemplars.max(1) as u64),
        }
    }

    pub(super) fn memory_bytes(&self) -> usize {
        self.group_bytes + self.cells.len() * CELL_BYTES
    }

    pub(super) fn check_memory(&self) -> Result<(), MetricsError> {
        if self.memory_bytes() > MAX_METRICS_BYTES {
            return Err(MetricsError::Memory);
        }
        Ok(())
    }

    /// Returns the number of the group with these values, and adds the group if it is new.
    pub(super) fn group(&mut self, values: &[LabelValue]) -> u32 {
        if let Some(&number) = self.numbers.get(values) {
            return number;
        }
        let number = self.groups.len() as u32;
        self.groups.push(values.to_vec());
        self.numbers.insert(values.to_vec(), number);
        self.group_bytes += group_bytes(values);
        number
    }

    pub(super) fn add(&mut self, cell_key: CellKey, more: Cell) {
        let function = &self.plan.program.function;
        let merge = |cell: &mut Cell| {
            cell.spans += more.spans;
            cell.value = match function {
                Function::Min => cell.value.min(more.value),
                Function::Max => cell.value.max(more.value),
                _ => cell.value + more.value,
            };
        };
        self.cells.entry(cell_key).and_modify(merge).or_insert(more);
    }

    fn interval_of(&self, start_ns: u64) -> usize {
        ((start_ns - self.plan.steps.start_ns - 1) / self.exemplar_interval_ns) as usize
    }

    /// Whether a span with this start may become an exemplar, so that it is worth [offering](Table::offer).
    pub(super) fn may_keep(&self, start_ns: u64) -> bool {
        !self.exemplars.is_empty()
            && self.exemplars[self.interval_of(start_ns)]
                .is_none_or(|kept| rank(start_ns) <= rank(kept.start_ns))
    }

    /// Keeps the span as the exemplar of its interval, unless the interval already has a better candidate.
    pub(super) fn offer(&mut self, offered: Candidate) {
        let interval = self.interval_of(offered.start_ns);
        let order = |one: Candidate| {
            let group = &self.groups[one.cell_key.group as usize];
            (rank(one.start_ns), one.trace_id, one.value.to_bits(), group)
        };
        if self.exemplars[interval].is_none_or(|kept| order(offered) < order(kept)) {
            self.exemplars[interval] = Some(offered);
        }
    }

    /// Adds the groups of `partial` for whose index `wanted` returns true.
    pub(super) fn merge(&mut self, partial: PartialMetrics, wanted: impl Fn(usize) -> bool) {
        let groups = partial.groups.into_iter().enumerate();
        let numbers = Vec::from_iter(groups.map(|(at, values)| wanted(at).then(|| self.group(&values))));
        let moved =
            |cell_key: CellKey| numbers[cell_key.group as usize].map(|group| CellKey { group, ..cell_key });
        for (cell_key, cell) in partial.cells {
            if let Some(cell_key) = moved(cell_key) {
                self.add(cell_key, cell);
            }
        }
        for candidate in partial.exemplars {
            if let Some(cell_key) = moved(candidate.cell_key) {
                self.offer(Candidate {
                    cell_key,
                    ..candidate
                });
            }
        }
        self.tally.matched_spans += partial.tally.matched_spans;
        self.tally.truncated_traces += partial.tally.truncated_traces;
        self.tally.without_bucket += partial.tally.without_bucket;
        self.tally.is_pruned |= partial.tally.is_pruned;
    }

    /// Returns the table's content, and leaves the table empty.
    pub(super) fn take(&mut self) -> PartialMetrics {
        let table = std::mem::replace(self, Table::new(self.plan));
        PartialMetrics {
            groups: table.groups,
            cells: table.cells.into_iter().collect(),
            exemplars: table.exemplars.into_iter().flatten().collect(),
            tally: table.tally,
        }
    }
}
