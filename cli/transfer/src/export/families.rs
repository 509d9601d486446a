//! Groups metrics into OpenMetrics families, whose series must be written together below their metadata.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use quorate_client::MetricMetadata;
use quorate_ingest::METRIC_TYPES;

/// Indexes into [`METRIC_TYPES`].
const UNKNOWN: i32 = 0;
const COUNTER: i32 = 1;
const INFO: i32 = 6;

/// The suffixes of series names, by metric type.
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
    /// The family's name in OpenMetrics. The name of a counter lacks `_total`.
    pub(super) name: String,
    /// The family's metadata, if there is any.
    pub(super) meta: Option<MetricMetadata>,
    /// The names of the family's metrics.
    pub(super) metrics: Vec<String>,
}

impl Family {
    /// Returns the name of the family's type.
    pub(super) fn type_name(&self) -> Option<&'static str> {
        let meta = self.meta.as_ref()?;
        let position = usize::try_from(meta.r#type).ok()?;
        METRIC_TYPES.get(position).copied()
    }

    /// Whether OpenMetrics allows the series of this metric to have exemplars.
    pub(super) fn has_exemplars(&self, metric: &str) -> bool {
        match self.type_name() {
            Some("counter") => metric.ends_with("_total"),
            Some("histogram" | "gaugehistogram") => metric.ends_with("_bucket"),
            _ => false,
        }
    }
}

/// Indexes metadata by family name.
pub(super) fn by_name(metadata: Vec<MetricMetadata>) -> HashMap<String, MetricMetadata> {
    let named = |meta: MetricMetadata| (meta.metric_family_name.clone(), meta);
    metadata.into_iter().map(named).collect()
}

/// Groups metrics into families, sorted by name.
pub(super) fn group(metrics: &[String], metadata: Vec<MetricMetadata>) -> Vec<Family> {
    let known = by_name(metadata);
    let names: BTreeSet<&str> = metrics.iter().map(String::as_str).collect();
    let mut families: BTreeMap<String, Family> = BTreeMap::new();
    for metric in metrics {
        let (name, meta) = family_of(metric, &known, &names);
        let family = families.entry(name.clone()).or_insert_with(|| Family {
            name,
            meta,
            metrics: Vec::new(),
        });
        family.metrics.push(metric.clone());
    }
    families.into_values().collect()
}

/// The name and metadata of a metric's family.
fn family_of(
    metric: &str,
    known: &HashMap<String, MetricMetadata>,
    names: &BTreeSet<&str>,
) -> (String, Option<MetricMetadata>) {
    let Some(meta) = described(metric, known) else {
        return (metric.to_owned(), None);
    };
    let described = meta.metric_family_name.as_str();
    let suffix = match meta.r#type {
        COUNTER => "_total",
        INFO => "_info",
        _ => return (described.to_owned(), Some(meta.clone())),
    };
    let name = described.strip_suffix(suffix).unwrap_or(described);
    // A counter or an info metric keeps its type only if its name has the type's suffix, and no other metric has the
    // name of its family. Otherwise it becomes a family of its own, with the type `unknown`.
    if !name.is_empty() && metric != name && !names.contains(name) {
        return (name.to_owned(), Some(meta.clone()));
    }
    let unknown = MetricMetadata {
        r#type: UNKNOWN,
        ..meta.clone()
    };
    (metric.to_owned(), Some(unknown))
}

/// The metadata of a metric, found under its own name or its family's.
pub(super) fn described<'a>(
    metric: &str,
    known: &'a HashMap<String, MetricMetadata>,
) -> Option<&'a MetricMetadata> {
    if let Some(meta) = known.get(metric) {
        return Some(meta);
    }
    (COUNTER..).zip(&SUFFIXES[1..]).find_map(|(kind, suffixes)| {
        let family = suffixes.iter().find_map(|suffix| metric.strip_suffix(suffix))?;
        let of_kind = |meta: &&MetricMetadata| meta.r#type == kind;
        let total = || known.get(&format!("{family}_total")).filter(of_kind);
        known.get(family).filter(of_kind).or_else(total)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn metrics_stand_with_their_family() {
        let meta = |name: &str, kind| MetricMetadata {
            metric_family_name: name.into(),
            r#type: kind,
            ..MetricMetadata::default()
        };
        let metadata = vec![
            meta("requests_total", 1),
            meta("scraped", 1),
            meta("legacy", 1),
            meta("both_total", 1),
            meta("took", 3),
            meta("quantiles", 5),
            meta("build_info", 6),
            meta("temperature", 2),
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
