//! Statistics and diagnostics of stored data: cardinality, churn, checksums, scrubs, inspection.

pub(crate) mod cardinality;
pub(crate) mod checksum;
pub(crate) mod chunk_stats;
pub(crate) mod churn;
pub mod inspect;
pub(crate) mod scrub;
