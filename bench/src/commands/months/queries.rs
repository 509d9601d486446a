//! Eight queries of a Kubernetes dashboard over three ranges, sent alternately to a node and to VictoriaMetrics.

use std::time::{Duration, Instant};

use anyhow::{Context as _, Result};
use serde::Deserialize;
use serde::de::IgnoredAny;

use super::yes_or_no;
use crate::measure::median;
use crate::servers::Running;
use crate::table;
use crate::tenant::Tenant;

/// The node meets the target if it takes at most this many times as long as VictoriaMetrics, or at most [`MARGIN_MS`]
/// longer.
const MAX_RATIO: f64 = 1.2;
const MARGIN_MS: f64 = 2.0;
/// A query is no longer repeated after it has run for this long in total, provided that it has run at least
/// [`MIN_TIMES`] times.
const ENOUGH: Duration = Duration::from_secs(4);
const MIN_TIMES: u32 = 3;

/// The time ranges of the queries. Each has a name, a length in seconds and a step in seconds.
const RANGES: [(&str, i64, i64); 3] = [
    ("1 h", 3_600, 15),
    ("7 d", 7 * 86_400, 600),
    ("90 d", 90 * 86_400, 7_200),
];

const QUERIES: [(&str, Query); 8] = [
    (
        "CPU rate by namespace",
        Query::Range("sum by (namespace) (rate(container_cpu_usage_seconds_total[5m]))"),
    ),
    (
        "p99 of one namespace",
        Query::Range(
            "histogram_quantile(0.99, sum by (le) (rate(http_request_duration_seconds_bucket{namespace=\"team-0\"}[5m])))",
        ),
    ),
    (
        "memory by pod of one job",
        Query::Range("sum by (pod) (container_memory_working_set_bytes{job=\"service-0\"})"),
    ),
    (
        "top 5 error rates",
        Query::Range("topk(5, sum by (job) (rate(http_requests_total{code=~\"5..\"}[5m])))"),
    ),
    (
        "CPU joined with pod info",
        Query::Range(
            "sum by (node) (rate(container_cpu_usage_seconds_total[5m]) * on (pod) group_left (node) kube_pod_info)",
        ),
    ),
    (
        "sum of all request rates",
        Query::Range("sum(rate(http_requests_total[5m]))"),
    ),
    ("values of namespace", Query::Values("namespace")),
    (
        "pods of one namespace",
        Query::ValuesOf("pod", "kube_pod_info{namespace=\"team-0\"}"),
    ),
];

#[derive(Debug, Clone, Copy)]
enum Query {
    Range(&'static str),
    /// All values of a label.
    Values(&'static str),
    /// The values of a label among the series of a selector.
    ValuesOf(&'static str, &'static str),
}

/// A query over one range.
#[derive(Debug)]
pub(crate) struct Question {
    pub(crate) name: String,
    /// The path, with its parameters.
    pub(crate) path: String,
    /// How far back the query reaches, in seconds.
    pub(crate) length_s: i64,
    query: Query,
}

#[derive(Debug)]
pub(crate) struct Comparison {
    name: String,
    quorate: Option<Timing>,
    peer: Option<Timing>,
    /// Why the times can't be compared.
    pub(crate) problems: Vec<String>,
}

#[derive(Debug, Clone, Copy)]
pub(crate) struct Timing {
    /// The number of series or label values in the result.
    results: usize,
    pub(crate) median_ms: f64,
}

/// The results of one server for one query.
struct Answers {
    results: usize,
    took_ms: Vec<f64>,
}

#[derive(Deserialize)]
struct Answer<D> {
    data: D,
}

#[derive(Deserialize)]
struct Matrix {
    result: Vec<IgnoredAny>,
}

/// The queries whose names begin or end with `only`.
pub(crate) fn questions(end_ms: i64, only: &str) -> Vec<Question> {
    let mut all = Vec::new();
    for (range, length_s, step_s) in RANGES {
        for (name, query) in QUERIES {
            let mut form = form_urlencoded::Serializer::new(String::new());
            let route = match query {
                Query::Range(text) => {
                    form.extend_pairs([("query", text), ("step", &step_s.to_string()), ("nocache", "1")]);
                    "query_range".to_owned()
                }
                Query::Values(label) => format!("label/{label}/values"),
                Query::ValuesOf(label, selector) => {
                    form.append_pair("match[]", selector);
                    format!("label/{label}/values")
                }
            };
            let end_s = end_ms / 1_000;
            let form = form.finish();
            let path = format!("/api/v1/{route}?start={}&end={end_s}&{form}", end_s - length_s);
            all.push(Question {
                name: format!("{name}, {range}"),
                path: path.trim_end_matches('&').to_owned(),
                length_s,
                query,
            });
        }
    }
    all.retain(|question| question.name.starts_with(only) || question.name.ends_with(only));
    all
}

pub(crate) fn compare(questions: &[Question], node: &Running, peer: &Running, times: u32) -> Vec<Comparison> {
    let clients = [node, peer].map(|server| Tenant::new("default", server.targets.clone()));
    questions
        .iter()
        .map(|question| question.compare(&clients, times))
        .collect()
}

impl Question {
    /// Whether the query asks for the values of a label, and so reads no samples.
    pub(crate) fn is_about_labels(&self) -> bool {
        !matches!(self.query, Query::Range(_))
    }

    /// Times the query on each server. The servers take turns, so that changes in the machine's speed affect them all.
    pub(crate) fn time<const N: usize>(&self, clients: &[Tenant; N], times: u32) -> [Result<Timing>; N] {
        let mut answers = clients.each_ref().map(|client| self.warm_up(client));
        let began = Instant::now();
        for _ in (0..times).take_while(|time| *time < MIN_TIMES || began.elapsed() < ENOUGH) {
            for (client, so_far) in clients.iter().zip(&mut answers) {
                let Ok(Answers { took_ms, .. }) = so_far else {
                    continue;
                };
                let asked = Instant::now();
                match client.ask("GET", &self.path, "") {
                    Ok(_) => took_ms.push(asked.elapsed().as_secs_f64() * 1e3),
                    Err(error) => *so_far = Err(error),
                }
            }
        }
        answers.map(|answers| {
            answers.map(|answers| Timing {
                results: answers.results,
                median_ms: median(answers.took_ms),
            })
        })
    }

    fn compare(&self, clients: &[Tenant; 2], times: u32) -> Comparison {
        let mut problems = Vec::new();
        let mut timing = |server: &str, timing: Result<Timing>| {
            timing
                .map_err(|error| problems.push(format!("{}: {server}: {error:#}", self.name)))
                .ok()
        };
        let [quorate, peer] = self.time(clients, times);
        let quorate = timing("quorate", quorate);
        let peer = timing("the peer", peer);
        if let Some((ours, theirs)) = quorate.zip(peer)
            && !self.agree(ours.results, theirs.results)
        {
            problems.push(format!(
                "{}: {} results, the peer has {}",
                self.name, ours.results, theirs.results
            ));
        }
        Comparison {
            name: self.name.clone(),
            quorate,
            peer,
            problems,
        }
    }

    fn warm_up(&self, client: &Tenant) -> Result<Answers> {
        let text = client.ask("GET", &self.path, "")?;
        let results = match self.query {
            Query::Range(_) => serde_json::from_str(&text).map(|answer: Answer<Matrix>| answer.data.result),
            Query::Values(_) | Query::ValuesOf(..) => {
                serde_json::from_str(&text).map(|answer: Answer<Vec<IgnoredAny>>| answer.data)
            }
        };
        Ok(Answers {
            results: results.context("the answer can't be read")?.len(),
            took_ms: Vec::new(),
        })
    }

    fn agree(&self, ours: usize, theirs: usize) -> bool {
        match self.query {
            Query::Range(_) | Query::Values(_) => ours > 0 && ours == theirs,
            // VictoriaMetrics may return more values, because it lists the pods of whole days.
            Query::ValuesOf(..) => (1..=theirs).contains(&ours),
        }
    }
}

/// Whether `ours_ms` is fast enough compared with `theirs_ms`.
pub(crate) fn keeps_up(ours_ms: f64, theirs_ms: f64) -> bool {
    ours_ms <= (theirs_ms * MAX_RATIO).max(theirs_ms + MARGIN_MS)
}

/// Returns a description of the target that [`keeps_up`] checks.
pub(crate) fn bar() -> String {
    format!("within {MAX_RATIO} times or {MARGIN_MS} ms")
}

pub(crate) fn show(comparisons: &[Comparison]) -> String {
    let bar = bar();
    let head = [
        "median, ms",
        "quorate",
        "peer",
        "ratio",
        &bar,
        "results",
        "the peer's",
    ];
    let mut rows = vec![head.map(str::to_owned).to_vec()];
    for comparison in comparisons {
        let timings = [comparison.quorate, comparison.peer];
        let mut row = vec![comparison.name.clone()];
        row.extend(
            timings.map(|timing| timing.map_or("failed".to_owned(), |it| format!("{:.1}", it.median_ms))),
        );
        row.extend(match timings.map(|timing| timing.map(|it| it.median_ms)) {
            [Some(ours_ms), Some(theirs_ms)] => [
                format!("{:.2}", ours_ms / theirs_ms),
                yes_or_no(keeps_up(ours_ms, theirs_ms)),
            ],
            [None, _] => [String::new(), yes_or_no(false)],
            [Some(_), None] => Default::default(),
        });
        row.extend(timings.map(|timing| timing.map(|it| it.results.to_string()).unwrap_or_default()));
        rows.push(row);
    }
    table::render(&rows)
}
