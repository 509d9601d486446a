//! What the name and the labels of a series say: what it measures, and which component it belongs to.

use quorate_analysis_api::diagnose::Kind;
use quorate_series::Labels;

/// The label of the metric name.
pub(super) const NAME: &str = "__name__";

/// For each kind, the prefixes of the words that indicate it in a metric name. The first kind that matches any word of
/// a name wins.
const KINDS: [(Kind, &[&str]); 4] = [
    (
        Kind::Errors,
        &[
            "err",
            "fail",
            "fault",
            "exception",
            "timeout",
            "reject",
            "refused",
            "drop",
            "panic",
            "restart",
            "oom",
            "availability",
            "success",
            "health",
            "5xx",
        ],
    ),
    (
        Kind::Resources,
        &[
            "cpu",
            "mem",
            "heap",
            "disk",
            "filesystem",
            "fds",
            "thread",
            "goroutine",
            "gc",
            "swap",
            "pool",
            "queue",
            "load1",
            "load5",
            "pressure",
        ],
    ),
    (
        Kind::Latency,
        &["latenc", "duration", "delay", "lag", "rtt", "wait", "elapsed"],
    ),
    (
        Kind::Load,
        &[
            "request",
            "call",
            "quer",
            "message",
            "packet",
            "ops",
            "operation",
            "transaction",
            "connection",
            "traffic",
            "network",
            "flight",
            "inflight",
        ],
    ),
];
/// Words in a name that show that a metric of [`Kind::Errors`] measures success, not failure.
const GOOD_WORDS: [&str; 6] = ["up", "availability", "success", "successful", "health", "healthy"];
const TIME_UNITS: [&str; 5] = ["seconds", "milliseconds", "ms", "microseconds", "nanoseconds"];
/// A label whose name has one of these words identifies a service.
const SERVICE_WORDS: [&str; 11] = [
    "service",
    "microservice",
    "svc",
    "app",
    "application",
    "component",
    "container",
    "deployment",
    "statefulset",
    "workload",
    "function",
];
/// A label whose name has one of these words identifies a service or a group of services.
const SCOPE_WORDS: [&str; 3] = ["job", "namespace", "cluster"];
/// A label whose name has one of these words says where a service runs.
const INSTANCE_WORDS: [&str; 5] = ["instance", "pod", "host", "hostname", "node"];
/// Labels that only distinguish the statistics of one measurement, such as its quantiles.
const STATISTICS: [&str; 7] = [NAME, "le", "quantile", "percentile", "statistic", "stat", "agg"];

fn words(name: &str) -> impl Iterator<Item = &str> {
    name.split(|letter: char| !letter.is_ascii_alphanumeric())
}

fn has_word(name: &str, among: &[&str]) -> bool {
    words(name).any(|word| among.contains(&word))
}

/// Returns what a series with these labels measures.
pub(super) fn kind<'a>(labels: impl IntoIterator<Item = (&'a str, &'a str)>) -> Kind {
    let mut name = String::new();
    let mut has_quantile = false;
    for (label, value) in labels {
        has_quantile |= label == "quantile";
        if label == NAME {
            name = value.to_ascii_lowercase();
        } else if has_word(label, &["code", "status", "result", "outcome"]) && is_failure(value) {
            return Kind::Errors;
        }
    }
    if name == "up" || name.ends_with("_up") {
        return Kind::Errors;
    }
    let is_named =
        |starts: &[&str]| words(&name).any(|word| starts.iter().any(|start| word.starts_with(start)));
    let is_distribution = has_quantile
        || ["_bucket", "_sum", "_count"]
            .iter()
            .any(|end| name.ends_with(end));
    let is_time = has_word(&name, &TIME_UNITS);
    let kind = match KINDS.iter().find(|(_, starts)| is_named(starts)) {
        Some((Kind::Load, _)) if is_time => Kind::Latency,
        Some((kind, _)) => *kind,
        None if is_time && is_distribution => Kind::Latency,
        None => Kind::Other,
    };
    match kind {
        // The count of a histogram of durations counts requests.
        Kind::Latency if name.ends_with("_count") => Kind::Load,
        kind => kind,
    }
}

/// Returns what is measured by the quantiles and the mean of a histogram or a summary with these labels.
pub(super) fn kind_of_distribution(labels: &Labels) -> Kind {
    kind(labels.iter().chain([("quantile", "")]))
}

/// Whether a series with these labels counts failures, so that its mere existence indicates a problem.
pub(super) fn counts_failures(labels: &Labels) -> bool {
    kind(labels) == Kind::Errors && !measures_success(labels.get(NAME).unwrap_or_default())
}

/// Whether a metric of [`Kind::Errors`] measures success, not failure.
pub(super) fn measures_success(name: &str) -> bool {
    has_word(name, &GOOD_WORDS)
}

fn is_failure(status: &str) -> bool {
    let status = status.to_ascii_lowercase();
    let words = ["err", "fail", "timeout", "unavailable", "internal", "deadline"];
    (status.len() == 3 && status.starts_with('5')) || words.iter().any(|word| status.contains(word))
}

/// The part of a system that a series describes.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) struct Component {
    /// The labels that all instances of its service share.
    pub(super) service: Labels,
    /// The labels that distinguish the component from the other instances of its service.
    pub(super) instance: Labels,
}

/// How a component is related to the subject.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Relation {
    /// The subject names the component.
    Same,
    /// The subject names the component's service, but not its instance, job or namespace.
    Within,
    Other,
}

impl Component {
    pub(super) fn of(labels: &Labels) -> Component {
        let those = |keep: &dyn Fn(&str) -> bool| labels.filter(|name| str::from_utf8(name).is_ok_and(keep));
        let service = those(&|name| has_word(name, &SERVICE_WORDS) || has_word(name, &SCOPE_WORDS));
        let instance = if service.is_empty() {
            // No label is known to name a service, so any label may name the component.
            those(&|name| !STATISTICS.contains(&name))
        } else {
            those(&|name| has_word(name, &INSTANCE_WORDS))
        };
        Component { service, instance }
    }

    /// Returns how the component is related to the subject. `subject` has the labels that the subject's series or its
    /// selectors fix.
    pub(super) fn relation(&self, subject: &Labels) -> Relation {
        let mut is_named = false;
        let mut is_open = false;
        for (name, value) in self.service.iter().chain(&self.instance) {
            match subject.get(name) {
                Some(fixed) if fixed == value => is_named = true,
                None if has_word(name, &SCOPE_WORDS) || has_word(name, &INSTANCE_WORDS) => is_open = true,
                _ => return Relation::Other,
            }
        }
        match (is_open, is_named) {
            (false, _) => Relation::Same,
            (true, true) => Relation::Within,
            (true, false) => Relation::Other,
        }
    }
}
