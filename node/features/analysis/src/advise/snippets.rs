//! The changes that advice proposes, each with a comment that says where it goes.

use std::collections::BTreeSet;

use quorate_yaml::scalar;

use super::rules::Rules;
use super::run::{NAME, metrics_selector, quoted};
use super::sources::{Monitor, Origin, Sources};

/// The interval of a proposed aggregation rule. The snippet in [`aggregation`] has the same interval as text.
pub(super) const AGGREGATION_MS: i64 = 60_000;
const HOW_TO_ADD: &str = "# Don't repeat a key that is there already. Apply the whole file again.";

/// Returns the snippets that drop a metric, one for each path by which the metric may arrive.
pub(super) fn drop(sources: &Sources, rules: &Rules, metric: &str, origin: &Origin) -> String {
    let regex = scalar(&regex_syntax::escape(metric));
    let rule = |key: &str| format!("  - {key}: [{NAME}]\n    regex: {regex}\n    action: drop");
    let mut parts = Vec::from_iter(deletion_of_rules(rules, metric));
    let mut all: BTreeSet<&String> = origin.jobs.iter().collect();
    all.extend(sources.jobs_like_senders().filter(|_| origin.may_be_pushed));
    let mut jobs = Vec::new();
    let mut monitors = Vec::new();
    for job in all {
        match sources.monitor(job) {
            Some(monitor) => monitors.push(endpoint(&monitor)),
            None => jobs.push(format!("the job {}", quoted(job))),
        }
    }
    if origin.may_be_pushed && !(jobs.is_empty() && monitors.is_empty()) {
        parts.push("# The metric may be scraped, pushed or both, so make all of these changes.".to_owned());
    }
    if !jobs.is_empty() {
        parts.push(format!(
            "# In the tenant's prometheus.yml, add this item at the end of `metric_relabel_configs` of {}.\n\
             {HOW_TO_ADD}\nmetric_relabel_configs:\n{}",
            jobs.join(" and "),
            rule("source_labels")
        ));
    }
    if !monitors.is_empty() {
        parts.push(format!(
            "# In Kubernetes, add this item at the end of `metricRelabelings` of {}.\nmetricRelabelings:\n{}",
            monitors.join(" and "),
            rule("sourceLabels")
        ));
    }
    if origin.may_be_pushed {
        // The new rule has to come last, because only the last rule sees the name under which the metric is stored.
        let location = location_in_cleaning(sources, "`relabel_configs`");
        let caveat = caveat(sources, false);
        parts.push(format!(
            "{location}\n{caveat}relabel_configs:\n{}",
            rule("source_labels")
        ));
    }
    parts.join("\n")
}

fn deletion_of_rules(rules: &Rules, metric: &str) -> Option<String> {
    let recording = rules.recordings.iter().filter(|one| one.metric == metric);
    let mut locations: Vec<&str> = recording.map(|one| one.location.as_str()).collect();
    locations.dedup();
    let metric = quoted(metric);
    let list = locations.join(" and from ");
    (!locations.is_empty())
        .then(|| format!("# Delete the recording rule {metric} from {list}. Apply the rule file again."))
}

/// Returns the snippet that replaces pushed counters with their sums without `labels`.
pub(super) fn aggregation(sources: &Sources, metrics: &[String], labels: &[String]) -> String {
    let selector = scalar(&metrics_selector(metrics));
    let labels = Vec::from_iter(labels.iter().map(|label| scalar(label))).join(", ");
    let location = location_in_cleaning(sources, "`rules` under `aggregation`");
    let caveat = caveat(sources, true);
    format!(
        "{location}\n{caveat}\
         # The sums have one sample a minute, so ranges must be at least 2m. Samples that arrive later than \
         aggregation's `delay` are rejected.\n\
         aggregation:\n  rules:\n    - match: {selector}\n      interval: 1m\n      without: [{labels}]\n      \
         outputs: [total]\n      keep_metric_names: true"
    )
}

/// Returns the snippet that sets the scrape interval of a job. `range` is the range that queries need from then on.
pub(super) fn interval(sources: &Sources, job: &str, interval: &str, range: &str) -> String {
    let (location, key) = match sources.monitor(job) {
        Some(monitor) => (
            format!("In Kubernetes, set this in {}.", endpoint(&monitor)),
            "interval",
        ),
        None => (
            format!(
                "In the tenant's prometheus.yml, set this in the job {}. Apply the whole file again.",
                quoted(job)
            ),
            "scrape_interval",
        ),
    };
    format!("# {location}\n# Ranges in dashboards must then be at least {range}.\n{key}: {interval}")
}

fn endpoint(Monitor { kind, name, endpoint }: &Monitor<'_>) -> String {
    format!(
        "the endpoint with the index {endpoint} of the {kind} {}",
        quoted(name)
    )
}

/// Returns a YAML comment line that warns about scrapes whose series can't be distinguished from pushed series, or an
/// empty string if there are none. `names_jobs` says whether the line names the configured jobs among them. It is false
/// for advice to drop a metric, because that advice has separate snippets for those jobs.
fn caveat(sources: &Sources, names_jobs: bool) -> String {
    let jobs = sources.jobs_like_senders().filter(|_| names_jobs);
    let mut scrapers: Vec<String> = jobs.map(|job| format!("the job {}", quoted(job))).collect();
    if sources
        .jobs
        .iter()
        .any(|job| sources.monitor(&job.name).is_some())
    {
        scrapers.push("a monitor with honorLabels".to_owned());
    }
    if scrapers.is_empty() {
        return String::new();
    }
    format!(
        "# This has no effect if the series are scraped with their own timestamps by {}.\n",
        scrapers.join(" or ")
    )
}

/// Returns the comment that says where an item of `list` belongs in the cleaning file.
fn location_in_cleaning(sources: &Sources, list: &str) -> String {
    let first = if sources.cleaning.is_list() {
        "# The cleaning file is a plain list. First move that list to `rules` under `aggregation`.\n"
    } else {
        ""
    };
    format!("{first}# In the tenant's cleaning file, add this item at the end of {list}.\n{HOW_TO_ADD}")
}

#[cfg(test)]
mod tests {
    use quorate_clean::Cleaning;
    use quorate_yaml::Node;

    use super::*;

    fn cleaned_by(file: &str) -> Sources {
        let mut sources = Sources::default();
        sources.cleaning = Cleaning::read(file).unwrap();
        sources
    }

    fn drop_of_pushed(sources: &Sources, metric: &str) -> String {
        let pushed = Origin {
            may_be_pushed: true,
            ..Origin::default()
        };
        drop(sources, &Rules::default(), metric, &pushed)
    }

    #[test]
    fn snippets_change_only_the_metric_that_they_name() {
        let odd = "a.b\n# 'x': \"|c-~&é";
        let sources = Sources::default();
        let named = |name: &str| format!(r#"{{__name__={},"k, y"="1"}}"#, quoted(name));
        let dropping = Cleaning::read(&drop_of_pushed(&sources, odd)).unwrap();
        assert_eq!(dropping.explain(&named(odd)).unwrap(), ["is dropped"]);
        let summing = Cleaning::read(&aggregation(&sources, &[odd.into()], &["k, y".into()])).unwrap();
        let summed = summing.explain(&named(odd)).unwrap();
        assert!(summed.len() == 1 && summed[0].starts_with("counts in") && !summed[0].contains("k, y"));
        for other in ["c", &odd.replace('.', "x")] {
            for cleaning in [&dropping, &summing] {
                assert!(cleaning.explain(&named(other)).unwrap()[0].starts_with("is stored"));
            }
        }
    }

    #[test]
    fn a_snippet_says_where_its_item_goes_and_works_there() {
        let renaming = "relabel_configs:\n  - {source_labels: [__name__], regex: old, target_label: __name__, replacement: m}\n";
        let snippet = drop_of_pushed(&cleaned_by(renaming), "m");
        let (comment, item) = snippet.split_once("relabel_configs:\n").unwrap();
        assert!(comment.contains("at the end of `relabel_configs`") && !comment.contains("plain list"));
        let merged = Cleaning::read(&format!("{renaming}{item}")).unwrap();
        assert_eq!(merged.explain("old").unwrap(), ["is dropped"]);

        let listing = cleaned_by("- {match: other, interval: 1m, outputs: [total]}");
        assert!(drop_of_pushed(&listing, "m").contains("plain list"));
    }

    #[test]
    fn the_job_of_a_monitor_is_changed_in_kubernetes() {
        let config = Node::parse("scrape_configs: [{job_name: podMonitor/copied/web/0}]").unwrap();
        let sources = Sources::of_jobs(&config, Vec::new());
        for (job, expected) in [
            (
                "serviceMonitor/shop/web/1",
                [
                    "index 1 of the ServiceMonitor \"shop/web\"",
                    "sourceLabels",
                    "\ninterval",
                ],
            ),
            (
                "podMonitor/copied/web/0",
                ["prometheus.yml", "source_labels", "\nscrape_interval"],
            ),
        ] {
            let origin = Origin {
                jobs: [job.to_owned()].into(),
                ..Origin::default()
            };
            let both = drop(&sources, &Rules::default(), "m", &origin) + &interval(&sources, job, "1m", "4m");
            assert!(expected.iter().all(|part| both.contains(part)), "{both}");
        }
    }
}
