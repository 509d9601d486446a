//! Turns the result of a rule's expression into samples and alerts.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use quorate_go_template::{Bounds, MapKind, Template, Templates, Value};
use quorate_promql::value::{Value as QueryValue, VectorSample};
use quorate_series::{Histogram, Labels, LabelsBuilder, STALE_NAN_BITS};
use serde::{Deserialize, Serialize};

use super::error::RuleError;
use super::file::{VARIABLES, shows_lines, template};
use super::functions::{QueryFn, RuleFunctions, value_of};
use super::group::{Rule, RuleGroup, RuleKind};
use super::lines::LinesBySeries;
use crate::{Annotations, alert_bytes};

/// Prometheus's stale marker, which ends a series.
pub const STALE: f64 = f64::from_bits(STALE_NAN_BITS);

/// The prefix of the text that replaces a failed template.
const TEMPLATE_ERROR: &str = "<error expanding template: ";

/// The fields that templates of rules see.
const DATA: &[&str] = &["Labels", "ExternalLabels", "ExternalURL", "Value"];

/// The state of an active alert.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum AlertState {
    /// The expression holds, but hasn't held for long enough yet.
    Pending,
    /// The alert fires.
    Firing,
}

impl AlertState {
    /// Returns the name of the state, as in `ALERTS{alertstate="…"}`.
    pub fn as_str(self) -> &'static str {
        match self {
            AlertState::Pending => "pending",
            AlertState::Firing => "firing",
        }
    }
}

/// An alert that is pending or fires.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct ActiveAlert {
    /// The labels, which identify the alert.
    #[serde(with = "crate::labels_bytes")]
    pub labels: Labels,
    /// The expanded annotations.
    pub annotations: Annotations,
    /// The value of the expression at the last evaluation that returned the alert's series.
    pub value: f64,
    /// Pending or firing.
    pub state: AlertState,
    /// When the expression began to hold, in Unix milliseconds.
    pub active_at_ms: i64,
    /// When the alert began to fire, or 0 if it hasn't yet.
    pub fired_at_ms: i64,
    /// The time since which the alert has fired only because of `keep_firing_for`, or 0 if that isn't the case.
    pub keep_firing_since_ms: i64,
}

impl ActiveAlert {
    /// Returns the size that counts against `alerting.max_alerts_bytes`.
    pub fn bytes(&self) -> usize {
        alert_bytes(&self.labels, &self.annotations)
    }

    /// Returns the first label value or annotation that holds an error message because its template failed.
    pub fn template_error(&self) -> Option<&str> {
        let labels = self.labels.iter().map(|(_, value)| value);
        let mut texts = labels.chain(self.annotations.values().map(String::as_str));
        texts.find(|text| text.starts_with(TEMPLATE_ERROR))
    }
}

/// The size of the alerts that an evaluation has produced so far.
#[derive(Clone, Copy, Debug)]
pub struct AlertsSize {
    /// A lower bound of the number of alerts that the rule will have.
    pub alerts: usize,
    /// The number of alerts that have been produced so far.
    pub made: usize,
    /// The sum of [`ActiveAlert::bytes`] over the alerts that have been produced so far.
    pub bytes: usize,
}

/// A callback that stops an evaluation by returning an error.
pub type Admit<'a> = &'a mut dyn FnMut(AlertsSize) -> Result<(), RuleError>;

/// The values behind `$externalLabels`, `$externalURL` and `lines`.
#[derive(Clone, Copy, Debug, Default)]
pub struct GroupContext<'a> {
    /// The external labels, which distinguish this cluster from others.
    pub external_labels: Option<&'a BTreeMap<String, String>>,
    /// The external URL of the cluster.
    pub external_url: &'a str,
    /// The log lines that were read for each series of the rule's result.
    pub lines: Option<&'a LinesBySeries>,
}

/// A sample that a rule writes.
#[derive(Clone, Debug, PartialEq)]
pub struct RuleResult {
    /// The labels of the series.
    pub labels: Labels,
    /// The value, or the sum of a histogram.
    pub value: f64,
    /// The value, if it is a histogram.
    pub histogram: Option<Arc<Histogram>>,
}

/// The result of one evaluation of a rule.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Evaluation {
    /// The samples to write at the time of the evaluation.
    pub samples: Vec<RuleResult>,
    /// The alerts that are pending or fire now.
    pub alerts: Vec<ActiveAlert>,
}

/// A rule that is ready to be evaluated.
#[derive(Clone, Debug)]
pub struct Compiled {
    kind: RuleKind,
    name: String,
    for_ms: i64,
    keep_firing_for_ms: i64,
    limit: u64,
    has_queries: bool,
    shows_lines: bool,
    labels: Vec<(String, Text)>,
    annotations: Vec<(String, Text)>,
}

/// A label or an annotation, which may be a template.
#[derive(Clone, Debug)]
enum Text {
    Plain(String),
    Template(Template),
    /// The error message that replaces a template that can't be parsed.
    Broken(String),
}

impl Text {
    fn of(alert: &str, text: &str) -> Text {
        if !text.contains("{{") {
            return Text::Plain(text.to_owned());
        }
        match template(alert, text, true) {
            Ok(template) => Text::Template(template),
            Err(error) => Text::Broken(format!(
                "{TEMPLATE_ERROR}error parsing template __alert_{alert}: {error}>"
            )),
        }
    }
}

impl Compiled {
    /// Prepares a rule of a group.
    pub fn new(group: &RuleGroup, rule: &Rule) -> Compiled {
        let text = |text: &String| match rule.kind {
            RuleKind::Recording => Text::Plain(text.clone()),
            RuleKind::Alerting => Text::of(&rule.name, text),
        };
        let mut labels = group.labels.clone();
        labels.extend(rule.labels.clone());
        let texts = |texts: &BTreeMap<String, String>| {
            let texts = texts.iter().map(|(name, value)| (name.clone(), text(value)));
            texts.collect::<Vec<_>>()
        };
        let has_queries = |text: &String| {
            let mut actions = text.split("{{").skip(1);
            actions.any(|action| {
                action
                    .rsplit_once("}}")
                    .map_or(action, |(code, _)| code)
                    .contains("query")
            })
        };
        Compiled {
            has_queries: labels.values().chain(rule.annotations.values()).any(has_queries),
            shows_lines: shows_lines(rule),
            kind: rule.kind,
            name: rule.name.clone(),
            for_ms: rule.for_ms,
            keep_firing_for_ms: rule.keep_firing_for_ms,
            limit: group.limit,
            labels: texts(&labels),
            annotations: texts(&rule.annotations),
        }
    }

    /// Whether the rule's templates may call `query`.
    pub fn has_queries(&self) -> bool {
        self.has_queries
    }

    /// Whether the rule's annotations call `lines`.
    pub fn shows_lines(&self) -> bool {
        self.shows_lines
    }

    /// Returns those series of a result whose alerts fire at `time_ms`. This doesn't expand templates, so it can't
    /// distinguish series that differ only in labels that the rule overwrites.
    pub fn firing_series<'a>(
        &self,
        time_ms: i64,
        result: &'a [VectorSample],
        before: &[ActiveAlert],
    ) -> Vec<&'a Labels> {
        let of_series = |labels: &Labels| {
            let mut labels = LabelsBuilder::from(labels);
            labels.del("alertname");
            for (name, _) in &self.labels {
                labels.del(name);
            }
            labels.build()
        };
        let due = before.iter().filter(|alert| self.is_due(time_ms, alert));
        let due: BTreeSet<Labels> = due.map(|alert| of_series(&alert.labels)).collect();
        let series = result.iter().map(|sample| &sample.labels);
        series
            .filter(|labels| self.for_ms == 0 || due.contains(&of_series(labels)))
            .collect()
    }

    /// Turns the result of the expression at `time_ms` into samples and alerts. `before` holds the alerts of the
    /// previous evaluation. After an error, the caller keeps the previous alerts. The exception is an exceeded `limit`
    /// of the group, after which the caller drops them.
    pub fn evaluate(
        &self,
        time_ms: i64,
        result: QueryValue,
        before: &[ActiveAlert],
        query: QueryFn<'_>,
        context: GroupContext<'_>,
    ) -> Result<Evaluation, RuleError> {
        self.evaluate_within(time_ms, result, before, query, context, &mut |_| Ok(()))
    }

    /// Like [`Compiled::evaluate`], but calls `admit` before the first alert is made and after each alert. `admit` can
    /// abort the evaluation by returning an error. This is needed because a rule can produce any number of alerts of
    /// any size.
    pub fn evaluate_within(
        &self,
        time_ms: i64,
        result: QueryValue,
        before: &[ActiveAlert],
        query: QueryFn<'_>,
        context: GroupContext<'_>,
        admit: Admit<'_>,
    ) -> Result<Evaluation, RuleError> {
        let result = vector(time_ms, result)?;
        match self.kind {
            RuleKind::Recording => self.record(result),
            RuleKind::Alerting => self.alert(time_ms, result, before, query, context, admit),
        }
    }

    fn record(&self, result: Vec<VectorSample>) -> Result<Evaluation, RuleError> {
        let mut seen = BTreeSet::new();
        let mut samples = Vec::with_capacity(result.len());
        for sample in result {
            let mut labels = LabelsBuilder::from(&sample.labels);
            labels.set("__name__", &self.name);
            for (name, text) in &self.labels {
                if let Text::Plain(value) = text {
                    labels.set(name, value);
                }
            }
            let labels = labels.build();
            if !seen.insert(labels.as_bytes().to_vec()) {
                return Err(RuleError::Duplicate("rule"));
            }
            samples.push(RuleResult {
                labels,
                value: sample.value,
                histogram: sample.histogram,
            });
        }
        self.check_limit(samples.len(), "series")?;
        Ok(Evaluation {
            samples,
            alerts: Vec::new(),
        })
    }

    fn check_limit(&self, found: usize, what: &'static str) -> Result<(), RuleError> {
        match self.limit {
            0 => Ok(()),
            limit if found as u64 <= limit => Ok(()),
            limit => Err(RuleError::Limit { limit, found, what }),
        }
    }

    fn alert(
        &self,
        time_ms: i64,
        result: Vec<VectorSample>,
        before: &[ActiveAlert],
        query: QueryFn<'_>,
        context: GroupContext<'_>,
        admit: Admit<'_>,
    ) -> Result<Evaluation, RuleError> {
        self.check_limit(result.len(), "alerts")?;
        let mut size = AlertsSize {
            alerts: result.len(),
            made: 0,
            bytes: 0,
        };
        admit(size)?;
        let mut holding: BTreeMap<Labels, (f64, Annotations)> = BTreeMap::new();
        // Each alert reuses the annotations of the previous evaluation right away if they are unchanged, so that a
        // large rule doesn't temporarily need twice its memory.
        let known: HashMap<&Labels, &Annotations> = before
            .iter()
            .map(|alert| (&alert.labels, &alert.annotations))
            .collect();
        for sample in result {
            let (labels, annotations) = self.expand(time_ms, &sample, query, context);
            size.made += 1;
            size.bytes += alert_bytes(&labels, &annotations);
            admit(size)?;
            let annotations = match known.get(&labels) {
                Some(&known) if *known == annotations => known.clone(),
                _ => annotations,
            };
            if holding.insert(labels, (sample.value, annotations)).is_some() {
                return Err(RuleError::Duplicate("alert"));
            }
        }
        let mut alerts = Vec::with_capacity(holding.len());
        for alert in before {
            if let Some((value, annotations)) = holding.remove(&alert.labels) {
                alerts.push(ActiveAlert {
                    value,
                    annotations,
                    keep_firing_since_ms: 0,
                    ..alert.clone()
                });
            } else if let Some(kept) = self.kept(time_ms, alert) {
                size.alerts += 1;
                size.made += 1;
                size.bytes += kept.bytes();
                admit(size)?;
                alerts.push(kept);
            }
        }
        alerts.extend(
            holding
                .into_iter()
                .map(|(labels, (value, annotations))| ActiveAlert {
                    labels,
                    annotations,
                    value,
                    state: AlertState::Pending,
                    active_at_ms: time_ms,
                    fired_at_ms: 0,
                    keep_firing_since_ms: 0,
                }),
        );
        for alert in &mut alerts {
            match (alert.state, self.is_due(time_ms, alert)) {
                (AlertState::Pending, true) => {
                    alert.state = AlertState::Firing;
                    alert.fired_at_ms = time_ms;
                }
                // The rule's `for` was increased, so the alert goes back to pending.
                (AlertState::Firing, false) => {
                    alert.state = AlertState::Pending;
                    alert.fired_at_ms = 0;
                    alert.keep_firing_since_ms = 0;
                }
                _ => {}
            }
        }
        self.check_limit(alerts.len(), "alerts")?;
        Ok(Evaluation {
            samples: alerts.iter().flat_map(samples_of).collect(),
            alerts,
        })
    }

    /// Whether an alert has been active for as long as the rule's `for`. A firing alert stays due even if the clock is
    /// set back.
    fn is_due(&self, time_ms: i64, alert: &ActiveAlert) -> bool {
        let latest_ms = match alert.state {
            AlertState::Firing => time_ms.max(alert.fired_at_ms),
            AlertState::Pending => time_ms,
        };
        latest_ms - alert.active_at_ms >= self.for_ms
    }

    /// Returns the alert if `keep_firing_for` keeps it firing although its expression no longer holds.
    fn kept(&self, time_ms: i64, alert: &ActiveAlert) -> Option<ActiveAlert> {
        if alert.state != AlertState::Firing || self.keep_firing_for_ms == 0 {
            return None;
        }
        let since_ms = match alert.keep_firing_since_ms {
            0 => time_ms,
            since_ms => since_ms,
        };
        (time_ms - since_ms < self.keep_firing_for_ms).then(|| ActiveAlert {
            keep_firing_since_ms: since_ms,
            ..alert.clone()
        })
    }

    /// Expands the labels and annotations of the alert for one sample.
    fn expand(
        &self,
        time_ms: i64,
        sample: &VectorSample,
        query: QueryFn<'_>,
        context: GroupContext<'_>,
    ) -> (Labels, Annotations) {
        let lines = context.lines.and_then(|lines| lines.get(&sample.labels));
        let functions = RuleFunctions {
            lines: Some(lines.map_or(&[][..], |lines| &lines[..])),
            query,
            time_ms,
            external_url: context.external_url,
        };
        let mut data = None;
        let mut filled = |text: &Text| match text {
            Text::Plain(text) | Text::Broken(text) => text.clone(),
            Text::Template(template) => {
                let data = data.get_or_insert_with(|| template_data(sample, context));
                let written = template.text(
                    &Templates::default(),
                    &data.0,
                    &data.1,
                    &functions,
                    Bounds::default(),
                );
                written.unwrap_or_else(|error| {
                    let name = &self.name;
                    format!("{TEMPLATE_ERROR}error executing template __alert_{name}: {error}>")
                })
            }
        };
        let mut labels = LabelsBuilder::from(&sample.labels);
        labels.del("__name__");
        for (name, text) in &self.labels {
            labels.set(name, &filled(text));
        }
        labels.set("alertname", &self.name);
        let annotations = self
            .annotations
            .iter()
            .map(|(name, text)| (name.clone(), filled(text)));
        (labels.build(), Arc::new(annotations.collect()))
    }
}

fn vector(time_ms: i64, result: QueryValue) -> Result<Vec<VectorSample>, RuleError> {
    match result {
        QueryValue::Vector(samples) => Ok(samples),
        QueryValue::Scalar { value, .. } => Ok(vec![VectorSample {
            labels: Labels::empty(),
            timestamp_ms: time_ms,
            value,
            histogram: None,
        }]),
        QueryValue::Matrix(_) | QueryValue::String { .. } => Err(RuleError::NoVector),
    }
}

fn template_data(sample: &VectorSample, context: GroupContext<'_>) -> (Value, Vec<(&'static str, Value)>) {
    let external = context.external_labels.into_iter().flatten();
    let values = [
        Value::texts(MapKind::Texts, sample.labels.iter()),
        Value::texts(
            MapKind::Texts,
            external.map(|(name, value)| (name.as_str(), value)),
        ),
        Value::from(context.external_url),
        value_of(sample),
    ];
    let variables = VARIABLES.into_iter().zip(values.clone());
    (Value::structure(DATA, values), variables.collect())
}

/// Returns the samples of `ALERTS` and `ALERTS_FOR_STATE` for an alert.
fn samples_of(alert: &ActiveAlert) -> [RuleResult; 2] {
    let mut labels = LabelsBuilder::from(&alert.labels);
    let for_state = labels.set("__name__", "ALERTS_FOR_STATE").build();
    labels.set("__name__", "ALERTS");
    labels.set("alertstate", alert.state.as_str());
    let sample = |labels, value| RuleResult {
        labels,
        value,
        histogram: None,
    };
    let active_at_seconds = alert.active_at_ms.div_euclid(1_000) as f64;
    [sample(labels.build(), 1.0), sample(for_state, active_at_seconds)]
}

/// Returns the series that were written for the alerts of the last evaluation.
pub fn series_of_alerts(alerts: &[ActiveAlert]) -> impl Iterator<Item = Labels> + '_ {
    alerts.iter().flat_map(samples_of).map(|sample| sample.labels)
}
