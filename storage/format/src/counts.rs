//! How many exemplars and metadata a shard has kept, and why it has dropped others.

use std::ops::AddAssign;

use crate::exemplars::ExemplarVerdict;

/// Counts of what happened to the exemplars and metadata that a shard has received since it was opened.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ExemplarAndMetadataCounts {
    /// Exemplars that were kept.
    pub exemplars: u64,
    /// Exemplars that were equal to the last one of their series.
    pub duplicate_exemplars: u64,
    /// Exemplars that were dropped because they sort before the last exemplar of their series.
    pub out_of_order_exemplars: u64,
    /// Exemplars that were older than the retention, or too far in the future.
    pub out_of_bounds_exemplars: u64,
    /// Exemplars of series that could not be registered.
    pub orphaned_exemplars: u64,
    /// Exemplars that arrived while exemplar storage was disabled.
    pub disabled_exemplars: u64,
    /// Descriptions of metric families that were kept, including those that were already known.
    pub metadata: u64,
    /// Descriptions of metric families for which there was no room.
    pub dropped_metadata: u64,
}

impl AddAssign for ExemplarAndMetadataCounts {
    fn add_assign(&mut self, other: Self) {
        self.exemplars += other.exemplars;
        self.duplicate_exemplars += other.duplicate_exemplars;
        self.out_of_order_exemplars += other.out_of_order_exemplars;
        self.out_of_bounds_exemplars += other.out_of_bounds_exemplars;
        self.orphaned_exemplars += other.orphaned_exemplars;
        self.disabled_exemplars += other.disabled_exemplars;
        self.metadata += other.metadata;
        self.dropped_metadata += other.dropped_metadata;
    }
}

impl ExemplarAndMetadataCounts {
    /// Counts the verdict on one exemplar.
    pub fn count(&mut self, verdict: ExemplarVerdict) {
        let counter = match verdict {
            ExemplarVerdict::Stored => &mut self.exemplars,
            ExemplarVerdict::Duplicate => &mut self.duplicate_exemplars,
            ExemplarVerdict::OutOfOrder => &mut self.out_of_order_exemplars,
            ExemplarVerdict::OutOfBounds => &mut self.out_of_bounds_exemplars,
            ExemplarVerdict::NoSeries => &mut self.orphaned_exemplars,
            ExemplarVerdict::Disabled => &mut self.disabled_exemplars,
        };
        *counter += 1;
    }
}
