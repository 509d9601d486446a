//! Which metrics make up a family in OpenMetrics, where the series of one stand together below what describes them.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use quorate_client::MetricMetadata;
use quorate_ingest::METRIC_TYPES;

/// Positions in [`METRIC_TYPES`].
const UNKNOWN: i32 = 0;
const COUNTER: i32 = 1;
const INFO: i32 = 6;

/// The endings of series' names, by type.
const SUFFIXES: [&[&str]; 8] = [
    &[],
    &["_total", "_created"],
    &[],
    &["_bucket", "_count", "_sum", "_created"],
    &["_bucket", "_gcount", "_gsum"],
    &["_count", "_sum", "_created"],
    &["_info"],
    &[],
];

/// A family of metrics.
#[derive(Debug, Clone, Default, PartialEq)]
pub(super) struct Family {
    /// The name in OpenMetrics: that of a counter is without `_total`.
    pub(super) name: String,
    /// What it is, if anything is known.
    pub(super) about: Option<MetricMetadata>,
    /// Its metrics, by their own names.
    pub(super) metrics: Vec<String>,
}

impl Family {
    /// The name of its type.
    pub(super) fn type_name(&self) -> Option<&'static str> {
        let about = self.about.as_ref()?;
        let position = usize::try_from(about.r#type).ok()?;
        METRIC_TYPES.get(position).copied()
    }

    /// Whether OpenMetrics allows exemplars at the series of this metric.
    pub(super) fn has_exemplars(&self, metric: &str) -> bool {
        match self.type_name() {
            Some("counter") => metric.ends_with("_total"),
            Some("histogram" | "gaugehistogram") => metric.ends_with("_bucket"),
            _ => false,
        }
    }
}

/// By the name of the family.
pub(super) fn by_name(metadata: Vec<MetricMetadata>) -> HashMap<String, MetricMetadata> {
    let named = |about: MetricMetadata| (about.metric_family_name.clone(), about);
    metadata.into_iter().map(named).collect()
}

/// Puts metrics together, in order of the families' names.
pub(super) fn group(metrics: &[String], metadata: Vec<MetricMetadata>) -> Vec<Family> {
    let known = by_name(metadata);
    let names: BTreeSet<&str> = metrics.iter().map(String::as_str).collect();
    let mut families: BTreeMap<String, Family> = BTreeMap::new();
    for metric in metrics {
        let (name, about) = place(metric, &known, &names);
        let family = families.entry(name.clone()).or_insert_with(|| Family {
            name,
            about,
            metrics: Vec::new(),
        });
        family.metrics.push(metric.clone());
    }
    families.into_values().collect()
}

/// The family of a metric: its name, and what is known of it.
fn place(
    metric: &str,
    known: &HashMap<String, MetricMetadata>,
    names: &BTreeSet<&str>,
) -> (String, Option<MetricMetadata>) {
    let Some(about) = described(metric, known) else {
        return (metric.to_owned(), None);
    };
    let described = about.metric_family_name.as_str();
    let suffix = match about.r#type {
        COUNTER => "_total",
        INFO => "_info",
        _ => return (described.to_owned(), Some(about.clone())),
    };
    let name = described.strip_suffix(suffix).unwrap_or(described);
    // A counter has to end so, and two families can't have one name.
    if !name.is_empty() && metric != name && !names.contains(name) {
        return (name.to_owned(), Some(about.clone()));
    }
    let unknown = MetricMetadata {
        r#type: UNKNOWN,
        ..about.clone()
    };
    (metric.to_owned(), Some(unknown))
}

/// What is known of a metric, under its own name or that of its family.
pub(super) fn described<'a>(
    metric: &str,
    known: &'a HashMap<String, MetricMetadata>,
) -> Option<&'a MetricMetadata> {
    if let Some(about) = known.get(metric) {
        return Some(about);
    }
    (COUNTER..).zip(&SUFFIXES[1..]).find_map(|(kind, suffixes)| {
        let family = suffixes.iter().find_map(|suffix| metric.strip_suffix(suffix))?;
        let of_kind = |about: &&MetricMetadata| about.r#type == kind;
        let total = || known.get(&format!("{family}_total")).filter(of_kind);
        known.get(family).filter(of_kind).or_else(total)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn metrics_stand_with_their_family() {
        let about = |name: &str, kind| MetricMetadata {
            metric_family_name: name.into(),
            r#type: kind,
            ..MetricMetadata::default()
        };
        let metadata = vec![
            about("requests_total", 1),
            about("scraped", 1),
            about("legacy", 1),
            about("both_total", 1),
            about("took", 3),
            about("quantiles", 5),
            about("build_info", 6),
            about("temperature", 2),
        ];
        let mut metrics: Vec<String> = [
            "requests_total",
            "requests_created",
            "scraped_total",
            "legacy",
            "both",
            "both_total",
            "took_bucket",
            "took_bytes",
            "took_count",
            "took_sum",
            "quantiles",
            "quantiles_sum",
            "quantiles_bucket",
            "build_info",
            "temperature",
            "temperature_sum",
        ]
        .map(str::to_owned)
        .to_vec();
        metrics.sort();
        let found: Vec<String> = group(&metrics, metadata)
            .iter()
            .map(|family| {
                let kind = family.type_name().unwrap_or("-");
                format!("{} {kind}: {}", family.name, family.metrics.join(" "))
            })
            .collect();
        assert_eq!(
            found,
            [
                "both -: both",
                "both_total unknown: both_total",
                "build info: build_info",
                "legacy unknown: legacy",
                "quantiles summary: quantiles quantiles_sum",
                "quantiles_bucket -: quantiles_bucket",
                "requests counter: requests_created requests_total",
                "scraped counter: scraped_total",
                "temperature gauge: temperature",
                "temperature_sum -: temperature_sum",
                "took histogram: took_bucket took_count took_sum",
                "took_bytes -: took_bytes",
            ]
        );
    }
}
