//! The labels under which an exposed series is stored: target labels, relabeling, and the limits on labels.

use std::borrow::Cow;

use quorate_ingest::ExpositionError;
use quorate_series::{Labels, LabelsBuilder};

use super::Sampler;
use crate::error::ScrapeError;
use crate::target::NAME;

/// Label names and values, as the target exposes them.
pub(super) type ExposedLabels<'a> = Vec<(Cow<'a, str>, Cow<'a, str>)>;

impl Sampler {
    /// Returns the labels under which an exposed series is stored, or `None` if it is dropped.
    pub(super) fn labels_of(&self, exposed: &ExposedLabels<'_>) -> Result<Option<Labels>, ExpositionError> {
        let mut labels = LabelsBuilder::new();
        for (name, value) in exposed {
            labels.set(name, value);
        }
        let mut displaced = Vec::new();
        for (name, value) in &self.target.labels {
            match labels.get(name) {
                Some(_) if self.job.honor_labels => continue,
                Some(own) => displaced.push((name.to_owned(), own.to_owned())),
                None => {}
            }
            labels.set(name, value);
        }
        displaced.sort_by_key(|(name, _)| name.len());
        for (mut name, value) in displaced {
            while labels.get(&name).is_some() {
                name.insert_str(0, "exported_");
            }
            labels.set(&name, &value);
        }
        if self.job.honor_labels {
            // Remove the labels that were exposed with an empty value. A Pushgateway or a federation uses `instance=""`
            // to say that a series has no instance.
            for (name, _) in exposed.iter().filter(|(_, value)| value.is_empty()) {
                labels.del(name);
            }
        }
        let is_kept = self.job.metric_relabelling.apply(&mut labels);
        let own = labels.build();
        if !is_kept || own.is_empty() {
            return Ok(None);
        }
        let all = self.target.with_external_labels(own.clone());
        // Drop the series if it would overwrite one of the scraper's own series about the target, such as `up`.
        if self.report.contains(&all) {
            return Ok(None);
        }
        // The limits are checked without the external labels, because Prometheus adds those only when it sends samples.
        self.check(&own).map_err(refused)?;
        Ok(Some(all))
    }

    fn check(&self, labels: &Labels) -> Result<(), ScrapeError> {
        let settings = &self.job.settings;
        let metric = labels.get(NAME).ok_or(ScrapeError::NoMetricName)?;
        let within = |key: &'static str, limit: Option<usize>, found: usize| match limit {
            Some(limit) if found > limit => Err(ScrapeError::LabelLimit {
                key,
                metric: metric.to_owned(),
                found,
                limit,
            }),
            _ => Ok(()),
        };
        within("label_limit", settings.label_limit, labels.len())?;
        for (name, value) in labels {
            within(
                "label_name_length_limit",
                settings.label_name_length_limit,
                name.len(),
            )?;
            within(
                "label_value_length_limit",
                settings.label_value_length_limit,
                value.len(),
            )?;
        }
        let is_legacy = |name: &str, signs: &str| {
            !name.starts_with(|first: char| first.is_ascii_digit())
                && name
                    .chars()
                    .all(|it| it.is_ascii_alphanumeric() || signs.contains(it))
        };
        if settings.has_legacy_names()
            && !(is_legacy(metric, "_:") && labels.iter().all(|(name, _)| is_legacy(name, "_")))
        {
            return Err(ScrapeError::NotLegacyName {
                metric: metric.to_owned(),
            });
        }
        Ok(())
    }
}

/// Converts an error into an error that stops the parser. The parser passes the message on.
pub(super) fn refused(error: ScrapeError) -> ExpositionError {
    ExpositionError::Refused(error.to_string())
}
