//! Which backups are kept. The decision is a pure function of the backups, the configuration and the time.

use std::collections::BTreeSet;

use quorate_config::BackupConfig;
use quorate_fault::mutant;
use serde::{Deserialize, Serialize};

const HOUR_MS: i64 = 3_600_000;
const DAY_MS: i64 = 24 * HOUR_MS;
/// The grace period, in elapsed time. A thinned backup stays in the store for one grace period. After that, the objects
/// that no backup names any more stay for a second grace period.
pub const GRACE_MS: u64 = DAY_MS.unsigned_abs();
/// The offset that aligns weeks to Mondays. 1970 began on a Thursday.
const WEEK_OFFSET_MS: i64 = 3 * DAY_MS;
/// How many recent unscheduled backups of a history are kept. The first such backup of each hour is kept in addition.
const MAX_UNSCHEDULED: usize = 100;
/// The maximum skew between two clocks that are both considered correct.
const MAX_SKEW_MS: i64 = 10 * 60_000;

/// What an administrator has decided about a backup.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Hold {
    /// Nothing was decided. The backup is held if it is the last one of a former history.
    #[default]
    Unset,
    /// The backup must be kept.
    Held,
    /// The backup isn't held, even if it is the last one of a former history.
    Released,
}

/// What [`thin`] knows of a backup.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Candidate {
    /// When the backup was made, in Unix milliseconds by the clock at that time.
    pub time_ms: i64,
    /// Consecutive backups with the same number form a *history*, in which each continues the one before it.
    pub history: u64,
    /// Whether the backup was scheduled, rather than requested or made before a deletion.
    pub is_scheduled: bool,
    /// What an administrator has decided.
    pub hold: Hold,
    /// The time that has elapsed since the verdict last changed to [`Verdict::Thin`]. It is 0 for a kept backup.
    pub thinned_for_ms: u64,
}

/// Why a backup is kept. If there are several reasons, the first one in this list is reported.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kept {
    /// An administrator holds the backup.
    Held,
    /// The backup is the last one of a former history, and hasn't been released.
    EndOfHistory,
    /// No later backup exists.
    Newest,
    /// The backup is the last one of its history in an hour.
    Hourly,
    /// The backup is the last one of its history in a day.
    Daily,
    /// The backup is the last one of its history in a week.
    Weekly,
    /// The backup was made recently, on request or before a deletion.
    Unscheduled,
    /// The backup's date contradicts the clock or the order of the backups.
    Misdated,
}

/// What becomes of a backup.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Verdict {
    /// The backup stays. If it was thinned, the thinning is undone.
    Keep(Kept),
    /// The backup is thinned, but can still be read and held.
    Thin,
    /// The backup has been thinned for [`GRACE_MS`], and is removed for good.
    Remove,
}

/// Returns the verdict on each backup. `backups` are all backups in the store, including thinned ones, in the order in
/// which they were made.
///
/// `now_ms` is the wall clock, which may be wrong. Every call evaluates the thinned backups again. So a backup that was
/// thinned because of a wrong clock is kept again if the clock is corrected within [`GRACE_MS`] (BAK-6).
pub fn thin(backups: &[Candidate], config: &BackupConfig, now_ms: i64) -> Vec<Verdict> {
    let backups = numbered(backups);
    let mut kept = Reasons(vec![None; backups.len()]);
    for (at, backup) in backups.iter().enumerate() {
        match (backup.hold, backups.get(at + 1)) {
            (Hold::Held, _) if !mutant!("hold_ignored") => kept.add(at, Kept::Held),
            (_, None) => kept.add(at, Kept::Newest),
            // The next backup begins another history, so later backups may lack this backup's data (BAK-5).
            (Hold::Unset, Some(next)) if next.history != backup.history => kept.add(at, Kept::EndOfHistory),
            _ => {}
        }
    }
    let (dated, misdated) = split_by_date(&backups, now_ms);
    for (at, why) in by_schedule(&dated, config) {
        kept.add(at, why);
    }
    // The age of misdated backups is unknown, so the schedule is applied to them separately. Each one that it selects
    // is kept until correctly dated backups from `keep_daily` different days, but at least two, follow it.
    for (at, _) in by_schedule(&misdated, config) {
        let later = dated.iter().filter(|(other, _)| *other > at);
        let days: BTreeSet<i64> = later.map(|(_, backup)| period_of(backup, DAY_MS)).collect();
        if days.len() < config.keep_daily.max(2) as usize {
            kept.add(at, Kept::Misdated);
        }
    }
    let verdict = |(backup, kept): (&Candidate, Option<Kept>)| match kept {
        Some(why) => Verdict::Keep(why),
        None if backup.thinned_for_ms >= GRACE_MS || mutant!("thinned_removed_at_once") => Verdict::Remove,
        None => Verdict::Thin,
    };
    backups.iter().zip(kept.0).map(verdict).collect()
}

/// For each backup, the first reason that was found to keep it.
struct Reasons(Vec<Option<Kept>>);

impl Reasons {
    fn add(&mut self, at: usize, why: Kept) {
        self.0[at].get_or_insert(why);
    }
}

/// A backup with its index in the list of all backups.
type Ranked = (usize, Candidate);

/// Renumbers the histories, so that each has a unique number. This is needed because a cluster that takes its store
/// back begins a new history with its old number.
fn numbered(backups: &[Candidate]) -> Vec<Candidate> {
    let runs =
        backups.chunk_by(|one, next| one.history == next.history || mutant!("histories_thinned_as_one"));
    let runs = (0..).zip(runs);
    runs.flat_map(|(history, run)| run.iter().map(move |backup| Candidate { history, ..*backup }))
        .collect()
}

/// Splits the backups into those with plausible dates and the misdated ones. A backup is misdated if its date is in the
/// future, or before the date of a backup that was made earlier.
pub(crate) fn split_by_date(backups: &[Candidate], now_ms: i64) -> (Vec<Ranked>, Vec<Ranked>) {
    let mut latest_ms = i64::MIN;
    backups.iter().copied().enumerate().partition(|(_, backup)| {
        let plausible = latest_ms.saturating_sub(MAX_SKEW_MS)..=now_ms.saturating_add(MAX_SKEW_MS);
        let is_plausible = plausible.contains(&backup.time_ms) || mutant!("misdated_backups_compete");
        if is_plausible {
            latest_ms = latest_ms.max(backup.time_ms);
        }
        is_plausible
    })
}

fn period_of(backup: &Candidate, period_ms: i64) -> i64 {
    backup
        .time_ms
        .saturating_add(WEEK_OFFSET_MS)
        .div_euclid(period_ms)
}

/// Returns the backups that the configuration keeps, each with the reason. Only periods with a backup count, so a long
/// outage doesn't empty the store. In each period, every history keeps its own last backup.
fn by_schedule(backups: &[Ranked], config: &BackupConfig) -> Vec<(usize, Kept)> {
    let mut kept = Vec::new();
    for (count, period_ms, why) in [
        (config.keep_hourly, HOUR_MS, Kept::Hourly),
        (config.keep_daily, DAY_MS, Kept::Daily),
        (config.keep_weekly, 7 * DAY_MS, Kept::Weekly),
    ] {
        let mut periods = BTreeSet::new();
        let mut taken = BTreeSet::new();
        for (at, backup) in backups.iter().rev() {
            let period = period_of(backup, period_ms);
            if periods.len() < count as usize {
                periods.insert(period);
            }
            if periods.contains(&period) && taken.insert((period, backup.history)) {
                kept.push((*at, why));
            }
        }
    }
    // Unscheduled backups are kept for the last `keep_daily` days with a backup, plus the current day, which has only
    // begun.
    let days: BTreeSet<i64> = backups
        .iter()
        .map(|(_, backup)| period_of(backup, DAY_MS))
        .collect();
    let first_day = days.into_iter().nth_back(config.keep_daily.max(1) as usize);
    // Keep unscheduled backups separately. The backup from before a mistaken deletion must not be displaced by the next
    // scheduled backup, or by the backups that precede further deletions.
    for history in backups.chunk_by(|(_, one), (_, next)| one.history == next.history) {
        let mut unscheduled = history.to_vec();
        unscheduled
            .retain(|(_, backup)| !backup.is_scheduled && Some(period_of(backup, DAY_MS)) >= first_day);
        let newest = unscheduled.iter().rev().take(MAX_UNSCHEDULED);
        kept.extend(newest.map(|(at, _)| (*at, Kept::Unscheduled)));
        unscheduled.dedup_by_key(|(_, backup)| period_of(backup, HOUR_MS));
        kept.extend(unscheduled.iter().map(|(at, _)| (*at, Kept::Unscheduled)));
    }
    kept
}

#[cfg(test)]
mod tests {
    use super::*;

    const YEARS_MS: i64 = 3_000 * DAY_MS;
    /// The number of hours from the start of 1970 to the end of a Sunday.
    const HOURS: i64 = (19 * 7 + 4) * 24;

    /// A store that is thinned after each backup, as a cluster does it.
    #[derive(Clone, Default)]
    struct Model {
        /// Each backup with its true time, and whether it is kept.
        backups: Vec<(i64, Candidate, bool)>,
        history: u64,
        clock_error_ms: i64,
    }

    impl Model {
        fn back_up(&mut self, true_ms: i64, is_scheduled: bool) {
            let elapsed_ms = self.backups.last().map_or(0, |last| true_ms.abs_diff(last.0));
            for (_, backup, is_kept) in &mut self.backups {
                backup.thinned_for_ms = if *is_kept {
                    0
                } else {
                    backup.thinned_for_ms + elapsed_ms
                };
            }
            let new = Candidate {
                time_ms: true_ms + self.clock_error_ms,
                history: self.history,
                is_scheduled,
                ..Candidate::default()
            };
            self.backups.push((true_ms, new, true));
            let all: Vec<Candidate> = self.backups.iter().map(|(_, backup, _)| *backup).collect();
            let mut verdicts = thin(&all, &BackupConfig::default(), new.time_ms).into_iter();
            self.backups.retain_mut(|(_, _, is_kept)| {
                let verdict = verdicts.next().unwrap();
                *is_kept = verdict != Verdict::Thin;
                verdict != Verdict::Remove
            });
        }

        fn hourly(&mut self, hours: std::ops::Range<i64>) -> &mut Model {
            hours.for_each(|hour| self.back_up(hour * HOUR_MS, true));
            self
        }

        fn kept(&self) -> Vec<i64> {
            let kept = self.backups.iter().filter(|(.., is_kept)| *is_kept);
            kept.map(|(true_ms, ..)| *true_ms).collect()
        }
    }

    #[test]
    fn hourly_backups_become_daily_and_weekly_ones() {
        let kept = Model::default().hourly(0..HOURS).kept();
        let ages: Vec<i64> = kept.iter().rev().map(|ms| HOURS - 1 - ms / HOUR_MS).collect();
        let expected = (0..48)
            .chain((2..14).map(|days| days * 24))
            .chain((2..8).map(|weeks| weeks * 7 * 24));
        assert_eq!(ages, expected.collect::<Vec<_>>());
    }

    #[test]
    fn a_long_outage_costs_one_period_of_each_kind() {
        assert_eq!(
            Model::default().hourly(0..48).hourly(9_000..9_001).kept().len(),
            48
        );
    }

    #[test]
    fn the_backup_before_the_first_of_many_deletions_stays() {
        let mut model = Model::default();
        (1..=300).for_each(|second| model.back_up(second * 1_000, false));
        let kept = model.hourly(1..13 * 24).kept();
        assert_eq!(kept[0], 1_000);
        assert_eq!(
            kept.iter().filter(|ms| **ms < HOUR_MS).count(),
            1 + MAX_UNSCHEDULED
        );
    }

    /// Checks BAK-5.
    #[test]
    fn the_last_backup_of_a_former_history_stays_until_it_is_released() {
        let mut model = Model::default();
        // The last backup is made by the first cluster, which has taken its store back.
        for (time_ms, history) in [(1, 7), (2, 7), (3, 5), (4, 5), (5, 7)] {
            model.history = history;
            model.back_up(time_ms, true);
        }
        assert_eq!(model.kept(), [2, 4, 5]);
        assert_eq!(model.hourly(1..70 * 24).kept()[..2], [2, 4]);
        model.backups[0].1.hold = Hold::Released;
        assert_eq!(model.hourly(70 * 24..71 * 24).kept()[0], 4);
    }

    #[test]
    fn a_held_backup_stays() {
        let mut model = Model::default();
        model.hourly(0..2).backups[0].1.hold = Hold::Held;
        assert_eq!(model.hourly(2..100).kept()[..2], [0, 23 * HOUR_MS]);
    }

    /// Checks BAK-6.
    #[test]
    fn a_clock_that_is_wrong_for_less_than_a_day_costs_no_backup() {
        let start = 60 * 24 + 7;
        let mut before = Model::default();
        before.hourly(0..start).back_up(start * HOUR_MS - 1, false);
        for error_ms in [YEARS_MS, -YEARS_MS, 3 * DAY_MS, -3 * DAY_MS] {
            let mut right = before.clone();
            let mut wrong = before.clone();
            wrong.clock_error_ms = error_ms;
            wrong.hourly(start..start + 23).clock_error_ms = 0;
            assert!(wrong.kept().contains(&(start * HOUR_MS - 1)));
            right.hourly(start..start + 23);
            for hour in start + 23..start + 6 * 24 {
                let kept = wrong.hourly(hour..hour + 1).kept();
                let mut lost = right.hourly(hour..hour + 1).kept();
                lost.retain(|ms| !kept.contains(ms));
                // Skip the check once the real time reaches the date of a misdated backup, because it then looks like a
                // genuine backup of that day.
                if error_ms != 3 * DAY_MS || hour < start + 2 * 24 {
                    assert_eq!(lost, [0; 0], "the clock was off by {error_ms} ms; hour {hour}");
                }
            }
            let [right, wrong] = [right, wrong].map(|mut model| model.hourly(start + 6 * 24..HOURS).kept());
            assert_eq!(right, wrong, "misdated backups must not stay for ever");
        }
    }
}
