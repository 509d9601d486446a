//! Which backups are kept.

use std::collections::BTreeSet;

use quorate_config::BackupConfig;

use crate::error::StoreError;
use crate::manifest::{BackupId, Reason};
use crate::store::BackupStore;

const HOUR_MS: i64 = 3_600_000;
const DAY_MS: i64 = 24 * HOUR_MS;
/// 1970 began on a Thursday, and weeks begin on Monday.
const WEEK_OFFSET_MS: i64 = 3 * DAY_MS;
/// Of the recent backups that were asked for, so many are kept besides the first of each hour.
const MAX_UNSCHEDULED: usize = 100;

struct Dated {
    id: BackupId,
    /// Its name may be later: names ascend even after a clock was ahead.
    time_ms: i64,
    is_scheduled: bool,
}

impl BackupStore {
    /// Deletes the manifests of the backups that aren't kept, and returns their names. The
    /// [collector](Self::collect) deletes their objects later. A damaged manifest counts as a scheduled backup.
    pub async fn thin_out(&self, config: &BackupConfig) -> Result<Vec<BackupId>, StoreError> {
        let mut backups = Vec::new();
        for (id, manifest) in self.manifests().await? {
            let (time_ms, is_scheduled) = match manifest {
                Err(error) if error.is_damage() => (id.0, true),
                manifest => {
                    manifest.map(|read| (id.0.min(read.finished_ms), read.reason == Reason::Schedule))?
                }
            };
            backups.push(Dated {
                id,
                time_ms,
                is_scheduled,
            });
        }
        let kept = kept(&backups, config);
        let names = backups.iter().map(|backup| backup.id);
        let expired: Vec<BackupId> = names.filter(|id| !kept.contains(id)).collect();
        for id in &expired {
            self.backend.delete(&id.path()).await?;
        }
        Ok(expired)
    }
}

/// `backups` ascend. Only periods with a backup count, so neither a long outage nor a clock that jumps ahead empties the
/// store.
fn kept(backups: &[Dated], config: &BackupConfig) -> BTreeSet<BackupId> {
    let mut kept = BTreeSet::from_iter(backups.last().map(|newest| newest.id));
    for (count, period_ms) in [
        (config.keep_hourly, HOUR_MS),
        (config.keep_daily, DAY_MS),
        (config.keep_weekly, 7 * DAY_MS),
    ] {
        let mut last: Vec<&Dated> = backups.iter().rev().collect();
        last.dedup_by_key(|backup| (backup.time_ms + WEEK_OFFSET_MS).div_euclid(period_ms));
        kept.extend(last.into_iter().take(count as usize).map(|backup| backup.id));
    }
    // One backup by a clock that is ahead doesn't age the others.
    let now_ms = backups.iter().rev().take(2).map(|backup| backup.time_ms).min();
    let since_ms = now_ms.unwrap_or_default() - i64::from(config.keep_daily.max(1)) * DAY_MS;
    // The next scheduled backup must not replace the one from before a wrong deletion, and neither must further deletions.
    let recent = backups.iter().filter(|backup| backup.time_ms >= since_ms);
    let mut unscheduled: Vec<&Dated> = recent.filter(|backup| !backup.is_scheduled).collect();
    kept.extend(
        unscheduled
            .iter()
            .rev()
            .take(MAX_UNSCHEDULED)
            .map(|backup| backup.id),
    );
    unscheduled.dedup_by_key(|backup| backup.time_ms.div_euclid(HOUR_MS));
    kept.extend(unscheduled.iter().map(|backup| backup.id));
    kept
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Adds backups one by one and thins them out after each, as a cluster does.
    fn remaining(backups: impl Iterator<Item = (i64, bool)>) -> Vec<i64> {
        let mut stored: Vec<Dated> = Vec::new();
        for (time_ms, is_scheduled) in backups {
            let id = BackupId(
                stored
                    .last()
                    .map_or(time_ms, |newest| time_ms.max(newest.id.0 + 1)),
            );
            stored.push(Dated {
                id,
                time_ms,
                is_scheduled,
            });
            let kept = kept(&stored, &BackupConfig::default());
            stored.retain(|backup| kept.contains(&backup.id));
        }
        stored.into_iter().map(|backup| backup.time_ms).collect()
    }

    #[test]
    fn hourly_backups_become_daily_and_weekly_ones() {
        // The last hour is that of a Sunday.
        let hours = (19 * 7 + 4) * 24;
        let kept = remaining((0..hours).map(|hour| (hour * HOUR_MS, true)));
        let ages: Vec<i64> = kept.iter().rev().map(|ms| hours - 1 - ms / HOUR_MS).collect();
        let expected = (0..48)
            .chain((2..14).map(|days| days * 24))
            .chain((2..8).map(|weeks| weeks * 7 * 24));
        assert_eq!(ages, expected.collect::<Vec<_>>());
    }

    #[test]
    fn a_clock_that_jumps_ahead_costs_one_period_of_each_kind() {
        let kept = remaining((0..48).chain([1_000_000]).map(|hour| (hour * HOUR_MS, true)));
        assert_eq!(kept.len(), 48);
        let hours = (0..24).chain([1_000_000]).chain(24..40);
        let requested = [(1, false)].into_iter();
        assert_eq!(
            remaining(requested.chain(hours.map(|hour| (hour * HOUR_MS + 2, true)))).len(),
            42
        );
    }

    #[test]
    fn the_backup_before_the_first_of_many_deletions_stays() {
        let deletions = (1..=1_000).map(|second| (second * 1_000, false));
        let kept = remaining(deletions.chain((1..13 * 24).map(|hour| (hour * HOUR_MS, true))));
        assert_eq!(kept[0], 1_000);
        assert_eq!(
            kept.iter().filter(|ms| **ms < HOUR_MS).count(),
            1 + MAX_UNSCHEDULED
        );
    }
}
