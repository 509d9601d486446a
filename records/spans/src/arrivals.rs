//! Reads spans by their time of arrival, so that metrics can be computed from them.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use hashbrown::HashMap;
use quorate_attribute::Text;
use quorate_fault::mutant;
use quorate_records::select::keep;
use quorate_records::{Arrival, Extent, Result, RunKeys, Scanner, Source, StoreError, Table};
use quorate_span::{Span, Status};

use crate::fields::property;
use crate::items;
use crate::rows::SpanDecoder;
use crate::store::Spans;

/// A callback that takes a tenant and spans of one of its traces, each with its arrival.
pub type VisitTrace<'a> = dyn FnMut(&str, &[(Arrival, Span)]) + 'a;

/// Specifies which fields of a tenant's spans are read.
#[derive(Debug, Clone, Copy)]
pub enum SpanProjection<'a> {
    /// The spans are skipped.
    Nothing,
    /// The spans and their resources have only the attributes with these keys, and no scope, events, links, trace state
    /// or status message. This keeps the decoded spans small, however large the stored spans are.
    Attributes(&'a [&'a str]),
    /// The spans are read in full.
    Everything,
}

/// Selects the spans that [`Spans::visit_arrivals`] visits.
#[derive(Debug, Clone)]
pub struct Arrivals {
    /// The range begins after the entry with this index.
    pub after_index: u64,
    /// The index of the last entry in the range.
    pub through_index: u64,
    /// How far to look back for earlier spans of a trace. A span is included if it arrived at most this long before the
    /// first entry in the range that has a span of the trace.
    pub lookback_ms: i64,
    /// A range of earlier entries whose spans without a duration are visited too. If it is set, a span whose first copy
    /// [may be unfinished](may_be_unfinished) can appear twice: as that copy, and as its first finished copy.
    pub unfinished: Option<RangeInclusive<u64>>,
}

impl Arrivals {
    /// Selects the spans of the entries whose index is above `after_index` and at most `through_index`.
    pub fn new(after_index: u64, through_index: u64, lookback_ms: i64) -> Arrivals {
        Arrivals {
            after_index,
            through_index,
            lookback_ms,
            unfinished: None,
        }
    }

    fn has(&self, index: u64, duration_ns: u64) -> bool {
        let is_new = index > self.after_index && index <= self.through_index;
        is_new
            || duration_ns == 0
                && self
                    .unfinished
                    .as_ref()
                    .is_some_and(|range| range.contains(&index))
    }

    fn may_be_in(&self, extent: &Extent) -> bool {
        let min = extent.index.min;
        let max = extent.index.max;
        let overlaps = |range: &RangeInclusive<u64>| max.min(*range.end()) >= min.max(*range.start());
        let has_new = max > self.after_index && min <= self.through_index;
        has_new || self.unfinished.as_ref().is_some_and(overlaps)
    }
}

/// Returns whether a span appears to have been sent when it started, before it finished: it has neither a duration nor
/// a status.
pub fn may_be_unfinished(span: &Span) -> bool {
    span.duration_ns == 0 && span.status == Status::Unset
}

struct Trace {
    /// The arrival time of the first entry in the range that has a span of this trace.
    first_ms: i64,
    spans: Vec<(Arrival, Span)>,
    earlier: Vec<(Arrival, Span)>,
}

impl Trace {
    /// Keeps only the `max_spans` spans in `earlier` that arrived last. Copies from one entry keep their order.
    fn trim_earlier(&mut self, max_spans: usize) {
        if self.earlier.len() > max_spans {
            self.earlier.sort_by_key(|(arrival, span)| {
                (Reverse(arrival.index), span.span_id, span.kind, span.start_ns)
            });
            self.earlier.truncate(max_spans);
        }
    }
}

type Traces = HashMap<u128, Trace>;

impl Spans<'_> {
    /// Visits each trace that has a span in `arrivals`, ordered by tenant and trace id.
    ///
    /// `visit` gets these spans, ordered by span id:
    ///
    /// - the trace's spans in `arrivals`;
    /// - the trace's spans from earlier entries that arrived at most `lookback_ms` before its first entry in the range.
    ///   Of these, only the latest [`Spans::max_lookback_spans`] are included.
    ///
    /// A span that arrived twice appears once, with the arrival of its first copy; [`Arrivals::unfinished`] describes
    /// an exception. Spans of different kinds are distinct even if they have the same id, because in Zipkin a client
    /// span and its server span share an id. Spans that a restore has added are left out.
    ///
    /// The whole range is held in memory. `wanted_of` returns for each tenant which fields to read.
    pub fn visit_arrivals<'a>(
        &self,
        arrivals: &Arrivals,
        wanted_of: &dyn Fn(&str) -> SpanProjection<'a>,
        visit: &mut VisitTrace<'_>,
    ) -> Result<(), StoreError> {
        let scanner = self.store.scanner();
        let max_earlier = self.max_lookback_spans;
        let mut tenants: BTreeMap<Text, Traces> = BTreeMap::new();
        let after_index = arrivals.after_index;
        let lookback_ms = arrivals.lookback_ms;
        let is_in_range = |extent: &Extent| arrivals.may_be_in(extent);
        scanner.each_source(is_in_range, |source| {
            let only = wanted_of(source.tenant());
            if matches!(only, SpanProjection::Nothing) {
                return Ok(());
            }
            let traces = tenants.entry(source.tenant().clone()).or_default();
            add_new(&scanner, &source, only, traces, arrivals)
        })?;
        let Some(first_ms) = tenants
            .values()
            .flat_map(Traces::values)
            .map(|trace| trace.first_ms)
            .min()
        else {
            return Ok(());
        };
        let from_ms = first_ms.saturating_sub(lookback_ms);
        let is_earlier =
            |extent: &Extent| extent.index.min <= after_index && extent.arrival_ms.max >= from_ms;
        let ids = RunKeys::new(tenants.values().flat_map(Traces::keys).copied());
        scanner.each_source(is_earlier, |source| {
            let Some(traces) = tenants
                .get_mut(source.tenant())
                .filter(|_| ids.may_be_in(&source))
            else {
                return Ok(());
            };
            let only = wanted_of(source.tenant());
            add_earlier(&scanner, &source, only, traces, max_earlier, |trace, arrival| {
                arrival.index <= after_index && arrival.time_ms >= trace.first_ms.saturating_sub(lookback_ms)
            })
        })?;
        for (tenant, traces) in tenants {
            let mut traces: Vec<(u128, Trace)> = traces.into_iter().collect();
            traces.sort_unstable_by_key(|(id, _)| *id);
            for (_, mut trace) in traces {
                trace.trim_earlier(max_earlier);
                trace.spans.append(&mut trace.earlier);
                trace.spans.sort_by_cached_key(|(arrival, span)| {
                    (span.span_id, span.kind, arrival.index, span.start_ns)
                });
                trace.spans.dedup_by(|(_, later), (_, kept)| {
                    let is_copy = (later.span_id, later.kind) == (kept.span_id, kept.kind);
                    let finishes = may_be_unfinished(kept) && !may_be_unfinished(later);
                    is_copy && !(finishes && arrivals.unfinished.is_some())
                });
                visit(&tenant, &trace.spans);
            }
        }
        Ok(())
    }
}

/// Removes the hidden rows and the rows of restored spans from `selection`. Returns a decoder for the remaining rows,
/// or `None` if no row is left or `only` is `Nothing`.
pub(crate) fn decoder<'a>(
    scanner: &Scanner,
    source: &Source,
    table: &'a Table,
    only: SpanProjection<'a>,
    selection: &mut [bool],
) -> Result<Option<SpanDecoder<'a>>> {
    let only = match only {
        SpanProjection::Nothing => return Ok(None),
        SpanProjection::Attributes(keys) => Some(keys),
        SpanProjection::Everything => None,
    };
    scanner.mask(source).keep_visible(table, selection)?;
    if !mutant!("restored_spans_counted") {
        let details = table.property(property::DETAILS)?;
        let is_restored = |item| items::details(item).is_some_and(|details| details.is_restored);
        let restored: Vec<bool> = details.items().map(is_restored).collect();
        keep(selection, &details.codes, |code| !restored[*code as usize]);
    }
    selection
        .contains(&true)
        .then(|| SpanDecoder::new(table, only, selection))
        .transpose()
}

fn add_new(
    scanner: &Scanner,
    source: &Source,
    only: SpanProjection<'_>,
    traces: &mut Traces,
    wanted: &Arrivals,
) -> Result<()> {
    let table = scanner.table(source)?;
    let arrivals = table.arrivals()?;
    let durations_ns = table.durations()?;
    let is_wanted = |row: usize| wanted.has(arrivals[row].index, durations_ns[row]);
    let mut selection: Vec<bool> = (0..table.rows).map(is_wanted).collect();
    if !selection.contains(&true) {
        return Ok(());
    }
    let Some(mut decoder) = decoder(scanner, source, &table, only, &mut selection)? else {
        return Ok(());
    };
    for run in table
        .runs()?
        .iter()
        .filter(|run| selection[run.rows.clone()].contains(&true))
    {
        let trace = traces.entry(run.key).or_insert_with(|| Trace {
            first_ms: i64::MAX,
            spans: Vec::with_capacity(run.rows.len()),
            earlier: Vec::new(),
        });
        for row in run.rows.clone().filter(|row| selection[*row]) {
            trace.first_ms = trace.first_ms.min(arrivals[row].time_ms);
            trace.spans.push((arrivals[row], decoder.span(row)?));
        }
    }
    Ok(())
}

fn add_earlier(
    scanner: &Scanner,
    source: &Source,
    only: SpanProjection<'_>,
    traces: &mut Traces,
    max_spans: usize,
    wanted: impl Fn(&Trace, &Arrival) -> bool,
) -> Result<()> {
    let table = scanner.table(source)?;
    let mut selection = vec![false; table.rows];
    for run in table.runs()? {
        if let Some(trace) = traces.get(&run.key) {
            let arrivals = table.arrivals()?;
            run.rows
                .clone()
                .for_each(|row| selection[row] = wanted(trace, &arrivals[row]));
        }
    }
    let Some(mut decoder) = decoder(scanner, source, &table, only, &mut selection)? else {
        return Ok(());
    };
    let arrivals = table.arrivals()?;
    for run in table.runs()? {
        let Some(trace) = traces.get_mut(&run.key) else {
            continue;
        };
        for row in run.rows.clone().filter(|row| selection[*row]) {
            trace.earlier.push((arrivals[row], decoder.span(row)?));
        }
        if trace.earlier.len() / 2 > max_spans {
            trace.trim_earlier(max_spans);
        }
    }
    Ok(())
}
