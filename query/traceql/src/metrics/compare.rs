//! `compare()`, which counts the values of all attributes in a selection of the spans, and in the remaining spans (the
//! baseline).
//!
//! A group is identified by four values: its [kind](META_TYPE), and the scope, the key and the value of an attribute.

use std::cmp::Reverse;

use quorate_attribute::Text;
use quorate_span::Scope;

use super::table::{Candidate, Cell, CellKey, LabelValue, PartialMetrics, Table};
use crate::evaluate::Trace;
use crate::limits::MAX_METRICS_BYTES;
use crate::program::scalar;
use crate::property::{Derived, Property};
use crate::traceql::attribute_label;

/// The label that says what a series counts.
const META_TYPE: &str = "__meta_type";
/// The values of the label `META_TYPE`. A total counts the spans that have the attribute, with any value.
const KINDS: [&str; 4] = ["baseline", "selection", "baseline_total", "selection_total"];
/// The offset in `KINDS` from `baseline` or `selection` to the corresponding total.
const TOTAL: i64 = 2;
const SCOPES: [Scope; 3] = [Scope::Span, Scope::Resource, Scope::Instrumentation];
/// The size at which a table starts to drop rare values. Dropping is needed, because attributes such as ids have a new
/// value in every span.
const PRUNE_BYTES: usize = MAX_METRICS_BYTES / 4;
/// A table that is pruned keeps at least this many values of each attribute.
const KEPT_VALUES: usize = 100;

/// Counts the attributes of spans.
pub(super) struct Counter {
    top: usize,
    prune_bytes: usize,
    /// The names of the intrinsics that are counted, in the order of their values in [`Counter::count`].
    intrinsics: [Text; 9],
}

impl Counter {
    pub(super) fn new(top: usize) -> Counter {
        let intrinsics = [
            "name",
            "kind",
            "status",
            "statusMessage",
            "instrumentation:name",
            "instrumentation:version",
            "rootServiceName",
            "rootName",
            "span:childCount",
        ];
        Counter {
            top,
            prune_bytes: PRUNE_BYTES,
            intrinsics: intrinsics.map(Text::from),
        }
    }

    pub(super) fn count(&mut self, table: &mut Table<'_>, trace: &Trace<'_>, at: usize, is_selected: bool) {
        let span = &trace.spans[at];
        let step = table.plan.steps.step_of(span.start_ns) as u16;
        let mut count = |scope: LabelValue, key: &Text, value: LabelValue| {
            let kind = i64::from(is_selected);
            let mut values = [LabelValue::Int(kind), scope, LabelValue::Text(key.clone()), value];
            let group = table.group(&values);
            values[0] = LabelValue::Int(kind + TOTAL);
            values[3] = LabelValue::Nil;
            for group in [group, table.group(&values)] {
                table.add(
                    CellKey {
                        group,
                        step,
                        bucket: 0,
                    },
                    Cell { spans: 1, value: 0.0 },
                );
            }
        };
        let stream = &span.stream;
        let own = [
            span.name.clone(),
            span.kind.name().into(),
            span.status.name().into(),
            span.status_message.clone(),
            stream.scope_name.clone(),
            stream.scope_version.clone(),
        ];
        let derived = [Derived::RootService, Derived::RootName, Derived::ChildCount].map(|derived| {
            let property = Property::Derived(derived);
            let value = trace.property(&property, at).or_else(|| property.placeholder());
            value.as_ref().map_or(LabelValue::Nil, LabelValue::from)
        });
        for (key, value) in self
            .intrinsics
            .iter()
            .zip(own.map(LabelValue::Text).into_iter().chain(derived))
        {
            count(LabelValue::Nil, key, value);
        }
        // These are in the order of `SCOPES`.
        for (scope, list) in (0..).zip([&span.attributes, &stream.resource, &stream.scope_attributes]) {
            for attribute in list {
                count(
                    LabelValue::Int(scope),
                    &attribute.key,
                    scalar(&attribute.value).into(),
                );
            }
        }
        // As in Tempo, exemplars belong to totals. The total of the intrinsic `name` is used, because every span counts
        // for it.
        if table.may_keep(span.start_ns) {
            let kind = i64::from(is_selected) + TOTAL;
            let name = self.intrinsics[0].clone();
            let group = table.group(&[
                LabelValue::Int(kind),
                LabelValue::Nil,
                LabelValue::Text(name),
                LabelValue::Nil,
            ]);
            table.offer(Candidate {
                cell_key: CellKey {
                    group,
                    step,
                    bucket: 0,
                },
                trace_id: span.trace_id,
                start_ns: span.start_ns,
                value: 0.0,
            });
        }
        if table.memory_bytes() > self.prune_bytes {
            prune(table, self.top);
            self.prune_bytes = PRUNE_BYTES.max(2 * table.memory_bytes());
        }
    }
}

/// Drops rare values to free memory. If such a value occurs again, its count will be too low.
pub(super) fn prune(table: &mut Table<'_>, top: usize) {
    let has_forgotten = keep_frequent(table, top.max(KEPT_VALUES));
    table.tally.is_pruned |= has_forgotten;
}

/// Keeps only the `count` most frequent values of each attribute and kind. Returns whether any values were dropped.
pub(super) fn keep_frequent(table: &mut Table<'_>, count: usize) -> bool {
    let partial = table.take();
    let is_kept = frequent(&partial, count);
    table.merge(partial, |group| is_kept[group]);
    is_kept.contains(&false)
}

fn frequent(partial: &PartialMetrics, count: usize) -> Vec<bool> {
    let groups = &partial.groups;
    let mut spans = vec![0; groups.len()];
    for (cell_key, cell) in &partial.cells {
        spans[cell_key.group as usize] += cell.spans;
    }
    let attribute = |group: usize| groups[group].split_last().map(|(_, attribute)| attribute);
    let mut order = Vec::from_iter(0..groups.len());
    order.sort_unstable_by_key(|&group| (attribute(group), Reverse(spans[group]), groups[group].last()));
    let mut is_kept = vec![false; groups.len()];
    for values in order.chunk_by(|&left, &right| attribute(left) == attribute(right)) {
        values.iter().take(count).for_each(|&group| is_kept[group] = true);
    }
    is_kept
}

/// The labels of a group's series.
pub(super) fn labels(group: &[LabelValue]) -> Vec<(Text, LabelValue)> {
    let [LabelValue::Int(kind @ 0..4), scope, LabelValue::Text(key), value] = group else {
        return Vec::new();
    };
    let name = match scope {
        LabelValue::Int(scope @ 0..3) => attribute_label(SCOPES[*scope as usize].name(), key),
        _ => key.clone(),
    };
    let kind = LabelValue::Text(KINDS[*kind as usize].into());
    vec![(META_TYPE.into(), kind), (name, value.clone())]
}
