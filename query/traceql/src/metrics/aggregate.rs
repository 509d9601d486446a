//! Counts the spans of one source: from its columns if the query allows it, and otherwise from whole traces.

use std::ops::Range;

use hashbrown::HashMap;
use quorate_attribute::{Column, Value};
use quorate_span::{Field, Span, TraceId};

use super::compare::Counter;
use super::plan::MetricsPlan;
use super::table::{Candidate, Cell, CellKey, LabelValue, PartialMetrics, Table};
use crate::evaluate::{Trace, duration_text};
use crate::function::Function;
use crate::join::selects_item_by;
use crate::limits::MAX_GROUPINGS;
use crate::necessary;
use crate::overview::summarize;
use crate::plan::{exact_filter, named_keys};
use crate::program::{as_float, scalar};
use crate::property::Property;
use crate::source::{Batch, Source};

/// A callback that gets the current memory of the series, in bytes. It ends the read by returning an error.
type Admit<'a, E> = &'a dyn Fn(usize) -> Result<(), E>;

/// Computes the partial result of a query from the spans of one source.
///
/// As the partial result grows, this function calls `admit` with its size in bytes. `admit` must return an error if the
/// size exceeds [`MAX_METRICS_BYTES`](crate::MAX_METRICS_BYTES).
pub fn aggregate<S: Source>(
    plan: &MetricsPlan,
    source: &S,
    admit: impl Fn(usize) -> Result<(), S::Error>,
) -> Result<PartialMetrics, S::Error> {
    let mut table = Table::new(plan);
    if plan.steps.count == 0 {
        return Ok(table.take());
    }
    if let (Ok(filter), Some(layout)) = (exact_filter(&plan.spans), Layout::of(plan)) {
        source.scan(&filter, plan.window(), &layout.fields, &mut |batch| {
            layout.add_batch(&mut table, batch)?;
            admit(table.memory_bytes())
        })?;
    } else {
        add_traces(&mut table, source, &admit)?;
    }
    Ok(table.take())
}

/// The number that a span contributes to the function, such as its duration in `avg_over_time(duration)`.
#[derive(Clone, Copy)]
struct Operand {
    value: f64,
    is_float: bool,
}

impl Operand {
    /// The operand of a function that only counts.
    const NONE: Operand = Operand {
        value: 0.0,
        is_float: false,
    };

    fn of(value: Option<&Value>) -> Option<Operand> {
        let value = scalar(value?);
        Some(Operand {
            value: as_float(value).filter(|number| !number.is_nan())?,
            is_float: matches!(value, Value::Float(_)),
        })
    }
}

/// Tallies a matched span, and returns the bucket and the value to record for it, or `None` if it adds to no series.
fn counted(table: &mut Table<'_>, operand: Option<Operand>) -> Option<(u8, f64)> {
    table.tally.matched_spans += 1;
    let Operand { value, is_float } = operand?;
    if !table.plan.program.function.has_buckets() {
        return Some((0, value));
    }
    // Tempo has no buckets for floats, nor for integers below 2.
    let has_bucket = !is_float && value >= 2.0;
    table.tally.without_bucket += u64::from(!has_bucket);
    has_bucket.then(|| ((value as u64 - 1).ilog2() as u8 + 1, value))
}

/// Returns the number of the group for a span that has these values of the properties in `by()`. Adds the group if it
/// is new.
fn group<'v>(table: &mut Table<'_>, values: impl Iterator<Item = Option<&'v Value>>) -> u32 {
    let program = &table.plan.program;
    let label = |(value, (_, property)): (Option<&Value>, &(_, Property))| match value.map(scalar) {
        // Tempo uses an empty event name for a span without events, so do the same.
        None if matches!(property, Property::Stored(fields) if fields[..] == [Field::EventName]) => {
            LabelValue::Text("".into())
        }
        None => property
            .placeholder()
            .as_ref()
            .map_or(LabelValue::Nil, LabelValue::from),
        Some(&Value::Int(time_ns @ 0..)) if property.is_duration() => {
            LabelValue::Text(duration_text(time_ns as u64).into())
        }
        Some(value) => value.into(),
    };
    let mut labels = Vec::from_iter(values.zip(&program.by).map(label));
    // A missing value gets no label. But as in Tempo, every series must have at least one label, so if all values are
    // missing, the first becomes the text `nil`.
    if !program.function.has_buckets()
        && labels.iter().all(|label| *label == LabelValue::Nil)
        && let Some(first) = labels.first_mut()
    {
        *first = LabelValue::Text("nil".into());
    }
    table.group(&labels)
}

fn add_span<E>(
    table: &mut Table<'_>,
    group: u32,
    start_ns: u64,
    (bucket, value): (u8, f64),
    trace_id: impl FnOnce() -> Result<TraceId, E>,
) -> Result<(), E> {
    let step = table.plan.steps.step_of(start_ns) as u16;
    let cell_key = CellKey { group, step, bucket };
    table.add(cell_key, Cell { spans: 1, value });
    if table.may_keep(start_ns) {
        table.offer(Candidate {
            cell_key,
            trace_id: trace_id()?,
            start_ns,
            value,
        });
    }
    Ok(())
}

/// The columns from which a query is computed.
struct Layout {
    fields: Vec<Field>,
    /// For each property of `by()`, the indexes of its fields.
    by: Vec<Range<usize>>,
    operand: OperandColumn,
}

enum OperandColumn {
    None,
    Duration,
    Fields(Range<usize>),
}

impl Layout {
    /// Returns the layout for a plan, or `None` if the function needs more than the stored fields of single spans.
    fn of(plan: &MetricsPlan) -> Option<Layout> {
        let program = &plan.program;
        let mut fields = Vec::new();
        if matches!(program.function, Function::Compare(_)) {
            return None;
        }
        let mut columns_of = |property: &Property| match property {
            _ if selects_item_by(&plan.spans.stage, property) => None,
            Property::Stored(own) => {
                fields.extend_from_slice(own);
                Some(fields.len() - own.len()..fields.len())
            }
            Property::Derived(_) => None,
        };
        let by = program.by.iter().map(|(_, property)| columns_of(property));
        let by = by.collect::<Option<_>>()?;
        let operand = match &program.operand {
            None => OperandColumn::None,
            Some(Property::Stored(own)) if own[..] == [Field::Duration] => OperandColumn::Duration,
            Some(property) => OperandColumn::Fields(columns_of(property)?),
        };
        Some(Layout { fields, by, operand })
    }

    fn add_batch<E>(&self, table: &mut Table<'_>, batch: &Batch<'_, E>) -> Result<(), E> {
        let columns = &batch.columns;
        let grouped = &columns[..self.by.last().map_or(0, |column_range| column_range.end)];
        // The columns are dictionary-encoded, so cache the group of each combination of codes, and build its labels
        // only once. The key has room for two fields per property, which is the maximum.
        let mut groups: HashMap<[u32; 2 * MAX_GROUPINGS], u32> = HashMap::new();
        let mut by_code = vec![None; grouped.first().map_or(1, |column| column.values.len())];
        for (row, &start_ns) in batch.starts_ns.iter().enumerate() {
            let operand = match &self.operand {
                OperandColumn::None => Some(Operand::NONE),
                OperandColumn::Duration => Some(Operand {
                    value: batch.durations_ns[row].min(i64::MAX as u64) as f64,
                    is_float: false,
                }),
                OperandColumn::Fields(column_range) => {
                    Operand::of(first_value(&columns[column_range.clone()], row))
                }
            };
            let Some(counted) = counted(table, operand) else {
                continue;
            };
            let values = self
                .by
                .iter()
                .map(|column_range| first_value(&columns[column_range.clone()], row));
            let new = || group(table, values);
            let group = match grouped {
                [] => *by_code[0].get_or_insert_with(new),
                [only] => *by_code[only.codes[row] as usize].get_or_insert_with(new),
                _ => {
                    let codes =
                        std::array::from_fn(|at| grouped.get(at).map_or(0, |column| column.codes[row]));
                    *groups.entry(codes).or_insert_with(new)
                }
            };
            add_span(table, group, start_ns, counted, || Ok((batch.ids)(row)?.0))?;
        }
        Ok(())
    }
}

fn first_value(columns: &[Column], row: usize) -> Option<&Value> {
    columns
        .iter()
        .find_map(|column| column.values[column.codes[row] as usize].as_ref())
}

fn add_traces<S: Source>(
    table: &mut Table<'_>,
    source: &S,
    admit: Admit<'_, S::Error>,
) -> Result<(), S::Error> {
    let plan = table.plan;
    let program = &table.plan.program;
    let mut comparison = match &program.function {
        Function::Compare(compare) => Some((compare, Counter::new(compare.top))),
        _ => None,
    };
    let only = named_keys(&plan.spans).filter(|_| comparison.is_none());
    source.each_trace(
        &necessary::each(&plan.spans.stage),
        plan.window(),
        only.as_deref(),
        &mut |spans: &[Span], omitted| {
            table.tally.truncated_traces += u64::from(omitted > 0);
            let summary = summarize(spans);
            let trace = Trace::new(spans, &summary);
            let selected = |stage| trace.evaluate(stage).into_iter().flat_map(|set| set.spans);
            let selection = comparison
                .as_ref()
                .map(|(compare, _)| Vec::from_iter(selected(&compare.selection)));
            for at in selected(&plan.spans.stage).filter(|&at| plan.window().contains(spans[at].start_ns)) {
                let span = &spans[at];
                if let (Some((compare, counter)), Some(selection)) = (&mut comparison, &selection) {
                    let is_selected =
                        compare.window.contains(span.start_ns) && selection.binary_search(&at).is_ok();
                    table.tally.matched_spans += 1;
                    counter.count(table, &trace, at, is_selected);
                } else {
                    add_of_trace(table, &trace, at)?;
                }
                admit(table.memory_bytes())?;
            }
            Ok(())
        },
    )
}

fn add_of_trace<E>(table: &mut Table<'_>, trace: &Trace<'_>, at: usize) -> Result<(), E> {
    let program = &table.plan.program;
    let span = &trace.spans[at];
    let stage = &table.plan.spans.stage;
    let value = |property: &Property| {
        let matched = selects_item_by(stage, property).then(|| trace.matched_item(stage, at));
        matched
            .and_then(|item| trace.property(property, item))
            .or_else(|| trace.property(property, at))
    };
    let operand = match &program.operand {
        Some(property) => Operand::of(value(property).as_ref()),
        None => Some(Operand::NONE),
    };
    let Some(counted) = counted(table, operand) else {
        return Ok(());
    };
    let values = Vec::from_iter(program.by.iter().map(|(_, property)| value(property)));
    let group = group(table, values.iter().map(Option::as_ref));
    add_span(table, group, span.start_ns, counted, || Ok(span.trace_id))
}
