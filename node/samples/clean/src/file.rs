//! A tenant's cleaning file, and what it does with the labels of a series.

use std::collections::BTreeMap;

use quorate_ingest::METRIC_NAME_LABEL;
use quorate_ingest::lines::{LineContext, LineFormat, LineLimits};
use quorate_relabel::{Relabelling, parse_series};
use quorate_series::{Labels, LabelsBuilder, Matcher};
use quorate_yaml::{Diagnostic, Diagnostics, Fields, Value};
use serde_json::json;

use crate::aggregation::Aggregation;
use crate::deduplication::{Deduplication, HaReplica};
use crate::lines::LineRules;

/// What is done to a tenant's samples and lines.
#[derive(Debug, Default)]
pub struct Cleaning {
    pub(crate) deduplication: Option<Deduplication>,
    relabelling: Relabelling,
    pub(crate) aggregation: Option<Aggregation>,
    pub(crate) lines: Option<LineRules>,
    is_list: bool,
}

/// A series that relabelling keeps.
pub(crate) struct Kept {
    pub server: Option<HaReplica>,
    pub labels: Labels,
    pub is_input: bool,
}

impl Cleaning {
    /// Reads a file. If the whole file is a list, its items are rules of aggregation, as in VictoriaMetrics.
    pub fn read(text: &str) -> Result<Cleaning, Vec<Diagnostic>> {
        Diagnostics::gather(text, |root, diagnostics| {
            let mut cleaning = Cleaning::default();
            let mut is_empty = false;
            let aggregation = if let Value::Sequence(_) = root.value {
                cleaning.is_list = true;
                Some(root)
            } else {
                let mut fields = Fields::of(root, diagnostics);
                cleaning.deduplication = fields
                    .section("pairs")
                    .map(|node| Deduplication::read(Fields::of(node, diagnostics)));
                cleaning.lines = fields
                    .section("lines")
                    .map(|node| LineRules::read(Fields::of(node, diagnostics)));
                is_empty = cleaning.deduplication.is_none()
                    && cleaning.lines.is_none()
                    && !fields.has_list("relabel_configs");
                cleaning.relabelling = Relabelling::read(&mut fields, "relabel_configs");
                let aggregation = fields.section("aggregation");
                fields.finish();
                aggregation
            };
            // The delay of aggregation has to cover a failover, so that the samples that a standby sends at a takeover
            // still arrive in time for their window.
            let min_delay_ms = cleaning
                .deduplication
                .as_ref()
                .map_or(1_000, |deduplication| 2 * deduplication.failover_timeout_ms);
            cleaning.aggregation = aggregation.map(|node| Aggregation::read(node, diagnostics, min_delay_ms));
            if is_empty && aggregation.is_none() {
                diagnostics.at(
                    root,
                    "expected `pairs`, `relabel_configs`, `aggregation` or `lines`",
                );
            }
            cleaning
        })
    }

    /// The names of the steps that are in use, in their order.
    pub fn steps(&self) -> Vec<&'static str> {
        let steps = [
            self.deduplication.is_some().then_some("pairs"),
            (!self.relabelling.is_empty()).then_some("relabelling"),
            self.aggregation.is_some().then_some("aggregation"),
            self.lines.is_some().then_some("lines"),
        ];
        steps.into_iter().flatten().collect()
    }

    pub(crate) fn changes_samples(&self) -> bool {
        self.deduplication.is_some() || !self.relabelling.is_empty() || self.aggregation.is_some()
    }

    /// Returns the text that would be stored for a line, or `None` if the line would be dropped. `stream` has the
    /// line's labels, such as `{app="shop"}`.
    pub fn explain_line(&self, stream: &str, text: &str) -> Result<Option<String>, String> {
        let labels = parse_series(stream).map_err(|error| error.to_string())?;
        let labels = BTreeMap::from_iter(&labels);
        let push = json!({"streams": [{"stream": labels, "values": [["1", text]]}]});
        let context = LineContext {
            limits: LineLimits::DEFAULT,
            max_memory_bytes: usize::MAX,
            now_ns: 0,
            parameters: &[],
        };
        // Pass the line through the decoder, because it adds the service and the level, which rules may test.
        let sent = LineFormat::LokiJson.decode(push.to_string().as_bytes(), &context);
        let sent = sent.map_err(|error| error.to_string())?;
        let kept = self
            .lines
            .as_ref()
            .and_then(|rules| Some(rules.apply(&sent, None)?.request));
        Ok(kept.unwrap_or(sent).lines.pop().map(|line| line.text))
    }

    /// Whether the file is only a list of rules of aggregation, without sections.
    pub fn is_list(&self) -> bool {
        self.is_list
    }

    /// Whether an aggregation rule may match a series that is named `metric` after relabelling. Only the matchers on
    /// the name are tested.
    pub fn may_aggregate(&self, metric: &str) -> bool {
        let accepts = |set: &Vec<Matcher>| {
            let mut of_name = set.iter().filter(|matcher| matcher.name() == METRIC_NAME_LABEL);
            of_name.all(|matcher| matcher.matches(metric))
        };
        let mut rules = self.aggregation.iter().flat_map(|aggregation| &aggregation.rules);
        rules.any(|rule| rule.selectors.sets().is_empty() || rule.selectors.sets().iter().any(accepts))
    }

    /// Whether a stored sample may be a result of aggregation, even if no rule matches series with its metric name.
    pub fn may_be_result(&self, metric: &str, time_ms: i64) -> bool {
        let mut rules = self.aggregation.iter().flat_map(|aggregation| &aggregation.rules);
        rules.any(|rule| rule.may_have_named(metric, time_ms))
    }

    /// Whether relabelling would drop a series with these labels, or remove one of the labels.
    pub fn removes(&self, labels: &Labels) -> bool {
        if self.relabelling.is_empty() {
            return false;
        }
        let mut builder = LabelsBuilder::from(labels);
        !self.relabelling.apply(&mut builder) || labels.iter().any(|(name, _)| builder.get(name).is_none())
    }

    /// Whether the inputs of aggregation are stored as normal series too. `None` if nothing is aggregated.
    pub fn keeps_input(&self) -> Option<bool> {
        self.aggregation
            .as_ref()
            .map(|aggregation| aggregation.keep_input)
    }

    /// Applies the file to the labels of a series. Returns `None` if the series is dropped.
    pub(crate) fn apply(&self, sent: &Labels) -> Option<Kept> {
        let mut builder = LabelsBuilder::from(sent);
        let server = self
            .deduplication
            .as_ref()
            .and_then(|deduplication| deduplication.take_replica(&mut builder));
        let labels = self.relabelling.apply(&mut builder).then(|| builder.build())?;
        let mut rules = self.aggregation.iter().flat_map(|aggregation| &aggregation.rules);
        (!labels.is_empty()).then(|| Kept {
            server,
            labels,
            is_input: rules.any(|rule| rule.selectors.select(&builder)),
        })
    }

    /// Describes what the file does with a series like `up{job="node"}`. Returns lines of text for users.
    pub fn explain(&self, series: &str) -> Result<Vec<String>, String> {
        let Some(Kept {
            server,
            labels,
            is_input,
        }) = self.apply(&parse_series(series).map_err(|error| error.to_string())?)
        else {
            return Ok(vec!["is dropped".into()]);
        };
        if labels.get(METRIC_NAME_LABEL).is_none() {
            return Ok(vec![format!("is refused, because {labels} has no name")]);
        }
        let mut lines = Vec::new();
        if !is_input
            || self
                .aggregation
                .as_ref()
                .is_some_and(|aggregation| aggregation.keep_input)
        {
            lines.push(format!("is stored as {labels}"));
        }
        let rules = self.aggregation.iter().flat_map(|aggregation| &aggregation.rules);
        for rule in rules.filter(|rule| rule.selectors.select(&(&labels).into())) {
            if let Some(group) = rule.group_of(&labels) {
                lines.extend(
                    rule.results_of(&group)
                        .map(|(_, result)| format!("counts in {result}")),
                );
            }
        }
        match server {
            _ if lines.is_empty() => lines.push("is dropped by the relabelling of aggregation".into()),
            Some(HaReplica { pair, replica }) => {
                lines.push(format!("while {replica:?} is elected in pair {pair:?}"))
            }
            None => {}
        }
        Ok(lines)
    }
}
