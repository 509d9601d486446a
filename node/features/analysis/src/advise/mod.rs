//! Advice: what a tenant could drop, aggregate or scrape less often. Nothing here changes a tenant's data or rules.

mod alerts;
mod intervals;
mod inventory;
mod labels;
mod observed;
mod observer;
mod removal;
mod rules;
mod run;
mod shards;
mod snippets;
mod sources;
mod unused;
mod uses;

use std::cmp::Reverse;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use quorate_analysis_api::advise::{AdviseParams, Report};
use quorate_api::{ApiError, Caller, Cardinality, LimitsInForce, RETENTION};
use quorate_backend::Apis;
use quorate_cluster::Binding;
use quorate_context::Context;
use quorate_proto::ErrorCode;
use quorate_query::parse::format_duration;
use quorate_read::Usage;
use quorate_runtime::{Bound, FairQueue, QueueOptions};
use quorate_sorting::Order as _;

use inventory::{Inventory, unreadable};
use observed::Observed;
use observer::Observer;
use rules::Rules;
use run::AdviceRun;
use unused::MAX_METRICS;

/// The queue of requests for advice. A tenant gets only one of the two permits, so that a flood of its requests leaves
/// the other free.
const QUEUE: QueueOptions = QueueOptions {
    max_running: Bound::fixed(2),
    max_running_per_tenant: Bound::fixed(1),
    max_waiting_per_tenant: Bound::fixed(1),
    ..QueueOptions::new("advice", "requests for advice")
};
/// How long a report waits for this node to store its record of the metrics that queries have lately read. Most advice
/// doesn't need that record.
const STORE_TIMEOUT: Duration = Duration::from_secs(5);

/// Gives advice, and records which metrics this node's queries read.
pub struct Adviser {
    context: Context,
    apis: Arc<OnceLock<Apis>>,
    observer: Arc<Observer>,
    queue: FairQueue,
}

impl Adviser {
    /// Creates the adviser and starts storing `usage`. `context.query` must not record its own reads in `usage`. `apis`
    /// is filled in when the node is up.
    pub fn start(
        context: &Context,
        usage: Arc<Usage>,
        binding: Arc<Binding>,
        apis: Arc<OnceLock<Apis>>,
    ) -> Adviser {
        let queue = FairQueue::new(QUEUE);
        context.metrics.observe_queues([&queue]);
        Adviser {
            context: context.clone(),
            apis,
            observer: Observer::start(context, usage, binding),
            queue,
        }
    }

    /// Lists the data that could be dropped, scraped less often or moved. A part of the report that can't be finished
    /// in time becomes a warning. If that leaves the report without any advice, the request fails instead.
    pub async fn advise(&self, mut caller: Caller, params: AdviseParams) -> Result<Report, ApiError> {
        params.check()?;
        let starting = || ApiError::new(ErrorCode::Starting, "this node is still starting; retry");
        let apis = self.apis.get().ok_or_else(starting)?;
        let _permit = self
            .queue
            .acquire(&caller.tenant, Some(caller.deadline.into()))
            .await?;
        // Shorten the deadline by a fifth, so that the report arrives before the caller gives up, even if a part of the
        // report times out.
        caller.deadline -= caller.deadline.saturating_duration_since(Instant::now()) / 5;

        let stored = self
            .observer
            .store(caller.deadline.min(Instant::now() + STORE_TIMEOUT))
            .await;
        let deadline = caller.deadline;
        if Instant::now() >= deadline {
            return Err(timed_out());
        }
        let run = &mut AdviceRun::new(&self.context, caller, params);
        run.check_readable().await?;
        let tenant = run.caller.tenant.clone();
        let beyond = beyond_retention(run.params.history_ms, &apis.cluster.limits(Some(&tenant))?);
        let has_history = beyond.is_none();
        run.report.warnings.extend(beyond);
        let statistics = apis.cluster.cardinality(tenant, MAX_METRICS).await?;
        let overview = apis.cluster.overview().await?;
        if (statistics.shards as usize) < overview.slots.len() {
            run.warn(format!(
                "This node holds {} of {} shards. Only other nodes can advise on metrics that have no series in these.",
                statistics.shards,
                overview.slots.len()
            ));
        }

        let rules = Rules::read(run, &*apis.ruler).await;
        let rules = rules.map_err(|error| unreadable("rules", &error));
        let inventory = match &rules {
            Ok(rules) => Inventory::read(run, apis, rules).await,
            Err(error) => Err(error.clone()),
        };
        match &inventory {
            Ok(inventory) => check_metrics(run, &statistics, inventory, stored, has_history).await,
            Err(error) => run.finish(
                "Unused metrics, labels, churn and scrape intervals",
                Err(error.clone()),
            ),
        }
        if run.params.reads_all {
            let checked = shards::check(run, &overview, &statistics).await;
            run.finish("Shards", checked);
        }
        match &rules {
            Ok(rules) => {
                alerts::check_firing(run, rules);
                if has_history {
                    let checked = alerts::check_never_firing(run, rules).await;
                    run.finish("Alerts that never fire", checked);
                }
            }
            Err(_) => run.warn("Alerts can't be judged without the rules.".to_owned()),
        }

        let report = std::mem::take(&mut run.report);
        conclude(report, run.unanswered.take(), Instant::now() >= deadline)
    }
}

/// Runs the parts of the report that propose to store less. `stored` is the outcome of storing this node's reads.
async fn check_metrics(
    run: &mut AdviceRun<'_>,
    statistics: &Cardinality,
    inventory: &Inventory<'_>,
    stored: Result<(), ApiError>,
    has_history: bool,
) {
    let observed = match stored {
        Ok(()) => Observed::read(run).await,
        Err(error) => Err(error),
    };
    if has_history {
        let checked = match &observed {
            Ok(observed) => unused::check(run, statistics, inventory, observed).await,
            Err(error) => Err(error.clone()),
        };
        run.finish("Unused metrics", checked);
    }
    let checked = labels::check(run, statistics, inventory, observed.ok().as_ref()).await;
    run.finish("Labels and churn", checked);
    let checked = intervals::check(run, inventory).await;
    run.finish("Scrape intervals", checked);
}

fn timed_out() -> ApiError {
    ApiError::new(
        ErrorCode::Timeout,
        "the request for advice timed out; retry with a longer timeout or a lower limit",
    )
}

/// Sorts the report. Fails if it is empty and the cluster didn't respond, because an empty report would look as if all
/// were well.
fn conclude(mut report: Report, unanswered: Option<ApiError>, is_late: bool) -> Result<Report, ApiError> {
    if let Some(error) = unanswered.filter(|_| report.advice.is_empty()) {
        // After the deadline, the error is replaced by a timeout. A write that runs out of time reports a missing
        // quorum, which would be misleading here.
        return Err(if is_late { timed_out() } else { error });
    }
    report
        .advice
        .order_by_key(|line| (line.kind, Reverse(line.amount)));
    Ok(report)
}

/// Returns a warning if the requested history, the period that the advice examines, is at least as long as the
/// retention. Some advice needs samples from before that period. Those samples have then expired, so waiting for more
/// data won't help.
fn beyond_retention(history_ms: i64, limits: &LimitsInForce) -> Option<String> {
    let mut all = limits.limits.iter();
    let retention = all.find(|one| one.limit.name == RETENTION.name)?;
    let retention_ms = i64::try_from(retention.value).ok()?;
    (history_ms >= retention_ms).then(|| {
        format!(
            "Unused metrics and alerts that never fire can't be judged: the history of {} must be shorter than the \
             tenant's retention of {}. Ask for a shorter history, or raise the retention.",
            format_duration(history_ms),
            format_duration(retention_ms)
        )
    })
}

#[cfg(test)]
mod tests {
    use quorate_analysis_api::advise::{Advice, Kind};
    use quorate_api::LimitValue;

    use super::run::DAY_MS;
    use super::*;

    #[test]
    fn the_history_must_be_shorter_than_the_retention() {
        let limits = LimitsInForce {
            limits: vec![LimitValue {
                limit: &RETENTION,
                value: 3 * DAY_MS as u64,
                own: true,
            }],
            tenants: Vec::new(),
        };
        assert_eq!(beyond_retention(3 * DAY_MS - 1, &limits), None);
        let warning = beyond_retention(3 * DAY_MS, &limits).unwrap();
        assert!(warning.contains("retention of 3d"), "{warning}");
    }

    #[test]
    fn a_report_without_answers_and_advice_is_an_error() {
        let lost = || Some(ApiError::new(ErrorCode::NoQuorum, "gone"));
        let code = |unanswered, is_late| {
            conclude(Report::default(), unanswered, is_late)
                .err()
                .map(|error| error.code)
        };
        assert_eq!(code(lost(), false), Some(ErrorCode::NoQuorum));
        assert_eq!(code(lost(), true), Some(ErrorCode::Timeout));
        assert_eq!(code(None, true), None);
        let mut partial = Report::default();
        partial.advice.push(Advice {
            kind: Kind::UnusedMetric,
            subject: "m".into(),
            evidence: String::new(),
            saving: String::new(),
            amount: 1,
            action: String::new(),
        });
        assert!(conclude(partial, lost(), true).is_ok());
    }
}
