//! A signal and a clock for the unit tests of this crate.

use std::sync::Arc;

use quorate_api::limits::{MAX_SPANS_PER_SECOND, SPAN_RETENTION};
use quorate_cluster::{Gate, level};
use quorate_raft_log::GroupId;
use quorate_records::field::VisitField;
use quorate_records::{Items, Order, Signal};
use quorate_runtime::Clock;

use crate::spec::SignalSpec;

pub(crate) const FIRST_GROUP: GroupId = 0x2_ff00;
pub(crate) const MAX_GROUPS: u32 = 16;
pub(crate) const MINUTE_MS: i64 = 60_000;

struct NoItems;

impl Items for NoItems {
    fn walk(&self, _: usize, _: &[u8], _: &mut VisitField<'_>) -> Option<()> {
        None
    }
}

static NOTES: Signal = Signal {
    id: 200,
    records: "notes",
    properties: &[],
    ids: &[],
    has_text: false,
    hides_copies: false,
    order: Order::RunKey,
    fields: &[],
    items: &NoItems,
};

pub(crate) static NOTE_GROUPS: SignalSpec = SignalSpec {
    signal: &NOTES,
    record: "note",
    group_name: "note group",
    groups: FIRST_GROUP..=FIRST_GROUP + MAX_GROUPS - 1,
    level: level::HIGHEST,
    retention: &SPAN_RETENTION,
    local_retention: None,
    rate: &MAX_SPANS_PER_SECOND,
    disk_key: "notes.max_disk_bytes",
    config: |_| unreachable!("no unit test starts a node"),
};

struct FixedClock(i64);

impl Clock for FixedClock {
    fn now_ms(&self) -> i64 {
        self.0
    }
}

/// Returns a gate whose timestamps are always `now_ms`.
pub(crate) fn gate_at(now_ms: i64) -> Gate {
    let gate = Gate::new(Arc::new(FixedClock(now_ms)));
    gate.assume_clocks_agree();
    gate
}

/// Returns a gate that refuses to give timestamps, because its clock was never compared with those of other nodes.
pub(crate) fn distrusted_gate() -> Gate {
    Gate::new(Arc::new(FixedClock(0)))
}
