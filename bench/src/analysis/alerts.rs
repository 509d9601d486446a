//! Turns the times at which a rule's expression held into alerts, and compares the alerts with the labelled anomaly
//! windows.

use std::ops::{AddAssign, RangeInclusive};

use super::queries::{HOUR_S, MINUTE_S, WEEK_S};

/// The `for` of every rule.
pub(super) const FOR_S: i64 = 15 * MINUTE_S;
/// Alerts that are less than this far apart count as one alert.
const SAME_ALERT_S: i64 = HOUR_S;

/// The detection results of a rule on some series.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Count {
    pub(super) windows: usize,
    /// The number of anomaly windows in which an alert was firing.
    pub(super) found: usize,
    /// The number of alerts that fired only outside of the anomaly windows.
    pub(super) false_alerts: usize,
    /// How long alerts were firing outside of the windows. This figure exposes a rule that has few false alerts only
    /// because its alerts never end.
    pub(super) firing_outside_s: i64,
    pub(super) evaluated_s: i64,
}

/// Returns the evaluation times at which an alert fires. `held` has the times at which the expression held. As in
/// Prometheus, the expression must have held at every evaluation for at least `for_s` seconds.
pub(super) fn firing(held: impl IntoIterator<Item = i64>, step_s: i64, for_s: i64) -> Vec<i64> {
    let mut active_at_s = 0;
    let mut previous_s = None;
    let fires = |time_s: &i64| {
        if previous_s.replace(*time_s) != Some(time_s - step_s) {
            active_at_s = *time_s;
        }
        time_s - active_at_s >= for_s
    };
    held.into_iter().filter(fires).collect()
}

impl Count {
    pub(super) fn of(
        firing: &[i64],
        windows: &[RangeInclusive<i64>],
        step_s: i64,
        evaluated_s: i64,
    ) -> Count {
        let is_outside = |time_s: &i64| !windows.iter().any(|window| window.contains(time_s));
        let is_found = |window: &&RangeInclusive<i64>| firing.iter().any(|time_s| window.contains(time_s));
        let alerts = firing.chunk_by(|earlier_s, later_s| later_s - earlier_s < SAME_ALERT_S);
        Count {
            windows: windows.len(),
            found: windows.iter().filter(is_found).count(),
            false_alerts: alerts.filter(|alert| alert.iter().all(is_outside)).count(),
            firing_outside_s: firing.iter().copied().filter(is_outside).count() as i64 * step_s,
            evaluated_s,
        }
    }

    pub(super) fn found_share(&self) -> f64 {
        self.found as f64 / self.windows as f64
    }

    /// Returns the number of false alerts per series and week.
    pub(super) fn false_rate(&self) -> f64 {
        self.false_alerts as f64 * WEEK_S as f64 / self.evaluated_s as f64
    }
}

impl AddAssign for Count {
    fn add_assign(&mut self, other: Count) {
        self.windows += other.windows;
        self.found += other.found;
        self.false_alerts += other.false_alerts;
        self.firing_outside_s += other.firing_outside_s;
        self.evaluated_s += other.evaluated_s;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_alert_fires_once_it_has_been_pending_long_enough_and_a_gap_resets_it() {
        assert!(firing([0, 300, 600], 300, 900).is_empty());
        assert_eq!(firing([0, 300, 600, 900, 1_200], 300, 900), [900, 1_200]);
        assert_eq!(
            firing([0, 300, 600, 1_200, 1_500, 1_800, 2_100], 300, 900),
            [2_100]
        );
    }

    #[test]
    fn alerts_less_than_an_hour_apart_count_once() {
        assert_eq!(Count::of(&[0, 3_300, 6_600], &[], 300, WEEK_S).false_alerts, 1);
        assert_eq!(Count::of(&[0, 3_600], &[], 300, WEEK_S).false_alerts, 2);
    }

    #[test]
    fn an_alert_that_reaches_into_a_window_finds_it_and_is_not_false() {
        let windows = [600..=900, 20_000..=30_000, 50_000..=60_000];
        let mut count = Count::of(&[300, 600, 10_000, 21_000, 29_000], &windows, 300, WEEK_S);
        assert_eq!(
            (count.found, count.false_alerts, count.firing_outside_s),
            (2, 1, 600)
        );
        count += Count::of(&[], std::slice::from_ref(&(0..=1)), 300, 3 * WEEK_S);
        assert_eq!((count.found_share(), count.false_rate()), (0.5, 0.25));
    }
}
