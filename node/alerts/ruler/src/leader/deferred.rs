//! The `ALERTS` samples of large rules, which are written after their alerts' notifications are sent. Storing that
//! many series takes seconds of CPU time on every replica, and routing and rendering would have to compete for it.

use std::time::Duration;

use tokio::time::Instant;

use crate::backend::Sample;
use crate::record::{AlertSeries, Problem};
use crate::tenant::GroupName;

/// Once their alerts are routed, samples wait at most this long for notifications, because a receiver may hang.
const MAX_WAIT: Duration = Duration::from_secs(5);

/// The samples of one evaluation of a rule.
struct Write {
    group: GroupName,
    samples: Vec<Sample>,
    problem: Problem,
}

/// The samples of a tenant that wait to be queued. There is at most one evaluation of each rule among them.
pub(super) struct DeferredSamples {
    series: AlertSeries,
    writes: Vec<Write>,
    /// When the samples stop waiting for notifications. `None` until their alerts are routed.
    deadline: Option<Instant>,
}

impl DeferredSamples {
    pub(super) fn new(series: AlertSeries) -> DeferredSamples {
        DeferredSamples {
            series,
            writes: Vec::new(),
            deadline: None,
        }
    }

    pub(super) fn push(&mut self, group: GroupName, samples: Vec<Sample>, problem: Problem) {
        self.writes.push(Write {
            group,
            samples,
            problem,
        });
    }

    /// Queues all samples, unless notifications are being sent and [`MAX_WAIT`] hasn't passed yet. The caller has
    /// routed all alerts.
    pub(super) fn release_unless(&mut self, is_sending: bool) {
        if self.writes.is_empty() {
            return;
        }
        let now = Instant::now();
        let deadline = *self.deadline.get_or_insert(now + MAX_WAIT);
        if !is_sending || now >= deadline {
            self.release(|_| true);
        }
    }

    /// Queues the samples of a group that is about to write later ones, so that each series is written in order.
    pub(super) fn release_group(&mut self, group: &GroupName) {
        self.release(|write| write.group == *group);
    }

    fn release(&mut self, is_due: impl Fn(&Write) -> bool) {
        for write in self.writes.extract_if(.., |write| is_due(write)) {
            drop(self.series.write(write.samples, write.problem));
        }
        if self.writes.is_empty() {
            self.deadline = None;
        }
    }
}

/// A node that loses the leadership still writes the samples, because the next leader doesn't repeat a committed tick.
impl Drop for DeferredSamples {
    fn drop(&mut self) {
        self.release(|_| true);
    }
}
