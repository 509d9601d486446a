//! Supports restoring a tenant's spans: reads them from one store, and finds the spans that another store lacks.

use std::sync::Arc;

use bytes::Bytes;
use hashbrown::HashMap;
use quorate_attribute::Window;
use quorate_records::select::selected;
use quorate_records::{Omitted, Source, StoreError, encode_part};
use quorate_span::{Span, TraceId};

use crate::fields::{SPAN_IDS, property};
use crate::rows::{SpanDecoder, table_of};
use crate::sources::rows_of_trace;
use crate::store::Spans;

impl Spans<'_> {
    /// Like [`Store::visit_tenant`](quorate_records::Store::visit_tenant). If `visit` returns false, it fails with
    /// [`StoreError::Stopped`].
    pub fn visit_tenant(
        &self,
        tenant: &str,
        from_ms: i64,
        visit: &mut dyn FnMut(Span) -> bool,
    ) -> Result<Omitted, StoreError> {
        self.store.visit_tenant(tenant, from_ms, &mut |table, selection| {
            let mut decoder = SpanDecoder::new(table, None, selection)?;
            for row in selected(selection) {
                if !visit(decoder.span(row)?) {
                    return Err(StoreError::Stopped);
                }
            }
            Ok(())
        })
    }

    /// Like [`encode_part`](crate::encode_part), but marks the spans as restored, so that [`Spans::visit_arrivals`]
    /// leaves them out. Requires format level 7.
    pub fn restored_part(&self, tenant: &str, spans: &[&Span]) -> Bytes {
        encode_part(tenant, table_of(spans, true), self.store.restore_salt(tenant))
    }

    /// Returns the spans in `spans` that the tenant doesn't have, each once and in their original order. Spans of one
    /// trace are copies if they have the same id, kind and start, as for [`Reader::trace`](crate::Reader::trace). Of
    /// the copies in `spans`, only the longest is considered, and it counts as missing if it is longer than all stored
    /// copies.
    pub fn missing<'a>(&self, tenant: &str, spans: &'a [Span]) -> Result<Vec<&'a Span>, StoreError> {
        let reader = self.store.reader(tenant, Arc::new(|| false));
        let mut indexes = HashMap::with_capacity(spans.len());
        for (index, span) in spans.iter().enumerate() {
            let key = (
                span.trace_id.0,
                span.span_id.0,
                span.start_ns,
                Some(span.kind as u8),
            );
            let longest = indexes.entry(key).or_insert(index);
            if span.duration_ns > spans[*longest].duration_ns {
                *longest = index;
            }
        }
        // Look the traces up in the order of their ids. Row groups are sorted by trace id, so most lookups then find
        // their row group in the cache.
        let mut traces: Vec<_> = spans.iter().map(|span| span.trace_id).collect();
        traces.sort_unstable_by_key(|id| id.0);
        traces.dedup();
        let mut remove_stored = |source: &Source, id: TraceId| {
            let table = reader.scanner.table(source)?;
            let starts = table.starts()?;
            let span_ids = table.ids(SPAN_IDS)?;
            let kinds = table.property(property::KIND)?;
            let durations = table.durations()?;
            for row in selected(&rows_of_trace(&reader, source, &table, id)?) {
                let key = (
                    id.0,
                    span_ids[row],
                    starts[row],
                    kinds.of_row(row).first().copied(),
                );
                if indexes
                    .get(&key)
                    .is_some_and(|index| spans[*index].duration_ns <= durations[row])
                {
                    indexes.remove(&key);
                }
            }
            Ok::<(), StoreError>(())
        };
        for id in &traces {
            for source in reader.local_sources_of_run(id.0)? {
                remove_stored(&source, *id)?;
            }
        }
        // A copy has the same start as the span, so the archive is read only if it has spans from that time.
        let starts = || spans.iter().map(|span| span.start_ns);
        let start_ns = starts().min().unwrap_or(0);
        let end_ns = starts().max().unwrap_or(0);
        let keys = Vec::from_iter(traces.iter().map(|id| id.0));
        let archived = reader.archived_sources_of_runs(&keys, Window { start_ns, end_ns })?;
        for (done, source) in archived.iter().enumerate() {
            reader.scanner.read_ahead(&archived[done..])?;
            for run in reader.scanner.table(source)?.runs()? {
                if keys.binary_search(&run.key).is_ok() {
                    remove_stored(source, TraceId(run.key))?;
                }
            }
        }
        let mut indexes: Vec<usize> = indexes.into_values().collect();
        indexes.sort_unstable();
        Ok(indexes.into_iter().map(|index| &spans[index]).collect())
    }
}
