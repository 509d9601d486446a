//! The metrics of one collection, and stale markers for the series that disappeared since the previous collection.

use std::collections::BTreeMap;

use quorate_client::Series;
use quorate_scrape::Requests;
use quorate_series::{LabelsBuilder, STALE_NAN_BITS};

/// The identity of a series: its metric name and labels.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct SeriesName {
    pub(super) metric: String,
    pub(super) labels: Vec<(&'static str, String)>,
}

/// The metrics of one target, with one value for each series.
#[derive(Debug, Clone, Default, PartialEq)]
pub(super) struct Points(BTreeMap<SeriesName, f64>);

impl Points {
    /// Adds a metric without labels.
    pub(super) fn plain(&mut self, metric: impl Into<String>, value: f64) {
        self.add(metric, Vec::new(), value);
    }

    /// Adds a metric with labels.
    pub(super) fn add(&mut self, metric: impl Into<String>, labels: Vec<(&'static str, String)>, value: f64) {
        self.0.insert(
            SeriesName {
                metric: metric.into(),
                labels,
            },
            value,
        );
    }

    /// Merges in the metrics of another target or source.
    pub(super) fn extend(&mut self, other: Points) {
        self.0.extend(other.0);
    }

    /// Adds the labels `job` and `instance` to all metrics.
    pub(super) fn of_target(self, job: &str, instance: &str) -> Points {
        let label = |(mut name, value): (SeriesName, f64)| {
            name.labels.push(("job", job.to_owned()));
            name.labels.push(("instance", instance.to_owned()));
            (name, value)
        };
        Points(self.0.into_iter().map(label).collect())
    }

    /// Adds the label `node` to all metrics, unless `node` is `None`.
    pub(super) fn on_node(self, node: Option<&str>) -> Points {
        let label = |(mut name, value): (SeriesName, f64)| {
            name.labels.extend(node.map(|node| ("node", node.to_owned())));
            (name, value)
        };
        Points(self.0.into_iter().map(label).collect())
    }

    /// Returns every metric, and a stale marker for each series of `before` that is gone.
    fn with_markers<'a>(&'a self, before: &'a Points) -> impl Iterator<Item = (&'a SeriesName, f64)> {
        let gone = before.0.keys().filter(|name| !self.0.contains_key(*name));
        let ended = gone.map(|name| (name, f64::from_bits(STALE_NAN_BITS)));
        self.0.iter().map(|(name, value)| (name, *value)).chain(ended)
    }

    /// Converts the metrics and stale markers for the gRPC client.
    pub(super) fn to_series(&self, before: &Points, timestamp_ms: i64) -> Vec<Series> {
        self.with_markers(before)
            .map(|(name, value)| series(name, timestamp_ms, value))
            .collect()
    }

    /// Converts the metrics and stale markers into remote-write requests.
    pub(super) fn to_requests(&self, before: &Points, timestamp_ms: i64) -> Requests {
        let mut requests = Requests::default();
        for (name, value) in self.with_markers(before) {
            let mut labels = LabelsBuilder::new();
            for (label, value) in &name.labels {
                labels.set(label, value);
            }
            requests.float(&labels.set("__name__", &name.metric).build(), timestamp_ms, value);
        }
        requests
    }

    #[cfg(test)]
    pub(super) fn iter(&self) -> impl Iterator<Item = (&SeriesName, f64)> {
        self.0.iter().map(|(name, value)| (name, *value))
    }
}

fn series(name: &SeriesName, timestamp_ms: i64, value: f64) -> Series {
    let start = Series::new(name.metric.clone());
    let labelled = name.labels.iter().fold(start, |series, (label, value)| {
        series.label(*label, value.clone())
    });
    labelled.sample(timestamp_ms, value)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_vanished_series_gets_one_stale_marker() {
        let mut first = Points::default();
        let mut second = Points::default();
        first.add("disk", vec![("device", "a".into())], 1.0);
        first.add("disk", vec![("device", "b".into())], 2.0);
        second.add("disk", vec![("device", "b".into())], 3.0);

        let stale = f64::from_bits(STALE_NAN_BITS);
        let disk = |device: &str, value: f64| Series::new("disk").label("device", device).sample(7, value);
        assert_eq!(
            first.to_series(&Points::default(), 7),
            [disk("a", 1.0), disk("b", 2.0)]
        );
        let written = second.to_series(&first, 7);
        assert_eq!(
            format!("{written:?}"),
            format!("{:?}", [disk("b", 3.0), disk("a", stale)])
        );
        assert_eq!(second.to_series(&second, 7), [disk("b", 3.0)]);
    }
}
