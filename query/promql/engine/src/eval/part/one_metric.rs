//! A wrapper for a source that checks that all selected series belong to one metric.

use std::sync::{Arc, Mutex, PoisonError};

use quorate_series::Labels;

use crate::eval::labelset::{is_metadata, only_metadata};
use crate::eval::part_series::Gather;
use crate::source::{Reservation, SelectRequest, SeriesCursor, Source, SourceError};

/// A source that forwards selections to another source, and checks that all series belong to one metric.
///
/// If names are dropped, series that differ only in their names are merged or cause an error. A shard can't detect such
/// a collision with the series of other shards. So if `names_are_dropped` is set, all series must have the same name,
/// type and unit. If they don't, `select` fails with `Gather`, and the querying node reads the series itself.
pub(super) struct OneMetric<'s> {
    source: &'s dyn Source,
    names_are_dropped: bool,
    metadata: Mutex<Option<Labels>>,
}

impl<'s> OneMetric<'s> {
    pub(super) fn new(source: &'s dyn Source, names_are_dropped: bool) -> OneMetric<'s> {
        OneMetric {
            source,
            names_are_dropped,
            metadata: Mutex::new(None),
        }
    }

    /// The name, type and unit of the series that were selected, if names are dropped.
    pub(super) fn metadata(&self) -> Option<Labels> {
        self.metadata
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .clone()
    }
}

impl Source for OneMetric<'_> {
    fn select(&self, request: &SelectRequest<'_>) -> Result<Vec<Box<dyn SeriesCursor>>, SourceError> {
        let selected = self.source.select(request)?;
        if !self.names_are_dropped {
            return Ok(selected);
        }
        let Some(first) = selected.first().map(|first| only_metadata(first.labels())) else {
            return Ok(selected);
        };
        let is_same = |labels: &Labels| {
            let own = labels.iter().filter(|(name, _)| is_metadata(name.as_bytes()));
            own.eq(first.iter())
        };
        if !selected.iter().all(|cursor| is_same(cursor.labels())) {
            return Err(SourceError::new(Gather));
        }
        *self.metadata.lock().unwrap_or_else(PoisonError::into_inner) = Some(first);
        Ok(selected)
    }

    fn reservation(&self) -> Option<Arc<dyn Reservation>> {
        self.source.reservation()
    }
}
