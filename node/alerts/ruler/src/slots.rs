//! Limits how many rule groups are evaluated at once. An evaluation has to hold a *slot*, which is a permit of a fair
//! queue.
//!
//! Enforces ALR-6.

use quorate_alerting::rules::Language;
use quorate_fault::mutant;
use quorate_runtime::{Bound, FairQueue, Permit, QueueError, QueueOptions, Reserve};

use crate::job::Job;

/// The evaluation slots. Each tenant has one slot of each kind to itself, and the remaining slots are shared. The
/// number of waiting evaluations needs no limit, because each rule group has at most one waiting evaluation.
pub(crate) struct Slots {
    promql: FairQueue,
    logql: FairQueue,
    /// The additional slots that a slow or new LogQL group needs besides its `logql` slot. They limit such groups to
    /// half of the `logql` slots, which leaves the other half to quick groups.
    slow_logql: FairQueue,
    /// The slots for PromQL groups that read the archive, kept apart because such a group holds its slot for as long as
    /// the store hangs.
    archive: FairQueue,
    /// The slots for PromQL groups that fit baselines to the history of series, kept apart because such a group holds
    /// its slot for minutes after a failover.
    fitting: FairQueue,
}

impl Slots {
    pub(crate) fn new(max_promql: usize, max_logql: usize) -> Slots {
        let queue = |name, max_running| {
            FairQueue::new(QueueOptions {
                max_running,
                reserve: Reserve::OnePerTenant,
                ..QueueOptions::new(name, "evaluations of rules")
            })
        };
        Slots {
            promql: queue(
                "rule_evaluations",
                Bound::set_by("alerting.max_concurrent", max_promql),
            ),
            logql: queue(
                "logql_rule_evaluations",
                Bound::set_by("alerting.max_concurrent_logql", max_logql),
            ),
            slow_logql: queue(
                "slow_logql_rule_evaluations",
                Bound::set_by("half of alerting.max_concurrent_logql", max_logql / 2),
            ),
            fitting: queue(
                "fitting_rule_evaluations",
                Bound::set_by("alerting.max_concurrent", max_promql),
            ),
            archive: queue(
                "archive_rule_evaluations",
                Bound::set_by("alerting.max_concurrent", max_promql),
            ),
        }
    }

    pub(crate) fn queues(&self) -> [&FairQueue; 5] {
        [
            &self.promql,
            &self.logql,
            &self.slow_logql,
            &self.archive,
            &self.fitting,
        ]
    }

    /// Waits for the slots that a bundle needs. A group that uses LogQL, reads the archive or fits baselines is always
    /// alone in its bundle.
    pub(crate) async fn acquire(&self, tenant: &str, jobs: &[Job]) -> Result<Vec<Permit>, QueueError> {
        let queues = match jobs {
            _ if mutant!("logql_rules_share_slots") => vec![&self.promql],
            [job] if job.version.group.language == Language::LogQl && job.may_be_slow => {
                vec![&self.slow_logql, &self.logql]
            }
            [job] if job.version.group.language == Language::LogQl => vec![&self.logql],
            [job] if job.reads_archive == Some(true) => vec![&self.archive],
            [job] if job.may_fit => vec![&self.fitting],
            _ => vec![&self.promql],
        };
        let mut permits = Vec::new();
        for queue in queues {
            permits.push(queue.acquire(tenant, None).await?);
        }
        Ok(permits)
    }
}
