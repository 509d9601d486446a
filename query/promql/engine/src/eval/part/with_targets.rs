//! A wrapper for a source that checks that every selected series belongs to a scrape target.

use std::sync::Arc;

use crate::eval::part_series::Gather;
use crate::eval::plan::parts::TARGET_LABELS;
use crate::source::{Reservation, SelectRequest, SeriesCursor, Source, SourceError};

/// A source that forwards selections to another, and checks that each series has a `job` or an `instance`. A series
/// with neither is sharded by all its labels, so its partners in a join may be on another shard.
pub(super) struct WithTargets<'s>(pub(super) &'s dyn Source);

impl Source for WithTargets<'_> {
    fn select(&self, request: &SelectRequest<'_>) -> Result<Vec<Box<dyn SeriesCursor>>, SourceError> {
        let selected = self.0.select(request)?;
        for cursor in &selected {
            if TARGET_LABELS
                .iter()
                .all(|name| cursor.labels().get(name).is_none())
            {
                return Err(SourceError::new(Gather));
            }
        }
        Ok(selected)
    }

    fn reservation(&self) -> Option<Arc<dyn Reservation>> {
        self.0.reservation()
    }
}
