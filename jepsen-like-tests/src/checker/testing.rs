//! Builds histories for tests, one operation at a time.

use crate::history::{
    Action, Counts, CpuSample, FaultKind, Form, Level, Matcher, Operation, Pattern, Phase, Query,
    QueryResult, Read, Receipt, SeriesPoints, ShardRead, Stage,
};
use crate::values::Batch;

/// The CPU sample of a second in which another program uses half of the machine.
pub(super) const BESIDE_COMPILER: CpuSample = CpuSample {
    since_us: 0,
    cpus: 2,
    nodes_us: 900_000,
    waited_us: 2_000_000,
    outside_us: 1_000_000,
    steal_us: 0,
};

/// The CPU sample of a second in which the nodes use the whole machine, and wait only for each other.
pub(super) const SPINNING: CpuSample = CpuSample {
    nodes_us: 1_900_000,
    outside_us: 20_000,
    ..BESIDE_COMPILER
};

/// A history that a test builds. By default, each operation is one millisecond after the previous one.
#[derive(Debug, Default)]
pub(super) struct Script {
    pub(super) operations: Vec<Operation>,
    pub(super) now_us: u64,
}

impl Script {
    pub(super) fn add(&mut self, stage: Stage, action: Action) {
        self.now_us += 1_000;
        let index = self.operations.len() as u64;
        let time_us = self.now_us;
        self.operations.push(Operation {
            index,
            time_us,
            stage,
            action,
        });
    }

    fn write(&mut self, stage: Stage, batch: Batch, receipts: Vec<Receipt>, counts: Option<Counts>) {
        let error = None;
        self.add(
            stage,
            Action::Write {
                batch,
                receipts,
                counts,
                error,
            },
        );
    }

    pub(super) fn sent(&mut self, batch: Batch) {
        self.write(Stage::Invoke, batch, Vec::new(), None);
    }

    pub(super) fn acked(&mut self, batch: Batch) {
        self.sent(batch);
        self.write(Stage::Ok, batch, Vec::new(), None);
    }

    pub(super) fn unknown(&mut self, batch: Batch) {
        self.sent(batch);
        self.write(Stage::Info, batch, Vec::new(), None);
    }

    pub(super) fn refused(&mut self, batch: Batch) {
        self.sent(batch);
        self.write(Stage::Fail, batch, Vec::new(), None);
    }

    /// Records the acknowledgement of a batch, without recording that it was sent.
    pub(super) fn answered(&mut self, batch: Batch, receipts: Vec<Receipt>, counts: Counts) {
        self.write(Stage::Ok, batch, receipts, Some(counts));
    }

    /// Records that a batch was sent, and acknowledged as newly stored. Each of `positions` is a shard, a term and an
    /// index.
    pub(super) fn committed(&mut self, batch: Batch, positions: &[(u32, u64, u64)]) {
        self.sent(batch);
        let receipts = positions.iter().map(|position| receipt(*position)).collect();
        let stored = u64::from(batch.series);
        self.answered(batch, receipts, counts(stored, 0));
    }

    /// Records a read that begins now and is answered a millisecond later.
    pub(super) fn read(&mut self, read: Read) {
        let began_us = self.now_us + 1;
        self.add(Stage::Ok, Action::Read(Box::new(Read { began_us, ..read })));
    }

    pub(super) fn fault(&mut self, id: u64, kind: FaultKind, phase: Phase, victims: &[u64]) {
        let victims = victims.to_vec();
        let detail = String::new();
        let orphaned = Vec::new();
        self.add(
            Stage::Info,
            Action::Fault {
                id,
                kind,
                phase,
                victims,
                detail,
                orphaned,
            },
        );
    }
}

pub(super) fn receipt((shard, term, index): (u32, u64, u64)) -> Receipt {
    Receipt {
        shard,
        epoch: 1,
        term,
        index,
        samples: 1,
    }
}

pub(super) fn counts(stored: u64, duplicate: u64) -> Counts {
    Counts {
        stored,
        duplicate,
        refused: Vec::new(),
    }
}

/// Returns a read of one writer's series, which session 1 makes at node 1.
pub(super) fn read_of(writer: u32, level: Level, form: Form) -> Read {
    Read {
        session: 1,
        node: 1,
        level,
        began_us: 0,
        query: Query {
            form,
            matchers: vec![Matcher {
                label: "instance".into(),
                negated: false,
                pattern: Pattern::Is(format!("writer-{writer}")),
            }],
            after_ms: 0,
            until_ms: 1_000_000,
        },
        response: Some(QueryResult::default()),
        shards: Vec::new(),
        error: None,
    }
}

/// Returns the read of a shard's replica on node 1. `before` and `after` are the replica's applied index before and
/// after the read.
pub(super) fn shard(shard: u32, before: u64, after: u64) -> ShardRead {
    ShardRead {
        shard,
        node: 1,
        before,
        after,
        staleness_ms: None,
    }
}

/// A response that has exactly these batches.
pub(super) fn result_of(batches: &[Batch]) -> QueryResult {
    let mut series: Vec<SeriesPoints> = Vec::new();
    let mut entries: Vec<_> = batches.iter().flat_map(|batch| batch.entries()).collect();
    entries.sort_unstable();
    for same in entries.chunk_by(|left, right| left.series == right.series) {
        series.push(SeriesPoints {
            writer: same[0].series.writer,
            number: same[0].series.number,
            points: same
                .iter()
                .map(|entry| (entry.timestamp_ms, entry.bits))
                .collect(),
        });
    }
    QueryResult {
        series,
        ..QueryResult::default()
    }
}
