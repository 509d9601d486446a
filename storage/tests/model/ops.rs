//! The operations that the model test runs on a store.

use proptest::prelude::*;
use quorate_series::{MatchOp, Matcher};
use quorate_storage::{ACTIVITY_SPAN_MS, Deletion, Limits, Quota, encode_deletion_entry};

use super::TENANTS;
use super::value::Value;
use crate::support::BASE_MS;

#[derive(Clone, Debug)]
pub struct Write {
    pub tenant: usize,
    pub now_ms: i64,
    /// Series, timestamp, value.
    pub samples: Vec<(usize, i64, Value)>,
    /// Whether series that have an id are sent by that id.
    pub by_id: bool,
}

#[derive(Clone, Debug)]
pub struct Delete {
    pub tenant: usize,
    pub now_ms: i64,
    pub series: Vec<usize>,
    pub start_ms: i64,
    pub end_ms: i64,
}

impl Delete {
    /// The deletion as the log has it.
    pub fn entry(&self) -> bytes::Bytes {
        let set = |series: &usize| vec![Matcher::new(MatchOp::Eq, "s", &format!("v{series}")).unwrap()];
        let deletion = Deletion {
            tenant: TENANTS[self.tenant].to_owned(),
            matcher_sets: self.series.iter().map(set).collect(),
            start_ms: self.start_ms,
            end_ms: self.end_ms,
        };
        encode_deletion_entry(self.now_ms, &deletion)
    }
}

#[derive(Clone, Debug)]
pub enum Op {
    /// Lets time pass.
    Pause(i64),
    Write(Write),
    /// Sends an earlier write again, with labels or by id.
    Resend(usize, bool),
    Limits(i64, Limits),
    Delete(Delete),
    Quota(usize, Quota),
    Blank,
    Membership,
    Begin,
    Commit,
    /// Runs all steps of a flush, or of a merge of a bucket, at once.
    Flush,
    CompactAndSwap,
    /// Compacts all blocks of a bucket, without swapping the result in.
    Compact,
    /// Begins to swap in a compacted block.
    Swap,
    /// Crashes and reopens the store. The flag says whether a pending flush's rows had become durable.
    Crash(bool),
    /// Continues in an empty store that installs a snapshot.
    Move,
}

pub fn op() -> impl Strategy<Value = Op> {
    let minute = 60_000i64;
    let timestamp = prop_oneof![
        6 => (0i64..40).prop_map(|step| step * 15_000),
        2 => 0i64..600_000,
        1 => -90 * minute..90 * minute,
    ];
    let bits = prop_oneof![4 => (0u32..3).prop_map(|v| f64::from(v).to_bits()), 1 => any::<u64>()];
    let value = prop_oneof![2 => bits.clone().prop_map(Value::Float), 1 => bits.prop_map(Value::Histogram)];
    let sample = (0usize..5, timestamp, value);
    let write = (
        0usize..2,
        0i64..60,
        proptest::collection::vec(sample, 0..12),
        any::<bool>(),
    )
        .prop_map(move |(tenant, now, samples, by_id)| {
            let now_ms = BASE_MS + now * minute;
            let samples = samples
                .into_iter()
                .map(|(s, t, b)| (s, now_ms + t - 5 * minute, b))
                .collect();
            Op::Write(Write {
                tenant,
                now_ms,
                samples,
                by_id,
            })
        });
    let bound = prop_oneof![
        1 => Just(0),
        3 => (0i64..40).prop_map(|step| step * 15_000),
        2 => -90 * minute..90 * minute,
    ];
    let delete = (
        0usize..2,
        0i64..60,
        proptest::collection::vec(0usize..5, 0..4),
        bound.clone(),
        bound,
        prop_oneof![2 => Just((false, false)), 1 => any::<(bool, bool)>()],
    )
        .prop_map(move |(tenant, now, series, from, to, (all_before, all_after))| {
            let now_ms = BASE_MS + now * minute;
            let around = |t: i64| now_ms + t - 5 * minute;
            Op::Delete(Delete {
                tenant,
                now_ms,
                series,
                start_ms: if all_before {
                    i64::MIN
                } else {
                    around(from.min(to))
                },
                end_ms: if all_after { i64::MAX } else { around(from.max(to)) },
            })
        });
    let limits = (
        0u64..3,
        1u64..4,
        0u64..3,
        prop_oneof![3 => Just(1000u64), 1 => 2u64..6],
        prop_oneof![3 => Just(0u64), 2 => 1u64..3],
    )
        .prop_map(
            |(ooo, retention, ahead, max_series_per_shard, quota_epoch)| Limits {
                ooo_window_ms: ooo * 600_000,
                retention_ms: retention * 3_000_000,
                max_ahead_ms: ahead * 300_000,
                max_series_per_shard,
                quota_epoch,
                ..Limits::default()
            },
        );
    prop_oneof![
        12 => write,
        4 => (0usize..100, any::<bool>()).prop_map(|(which, by_id)| Op::Resend(which, by_id)),
        1 => (0i64..60, limits).prop_map(move |(now, limits)| Op::Limits(BASE_MS + now * minute, limits)),
        3 => delete,
        2 => (0usize..2, 1u64..3, prop_oneof![4 => 0u64..5, 1 => Just(u64::MAX)])
            .prop_map(|(tenant, epoch, series)| Op::Quota(tenant, Quota { epoch, series })),
        2 => (0i64..5).prop_map(|spans| Op::Pause(spans * ACTIVITY_SPAN_MS / 2)),
        1 => Just(Op::Blank),
        1 => Just(Op::Membership),
        3 => Just(Op::Begin),
        3 => Just(Op::Commit),
        4 => Just(Op::Flush),
        3 => Just(Op::CompactAndSwap),
        2 => Just(Op::Compact),
        2 => Just(Op::Swap),
        2 => any::<bool>().prop_map(Op::Crash),
        1 => Just(Op::Move),
    ]
}
