//! Requests to a shard for exemplars and metadata, and its responses.

use std::collections::BTreeMap;

use quorate_series::{Matcher, Metadata, SeriesExemplars};
use quorate_storage::{Shard, StorageError};

/// A request that is sent to every shard that may have matching exemplars or metadata.
#[derive(Debug, Clone, PartialEq)]
pub(super) enum ExtrasQuery {
    /// The exemplars of the series that match at least one of the selectors, within a time range.
    Exemplars {
        /// The selectors. A series matches a selector if it passes all of its matchers.
        matcher_sets: Vec<Vec<Matcher>>,
        /// The start of the range in Unix milliseconds, inclusive.
        start_ms: i64,
        /// The end of the range in Unix milliseconds, inclusive.
        end_ms: i64,
    },
    /// The metadata of one family, or of all.
    Metadata {
        /// The name of the family, or `None` for all.
        family: Option<String>,
        /// The maximum number of families to return. The first families in order of name are returned.
        limit: usize,
    },
}

/// A shard's response to an [`ExtrasQuery`].
#[derive(Debug, Clone, Default, PartialEq)]
pub(super) struct ShardExtras {
    /// Exemplars by series.
    pub exemplars: Vec<SeriesExemplars>,
    /// Metadata by family.
    pub metadata: BTreeMap<String, Metadata>,
}

impl ExtrasQuery {
    /// Runs the query on a replica. This takes a few milliseconds at most, because exemplars and metadata are bounded
    /// in size and kept in memory.
    pub(super) fn read(&self, tenant: &str, shard: &Shard) -> Result<ShardExtras, StorageError> {
        Ok(match self {
            ExtrasQuery::Exemplars {
                matcher_sets,
                start_ms,
                end_ms,
            } => ShardExtras {
                exemplars: shard.exemplars(tenant, matcher_sets, *start_ms, *end_ms)?,
                ..ShardExtras::default()
            },
            ExtrasQuery::Metadata { family, limit } => {
                let families = shard.metadata(tenant, family.as_deref())?;
                ShardExtras {
                    metadata: families.into_iter().take(*limit).collect(),
                    ..ShardExtras::default()
                }
            }
        })
    }
}
