//! Collects metric metadata from the HELP, TYPE and UNIT lines of a text, and stores it.

use std::collections::BTreeMap;

use quorate_client::{Client, MetricMetadata};
use quorate_ingest::{MetadataField, TextDescription};

/// The maximum number of families in one request.
const REQUEST_FAMILIES: usize = 1_000;

/// The metric types whose series names add a suffix to the family name, which are counter and info. Each pair has the
/// number of the type and the suffix.
const SUFFIXED: [(i32, &str); 2] = [(1, "_total"), (6, "_info")];

/// Metadata by metric name.
#[derive(Debug, Default)]
pub struct Families {
    /// The family whose metadata lines are being read. It is complete when its first sample or the next family follows.
    current: Option<MetricMetadata>,
    complete: BTreeMap<String, MetricMetadata>,
}

impl Families {
    /// Adds one line of metadata.
    pub fn add(&mut self, description: TextDescription<'_>) {
        if self
            .current
            .as_ref()
            .is_some_and(|current| current.metric_family_name != description.family)
        {
            self.complete();
        }
        let current = self.current.get_or_insert_with(|| MetricMetadata {
            metric_family_name: description.family.into_owned(),
            ..MetricMetadata::default()
        });
        match description.says {
            MetadataField::Help(help) => current.help = help.into_owned(),
            MetadataField::Type(kind) => current.r#type = kind,
            MetadataField::Unit(unit) => current.unit = unit.into_owned(),
        }
    }

    /// Records the metric name of a sample, which completes the current family. A counter or info family takes the name
    /// of its series, including the suffix. For example, the OpenMetrics counter `requests` becomes `requests_total`,
    /// because clients look its metadata up under the name of the series.
    pub fn sample(&mut self, metric: &str) {
        let Some(current) = &mut self.current else {
            return;
        };
        let family = &current.metric_family_name;
        let is_series = |(kind, suffix): &(i32, &str)| {
            *kind == current.r#type && metric.strip_suffix(suffix) == Some(family.as_str())
        };
        if SUFFIXED.iter().any(is_series) {
            metric.clone_into(&mut current.metric_family_name);
        }
        self.complete();
    }

    fn complete(&mut self) {
        if let Some(current) = self.current.take() {
            self.complete.insert(current.metric_family_name.clone(), current);
        }
    }

    /// Returns the number of complete families.
    pub(crate) fn len(&self) -> usize {
        self.complete.len()
    }

    /// Stores and clears the complete families. If `at_end` is set, the current family is stored too.
    pub async fn store(&mut self, client: &Client, at_end: bool) -> anyhow::Result<()> {
        if at_end {
            self.complete();
        }
        let complete: Vec<MetricMetadata> = std::mem::take(&mut self.complete).into_values().collect();
        for part in complete.chunks(REQUEST_FAMILIES) {
            client.describe(part.to_vec()).await?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn families_have_the_names_by_which_one_asks() {
        let mut families = Families::default();
        let says = |family: &'static str, says| TextDescription {
            family: family.into(),
            says,
        };
        for (family, kind, first_sample) in [
            ("requests", 1, Some("requests_total")),
            ("legacy_total", 1, Some("legacy_total")),
            ("build", 6, Some("build_info")),
            ("took_seconds", 3, Some("took_seconds_bucket")),
            ("temperature", 2, Some("temperature")),
            ("silent", 1, None),
        ] {
            families.add(says(family, MetadataField::Type(kind)));
            families.add(says(
                family,
                MetadataField::Help(format!("About {family}.").into()),
            ));
            if let Some(metric) = first_sample {
                families.sample(metric);
                families.sample("unrelated");
            }
        }
        families.complete();
        let found: Vec<_> = families
            .complete
            .values()
            .map(|found| {
                (
                    found.metric_family_name.as_str(),
                    found.r#type,
                    found.help.as_str(),
                )
            })
            .collect();
        assert_eq!(
            found,
            [
                ("build_info", 6, "About build."),
                ("legacy_total", 1, "About legacy_total."),
                ("requests_total", 1, "About requests."),
                ("silent", 1, "About silent."),
                ("temperature", 2, "About temperature."),
                ("took_seconds", 3, "About took_seconds."),
            ]
        );
    }
}
