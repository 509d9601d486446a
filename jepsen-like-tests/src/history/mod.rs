//! The history of a run: what was done to the cluster, and how it responded. Each line is one operation, in a form like
//! Jepsen's.

use std::collections::BTreeSet;
use std::io::{BufRead, Write};

use anyhow::{Context as _, Result};
use serde::{Deserialize, Serialize};

use crate::retention::{Extent, KEPT, Order, Sample, tenant_of};
use crate::values::Batch;

mod availability;
mod cpu;
mod fault;
mod file;
mod found;
mod outcomes;
mod read;
mod recorder;
mod records;
mod zstd;

pub use availability::{Impairment, Latency, Link, Observation, ResolverFault, Service, Task};
pub use cpu::CpuSample;
pub use fault::{FaultKind, Phase};
pub use file::{Recorded, read_file};
pub use found::{Found, Group, GroupSum, Sorter};
pub use outcomes::{BatchOutcome, Commit, Outcomes, State, WriterOutcomes};
pub use read::{
    BOUND_US, Form, Level, Matcher, Pattern, Query, QueryResult, Read, STEPS, SeriesPoints, ShardRead,
};
pub use recorder::Recorder;
pub use records::{FoundTrace, Moment, RecordCall, RecordOperation, Signal, SpanSearch};

/// A line of the history.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Operation {
    /// Position in the history.
    pub index: u64,
    /// The time of the operation, since the history's start.
    pub time_us: u64,
    /// What happened to the operation.
    #[serde(rename = "type")]
    pub stage: Stage,
    /// The operation.
    #[serde(flatten)]
    pub action: Action,
}

/// The stage of an operation: its invocation, or one of three outcomes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Stage {
    /// The operation is about to be sent.
    Invoke,
    /// The operation was acknowledged.
    Ok,
    /// The operation was refused permanently, and nothing of it may be stored.
    Fail,
    /// The outcome is unknown, as after a timeout, a 5xx or a lost connection.
    Info,
}

/// An operation of a client, or of the nemesis, which is the component that injects faults.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(tag = "f", rename_all = "snake_case")]
pub enum Action {
    /// A write of one batch. A batch may be sent several times.
    Write {
        /// What was written.
        batch: Batch,
        /// Where the batch was committed, if the protocol reports it.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        receipts: Vec<Receipt>,
        /// What the server says that it did with the samples, if the protocol reports it.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        counts: Option<Counts>,
        /// Why the write was not acknowledged.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        error: Option<String>,
    },
    /// A query for the newest sample of each probe; recorded when it ended.
    Query {
        /// The node asked.
        node: u64,
        /// The level asked for.
        level: Level,
        /// When the query was sent, since the history's start.
        began_us: u64,
        /// For each probe's writer, the newest batch number that the query returned.
        #[serde(default)]
        newest: Vec<(u32, u64)>,
        /// Why there is no response.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        error: Option<String>,
    },
    /// A read that is compared with the model. It is recorded when it ends.
    Read(Box<Read>),
    /// A request of the retention workload. It writes or deletes samples, or changes a tenant's limits.
    Keep {
        /// The request's id, which is the same at its start and its end.
        id: u64,
        /// The request.
        order: Order,
        /// How many samples of a write were refused. The response doesn't say which.
        #[serde(default)]
        refused: u64,
        /// Why the request was not acknowledged.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        error: Option<String>,
    },
    /// What a node returned for the tenants of the retention workload. It is recorded when the read ends.
    Kept(Box<Kept>),
    /// Spans or lines are written, deleted or read.
    #[serde(alias = "spans")]
    Records(Box<RecordOperation>),
    /// The state of the links, or a probe of availability.
    Availability {
        /// What was seen.
        observation: Observation,
    },
    /// The plan of a run. A run in which a planned fault never happened proves nothing.
    Plan {
        /// The seed of all random choices in the run.
        seed: u64,
        /// Kinds of faults that must happen.
        wished: Vec<FaultKind>,
    },
    /// A fault. It is written to the history's file before it is injected, and again after it is healed.
    Fault {
        /// The fault's id, which is the same at its start and its end.
        id: u64,
        /// The kind of fault.
        kind: FaultKind,
        /// Begin or end.
        phase: Phase,
        /// The nodes that the fault hits.
        victims: Vec<u64>,
        /// A description of the fault.
        #[serde(default, skip_serializing_if = "String::is_empty")]
        detail: String,
        /// The shards that lose their leader through the fault.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        orphaned: Vec<Orphan>,
    },
    /// The leaders, polled about once a second.
    Leaders {
        /// For each shard: its id, the node that leads it if any is known, and the term.
        leaders: Vec<(u32, Option<u64>, u64)>,
    },
    /// The use of the machine's processors, sampled about once a second.
    Cpu(CpuSample),
    /// A node's process ended, and no fault caused that.
    Crash {
        /// Which node.
        node: u64,
        /// How the process ended, with the end of its log.
        detail: String,
    },
    /// The checksums that a node reports for its replicas after healing, once all replicas have applied the same index.
    Checksums {
        /// The node.
        node: u64,
        /// A checksum for each data shard that the node holds.
        groups: Vec<GroupSum>,
    },
    /// What a node holds of a writer after healing.
    Found(Box<Found>),
    /// Series that a node holds and no writer wrote.
    Strangers {
        /// The node.
        node: u64,
        /// The labels of the series.
        series: Vec<String>,
    },
    /// A node is killed with SIGKILL. This is recorded just before the kill.
    Kill {
        /// The victim.
        node: u64,
        /// The shards that the node led.
        orphaned: Vec<Orphan>,
    },
    /// A killed node was started again.
    Restart {
        /// The node.
        node: u64,
    },
}

impl Action {
    /// Whether the action sets a local retention, which lets the cluster archive.
    pub fn is_local_retention(&self) -> bool {
        matches!(
            self,
            Action::Keep {
                order: Order::LocalRetention { .. },
                ..
            }
        )
    }

    /// The request, if it is about this signal.
    pub fn call_of(&self, signal: Signal) -> Option<&RecordCall> {
        match self {
            Action::Records(operation) if operation.signal == signal => Some(&operation.call),
            _ => None,
        }
    }
}

/// What a node returned for the tenants in [`crate::retention::TENANTS`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Kept {
    /// The node.
    pub node: u64,
    /// The read level.
    pub level: Level,
    /// What was read.
    pub extent: Extent,
    /// When the node was asked, since the history's start.
    pub began_us: u64,
    /// When the node had responded, in milliseconds since the Unix epoch.
    pub at_ms: i64,
    /// All samples.
    pub samples: Vec<Sample>,
    /// The series that the node lists.
    pub listed: Vec<u32>,
}

impl Kept {
    /// How many series and samples there are.
    pub fn size(&self) -> (u64, u64) {
        let series: BTreeSet<u32> = self.samples.iter().map(|sample| sample.series).collect();
        (series.len() as u64, self.samples.len() as u64)
    }

    /// Returns an upper bound on the number of times that series have ended and come back. The series of [`KEPT`] don't
    /// count, because they are always active.
    pub fn possible_returns(&self) -> u64 {
        let series = self.samples.iter().map(|sample| sample.series);
        let series: Vec<u32> = series.filter(|series| tenant_of(*series) != KEPT).collect();
        (series.len() - BTreeSet::from_iter(&series).len()) as u64
    }

    /// The series that count for the limit of [`crate::retention::LIMITED`].
    pub fn active_series(&self) -> BTreeSet<u32> {
        let active = self.samples.iter().filter(|sample| sample.is_active(self.at_ms));
        active.map(|sample| sample.series).collect()
    }
}

/// Where a part of a batch was committed.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Receipt {
    /// The shard.
    pub shard: u32,
    /// The epoch of the ring that placed the part in this shard.
    #[serde(default)]
    pub epoch: u64,
    /// Raft term of the log entry.
    pub term: u64,
    /// Raft index of the log entry.
    pub index: u64,
    /// How many samples.
    #[serde(default)]
    pub samples: u64,
}

/// What became of the samples of one attempt that was answered.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Counts {
    /// How many samples were newly stored.
    pub stored: u64,
    /// How many samples were already stored with the same bits.
    #[serde(default)]
    pub duplicate: u64,
    /// The reasons for permanent refusals, each with its number of samples.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub refused: Vec<(String, u64)>,
}

/// A shard that lost its leader.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Orphan {
    /// The shard.
    pub shard: u32,
    /// The term of the leader it lost.
    pub term: u64,
}

/// Writes a history with one JSON object per line.
pub fn write_lines(history: &[Operation], mut out: impl Write) -> Result<()> {
    for operation in history {
        serde_json::to_writer(&mut out, operation)?;
        out.write_all(b"\n")?;
    }
    Ok(out.flush()?)
}

/// Reads a history that [`write_lines`] wrote.
pub fn read_lines(lines: impl BufRead) -> Result<Vec<Operation>> {
    let parse = |(number, line): (usize, std::io::Result<String>)| {
        serde_json::from_str(&line?).with_context(|| format!("line {}", number + 1))
    };
    lines.lines().enumerate().map(parse).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn batch(number: u64) -> Batch {
        Batch {
            writer: 1,
            number,
            series: 2,
            timestamp_ms: 1_000 + number as i64,
        }
    }

    fn write(number: u64) -> Action {
        Action::Write {
            batch: batch(number),
            receipts: Vec::new(),
            counts: None,
            error: None,
        }
    }

    fn a_read() -> Read {
        let series = SeriesPoints {
            writer: 4,
            number: 2,
            points: vec![(12, u64::MAX), (13, 0x7ff0_0000_0000_0002)],
        };
        let shard = ShardRead {
            shard: 3,
            node: 1,
            before: 17,
            after: 18,
            staleness_ms: Some(0),
        };
        Read {
            session: 1,
            node: 2,
            level: Level::Local,
            began_us: 5,
            query: Query {
                form: Form::Samples,
                matchers: vec![Matcher {
                    label: "job".into(),
                    negated: true,
                    pattern: Pattern::Prefix("lo".into()),
                }],
                after_ms: -1,
                until_ms: 20,
            },
            response: Some(QueryResult {
                series: vec![series],
                strangers: Vec::new(),
                number: Some(0.1),
            }),
            shards: vec![shard],
            error: None,
        }
    }

    #[test]
    fn lines_are_jepsen_shaped_and_round_trip() {
        let recorder = Recorder::default();
        recorder.record(Stage::Invoke, write(4));
        let receipts = vec![Receipt {
            shard: 3,
            epoch: 1,
            term: 2,
            index: u64::MAX,
            samples: 1,
        }];
        recorder.record(
            Stage::Ok,
            Action::Write {
                batch: batch(4),
                receipts,
                counts: None,
                error: None,
            },
        );
        let newest = vec![(1_000, 17)];
        let level = Level::Linearizable;
        recorder.record(
            Stage::Ok,
            Action::Query {
                node: 1,
                level,
                began_us: 9,
                newest,
                error: None,
            },
        );
        recorder.record(
            Stage::Info,
            Action::Kill {
                node: 2,
                orphaned: vec![Orphan { shard: 1, term: 5 }],
            },
        );
        recorder.record(Stage::Info, Action::Restart { node: 2 });
        let id = 7;
        let kind = FaultKind::PowerCutAll;
        let detail = "all at once".to_owned();
        for phase in [Phase::Begin, Phase::End] {
            let victims = vec![1, 2, 3];
            let orphaned = Vec::new();
            let detail = detail.clone();
            let fault = Action::Fault {
                id,
                kind,
                phase,
                victims,
                detail,
                orphaned,
            };
            recorder.record(Stage::Info, fault);
        }
        let leaders = vec![(1, Some(3), 9), (2, None, 4)];
        recorder.record(Stage::Info, Action::Leaders { leaders });
        recorder.record(Stage::Ok, Action::Read(Box::new(a_read())));
        let mut text = Vec::new();
        write_lines(&recorder.operations(), &mut text).unwrap();
        let first: serde_json::Value =
            serde_json::from_slice(text.split(|byte| *byte == b'\n').next().unwrap()).unwrap();
        assert_eq!(
            (
                first["type"].as_str(),
                first["f"].as_str(),
                first["index"].as_u64()
            ),
            (Some("invoke"), Some("write"), Some(0))
        );
        assert_eq!(read_lines(text.as_slice()).unwrap(), recorder.operations());
    }
}
