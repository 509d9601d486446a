//! A line as a query returns it.

use serde::{Deserialize, Serialize};

use crate::line::Label;

/// The order in which a query returns lines.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Direction {
    /// The newest first.
    #[default]
    Backward,
    /// The oldest first.
    Forward,
}

/// A line after it has passed the pipeline stages of a query. Each list is sorted by name, and no name occurs in more
/// than one list.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Entry {
    /// Nanoseconds since the Unix epoch.
    pub time_ns: u64,
    /// The text of the line.
    pub text: String,
    /// The labels of the line's stream.
    pub labels: Vec<Label>,
    /// The structured metadata of the line.
    pub metadata: Vec<Label>,
    /// The labels that stages have added or changed.
    pub parsed: Vec<Label>,
}

impl Entry {
    /// Estimates the bytes that the entry takes if it shares no memory with others.
    pub fn memory_bytes(&self) -> usize {
        let labels = [&self.labels, &self.metadata, &self.parsed].into_iter().flatten();
        let labels = labels.map(|(name, value)| size_of::<Label>() + name.len() + value.len());
        size_of::<Entry>() + self.text.len() + labels.sum::<usize>()
    }
}
