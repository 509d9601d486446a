//! The load of routed alerts, which counts towards `alerting.max_routed` and towards their tenant's memory.

use std::iter::Sum;
use std::ops::{Add, AddAssign, Mul, SubAssign};

use quorate_series::Labels;

use super::Context;
use crate::notify::group::GroupId;

/// The approximate memory for routing one alert to one integration. Such a combination is called a pair.
const BYTES_PER_PAIR: usize = 512;
/// The number of bytes of a group's key that are charged as much memory as one pair. Keys are charged because a group
/// holds several copies of its labels.
const KEY_BYTES_PER_PAIR: usize = 128;

/// The resources that are needed to route some alerts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Load {
    /// The number of pairs. A pair is one alert that is routed to one integration.
    pub pairs: usize,
    /// The memory for those pairs and for the groups of the alerts.
    pub bytes: usize,
}

impl Load {
    /// A limit that no load exceeds.
    pub const UNLIMITED: Load = Load {
        pairs: usize::MAX,
        bytes: usize::MAX,
    };

    /// Returns the load of `pairs` pairs in groups whose keys add up to `key_bytes`.
    pub(super) fn new(pairs: usize, key_bytes: usize) -> Load {
        let counted_pairs = pairs.saturating_add(key_bytes / KEY_BYTES_PER_PAIR);
        Load {
            pairs,
            bytes: counted_pairs.saturating_mul(BYTES_PER_PAIR),
        }
    }

    /// Returns the load of one alert in a group. The key is counted for each alert, because the alert may be the only
    /// one in its group.
    pub(super) fn in_group(id: &GroupId, context: Context<'_>) -> Load {
        Load::new(pairs_per_alert(&id.receiver, context), id.key.len())
    }

    pub(super) fn is_zero(self) -> bool {
        self == Load::default()
    }

    pub(super) fn is_within(self, limit: Load) -> bool {
        self.pairs <= limit.pairs && self.bytes <= limit.bytes
    }

    /// Returns by how much this load exceeds `other`.
    pub(super) fn beyond(self, other: Load) -> Load {
        Load {
            pairs: self.pairs.saturating_sub(other.pairs),
            bytes: self.bytes.saturating_sub(other.bytes),
        }
    }
}

/// Returns the number of a receiver's integrations, and at least 1. For a schedule, returns the largest number of
/// integrations that any person or fallback has, so that a hand-over never makes the load exceed the limit.
pub(super) fn pairs_per_alert(receiver: &str, context: Context<'_>) -> usize {
    if context.has_schedule(receiver) {
        return context.config.on_call.most_integrations.max(1);
    }
    context.integrations(receiver).len().max(1)
}

/// Returns an upper bound of the bytes that these labels add to the key of a group. Computing the bound is cheaper than
/// building the key.
pub(super) fn most_key_bytes(labels: &Labels) -> usize {
    /// The maximum number of bytes that one byte takes after quoting.
    const QUOTED_PER_BYTE: usize = 4;
    let of_label =
        |(name, value): (&str, &str)| name.len() + QUOTED_PER_BYTE * value.len() + r#"="", "#.len();
    ":{}".len() + labels.iter().map(of_label).sum::<usize>()
}

impl Add for Load {
    type Output = Load;

    fn add(self, other: Load) -> Load {
        Load {
            pairs: self.pairs.saturating_add(other.pairs),
            bytes: self.bytes.saturating_add(other.bytes),
        }
    }
}

impl AddAssign for Load {
    fn add_assign(&mut self, other: Load) {
        *self = *self + other;
    }
}

impl SubAssign for Load {
    fn sub_assign(&mut self, other: Load) {
        self.pairs -= other.pairs;
        self.bytes -= other.bytes;
    }
}

impl Mul<usize> for Load {
    type Output = Load;

    fn mul(self, alerts: usize) -> Load {
        Load {
            pairs: self.pairs * alerts,
            bytes: self.bytes * alerts,
        }
    }
}

impl Sum for Load {
    fn sum<I: Iterator<Item = Load>>(loads: I) -> Load {
        loads.fold(Load::default(), Add::add)
    }
}
