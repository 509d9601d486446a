//! Asks Quorate or Tempo a TraceQL query, and reads the response in a form that can be compared.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};
use serde_json::Value;

use super::compare::{Answer, Matrix};
use crate::servers::{Product, Running};

/// The limit on the traces that each server returns. A result that reaches it can't be compared, because Tempo then
/// returns an arbitrary subset.
const MAX_TRACES: usize = 2_000;
/// The limit on the spans that each server returns for a span set.
const MAX_SPANS: &str = "100";

/// What a query asks for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Route {
    Search,
    /// Metrics with one step.
    Instant,
    /// Metrics with steps of this many seconds, or with the default step.
    Range(Option<u64>),
}

/// A route, and a time range in Unix seconds.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Request {
    pub(crate) route: Route,
    pub(crate) start_s: u64,
    pub(crate) end_s: u64,
}

/// Tempo's API of one server.
#[derive(Debug)]
pub(crate) struct TempoApi {
    pub(crate) url: String,
    agent: ureq::Agent,
}

impl TempoApi {
    pub(crate) fn new(product: Product, running: &Running) -> TempoApi {
        let prefix = if product == Product::Tempo { "" } else { "/tempo" };
        let config = ureq::Agent::config_builder().http_status_as_error(false);
        TempoApi {
            url: format!("http://{}{prefix}/api", running.targets[0]),
            agent: config.build().into(),
        }
    }

    /// Sends a query, and converts the response for comparison. Each span set of a search becomes a series, whose name
    /// has the trace id and the span ids, and whose value is the number of spans.
    pub(crate) fn ask(&self, query: &str, request: Request) -> Result<Answer> {
        let mut form = form_urlencoded::Serializer::new(String::new());
        form.append_pair("q", query);
        form.append_pair("start", &request.start_s.to_string());
        form.append_pair("end", &request.end_s.to_string());
        let path = match request.route {
            Route::Search => {
                form.extend_pairs([("limit", &*MAX_TRACES.to_string()), ("spss", MAX_SPANS)]);
                "search"
            }
            Route::Instant => "metrics/query",
            Route::Range(step_s) => {
                form.extend_pairs(step_s.map(|step_s| ("step", format!("{step_s}s"))));
                "metrics/query_range"
            }
        };
        let url = format!("{}/{path}?{}", self.url, form.finish());
        let mut response = self.agent.get(&url).call().with_context(|| url.clone())?;
        let body = response
            .body_mut()
            .with_config()
            .limit(1 << 28)
            .read_to_string()?;
        if !response.status().is_success() {
            // Any unsuccessful status is returned as a refusal and not as an error, so that the caller can compare it.
            return Ok(Answer::Refused(response.status().to_string(), body));
        }
        let json: Value = serde_json::from_str(&body).with_context(|| format!("not JSON: {body:.200}"))?;
        let values = match request.route {
            Route::Search => span_sets(&json),
            _ => series(&json),
        };
        values.map(Answer::Values).context(url)
    }

    /// Waits until metrics queries count exactly this many spans.
    pub(crate) fn await_spans(&self, request: Request, spans: u64, limit: Duration) -> Result<()> {
        let route = Route::Instant;
        quorate_test_support::wait::until_every(Duration::from_secs(1), "the spans", limit, || {
            let found: f64 = match self.ask("{} | count_over_time()", Request { route, ..request })? {
                Answer::Values(series) => series.values().flat_map(BTreeMap::values).sum(),
                Answer::Refused(status, text) => bail!("{status}: {text}"),
            };
            ensure!(found == spans as f64, "{} has {found} of {spans} spans", self.url);
            Ok(())
        })
    }
}

/// Returns the items of a list, or none if it is missing, because protobuf's JSON leaves out empty lists.
fn list(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

/// Reads a number. Protobuf's JSON leaves out 0, and writes some numbers as strings.
fn number(value: &Value) -> Result<f64> {
    match value {
        Value::Null => Ok(0.0),
        Value::String(text) => Ok(text.parse()?),
        other => other.as_f64().with_context(|| format!("{other} is no number")),
    }
}

/// Normalizes an id, because Tempo leaves out the leading zeros of some ids. A missing id becomes a text that equals no
/// real id.
fn id(value: &Value) -> &str {
    value.as_str().unwrap_or("nothing").trim_start_matches('0')
}

fn span_sets(json: &Value) -> Result<Matrix> {
    let traces = list(&json["traces"]);
    let mut sets = Matrix::new();
    ensure!(traces.len() < MAX_TRACES, "too many traces match to compare them");
    for trace in traces {
        ensure!(!list(&trace["spanSets"]).is_empty(), "{trace} has no span sets");
        for set in list(&trace["spanSets"]) {
            let spans = list(&set["spans"]).iter().map(|span| id(&span["spanID"]));
            let mut spans = Vec::from_iter(spans);
            spans.sort_unstable();
            let name = format!("trace {} with {}", id(&trace["traceID"]), spans.join(","));
            *sets.entry(name).or_default().entry(0).or_default() += number(&set["matched"])?;
        }
    }
    Ok(sets)
}

fn series(json: &Value) -> Result<Matrix> {
    let mut all = Matrix::new();
    for series in list(&json["series"]) {
        let labels = list(&series["labels"]).iter().map(|label| {
            let value = match &label["value"]["doubleValue"] {
                Value::Number(float) => format!("{:?}", float.as_f64().unwrap_or(f64::NAN)),
                _ => label["value"].to_string(),
            };
            format!("{}={value}", label["key"].as_str().unwrap_or_default())
        });
        let mut labels = Vec::from_iter(labels);
        labels.sort_unstable();
        // In an instant query, a series holds its value directly instead of a list of samples.
        let samples = series.get("samples").map_or(std::slice::from_ref(series), list);
        let sample = |sample: &Value| Ok((number(&sample["timestampMs"])? as i64, number(&sample["value"])?));
        let samples = samples.iter().map(sample).collect::<Result<_>>()?;
        // Make the name unique, so that a second series with the same labels doesn't replace the first.
        let mut name = labels.join(",");
        while all.contains_key(&name) {
            name.push_str(" again");
        }
        all.insert(name, samples);
    }
    Ok(all)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_order_and_the_padding_of_ids_do_not_matter_but_their_sets_do() {
        let read = |trace: &str, sets: &[&[&str]]| {
            let set = |ids: &&[&str]| json!({"matched": ids.len(), "spans": Value::from_iter(ids.iter().map(|id| json!({"spanID": id})))});
            let sets = Value::from_iter(sets.iter().map(set));
            span_sets(&json!({"traces": [{"traceID": trace, "spanSets": sets}]})).unwrap()
        };
        assert_eq!(read("0a", &[&["01", "02"]]), read("a", &[&["2", "1"]]));
        assert_ne!(read("a", &[&["1", "2"]]), read("a", &[&["1"], &["2"]]));
        assert_ne!(read("a", &[&["1"]]), read("b", &[&["1"]]));
    }

    #[test]
    fn a_value_that_is_left_out_is_zero_and_labels_keep_their_types() {
        let read = |label: Value, sample: Value| {
            series(&json!({"series": [{"labels": [{"key": "a", "value": label}], "samples": [sample]}]}))
                .unwrap()
        };
        let bare = json!({"timestampMs": "5"});
        let zero = json!({"timestampMs": "5", "value": 0.0});
        let whole = read(json!({"doubleValue": 1}), bare);
        assert_eq!(whole, read(json!({"doubleValue": 1.0}), zero.clone()));
        assert_ne!(whole, read(json!({"intValue": "1"}), zero));
    }
}
