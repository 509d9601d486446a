//! The spans of all tenants in a store.

use quorate_records::Store;

/// Reads a store of [`SPANS`](crate::SPANS).
#[derive(Clone, Copy)]
pub struct Spans<'a> {
    /// The store.
    pub store: &'a Store,
    /// The maximum number of earlier spans of a trace that [`Spans::visit_arrivals`] visits. This limit must be the
    /// same on all replicas.
    pub max_lookback_spans: usize,
}

impl Spans<'_> {
    /// Returns the spans of `store`, with the limits that nodes use.
    pub fn of(store: &Store) -> Spans<'_> {
        Spans {
            store,
            max_lookback_spans: 50_000,
        }
    }
}
