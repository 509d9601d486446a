//! What was done with spans and lines, and what nodes returned of them.

use std::fmt;
use std::ops::{Range, RangeInclusive};

use serde::{Deserialize, Serialize};

use super::Level;
use crate::spans::{RequestKey, TraceKey};

/// A kind of record.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Signal {
    /// [Spans](crate::spans).
    #[default]
    Spans,
    /// [Log lines](crate::lines).
    Lines,
}

impl Signal {
    /// All signals.
    pub const ALL: [Signal; 2] = [Signal::Spans, Signal::Lines];

    /// Returns the signal's default Raft groups.
    pub fn groups(self) -> RangeInclusive<u32> {
        match self {
            Signal::Spans => crate::spans::GROUPS,
            Signal::Lines => crate::lines::GROUPS,
        }
    }

    /// The Raft groups of all signals.
    pub fn all_groups() -> Vec<u32> {
        Signal::ALL.into_iter().flat_map(Signal::groups).collect()
    }

    /// Returns the indexes of a trace's records that are identical to the record `index`, so that no read can
    /// distinguish them.
    pub fn equal_to(self, trace: TraceKey, index: u8) -> Range<u8> {
        match self {
            Signal::Spans => index..index + 1,
            Signal::Lines => crate::lines::equal_to(trace, index),
        }
    }
}

/// Formats the name of a single record, such as `span`.
impl fmt::Display for Signal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Signal::Spans => "span",
            Signal::Lines => "line",
        })
    }
}

/// An operation on records. Changes are recorded before their first attempt and after each attempt, reads when they end.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct RecordOperation {
    /// The kind of the records.
    #[serde(default)]
    pub signal: Signal,
    /// The node that was asked, or 0 if all nodes were asked in turn.
    pub node: u64,
    /// When the request was sent, since the history's start.
    pub began_us: u64,
    /// What was asked, and the response.
    pub call: RecordCall,
    /// Why a change was not acknowledged.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
}

/// A request about records.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum RecordCall {
    /// A write. All its attempts have the same bytes.
    Write(RequestKey),
    /// A deletion of a trace. No record of the trace is sent afterwards.
    Delete(TraceKey),
    /// Reads by trace id.
    Read(Moment, Vec<FoundTrace>),
    /// The lines of some rounds, read page by page.
    Pages(Moment, Vec<FoundTrace>),
    /// All lines of the tenant [`crate::spans::COUNTED`] that a client received by following (tailing) new lines. The
    /// client ran from before the first write until after the last.
    Followed(Vec<FoundTrace>),
    /// A search of spans.
    Search(Moment, SpanSearch),
    /// For each part of the traces, the number of calls that the span metrics of the tenant [`crate::spans::COUNTED`]
    /// have counted. The metrics are read after the same node has answered a read with `Moment::is_settled` set.
    Calls(Vec<u64>),
    /// The size of the span metrics in the shards, including the hidden series of their deltas.
    MetricsSize {
        /// The number of series.
        series: u64,
        /// The number of samples in those series.
        samples: u64,
    },
}

/// How fresh a read has to be.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Moment {
    /// The read level.
    pub level: Level,
    /// Whether all faults were healed, all changes acknowledged, and the node had had time to catch up.
    pub is_settled: bool,
}

/// What a node returned for a trace id.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FoundTrace {
    /// The trace.
    pub trace: TraceKey,
    /// The sorted indexes of the trace's records, each as often as it was returned. Records that are identical all get
    /// the lowest of their indexes.
    #[serde(alias = "spans")]
    pub records: Vec<u8>,
    /// The records that differ from what was sent, as they were returned.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub altered: Vec<String>,
    /// Records whose ids no writer uses.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub strangers: Vec<String>,
}

impl FoundTrace {
    /// Creates the result for a trace of which nothing was returned.
    pub fn empty(trace: TraceKey) -> FoundTrace {
        FoundTrace {
            trace,
            records: Vec::new(),
            altered: Vec::new(),
            strangers: Vec::new(),
        }
    }
}

/// A search, and what it found.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SpanSearch {
    /// The tenant.
    pub tenant: String,
    /// The rounds of the workload that fall into the search's time range.
    pub rounds: Range<u32>,
    /// The part of each trace whose spans match the search. With `None`, the spans of all parts match.
    pub part: Option<u8>,
    /// The traces, sorted, as often as each was returned.
    pub found: Vec<TraceKey>,
    /// Trace ids that no writer uses.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub strangers: Vec<String>,
}
