//! What the name and the labels of a series say: what it measures, and which component it belongs to.

use quorate_analysis_api::diagnose::Kind;
use quorate_series::Labels;

/// The label of the metric name.
pub(super) const NAME: &str = "__name__";

/// Words of metric names, by their beginnings. The first kind that has one of a name's words counts.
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
/// Words of the labels that name a service.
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
/// Words of the labels that name a service or a group of them.
const SCOPE_WORDS: [&str; 3] = ["job", "namespace", "cluster"];
/// Words of the labels that name where a service runs.
const INSTANCE_WORDS: [&str; 5] = ["instance", "pod", "host", "hostname", "node"];
/// Labels that choose among the statistics of one measurement.
const STATISTICS: [&str; 7] = [NAME, "le", "quantile", "percentile", "statistic", "stat", "agg"];

fn words(name: &str) -> impl Iterator<Item = &str> {
    name.split(|letter: char| !letter.is_ascii_alphanumeric())
}

fn has_word(name: &str, among: &[&str]) -> bool {
    words(name).any(|word| among.contains(&word))
}

/// What a series with these labels measures.
pub(super) fn kind<'a>(labels: impl IntoIterator<Item = (&'a str, &'a str)>) -> Kind {
    let mut name = String::new();
    for (label, value) in labels {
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
    match KINDS.iter().find(|(_, starts)| is_named(starts)) {
        // The count of a histogram of durations counts requests.
        Some((Kind::Latency, _)) if name.ends_with("_count") => Kind::Load,
        Some((kind, _)) => *kind,
        None => Kind::Other,
    }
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
    /// The labels that tell it from the other instances.
    pub(super) instance: Labels,
}

/// How a component is related to the subject.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Relation {
    /// The subject names it.
    Same,
    /// The subject names its service, but not its instance, job or namespace.
    Within,
    Other,
}

impl Component {
    pub(super) fn of(labels: &Labels) -> Component {
        let those = |keep: &dyn Fn(&str) -> bool| labels.filter(|name| str::from_utf8(name).is_ok_and(keep));
        let service = those(&|name| has_word(name, &SERVICE_WORDS) || has_word(name, &SCOPE_WORDS));
        let instance = match service.is_empty() {
            // Without a known label, any label may name the component.
            true => those(&|name| !STATISTICS.contains(&name)),
            false => those(&|name| has_word(name, &INSTANCE_WORDS)),
        };
        Component { service, instance }
    }

    /// `subject` has the labels that the subject's series or its selectors fix.
    pub(super) fn relation(&self, subject: &Labels) -> Relation {
        let (mut is_named, mut is_open) = (false, false);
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
