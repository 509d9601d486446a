//! The result of verifying a replica.

/// The maximum number of problems that are listed. Further ones are only counted.
const PROBLEMS_MAX: usize = 100;

/// What a check of a replica found.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ReplicaReport {
    /// Registered series, ended ones included.
    pub series: u64,
    /// Blocks checked.
    pub generations: u64,
    /// Samples that a reader would see.
    pub samples: u64,
    /// The first hundred problems, each with its location.
    pub problems: Vec<String>,
    /// The total number of problems.
    pub problems_total: u64,
    /// The column families with rows that a crash has left behind. This is not a problem, because opening the replica
    /// deletes them.
    pub leftovers: Vec<&'static str>,
}

/// Collects problems.
pub(super) struct Problems<'a>(pub(super) &'a mut ReplicaReport);

impl Problems<'_> {
    pub(super) fn add(&mut self, problem: String) {
        self.0.problems_total += 1;
        if self.0.problems.len() < PROBLEMS_MAX {
            self.0.problems.push(problem);
        }
    }
}
