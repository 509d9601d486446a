//! The two ends of restoring a tenant's spans: reading them from a store, and finding those that another store lacks.

use bytes::Bytes;
use hashbrown::HashMap;
use quorate_span::Span;

use crate::columns::Tag;
use crate::error::StoreError;
use crate::part::encode_restored_part;
use crate::rows::SpanDecoder;
use crate::scan::Scanner;
use crate::select::{keep, selected};
use crate::store::Store;

/// The spans of a tenant that [`Store::visit_tenant`] has left out.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Omitted {
    /// These are deleted or expired, and compaction has not erased them yet.
    pub hidden: u64,
    /// These arrived too early.
    pub too_old: u64,
}

impl Store {
    /// Visits the spans of a tenant that arrived from `from_ms` on, holding one row group at a time. If `visit` returns false,
    /// it fails with [`StoreError::Stopped`].
    pub fn visit_tenant(
        &self,
        tenant: &str,
        from_ms: i64,
        visit: &mut dyn FnMut(Span) -> bool,
    ) -> Result<Omitted, StoreError> {
        let scanner = Scanner::new(self.view());
        let extents = scanner.view.extents().filter(|(other, _)| *other == tenant);
        let mut omitted = Omitted {
            hidden: extents.map(|(_, extent)| extent.spans).sum(),
            too_old: 0,
        };
        scanner.each_source(
            |_| true,
            |source| {
                if **source.tenant() != *tenant {
                    return Ok(());
                }
                let table = scanner.table(&source)?;
                let mut selection = vec![true; table.rows];
                scanner.mask(&source).keep_visible(&table, &mut selection)?;
                let visible = selected(&selection).count() as u64;
                keep(&mut selection, table.arrivals()?, |arrival| {
                    arrival.time_ms >= from_ms
                });
                omitted.hidden = omitted.hidden.saturating_sub(visible);
                omitted.too_old += visible - selected(&selection).count() as u64;
                if !selection.contains(&true) {
                    return Ok(());
                }
                let mut decoder = SpanDecoder::new(&table, None, &selection)?;
                for row in selected(&selection) {
                    if !visit(decoder.span(row)?) {
                        return Err(StoreError::Stopped);
                    }
                }
                Ok(())
            },
        )?;
        Ok(omitted)
    }

    /// Like [`encode_part`](crate::encode_part), for spans that [`Store::visit_arrivals`] leaves out. From format level 7 on.
    pub fn restored_part(&self, tenant: &str, spans: &[&Span]) -> Bytes {
        // A watermark leaves the fingerprints, so spans that were restored and expired within the hour would pass for a repeat.
        let first_visible = self.state.lock().masks.first_visible(tenant);
        encode_restored_part(tenant, spans, first_visible)
    }

    /// Those of the spans that the tenant doesn't have, each once and in their order. Spans of one trace are the same if
    /// they have the same id, kind and start, as for [`Reader::trace`](crate::Reader::trace). A copy is missing if it is longer
    /// than all others.
    pub fn missing<'a>(&self, tenant: &str, spans: &'a [Span]) -> Result<Vec<&'a Span>, StoreError> {
        let scanner = Scanner::new(self.view());
        let mut places = HashMap::with_capacity(spans.len());
        for (place, span) in spans.iter().enumerate() {
            let key = (
                span.trace_id.0,
                span.span_id.0,
                span.start_ns,
                Some(span.kind as u8),
            );
            let longest = places.entry(key).or_insert(place);
            if span.duration_ns > spans[*longest].duration_ns {
                *longest = place;
            }
        }
        // Row groups are sorted by trace, so this order finds most of them in the cache.
        let mut traces: Vec<_> = spans.iter().map(|span| span.trace_id).collect();
        traces.sort_unstable_by_key(|id| id.0);
        traces.dedup();
        for id in traces {
            scanner.each_source_of_trace(tenant, id, |source| {
                let table = scanner.table(&source)?;
                let mut selection = vec![false; table.rows];
                for run in table.runs()?.iter().filter(|run| run.trace_id == id.0) {
                    selection[run.rows.clone()].fill(true);
                }
                scanner.mask(&source).keep_visible(&table, &mut selection)?;
                let (starts, span_ids, kinds) =
                    (table.starts()?, table.span_ids()?, table.property(Tag::Kind)?);
                let durations = table.durations()?;
                for row in selected(&selection) {
                    let key = (
                        id.0,
                        span_ids[row],
                        starts[row],
                        kinds.of_row(row).first().copied(),
                    );
                    if places
                        .get(&key)
                        .is_some_and(|place| spans[*place].duration_ns <= durations[row])
                    {
                        places.remove(&key);
                    }
                }
                Ok(())
            })?;
        }
        let mut places: Vec<usize> = places.into_values().collect();
        places.sort_unstable();
        Ok(places.into_iter().map(|place| &spans[place]).collect())
    }
}
