//! Finds out where the series of a metric come from.
//!
//! Cleaning applies only to pushed samples, and `metric_relabel_configs` only to scraped samples. Neither applies to
//! samples that the cluster computes itself. Labels alone don't distinguish these sources, but timestamps do: a target,
//! a rule group and an aggregation rule each write at fixed times.

use std::collections::{BTreeMap, BTreeSet};

use quorate_alerting::rules::slo;
use quorate_api::{ApiError, RawSeries};
use quorate_backend::Apis;
use quorate_clean::Cleaning;
use quorate_proto::v1::ScrapeJob;
use quorate_proto::{DEFAULT_TENANT, ErrorCode};
use quorate_runtime::off_worker;
use quorate_series::Labels;
use quorate_yaml::{Node, Value};

use super::rules::Rules;
use super::run::{AdviceRun, Cycle, HOUR_MS, NAME, selector};

/// Metrics of scrapes and of alerts. Monitoring itself depends on them.
const BUILT_IN: [&str; 3] = ["up", "ALERTS", "ALERTS_FOR_STATE"];
const BUILT_IN_PREFIXES: [&str; 3] = ["scrape_", "traces_spanmetrics_", "traces_service_graph_"];
/// For each kind of monitor, the prefix of its job names and its Kubernetes kind.
const MONITORS: [(&str, &str); 2] = [("serviceMonitor", "ServiceMonitor"), ("podMonitor", "PodMonitor")];

#[derive(Default)]
pub(super) struct Sources {
    pub jobs: Vec<ScrapeJob>,
    pub cleaning: Cleaning,
    /// The jobs of the tenant's scrape configuration. The value says whether a job's series may end up with a different
    /// `job` label.
    configured: BTreeMap<String, bool>,
    /// The targets, keyed by the value of their `job` label.
    targets: BTreeMap<String, Targets>,
    /// The jobs whose series may lose the labels of their target, and so can be recognized only by their timestamps.
    /// The keys are the scrape interval and the phase (the offset within the interval) of the jobs' targets.
    disguised: BTreeMap<i64, BTreeMap<i64, BTreeSet<String>>>,
    /// The nodes' own metrics.
    own: BTreeSet<String>,
    /// The times at which the rules write each recorded metric.
    recorded: BTreeMap<String, Vec<Cycle>>,
}

/// The targets that share the same value of the label `job`.
#[derive(Default)]
struct Targets {
    jobs: BTreeSet<String>,
    /// For each instance, the job name of each of its targets, with the target's cycle if it has been scraped.
    by_instance: BTreeMap<String, Vec<(String, Option<Cycle>)>>,
}

/// Where a metric's series come from. Only the series that still receive samples count.
#[derive(Debug, Default)]
pub(super) struct Origin {
    /// The number of series that still arrive.
    pub series: usize,
    /// The labels of the first series.
    pub first: Option<Labels>,
    /// The scrape jobs that may produce any of the series.
    pub jobs: BTreeSet<String>,
    /// Whether any series has samples that no known scrape or rule explains.
    pub may_be_pushed: bool,
    /// Whether any series may be a result of aggregation, to which no `relabel_configs` apply.
    pub may_be_aggregate: bool,
    pub has_native_histograms: bool,
}

/// The Kubernetes object from which a job comes.
pub(super) struct Monitor<'a> {
    pub kind: &'static str,
    /// `NAMESPACE/NAME`.
    pub name: &'a str,
    /// The index of the job's endpoint.
    pub endpoint: &'a str,
}

impl Sources {
    pub(super) async fn read(run: &AdviceRun<'_>, apis: &Apis, rules: &Rules) -> Result<Sources, ApiError> {
        let tenant = &*run.caller.tenant;
        let unreadable =
            |what| ApiError::new(ErrorCode::Internal, format!("this node can't read the {what}"));
        let file = apis.cleaning.describe(tenant)?.yaml;
        let cleaning = if file.is_empty() {
            Cleaning::default()
        } else {
            off_worker(true, || Cleaning::read(&file)).map_err(|_| unreadable("cleaning file"))?
        };
        let mut own = BTreeSet::new();
        if tenant == DEFAULT_TENANT {
            let of_nodes = vec![selector(&[("job", "quorate")])];
            own = run.values(NAME, of_nodes, run.now_ms - HOUR_MS).await?;
        }
        let mut recorded: BTreeMap<String, Vec<Cycle>> = BTreeMap::new();
        for recording in &rules.recordings {
            recorded
                .entry(recording.metric.clone())
                .or_default()
                .extend(recording.cycle);
        }
        let config = apis.scrape.config(tenant)?;
        let jobs = apis.scrape.targets(tenant).await.jobs;
        let scraped = off_worker(true, || Some(Sources::of_jobs(&Node::parse(&config).ok()?, jobs)));
        Ok(Sources {
            cleaning,
            own,
            recorded,
            ..scraped.ok_or_else(|| unreadable("scrape configuration"))?
        })
    }

    pub(super) fn of_jobs(config: &Node, jobs: Vec<ScrapeJob>) -> Sources {
        let mut sources = Sources::default();
        let mut plain = BTreeSet::new();
        for job in items(config, "scrape_configs") {
            let name = text(job, "job_name").unwrap_or_default();
            let rules = items(job, "metric_relabel_configs");
            let sets_job = rules.iter().any(|rule| text(rule, "target_label") == Some("job"));
            let honors = job
                .get("honor_labels")
                .and_then(Node::scalar)
                .is_some_and(|value| value != "false");
            sources.configured.insert(name.to_owned(), honors || sets_job);
            plain.extend((!honors && rules.is_empty()).then_some(name));
        }
        for job in &jobs {
            // The settings of monitors are not known here, so any of their jobs may change the labels of its targets.
            let may_disguise = !plain.contains(job.name.as_str());
            for target in &job.targets {
                let label = |name: &str| target.labels.get(name).cloned().unwrap_or_default();
                let cycle = target
                    .last
                    .as_ref()
                    .map(|last| Cycle::new(target.interval_ms, last.time_ms));
                let targets = sources.targets.entry(label("job")).or_default();
                targets.jobs.insert(job.name.clone());
                let of_instance = targets.by_instance.entry(label("instance")).or_default();
                of_instance.push((job.name.clone(), cycle));
                if let Some(cycle) = cycle.filter(|_| may_disguise) {
                    let phases = sources.disguised.entry(cycle.interval_ms).or_default();
                    phases.entry(cycle.phase_ms).or_default().insert(job.name.clone());
                }
            }
        }
        Sources { jobs, ..sources }
    }

    /// Whether the cluster makes a metric itself, other than by a recording rule or by aggregation.
    pub(super) fn is_built_in(&self, metric: &str) -> bool {
        BUILT_IN.contains(&metric)
            || BUILT_IN_PREFIXES.iter().any(|prefix| metric.starts_with(prefix))
            || slo::series::is_generated(metric)
            || self.own.contains(metric)
    }

    pub(super) fn is_recorded(&self, metric: &str) -> bool {
        self.recorded.contains_key(metric)
    }

    /// Whether an aggregation rule may read the metric. If so, changing the metric could end the rule's results, or
    /// make them count samples twice. The stored series don't show this, because the inputs of aggregation aren't
    /// stored.
    pub(super) fn may_be_aggregated(&self, metric: &str) -> bool {
        self.cleaning.may_aggregate(metric)
    }

    /// Whether a new aggregation rule would replace the series of `origin`. Otherwise those series would still be
    /// stored, and the rule would only add its results.
    pub(super) fn can_aggregate(&self, origin: &Origin) -> bool {
        origin.jobs.is_empty() && !origin.has_native_histograms && self.cleaning.keeps_input() != Some(true)
    }

    pub(super) fn monitor<'a>(&self, job: &'a str) -> Option<Monitor<'a>> {
        let (prefix, rest) = job
            .split_once('/')
            .filter(|_| !self.configured.contains_key(job))?;
        let (_, kind) = MONITORS.into_iter().find(|(known, _)| *known == prefix)?;
        let (name, endpoint) = rest.rsplit_once('/')?;
        Some(Monitor { kind, name, endpoint })
    }

    /// Returns the configured jobs whose series look like pushed series if the target exposes its own timestamps, as a
    /// federation endpoint does.
    pub(super) fn jobs_like_senders(&self) -> impl Iterator<Item = &String> {
        self.configured
            .iter()
            .filter(|(_, renames)| **renames)
            .map(|(name, _)| name)
    }

    /// Adds a series with its latest samples to `origin`. Returns `false` if the series has no samples or has just
    /// ended. A series has just ended if it was pushed, and the cleaning file now drops the series or one of its
    /// labels.
    pub(super) fn note(&self, origin: &mut Origin, series: &RawSeries) -> bool {
        let label = |name| series.labels.get(name).unwrap_or_default();
        let times_ms = &series.samples.timestamps;
        let Some(&newest_ms) = times_ms.last() else {
            return false;
        };
        let recorded = self.recorded.get(label(NAME)).into_iter().flatten();
        let of_job = self.targets.get(label("job"));
        let own = of_job.and_then(|targets| targets.by_instance.get(label("instance")));
        let scraped = own.into_iter().flatten().filter_map(|(_, cycle)| cycle.as_ref());
        let is_explained = |time_ms: &&i64| {
            recorded
                .clone()
                .chain(scraped.clone())
                .any(|cycle| cycle.has(**time_ms))
        };
        // Samples from before the first scrape or evaluation are ignored. They come from a sender that the scrape or
        // rule has replaced.
        let mut since_first = times_ms
            .iter()
            .skip_while(|time_ms| !is_explained(time_ms))
            .peekable();
        let is_explained = since_first.peek().is_some() && since_first.all(|time_ms| is_explained(&time_ms));

        let mut jobs: Vec<&String> = Vec::new();
        if !is_explained || !recorded.clone().any(|cycle| cycle.has(newest_ms)) {
            jobs.extend(own.into_iter().flatten().map(|(job, _)| job));
        }
        if !is_explained {
            // If the series matches no current target, all jobs with its `job` label count, because its target may have
            // been replaced by another target of the same job.
            jobs.extend(
                of_job
                    .filter(|_| own.is_none())
                    .into_iter()
                    .flat_map(|targets| &targets.jobs),
            );
            for (interval_ms, phases) in &self.disguised {
                jobs.extend(
                    phases
                        .get(&newest_ms.rem_euclid(*interval_ms))
                        .into_iter()
                        .flatten(),
                );
            }
            let is_pushed = !self.cleaning.removes(&series.labels);
            if !is_pushed && jobs.is_empty() {
                return false;
            }
            origin.may_be_pushed |= is_pushed;
            origin.may_be_aggregate |= self.cleaning.may_be_result(label(NAME), newest_ms);
        }
        for job in jobs {
            if !origin.jobs.contains(job) {
                origin.jobs.insert(job.clone());
            }
        }
        origin.has_native_histograms |= !series.samples.histograms.is_empty();
        origin.first.get_or_insert_with(|| series.labels.clone());
        origin.series += 1;
        true
    }
}

fn text<'a>(node: &'a Node, name: &str) -> Option<&'a str> {
    node.get(name)?.text()
}

fn items<'a>(node: &'a Node, name: &str) -> &'a [Node] {
    match node.get(name).map(|list| &list.value) {
        Some(Value::Sequence(items)) => items,
        _ => &[],
    }
}

#[cfg(test)]
mod tests {
    use quorate_proto::v1::{LastScrape, ScrapeTarget};
    use quorate_series::SampleColumns;

    use super::*;

    /// A job whose target is scraped at `phase_ms` past every second.
    fn job(name: &str, label: &str, phase_ms: i64) -> ScrapeJob {
        let target = ScrapeTarget {
            labels: [("job".into(), label.into()), ("instance".into(), "a".into())].into(),
            interval_ms: 1_000,
            last: Some(LastScrape {
                time_ms: 9_000 + phase_ms,
                ..LastScrape::default()
            }),
            ..ScrapeTarget::default()
        };
        ScrapeJob {
            name: name.into(),
            targets: vec![target],
            ..ScrapeJob::default()
        }
    }

    fn origin(sources: &Sources, [name, job, instance]: [&str; 3], times_ms: &[i64]) -> String {
        let mut series = RawSeries {
            labels: Labels::from_pairs([(NAME, name), ("instance", instance), ("job", job)]).unwrap(),
            samples: SampleColumns::new(),
        };
        times_ms
            .iter()
            .for_each(|time_ms| series.samples.push(*time_ms, 1.0));
        let mut origin = Origin::default();
        let has_ended = !sources.note(&mut origin, &series);
        let flags = [
            ("pushed", origin.may_be_pushed),
            ("aggregate", origin.may_be_aggregate),
            ("ended", has_ended),
        ];
        let flags = flags
            .into_iter()
            .filter(|(_, is_set)| *is_set)
            .map(|(flag, _)| flag);
        Vec::from_iter(origin.jobs.iter().map(String::as_str).chain(flags)).join(" ")
    }

    #[test]
    fn labels_and_times_tell_where_a_series_comes_from() {
        let config =
            "scrape_configs: [{job_name: pods, honor_labels: no}, {job_name: gateway, honor_labels: yes}]";
        let jobs = vec![
            job("pods", "api", 1),
            job("gateway", "gateway", 2),
            job("podMonitor/n/m/0", "m", 3),
        ];
        let cleaning = "relabel_configs: [{action: drop_metrics, regex: dropped}]\n\
                        aggregation: {rules: [{match: x, interval: 1m, outputs: [total]}]}";
        let sources = Sources {
            cleaning: Cleaning::read(cleaning).unwrap(),
            recorded: [("r".to_owned(), vec![Cycle::new(1_000, 4)])].into(),
            ..Sources::of_jobs(&Node::parse(config).unwrap(), jobs)
        };
        for (labels, times_ms, expected) in [
            (["m", "api", "a"], &[500, 1_001, 2_001][..], "pods"),
            (["m", "api", "a"], &[1_001, 1_500, 2_001], "pods pushed"),
            (["m", "api", "a"], &[500], "pods pushed"),
            (["m", "api", "b"], &[1_001], "pods pushed"),
            (["m", "batch", "a"], &[1_001], "pushed"),
            (["m", "batch", "a"], &[1_002], "gateway pushed"),
            (["m", "batch", "a"], &[1_003], "podMonitor/n/m/0 pushed"),
            (["r", "api", "a"], &[1_004], ""),
            (["r", "batch", "a"], &[500], "pushed"),
            (["dropped", "batch", "a"], &[500], "ended"),
            (["dropped", "api", "a"], &[1_001], "pods"),
            (["x:1m_total", "batch", "a"], &[60_000], "pushed aggregate"),
            (["job:x:rate", "batch", "a"], &[60_000], "pushed"),
        ] {
            assert_eq!(
                origin(&sources, labels, times_ms),
                expected,
                "{labels:?} {times_ms:?}"
            );
        }
        assert!(sources.jobs_like_senders().eq(["gateway"]));
    }

    fn cleaned_by(file: &str) -> Sources {
        Sources {
            cleaning: Cleaning::read(file).unwrap(),
            ..Sources::default()
        }
    }

    #[test]
    fn only_the_name_rules_out_that_a_metric_is_aggregated() {
        for (matching, expected) in [
            (r#"match: 'm{env="prod"}',"#, [true, false]),
            (r#"match: '{__name__=~"m|n",__name__!="m"}',"#, [false, true]),
            ("match: [other, n],", [false, true]),
            (r#"match: '{env="prod"}',"#, [true, true]),
            ("", [true, true]),
        ] {
            let sources = cleaned_by(&format!("- {{{matching} interval: 1m, outputs: [total]}}"));
            let found = ["m", "n"].map(|metric| sources.may_be_aggregated(metric));
            assert_eq!(found, expected, "{matching}");
        }
        assert!(!Sources::default().may_be_aggregated("m"));
    }

    #[test]
    fn a_relabeled_result_of_aggregation_may_have_any_name() {
        let rule = "{match: x, interval: 1m, outputs: [total], output_relabel_configs: [{target_label: __name__, replacement: m}]}";
        let sources = cleaned_by(&format!("aggregation: {{keep_input: true, rules: [{rule}]}}"));
        assert_eq!(origin(&sources, ["m", "j", "a"], &[120_000]), "pushed aggregate");
        assert_eq!(origin(&sources, ["m", "j", "a"], &[120_001]), "pushed");
        assert!(!sources.can_aggregate(&Origin::default()));
    }
}
