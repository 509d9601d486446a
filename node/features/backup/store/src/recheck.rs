//! Selects the objects that a backup reads back before it reuses them. Without this *recheck*, one damaged object would
//! spoil all later backups.

use serde::{Deserialize, Serialize};

use crate::keys::Name;

/// Each object is due for a recheck once per period, at an offset that is derived from its name.
const PERIOD_MS: i64 = 30 * 86_400_000;

/// Selects the objects that are due for a recheck within a time range.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Recheck {
    /// The start of the range, in Unix milliseconds.
    pub from_ms: i64,
    /// The exclusive end of the range.
    pub until_ms: i64,
}

impl Recheck {
    /// No object.
    pub const NONE: Recheck = Recheck {
        from_ms: 0,
        until_ms: 0,
    };
    /// Every object.
    pub const ALL: Recheck = Recheck {
        from_ms: 0,
        until_ms: PERIOD_MS,
    };

    pub(crate) fn has(self, name: Name) -> bool {
        let from_ms = i128::from(self.from_ms);
        let period_ms = i128::from(PERIOD_MS);
        let wait_ms = (i128::from_be_bytes(name) % period_ms - from_ms).rem_euclid(period_ms);
        from_ms + wait_ms < self.until_ms.into()
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn adjacent_spans_have_each_object_once_in_a_period(name: Name, start_ms in 0..i64::MAX / 2, cut_ms in 0..PERIOD_MS) {
            let has = |from_ms, until_ms| Recheck { from_ms: start_ms + from_ms, until_ms: start_ms + until_ms }.has(name);
            prop_assert_ne!(has(0, cut_ms), has(cut_ms, PERIOD_MS));
            prop_assert!(Recheck::ALL.has(name) && !Recheck::NONE.has(name));
        }
    }
}
