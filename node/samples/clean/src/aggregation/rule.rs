//! One rule in VictoriaMetrics's format, and the labels of its results.

use quorate_ingest::METRIC_NAME_LABEL;
use quorate_relabel::{Relabelling, Selectors};
use quorate_series::{Labels, LabelsBuilder};
use quorate_yaml::Fields;

use super::group::Output;
use crate::durations::{duration_ms, parse_ms};

/// Keys of VictoriaMetrics that are refused unless their value is `false` or zero, each with the reason.
const UNSUPPORTED: [(&str, &str); 4] = [
    (
        "dedup_interval",
        "a sample that is sent again counts once, and `pairs` drops those of a second server",
    ),
    (
        "no_align_flush_to_interval",
        "all nodes must agree on the windows",
    ),
    ("flush_on_shutdown", "a shutdown loses no window"),
    ("ignore_first_intervals", "a restart spoils no window"),
];

#[derive(Debug)]
pub(crate) struct Rule {
    /// The name of the rule in messages.
    pub(super) name: String,
    pub selectors: Selectors,
    pub(super) interval_ms: i64,
    pub(super) staleness_ms: i64,
    pub(super) ignore_first_sample_ms: i64,
    by: Vec<String>,
    without: Vec<String>,
    /// Each output with the suffix that it adds to the metric name.
    outputs: Vec<(Output, String)>,
    drop_input_labels: Vec<String>,
    input_relabelling: Relabelling,
    output_relabelling: Relabelling,
}

impl Rule {
    pub(super) fn read(mut fields: Fields<'_>) -> Rule {
        let interval = fields.read("interval", |text| {
            parse_ms(text, 1_000).map(|ms| (ms, format!(":{text}")))
        });
        let (interval_ms, mut suffix) = interval.unwrap_or_else(|| {
            fields.error("a rule of aggregation needs an `interval` like 1m");
            Default::default()
        });
        let [mut by, without] = ["by", "without"].map(|key| {
            let mut names = fields.strings(key);
            names.sort();
            names.dedup();
            let shown: Vec<&str> = names
                .iter()
                .map(String::as_str)
                .filter(|name| *name != METRIC_NAME_LABEL)
                .collect();
            if !shown.is_empty() {
                suffix += &format!("_{key}_{}", shown.join("_"));
            }
            names
        });
        if !by.is_empty() {
            by.push(METRIC_NAME_LABEL.into());
            if !without.is_empty() {
                fields.error("a rule takes `by` or `without`, not both");
            }
        }
        for (key, why) in UNSUPPORTED {
            if let Some((node, _)) = fields
                .scalar(key)
                .filter(|(_, text)| !["false", "0", "0s"].contains(text))
            {
                fields
                    .diagnostics()
                    .at(node, format!("`{key}` is not supported: {why}"));
            }
        }
        // These two flags are accepted but ignored, because a sample always counts in the window that contains its
        // timestamp.
        fields.flag("enable_windows");
        fields.flag("ignore_old_samples");
        let staleness_ms = duration_ms(&mut fields, "staleness_interval", interval_ms, interval_ms);
        let rule = Rule {
            name: fields.text_or("name", &format!("in line {}", fields.node.line)),
            selectors: Selectors::read(&mut fields, "match"),
            interval_ms,
            staleness_ms,
            ignore_first_sample_ms: duration_ms(
                &mut fields,
                "ignore_first_sample_interval",
                0,
                staleness_ms.max(300_000),
            ),
            by,
            without,
            outputs: read_outputs(&mut fields, &suffix),
            drop_input_labels: fields.strings("drop_input_labels"),
            input_relabelling: Relabelling::read(&mut fields, "input_relabel_configs"),
            output_relabelling: Relabelling::read(&mut fields, "output_relabel_configs"),
        };
        fields.finish();
        rule
    }

    pub(super) fn outputs(&self) -> impl ExactSizeIterator<Item = Output> {
        self.outputs.iter().map(|(output, _)| *output)
    }

    /// Whether a sample of `metric` at `time_ms` may be a result of this rule, computed from inputs with another metric
    /// name. The timestamp of a result is always the end of a window.
    pub(crate) fn may_have_named(&self, metric: &str, time_ms: i64) -> bool {
        let relabels = !self.input_relabelling.is_empty() || !self.output_relabelling.is_empty();
        let has_suffix = |(_, suffix): &(Output, String)| !suffix.is_empty() && metric.ends_with(suffix);
        time_ms.checked_rem(self.interval_ms) == Some(0) && (relabels || self.outputs.iter().any(has_suffix))
    }

    /// The labels of the group that an input is aggregated in, or `None` if the input is dropped.
    pub(crate) fn group_of(&self, input: &Labels) -> Option<Labels> {
        let listed = |names: &[String], name: &[u8]| names.iter().any(|listed| listed.as_bytes() == name);
        let mut labels = input.filter(|name| !listed(&self.drop_input_labels, name));
        if !self.input_relabelling.is_empty() {
            let mut builder = LabelsBuilder::from(&labels);
            labels = self
                .input_relabelling
                .apply(&mut builder)
                .then(|| builder.build())?;
        }
        Some(
            labels.filter(|name| {
                (self.by.is_empty() || listed(&self.by, name)) && !listed(&self.without, name)
            }),
        )
    }

    /// The output series of a group.
    pub(crate) fn results_of(&self, group: &Labels) -> impl Iterator<Item = (Output, Labels)> {
        self.outputs.iter().filter_map(move |(output, suffix)| {
            let mut labels = LabelsBuilder::from(group);
            labels.set(
                METRIC_NAME_LABEL,
                &[group.get(METRIC_NAME_LABEL).unwrap_or_default(), suffix].concat(),
            );
            if let Output::Quantile(phi) = output {
                labels.set("quantile", &phi.to_string());
            }
            self.output_relabelling
                .apply(&mut labels)
                .then(|| (*output, labels.build()))
        })
    }
}

fn read_outputs(fields: &mut Fields<'_>, suffix: &str) -> Vec<(Output, String)> {
    let keeps_names = fields.flag("keep_metric_names").unwrap_or(false);
    let texts = fields.texts("outputs");
    let mut outputs = Vec::new();
    match texts.len() {
        0 => fields.error("a rule of aggregation needs `outputs`"),
        2.. if keeps_names => fields.error("`keep_metric_names` takes only one output"),
        _ => {}
    }
    for (node, text) in texts {
        let parsed = Output::parse(text).map_err(|what| fields.diagnostics().at(node, what));
        let (name, parsed) = parsed.unwrap_or_default();
        for output in parsed {
            if outputs.iter().any(|(known, _)| *known == output) {
                fields
                    .diagnostics()
                    .at(node, format!("output {text} stands here twice"));
            }
            outputs.push((
                output,
                if keeps_names {
                    String::new()
                } else {
                    format!("{suffix}_{name}")
                },
            ));
        }
    }
    outputs
}
