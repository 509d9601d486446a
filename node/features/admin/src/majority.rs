//! How many voters a group needs to elect a leader and to commit.

/// Whether `count` of a group's `voters` are a majority.
pub(crate) fn is_majority(count: usize, voters: usize) -> bool {
    2 * count > voters
}
