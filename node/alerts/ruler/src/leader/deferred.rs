//! The `ALERTS` samples of rules with many alerts, which are written only after the alerts' notifications are sent.
//! Storing so large a number of series takes seconds of CPU time on every replica, which would delay routing and
//! rendering.

use std::time::Duration;

use tokio::time::Instant;

use crate::backend::Sample;
use crate::record::{AlertSeries, Problem};
use crate::tenant::GroupName;

/// How long samples wait for the notifications after their alerts are routed. The wait is limited because a receiver
/// may hang.
const MAX_WAIT: Duration = Duration::from_secs(5);

/// The samples of one evaluation of a rule.
struct Write {
    group: GroupName,
    samples: Vec<Sample>,
    problem: Problem,
}

/// A tenant's deferred samples, which haven't been queued for writing yet. They come from at most one evaluation of
/// each rule.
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

    /// Queues all samples for writing, unless notifications are being sent and [`MAX_WAIT`] hasn't passed yet. The
    /// caller must have routed all alerts.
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

    /// Queues the deferred samples of a group that is about to write newer samples, so that each series is written in
    /// order.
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
