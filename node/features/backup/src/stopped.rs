//! Detects that the backups of a cluster have stopped without an administrator's confirmation.

use quorate_fault::mutant;

use crate::documents::{Queue, Schedule};

/// Returns the reason why a node doesn't continue the cluster's backups, or `None` if the backups haven't stopped.
/// `interval_ms` is `None` if the node has no store.
pub(crate) fn reason(queue: &Queue, schedule: Option<Schedule>, interval_ms: Option<i64>) -> Option<String> {
    if mutant!("backups_end_silently") {
        return None;
    }
    match (interval_ms, &queue.newest, schedule) {
        (None, Some(newest), _) => Some(format!(
            "the cluster has made backups to {}, but this node has no store.url",
            newest.store
        )),
        // `newest` is `None` here for a restored cluster, which knows the schedule but not the newest backup.
        (None, None, Some(_)) => {
            Some("the cluster has had scheduled backups, but this node has no store.url".into())
        }
        (Some(0), _, Some(_)) => {
            Some("the cluster has had scheduled backups, but backup.interval is 0 on this node".into())
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use quorate_backup_store::BackupId;

    use super::*;
    use crate::documents::tests::outcome;

    #[test]
    fn the_end_of_backups_is_reported() {
        let used = Queue {
            newest: Some(outcome(Ok(BackupId(1)))),
            ..Queue::default()
        };
        let schedule = Some(Schedule { interval_ms: 5 });
        let stopped =
            |queue, schedule| [None, Some(0), Some(5)].map(|own| reason(queue, schedule, own).is_some());
        let unused = Queue::default();
        assert_eq!(stopped(&unused, None), [false; 3]);
        assert_eq!(stopped(&used, None), [true, false, false]);
        assert_eq!(stopped(&used, schedule), [true, true, false]);
        assert_eq!(stopped(&unused, schedule), [true, true, false]);
    }
}
