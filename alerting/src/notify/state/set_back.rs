//! Adjusts the state after the clock was set back (CLK-3).

use std::sync::Arc;

use super::{Context, Notifications};
use crate::notify::alert::Alert;
use crate::notify::group::GroupId;

impl Notifications {
    /// Sets each recorded time of a past event that is later than `latest_ms` to the current time. Without this,
    /// nothing would be notified, repeated or escalated until the clock caught up. Also calls
    /// [`Notifications::regroup`].
    ///
    /// Silences and the history keep their times, because people have set or seen them.
    pub fn set_back(&mut self, latest_ms: i64, context: Context<'_>) {
        let now_ms = context.now_ms;
        let set_back = |time_ms: &mut i64| {
            if *time_ms > latest_ms {
                *time_ms = now_ms;
            }
        };
        self.alerts.change_all(|alert| {
            if alert.updated_at_ms > latest_ms {
                let alert: &mut Alert = Arc::make_mut(alert);
                if alert.ends_at_ms != 0 {
                    // The alert keeps the remaining lifetime that it had at its last update.
                    let left_ms = alert.ends_at_ms.saturating_sub(alert.updated_at_ms);
                    alert.ends_at_ms = now_ms.saturating_add(left_ms.max(0));
                }
                alert.starts_at_ms = alert.starts_at_ms.min(now_ms);
                alert.updated_at_ms = now_ms;
            }
        });
        self.groups.change_all(|group| {
            group
                .notified
                .values_mut()
                .for_each(|entry| set_back(&mut entry.at_ms));
        });
        self.intents
            .change_all(|intent| set_back(&mut intent.created_at_ms));
        self.episodes.change_all(|episode| {
            set_back(&mut episode.reopened_at_ms);
            if let Some(acknowledgement) = &mut episode.acknowledgement {
                let acknowledgement = Arc::make_mut(acknowledgement);
                let before_ms = acknowledgement.at_ms;
                set_back(&mut acknowledgement.at_ms);
                if let Some(expires_at_ms) = &mut acknowledgement.expires_at_ms {
                    *expires_at_ms -= before_ms - acknowledgement.at_ms;
                }
            }
            let waits = episode
                .waits
                .iter_mut()
                .filter_map(|(_, wait)| wait.since_ms.as_mut());
            let steps = episode
                .escalated
                .iter_mut()
                .filter_map(|step| step.at_ms.as_mut());
            waits.chain(steps).for_each(set_back);
        });
        self.regroup(context);
        let is_too_late = |id: &GroupId, at_ms: i64| {
            let longest_ms = self
                .route_of(id, context)
                .map(|(_, route)| route.group_wait_ms.max(route.group_interval_ms));
            longest_ms.is_some_and(|longest_ms| at_ms > latest_ms.saturating_add(longest_ms))
        };
        let late = self
            .groups
            .iter()
            .filter(|(id, group)| is_too_late(id, group.next_flush_ms));
        for id in late.map(|(id, _)| id.clone()).collect::<Vec<_>>() {
            self.set_timer(&id, now_ms);
        }
    }
}
