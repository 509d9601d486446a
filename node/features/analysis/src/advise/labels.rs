//! Finds labels that multiply the series of a metric, either by having many values at once or by changing their values
//! over a day.
//!
//! The advice never suggests dropping such a label by relabeling, because the series that the label distinguishes would
//! collide.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;

use quorate_analysis_api::advise::{Advice, Kind};
use quorate_api::{ApiError, Cardinality, MetadataParams};
use quorate_proto::ErrorCode;
use quorate_read::Read;
use quorate_runtime::off_worker;
use quorate_series::{Metadata, MetricType};

use super::inventory::Inventory;
use super::observed::Observed;
use super::removal::{MIN_VALUES, Removal, SeriesSet, is_changing};
use super::run::{AdviceRun, COMPLETE, DAY_MS, HOUR_MS, metrics_selector, quoted, show_second};
use super::snippets::{self, AGGREGATION_MS};
use super::sources::Origin;

/// The maximum number of metrics that are examined for each kind of advice, starting with the largest.
const MAX_EXAMINED: usize = 1_000;

/// Checks the metrics one by one.
struct Checker<'a> {
    inventory: &'a Inventory<'a>,
    observed: Option<&'a Observed>,
    /// A warning for each metric whose costly labels are in use.
    needed: Vec<String>,
}

/// The series of a metric family that one kind of advice examines.
struct Measured {
    origin: Origin,
    series: SeriesSet,
    /// The series of the last hour. Set only for churn, where `series` holds those of the last day.
    of_hour: Option<SeriesSet>,
}

pub(super) async fn check(
    run: &mut AdviceRun<'_>,
    statistics: &Cardinality,
    inventory: &Inventory<'_>,
    observed: Option<&Observed>,
) -> Result<(), ApiError> {
    let all = MetadataParams {
        family: None,
        max_results: None,
        read: COMPLETE,
    };
    let metadata = run.context.query.metadata(run.caller.clone(), all).await?.value;
    // The statistics count a new metric as churn too, so churn is examined only for metrics that existed over an hour
    // ago.
    let earlier = run
        .metrics_between(run.now_ms - DAY_MS, run.now_ms - HOUR_MS)
        .await?;
    let mut checker = Checker {
        inventory,
        observed,
        needed: Vec::new(),
    };
    let sources = &inventory.sources;
    let mut too_large = BTreeSet::new();
    for (kind, what, counts) in [
        (Kind::Churn, "churn", &statistics.churn.series_by_metric),
        (
            Kind::CostlyLabel,
            "costly labels",
            &statistics.head.series_by_metric,
        ),
    ] {
        let mut examined = BTreeSet::new();
        let until = run.half_time();
        let large = counts
            .iter()
            .take_while(|(_, series)| *series >= MIN_VALUES as u64);
        for (metric, _) in large.filter(|(metric, _)| kind != Kind::Churn || earlier.contains(metric)) {
            if run.is_full(kind) {
                break;
            }
            if examined.len() >= MAX_EXAMINED || Instant::now() >= until {
                run.warn(format!(
                    "Only the {} largest metrics were examined for {what}.",
                    examined.len()
                ));
                break;
            }
            let family = Family::of(metric, &inventory.names, &metadata);
            let is_settled = |name: &String| {
                run.advised.contains(name)
                    || sources.is_built_in(name)
                    || sources.is_recorded(name)
                    || sources.may_be_aggregated(name)
            };
            if !examined.insert(family.metrics.clone())
                || off_worker(true, || family.metrics.iter().any(is_settled))
            {
                continue;
            }
            match checker.measure(run, kind, &family).await {
                Ok(Some(measured)) => {
                    off_worker(true, || checker.advise(run, kind, metric, &family, &measured))
                }
                Ok(None) => {}
                Err(error) if error.code == ErrorCode::QueryLimit => _ = too_large.insert(metric.clone()),
                Err(error) => return Err(error),
            }
        }
    }
    let further = checker.needed.len().saturating_sub(run.params.limit);
    run.report
        .warnings
        .extend(checker.needed.into_iter().take(run.params.limit));
    if further > 0 {
        run.warn(format!(
            "{further} more metrics have costly labels that are in use."
        ));
    }
    run.warn_of(
        "These metrics have too many series to examine their labels",
        &Vec::from_iter(too_large),
    );
    Ok(())
}

impl Checker<'_> {
    /// Reads the series of a family. Returns `None` if no change to its labels would save anything.
    async fn measure(
        &self,
        run: &AdviceRun<'_>,
        kind: Kind,
        family: &Family,
    ) -> Result<Option<Measured>, ApiError> {
        let selector = metrics_selector(&family.metrics);
        let mut origin = Origin::default();
        let mut series = SeriesSet::default();
        let mut of_hour = None;
        run.each_current(&selector, |one| {
            if self.inventory.sources.note(&mut origin, one) && kind != Kind::Churn {
                series.add(&one.labels)?;
            }
            Ok(())
        })
        .await?;
        if origin.series == 0 || origin.may_be_aggregate {
            return Ok(None);
        }
        if kind == Kind::Churn {
            series = series_since(run, &selector, run.now_ms - DAY_MS).await?;
            if series.series < 2 * origin.series {
                return Ok(None);
            }
            let recent = series_since(run, &selector, run.now_ms - HOUR_MS).await?;
            if series.series < 2 * recent.series {
                return Ok(None);
            }
            of_hour = Some(recent);
        }
        Ok(Some(Measured {
            origin,
            series,
            of_hour,
        }))
    }

    fn advise(
        &mut self,
        run: &mut AdviceRun<'_>,
        kind: Kind,
        metric: &str,
        family: &Family,
        measured: &Measured,
    ) {
        let Inventory { sources, .. } = self.inventory;
        let Measured {
            origin,
            series,
            of_hour,
        } = measured;
        let is_costly = |label: &str| {
            of_hour
                .as_ref()
                .is_none_or(|current| is_changing(label, series, current))
        };
        let Some(mut removal) = series.removal(is_costly) else {
            return;
        };
        run.advised.extend(family.metrics.iter().cloned());
        let all = series.series;
        let is_summed = family.is_counter && sources.can_aggregate(origin);
        let objection = |label: &str| self.objection(family, label, is_summed);
        if let Some(why) = removal.labels.iter().find_map(|label| objection(label)) {
            let Some(other) = series.removal(|label| is_costly(label) && objection(label).is_none()) else {
                let left = removal.left;
                let named = removal.labels.join(", ");
                let warning =
                    format!("{metric} would have {left} instead of {all} series without {named}, but {why}.");
                return self.needed.push(warning);
            };
            removal = other;
        }
        let Removal { labels, values, left } = removal;
        let (mut evidence, unit) = match of_hour {
            Some(current) => (
                format!(
                    "{all} series in the last day, but {} in the last hour",
                    current.series
                ),
                "series a day",
            ),
            None => (format!("{all} series"), "series"),
        };
        let first = &labels[0];
        let named = labels.join(", ");
        evidence += &format!(", with {values} values of {first}. Without {named}, it would have {left}.");
        evidence += &self.readers(family);
        let action = if is_summed {
            snippets::aggregation(sources, &family.metrics, &labels)
        } else {
            let listing = format!(
                "topk(10, count by ({}) ({}))",
                quoted(first),
                metrics_selector(&family.metrics)
            );
            format!(
                "# Change the program that produces the metric: relabeling would make these series collide, and cleaning \
                 can't add them up.\n# This lists the most frequent values:\n{}",
                run.query_command(&listing)
            )
        };
        run.add(Advice {
            kind,
            subject: format!("{named} of {metric}"),
            evidence,
            saving: format!("{} {unit}", all - left),
            amount: (all - left) as u64,
            action,
        });
    }

    /// Returns the reason why a label must stay, if there is one. `is_summed` means that aggregation would remove the
    /// label.
    fn objection(&self, family: &Family, label: &str, is_summed: bool) -> Option<String> {
        let Inventory { rules, uses, .. } = self.inventory;
        family.metrics.iter().find_map(|metric| {
            if rules.inputs.contains(metric) {
                return Some("rules depend on it".to_owned());
            }
            let of_label = uses.user_of_label(metric, label);
            of_label.map(|user| format!("{user} depends on it")).or_else(|| {
                let user = uses
                    .user_of_shorter_range(metric, 2 * AGGREGATION_MS)
                    .filter(|_| is_summed)?;
                Some(format!("{user} needs more samples than aggregation leaves"))
            })
        })
    }

    /// Returns the sentences that say which users of the metric might notice the change.
    fn readers(&self, family: &Family) -> String {
        let uses = &self.inventory.uses;
        let mut text = match family.metrics.iter().find_map(|metric| uses.of_metric(metric)) {
            Some(known) => format!(
                " No rule uses the metric, and {} only adds its series up",
                known.user
            ),
            None => " No rule or stored dashboard uses the metric".to_owned(),
        };
        let reads = family.metrics.iter().map(|name| Read::Metric(name.clone()));
        if let Some(time_ms) = reads.filter_map(|read| self.observed?.reads.get(&read)).max() {
            text += &format!(", but it was read at {}", show_second(*time_ms));
        }
        format!(
            "{text}. Queries that filter or group by what is removed will stop working.{}",
            uses.doubt()
        )
    }
}

async fn series_since(run: &AdviceRun<'_>, selector: &str, start_ms: i64) -> Result<SeriesSet, ApiError> {
    let found = run.series(selector, start_ms).await?;
    let mut set = SeriesSet::default();
    off_worker(true, || found.value.iter().try_for_each(|labels| set.add(labels)))?;
    Ok(set)
}

/// A metric family: metrics that must keep the same labels, such as the `_bucket`, `_count` and `_sum` of a histogram.
#[derive(Debug, PartialEq, Eq)]
struct Family {
    metrics: Vec<String>,
    /// Whether all its series are float counters, which can be added up without changing their meaning.
    is_counter: bool,
}

impl Family {
    fn of(metric: &str, names: &BTreeSet<String>, metadata: &BTreeMap<String, Metadata>) -> Family {
        const PARTS: [&str; 3] = ["_bucket", "_count", "_sum"];
        let kind = |name: &str| metadata.get(name).map_or(MetricType::Unknown, |known| known.kind);
        let stem = PARTS
            .iter()
            .find_map(|part| metric.strip_suffix(part))
            .unwrap_or(metric);
        let has = |part: &str| names.contains(&format!("{stem}{part}"));
        if has("_count") && has("_sum") {
            let parts = ["", "_bucket", "_count", "_sum"]
                .into_iter()
                .filter(|part| has(part));
            let is_histogram = matches!(kind(stem), MetricType::Unknown | MetricType::Histogram);
            return Family {
                metrics: parts.map(|part| format!("{stem}{part}")).collect(),
                // A family that has series under its bare name doesn't qualify, because those are the quantiles of a
                // summary, or a native histogram.
                is_counter: is_histogram && has("_bucket") && !has(""),
            };
        }
        Family {
            metrics: vec![metric.to_owned()],
            is_counter: match kind(metric) {
                MetricType::Unknown => metric.ends_with("_total"),
                kind => kind == MetricType::Counter,
            },
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_counters_and_classic_histograms_are_added_up() {
        let names = "h_bucket h_count h_sum s s_count s_sum a_total gauge_total thread_count";
        let names = names.split(' ').map(str::to_owned).collect();
        let gauge = Metadata {
            kind: MetricType::Gauge,
            help: String::new(),
            unit: String::new(),
        };
        let metadata = [("gauge_total".to_owned(), gauge)].into();
        for (metric, metrics, is_counter) in [
            ("h_sum", "h_bucket h_count h_sum", true),
            ("s", "s s_count s_sum", false),
            ("a_total", "a_total", true),
            ("gauge_total", "gauge_total", false),
            ("thread_count", "thread_count", false),
        ] {
            let family = Family::of(metric, &names, &metadata);
            assert_eq!(
                (&*family.metrics.join(" "), family.is_counter),
                (metrics, is_counter)
            );
        }
    }
}
