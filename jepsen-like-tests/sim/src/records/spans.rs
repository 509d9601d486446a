//! The records of a run as spans.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use quorate_attribute::Attribute;
use quorate_records::field::Filter as StoredFilter;
use quorate_records::{Result, Signal, Store, TableBuilder};
use quorate_span::{Field, Filter, Scope, Span, SpanId, TraceId};
use quorate_span_store::{Arrivals, Reader, SPANS, SpanProjection, Spans, span_table, stored_filter};

use super::record::{Choice, Shown, SimulatedSignal, name_of, shade_of, time_ns_of};

const SHADE: &str = "shade";
const TRACES: u64 = 40;

#[derive(Debug)]
pub(crate) struct SimulatedSpans;

fn span(number: u64) -> Span {
    let shade = shade_of(number).map(|shade| Attribute::new(SHADE, shade.cast_signed()));
    Span {
        trace_id: TraceId(SimulatedSpans.found_as(number).into()),
        span_id: SpanId(number),
        name: name_of(number).into(),
        start_ns: time_ns_of(number),
        attributes: shade.into_iter().collect(),
        ..Span::default()
    }
}

fn filter(choice: &Choice) -> Filter {
    choice.filter(|shade| Filter::equal(Field::Attribute(Scope::Span, SHADE.into()), shade.cast_signed()))
}

impl SimulatedSignal for SimulatedSpans {
    fn signal(&self) -> &'static Signal {
        &SPANS
    }

    fn keeps_equal_records(&self) -> bool {
        false
    }

    fn table(&self, numbers: &[u64]) -> TableBuilder {
        let spans = Vec::from_iter(numbers.iter().copied().map(span));
        span_table(&Vec::from_iter(&spans))
    }

    fn stored_filter(&self, choice: &Choice) -> StoredFilter {
        stored_filter(&filter(choice))
    }

    fn arrivals(&self, store: &Store, (after, through): (u64, u64)) -> Result<Vec<Shown>> {
        let mut all = BTreeMap::new();
        let no_lookback_ms = i64::MIN;
        Spans::of(store).visit_arrivals(
            &Arrivals::new(after, through, no_lookback_ms),
            &|_| SpanProjection::Everything,
            &mut |tenant, spans| {
                for (arrival, found) in spans {
                    let number = found.span_id.0;
                    let shown = Shown {
                        tenant: tenant.to_owned(),
                        number,
                        index: arrival.index,
                        altered: (*found != span(number)).then(|| format!("{found:?}")),
                    };
                    all.insert((tenant.to_owned(), number), shown);
                }
            },
        )?;
        Ok(all.into_values().collect())
    }

    /// Returns the id of the span's trace.
    fn found_as(&self, number: u64) -> u64 {
        1 + number / 4 % TRACES
    }

    fn search(&self, store: &Store, choice: &Choice) -> Result<Vec<u64>> {
        let reader = Reader::new(store.reader(choice.tenant, Arc::new(|| false)));
        let filter = filter(choice);
        let found = reader.candidates(&filter, choice.window());
        let found: Result<BTreeSet<_>> = found.map(|found| found.map(|(_, id)| id.0 as u64)).collect();
        Ok(Vec::from_iter(found?))
    }
}
