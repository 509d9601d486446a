//! Asks Quorate or Loki through Loki's API, and reads the response in a form that can be compared.

use anyhow::{Context as _, Result};
use serde_json::Value;

use super::compare::{Answer, Matrix};
use crate::servers::MAX_ANSWER;

const CATEGORIZE: (&str, &str) = ("X-Loki-Response-Encoding-Flags", "categorize-labels");

#[derive(Debug, Clone)]
pub(crate) struct Request {
    pub(crate) path: String,
    pub(crate) parameters: Vec<(&'static str, String)>,
    /// Whether structured metadata and parsed labels are returned with each line, as Grafana asks.
    pub(crate) categorizes: bool,
}

impl Request {
    /// A route below `/loki/api/v1`.
    pub(crate) fn new(route: &str) -> Request {
        Request {
            path: format!("/loki/api/v1/{route}"),
            parameters: Vec::new(),
            categorizes: false,
        }
    }

    pub(crate) fn instant(query: &str, time_s: u64) -> Request {
        Request::new("query").with("query", query).with("time", time_s)
    }

    pub(crate) fn range(query: &str, start_s: u64, end_s: u64) -> Request {
        Request::new("query_range")
            .with("query", query)
            .with("start", start_s)
            .with("end", end_s)
    }

    pub(crate) fn with(mut self, name: &'static str, value: impl ToString) -> Request {
        self.parameters.push((name, value.to_string()));
        self
    }

    /// The value of a parameter, or an empty text.
    pub(crate) fn get(&self, name: &str) -> &str {
        let found = self.parameters.iter().find(|(other, _)| *other == name);
        found.map_or("", |(_, value)| value)
    }
}

impl std::fmt::Display for Request {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        out.write_str(&self.path)?;
        self.parameters
            .iter()
            .try_for_each(|(name, value)| write!(out, "  {name}={value}"))?;
        if self.categorizes {
            write!(out, "  {}: {}", CATEGORIZE.0, CATEGORIZE.1)?;
        }
        Ok(())
    }
}

#[derive(Debug)]
pub(crate) enum Response {
    /// The body.
    Answered(String),
    /// The status and the message.
    Refused(String),
}

/// Loki's API of one server.
#[derive(Debug)]
pub(crate) struct LokiApi {
    /// The base URL, without a path.
    pub(crate) url: String,
    agent: ureq::Agent,
}

impl LokiApi {
    pub(crate) fn new(url: &str) -> LokiApi {
        let config = ureq::Agent::config_builder().http_status_as_error(false);
        LokiApi {
            url: url.trim_end_matches('/').to_owned(),
            agent: config.build().into(),
        }
    }

    pub(crate) fn ask(&self, request: &Request) -> Result<Response> {
        let mut form = form_urlencoded::Serializer::new(String::new());
        let form = form.extend_pairs(&request.parameters).finish();
        let mut call = self.agent.get(format!("{}{}?{form}", self.url, request.path));
        if request.categorizes {
            call = call.header(CATEGORIZE.0, CATEGORIZE.1);
        }
        let mut response = call.call().with_context(|| format!("{}{request}", self.url))?;
        let body = response
            .body_mut()
            .with_config()
            .limit(MAX_ANSWER)
            .read_to_vec()?;
        let body = String::from_utf8_lossy(&body).into_owned();
        Ok(match response.status() {
            status if status.is_success() => Response::Answered(body),
            status => Response::Refused(format!("{status}: {}", body.trim_end())),
        })
    }
}

impl Response {
    /// Converts the response to `request` into series for comparison, after applying `change` to its JSON. All refusals
    /// compare as equal.
    ///
    /// Each item of a list (a label, a value or a stream) becomes a series. So does each distinct text of a stream. The
    /// value of such a series is the number of occurrences at each timestamp.
    pub(crate) fn answer(&self, request: &Request, change: &dyn Fn(&mut Value)) -> Result<Answer> {
        let body = match self {
            Response::Answered(body) => body,
            Response::Refused(text) => return Ok(Answer::Refused("error".to_owned(), text.clone())),
        };
        let mut json: Value = serde_json::from_str(body).with_context(|| format!("not JSON: {body:.200}"))?;
        change(&mut json);
        let data = &json["data"];
        let mut all = Matrix::new();
        let mut count = |name: String, time| *all.entry(name).or_default().entry(time).or_default() += 1.0;
        match data["resultType"].as_str() {
            None => list(data).iter().for_each(|item| count(item.to_string(), 0)),
            Some("streams") => {
                for stream in list(&data["result"]) {
                    let mut times_ns = Vec::new();
                    for entry in list(&stream["values"]) {
                        let time_ns: i64 = entry[0].as_str().context("no time")?.parse()?;
                        count(
                            format!("{} in {} with {}", entry[1], stream["stream"], entry[2]),
                            time_ns,
                        );
                        times_ns.push(if request.get("direction") == "forward" {
                            time_ns
                        } else {
                            -time_ns
                        });
                    }
                    if !times_ns.is_sorted() {
                        count(format!("the wrong order of {}", stream["stream"]), 0);
                    }
                }
            }
            Some(kind) => {
                return samples(
                    &json,
                    kind == "vector" && request.get("query").starts_with("sort"),
                );
            }
        }
        Ok(Answer::Values(all))
    }
}

/// Returns the items of a list, or none if it is missing, because Loki leaves out empty lists.
fn list(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

fn samples(json: &Value, is_sorted: bool) -> Result<Answer> {
    let mut answer = Answer::of(json)?;
    if let (Answer::Values(all), true) = (&mut answer, is_sorted) {
        for (position, series) in (0..).zip(list(&json["data"]["result"])) {
            let value = series["value"][1].as_str().context("no value")?.parse()?;
            all.entry("the order".to_owned())
                .or_default()
                .insert(position, value);
        }
    }
    Ok(answer)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::differential::compare::difference;

    fn differ(query: &str, kind: &str, results: [&Value; 2]) -> bool {
        let [a, b] = results.map(|result| {
            let body = json!({"status": "success", "data": {"resultType": kind, "result": result}});
            Response::Answered(body.to_string())
                .answer(&Request::range(query, 0, 9), &|_| {})
                .unwrap()
        });
        difference(&a, &b, false).is_some()
    }

    #[test]
    fn lines_differ_by_text_time_number_order_and_metadata() {
        let stream = |values: Value| json!([{"stream": {"a": "b"}, "values": values}]);
        let usual = stream(json!([["2", "x"], ["1", "y"], ["1", "z"]]));
        let differs = |values| differ("{}", "streams", [&usual, &stream(values)]);
        assert!(!differs(json!([["2", "x"], ["1", "z"], ["1", "y"]])));
        assert!(differs(json!([["2", "X"], ["1", "y"], ["1", "z"]])));
        assert!(differs(json!([["3", "x"], ["1", "y"], ["1", "z"]])));
        assert!(differs(json!([["2", "x"], ["1", "y"], ["1", "z"], ["1", "z"]])));
        assert!(differs(json!([["1", "y"], ["1", "z"], ["2", "x"]])));
        assert!(differs(
            json!([["2", "x", {"parsed": {"c": "d"}}], ["1", "y"], ["1", "z"]])
        ));
    }

    #[test]
    fn the_order_of_series_counts_only_after_sort() {
        let [a, b] = ["1", "2"].map(|value| json!({"metric": {"a": value}, "value": [1, value]}));
        let results = [&json!([a, b]), &json!([b, a])];
        assert!(differ("sort(x)", "vector", results));
        assert!(!differ("sum(x)", "vector", results));
    }
}
