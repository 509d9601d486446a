//! What the calls of all signals return.

use std::cmp::Ordering;

use futures_util::future::BoxFuture;
use quorate_api::ApiError;
use quorate_sorting::Order as _;
use serde::{Deserialize, Serialize};

/// The maximum number of entries in a list of keys, values, operations or streams.
pub const MAX_LISTED: usize = 10_000;

/// The result of a call.
pub type Reply<'a, T> = BoxFuture<'a, Result<T, ApiError>>;

/// Distinct entries, in ascending order.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Listed<T> {
    /// At most [`MAX_LISTED`] entries.
    pub entries: Vec<T>,
    /// Whether there may be more entries, because the limit was reached or the time ran out.
    pub is_incomplete: bool,
}

impl<T> Listed<T> {
    /// Merges lists into one, sorted by `order` and without duplicates.
    pub fn merge(lists: Vec<Listed<T>>, order: impl Fn(&T, &T) -> Ordering) -> Listed<T> {
        let is_incomplete = lists.iter().any(|list| list.is_incomplete);
        let mut entries: Vec<T> = lists.into_iter().flat_map(|list| list.entries).collect();
        entries.order_by(&order);
        entries.dedup_by(|left, right| order(left, right).is_eq());
        let is_incomplete = is_incomplete || entries.len() > MAX_LISTED;
        entries.truncate(MAX_LISTED);
        Listed {
            entries,
            is_incomplete,
        }
    }
}

/// The outcome of restoring records.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Restored {
    /// The number of records that the tenant didn't have yet.
    pub added: u64,
    /// For how long the tenant keeps such records.
    pub retention_ms: u64,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn merged_lists_are_distinct_and_say_when_they_are_cut() {
        let list = |from, to: usize| Listed {
            entries: Vec::from_iter(from..to),
            is_incomplete: false,
        };
        let whole = Listed::merge(vec![list(5, MAX_LISTED), list(0, 10)], Ord::cmp);
        assert_eq!(whole, list(0, MAX_LISTED));
        let cut = Listed::merge(vec![list(5, MAX_LISTED + 1), list(0, 10)], Ord::cmp);
        assert_eq!((cut.entries, cut.is_incomplete), (whole.entries, true));
    }
}
