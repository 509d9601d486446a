//! The requests and responses about lines that nodes exchange. The variants are encoded by position, so new ones must
//! be added at the end.

use quorate_attribute::Text;
use quorate_line::Label;
use quorate_line_store::{Page, PageRequest, Tail};
use quorate_logql::{Partial, PatternSteps, Shapes, Times};
use quorate_records_api::{LineSelection, Listed, Scanned};
use serde::{Deserialize, Serialize};

/// A read of lines. Queries are sent as text, and each replica parses them.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) enum ReadQuery {
    Page(String, PageRequest),
    Arrived {
        query: String,
        tail: Tail,
        /// The maximum number of lines, and their maximum total size in bytes.
        limits: (usize, usize),
    },
    Metrics(String, Times),
    LabelNames(LineSelection),
    LabelValues(String, LineSelection),
    Streams(LineSelection),
    Patterns(String, PatternSteps),
    /// A read that evaluates a rule. It doesn't queue behind the reads of clients.
    ForRule(Box<ReadQuery>),
}

#[derive(Serialize, Deserialize)]
pub(crate) enum Response {
    Page(Paged),
    Metrics(Aggregated),
    Texts(Listed<Text>),
    Streams(Listed<Vec<Label>>),
    Patterns(Shapes),
}

#[derive(Serialize, Deserialize)]
pub(crate) struct Paged {
    pub(crate) page: Page,
    /// The position from which a client that follows the lines continues.
    pub(crate) tail: Tail,
    pub(crate) scanned: Scanned,
}

#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Aggregated {
    /// One partial result for each range of the plan.
    pub(crate) partials: Vec<Partial>,
    pub(crate) scanned: Scanned,
}
