//! Reads the names, types, labels and help of metrics from Prometheus's text format.

use std::collections::{BTreeMap, BTreeSet};

use super::generated::{prose, row};

/// What the reference says of a metric.
#[derive(Debug, Default, PartialEq)]
pub(super) struct Metric {
    pub(super) kind: String,
    pub(super) labels: BTreeSet<String>,
    pub(super) help: String,
}

impl Metric {
    pub(super) fn row(&self, name: &str) -> String {
        let labels: Vec<String> = self.labels.iter().map(|label| format!("`{label}`")).collect();
        row(&[
            &format!("`{name}`"),
            &self.kind,
            &labels.join(", "),
            &prose(&self.help),
        ])
    }
}

/// Returns the metrics that have a sample, by name. Metrics without a sample are skipped, as their labels are unknown.
pub(super) fn read(text: &str) -> BTreeMap<String, Metric> {
    let mut found: BTreeMap<String, Metric> = BTreeMap::new();
    let mut name = "";
    let mut kind = "";
    let mut help = "";
    for line in text.lines() {
        if let Some(rest) = line.strip_prefix("# HELP ") {
            help = rest.split_once(' ').unwrap().1;
        } else if let Some(rest) = line.strip_prefix("# TYPE ") {
            (name, kind) = rest.split_once(' ').unwrap();
        } else if !line.starts_with('#') {
            let metric = found.entry(name.to_owned()).or_default();
            metric.kind = kind.to_owned();
            metric.help = format!("{}.", help.trim_end_matches('.'));
            // Skip the label values by splitting at quotes. This works because no label value in this test contains a
            // quote.
            let outside_values = line.split('"').step_by(2);
            let labels = outside_values.filter_map(|part| part.strip_suffix('=')?.rsplit(['{', ',']).next());
            metric
                .labels
                .extend(labels.filter(|label| *label != "le").map(str::to_owned));
        }
    }
    found
}

#[test]
fn only_metrics_with_samples_are_read() {
    let text =
        "# HELP a A\n# TYPE a histogram\na_bucket{le=\"1\",b=\"x, y\"} 1\n# HELP c C.\n# TYPE c gauge\n";
    let rows: Vec<String> = read(text).iter().map(|(name, metric)| metric.row(name)).collect();
    assert_eq!(rows, ["| `a` | histogram | `b` | A. |\n"]);
}
