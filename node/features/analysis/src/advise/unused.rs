//! Finds metrics that still receive samples, although nothing uses them.

use std::time::Instant;

use quorate_analysis_api::advise::{Advice, Kind};
use quorate_api::{ApiError, Cardinality};
use quorate_proto::ErrorCode;
use quorate_read::Read;
use quorate_runtime::off_worker;

use super::inventory::Inventory;
use super::observed::{Observed, Period};
use super::observer::INTERVAL;
use super::run::{AdviceRun, NAME, selector, show_second};
use super::snippets;
use super::sources::{Origin, Sources};

/// The maximum number of a tenant's metrics that are considered. The metrics with the most series are chosen.
pub(super) const MAX_METRICS: usize = 100_000;

pub(super) async fn check(
    run: &mut AdviceRun<'_>,
    statistics: &Cardinality,
    inventory: &Inventory<'_>,
    observed: &Observed,
) -> Result<(), ApiError> {
    let Period { since_ms, until_ms } = observed.period;
    if until_ms - since_ms < run.params.history_ms {
        run.warn(too_short(observed.period, &run.history()));
        return Ok(());
    }
    let old = run.old_metrics().await?;
    if old.is_empty() {
        run.warn(format!(
            "Unused metrics can't be judged yet: the tenant has less than the history of {}.",
            run.history()
        ));
        return Ok(());
    }
    let Inventory {
        rules, sources, uses, ..
    } = inventory;
    let read = run.metrics_of(observed.reads.keys().cloned().collect()).await?;
    let is_used = |metric: &str| {
        read.contains(metric) || rules.inputs.contains(metric) || uses.of_metric(metric).is_some()
    };
    let is_aggregated = |metric: &str| sources.may_be_aggregated(metric);
    let all = &statistics.head.series_by_metric;
    let (aggregated, unused) = off_worker(true, || {
        let metrics = all.iter().map(|(metric, _)| metric);
        let unused = metrics.filter(|metric| {
            old.contains(*metric)
                && !sources.is_built_in(metric)
                && !is_used(metric)
                && !completes(metric, is_used)
        });
        unused
            .cloned()
            .partition(|metric| is_aggregated(metric) || completes(metric, is_aggregated))
    });
    let evidence = format!(
        "No rule or stored dashboard uses it, and nothing has read it on any node from {} to {}.{}",
        show_second(since_ms),
        show_second(until_ms),
        uses.doubt()
    );
    advise(run, inventory, unused, aggregated, &evidence).await?;
    if all.len() >= MAX_METRICS && !run.is_full(Kind::UnusedMetric) {
        run.warn(format!(
            "Only the {MAX_METRICS} largest metrics were checked for uses."
        ));
    }
    if let Some(time_ms) = observed.reads.get(&Read::Everything)
        && !run.advised.is_empty()
    {
        run.warn(format!(
            "All series were read at once at {}, as by an export or a federation of everything. That doesn't count as \
             a use, so check that its reader can do without the unused metrics.",
            show_second(*time_ms)
        ));
    }
    Ok(())
}

/// Proposes to drop each unused metric for which a drop would have an effect, and warns about the other unused metrics.
async fn advise(
    run: &mut AdviceRun<'_>,
    Inventory { rules, sources, .. }: &Inventory<'_>,
    unused: Vec<String>,
    mut aggregated: Vec<String>,
    evidence: &str,
) -> Result<(), ApiError> {
    let recent = run
        .metrics_between(run.now_ms.saturating_sub(run.lookback_ms()), run.now_ms)
        .await?;
    let (unused, mut ended): (Vec<_>, Vec<_>) =
        unused.into_iter().partition(|metric| recent.contains(metric));
    let mut too_large = Vec::new();
    let until = run.half_time();
    for (at, metric) in unused.iter().enumerate() {
        if run.is_full(Kind::UnusedMetric) {
            break;
        }
        if Instant::now() >= until {
            run.warn_of(
                "These metrics look unused, but need a longer timeout to be examined",
                &unused[at..],
            );
            break;
        }
        let origin = match origin_if_old(run, sources, metric).await {
            Err(error) if error.code == ErrorCode::QueryLimit => {
                too_large.push(metric.clone());
                continue;
            }
            origin => origin?,
        };
        match origin {
            None => {}
            Some(Origin { series: 0, .. }) => ended.push(metric.clone()),
            Some(origin) if origin.may_be_aggregate => aggregated.push(metric.clone()),
            Some(origin) => {
                run.advised.insert(metric.clone());
                run.add(Advice {
                    kind: Kind::UnusedMetric,
                    subject: metric.clone(),
                    evidence: evidence.to_owned(),
                    saving: format!("{} series", origin.series),
                    amount: origin.series as u64,
                    action: snippets::drop(sources, rules, metric, &origin),
                });
            }
        }
    }
    run.warn_of(
        "These metrics look unused, but exceed the limits of a query",
        &too_large,
    );
    run.warn_of(
        "Nothing has read these metrics, but aggregation may use or make them",
        &aggregated,
    );
    run.warn_of(
        "Nothing uses these metrics, but they no longer arrive, so a drop would save nothing",
        &ended,
    );
    Ok(())
}

/// Returns where the metric's series come from, or `None` if the metric still receives samples but didn't exist when
/// the history began.
async fn origin_if_old(
    run: &AdviceRun<'_>,
    sources: &Sources,
    metric: &str,
) -> Result<Option<Origin>, ApiError> {
    let mut origin = Origin::default();
    run.each_current(&selector(&[(NAME, metric)]), |series| {
        sources.note(&mut origin, series);
        Ok(())
    })
    .await?;
    Ok((origin.series == 0 || run.is_old(metric, origin.first.as_ref()).await?).then_some(origin))
}

/// Returns the warning for an observed period that is shorter than the history. The period ends before now, so the
/// warning gives its end as well as its start.
fn too_short(Period { since_ms, until_ms }: Period, history: &str) -> String {
    let since = show_second(since_ms);
    let until = show_second(until_ms.max(since_ms));
    format!(
        "Unused metrics can't be judged yet: all reads are known only since {since}, and until {until}, which is less \
         than the history of {history}. Each node stores its reads about every {} minutes.",
        INTERVAL.as_secs() / 60
    )
}

/// Whether `metric` is the sum or the count of a histogram or summary, and `is_used` is true of any part of that
/// family.
fn completes(metric: &str, is_used: impl Fn(&str) -> bool) -> bool {
    let family = metric
        .strip_suffix("_sum")
        .or_else(|| metric.strip_suffix("_count"));
    family.is_some_and(|family| {
        let suffixes = ["", "_bucket", "_sum", "_count"];
        suffixes
            .iter()
            .any(|suffix| is_used(&format!("{family}{suffix}")))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_short_period_is_named_with_its_end() {
        let warning = too_short(
            Period {
                since_ms: 1_000,
                until_ms: 3_000,
            },
            "5s",
        );
        assert!(
            warning.contains("since 1970-01-01T00:00:01Z, and until 1970-01-01T00:00:03Z"),
            "{warning}"
        );
    }

    #[test]
    fn a_used_histogram_keeps_its_sum_and_count() {
        assert!(completes("took_count", |metric| metric == "took_bucket"));
        assert!(!completes("took_count", |metric| metric == "other_bucket"));
        assert!(!completes("took_bucket", |metric| metric == "took_count"));
    }
}
